//! The follower's memory limits, and its handling of reordered requests.

use super::harness::GROUP;
use crate::incoming::{IncomingTransfer, IncomingTransfers};
use crate::limits::TransferLimits;
use crate::protocol::{Announcement, Import, TransferId};
use futures_util::FutureExt as _;
use millrace_common::ids::Offset;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::BrokerId;
use std::assert_matches;
use std::sync::Arc;

const LEADER: BrokerId = 7;

async fn admit(
    transfers: &IncomingTransfers,
    group: RaftGroupId,
    bytes: u64,
) -> Option<Arc<IncomingTransfer>> {
    let transfer = TransferId { group, attempt: 1 };
    let announcement = Announcement {
        transfer,
        from: PeerId(1),
        to: PeerId(2),
        next_offset: 100,
        log_start: 0,
        purged_to: 0,
        purge_generation: 0,
    };
    let reservation = transfers.reserve(group, bytes).await?;
    transfers.insert(LEADER, announcement, reservation, Offset(0));
    transfers.get(LEADER, transfer).ok()
}

#[tokio::test(start_paused = true)]
async fn transfers_are_admitted_by_the_sum_of_their_reservations() {
    let transfers = IncomingTransfers::new(TransferLimits::DEFAULT);
    for (bytes, expected) in [(1, 192), (2 << 20, 48), (16 << 20, 4)] {
        let mut admitted = 0;
        for group in (0..200).map(RaftGroupId) {
            admitted += usize::from(admit(&transfers, group, bytes).now_or_never().is_some());
            tokio::task::yield_now().await;
        }
        assert_eq!(admitted, expected);

        // A transfer replaces its predecessor, but not while a request still uses the memory.
        let in_use = admit(&transfers, GROUP, bytes).await.expect("it fits");
        assert!(admit(&transfers, GROUP, bytes).await.is_none());
        drop(in_use);
        transfers.on_broker_down(LEADER);
    }
}

#[tokio::test]
async fn reordered_requests_are_imported_in_order_within_the_reservation() {
    let transfers = IncomingTransfers::new(TransferLimits::DEFAULT);
    let transfer = admit(&transfers, GROUP, 6).await.expect("it fits");
    let import = |at, bytes| Import {
        transfer: transfer.announcement.transfer,
        at,
        bytes,
        base: 0,
        next: 1,
    };
    let take = |at, bytes| {
        let taken = transfer.take_batch(&import(at, bytes)).now_or_never()?;
        Some(taken.map(|chunks| chunks.concat()))
    };

    assert_eq!(transfer.add_chunk(4, b"ef"), Ok(()));
    assert_eq!(transfer.add_chunk(2, b"cd"), Ok(()));
    assert!(transfer.add_chunk(1, b"bc").is_err(), "an overlap");
    assert_eq!(take(0, 4), None, "a chunk is missing");

    assert_eq!(transfer.add_chunk(0, b"ab"), Ok(()));
    assert_eq!(take(0, 4), Some(Ok(b"abcd".to_vec())));
    assert_eq!(take(4, 2), None, "the first batch is being imported");
    assert!(transfer.add_chunk(0, b"ab").is_err(), "a duplicate");
    assert!(transfer.add_chunk(6, b"g").is_err(), "no space");

    transfer.advance(&import(0, 4), Offset(1));
    assert_eq!(transfer.add_chunk(6, b"g"), Ok(()));
    assert_eq!(take(4, 2), Some(Ok(b"ef".to_vec())));

    transfers.on_broker_down(LEADER);
    assert_matches!(take(6, 2), Some(Err(_)), "the wait ends");
}
