//! Keeps the console responsive during an outage, and lets each response say what is unreachable.
//!
//! A *page read* is a GET request for the data of a console page. Three things happen to it:
//!
//! 1. Before its handler runs, the [`HealthMonitor`] of the caller's session probes all brokers.
//!    The session then sends its requests to a broker that responds, and handlers skip the others.
//! 2. An [`optional`] part of the response is left out if it is not ready after [`OPTIONAL_TIME`].
//! 3. During an outage, a request that is unanswered after [`RESPONSE_TIME`] fails with status 503.
//!    Without an outage it continues, because a page of a large cluster may take longer.

use crate::auth::Session;
use crate::error::{ApiError, Result};
use crate::http::CONSOLE_HEADER;
use axum::extract::{MatchedPath, Request};
use axum::http::{HeaderValue, Method};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use millrace_client::Client;
use millrace_client::health::{BrokerStatus, Health, HealthProbe, PROBE_TIMEOUT};
use parking_lot::Mutex;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

const OPTIONAL_TIME: Duration = Duration::from_secs(2);
const RESPONSE_TIME: Duration = Duration::from_millis(2500);
/// The time after [`RESPONSE_TIME`] for the health check that follows a slow login.
const LATE_CHECK_TIME: Duration = Duration::from_millis(300);

/// How long the requests of a session share the result of one check.
const HEALTH_LIFETIME: Duration = Duration::from_secs(1);

/// The response header that describes the outage, if there is one.
const OUTAGE_HEADER: &str = "x-millrace-outage";
const MAX_PROBLEMS_IN_MESSAGE: usize = 5;

/// The routes that have an answer even if no broker responds.
const ROUTES_WITHOUT_BROKERS: [&str; 2] = ["/api/session", "/api/health"];

tokio::task_local! {
    static PAGE_READ: Arc<PageRead>;
}

/// State of the page read that the current task serves.
struct PageRead {
    started_at: Instant,
    needs_brokers: bool,
    /// Set once the caller has logged in.
    session: OnceLock<Arc<Session>>,
}

/// Checks the cluster's health with one caller's credentials. It connects on first use.
#[derive(Default)]
pub struct HealthMonitor {
    /// Locked during a check, so that concurrent requests share it.
    probe: tokio::sync::Mutex<HealthProbe>,
    latest: Mutex<Option<Arc<Health>>>,
}

impl HealthMonitor {
    /// Returns the result of a recent check, and steers `client` by it.
    pub async fn check(&self, client: &Client) -> Arc<Health> {
        let mut probe = self.probe.lock().await;
        let recent = self
            .latest()
            .filter(|health| health.checked_at.elapsed() < HEALTH_LIFETIME);
        let health = match recent {
            Some(health) => health,
            None => Arc::new(probe.check(client).await),
        };
        *self.latest.lock() = Some(health.clone());
        self.steer(client);
        health
    }

    pub fn latest(&self) -> Option<Arc<Health>> {
        self.latest.lock().clone()
    }

    /// While a broker is unreachable or isolated, makes `client` send the requests for any broker
    /// to one that is up. Otherwise the client keeps its connection, as it may not get another.
    pub fn steer(&self, client: &Client) {
        if let Some(health) = self.latest()
            && health.brokers.values().any(|(_, status)| {
                matches!(
                    status,
                    BrokerStatus::Unreachable(_) | BrokerStatus::Isolated
                )
            })
            && let Some(source) = health.source()
        {
            // A client stays on any broker that is up. It may have left the source because that
            // broker's metadata is stale.
            let healthy_address = client.any_broker_address().filter(|address| {
                health.brokers.values().any(|(broker, status)| {
                    broker.address == *address && *status == BrokerStatus::Up
                })
            });
            client.prefer(healthy_address.unwrap_or_else(|| source.address.clone()));
        }
    }
}

