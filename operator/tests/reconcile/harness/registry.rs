//! Stands in for a gateway's schema registry. A schema is compatible if its text starts with that
//! of the latest version. Any request that could delete a version panics.

use millrace_operator::clients::AdminResponse;
use millrace_operator::http::{Endpoint, Error, JsonRequest};
use serde_json::{Value, json};
use std::collections::BTreeMap;

#[derive(Default)]
pub struct FakeRegistry {
    /// The text of each version, by subject.
    pub subjects: BTreeMap<String, Vec<String>>,
    pub levels: BTreeMap<String, Value>,
    /// The text that lookups return in place of the submitted one.
    pub normalized: Option<String>,
    /// The number of successful changes.
    pub writes: usize,
    /// The HTTP status with which all requests fail.
    pub failure: Option<u16>,
    pub last_endpoint: Option<Endpoint>,
}

impl FakeRegistry {
    pub fn call(&mut self, endpoint: Endpoint, request: JsonRequest) -> AdminResponse {
        self.last_endpoint = Some(endpoint);
        let response = self.failure.map_or_else(|| self.respond(request), Err);
        let body = json!({ "message": "the registry's reason" }).to_string();
        Box::pin(async move { response.map_err(|status| Error::Status { status, body }) })
    }

    fn respond(&mut self, request: JsonRequest) -> Result<Value, u16> {
        let path = request.path.split('?').next().unwrap_or_default();
        let path = percent_encoding::percent_decode_str(path).decode_utf8_lossy();
        let segments = Vec::from_iter(path.split('/').skip(1));
        let body = request.body.unwrap_or_default();
        let text = body["schema"].as_str().unwrap_or_default();
        let stored = self.normalized.as_deref().unwrap_or(text);

        let found = match (request.method.as_str(), &segments[..]) {
            ("GET", ["config"]) => Some(json!({ "compatibilityLevel": "BACKWARD" })),
            ("GET", &["config", subject]) => self
                .levels
                .get(subject)
                .map(|level| json!({ "compatibilityLevel": level })),
            ("PUT", &["config", subject]) => {
                self.writes += 1;
                let level = body["compatibility"].clone();
                self.levels.insert(subject.to_owned(), level);
                Some(Value::Null)
            }
            ("DELETE", &["config", subject]) => {
                self.writes += 1;
                self.levels.remove(subject)
            }
            ("GET", &["subjects", subject, "versions"]) => self
                .subjects
                .get(subject)
                .map(|versions| (1..=versions.len()).collect()),
            ("POST", &["subjects", subject]) => self
                .subjects
                .get(subject)
                .and_then(|versions| versions.iter().position(|known| known == text))
                .map(|index| json!({ "version": index + 1, "id": index + 101, "schema": stored })),
            ("POST", &["subjects", subject, "versions"]) => return self.register(subject, text),
            other => panic!("unexpected request: {other:?}"),
        };
        found.ok_or(404)
    }

    fn register(&mut self, subject: &str, text: &str) -> Result<Value, u16> {
        let is_checked = self.levels.get(subject).is_none_or(|level| level != "NONE");
        let versions = self.subjects.entry(subject.to_owned()).or_default();
        if is_checked && versions.last().is_some_and(|last| !text.starts_with(last)) {
            return Err(409);
        }
        versions.push(text.to_owned());
        self.writes += 1;
        Ok(json!({ "id": versions.len() + 100 }))
    }
}
