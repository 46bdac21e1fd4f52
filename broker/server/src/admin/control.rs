//! The control port, which changes a running broker's state. It has no authentication.

use super::{Admin, HttpPort, recover, restore, strays};
use axum::Router;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use axum::routing::{get, post};
use millrace_http::guard::AllowedHosts;
use millrace_metadata::Requester;
use millrace_process::log_filter::{LogFilter, LogFilterError};
use millrace_security::{AuditedChange, Principal, StartedChange};
use millrace_wire::ErrorCode;
use std::sync::Arc;

/// Maximum size of a request body.
const MAX_BODY_BYTES: usize = 4096;

type TextResponse = (StatusCode, String);

pub fn router(admin: Arc<Admin>, filter: Option<LogFilter>, port: &HttpPort) -> Router {
    let hosts = AllowedHosts {
        names: vec![port.host.clone()],
        allows_private_names: !port.address.ip().is_loopback(),
        setting: "millrace.control.listener",
    };
    let router = Router::new()
        .route("/log-level", get(log_level).put(set_log_level))
        .route("/recover", post(recover::handle).with_state(admin.clone()))
        .route("/restore", post(restore::handle).with_state(admin.clone()))
        .route("/strays", post(strays::handle).with_state(admin))
        .fallback(async || {
            (
                StatusCode::NOT_FOUND,
                "not found; the endpoints are /log-level, /recover, /restore and /strays\n",
            )
        })
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .with_state(filter);
    hosts.protect(router, |message| {
        (StatusCode::FORBIDDEN, format!("{message}\n")).into_response()
    })
}

/// Returns the current log filter.
async fn log_level(State(filter): State<Option<LogFilter>>) -> TextResponse {
    match filter {
        Some(filter) => (StatusCode::OK, format!("{}\n", filter.current())),
        None => not_reloadable(),
    }
}

/// Sets the log filter from the request body, and returns the filter now in effect.
async fn set_log_level(State(filter): State<Option<LogFilter>>, body: String) -> TextResponse {
    let Some(filter) = filter else {
        return not_reloadable();
    };
    let change = format!("set the log filter to {body}");
    match audited("/log-level", change, async { filter.set(&body) }).await {
        Ok(current) => (StatusCode::OK, format!("{current}\n")),
        Err(error @ LogFilterError::ShutDown) => {
            (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n"))
        }
        Err(error) => (StatusCode::BAD_REQUEST, format!("{error}\n")),
    }
}

/// Makes a change, and writes its start and its outcome to the audit log.
pub(super) async fn audited<T, E>(
    path: &str,
    description: String,
    change: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    let requester = Requester {
        principal: Principal::anonymous().as_str().to_owned(),
        listener: "control".to_owned(),
        api: path.to_owned(),
        ..Requester::default()
    };
    let started = StartedChange::new(requester, AuditedChange::cluster(description));
    let result = change.await;
    started.finish(result.is_err().then_some(ErrorCode::InvalidRequest));
    result
}

fn not_reloadable() -> TextResponse {
    let reason =
        "log levels cannot be changed, because this process has no reloadable log filter\n";
    (StatusCode::NOT_IMPLEMENTED, reason.to_owned())
}
