//! RocksDB options for each kind of column family.

use rocksdb::{
    BlockBasedOptions, Cache, DBCompressionType, IngestExternalFileOptions, LogLevel, Options,
    ReadOptions, WriteOptions,
};

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

/// The configurable RocksDB settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RocksSettings {
    /// The size of the block cache, which holds metadata rows. Records use the page cache.
    pub block_cache_bytes: usize,
    /// The maximum number of open SST files. Others are closed, and reopened when read.
    pub max_open_files: i32,
    /// Below this much free space, the space of dropped records is reclaimed immediately instead of
    /// gradually, and open runs allocate no space ahead.
    pub low_space_bytes: u64,
}

impl Default for RocksSettings {
    fn default() -> Self {
        RocksSettings {
            block_cache_bytes: 32 * MIB,
            max_open_files: 1000,
            low_space_bytes: 2 << 30,
        }
    }
}

pub(super) fn database(settings: &RocksSettings) -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_paranoid_checks(true);
    options.set_max_open_files(settings.max_open_files);
    options.set_max_background_jobs(2);
    // The default of 16 per column family would briefly start 300 threads at every open.
    options.set_max_file_opening_threads(4);
    // The statistics are unused, and by default are collected from all column families every 10
    // minutes.
    options.set_stats_dump_period_sec(0);
    options.set_stats_persist_period_sec(0);
    options.set_skip_stats_update_on_db_open(true);
    options.set_log_level(LogLevel::Warn);
    options.set_keep_log_file_num(2);
    options.set_max_log_file_size(MIB);
    // Each ingest and drop appends a few hundred bytes to the manifest, and opening reads all of
    // it.
    options.set_max_manifest_file_size(16 * MIB);
    options.set_manifest_preallocation_size(256 * KIB);
    options.set_bytes_per_sync(MIB as u64);
    options
}

/// Like [`database`], but opens even if some of its files are missing or unreadable. RocksDB would
/// also continue after a failed write, so these options are not for a running broker.
pub(super) fn database_with_bad_files(settings: &RocksSettings) -> Options {
    let mut options = database(settings);
    options.set_paranoid_checks(false);
    options
}

pub(super) fn cache(settings: &RocksSettings) -> Cache {
    Cache::new_lru_cache(settings.block_cache_bytes)
}

/// Returns the cache of the record column families, which is small because it is never read.
///
/// Ingestion caches a file's index and its first and last blocks, which outlive the file. In the
/// block cache, they would take its whole size and evict the rows. The crate has no setter for
/// `IngestExternalFileOptions::fill_cache`, and without a cache each open file would keep its
/// index.
pub(super) fn records_cache() -> Cache {
    Cache::new_lru_cache(MIB)
}

/// Options for record column families. Their files are ingested, disjoint and never compacted.
/// Their memtables stay empty.
pub(super) fn records(cache: &Cache) -> Options {
    let mut options = family(&table(cache));
    options.set_write_buffer_size(64 * KIB);
    options.set_disable_auto_compactions(true);
    options
}

/// Options for the metadata rows, the only data that passes through a memtable.
pub(super) fn rows(cache: &Cache) -> Options {
    let mut table = table(cache);
    table.set_bloom_filter(10.0, false);
    let mut options = family(&table);
    options.set_write_buffer_size(8 * MIB);

    // Each flush overlaps all keys, so every few flushes rewrite the whole first level. Keeping
    // that level small leaves the rows of old runs alone.
    options.set_max_bytes_for_level_base(2 * MIB as u64);
    options.set_target_file_size_base(2 * MIB as u64);
    options
}

/// Options for the default column family, which RocksDB requires and which stays empty.
pub(super) fn unused(cache: &Cache) -> Options {
    let mut options = family(&table(cache));
    options.set_write_buffer_size(64 * KIB);
    options
}

fn family(table: &BlockBasedOptions) -> Options {
    let mut options = Options::default();
    options.set_block_based_table_factory(table);
    // Clients compress their record batches, and only the prebuilt RocksDB has compression
    // libraries. Each build must be able to read the files of the other.
    options.set_compression_type(DBCompressionType::None);
    options.set_bottommost_compression_type(DBCompressionType::None);
    options.set_paranoid_checks(true);
    options
}

fn table(cache: &Cache) -> BlockBasedOptions {
    let mut table = BlockBasedOptions::default();
    table.set_block_size(4 * KIB);
    table.set_block_cache(cache);
    // Otherwise index memory would grow with the number of files, outside the cache limit.
    table.set_cache_index_and_filter_blocks(true);
    table.set_cache_index_and_filter_blocks_with_high_priority(true);
    table
}

/// **Invariant:** nothing is written to RocksDB's write-ahead log, so its files stay empty. The
/// shared log serves that purpose.
pub(super) fn write() -> WriteOptions {
    let mut options = WriteOptions::new();
    options.disable_wal(true);
    options
}

/// Options for reading keys with `from <= key < to`.
pub(super) fn read(from: &[u8], to: &[u8], readahead_bytes: usize) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_verify_checksums(true);
    options.set_async_io(false);
    options.set_iterate_lower_bound(from);
    options.set_iterate_upper_bound(to);
    if readahead_bytes > 0 {
        options.set_readahead_size(readahead_bytes);
        options.fill_cache(false);
    }
    options
}

/// Options for ingesting a file by hard link instead of copying. It fails if files would overlap.
pub(super) fn ingest() -> IngestExternalFileOptions {
    let mut options = IngestExternalFileOptions::default();
    options.set_move_files(true);
    // RocksDB snapshots are not used, and an iterator keeps the files that it started with.
    options.set_snapshot_consistency(false);
    options.set_allow_global_seqno(false);
    options
}
