//! The manifest, the local start offset, and restored logs.

use super::*;
use millrace_tiered::{Footer, Manifest, ObjectWriter};

/// Returns the footer of the object that follows `current`, with `records` more records.
fn upload(current: &Manifest, term: Term, records: usize) -> Footer {
    let first_live = current.entries.first().copied();
    let mut writer = ObjectWriter::new(current, Offset(0), first_live, (term, 0), NOW_MS);
    let settings = BatchSettings {
        base_offset: writer.next_offset().0,
        ..BatchSettings::default()
    };
    writer.push(&batch_of(records, settings), &[]);
    writer.finish(Vec::new())
}

fn commit(footer: &Footer) -> Command {
    Command::Tiered(TieredCommand::SetManifest(footer.manifest().into()))
}

fn drop_to(offset: i64) -> Command {
    Command::Tiered(TieredCommand::SetLocalStart(Offset(offset)))
}

/// Returns the log start, the local start, and the end of the records in the bucket.
fn tiers(partition: &Partition) -> [i64; 3] {
    let positions = partition.view().positions();
    [
        positions.log_start,
        positions.local_start,
        positions.tiered_end,
    ]
    .map(|offset| offset.0)
}

fn leader() -> Replica {
    let mut replica = Replica::new(TopicConfig::default());
    replica.lead(1);
    replica
}

/// Returns a leader with six committed records, in batches of two.
fn leader_with_records() -> Replica {
    let mut replica = leader();
    for _ in 0..3 {
        replica.submit(append(plain(2))).unwrap();
    }
    replica.apply_all();
    replica
}

#[test]
fn only_records_in_a_committed_object_are_dropped() {
    let mut replica = leader_with_records();
    let object = upload(&Manifest::default(), replica.term, 4);
    replica.submit(commit(&object)).unwrap();
    assert_eq!(
        replica.submit(drop_to(6)),
        Ok(Outcome::Done(Output::Tiered))
    );
    replica.apply_all();
    assert_eq!(tiers(&replica.partition), [0, 0, 4]);

    replica.submit(drop_to(6)).unwrap();
    replica.apply_all();
    assert_eq!(tiers(&replica.partition), [0, 4, 4]);
    let copy = restored(&replica.snapshot());
    assert_eq!(tiers(&copy), [0, 4, 4]);
    assert_eq!(copy.view().manifest(), Some(object.manifest().into()));
}

#[test]
fn upload_of_an_earlier_term_is_rejected() {
    let mut replica = leader_with_records();
    let term = replica.term;
    replica.lead(2);
    replica.apply_all();
    let rejection = replica.submit(commit(&upload(&Manifest::default(), term, 2)));
    assert_eq!(rejection, Err(PartitionRejection::NotLeader { term }));
}

#[test]
fn first_of_two_uploads_with_one_sequence_number_wins() {
    let mut replica = leader_with_records();
    let objects = [2, 4].map(|records| upload(&Manifest::default(), replica.term, records));
    for object in &objects {
        replica.submit(commit(object)).unwrap();
    }
    replica.apply_all();
    assert_eq!(tiers(&replica.partition), [0, 0, 2]);
    let rejection = replica.submit(commit(&objects[1]));
    assert_eq!(rejection, Err(PartitionRejection::StaleManifest));
}

#[test]
fn object_with_an_open_transaction_is_rejected() {
    let mut replica = leader();
    replica.submit(append(transactional(7, 0, 0, 2))).unwrap();
    replica.apply_all();
    let rejection = replica.submit(commit(&upload(&Manifest::default(), replica.term, 2)));
    assert_eq!(rejection, Err(PartitionRejection::StaleManifest));
}

#[test]
fn manifest_without_objects_moves_the_log_start_to_the_local_start() {
    let mut replica = leader_with_records();
    let object = upload(&Manifest::default(), replica.term, 4);
    for command in [commit(&object), drop_to(2)] {
        replica.submit(command).unwrap();
        replica.apply_all();
    }
    let cleared = object.manifest().cleared(replica.term);
    let command = Command::Tiered(TieredCommand::SetManifest(cleared.into()));
    replica.submit(command).unwrap();
    replica.apply_all();
    assert_eq!(tiers(&replica.partition), [2, 2, 0]);
}

#[test]
fn restored_log_continues_after_its_objects_and_is_restored_only_once() {
    let mut replica = leader();
    let term = replica.term;
    let restore = |records| {
        let footer = upload(&Manifest::default(), term - 1, records);
        let log = RestoredLog::new(&footer, "directory".to_owned(), Offset(1));
        Command::Tiered(TieredCommand::Restore(log.into()))
    };
    replica.submit(restore(4)).unwrap();
    replica.submit(restore(9)).unwrap();
    assert_eq!(offsets(&replica.submit(append(plain(2))).unwrap()), (4, 5));
    replica.apply_all();
    assert_eq!(tiers(&replica.partition), [1, 4, 4]);
    assert_eq!(replica.positions(), (1, 6, 6, 6));
}
