//! The rules that compare one topic: its existence, its replicas, its settings and its logs.

use super::Impact::{Blocking, Waiting, Warning};
use super::Kind;
use super::difference::Reporter;
use super::observe::{Observation, ObservedTopic, SourceLog, TopicSide, is_writable};
use crate::settings;
use millrace_client::TopicPartition;
use millrace_client::admin::{DescribedMirror, are_different_topics};
use millrace_wire::mirror::MirrorMode;

/// A mirror with fewer replicas than its source is only worth a warning if it has this many.
const SAFE_REPLICATION_FACTOR: usize = 3;

pub(super) fn compare(
    observation: &Observation,
    topic: &ObservedTopic,
    earlier: Option<&ObservedTopic>,
    mut reporter: Reporter<'_>,
) {
    let reporter = &mut reporter;
    if topic.mirrors.is_empty() {
        return report_missing_mirror(observation, topic, reporter);
    }

    for (tp, result) in &topic.mirrors {
        match result {
            Ok(mirror) => report_state(tp, mirror, reporter),
            Err(error) => reporter.add(Waiting, Kind::Unavailable, format!("{tp}: {error}")),
        }
    }

    let (Some(source), Some(target)) = (&topic.source, &topic.target) else {
        if !observation.has_source {
            report_last_known_lag(topic, reporter);
        } else if !topic.is_promoted() {
            let detail = "the source has no such topic; check its address, or exclude the topic";
            reporter.add(Blocking, Kind::OtherSource, detail);
        }
        return;
    };
    let mut mirrors = topic.unreversed();
    if mirrors.any(|(_, mirror)| mirror.has_other_source_than(source.id)) {
        let detail = "the source's topic has another ID than the one that was copied";
        return reporter.add(Blocking, Kind::OtherSource, detail);
    }

    if source.partitions > target.partitions {
        let detail = format!("the source has {} partitions", source.partitions);
        if topic.is_promoted() {
            reporter.add(Blocking, Kind::LeftBehind, detail);
        } else {
            reporter.add(Waiting, Kind::Lag, detail);
        }
    }
    if !topic.is_promoted() {
        compare_replicas(source, target.replication_factor, reporter);
        compare_settings(source, target, reporter);
    }

    for (tp, mirror) in topic.unreversed() {
        let Some(log) = topic.source_logs.get(&tp.partition) else {
            continue;
        };
        if is_writable(mirror) {
            compare_promoted_log(tp, mirror, log, reporter);
        } else {
            let earlier = earlier.and_then(|topic| topic.source_logs.get(&tp.partition));
            compare_log_ends(tp, mirror, log, earlier, reporter);
            compare_log_starts(tp, mirror, log, source, reporter);
        }
    }
}

fn report_missing_mirror(
    observation: &Observation,
    topic: &ObservedTopic,
    reporter: &mut Reporter<'_>,
) {
    let Some(source) = &topic.source else {
        let detail = "it is not a mirror, so it has nothing from the source";
        return reporter.add(Warning, Kind::NotMirrored, detail);
    };

    let target_partitions = topic.target.as_ref().map_or(0, |side| side.partitions);
    let promoted_from = topic.promoted_from;
    let conflict = if promoted_from.is_some_and(|id| !are_different_topics(id, source.id)) {
        Some("it was promoted and then deleted on the target")
    } else if topic.has_own_records {
        Some("the target has a topic of this name with records of its own")
    } else if target_partitions > source.partitions {
        Some("the target has a topic of this name with more partitions")
    } else {
        None
    };
    match conflict {
        Some(conflict) => {
            let detail = format!("{conflict}, so it is not copied");
            reporter.add(Blocking, Kind::NotMirrored, detail);
        }
        None => reporter.add(
            Waiting,
            Kind::NotMirrored,
            "no copier has created its mirror",
        ),
    }

    let target = topic.target.as_ref();
    let replicas = target.map_or(observation.target_brokers, |side| side.replication_factor);
    compare_replicas(source, replicas, reporter);
}

/// Reports what the target knows by itself.
fn report_state(tp: &TopicPartition, mirror: &DescribedMirror, reporter: &mut Reporter<'_>) {
    if is_writable(mirror) {
        return;
    }
    if let Some(reason) = &mirror.stop_reason {
        reporter.add(Blocking, Kind::Stopped, format!("{tp}: {reason}"));
    }
    if mirror.mode == MirrorMode::Pending {
        reporter.add(Waiting, Kind::Lag, format!("no copier has started on {tp}"));
    }
    if mirror.lost_offsets > 0 {
        let detail = format!(
            "the source deleted {} offsets of {tp} before they were copied",
            mirror.lost_offsets
        );
        reporter.add(Warning, Kind::LostOffsets, detail);
    }
    if mirror.unverified_end_offset.is_some() {
        let detail = format!(
            "compaction on the source may have removed tombstones of {tp} before they were copied, \
             and the copier has yet to compare the keys"
        );
        reporter.add(Waiting, Kind::Tombstones, detail);
    }
}

