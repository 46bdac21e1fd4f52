//! The parts of a report that say what no restore brings back, and what the applications must do.

use super::RestoreReport;
use std::collections::BTreeSet;

/// The suffix of the topic in which Kafka Streams logs the changes of a store.
const CHANGELOG_SUFFIX: &str = "-changelog";

const MAX_NAMED_CHANGELOGS: usize = 10;

const UNUPLOADED_RECORDS: &str = "records that had not been uploaded; transactions may therefore be \
                                  partial, and groups may be ahead of their output";

const LATER_CHANGES: &str = "anything after that time; later trims, tombstones and deletions are \
                             undone too, so repeat those that were meant to erase data";

const UNVERIFIED_OBJECTS: &str =
    "records in corrupt objects, if there are any; only reading a topic verifies them";

const EXPIRED_RECORDS: &str =
    "records that are older than their topic's retention by now, which expire again";

const CLUSTER_NOTES: [&str; 4] = [
    "transactional IDs, the state of producers, and the members of consumer groups",
    "the acknowledgements and delivery counts of share groups, so some finished jobs run again",
    "share groups that are not listed above, and topics that a group began to use after its last \
     backup; by default such a group skips the waiting jobs, so before its workers start, run \
     `millracectl group reset GROUP --topic TOPIC --to start --create --share`",
    "the placement of replicas, the settings of individual brokers, and which tenant owns a topic",
];

fn add_common(report: &mut RestoreReport) {
    let missing_records = match report.point_ms {
        Some(_) => LATER_CHANGES,
        None => UNUPLOADED_RECORDS,
    };
    let notes = [missing_records, EXPIRED_RECORDS, UNVERIFIED_OBJECTS];
    report.notes.extend(notes.map(str::to_owned));
}

pub(super) fn add_for_topics(report: &mut RestoreReport) {
    add_common(report);
    let topic = match &report.topics[..] {
        [only] => only,
        _ => "TOPIC",
    };
    let share_groups = format!(
        "the start offsets of share groups, so by default a group skips the waiting jobs; before \
         its workers start, run `millracectl group reset GROUP --topic {topic} --to start --create \
         --share`"
    );

    let acls = "the topic's ACLs, and the offsets that consumer groups committed for it";
    report.notes.extend([acls.to_owned(), share_groups]);
}

pub(super) fn add_for_cluster(report: &mut RestoreReport) {
    add_common(report);
    report.notes.extend(CLUSTER_NOTES.map(str::to_owned));

    let topics = report.topics.iter().map(String::as_str);
    let changelogs: BTreeSet<&str> = topics
        .filter(|name| name.ends_with(CHANGELOG_SUFFIX))
        .collect();
    let mut stores = "the local stores of Kafka Streams applications (their state.dir)".to_owned();
    if !changelogs.is_empty() {
        let named: Vec<&str> = changelogs.into_iter().take(MAX_NAMED_CHANGELOGS).collect();
        stores += &format!(
            ", which are rebuilt from topics such as {}",
            named.join(", ")
        );
    }

    let checkpoints = "newer checkpoints and savepoints of Flink jobs, including those of \
                       KafkaStreams, and any newer offsets that applications store outside Kafka";
    report.to_discard.extend([stores, checkpoints.to_owned()]);
}
