//! Rewinding the metadata, and adopting the replicas that it has forgotten.

use super::*;
use crate::{Adoption, ElectionRequest, ElectionSource, RewindMode};

const NOW_MS: u64 = 1_800_000_000_000;

/// Returns a cluster of three brokers whose topic `t` has group 1 on brokers 0 and 1.
fn cluster() -> (TestController, Uuid) {
    let mut controller = TestController::upgraded(3);
    let id = controller.create_placed("t", 1, Placement::Manual(vec![vec![0, 1]]));
    (controller, id)
}

fn rewound(image: &MetadataImage, now_ms: u64) -> MetadataImage {
    let mut image = image.clone();
    image.rewind(RewindMode::KeepRecords, PeerId(77), Index::ZERO, now_ms);
    MetadataImage::from_snapshot(&image.to_snapshot()).unwrap()
}

#[track_caller]
fn assert_skips(earlier: &MetadataImage, later: &MetadataImage) {
    let counters = |image: &MetadataImage| {
        [
            image.version.0,
            image.next_group,
            image.next_producer_id.unsigned_abs(),
            image.partition_of(RaftGroupId(1)).unwrap().last_peer.0,
            image.last_rewind.term.0,
        ]
    };
    let (earlier, later) = (counters(earlier), counters(later));
    let mut pairs = earlier.into_iter().zip(later);
    let has_skipped = pairs.all(|(earlier, later)| later >= earlier + 60);
    assert!(has_skipped, "{earlier:?} {later:?}");
}

fn adoption(topic_id: Uuid, topic: &str, group: u64, groups: &[u64]) -> Adoption {
    Adoption {
        group: RaftGroupId(group),
        topic_id,
        topic: topic.to_owned(),
        groups: groups.iter().copied().map(RaftGroupId).collect(),
        surveyed: None,
        election: ElectionRequest {
            broker: 2,
            source: stray(PeerId(1)),
            term: Term(50),
            ..ElectionRequest::default()
        },
    }
}

fn stray(last_peer: PeerId) -> ElectionSource {
    ElectionSource::Stray {
        peer: PeerId(1),
        last_peer,
    }
}

fn adopt(controller: &mut TestController, adoption: &Adoption) -> bool {
    let command = MetadataCommand::AdoptStray(Box::new(adoption.clone()));
    controller.submit(command).is_ok()
}

#[test]
fn every_rewind_skips_all_counters() {
    let backup = cluster().0.restored();
    let first = rewound(&backup, NOW_MS);
    assert_skips(&backup, &first);
    // The same backup is restored again a minute later.
    assert_skips(&first, &rewound(&backup, NOW_MS + 60_000));
    // The clock is wrong.
    assert_skips(&first, &rewound(&first, 0));
    assert!(i32::try_from(rewound(&first, u64::MAX).last_rewind.term.0).is_ok());
}

#[test]
fn replica_that_may_have_voted_is_not_created_again() {
    let mut backup = cluster().0.restored();
    backup.amend_partitions(|partition| partition.created.clear());
    let image = rewound(&backup, NOW_MS);
    assert_eq!(image.partition_of(RaftGroupId(1)).unwrap().created, [0, 1]);
}

#[test]
fn adoption_replaces_the_replicas_that_were_surveyed() {
    let (mut controller, id) = cluster();
    let mut request = adoption(id, "t", 1, &[1]);
    assert!(!adopt(&mut controller, &request));
    request.surveyed = controller.restored().partition_of(RaftGroupId(1)).cloned();
    // The second request is a retry.
    for _ in 0..2 {
        assert!(adopt(&mut controller, &request));
        let image = controller.restored();
        let partition = image.partition_of(RaftGroupId(1)).unwrap();
        assert_eq!(
            partition.members().collect::<Vec<_>>(),
            [(PeerId(3), 2), (PeerId(4), 0)]
        );
        assert!(partition.election_won_by(PeerId(3)).is_some());
    }
}

#[test]
fn adoption_adds_partitions_unless_their_indexes_are_taken() {
    let (mut controller, id) = cluster();
    assert!(adopt(&mut controller, &adoption(id, "t", 8, &[1, 7, 8])));
    assert_eq!(
        controller
            .restored()
            .locate_group(RaftGroupId(8))
            .unwrap()
            .1,
        2
    );
    assert!(!adopt(&mut controller, &adoption(id, "t", 5, &[1, 5])));
}

#[test]
fn adopted_topic_needs_a_free_name_and_has_no_retention() {
    let (mut controller, _) = cluster();
    let id = Uuid::from_u128(0xabcdef);
    assert!(!adopt(&mut controller, &adoption(id, "t", 5, &[5, 6])));
    assert!(adopt(&mut controller, &adoption(id, "u", 5, &[5, 6])));
    let image = controller.restored();
    let topic = image.topic("u").unwrap();
    assert_eq!(topic.configs["retention.ms"], "-1");
    assert_eq!(topic.partitions[1].created, [2], "it must not start empty");
}

#[test]
fn adopted_stray_gets_a_higher_peer_id_than_any_that_it_knows() {
    let (mut controller, id) = cluster();
    let mut request = adoption(id, "t", 1, &[1]);
    let last_peer = PeerId(1 << 45);
    request.election.source = stray(last_peer);
    request.surveyed = controller.restored().partition_of(RaftGroupId(1)).cloned();
    assert!(adopt(&mut controller, &request));
    let image = controller.restored();
    assert!(image.partition_of(RaftGroupId(1)).unwrap().peer_of(2) > Some(last_peer));
}
