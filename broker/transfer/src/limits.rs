//! The sizes and counts that bound the memory of snapshot transfers.
//!
//! Each transfer has a *reservation* on both brokers: the bytes that it may have sent but not yet
//! imported. A *large* transfer has the full reservation, and may need any number of batches. A
//! small transfer is expected to need one batch.

/// The maximum number of outgoing transfers, including probes.
pub(super) const MAX_OUTGOING_TRANSFERS: usize = 64;
/// Few large transfers run at once, so that each ends while its snapshot is still recent.
pub(super) const MAX_LARGE_OUTGOING_TRANSFERS: usize = 2;
pub(super) const MAX_LARGE_INCOMING_TRANSFERS: usize = 4;
/// A follower prunes one partition at a time, at a cost that depends on its own records and not on
/// the bytes sent. More small transfers that prune would only time out in its queue of imports.
pub(super) const MAX_PRUNING_OUTGOING_TRANSFERS: usize = 2;
/// A large transfer reads one batch while it sends a second and the follower imports a third.
pub(super) const MAX_BATCHES_IN_FLIGHT: usize = 3;
/// Bounds the blocking threads, and the memory of batches whose size is not known yet.
pub(super) const MAX_CONCURRENT_READS: usize = 4;

/// The sizes from which all byte limits are derived. Tests scale them down.
#[derive(Clone, Copy, Debug)]
pub(super) struct TransferLimits {
    /// The reservation of a large transfer, unless a single entry needs more.
    pub full_reservation_bytes: u64,
    /// The maximum data in one request.
    pub chunk_bytes: usize,
}

impl TransferLimits {
    pub const DEFAULT: TransferLimits = TransferLimits {
        full_reservation_bytes: 16 << 20,
        chunk_bytes: 1 << 20,
    };

    /// Returns the limit for the sum of a leader's reservations. A small transfer always fits
    /// beside the large ones.
    pub fn outgoing_bytes(self) -> u64 {
        self.full_reservation_bytes * (MAX_LARGE_OUTGOING_TRANSFERS as u64 + 1)
    }

    /// Returns the limit for the sum of a follower's reservations.
    pub fn incoming_bytes(self) -> u64 {
        self.outgoing_bytes() * 2
    }

    /// Returns the smallest reservation. It limits a follower to 192 transfers, whose imports must
    /// fit in the queue of one log directory.
    pub fn min_reservation_bytes(self) -> u64 {
        self.full_reservation_bytes / 32
    }

    pub fn is_large(self, reserved_bytes: u64) -> bool {
        reserved_bytes >= self.full_reservation_bytes
    }

    /// Returns the reservation for the estimated bytes of records, with a margin for error.
    pub fn reservation_for(self, estimated_bytes: u64) -> u64 {
        estimated_bytes
            .saturating_add(estimated_bytes / 4)
            .clamp(self.min_reservation_bytes(), self.full_reservation_bytes)
    }

    /// Returns the successor of a reservation that was too small. Three steps lead from the
    /// smallest reservation to the full one.
    pub fn grow(self, reserved_bytes: u64) -> u64 {
        (reserved_bytes * 4).min(self.full_reservation_bytes)
    }

    /// Returns the record bytes that fit in a reservation beside the headers of typical entries.
    pub fn record_bytes(self, reserved_bytes: u64) -> u64 {
        reserved_bytes.min(self.full_reservation_bytes) / 16 * 15
    }
}
