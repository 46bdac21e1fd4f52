//! Fuzzes what tiered storage reads from the bucket: footers, manifests, blocks and restore points.
//! Searches in any accepted manifest must end, and any accepted footer must restore a working
//! partition.
//!
//! An input consists of sections between [`SEPARATOR`]s. The first section selects the arguments of
//! the searches. Each other section is tried as a footer, as a manifest, as a block and as a point.
//! The target adds valid checksums, and the accepted footers form the bucket in which the searches
//! run.

use crate::choices::Choices;
use bytes::Bytes;
use crc32c::crc32c;
use millrace_common::aborted::AbortedTransaction;
use millrace_common::ids::Offset;
use millrace_common::ports::{BOOTSTRAP_TERM, Index, PreparedCommand, StateMachine as _, Term};
use millrace_partition::{Command, Partition, RestoredLog, TieredCommand, TopicConfig};
use millrace_tiered::footer::TRAILER_BYTES;
use millrace_tiered::point::{PartitionBackup, PointName, RestorePoint, TopicBackup};
use millrace_tiered::search::{self, ObjectRetention};
use millrace_tiered::{Block, EpochRecord, Footer, FooterSource, FormatError};
use millrace_tiered::{Manifest, ManifestEntry, ObjectName, ObjectWriter, sweep};
use millrace_wire::batch::headers;
use millrace_wire::{BatchBuilder, BatchSettings};
use raft::eraftpb::Entry;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker};

/// Unlike a length prefix, a separator stays valid when a mutation changes the size of a section.
const SEPARATOR: &[u8] = b"\n--\n";
const MAX_SECTIONS: usize = 8;

/// Searches that read more footers than this for one manifest count as an endless loop.
const MAX_FOOTER_READS: usize = 10_000;

const MAGIC_AND_VERSION: &[u8] = b"MRT\x01";
const POINT_MAGIC_AND_VERSION: &[u8] = b"MRP\x01";

/// The log's entry size limit. Its value does not matter here.
const MAX_ENTRY_BYTES: usize = 1 << 20;

/// The arguments of the searches and reads.
#[derive(Clone, Copy)]
struct Query {
    offset: Offset,
    timestamp_ms: i64,
    max_bytes: u64,
    term: Term,
}

struct FakeBucket<'a> {
    footers: &'a [Arc<Footer>],
    reads: AtomicUsize,
}

impl FakeBucket<'_> {
    fn new(footers: &[Arc<Footer>]) -> FakeBucket<'_> {
        let reads = AtomicUsize::new(0);
        FakeBucket { footers, reads }
    }
}

impl FooterSource for FakeBucket<'_> {
    type Error = ();

    /// Like the real bucket, this checks only that the footer has the name that the entry gives.
    async fn footer(&self, entry: &ManifestEntry) -> Result<Arc<Footer>, ()> {
        let reads = self.reads.fetch_add(1, Ordering::Relaxed);
        assert!(reads < MAX_FOOTER_READS, "a search does not end");
        self.footers
            .iter()
            .find(|footer| footer.entry().object == entry.object)
            .cloned()
            .ok_or(())
    }
}

/// Returns true if every section is a valid footer, manifest, block or restore point.
pub fn run(input: &[u8]) -> bool {
    let sections = split_sections(input);
    let mut choices = Choices::new(sections[0], 0);
    let sections = &sections[1..];
    let query = Query {
        offset: Offset(choices.number(1, 8)),
        timestamp_ms: choices.number(20, 8),
        max_bytes: choices.number(100, 8).cast_unsigned(),
        term: Term(choices.number(3, 8).cast_unsigned()),
    };
    let mut footers: Vec<Arc<Footer>> = Vec::new();
    let mut manifests: Vec<Manifest> = Vec::new();
    let mut is_accepted = !sections.is_empty();
    for section in sections {
        // Without the added trailer, the section's own last bytes are read as a trailer.
        let _ = Footer::size_from_trailer(section);
        let _ = parse_footer(section);
        let footer = parse_footer(&with_trailer(section));
        let manifest = Manifest::from_bytes(section).ok();
        let is_block = check_as_block(section, query);
        let is_point = check_as_point(section, query);
        is_accepted &= footer.is_some() || manifest.is_some() || is_block || is_point;
        footers.extend(footer.map(Arc::new));
        manifests.extend(manifest);
    }
    for footer in &footers {
        check_footer(footer, sections, query);
        check_restore(footer, query.offset);
        manifests.push(footer.manifest());
    }
    for manifest in &manifests {
        let decoded = Manifest::from_bytes(&manifest.to_bytes());
        assert_eq!(decoded.as_ref(), Ok(manifest));
        check_searches(&FakeBucket::new(&footers), manifest, query);
        check_sweep(&FakeBucket::new(&footers), manifest, query.term);
    }
    is_accepted
}

