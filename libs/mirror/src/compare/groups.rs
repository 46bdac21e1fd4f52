//! The rules that compare one group: where it runs, its position in each partition, its settings.

use super::Impact::{Blocking, Waiting, Warning};
use super::Kind;
use super::difference::Reporter;
use super::observe::{Observation, ObservedGroup, SourceLog, is_writable};
use crate::groups::settings::SHARE_RESET;
use crate::groups::{has_members, is_share_group, shared_end, skips_records, target_offset};
use millrace_client::TopicPartition;
use millrace_client::admin::DescribedMirror;
use millrace_settings::{GroupMirroring, table};

/// A partition that a group reads on the source, and that is or was a mirror of it.
struct ReadPartition<'a> {
    tp: &'a TopicPartition,
    mirror: &'a DescribedMirror,
    log: &'a SourceLog,
}

impl Observation {
    fn mirror(&self, tp: &TopicPartition) -> Option<&DescribedMirror> {
        self.topics.get(&*tp.topic)?.mirrors.get(tp)?.as_ref().ok()
    }

    /// Leaves out the reversed partitions, whose offsets are copied in the other direction.
    fn read_partitions<'a>(&'a self, group: &'a ObservedGroup) -> Vec<ReadPartition<'a>> {
        let partitions = group.on_source.partitions().filter_map(|tp| {
            let mirror = self.mirror(tp)?;
            let log = self.topics[&*tp.topic].source_logs.get(&tp.partition)?;
            let is_reversed = log.is_reversed && is_writable(mirror);
            (!is_reversed).then_some(ReadPartition { tp, mirror, log })
        });
        partitions.collect()
    }

    /// Returns whether a group reads a partition that has not been promoted.
    pub(crate) fn reads_mirror(&self, group: &ObservedGroup) -> bool {
        let partitions = self.read_partitions(group);
        partitions.iter().any(|read| !is_writable(read.mirror))
    }
}

pub(super) fn compare(
    observation: &Observation,
    group: &ObservedGroup,
    earlier: Option<&ObservedGroup>,
    mut reporter: Reporter<'_>,
) {
    let reporter = &mut reporter;
    if !observation.has_source {
        return report_expired_offsets(observation, group, reporter);
    }
    let partitions = observation.read_partitions(group);
    if partitions.is_empty() {
        return;
    }

    report_activity(group, earlier, &partitions, reporter);
    for read in &partitions {
        compare_position(group, read, reporter);
    }
    if !group.is_moved && observation.reads_mirror(group) {
        report_other_topics(observation, group, reporter);
        compare_settings(group, reporter);
    }
}

fn report_expired_offsets(
    observation: &Observation,
    group: &ObservedGroup,
    reporter: &mut Reporter<'_>,
) {
    for (tp, committed) in &group.on_target.offsets {
        if let Some(mirror) = observation.mirror(tp)
            && !is_writable(mirror)
            && committed.offset < mirror.log_start_offset
        {
            let detail = format!(
                "its offset {} in {tp} is below the log start, so its consumers will be reset",
                committed.offset
            );
            reporter.add(Warning, Kind::GroupExpired, detail);
        }
    }
}

