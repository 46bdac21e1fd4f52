//! Request metrics and slow request logging.

use super::response_errors::ResponseErrors;
use crate::{Broker, Caller, RequestContext, RequestOutcome, ResponseFuture};
use millrace_wire::ApiKey;
use millrace_wire::frame::RequestHeader;
use millrace_wire::messages::StrBytes;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Maximum number of characters of a client ID in a log line.
const MAX_LOGGED_CLIENT_ID_CHARS: usize = 100;

/// Truncates a client ID for logging.
pub fn truncate_client_id(client_id: Option<&StrBytes>) -> String {
    let client_id = client_id.map_or("", |client_id| client_id);
    client_id.chars().take(MAX_LOGGED_CLIENT_ID_CHARS).collect()
}

/// Tracks a request in flight. Dropping it decrements the in-flight count.
pub struct RequestObservation {
    broker: Arc<Broker>,
    caller: Arc<Caller>,
    api: ApiKey,
    client_id: Option<StrBytes>,
    started: Instant,
    waited_us: Arc<AtomicU64>,
}

impl RequestObservation {
    pub fn new(
        broker: &Arc<Broker>,
        caller: &Arc<Caller>,
        api: ApiKey,
        header: &RequestHeader,
        bytes: usize,
    ) -> RequestObservation {
        broker.metrics.requests.started(api, bytes);
        RequestObservation {
            broker: broker.clone(),
            caller: caller.clone(),
            api,
            client_id: header.client_id.clone(),
            started: Instant::now(),
            waited_us: Arc::default(),
        }
    }

    /// Returns the counter that [`RequestContext::record_wait`] adds to.
    pub fn waited_us(&self) -> Arc<AtomicU64> {
        self.waited_us.clone()
    }

    fn finish(&self, outcome: &RequestOutcome) {
        let waited = Duration::from_micros(self.waited_us.load(Ordering::Relaxed));
        let elapsed = self.started.elapsed().saturating_sub(waited);
        let requests = &self.broker.metrics.requests;
        match outcome {
            RequestOutcome::Response { frame, .. } => {
                requests.responded(self.api, elapsed, frame.remaining_bytes())
            }
            RequestOutcome::NoResponse => requests.responded(self.api, elapsed, 0),
            RequestOutcome::Close(_) => {
                requests.responded(self.api, elapsed, 0);
                requests.closed(self.api);
            }
        }
        if self.is_slow(elapsed) {
            self.log_slow_request(elapsed);
        }
    }

    fn is_slow(&self, elapsed: Duration) -> bool {
        match self.broker.static_config.slow_request_ms {
            0 => false,
            ms => elapsed >= Duration::from_millis(ms),
        }
    }

    fn log_slow_request(&self, elapsed: Duration) {
        let Some(more) = self.broker.log_limiter.try_acquire() else {
            return;
        };
        tracing::warn!(
            api = self.api.name(),
            client_id = truncate_client_id(self.client_id.as_ref()),
            address = %self.caller.address,
            ms = elapsed.as_millis() as u64,
            more,
            "slow request"
        );
    }
}

impl Drop for RequestObservation {
    fn drop(&mut self) {
        self.broker.metrics.requests.finished();
    }
}

/// Wraps `future` to record its outcome. The wrapper's first poll also polls `future`, which
/// preserves request order.
pub fn instrument(
    observation: RequestObservation,
    future: impl Future<Output = RequestOutcome> + Send + 'static,
) -> ResponseFuture {
    Box::pin(async move {
        let outcome = future.await;
        observation.finish(&outcome);
        outcome
    })
}

/// Counts the errors in a response.
pub fn count_errors(ctx: &RequestContext, api: ApiKey, response: &impl ResponseErrors) {
    response.for_each_error_code(&mut |code| {
        if code != 0 {
            ctx.broker.metrics.requests.failed(api, code);
        }
    });
}
