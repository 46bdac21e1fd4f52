//! Divides `millrace.memory.bytes` among the parts of the broker that hold memory for clients.
//!
//! Each holder has a fixed share, so that no holder can starve another, and a request that needs
//! several kinds of memory cannot deadlock. See docs/design/memory.md.
//!
//! The first 2 GiB are divided in one way, and any further memory in another. A larger broker
//! mostly has more clients, while its caches gain less from memory than the page cache does.

/// A consumer of the broker's memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryHolder {
    /// The frames of Produce and Fetch requests.
    DataFrames,
    /// Decoded Produce and Fetch requests and their handlers' state.
    DataRequests,
    /// The frames of all other requests.
    ControlFrames,
    /// All other decoded requests and their handlers' state.
    ControlRequests,
    /// Fetch requests that wait for records.
    WaitingFetches,
    /// Records on their way to consumers.
    FetchedRecords,
    /// Responses that are much larger than their requests.
    Responses,
    /// Decompression and recompression of produced batches.
    Codecs,
    FetchSessions,
    GroupOffsets,
    GroupMembers,
    /// Transactional IDs and the partitions of their transactions.
    Transactions,
    /// The newest records of each partition.
    TailCache,
    /// RocksDB's block cache.
    BlockCache,
    /// The key map of log compaction.
    Compaction,
    /// Blocks and footers from tiered storage. See [`MemoryPlan::without_remote_storage`].
    RemoteDownloads,
    /// The parts of objects that are being uploaded.
    RemoteUploads,
}

const TOTAL_SHARES: usize = 32;

/// The part of the plan that is divided by the base shares.
const BASE_BYTES: usize = 2 << 30;

/// The memory of an idle connection with TLS. A hostile client can make one use about 64 KiB.
const CONNECTION_BYTES: usize = 24 << 10;

/// The highest default limit on connections, beyond which the worst case would be too large.
const MAX_DEFAULT_CONNECTIONS: usize = 128 << 10;

/// The memory that is planned for one connection during its handshakes, with room for the rest of
/// the plan to be in use.
const LOGIN_BYTES: usize = 256 << 10;

/// The memory that is planned for one idle replica.
const REPLICA_BYTES: usize = 10 << 10;

/// The memory of one producer's state in one replica.
const PRODUCER_BYTES: usize = 256;

/// The memory of one indexed run, and of one entry of a raft log, with the slack of their lists.
const INDEXED_RUN_BYTES: usize = 128;
const RAFT_ENTRY_BYTES: usize = 64;

/// A holder's metric label, and its shares of [`BASE_BYTES`] and of the memory beyond that.
struct Shares {
    label: &'static str,
    base: usize,
    further: usize,
}

impl MemoryHolder {
    fn shares(self) -> Shares {
        let (label, base, further) = match self {
            MemoryHolder::DataFrames => ("data_frames", 4, 1),
            MemoryHolder::DataRequests => ("data_requests", 2, 1),
            MemoryHolder::ControlFrames => ("control_frames", 1, 1),
            MemoryHolder::ControlRequests => ("control_requests", 1, 1),
            MemoryHolder::WaitingFetches => ("waiting_fetches", 2, 9),
            MemoryHolder::FetchedRecords => ("fetched_records", 4, 2),
            MemoryHolder::Responses => ("responses", 2, 1),
            MemoryHolder::Codecs => ("codecs", 2, 1),
            MemoryHolder::FetchSessions => ("fetch_sessions", 1, 5),
            MemoryHolder::GroupOffsets => ("group_offsets", 4, 5),
            MemoryHolder::GroupMembers => ("group_members", 2, 3),
            MemoryHolder::Transactions => ("transactions", 2, 2),
            MemoryHolder::TailCache => ("tail_cache", 2, 0),
            MemoryHolder::BlockCache => ("block_cache", 2, 0),
            MemoryHolder::Compaction => ("compaction", 1, 0),
            MemoryHolder::RemoteDownloads => ("remote_downloads", 2, 1),
            MemoryHolder::RemoteUploads => ("remote_uploads", 2, 1),
        };
        Shares {
            label,
            base,
            further,
        }
    }

    pub fn label(self) -> &'static str {
        self.shares().label
    }
}

/// The current use and the limit of one holder.
#[derive(Clone, Copy, Debug)]
pub struct MemoryUsage {
    pub holder: MemoryHolder,
    pub used_bytes: usize,
    pub limit_bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryPlan {
    pub total_bytes: usize,
}

impl MemoryPlan {
    /// The plan for a broker whose memory is unknown.
    pub const DEFAULT: MemoryPlan = MemoryPlan {
        total_bytes: 512 << 20,
    };

    /// Returns the plan for a machine or a container. Half of its memory is left to the page cache
    /// and to memory that grows with the number of partitions, connections and producers.
    pub fn for_machine(memory_bytes: usize) -> MemoryPlan {
        MemoryPlan {
            total_bytes: (memory_bytes / 2).max(64 << 20),
        }
    }

