//! The task that sends heartbeats to the group coordinator between rebalances.
//!
//! One task runs for each generation, so the session stays alive while the program processes
//! records. The task never rejoins. It records a rebalance, a lost membership or a fatal error in
//! [`HeartbeatState`], and the next poll acts on that.

use super::{GroupConfig, HeartbeatState, Membership};
use crate::Error;
use crate::admin::groups::group_id;
use crate::coordinator::CoordinatorConnection;
use crate::wire::messages::leave_group_request::MemberIdentity;
use crate::wire::messages::{HeartbeatRequest, LeaveGroupRequest, StrBytes};
use millrace_wire::ErrorCode;
use std::sync::Arc;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use tracing::{debug, warn};

/// Sends heartbeats until the membership ends. Leaves the group if the consumer is not polled
/// within `max.poll.interval.ms`.
pub async fn run(
    coordinator: Arc<CoordinatorConnection>,
    config: GroupConfig,
    membership: Membership,
    heartbeat_state: Arc<HeartbeatState>,
) {
    let mut ticks = interval(config.heartbeat_interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut last_response_at = Instant::now();

    loop {
        ticks.tick().await;
        if heartbeat_state.polled_at().elapsed() > config.max_poll_interval {
            warn!(
                group = coordinator.key(),
                "the consumer was not polled within max.poll.interval.ms; leaving the group"
            );
            let _ = leave(
                &coordinator,
                &membership,
                "not polled within max.poll.interval.ms",
            )
            .await;
            heartbeat_state.mark_lost();
            return;
        }

        // A response that arrives after the session has expired is useless.
        let heartbeat = timeout(
            config.session_timeout,
            send_heartbeat(&coordinator, &membership),
        );
        let error = match heartbeat.await {
            Ok(Ok(())) => {
                last_response_at = Instant::now();
                continue;
            }
            Ok(Err(error)) => error,
            Err(_) => Error::TimedOut {
                operation: "heartbeat".to_owned(),
                after: config.session_timeout,
            },
        };

        debug!(group = coordinator.key(), %error, "heartbeat failed");
        match error.code() {
            Some(ErrorCode::RebalanceInProgress) => {
                last_response_at = Instant::now();
                heartbeat_state.request_rejoin();
            }
            Some(ErrorCode::FencedInstanceId) => {
                heartbeat_state.fail(error);
                return;
            }
            // The coordinator keeps the member until its session expires, and an expired token may
            // be replaced before then.
            _ if error.is_authentication_failure()
                && last_response_at.elapsed() < config.session_timeout =>
            {
                coordinator.disconnect().await;
            }
            _ if !error.is_retriable() => {
                heartbeat_state.mark_lost();
                return;
            }
            _ => coordinator.handle_error(&error).await,
        }

        if last_response_at.elapsed() > config.session_timeout {
            // The session has probably expired. Rejoin on the next poll.
            heartbeat_state.request_rejoin();
        }
    }
}

async fn send_heartbeat(
    coordinator: &CoordinatorConnection,
    membership: &Membership,
) -> Result<(), Error> {
    let connection = coordinator.connection().await?;
    let version = connection.negotiated_version::<HeartbeatRequest>(i16::MAX)?;
    let mut request = HeartbeatRequest::default();
    request.group_id = group_id(coordinator.key());
    request.generation_id = membership.generation;
    request.member_id = StrBytes::from_string(membership.member_id.clone());
    if version >= 3 {
        let instance_id = membership.instance_id.clone();
        request.group_instance_id = instance_id.map(StrBytes::from_string);
    }
    let response = coordinator.send(&connection, version, &request).await?;
    Error::check(response.error_code, None)
}

/// Sends LeaveGroup. A static member does not leave: it stays until its session expires or it
/// restarts.
pub async fn leave(
    coordinator: &CoordinatorConnection,
    membership: &Membership,
    reason: &str,
) -> Result<(), Error> {
    if membership.instance_id.is_some() {
        return Ok(());
    }
    let connection = coordinator.connection().await?;
    let version = connection.negotiated_version::<LeaveGroupRequest>(i16::MAX)?;
    let mut request = LeaveGroupRequest::default();
    request.group_id = group_id(coordinator.key());
    let member_id = StrBytes::from_string(membership.member_id.clone());
    if version < 3 {
        request.member_id = member_id;
    } else {
        let mut member = MemberIdentity::default();
        member.member_id = member_id;
        if version >= 5 {
            member.reason = Some(StrBytes::from_string(reason.to_owned()));
        }
        request.members = vec![member];
    }
    let response = coordinator.send(&connection, version, &request).await?;
    Error::check(response.error_code, None)
}
