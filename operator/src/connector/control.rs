//! Brings a deployed connector to its desired state: pauses, stops, resets and restarts it.

use super::{Deployment, Step};
use crate::api::KafkaConnectorStatus;
use crate::api::conditions::whole_seconds;
use crate::api::connector::{AutoRestartStatus, ConnectorState, KafkaConnectorSpec, TaskStatus};
use crate::connect::rest::{Instance, Status};
use crate::dependent::Outcome;
use crate::untrusted::MAX_LIST_ENTRIES;
use jiff::{SignedDuration, Timestamp};

const FAILED: &str = "FAILED";
pub const UNASSIGNED: &str = "UNASSIGNED";
const MIN_BACKOFF: SignedDuration = SignedDuration::from_secs(10);
/// Also the time after which a running connector's restarts are forgotten.
const MAX_BACKOFF: SignedDuration = SignedDuration::from_mins(10);

/// Offsets can be reset only while the connector is stopped.
pub fn desired_state(spec: &KafkaConnectorSpec, status: &KafkaConnectorStatus) -> ConnectorState {
    if is_reset_pending(spec, status) {
        ConnectorState::Stopped
    } else {
        spec.state
    }
}

fn is_reset_pending(spec: &KafkaConnectorSpec, status: &KafkaConnectorStatus) -> bool {
    status
        .reset_offsets
        .is_some_and(|done| done < spec.reset_offsets)
}

pub async fn converge(
    deployment: &Deployment,
    spec: &KafkaConnectorSpec,
    status: &mut KafkaConnectorStatus,
) -> Step<Outcome> {
    let name = &deployment.name;
    let state = desired_state(spec, status);
    let now = Timestamp::now();

    let mut reports = Vec::new();
    for (pod, api) in &deployment.endpoints {
        reports.extend(api.status(name).await?.map(|report| (pod, api, report)));
    }
    let is_submitted = spec.connect_ref.is_some() && status.state.is_some();
    status.state = reports
        .first()
        .map(|(.., report)| report.connector.state.clone())
        .or_else(|| is_submitted.then(|| UNASSIGNED.to_owned()));
    let tasks = reports.iter().flat_map(|(pod, _, report)| {
        report
            .tasks
            .iter()
            .map(|task| task_status(deployment, pod, task))
    });
    status.tasks = tasks.take(MAX_LIST_ENTRIES).collect();

    for (_, api, report) in &reports {
        // A failed connector keeps that state when it is resumed.
        let is_failed = report.connector.state == FAILED && state != ConnectorState::Stopped;
        if report.connector.state != state.api_name() && !is_failed {
            api.set_state(name, state).await?;
        }
    }

    let outcome = assess(reports.iter().map(|(.., report)| report), state);
    if is_reset_pending(spec, status) {
        if let (Outcome::Ready, Outcome::Ready, Some((_, api, _))) =
            (&outcome, &deployment.outcome, reports.first())
        {
            api.reset_offsets(name).await?;
            tracing::info!(connector = name, "reset the connector's offsets");
            status.reset_offsets = Some(spec.reset_offsets);
        }
        return Ok(Outcome::waiting(
            "ResettingOffsets",
            "the connector is stopped while its offsets are reset",
        ));
    }

    let last = status.auto_restart.as_ref();
    match &outcome {
        Outcome::Rejected { message, .. } if spec.auto_restart && is_restart_due(last, now) => {
            for (_, api, _) in &reports {
                api.restart_failed(name).await?;
            }
            let count = last.map_or(1, |it| it.count.saturating_add(1));
            status.auto_restart = Some(AutoRestartStatus {
                count,
                last_restart_time: whole_seconds(now),
                last_error: message.clone(),
            });
        }
        Outcome::Ready
            if last.is_some_and(|it| now.duration_since(it.last_restart_time.0) > MAX_BACKOFF) =>
        {
            status.auto_restart = None
        }
        _ => {}
    }
    Ok(outcome)
}

