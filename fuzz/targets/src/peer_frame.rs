//! Fuzzes inter-broker frames. Decoding must not panic, must allocate only in proportion to the
//! input, and must round-trip.

use bytes::Bytes;
use millrace_cluster::leadership::{Announcement, AnnouncementBatch, LeaderAndIsr};
use millrace_common::ports::{Index, RaftGroupId, Term};
use millrace_rpc::hello::{DialTarget, Hello};
use millrace_rpc::{Lane, PeerAddress, messages};
use raft::eraftpb::{ConfState, Entry, Message, MessageType, Snapshot};

/// The wire size of an entry with no context and no data.
const MIN_ENTRY_BYTES: usize = 25;

/// The broker that announces its leaderships.
const SENDER: i32 = 3;

pub fn run(input: &[u8]) -> bool {
    let frame = Bytes::copy_from_slice(input);
    let decoded = messages::decode(&frame);
    if let Ok(decoded) = &decoded {
        let entries: usize = decoded
            .iter()
            .map(|(_, message)| message.entries.len())
            .sum();
        assert!(entries * MIN_ENTRY_BYTES <= input.len());
        let round_tripped = messages::decode(&messages::encode(decoded));
        assert_eq!(round_tripped.as_ref(), Ok(decoded));
    }
    let hello = Hello::decode(input);
    if let Ok(hello) = &hello {
        assert_eq!(Hello::decode(&hello.encode()).as_ref(), Ok(hello));
    }
    let is_announcement_batch = check_announcements(input);
    decoded.is_ok() || hello.is_ok() || is_announcement_batch
}

/// Returns true if `input` is a binary batch of leader announcements.
fn check_announcements(input: &[u8]) -> bool {
    let Some(batch) = AnnouncementBatch::from_binary(SENDER, input) else {
        return false;
    };
    let sizes = batch
        .announcements
        .iter()
        .map(|announcement| 3 + announcement.leader.in_sync.len());
    assert!(sizes.sum::<usize>() <= input.len());
    // The encoder may reorder announcements for the same group, which no broker sends.
    if batch
        .announcements
        .is_sorted_by(|first, second| first.group < second.group)
    {
        let encoded = batch.to_binary();
        assert_eq!(
            AnnouncementBatch::from_binary(SENDER, &encoded),
            Some(batch)
        );
    }
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    let mut append = Message::default();
    append.set_msg_type(MessageType::MsgAppend);
    (append.to, append.from, append.term, append.index) = (2, 1, 7, 300);
    append.entries = vec![entry(301, b"some data"), entry(302, b"")].into();

    let mut conf_state = ConfState::default();
    conf_state.voters = vec![1, 2, 3];
    conf_state.learners = vec![4];
    let mut snapshot = Snapshot::default();
    snapshot.data = Bytes::from_static(b"state");
    snapshot.mut_metadata().index = 300;
    snapshot.mut_metadata().set_conf_state(conf_state);
    let mut snapshot_message = Message::default();
    snapshot_message.set_msg_type(MessageType::MsgSnapshot);
    snapshot_message.set_snapshot(snapshot);

    let hello = Hello {
        cluster_id: "mill".to_owned(),
        broker: 3,
        instance: 1 << 100,
        broker_info: Bytes::from_static(b"here"),
        target: Some(DialTarget {
            target_broker: 4,
            lane: Lane::Bulk,
        }),
        advertised_address: Some(PeerAddress {
            host: "mill".to_owned(),
            port: 9_093,
        }),
    };
    let leader = LeaderAndIsr {
        term: Term(7),
        broker: SENDER,
        in_sync: [SENDER, 4, 1_000].into(),
    };
    let announcements = AnnouncementBatch {
        incarnation: 1 << 60,
        metadata_version: Index(300),
        after: 5,
        upto: 7,
        announcements: [9, 400]
            .map(|group| Announcement::current(RaftGroupId(group), leader.clone()))
            .into(),
    };
    vec![
        messages::encode(&[
            (RaftGroupId(9), append),
            (RaftGroupId(10), snapshot_message),
        ])
        .to_vec(),
        hello.encode(),
        announcements.to_binary().to_vec(),
    ]
}

fn entry(index: u64, data: &'static [u8]) -> Entry {
    let mut entry = Entry::default();
    entry.term = 7;
    entry.index = index;
    entry.context = Bytes::from_static(b"context");
    entry.data = Bytes::from_static(data);
    entry
}
