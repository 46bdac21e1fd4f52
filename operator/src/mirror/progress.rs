//! Builds a KafkaMirror's status from the state of its topics.

use crate::api::KafkaMirrorStatus;
use crate::api::conditions::whole_seconds;
use crate::api::mirror::{KafkaMirrorSpec, MirrorProgress, MirrorTopicStatus};
use crate::dependent::Outcome;
use crate::untrusted::{MAX_LIST_ENTRIES, MAX_MESSAGE_BYTES, MAX_NAME_BYTES, cut};
use jiff::{SignedDuration, Timestamp};
use millrace_mirror::{State, TopicStatus};
use std::cmp::Reverse;
use std::time::Duration;

/// The lag of a busy mirror differs at every poll, and each write triggers another reconcile.
const MIN_UPDATE_INTERVAL: SignedDuration = SignedDuration::from_secs(30);
/// The lag is unknown if no copier has reported the source's end for this long.
const MAX_SOURCE_AGE: Duration = Duration::from_secs(60);

pub fn summarize(mut topics: Vec<TopicStatus>) -> MirrorProgress {
    topics.sort_by_cached_key(|topic| {
        let urgency = (topic.state(), topic.lost_offsets() > 0);
        (Reverse(urgency), topic.name.clone())
    });
    let Some(worst) = topics.first() else {
        return MirrorProgress::default();
    };

    let listed = topics
        .iter()
        .take(MAX_LIST_ENTRIES)
        .map(|topic| MirrorTopicStatus {
            name: cut(&topic.name, MAX_NAME_BYTES),
            state: topic.state().to_string(),
            lag: current_lag(topic),
            lost_offsets: i64::try_from(topic.lost_offsets())
                .ok()
                .filter(|lost| *lost > 0),
            reason: topic.reason().map(|reason| cut(&reason, MAX_MESSAGE_BYTES)),
        });
    MirrorProgress {
        state: Some(worst.state().to_string()),
        lag: topics
            .iter()
            .try_fold(0_i64, |sum, topic| sum.checked_add(current_lag(topic)?)),
        topics: listed.collect(),
    }
}

fn current_lag(topic: &TopicStatus) -> Option<i64> {
    match topic.state() {
        State::Promoted => Some(0),
        State::Mirroring if topic.source_age()? <= MAX_SOURCE_AGE => topic.lag()?.try_into().ok(),
        _ => None,
    }
}

/// Returns `Ready` if every topic is promoted or is being copied, whatever its lag.
pub fn outcome(topics: &[TopicStatus]) -> Outcome {
    if topics.is_empty() {
        let message = "no mirror topic matches spec.topics yet; see the copier's log";
        return Outcome::waiting("NoTopics", message);
    }

    let worst = topics
        .iter()
        .filter(|topic| current_lag(topic).is_none())
        .min_by_key(|&topic| (Reverse(topic.state()), &topic.name));
    let Some(topic) = worst else {
        return Outcome::Ready;
    };

    let reason = topic.reason();
    let reason = reason
        .as_deref()
        .unwrap_or("no copier reports the source's end");
    let message = format!("topic {}: {reason}", topic.name);
    match topic.state() {
        State::Stopped => Outcome::rejected("Stopped", message),
        _ => Outcome::waiting("NotCopying", message),
    }
}

/// Reports the entries of `spec.promote.topics` that are not among the mirror's topics.
pub fn unknown_topics(spec: &KafkaMirrorSpec, topics: &[TopicStatus]) -> Option<Outcome> {
    let mut names = spec.promote.as_ref()?.topics.clone()?;
    names.retain(|name| topics.iter().all(|topic| topic.name != *name));
    if names.is_empty() {
        return None;
    }

    let names = cut(&names.join(", "), MAX_MESSAGE_BYTES);
    let message = format!("spec.promote.topics: the mirror has no topic named {names}");
    Some(Outcome::rejected("UnknownTopics", message))
}

pub fn ready_message(progress: &MirrorProgress) -> String {
    let summary = "all topics are being copied or have been promoted";
    match progress
        .topics
        .iter()
        .find(|topic| topic.lost_offsets.is_some())
    {
        Some(MirrorTopicStatus { name, .. }) => {
            format!("{summary}, but {name} lacks records of the source")
        }
        None => summary.to_owned(),
    }
}

/// Stores `current` at once if the overall state has changed or the lag has become known or
/// unknown, and otherwise after `MIN_UPDATE_INTERVAL`.
pub fn record(status: &mut KafkaMirrorStatus, current: MirrorProgress, now: Timestamp) {
    let stored = &status.progress;
    let is_urgent = stored.state != current.state || stored.lag.is_some() != current.lag.is_some();
    let is_due = status
        .last_update_time
        .as_ref()
        .is_none_or(|time| now.duration_since(time.0).abs() >= MIN_UPDATE_INTERVAL);

    if is_urgent || (is_due && *stored != current) {
        status.progress = current;
        status.last_update_time = Some(whole_seconds(now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_mirror::PartitionStatus;
    use std::assert_matches;

    fn topic(state: State, lag: i64, age_secs: u64) -> TopicStatus {
        let partition = PartitionStatus {
            partition: 0,
            state,
            reason: None,
            end_offset: Some(0),
            source_end_offset: Some(lag),
            source_age: Some(Duration::from_secs(age_secs)),
            lost_offsets: 0,
            promoted_at: None,
        };
        TopicStatus {
            name: "orders".to_owned(),
            partitions: vec![partition],
        }
    }

    #[test]
    fn lag_from_an_old_report_is_unknown() {
        let mut topics = vec![
            topic(State::Mirroring, 7, 1),
            topic(State::Promoted, 9, 999),
        ];
        assert_eq!(outcome(&topics), Outcome::Ready);
        assert_eq!(summarize(topics.clone()).lag, Some(7));

        topics.push(topic(State::Mirroring, 0, 999));
        assert_ne!(outcome(&topics), Outcome::Ready);
        assert_eq!(summarize(topics).lag, None);
    }

    #[test]
    fn stopped_topic_is_listed_among_many() {
        let mut topics = vec![topic(State::Mirroring, 0, 1); MAX_LIST_ENTRIES];
        topics.push(topic(State::Stopped, 0, 1));
        assert_matches!(outcome(&topics), Outcome::Rejected { .. });

        let listed = summarize(topics).topics;
        assert_eq!(listed.len(), MAX_LIST_ENTRIES);
        assert_eq!(listed[0].state, "Stopped");
    }

    #[test]
    fn lag_is_sampled_and_a_new_state_is_stored_at_once() {
        let mut status = KafkaMirrorStatus::default();
        for (second, state, stored_lag) in [
            (1, State::Mirroring, 1),
            (30, State::Mirroring, 1),
            (31, State::Mirroring, 31),
            (32, State::Promoted, 0),
        ] {
            let now = Timestamp::UNIX_EPOCH + SignedDuration::from_secs(second);
            record(&mut status, summarize(vec![topic(state, second, 1)]), now);
            assert_eq!(status.progress.lag, Some(stored_lag));
        }
    }
}
