//! Kafka Connect's REST API: its routes, its authentication and the format of its errors.
//!
//! The handlers are in `connectors`, `offsets` and `plugins`. If the worker has
//! `rest.basic.auth.file`, every path except `/health` and `/metrics` requires basic
//! authentication. The same paths reject requests from other web sites.

mod connectors;
mod offsets;
mod plugins;

use crate::metrics;
use crate::settings::SettingError;
use crate::worker::{Connector, Worker};
use axum::extract::rejection::JsonRejection;
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post, put};
use axum::{Json, Router};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::Arc;
use subtle::ConstantTimeEq as _;
use tokio_util::task::LocalPoolHandle;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The state that all request handlers share.
pub struct ApiState {
    worker: Arc<Worker>,
    worker_id: String,
    /// The accepted values of the `Authorization` header. `None` if the API is open.
    credentials: Option<Vec<String>>,
    /// Runs requests to Kafka, whose futures are not `Send`.
    thread: LocalPoolHandle,
}

type SharedState = State<Arc<ApiState>>;
type Reply<T = Json<Value>> = Result<T, ApiError>;
/// A JSON body. Its errors are reported in the API's own format.
type Body<T> = Result<Json<T>, JsonRejection>;

struct ApiError(StatusCode, String);

/// Builds the API's routes. Status responses report `address` as the worker's ID.
pub fn router(worker: Arc<Worker>, address: SocketAddr) -> anyhow::Result<Router> {
    let hosts = worker.config.allowed_hosts(address.ip().is_loopback())?;
    let users = worker
        .config
        .raw
        .get("rest.basic.auth.file")
        .map(|path| crate::files::read_properties(path.trim().as_ref()));
    let credentials = users.transpose()?.map(|users| {
        let encoded = users
            .iter()
            .map(|(name, password)| BASE64_STANDARD.encode(format!("{name}:{password}")));
        encoded.map(|token| format!("Basic {token}")).collect()
    });
    let api = Arc::new(ApiState {
        worker,
        worker_id: address.to_string(),
        credentials,
        thread: LocalPoolHandle::new(1),
    });

    let connector = Router::new()
        .route(
            "/config",
            get(connectors::config)
                .put(connectors::put_config)
                .patch(connectors::patch_config),
        )
        .route("/status", get(connectors::status))
        .route("/lag", get(connectors::lag))
        .route("/restart", post(connectors::restart))
        .route("/{state}", put(connectors::set_state))
        .route("/tasks", get(connectors::tasks))
        .route("/tasks/{id}/status", get(connectors::task_status))
        .route("/tasks/{id}/restart", post(connectors::restart_task))
        .route("/topics", get(connectors::topics))
        .route("/topics/reset", put(connectors::reset_topics))
        .route(
            "/offsets",
            get(offsets::list)
                .patch(offsets::alter)
                .delete(offsets::reset),
        );

    let mut router = Router::new()
        .route("/", get(root))
        .nest("/connectors/{name}", connector);
    for slash in ["", "/"] {
        router = router
            .route(
                &format!("/connectors{slash}"),
                get(connectors::list).post(connectors::create),
            )
            .route(
                &format!("/connectors/{{name}}{slash}"),
                get(connectors::describe).delete(connectors::delete),
            )
            .route(&format!("/connector-plugins{slash}"), get(plugins::list));
    }
    let router = router
        .route("/connector-plugins/{class}/config", get(plugins::settings))
        .route(
            "/connector-plugins/{class}/config/validate",
            put(plugins::validate),
        )
        .fallback(async || ApiError(StatusCode::NOT_FOUND, "no such path".to_owned()))
        .layer(middleware::from_fn_with_state(api.clone(), authenticate));

    // The health check and the metrics need neither credentials nor an allowed host.
    let reject = |message| ApiError(StatusCode::FORBIDDEN, message).into_response();
    Ok(hosts
        .protect(router, reject)
        .route(
            "/health",
            get(async || Json(json!({ "status": "healthy", "message": "The worker is running." }))),
        )
        .route("/metrics", get(encode_metrics))
        .with_state(api))
}

/// Checks a request's credentials. The handler then runs in its own Tokio task, so that a change
/// does not stop halfway if the client disconnects.
async fn authenticate(State(api): SharedState, request: Request, next: Next) -> Response {
    let given = request
        .headers()
        .get(header::AUTHORIZATION)
        .map_or(&[][..], |value| value.as_bytes());
    let matches = |expected: &String| bool::from(expected.as_bytes().ct_eq(given));
    if api
        .credentials
        .as_ref()
        .is_some_and(|all| !all.iter().any(matches))
    {
        let error = ApiError(
            StatusCode::UNAUTHORIZED,
            "the user name or the password is missing or wrong".to_owned(),
        );
        return (
            [(header::WWW_AUTHENTICATE, "Basic realm=\"Connect\"")],
            error,
        )
            .into_response();
    }
    let response = tokio::spawn(next.run(request)).await;
    response.unwrap_or_else(|error| ApiError::internal(error).into_response())
}

async fn root(State(api): SharedState) -> Reply {
    let settings = api
        .worker
        .config
        .client_settings("admin", &Default::default());
    let described = api.thread.spawn_pinned(async move || {
        crate::worker_config::client(&settings, "connect-worker")?
            .describe_cluster(false)
            .await
    });
    let cluster = described
        .await
        .map_err(ApiError::internal)?
        .map_err(ApiError::internal)?;
    Ok(Json(
        json!({ "version": VERSION, "commit": "millrace", "kafka_cluster_id": cluster.cluster_id }),
    ))
}

async fn encode_metrics(State(api): SharedState) -> impl IntoResponse {
    let connectors = Vec::from_iter(api.worker.connectors().values().cloned());
    let content_type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    (
        [(header::CONTENT_TYPE, content_type)],
        metrics::encode(&connectors),
    )
}

impl ApiState {
    fn find(&self, name: &str) -> Reply<Connector> {
        self.worker
            .get(name)
            .ok_or_else(|| ApiError(StatusCode::NOT_FOUND, format!("connector {name} not found")))
    }
}

impl ApiError {
    fn bad_request(message: impl ToString) -> ApiError {
        ApiError(StatusCode::BAD_REQUEST, message.to_string())
    }

    fn internal(message: impl ToString) -> ApiError {
        ApiError(StatusCode::INTERNAL_SERVER_ERROR, message.to_string())
    }
}

impl From<Vec<SettingError>> for ApiError {
    fn from(errors: Vec<SettingError>) -> ApiError {
        let errors = Vec::from_iter(errors.iter().map(ToString::to_string));
        ApiError::bad_request(format!(
            "the connector's settings are invalid:\n{}",
            errors.join("\n")
        ))
    }
}

impl From<JsonRejection> for ApiError {
    fn from(rejection: JsonRejection) -> ApiError {
        match rejection.status() {
            StatusCode::UNPROCESSABLE_ENTITY => ApiError::bad_request(rejection.body_text()),
            status => ApiError(status, rejection.body_text()),
        }
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        (
            self.0,
            Json(json!({ "error_code": self.0.as_u16(), "message": self.1 })),
        )
            .into_response()
    }
}