/// Returns logs of three objects each. In the second and third log, the first two objects are
/// folded into an entry of level 1 and 2.
pub fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    for next_sequence in [0, 30, 1022] {
        let mut manifest = Manifest {
            directory: "topic/0".to_owned(),
            next_sequence,
            ..Manifest::default()
        };
        manifest.note_recovery(Term(2));
        let mut footers: Vec<Arc<Footer>> = Vec::new();
        let mut sections = vec![vec![0; 4], seed_block(Offset(0))];
        for _ in 0..3 {
            let footer = seed_footer(&FakeBucket::new(&footers), &manifest);
            let bytes = footer.to_bytes();
            sections.push(bytes[..bytes.len() - TRAILER_BYTES as usize].to_vec());
            manifest = footer.manifest();
            footers.push(Arc::new(footer));
        }
        sections.push(manifest.to_bytes().to_vec());
        seeds.push(sections.join(SEPARATOR));
        let cleared = manifest.cleared(Term(3)).to_bytes().to_vec();
        seeds.push([vec![0; 4], cleared].join(SEPARATOR));
    }
    seeds.push([vec![0; 4], seed_point()].join(SEPARATOR));
    seeds
}

/// Returns a restore point with one partition, without its trailer.
fn seed_point() -> Vec<u8> {
    let mut partition = PartitionBackup::missing("it has no leader".to_owned());
    partition.end = 2;
    partition
        .chain
        .push(&seed_footer(&FakeBucket::new(&[]), &Manifest::default()));

    let point = RestorePoint {
        time_ms: 1000,
        topics: vec![TopicBackup {
            id: vec![7; 16],
            directory: "topic".to_owned(),
            partitions: vec![partition],
        }],
        ..RestorePoint::default()
    };
    let bytes = point.to_bytes();
    bytes[..bytes.len() - size_of::<u32>() - POINT_MAGIC_AND_VERSION.len()].to_vec()
}

/// Returns true if the bytes are a restore point, from which later points and chains can continue.
fn check_as_point(body: &[u8], query: Query) -> bool {
    let _ = RestorePoint::from_bytes(Bytes::copy_from_slice(body));
    let bytes = [body, &crc32c(body).to_be_bytes(), POINT_MAGIC_AND_VERSION].concat();
    let Ok(point) = RestorePoint::from_bytes(bytes.into()) else {
        return false;
    };
    assert_eq!(
        RestorePoint::from_bytes(point.to_bytes()).as_ref(),
        Ok(&point)
    );
    assert_eq!(
        PointName::parse(&point.name().to_string()),
        Some(point.name())
    );

    point
        .clone()
        .note_recoveries_since(&point, query.timestamp_ms);
    for backup in point.topics.iter().flat_map(|topic| &topic.partitions) {
        backup.chain.outweighs(backup.chain.bytes);
        assert_eq!(backup.chain.first_manifest(1000).validate(), Ok(()));
    }
    true
}

