//! Writes, fencing and the limit on groups.

use super::*;

const FENCED: Result<(), ShareRejection> = Err(ShareRejection::Fenced);

#[test]
fn latest_is_committed_before_any_delivery_and_then_kept() {
    let mut queue = Queue::new(CONFIG, &[4, 4]);
    let later = queue.log.pop().unwrap();
    queue.submit(&initialize(2, None)).unwrap();
    queue.fail_over();

    queue.log.push(later);
    assert_eq!(queue.fetch("a", 4), "");
    assert_eq!(queue.commit(), "start 4");

    queue.fail_over();
    assert_eq!(queue.fetch("a", 4), "4..8 x1");
}

#[test]
fn changes_during_a_write_and_those_of_a_failed_write_share_the_next_one() {
    let mut queue = Queue::new(CONFIG, &[4]);
    queue.fetch("a", 4);
    queue.acknowledge("a", 0..1, &[Accept]).unwrap();
    assert!(queue.leader.take_write().is_some());

    queue.acknowledge("a", 1..2, &[Accept]).unwrap();
    assert_eq!(queue.leader.take_write(), None);
    queue.leader.write_failed();
    assert_eq!(queue.leader.committed_version(), 0);

    assert_eq!(queue.commit(), "start 2");
    assert_eq!(queue.state().revision, 1);
    assert_eq!(queue.leader.committed_version(), queue.leader.version());
}

#[test]
fn late_commands_cannot_undo_an_acknowledgement() {
    let mut queue = Queue::new(CONFIG, &[4]);
    queue.fetch("a", 4);
    queue.leader.release_member("a", 0);
    let late_write = queue.leader.take_write().unwrap();

    queue.fail_over();
    queue.fetch("a", 4);
    queue.acknowledge("a", 0..4, &[Accept]).unwrap();
    queue.commit();

    assert_eq!(queue.submit(&late_write), FENCED);
    assert_eq!(queue.submit(&command(0, ShareChange::Delete)), FENCED);
    assert_eq!(queue.submit(&initialize(0, Some(0))), FENCED);
    assert_eq!(queue.submit(&initialize(1, Some(0))), Ok(()));
    assert_eq!(queue.commit(), "start 4");

    // The write is also fenced by a reset, after which its revision fits again, and by a deletion.
    for change in [initialize(2, Some(1)), command(2, ShareChange::Delete)] {
        queue.submit(&change).unwrap();
        assert_eq!(queue.submit(&late_write), FENCED);
    }
    assert!(queue.states.is_empty());
}

#[test]
fn start_offset_beyond_the_log_delivers_nothing() {
    let mut queue = Queue::new(CONFIG, &[4]);
    queue.submit(&initialize(2, Some(i64::MAX))).unwrap();
    queue.fail_over();
    assert_eq!(queue.fetch("a", 4), "");
    assert_eq!(queue.state().summary(Offset(0), Offset(4)).unwrap().lag, 0);
}

#[test]
fn tenant_gets_half_of_the_places_that_others_left() {
    let mut states = ShareStates::default();
    let admitted = [Some("alice"), Some("bob"), None].map(|tenant| {
        let mut groups = 0;
        loop {
            let command = ShareCommand {
                group: format!("{tenant:?}-{groups}").into(),
                state_epoch: 1,
                change: ShareChange::Initialize {
                    start: None,
                    tenant: tenant.map(Into::into),
                },
            };
            if states.check(&command).is_err() {
                return groups;
            }
            states.apply(&command);
            groups += 1;
        }
    });
    assert_eq!(admitted, [MAX_GROUPS / 2, MAX_GROUPS / 4, MAX_GROUPS / 4]);
}