    /// Returns the plan for the other holders on a broker that has tiered storage. Its two holders
    /// take their shares first, so that a broker without it leaves no memory unused.
    pub fn without_remote_storage(self) -> MemoryPlan {
        let remote_bytes =
            self.share(MemoryHolder::RemoteDownloads) + self.share(MemoryHolder::RemoteUploads);
        MemoryPlan {
            total_bytes: self.total_bytes - remote_bytes,
        }
    }

    pub fn share(self, holder: MemoryHolder) -> usize {
        let shares = holder.shares();
        self.base_bytes() / TOTAL_SHARES * shares.base + self.further_share() * shares.further
    }

    fn base_bytes(self) -> usize {
        self.total_bytes.min(BASE_BYTES)
    }

    /// Returns one share of the memory beyond [`BASE_BYTES`].
    fn further_share(self) -> usize {
        (self.total_bytes - self.base_bytes()) / TOTAL_SHARES
    }

    /// Returns the most memory that handling one request may take. A request that exceeds its
    /// holder's share runs alone.
    pub fn max_request_bytes(self) -> usize {
        self.base_bytes() / 6 + self.further_share()
    }

    /// Returns the most memory that building one response may take.
    pub fn max_response_bytes(self) -> usize {
        self.base_bytes() / 4 + self.further_share()
    }

    /// Returns the default limit on connections. Their memory belongs to no pool, and at this limit
    /// idle connections take at most `total_bytes` in addition to the pools.
    pub fn max_connections(self) -> usize {
        (self.total_bytes / CONNECTION_BYTES).min(MAX_DEFAULT_CONNECTIONS)
    }

    /// Returns the limit on connections that have not completed their handshakes.
    pub fn max_logins(self) -> usize {
        (self.total_bytes / LOGIN_BYTES).max(2048)
    }

    /// Returns the limit on the producer states of all replicas. Their memory belongs to no pool,
    /// and at this limit it is half of `total_bytes` in addition to the pools.
    pub fn max_producers(self) -> usize {
        self.total_bytes / 2 / PRODUCER_BYTES
    }

    /// Returns the default limit on a broker's replicas. Their memory belongs to no pool, and at
    /// this limit idle replicas take half of `total_bytes` in addition to the pools.
    pub fn max_replicas(self) -> usize {
        self.total_bytes / 2 / REPLICA_BYTES
    }

    /// Returns the limit on indexed runs. Their memory belongs to no pool, and at this limit it is
    /// an eighth of `total_bytes` in addition to the pools.
    pub fn max_indexed_runs(self) -> usize {
        self.total_bytes / 8 / INDEXED_RUN_BYTES
    }

    /// Returns the number of entries up to which the raft logs may grow under load. They then take
    /// a sixteenth of `total_bytes` in addition to the pools.
    pub fn max_replayed_entries(self) -> usize {
        self.total_bytes / 16 / RAFT_ENTRY_BYTES
    }

    /// Returns the size up to which the raft logs may grow under load. They should stay in the page
    /// cache, from which sealing reads them.
    pub fn max_replayed_bytes(self) -> usize {
        self.total_bytes / 2
    }

    /// Returns the default limit on the metadata image, which belongs to no pool either. The upper
    /// bound is the largest metadata snapshot that a node accepts.
    pub fn max_metadata_bytes(self) -> usize {
        (self.total_bytes / 16).clamp(32 << 20, 1 << 30)
    }

    /// Returns the limit on payload buffers that wait to be reused, which belong to no holder.
    pub fn max_idle_buffer_bytes(self) -> usize {
        self.base_bytes() / 16
    }

    /// Returns a holder's usage, with its share as the limit.
    pub fn usage(self, holder: MemoryHolder, used_bytes: usize) -> MemoryUsage {
        MemoryUsage {
            holder,
            used_bytes,
            limit_bytes: self.share(holder),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_is_half_of_the_machine() {
        let total_mib = |mib: usize| MemoryPlan::for_machine(mib << 20).total_bytes >> 20;
        assert_eq!([64, 512, 65_536].map(total_mib), [64, 256, 32_768]);
    }

    /// The ordinary large broker of docs/design/memory.md. One tenant can hold 7/16 of a pool.
    #[test]
    fn one_tenant_can_be_the_whole_fleet_of_a_large_broker() {
        let plan = MemoryPlan::for_machine(16 << 30);
        let needs = [
            (plan.max_connections(), 30_000),
            (plan.max_producers(), 2_000_000),
            (plan.max_replicas(), 4_000),
            (plan.share(MemoryHolder::GroupOffsets), 1_000_000 * 300),
            (
                plan.share(MemoryHolder::GroupMembers),
                30_000 * 4_000 + 1_000_000 * 96,
            ),
            (plan.share(MemoryHolder::FetchSessions), 1_000_000 * 420),
            (plan.share(MemoryHolder::WaitingFetches), 1_000_000 * 800),
        ];
        for (capacity, needed) in needs {
            assert!(capacity / 16 * 7 >= needed, "{needed} of {capacity}");
        }
        assert!(plan.max_logins() >= 30_000);
    }
}
