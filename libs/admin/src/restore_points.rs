//! Says whether a cluster could be restored to a recent, consistent state.

use crate::diagnosis::{Finding, Severity};
use millrace_client::admin::RestorePoints;

const RUNBOOK: &str = "docs/operations/runbooks.md#millracerestorepointoverdue";

/// Describes what is wrong with the restore points, if anything is.
pub fn describe_problem(points: &RestorePoints) -> Option<String> {
    let reason = points.problem.as_deref();
    if points.points.is_none() {
        let reason = reason.unwrap_or("the active controller has not listed them yet");
        return Some(format!("The restore points are unknown: {reason}"));
    }

    let newest = points.newest_complete();
    let time = newest.and_then(|point| jiff::Timestamp::from_millisecond(point.time_ms).ok());
    let state = match time {
        Some(time) => format!("The newest complete restore point is from {time:.3}"),
        None => "There is no complete restore point".to_owned(),
    };
    reason.map(|reason| format!("{state}: {reason}"))
}

pub(crate) fn finding(points: &RestorePoints) -> Option<Finding> {
    let severity = if points.points.is_some() || points.is_overdue {
        Severity::Degraded
    } else {
        Severity::Unknown
    };
    let action =
        format!("Correct that cause, and the next point follows by itself. See {RUNBOOK}.");
    Some(severity.finding(describe_problem(points)?, action))
}
