//! Tests of announcements from one broker to another, over a fake connection and on a paused clock.

use super::batch::MAX_BATCH_ANNOUNCEMENTS;
use super::delivery::deliver;
use super::inbox::UNCONFIRMED_TTL;
use super::*;
use crate::leadership::{LeaderAndIsr, LeaderCache};
use crate::test_metadata::image_with_groups;
use millrace_common::ports::{Index, RaftGroupId, Term};
use parking_lot::Mutex;
use std::ops::Range;

const SENDER: BrokerId = 1;
const INCARNATION: u64 = 10;
/// Enough partitions for three batches.
const GROUPS: Range<u64> = 1..3 * MAX_BATCH_ANNOUNCEMENTS as u64 + 1;

fn leader(term: Term, in_sync: &[BrokerId]) -> LeaderAndIsr {
    LeaderAndIsr {
        term,
        broker: SENDER,
        in_sync: in_sync.into(),
    }
}

/// Returns a batch in which partition 1 has `leader`.
fn batch(positions: Range<u64>, leader: LeaderAndIsr) -> AnnouncementBatch {
    AnnouncementBatch {
        incarnation: INCARNATION,
        metadata_version: Index::ZERO,
        after: positions.start,
        upto: positions.end,
        announcements: vec![Announcement::current(RaftGroupId(1), leader)],
    }
}

/// The process of the receiving broker, and the faults of the connection to it.
#[derive(Default)]
struct ReceivingBroker {
    leaders: LeaderCache,
    inbox: AnnouncementInbox,
    image: MetadataImage,
    is_down: bool,
    /// Whether the next batch arrives before the broker has a connection on which to respond.
    is_connecting: bool,
    /// The number of batches that the send queue will reject.
    rejections: usize,
    /// The number of responses that will be lost.
    lost_responses: usize,
    /// The announcements in each batch that has arrived, and the total size of the binary batches.
    received: Vec<usize>,
    received_bytes: usize,
}

impl ReceivingBroker {
    /// Creates a process that has the partitions `groups`, and has seen the sender's handshake.
    fn new(groups: Range<u64>) -> ReceivingBroker {
        let mut broker = ReceivingBroker {
            image: image_with_groups(groups, &[1, 2, 3]),
            ..ReceivingBroker::default()
        };
        broker
            .inbox
            .on_process(&broker.leaders, SENDER, INCARNATION);
        broker
    }

    fn receive(&mut self, batch: AnnouncementBatch) -> Option<u64> {
        self.inbox
            .on_batch(&self.leaders, &self.image, SENDER, batch)
    }

    fn set_image(&mut self, image: MetadataImage) {
        self.image = image;
        self.inbox.confirm(&self.leaders, &self.image);
    }

    fn first_leader(&self) -> Option<LeaderAndIsr> {
        self.leaders.get(RaftGroupId(1))
    }
}

impl Recipient for Mutex<ReceivingBroker> {
    fn is_up(&self) -> bool {
        !self.lock().is_down
    }

    async fn send(&self, batch: AnnouncementBatch, timeout: Duration) -> Option<u64> {
        let is_connecting = std::mem::take(&mut self.lock().is_connecting);
        if is_connecting {
            tokio::time::sleep(timeout).await;
            return None;
        }
        let broker = &mut *self.lock();
        if broker.rejections > 0 {
            broker.rejections -= 1;
            return None;
        }
        broker.received.push(batch.announcements.len());
        let body = AnnouncementBatch {
            incarnation: INCARNATION,
            ..batch
        }
        .to_binary();
        broker.received_bytes += body.len();
        let position = broker.receive(AnnouncementBatch::from_binary(SENDER, &body)?);
        if broker.lost_responses > 0 {
            broker.lost_responses -= 1;
            return None;
        }
        position
    }
}

/// A broker that leads all of `GROUPS`, and the task that announces them to a second broker.
struct Harness {
    leaders: Arc<LeaderCache>,
    recipient: Arc<Mutex<ReceivingBroker>>,
    connections: watch::Sender<()>,
}

impl Harness {
    fn new() -> Harness {
        let harness = Harness {
            leaders: Arc::default(),
            recipient: Arc::new(Mutex::new(ReceivingBroker::new(GROUPS))),
            connections: watch::Sender::new(()),
        };
        harness.lead(GROUPS, &[1, 2, 3]);
        let leaders = harness.leaders.clone();
        let recipient = harness.recipient.clone();
        let connections = harness.connections.subscribe();
        tokio::spawn(async move { deliver(&leaders, &*recipient, connections).await });
        harness
    }

    fn lead(&self, groups: Range<u64>, in_sync: &[BrokerId]) {
        let led = groups.map(|group| (RaftGroupId(group), leader(Term(1), in_sync)));
        self.leaders.store_own(led.collect());
    }

    fn reconnect(&self) {
        self.recipient.lock().is_down = false;
        self.connections.send_modify(|_| ());
    }

    /// Checks that both caches come to agree. Returns the sizes of the batches that it took.
    async fn converge(&self) -> Vec<usize> {
        tokio::time::sleep(Duration::from_secs(60)).await;
        let mut recipient = self.recipient.lock();
        for group in GROUPS.map(RaftGroupId) {
            assert_eq!(
                recipient.leaders.get(group),
                self.leaders.get(group),
                "{group}"
            );
        }
        std::mem::take(&mut recipient.received)
    }
}

