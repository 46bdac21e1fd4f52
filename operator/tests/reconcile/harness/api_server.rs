//! A fake Kubernetes API server: a `tower` service that serves a [`Store`], records writes and
//! injects faults.

use super::image_checks::ImageChecks;
use super::store::{ApiResult, Key, NAMESPACE, Store};
use axum::body::Body;
use axum::http::{Method, Request, Response, StatusCode, header};
use futures_util::stream;
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

#[derive(Clone, Copy, Debug)]
pub enum Fault {
    /// The request has no effect, and fails with this status.
    Reject(StatusCode),
    /// The request takes effect, but the client receives an error.
    LoseResponse,
    /// The request has no effect, and its response never ends.
    Hang,
    /// The request takes effect, and its response arrives this much later.
    Delay(Duration),
}

pub const SERVER_ERROR: Fault = Fault::Reject(StatusCode::INTERNAL_SERVER_ERROR);

#[derive(Clone, Default)]
pub struct FakeApiServer(Arc<Mutex<ServerState>>);

#[derive(Default)]
pub struct ServerState {
    pub store: Store,
    pub image_checks: ImageChecks,
    /// Every attempted write except those of the lease, such as `DELETE pods/events-broker-0`.
    writes: Vec<String>,
    choose_fault: Option<Box<dyn FnMut(&ApiRequest) -> Option<Fault> + Send>>,
    /// For each kind whose watches are stalled, the last resource version that they deliver.
    stalls: watch::Sender<HashMap<String, usize>>,
}

#[derive(Clone)]
pub struct ApiRequest {
    pub method: Method,
    pub key: Key,
    pub is_status: bool,
    pub is_apply: bool,
    query: HashMap<String, String>,
    body: Value,
}

impl FakeApiServer {
    pub fn client(&self) -> kube::Client {
        let server = self.clone();
        let service = tower::service_fn(move |request| {
            let server = server.clone();
            async move {
                let request = ApiRequest::parse(request).await;
                Ok::<_, !>(server.lock().respond(request))
            }
        });
        kube::Client::new(service, NAMESPACE)
    }

    pub fn lock(&self) -> MutexGuard<'_, ServerState> {
        self.0.lock()
    }

    /// Calls `choose_fault` for every request from now on.
    pub fn inject(&self, choose_fault: impl FnMut(&ApiRequest) -> Option<Fault> + Send + 'static) {
        self.lock().choose_fault = Some(Box::new(choose_fault));
    }

    pub fn clear_faults(&self) {
        self.lock().choose_fault = None;
    }

    /// Withholds all later changes to objects of a kind from the watches, until `resume_watches`.
    pub fn stall_watches(&self, resource: &str) {
        let state = self.lock();
        state.stalls.send_modify(|stalls| {
            stalls.insert(resource.to_owned(), state.store.version());
        });
    }

    pub fn resume_watches(&self) {
        self.lock().stalls.send_modify(HashMap::clear);
    }

    /// Returns the writes since the previous call.
    pub fn take_writes(&self) -> Vec<String> {
        std::mem::take(&mut self.lock().writes)
    }
}

impl ServerState {
    fn respond(&mut self, request: ApiRequest) -> Response<Body> {
        if request.is_controller_write() {
            self.writes
                .push(format!("{} {}", request.method, request.key.path()));
        }
        let result = match self
            .choose_fault
            .as_mut()
            .and_then(|choose| choose(&request))
        {
            Some(Fault::Reject(status)) => Err(status),
            Some(Fault::LoseResponse) => self.execute(&request).and(Err(StatusCode::BAD_GATEWAY)),
            Some(Fault::Hang) => {
                let body = stream::pending::<Result<String, !>>();
                return Response::new(Body::from_stream(body));
            }
            Some(Fault::Delay(delay)) => {
                let object = self.execute(&request).expect("the request succeeds");
                return Response::new(Body::from_stream(stream::once(async move {
                    tokio::time::sleep(delay).await;
                    Ok::<_, !>(object.to_string())
                })));
            }
            None if request.query.contains_key("watch") => return self.watch(request),
            None if request.method == Method::POST && self.store.get(&request.key).is_ok() => {
                return failure(StatusCode::CONFLICT, "AlreadyExists", &request.key);
            }
            None => self.execute(&request),
        };
        if request.key.resource == "jobs" {
            self.image_checks.sync_pod(&mut self.store, &request.key);
        }
        match result {
            Ok(object) => Response::new(object.to_string().into()),
            Err(status) => error_response(status, &request.key),
        }
    }