fn report_activity(
    group: &ObservedGroup,
    earlier: Option<&ObservedGroup>,
    partitions: &[ReadPartition<'_>],
    reporter: &mut Reporter<'_>,
) {
    // A consumer that assigns its own partitions is not a member, so only its commits reveal it.
    let has_committed = earlier.is_some_and(|earlier| {
        let has_changed = |tp| earlier.on_source.offset(tp) != group.on_source.offset(tp);
        partitions.iter().any(|read| has_changed(read.tp))
    });
    let activity = if has_members(&group.listed) {
        "it still has members on the source"
    } else if has_committed {
        "it still commits on the source"
    } else {
        return;
    };

    let is_starving =
        |read: &&ReadPartition<'_>| is_writable(read.mirror) && !read.log.is_copied_back;
    if let Some(read) = partitions.iter().find(is_starving) {
        let detail = format!("{activity}, where {} gets no new records", read.tp.topic);
        reporter.add(Blocking, Kind::GroupActive, detail);
    } else if group.is_moved {
        let detail = format!("it has moved, but {activity}");
        reporter.add(Blocking, Kind::GroupActive, detail);
    } else {
        reporter.add(Waiting, Kind::GroupActive, activity);
    }
}

fn compare_position(group: &ObservedGroup, read: &ReadPartition<'_>, reporter: &mut Reporter<'_>) {
    let ReadPartition { tp, mirror, log } = *read;
    let current = group.on_target.offset(tp);
    let is_copied = !group.is_moved && !is_writable(mirror);
    let Some(offset) = group.on_source.offset(tp) else {
        if is_copied && current.is_none() {
            report_unknown_start(group, read, reporter);
        }
        return;
    };

    let end = if is_writable(mirror) {
        shared_end(mirror, log.is_copied_back)
    } else {
        log.end
    };
    let wanted = target_offset(offset, log.start, mirror).min(end);
    let describe = || match current {
        Some(current) => {
            format!("its offset in {tp} is {offset} on the source, and {current} here")
        }
        None => format!("only the source has its offset in {tp}"),
    };

    // The copier leaves a moved group alone, and cannot write the offsets of a running one.
    let is_behind = current.is_none_or(|current| current < wanted);
    if is_behind && group.is_moved {
        let detail = format!(
            "it has moved, but {}; if it runs on the source, use `move-group --undo`",
            describe()
        );
        reporter.add(Blocking, Kind::GroupBehind, detail);
    } else if is_behind && group.has_target_members {
        let detail = format!("it has members on the target, but {}", describe());
        reporter.add(Blocking, Kind::GroupBehind, detail);
    } else if is_behind && is_writable(mirror) {
        let detail = format!(
            "{}; accept this if it already runs here, and otherwise use `move-group`",
            describe()
        );
        reporter.add(Waiting, Kind::GroupBehind, detail);
    } else if is_behind {
        reporter.add(Waiting, Kind::GroupBehind, describe());
    }
    if !group.is_moved && (is_copied || current <= Some(wanted)) {
        report_handover(group, read, offset, reporter);
    }

    if is_copied && current.is_some_and(|current| skips_records(current, wanted, mirror)) {
        let detail = format!(
            "{}; accept this if it already runs on the target, and otherwise delete it there",
            describe()
        );
        reporter.add(Blocking, Kind::GroupAhead, detail);
    }
}

/// Reports the records that a group would skip or repeat if it continued at the source's `offset`.
fn report_handover(
    group: &ObservedGroup,
    read: &ReadPartition<'_>,
    offset: i64,
    reporter: &mut Reporter<'_>,
) {
    let ReadPartition { tp, mirror, log } = *read;
    if (log.start..mirror.log_start_offset).contains(&offset) {
        let detail = format!(
            "it is at offset {offset} of {tp}, and would continue at {}, because the records in \
             between have expired on the target",
            mirror.log_start_offset
        );
        reporter.add(Blocking, Kind::GroupExpired, detail);
    }

    // Kafka's stored start offset trails the last acknowledgements, even if nothing is waiting.
    if let Some(lag) = group.on_source.lags.get(tp)
        && !has_members(&group.listed)
        && let end = group.on_source.ends.get(tp).unwrap_or(&log.end)
        && let finished @ 1.. = end - offset.max(log.start) - lag
    {
        let detail = format!(
            "it has finished up to {finished} records above its start offset {offset} in {tp}, \
             which the target would deliver again; to avoid that, stop the producers, drain the \
             queue, and reset the group to the latest offsets on the source"
        );
        reporter.add(Blocking, Kind::GroupRepeats, detail);
    }
}

/// A share group without a start offset begins where its setting says. Unless that is the earliest
/// record, it skips the jobs that have arrived since it joined on the source.
fn report_unknown_start(
    group: &ObservedGroup,
    read: &ReadPartition<'_>,
    reporter: &mut Reporter<'_>,
) {
    let settings = group.settings.iter().flatten().next();
    let reset = settings.and_then(|settings| settings.copied.get(SHARE_RESET));
    let starts_at_earliest = reset.is_some_and(|reset| reset == "earliest");
    if is_share_group(&group.listed) && !starts_at_earliest && read.log.end > read.log.start {
        let detail = format!(
            "it has acknowledged nothing in {}, so the source does not tell which of the records \
             there are waiting; set its offset on the source, or accept that it skips them",
            read.tp
        );
        reporter.add(Blocking, Kind::GroupStart, detail);
    }
}

/// A group runs on one cluster, so it cannot follow some of its topics and stay with the others.
fn report_other_topics(
    observation: &Observation,
    group: &ObservedGroup,
    reporter: &mut Reporter<'_>,
) {
    let stays_behind = |tp: &&TopicPartition| {
        let topic = observation.topics.get(&*tp.topic);
        topic.is_none_or(|topic| topic.mirrors.is_empty())
            && !observation.promoted_elsewhere.contains(&*tp.topic)
    };
    if let Some(tp) = group.on_source.partitions().find(stays_behind) {
        let detail = format!(
            "it also reads {}, which is not among the selected mirrors; mirror that topic, and \
             move the group first",
            tp.topic
        );
        reporter.add(Waiting, Kind::GroupSplit, detail);
    }
}

fn compare_settings(group: &ObservedGroup, reporter: &mut Reporter<'_>) {
    let is_queue = is_share_group(&group.listed);
    match &group.settings {
        None => {}
        Some(Err(error)) => {
            let impact = if is_queue { Blocking } else { Warning };
            let detail = format!("its settings cannot be compared: {error}");
            reporter.add(impact, Kind::GroupSettings, detail);
        }
        Some(Ok(settings)) => {
            for (name, value) in &settings.differing {
                let decides_delivery =
                    is_queue && table::group_mirroring(name) == GroupMirroring::Copied;
                let impact = if decides_delivery { Waiting } else { Warning };
                let detail = format!("only the source has {name}={value}");
                reporter.add(impact, Kind::GroupSettings, detail);
            }
        }
    }
}