#[tokio::test(start_paused = true)]
async fn reconnecting_broker_receives_only_the_latest_state_of_what_it_missed() {
    let harness = Harness::new();
    assert_eq!(harness.converge().await, [MAX_BATCH_ANNOUNCEMENTS; 3]);
    assert!(harness.recipient.lock().received_bytes < 7 * GROUPS.count());

    harness.recipient.lock().is_down = true;
    for in_sync in [&[1, 2][..], &[1]] {
        harness.lead(1..6, in_sync);
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    harness.reconnect();
    assert_eq!(harness.converge().await, [5]);
    harness.reconnect();
    assert_eq!(harness.converge().await, [0]);
}

#[tokio::test(start_paused = true)]
async fn restarted_broker_receives_everything() {
    let harness = Harness::new();
    harness.converge().await;
    *harness.recipient.lock() = ReceivingBroker::new(GROUPS);
    harness.reconnect();
    assert_eq!(
        harness.converge().await.iter().sum::<usize>(),
        GROUPS.count()
    );
}

#[tokio::test(start_paused = true)]
async fn batch_that_does_not_fit_the_send_queue_is_sent_again() {
    let harness = Harness::new();
    harness.converge().await;
    harness.recipient.lock().rejections = 20;
    harness.lead(1..6, &[1]);
    assert_eq!(harness.converge().await, [5]);
}

#[tokio::test(start_paused = true)]
async fn lost_response_repeats_one_batch() {
    let harness = Harness::new();
    harness.recipient.lock().lost_responses = 1;
    assert_eq!(harness.converge().await, [MAX_BATCH_ANNOUNCEMENTS; 4]);
}

#[tokio::test(start_paused = true)]
async fn batch_that_overtakes_the_handshake_is_soon_sent_again() {
    let harness = Harness::new();
    harness.recipient.lock().is_connecting = true;
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert!(harness.recipient.lock().first_leader().is_some());
}

#[test]
fn overtaken_batch_does_not_restore_an_older_isr() {
    let mut broker = ReceivingBroker::new(1..2);
    assert_eq!(broker.receive(batch(0..2, leader(Term(3), &[1]))), Some(2));
    assert_eq!(
        broker.receive(batch(0..1, leader(Term(3), &[1, 2]))),
        Some(2)
    );
    assert_eq!(broker.first_leader(), Some(leader(Term(3), &[1])));
}

#[test]
fn leadership_ends_with_the_process_that_announced_it() {
    let mut broker = ReceivingBroker::new(1..2);
    broker.receive(batch(0..1, leader(Term(3), &[1])));
    for (other, incarnation) in [(SENDER, INCARNATION), (2, 20), (2, 21)] {
        broker.inbox.on_process(&broker.leaders, other, incarnation);
    }
    assert!(broker.first_leader().is_some());

    let incarnation = INCARNATION + 1;
    broker
        .inbox
        .on_process(&broker.leaders, SENDER, incarnation);
    assert_eq!(
        broker.receive(batch(0..2, leader(Term(4), &[1]))),
        None,
        "a late batch"
    );
    assert_eq!(broker.first_leader(), None);
    assert_eq!(broker.leaders.last_term(RaftGroupId(1)), Some(Term(3)));

    broker.receive(AnnouncementBatch {
        incarnation,
        ..batch(0..1, leader(Term(3), &[1]))
    });
    assert_eq!(broker.first_leader(), Some(leader(Term(3), &[1])));
}

#[test]
fn announcement_is_accepted_once_the_metadata_confirms_the_replica() {
    let mut broker = ReceivingBroker::new(0..0);
    broker.receive(batch(0..1, leader(Term(3), &[1, 2])));
    broker.set_image(image_with_groups(1..2, &[2, 3]));
    assert_eq!(broker.first_leader(), None);
    broker.set_image(image_with_groups(1..2, &[1, 2]));
    assert_eq!(broker.first_leader(), Some(leader(Term(3), &[1, 2])));
}

#[test]
fn unconfirmed_announcement_does_not_restore_an_older_isr() {
    let mut broker = ReceivingBroker::new(0..0);
    broker.receive(batch(0..1, leader(Term(3), &[1, 2])));
    broker.image = image_with_groups(1..2, &[1, 2]);
    broker.receive(batch(1..2, leader(Term(3), &[1])));
    broker.set_image(image_with_groups(1..2, &[1, 2]));
    assert_eq!(broker.first_leader(), Some(leader(Term(3), &[1])));
}

#[tokio::test(start_paused = true)]
async fn unconfirmed_announcement_expires_only_after_the_metadata_has_caught_up() {
    for (local_version, is_kept) in [(8, true), (9, false)] {
        let mut broker = ReceivingBroker::new(0..0);
        broker.receive(AnnouncementBatch {
            metadata_version: Index(9),
            ..batch(0..1, leader(Term(3), &[1]))
        });
        tokio::time::advance(UNCONFIRMED_TTL).await;
        let mut image = MetadataImage::default();
        image.version = Index(local_version);
        broker.set_image(image);
        broker.set_image(image_with_groups(1..2, &[1]));
        assert_eq!(broker.first_leader().is_some(), is_kept);
    }
}
