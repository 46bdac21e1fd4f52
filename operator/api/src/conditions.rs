//! Status conditions that follow the kstatus conventions, so that `kubectl wait
//! --for=condition=Ready` and Argo CD work without custom health checks.

use jiff::Timestamp;
pub use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

/// The actual state matches the spec and is healthy.
pub const READY: &str = "Ready";
/// The operator is working toward the spec. Present only while true.
pub const RECONCILING: &str = "Reconciling";
/// The operator cannot make progress without user action, which the message describes. Present only
/// while true.
pub const STALLED: &str = "Stalled";
/// All partitions of a cluster stay writable if any one Kubernetes node fails.
pub const SURVIVES_NODE_LOSS: &str = "SurvivesNodeLoss";
/// All partitions of a cluster stay writable if any one zone fails.
pub const SURVIVES_ZONE_LOSS: &str = "SurvivesZoneLoss";

/// A message can quote a pod or a spec, so it is cut to this length.
const MAX_MESSAGE_BYTES: usize = 8 << 10;

/// Sets the condition of type `kind`. Keeps `lastTransitionTime` if the status is unchanged. A
/// `status` of `None` means `Unknown`.
pub fn set(
    conditions: &mut Vec<Condition>,
    kind: &str,
    status: impl Into<Option<bool>>,
    reason: &str,
    message: impl Into<String>,
    generation: Option<i64>,
    now: Timestamp,
) {
    let status = match status.into() {
        Some(true) => "True",
        Some(false) => "False",
        None => "Unknown",
    };
    let old = conditions.iter().position(|old| old.type_ == kind);
    let last_transition_time = match old {
        Some(index) if conditions[index].status == status => {
            conditions[index].last_transition_time.clone()
        }
        _ => whole_seconds(now),
    };
    let message: String = message.into();
    let new = Condition {
        type_: kind.to_owned(),
        status: status.to_owned(),
        reason: reason.to_owned(),
        message: message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)].to_owned(),
        observed_generation: generation,
        last_transition_time,
    };
    match old {
        Some(index) => conditions[index] = new,
        None => conditions.push(new),
    }
}

/// Kubernetes stores whole seconds. Truncating makes a time compare equal when it is read back.
pub fn whole_seconds(time: Timestamp) -> Time {
    Time(Timestamp::from_second(time.as_second()).unwrap_or(time))
}

/// Removes a condition. Used for the conditions that are present only while true.
pub fn clear(conditions: &mut Vec<Condition>, kind: &str) {
    conditions.retain(|condition| condition.type_ != kind);
}

/// Returns whether the condition is present and true.
pub fn is_true(conditions: &[Condition], kind: &str) -> bool {
    conditions
        .iter()
        .any(|condition| condition.type_ == kind && condition.status == "True")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transition_time_changes_only_with_the_status() {
        let at = |second| Timestamp::from_second(second).expect("a valid timestamp");
        let mut all = Vec::new();
        set(
            &mut all,
            READY,
            false,
            "Starting",
            "0 of 3 brokers are ready",
            Some(1),
            at(10),
        );
        set(
            &mut all,
            READY,
            false,
            "Starting",
            "2 of 3 brokers are ready",
            Some(1),
            at(20),
        );
        assert_eq!(
            (all.len(), &all[0].last_transition_time),
            (1, &Time(at(10)))
        );
        assert_eq!(all[0].message, "2 of 3 brokers are ready");
        set(
            &mut all,
            READY,
            true,
            "Ready",
            "all brokers are ready",
            Some(1),
            at(30),
        );
        assert_eq!(all[0].last_transition_time, Time(at(30)));
        assert!(is_true(&all, READY));
        clear(&mut all, READY);
        assert!(all.is_empty());
    }
}