/// The middleware that applies the time limit to page reads.
pub async fn limit_page_read(request: Request, next: Next) -> Response {
    let route = request
        .extensions()
        .get::<MatchedPath>()
        .map_or("", MatchedPath::as_str);
    let is_console = request.headers().contains_key(CONSOLE_HEADER);
    if request.method() != Method::GET || !is_page_route(route, is_console) {
        return next.run(request).await;
    }
    let read = Arc::new(PageRead {
        started_at: Instant::now(),
        needs_brokers: !ROUTES_WITHOUT_BROKERS.contains(&route),
        session: OnceLock::new(),
    });
    let mut response = tokio::select! {
        response = PAGE_READ.scope(read.clone(), next.run(request)) => response,
        error = read.wait_for_outage() => error.into_response(),
    };
    let session = read.session.get().filter(|_| read.needs_brokers);
    if let Some(health) = session.and_then(|session| session.monitor.latest())
        && let Some(Ok(value)) = summary(&health).map(HeaderValue::try_from)
    {
        response.headers_mut().insert(OUTAGE_HEADER, value);
    }
    response
}

/// Confluent's APIs keep their longer timeouts for other clients. Reads of records have limits of
/// their own, and single sign-on waits for the identity provider.
fn is_page_route(route: &str, is_console: bool) -> bool {
    let is_below = |prefix| route.starts_with(prefix);
    if is_below("/v3/") || is_below("/api/registry/") {
        return is_console;
    }
    is_below("/api/") && !is_below("/api/topics/{topic}/") && !is_below("/api/oidc/")
}

/// Checks the cluster's health if the request is a page read, and fails if no broker responds.
pub async fn on_login(session: &Arc<Session>) -> Result<()> {
    let Ok(read) = PAGE_READ.try_with(Arc::clone) else {
        return Ok(());
    };
    let _ = read.session.set(session.clone());
    if read.needs_brokers {
        let health = session.health().await;
        if health.is_cut_off() {
            return Err(ApiError::Unavailable(summary(&health).unwrap_or_default()));
        }
    }
    Ok(())
}

/// Awaits a part that a response can do without. In a page read, the wait ends after
/// [`OPTIONAL_TIME`] with a 503 error. Other requests wait without that limit.
pub async fn optional<T>(part: impl Future<Output = Result<T, impl Into<ApiError>>>) -> Result<T> {
    let result = match optional_deadline() {
        Some(deadline) => timeout_at(deadline, part)
            .await
            .map_err(|_| ApiError::Unavailable(format!("no response within {OPTIONAL_TIME:?}")))?,
        None => part.await,
    };
    result.map_err(Into::into)
}

/// Returns the time until which [`optional`] waits, or `None` if this request is no page read.
pub fn optional_deadline() -> Option<Instant> {
    PAGE_READ
        .try_with(|read| read.started_at + OPTIONAL_TIME)
        .ok()
}

impl PageRead {
    /// Returns once the request is overdue and there is an outage, which may begin at any time.
    async fn wait_for_outage(&self) -> ApiError {
        let mut deadline = self.started_at + RESPONSE_TIME;
        loop {
            sleep_until(deadline - PROBE_TIMEOUT).await;
            let health = match self.session.get() {
                Some(session) => Some(session.health().await),
                None => None,
            };
            sleep_until(deadline).await;
            let outage = match (health, self.session.get()) {
                (Some(health), _) => summary(&health),
                (None, Some(session)) => match timeout(LATE_CHECK_TIME, session.health()).await {
                    Ok(health) => summary(&health),
                    Err(_) => Some("Not every broker has responded since the login.".to_owned()),
                },
                (None, None) => Some("No broker has responded to the login.".to_owned()),
            };
            if let Some(outage) = outage {
                return ApiError::Unavailable(format!(
                    "The cluster did not answer in time. {outage}"
                ));
            }
            deadline += RESPONSE_TIME;
        }
    }
}

/// Describes the outage in one line, or returns `None` if there is none.
fn summary(health: &Health) -> Option<String> {
    let mut problems = health.problems();
    if problems.len() > MAX_PROBLEMS_IN_MESSAGE {
        problems.truncate(MAX_PROBLEMS_IN_MESSAGE);
        problems.push("See /api/health for the other brokers.".to_owned());
    }
    (!problems.is_empty()).then(|| problems.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_consoles_reads_are_limited() {
        assert!(is_page_route("/api/topics/{topic}", false));
        assert!(!is_page_route("/api/topics/{topic}/tail", true));
        for route in ["/v3/clusters/{cluster_id}/acls", "/api/registry/subjects"] {
            assert!(is_page_route(route, true) && !is_page_route(route, false));
        }
    }
}