/// Returns the footer of an object with two blocks that follows the objects in `manifest`.
fn seed_footer(bucket: &FakeBucket<'_>, manifest: &Manifest) -> Footer {
    let first_live = ready(search::first_live(bucket, manifest, Offset(0)));
    let mut writer = ObjectWriter::new(manifest, Offset(0), first_live, (Term(3), 0), 1000);
    let aborted = AbortedTransaction {
        producer_id: 7,
        first_offset: writer.next_offset(),
        last_offset: writer.next_offset() + 1,
        last_stable: writer.next_offset() + 2,
    };
    for _ in 0..2 {
        let records = seed_block(writer.next_offset());
        writer.push(&records, &[aborted]);
    }
    let epochs = [(0, 0), (1, 3)].map(|(epoch, start_offset)| EpochRecord {
        epoch,
        start_offset,
    });
    writer.finish(epochs.to_vec())
}

/// Returns three batches with one record each.
fn seed_block(start: Offset) -> Vec<u8> {
    let mut records = Vec::new();
    for base_offset in start.0..start.0 + 3 {
        let mut builder = BatchBuilder::new(BatchSettings {
            base_offset,
            ..BatchSettings::default()
        });
        builder.push(10 * base_offset, None, Some(b"value"));
        records.extend_from_slice(&builder.build().expect("build a batch"));
    }
    records
}

/// Returns at least one section.
fn split_sections(mut input: &[u8]) -> Vec<&[u8]> {
    let mut sections = Vec::new();
    while sections.len() + 1 < MAX_SECTIONS {
        let Some(at) = input
            .windows(SEPARATOR.len())
            .position(|window| window == SEPARATOR)
        else {
            break;
        };
        sections.push(&input[..at]);
        input = &input[at + SEPARATOR.len()..];
    }
    sections.push(input);
    sections
}

fn with_trailer(body: &[u8]) -> Vec<u8> {
    let mut bytes = body.to_vec();
    bytes.extend((body.len() as u32).to_be_bytes());
    bytes.extend(crc32c(body).to_be_bytes());
    bytes.extend_from_slice(MAGIC_AND_VERSION);
    bytes
}

/// Parses a footer as that of whichever object it names.
fn parse_footer(bytes: &[u8]) -> Option<Footer> {
    match Footer::from_bytes(ObjectName::default(), bytes) {
        Err(FormatError::OtherObject(name)) => Footer::from_bytes(name, bytes).ok(),
        result => result.ok(),
    }
}

fn ready<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => panic!("the fake bucket never waits"),
    }
}

/// Checks that the blocks cover the object's offsets, and tries each section as each block.
fn check_footer(footer: &Footer, sections: &[&[u8]], query: Query) {
    assert_eq!(parse_footer(&footer.to_bytes()).as_ref(), Some(footer));
    let mut next = Offset(footer.entry().base_offset);
    for location in footer.blocks() {
        assert!(location.offsets.start == next && location.offsets.end > next);
        next = location.offsets.end;
        for section in sections {
            if let Ok(block) = footer.verify(&location, Bytes::copy_from_slice(section)) {
                check_reads(&block, query);
            }
        }
    }
    assert_eq!(next, Offset(footer.entry().next_offset));
}

/// Reads `records` as the block of an object that has their checksum. Returns true if it is valid.
fn check_as_block(records: &[u8], query: Query) -> bool {
    // The writer requires that a block advances the offset.
    let last = headers(records).last();
    if last.is_none_or(|last| last.next_offset() <= 0) {
        return false;
    }
    let mut writer = ObjectWriter::new(&Manifest::default(), Offset(0), None, (Term(2), 0), 0);
    writer.push(records, &[]);
    let Some(footer) = parse_footer(&writer.finish(Vec::new()).to_bytes()) else {
        return false;
    };
    let location = footer.blocks().next().expect("the object has a block");
    let block = footer.verify(&location, Bytes::copy_from_slice(records));
    block.inspect(|block| check_reads(block, query)).is_ok()
}

