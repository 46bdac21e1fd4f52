//! Failed deliveries: lock expiry, backoff, the delivery limit and dead letters.

use super::*;

const WITH_BACKOFF: DeliveryConfig = DeliveryConfig {
    backoff_ms: 100,
    ..CONFIG
};

const WITH_DEAD_LETTERS: DeliveryConfig = DeliveryConfig {
    delivery_limit: 2,
    has_dead_letter_topic: true,
    ..CONFIG
};

#[test]
fn lock_expires_unless_it_is_renewed() {
    let mut queue = Queue::new(CONFIG, &[2]);
    queue.fetch("a", 2);
    queue.wait(999);
    queue.acknowledge("a", 1..2, &[Renew]).unwrap();

    queue.wait(1);
    assert_eq!(
        queue.acknowledge("a", 0..1, &[Accept]),
        Err(AcknowledgeError::NotHeld)
    );
    assert_eq!(queue.fetch("b", 2), "0..1 x2");
    assert_eq!(queue.leader.next_deadline_ms(), Some(1_999));
}

#[test]
fn delay_doubles_up_to_its_maximum() {
    let mut queue = Queue::new(WITH_BACKOFF, &[1]);
    queue.fetch("a", 1);
    for (delay_ms, delivery) in [100, 200, 300, 300].into_iter().zip(2..) {
        queue.acknowledge("a", 0..1, &[Release]).unwrap();
        queue.wait(delay_ms - 1);
        assert_eq!(queue.fetch("a", 1), "");
        queue.wait(1);
        assert_eq!(queue.fetch("a", 1), format!("0..1 x{delivery}"));
    }
}

#[test]
fn failover_ends_delays_and_locks_but_keeps_failed_deliveries() {
    let mut queue = Queue::new(WITH_BACKOFF, &[1, 1]);
    queue.fetch("a", 1);
    queue.wait(1_000);
    assert_eq!(queue.fetch("a", 2), "1..2 x1");

    queue.commit();
    queue.fail_over();
    assert_eq!(queue.fetch("a", 2), "0..1 x2, 1..2 x1");
}

#[test]
fn deliveries_shrink_until_a_poison_record_is_alone() {
    let mut queue = Queue::new(CONFIG, &[4]);
    let deliveries = "0..4 x1, 0..4 x2, 0..4 x3, 0..2 x4, 0..1 x5, 1..2 x5, 2..4 x4";
    for expected in deliveries.split(", ") {
        assert_eq!(queue.fetch("a", 100), expected);
        queue.leader.release_member("a", 0);
    }
    assert_eq!(queue.commit(), "start 2, 2..4 Available x4");
}

#[test]
fn record_is_finished_only_after_its_dead_letter() {
    let mut queue = Queue::new(WITH_DEAD_LETTERS, &[2]);
    queue.fetch("a", 2);
    queue.acknowledge("a", 0..2, &[Reject, Release]).unwrap();
    queue.fetch("a", 2);
    queue.wait(1_000);
    assert!(queue.leader.dead_letters(9).is_empty());
    assert_eq!(
        queue.commit(),
        "start 0, 0..1 Archiving(Rejected) x1, 1..2 Archiving(DeliveryLimit) x2"
    );

    let letters = queue.leader.dead_letters(9);
    assert_eq!(letters.len(), 2);
    queue.leader.dead_letters_written(&[Offset(0)]);
    assert_eq!(queue.leader.dead_letters(9), letters[1..]);

    // The new leader does not know that the first dead letter was written.
    queue.fail_over();
    assert!(queue.state().has_dead_letters());
    assert_eq!(queue.fetch("a", 2), "");
    assert_eq!(queue.leader.dead_letters(9), letters);

    queue.leader.dead_letters_written(&[Offset(0), Offset(1)]);
    assert_eq!(queue.commit(), "start 2");
    assert!(queue.leader.is_idle());
}

#[test]
fn removing_the_dead_letter_topic_finishes_the_waiting_records() {
    let mut queue = Queue::new(WITH_DEAD_LETTERS, &[2]);
    queue.fetch("a", 2);
    queue.acknowledge("a", 0..2, &[Reject]).unwrap();
    queue.wait(1_000_000);
    assert_eq!(queue.leader.waiting_dead_letters(), 2);

    queue.leader.set_config(CONFIG);
    queue.wait(0);
    assert_eq!(queue.commit(), "start 2");
}