    fn execute(&mut self, request: &ApiRequest) -> ApiResult {
        let store = &mut self.store;
        let key = &request.key;
        let body = request.body.clone();
        let manager = request.query.get("fieldManager").map(String::as_str);
        match request.method {
            Method::GET if key.name.is_empty() => {
                let selected = store
                    .objects
                    .iter()
                    .filter(|(key, object)| request.selects(key, object));
                let items = Vec::from_iter(selected.map(|(_, object)| object));
                let version = store.version().to_string();
                Ok(json!({ "metadata": { "resourceVersion": version }, "items": items }))
            }
            Method::GET => store.get(key),
            Method::POST if request.is_dry_run() => Ok(body),
            Method::POST => store.create(key, body),
            Method::PUT => store.replace(key, body),
            Method::PATCH if request.is_apply => {
                // A write of the status never creates an object, and owns its fields separately.
                if request.is_status {
                    store.get(key)?;
                    // Kubernetes would accept this write even for a new object of the same name,
                    // because it ignores the UID here. No reconciler may depend on that.
                    if body["metadata"]["resourceVersion"].is_null() {
                        return Err(StatusCode::BAD_REQUEST);
                    }
                }
                store.apply(key, manager.expect("a manager"), request.is_status, &body)
            }
            Method::PATCH => store.patch_as(key, manager, &body),
            // Kubernetes would delete whichever object has the name by now.
            Method::DELETE if body["preconditions"]["uid"].is_null() => {
                Err(StatusCode::BAD_REQUEST)
            }
            Method::DELETE => store.delete(key, &body["preconditions"]),
            _ => Err(StatusCode::METHOD_NOT_ALLOWED),
        }
    }

    /// Streams the events after the request's resource version.
    fn watch(&self, request: ApiRequest) -> Response<Body> {
        let version: usize = request.query["resourceVersion"].parse().expect("a version");
        let stalls = self.stalls.subscribe();
        let state = (self.store.events.subscribe(), stalls, request, version);
        let lines = stream::unfold(
            state,
            async |(mut events, mut stalls, request, mut next)| {
                let line = loop {
                    let events = events.wait_for(|events| events.len() > next).await.ok()?;
                    let (key, event) = &events[next];
                    next += 1;
                    if request.selects(key, &event["object"]) {
                        break format!("{event}\n");
                    }
                    // An object that no longer matches the selector appears to be deleted.
                    if request.selects(key, &event["previous"]) {
                        let event = json!({ "type": "DELETED", "object": event["previous"] });
                        break format!("{event}\n");
                    }
                };
                let resource = &request.key.resource;
                stalls
                    .wait_for(|stalls| stalls.get(resource).is_none_or(|last| next <= *last))
                    .await
                    .ok()?;
                Some((Ok::<_, !>(line), (events, stalls, request, next)))
            },
        );
        Response::new(Body::from_stream(lines))
    }
}

impl ApiRequest {
    async fn parse(request: Request<kube::client::Body>) -> ApiRequest {
        let (head, body) = request.into_parts();
        let body = body.collect_bytes().await.expect("a body");
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        let (_, path) = head.uri.path().split_once("/v1/").expect("an API path");
        let new_name = body["metadata"]["name"].as_str().unwrap_or_default();
        let key = match Vec::from_iter(path.split('/'))[..] {
            ["namespaces", namespace, resource, name, ..] => Key::new(namespace, resource, name),
            ["namespaces", namespace, resource] => Key::new(namespace, resource, new_name),
            [resource, name] => Key::new("", resource, name),
            [resource] => Key::new("", resource, ""),
            _ => panic!("the fake API server does not support {path}"),
        };
        let query = head.uri.query().unwrap_or_default().as_bytes();
        let content_type = head.headers.get(header::CONTENT_TYPE);
        ApiRequest {
            method: head.method,
            key,
            is_status: path.ends_with("/status"),
            is_apply: content_type.is_some_and(|value| value == "application/apply-patch+yaml"),
            query: form_urlencoded::parse(query).into_owned().collect(),
            body,
        }
    }

    fn is_dry_run(&self) -> bool {
        self.method == Method::POST && self.query.contains_key("dryRun")
    }

    pub fn is_for_lease(&self) -> bool {
        self.key.resource == "leases"
    }

    pub fn is_controller_write(&self) -> bool {
        self.method != Method::GET && !self.is_for_lease()
    }

    /// Returns whether a list or a watch includes the object.
    fn selects(&self, key: &Key, object: &Value) -> bool {
        let terms = |name| {
            self.query
                .get(name)
                .into_iter()
                .flat_map(|terms| terms.split(','))
        };
        let labels = &object["metadata"]["labels"];
        key.resource == self.key.resource
            && (self.key.namespace.is_empty() || key.namespace == self.key.namespace)
            && terms("fieldSelector").all(|term| {
                let (path, value) = term.split_once('=').expect("an equality");
                path.split('.').fold(object, |parent, field| &parent[field]) == value
            })
            && terms("labelSelector").all(|term| match term.split_once('=') {
                Some((name, value)) => labels[name] == value,
                None => labels[term].is_string(),
            })
    }
}

fn error_response(status: StatusCode, key: &Key) -> Response<Body> {
    let message = status.canonical_reason().unwrap_or_default();
    let reason = if status == 422 { "Invalid" } else { message };
    failure(status, &reason.replace(' ', ""), key)
}

fn failure(status: StatusCode, reason: &str, key: &Key) -> Response<Body> {
    let message = status.canonical_reason().unwrap_or_default();
    let body = json!({
        "kind": "Status",
        "status": "Failure",
        "code": status.as_u16(),
        "reason": reason,
        "message": message,
        "details": { "name": key.name },
    });
    let response = Response::builder()
        .status(status)
        .header(header::RETRY_AFTER, 1);
    response.body(body.to_string().into()).expect("a response")
}