/// Checks that a read returns whole batches, makes progress and stays within the block.
fn check_reads(block: &Block, query: Query) {
    let first = block.offsets.start;
    let last = block.offsets.end + -1;
    for from in [first, query.offset.clamp(first, last), last] {
        let (records, next) = block.read(from, query.max_bytes);
        let sizes = Vec::from_iter(headers(&records).map(|batch| batch.size_bytes));
        assert_eq!(sizes.iter().sum::<usize>(), records.len());
        assert!(sizes.len() == 1 || (1..=query.max_bytes).contains(&(records.len() as u64)));
        assert!(
            from < next && next <= block.offsets.end,
            "a read from {from} in the block {first} to {last} continues at {next}"
        );
        block.aborted_in(from..next);
    }
}

fn check_searches(bucket: &FakeBucket<'_>, manifest: &Manifest, query: Query) {
    let from = query.offset;
    let end = manifest.end_offset();
    if let Some(entry) = ready(search::first_live(bucket, manifest, from)) {
        assert!(entry.next_offset > from.0);
    }
    for timestamp_ms in [i64::MIN, query.timestamp_ms] {
        let found = search::first_block(bucket, manifest, from..end, timestamp_ms);
        if let Ok(Some((_, block))) = ready(found) {
            assert!(block.offsets.end > from && block.offsets.start < end);
            assert!(block.max_timestamp_ms >= timestamp_ms);
        }
    }
    if let Ok(timestamp_ms) = ready(search::max_timestamp(bucket, manifest, from)) {
        assert!(timestamp_ms >= -1);
    }
    for footer in bucket.footers {
        let sequence = footer.entry().object.sequence;
        if let Ok(Some(entry)) = ready(search::by_sequence(bucket, manifest, sequence)) {
            assert_eq!(entry.level, 0);
        }
    }
    let retention = ObjectRetention {
        cutoff_ms: Some(query.timestamp_ms),
        max_bytes: Some(query.max_bytes),
        pending_bytes: 1,
    };
    if let Ok(Some(start)) = ready(search::retention_start(bucket, manifest, from, retention)) {
        assert!(start > from);
    }
}

fn check_sweep(bucket: &FakeBucket<'_>, manifest: &Manifest, term: Term) {
    // A second attempt with each sequence number makes the sweep look up the committed object.
    let names = bucket.footers.iter().map(|footer| footer.entry().object);
    let attempts = names.flat_map(|name| {
        let attempt = name.attempt ^ 1;
        [name, ObjectName { attempt, ..name }]
    });
    let listed = Vec::from_iter(attempts);
    for name in ready(sweep::deletable(bucket, manifest, term, &listed)) {
        assert!(listed.contains(&name) && name.term <= term);
    }
    sweep::witness_of_lost_deletions(manifest, &listed);
}

/// The leader may reject a restore, but every replica must be able to apply an entry that the
/// leader has proposed, and to load the snapshot that follows it.
fn check_restore(footer: &Footer, log_start: Offset) {
    let config = Arc::new(TopicConfig::default());
    let manifest = footer.manifest();
    let term = manifest.term().max(BOOTSTRAP_TERM).saturating_add(1);
    let mut partition = Partition::new(config.clone(), MAX_ENTRY_BYTES);
    partition.become_leader(term, []);
    let restored = RestoredLog::new(footer, "restored/0".to_owned(), log_start);
    let command = Command::Tiered(TieredCommand::Restore(restored.into()));
    let Ok(PreparedCommand::Entry { context, data, .. }) = partition.prepare(term, command) else {
        return;
    };
    let mut entry = Entry::default();
    (entry.term, entry.index, entry.context, entry.data) = (term.0, 1, context, data);
    partition.proposed(term, Index(entry.index));
    partition.apply(&entry).expect("apply a proposed restore");

    let positions = partition.view().positions();
    assert!((Offset(0)..=positions.local_start).contains(&positions.log_start));
    assert_eq!(positions.local_start, manifest.end_offset());
    assert_eq!(positions.log_end, manifest.end_offset());
    partition.view().end_offset_for(0);
    let written = partition.snapshot().expect("encode snapshot");
    let mut loaded = Partition::from_snapshot_row(config, MAX_ENTRY_BYTES, &written)
        .expect("an encoded snapshot can be restored");
    assert_eq!(loaded.snapshot().expect("encode snapshot"), written);
}
