//! An in-memory fake of the few registry endpoints that the converters use.

use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use millrace_connect::converter::Converter;
use millrace_connect::settings::RawConfig;
use parking_lot::Mutex;
use serde_json::{Value as Json, json};
use std::sync::Arc;

/// The contents of the fake registry, which tests inspect and change.
#[derive(Default)]
pub struct FakeState {
    /// The subject and the body of each schema. Its id is its position.
    pub schemas: Vec<(String, Json)>,
    /// The response to every request.
    pub failure: Option<(u16, &'static str)>,
    /// The Authorization header of each request.
    pub requests: Vec<String>,
    /// The path and the query of each request.
    pub uris: Vec<String>,
}

/// A running fake registry on a free loopback port.
pub struct FakeRegistry {
    pub url: String,
    pub state: Arc<Mutex<FakeState>>,
}

impl FakeRegistry {
    pub async fn start() -> FakeRegistry {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
            .await
            .expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("bound"));
        let state = Arc::default();
        let router = axum::Router::new()
            .fallback(respond)
            .with_state(Arc::clone(&state));
        tokio::spawn(axum::serve(listener, router).into_future());
        FakeRegistry { url, state }
    }

    /// Adds a schema that refers to the first version of some subjects, each under its own name.
    pub fn add(&self, subject: &str, format: &str, text: &str, references: &[&str]) -> i32 {
        let reference = |name| json!({"name": name, "subject": name, "version": 1});
        let references = Vec::from_iter(references.iter().map(reference));
        let text = text.replace('\'', "\"");
        let body = json!({"schemaType": format, "schema": text, "references": references});
        let schemas = &mut self.state.lock().schemas;
        schemas.push((subject.to_owned(), body));
        schemas.len() as i32 - 1
    }

    /// `settings` are pairs such as `a=b`, separated by spaces.
    pub fn converter(&self, class: &str, settings: &str) -> Converter {
        let settings = format!("schema.registry.url={} {settings}", self.url);
        Converter::new("value.converter", &raw(class, &settings), &RawConfig::new()).expect("valid")
    }
}

pub fn raw(class: &str, settings: &str) -> RawConfig {
    let pairs = settings
        .split(' ')
        .filter_map(|pair| pair.split_once('='))
        .map(|(name, value)| (format!("value.converter.{name}"), value.to_owned()));
    pairs
        .chain([("value.converter".to_owned(), class.to_owned())])
        .collect()
}

async fn respond(
    State(state): State<Arc<Mutex<FakeState>>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: String,
) -> (StatusCode, String) {
    let mut state = state.lock();
    state.uris.push(uri.to_string());
    let authorization = headers
        .get("authorization")
        .and_then(|value| value.to_str().ok());
    state
        .requests
        .push(authorization.unwrap_or_default().to_owned());
    if let Some((status, body)) = state.failure {
        return (
            StatusCode::from_u16(status).expect("valid"),
            body.to_owned(),
        );
    }
    let schemas = &mut state.schemas;
    let body = serde_json::from_str(&body).unwrap_or_default();
    let id = match (method, &Vec::from_iter(uri.path().split('/'))[1..]) {
        (Method::GET, ["schemas", "ids", id]) => id.parse().ok().filter(|id| *id < schemas.len()),
        (Method::GET, ["subjects", subject, "versions", _]) => {
            schemas.iter().rposition(|(name, _)| *name == *subject)
        }
        (Method::POST, ["subjects", subject, rest @ ..]) => {
            let entry = (subject.to_string(), body);
            if rest == ["versions"] && !schemas.contains(&entry) {
                schemas.push(entry.clone());
            }
            schemas.iter().position(|stored| *stored == entry)
        }
        other => panic!("unexpected request: {other:?}"),
    };
    let Some(id) = id else {
        return (
            StatusCode::NOT_FOUND,
            json!({"error_code": 40403, "message": "none"}).to_string(),
        );
    };
    let mut response = schemas[id].1.clone();
    response["id"] = json!(id);
    (StatusCode::OK, response.to_string())
}
