//! Divides `millrace.memory.bytes` among the parts of the broker that hold memory for clients.
//!
//! Each holder has a fixed share, so that no holder can starve another, and a request that needs
//! several kinds of memory cannot deadlock. See docs/design/memory.md.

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

/// The memory outside all pools that a hostile client can make one connection use.
const CONNECTION_BYTES: usize = 64 << 10;

/// The memory that is planned for one idle replica.
const REPLICA_BYTES: usize = 10 << 10;

impl MemoryHolder {
    /// Returns the holder's metric label and its number of shares.
    fn describe(self) -> (&'static str, usize) {
        match self {
            MemoryHolder::DataFrames => ("data_frames", 4),
            MemoryHolder::DataRequests => ("data_requests", 2),
            MemoryHolder::ControlFrames => ("control_frames", 1),
            MemoryHolder::ControlRequests => ("control_requests", 1),
            MemoryHolder::WaitingFetches => ("waiting_fetches", 2),
            MemoryHolder::FetchedRecords => ("fetched_records", 4),
            MemoryHolder::Responses => ("responses", 2),
            MemoryHolder::Codecs => ("codecs", 2),
            MemoryHolder::FetchSessions => ("fetch_sessions", 1),
            MemoryHolder::GroupOffsets => ("group_offsets", 4),
            MemoryHolder::GroupMembers => ("group_members", 2),
            MemoryHolder::Transactions => ("transactions", 2),
            MemoryHolder::TailCache => ("tail_cache", 2),
            MemoryHolder::BlockCache => ("block_cache", 2),
            MemoryHolder::Compaction => ("compaction", 1),
            MemoryHolder::RemoteDownloads => ("remote_downloads", 2),
            MemoryHolder::RemoteUploads => ("remote_uploads", 2),
        }
    }

    pub fn label(self) -> &'static str {
        self.describe().0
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
    /// The plan for a broker without a memory limit.
    pub const DEFAULT: MemoryPlan = MemoryPlan {
        total_bytes: 512 << 20,
    };

    /// Returns the plan for a container. Half of its limit is left to the page cache and to memory
    /// that grows with the number of partitions and connections. Beyond 2 GiB, the page cache makes
    /// better use of the memory.
    pub fn for_container(limit_bytes: usize) -> MemoryPlan {
        MemoryPlan {
            total_bytes: (limit_bytes / 2).clamp(64 << 20, 2 << 30),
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
        self.total_bytes / TOTAL_SHARES * holder.describe().1
    }

    /// Returns the most memory that handling one request may take. A request that exceeds its
    /// holder's share runs alone.
    pub fn max_request_bytes(self) -> usize {
        self.total_bytes / 6
    }

    /// Returns the most memory that building one response may take.
    pub fn max_response_bytes(self) -> usize {
        self.total_bytes / 4
    }

    /// Returns the default limit on connections. Their memory belongs to no pool, and at this limit
    /// it is at most `total_bytes` in addition to the pools.
    pub fn max_connections(self) -> usize {
        self.total_bytes / CONNECTION_BYTES
    }

    /// Returns the default limit on a broker's replicas. Their memory belongs to no pool, and at
    /// this limit idle replicas take half of `total_bytes` in addition to the pools.
    pub fn max_replicas(self) -> usize {
        self.total_bytes / 2 / REPLICA_BYTES
    }

    /// Returns the default limit on the metadata image, which belongs to no pool either. The upper
    /// bound is the largest metadata snapshot that a node accepts.
    pub fn max_metadata_bytes(self) -> usize {
        (self.total_bytes / 16).clamp(32 << 20, 1 << 30)
    }

    /// Returns the limit on payload buffers that wait to be reused, which belong to no holder.
    pub fn max_idle_buffer_bytes(self) -> usize {
        self.total_bytes / 16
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
    fn container_gets_half_of_its_limit_within_bounds() {
        let total_mib =
            |limit_mib: usize| MemoryPlan::for_container(limit_mib << 20).total_bytes >> 20;
        assert_eq!(
            [64, 512, 2048, 65_536].map(total_mib),
            [64, 256, 1024, 2048]
        );
    }
}
