//! Tests of which leadership the cache keeps, and of which ones it lists as this broker's own.

use super::*;

const ME: BrokerId = 1;
const GROUP: RaftGroupId = RaftGroupId(4);

fn leader(term: Term, broker: BrokerId) -> LeaderAndIsr {
    LeaderAndIsr {
        term,
        broker,
        in_sync: [broker].into(),
    }
}

fn store_remote(leaders: &LeaderCache, group: RaftGroupId, leader: LeaderAndIsr) {
    leaders.store_remote(vec![Announcement::current(group, leader)]);
}

#[test]
fn older_term_does_not_replace_the_leader() {
    let leaders = LeaderCache::default();
    leaders.store_own(vec![(GROUP, leader(Term(3), ME))]);
    let version = leaders.version();
    store_remote(&leaders, GROUP, leader(Term(2), 2));
    leaders.store_own(vec![(GROUP, leader(Term(3), ME))]);
    assert_eq!(leaders.get(GROUP), Some(leader(Term(3), ME)));
    assert_eq!(leaders.version(), version);
    assert_eq!(leaders.own_changes(0, 10).0.len(), 1);

    store_remote(&leaders, GROUP, leader(Term(5), 2));
    assert_eq!(leaders.get(GROUP), Some(leader(Term(5), 2)));
    assert!(leaders.version() > version);
    assert_eq!(leaders.own_changes(0, 10), (vec![], 1));
}

#[test]
fn own_changes_list_each_partition_once_in_its_latest_state() {
    let leaders = LeaderCache::default();
    for (group, term) in [(1, 1), (2, 1), (3, 1), (1, 2)] {
        leaders.store_own(vec![(RaftGroupId(group), leader(Term(term), ME))]);
    }
    let change = |group, term| Announcement::current(RaftGroupId(group), leader(term, ME));
    assert_eq!(
        leaders.own_changes(0, 2),
        (vec![change(2, Term(1)), change(3, Term(1))], 3)
    );
    assert_eq!(leaders.own_changes(3, 2), (vec![change(1, Term(2))], 4));
    assert_eq!(leaders.own_changes(4, 2), (vec![], 4));
}

#[tokio::test(start_paused = true)]
async fn leadership_without_a_successor_ends() {
    let leaders = LeaderCache::default();
    let deleted = RaftGroupId(5);
    for group in [GROUP, deleted] {
        leaders.store_own(vec![(group, leader(Term(3), ME))]);
        leaders.record_step_down(group, ME);
    }
    leaders.end_without_successor(|_| true);
    assert_eq!(leaders.get(GROUP), Some(leader(Term(3), ME)));

    tokio::time::advance(SUCCESSOR_TIMEOUT).await;
    leaders.end_without_successor(|group| group != deleted);
    let end = Announcement {
        has_ended: true,
        ..Announcement::current(GROUP, leader(Term(3), ME))
    };
    assert_eq!(leaders.own_changes(2, 10).0, [end]);
    leaders.store_own(vec![(GROUP, leader(Term(3), ME))]);
    assert_eq!(leaders.get(GROUP), None, "a late ISR update");
    leaders.store_own(vec![(GROUP, leader(Term(4), ME))]);
    assert_eq!(leaders.get(GROUP), Some(leader(Term(4), ME)));
}

#[test]
fn step_down_is_final_only_for_the_process_that_announced_it() {
    let leaders = LeaderCache::default();
    leaders.store_remote(vec![Announcement {
        has_ended: true,
        ..Announcement::current(GROUP, leader(Term(3), 2))
    }]);
    store_remote(&leaders, GROUP, leader(Term(3), 2));
    assert_eq!(leaders.get(GROUP), None);

    leaders.end_process(2);
    assert_eq!(leaders.get(GROUP), None);
    store_remote(&leaders, GROUP, leader(Term(3), 2));
    assert_eq!(leaders.get(GROUP), Some(leader(Term(3), 2)));
}

#[test]
fn deleted_partitions_are_no_longer_announced() {
    let leaders = LeaderCache::default();
    let groups = (0..=MIN_PRUNED_PARTITIONS as u64).map(RaftGroupId);
    leaders.store_own(groups.map(|group| (group, leader(Term(1), ME))).collect());
    leaders.prune_deleted(&MetadataImage::default());
    let (changes, next) = leaders.own_changes(0, 1);
    assert_eq!((changes, next), (vec![], MIN_PRUNED_PARTITIONS as u64 + 1));
}