fn task_status(deployment: &Deployment, endpoint_pod: &str, task: &Instance) -> TaskStatus {
    let host = task
        .worker_id
        .rsplit_once(':')
        .and_then(|(host, _)| host.trim_matches(['[', ']']).parse().ok());
    let worker = deployment
        .pods
        .iter()
        .find(|pod| host.is_some() && pod.address == host);
    TaskStatus {
        id: task.id,
        state: if task.is_retrying() {
            "RETRYING"
        } else {
            &task.state
        }
        .to_owned(),
        pod: worker.map_or(endpoint_pod, |pod| &pod.name).to_owned(),
        error: task.cause(),
    }
}

/// A failure is `Rejected`.
fn assess<'a>(reports: impl Iterator<Item = &'a Status> + Clone, state: ConnectorState) -> Outcome {
    let connectors = reports
        .clone()
        .map(|it| ("the connector".to_owned(), &it.connector));
    let tasks = reports
        .flat_map(|it| &it.tasks)
        .map(|task| (format!("task {}", task.id), task));
    let all = Vec::from_iter(connectors.chain(tasks.clone()));
    let cause = |instance: &Instance| instance.cause().unwrap_or_default();
    if let Some((name, failed)) = all.iter().find(|(_, it)| it.state == FAILED) {
        Outcome::rejected("Failed", format!("{name} has failed: {}", cause(failed)))
    } else if let Some((name, retrying)) = all.iter().find(|(_, it)| it.is_retrying())
        && state == ConnectorState::Running
    {
        Outcome::waiting(
            "Retrying",
            format!("{name} is retrying: {}", cause(retrying)),
        )
    } else if let Some((name, other)) = all.iter().find(|(_, it)| it.state != state.api_name()) {
        Outcome::waiting("Starting", format!("{name} is {}", other.state))
    } else if all.is_empty() || (state == ConnectorState::Running && tasks.count() == 0) {
        Outcome::waiting("Starting", "the connector has no tasks yet")
    } else {
        Outcome::Ready
    }
}

fn is_restart_due(last: Option<&AutoRestartStatus>, now: Timestamp) -> bool {
    last.is_none_or(|last| {
        now.duration_since(last.last_restart_time.0)
            >= MAX_BACKOFF.min(MIN_BACKOFF * (1 << (last.count.clamp(1, 11) - 1)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::assert_matches;

    #[test]
    fn restarts_back_off_up_to_ten_minutes() {
        let is_due = |count, seconds| {
            let last = AutoRestartStatus {
                count,
                last_restart_time: whole_seconds(Timestamp::UNIX_EPOCH),
                last_error: String::new(),
            };
            is_restart_due(
                Some(&last),
                Timestamp::UNIX_EPOCH + SignedDuration::from_secs(seconds),
            )
        };
        assert_eq!(
            [is_due(1, 9), is_due(1, 10), is_due(3, 39), is_due(3, 40)],
            [false, true, false, true]
        );
        assert_eq!([is_due(1000, 599), is_due(1000, 600)], [false, true]);
    }

    #[test]
    fn running_connector_is_ready_only_with_healthy_tasks() {
        let outcome = |tasks| {
            let status = serde_json::from_value(
                json!({ "connector": { "state": "RUNNING" }, "tasks": tasks }),
            )
            .expect("a status");
            assess([status].iter(), ConnectorState::Running)
        };
        assert_eq!(outcome(json!([{ "state": "RUNNING" }])), Outcome::Ready);
        assert_matches!(outcome(json!([])), Outcome::Waiting { .. });
        let retrying = json!({ "id": 1, "state": "RUNNING", "trace": "Retrying: no route" });
        assert_eq!(
            outcome(json!([{ "state": "UNASSIGNED" }, retrying])),
            Outcome::waiting("Retrying", "task 1 is retrying: no route")
        );
        let failed =
            outcome(json!([{ "id": 3, "state": "FAILED", "trace": "a\nCaused by: b\n\tat c" }]));
        assert_eq!(failed, Outcome::rejected("Failed", "task 3 has failed: b"));
    }
}