fn report_last_known_lag(topic: &ObservedTopic, reporter: &mut Reporter<'_>) {
    for (tp, mirror) in topic.unreversed() {
        if let Some(source_end) = mirror.source_end_offset
            && source_end > mirror.end_offset
            && !is_writable(mirror)
        {
            let detail = format!(
                "{tp} was last known to end at offset {source_end} on the source, and was copied \
                 up to {}",
                mirror.end_offset
            );
            reporter.add(Waiting, Kind::Lag, detail);
        }
    }
}

fn compare_replicas(source: &TopicSide, replicas: usize, reporter: &mut Reporter<'_>) {
    if replicas >= source.replication_factor {
        return;
    }
    let impact = if replicas < SAFE_REPLICATION_FACTOR {
        Blocking
    } else {
        Warning
    };
    let detail = format!(
        "the replication factor is {} on the source, and {replicas} on the target",
        source.replication_factor
    );
    reporter.add(impact, Kind::ReplicationFactor, detail);
}

fn compare_settings(source: &TopicSide, target: &TopicSide, reporter: &mut Reporter<'_>) {
    let local = settings::local_names(&target.settings);
    let shorter = settings::shorter_retention(&target.settings, &source.settings);
    for name in settings::differing_names(&source.settings, &target.settings) {
        let detail = format!(
            "{name} is {} on the source, and {} on the target",
            source.settings[name], target.settings[name]
        );

        // A running copier corrects every setting that the target was not told to keep.
        let impact = match (local.contains(name), shorter.contains(&name)) {
            (false, _) => Waiting,
            (true, true) => Blocking,
            (true, false) => Warning,
        };
        let kind = if shorter.contains(&name) {
            Kind::Retention
        } else {
            Kind::TopicSettings
        };
        reporter.add(impact, kind, detail);
    }
}

fn compare_promoted_log(
    tp: &TopicPartition,
    mirror: &DescribedMirror,
    log: &SourceLog,
    reporter: &mut Reporter<'_>,
) {
    let promoted_at = mirror.promoted_at.unwrap_or(0);
    if log.end > promoted_at && !log.is_copied_back {
        let detail = format!(
            "a producer has written to {tp} on the source, up to offset {}, and it was promoted at \
             {promoted_at}",
            log.end
        );
        reporter.add(Blocking, Kind::LeftBehind, detail);
    }
}

fn compare_log_ends(
    tp: &TopicPartition,
    mirror: &DescribedMirror,
    log: &SourceLog,
    earlier: Option<&SourceLog>,
    reporter: &mut Reporter<'_>,
) {
    if log.end != mirror.end_offset {
        let detail = format!(
            "{tp} ends at offset {} on the source, and was copied up to {}",
            log.end, mirror.end_offset
        );
        reporter.add(Waiting, Kind::Lag, detail);
    } else if earlier.is_some_and(|earlier| earlier.end != log.end) {
        let detail = format!("{tp} still receives records on the source");
        reporter.add(Waiting, Kind::Lag, detail);
    }

    // A promotion would abort the transaction, although its producer may already have been told
    // that it is committed.
    if log.last_stable < log.end {
        let detail = format!(
            "{tp} has an open transaction on the source, from offset {}",
            log.last_stable
        );
        reporter.add(Waiting, Kind::OpenTransaction, detail);
    }
}

fn compare_log_starts(
    tp: &TopicPartition,
    mirror: &DescribedMirror,
    log: &SourceLog,
    source: &TopicSide,
    reporter: &mut Reporter<'_>,
) {
    if mirror.log_start_offset <= log.start {
        return;
    }
    let detail = format!(
        "{tp} starts at offset {} on the source, and at {} on the target",
        log.start, mirror.log_start_offset
    );

    // Kafka deletes whole segments, so it keeps records for longer than its retention promises.
    let is_expired = mirror.log_start_offset <= log.first_unexpired;
    if is_expired || settings::retention_bytes(&source.settings).is_some() {
        let detail = format!("{detail}, whose retention has deleted them earlier");
        reporter.add(Warning, Kind::LogStart, detail);
    } else {
        reporter.add(Blocking, Kind::LogStart, detail);
    }
}
