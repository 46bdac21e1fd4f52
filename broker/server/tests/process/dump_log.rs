//! Runs `millrace dump-log` on the files of a real broker. The output must match Kafka's format,
//! corruption must be reported with its position, and no file may be modified.

use bytes::Bytes;
use expect_test::{Expect, expect};
use millrace_common::ports::Ack;
use millrace_config::{BrokerConfig, ConfigSources};
use millrace_metadata::{MetadataCommand, NewTopic, Placement};
use millrace_partition::Role;
use millrace_server::server::Server;
use millrace_wire::record::{Headers, Record};
use millrace_wire::uuid::Uuid;
use millrace_wire::{BatchBuilder, BatchHeader, BatchSettings, Compression};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(60);

/// A log directory written by a real broker. It contains topic `t` with two partitions.
struct Fixture {
    dir: TempDir,
    server: Option<Server>,
}

impl Fixture {
    async fn new() -> Fixture {
        let dir = tempfile::tempdir().expect("create temporary directory");
        let overrides = [
            "node.id=1".to_owned(),
            "listeners=PLAINTEXT://127.0.0.1:0".to_owned(),
            "millrace.metrics.listener=".to_owned(),
            "millrace.control.listener=".to_owned(),
            format!("log.dirs={}", dir.path().display()),
        ];
        let sources = ConfigSources {
            overrides: overrides.to_vec(),
            ..ConfigSources::default()
        };
        let loaded = BrokerConfig::load(&sources).expect("valid settings");
        let server = Server::start(loaded.config).await.expect("start broker");
        let new = NewTopic {
            name: "t".to_owned(),
            id: Uuid::from_u128(7),
            partitions: 2,
            placement: Placement::automatic(1, 0),
            configs: BTreeMap::new(),
        };
        let created = server
            .broker
            .metadata
            .submit(MetadataCommand::CreateTopic(new));
        created.await.expect("create topic");
        let version = server.broker.metadata.image().version;
        let caught_up = server.broker.replicas.caught_up(version);
        let caught_up = tokio::time::timeout(TIMEOUT, caught_up);
        caught_up.await.expect("replicas are created in time");
        let server = Some(server);
        Fixture { dir, server }
    }

    async fn append(&self, partition: usize, batch: Bytes) {
        let server = self.server.as_ref().expect("the broker is running");
        let hosting = server.broker.replicas.hosted();
        let topic = hosting.topic("t").expect("the topic exists");
        let handle = topic.partitions[partition]
            .clone()
            .expect("the partition is online");
        let became_leader = async {
            while handle.positions().role != Role::Leader {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let became_leader = tokio::time::timeout(TIMEOUT, became_leader);
        became_leader
            .await
            .expect("the replica becomes leader in time");
        let appended = handle.append(batch, 1_000, Ack::Committed { voters: 1 });
        appended.await.expect("append batch");
    }

    async fn stop(&mut self) {
        let server = self.server.take().expect("the broker is running");
        server.stop().await;
    }

    fn segment(&self) -> PathBuf {
        self.dir.path().join("log/00000000000000000001.log")
    }

    fn dump(&self, file: &Path, options: &[&str]) -> Output {
        dump(file, options)
    }

    /// Compares the dump of `file` with a snapshot. Stderr and the exit status are appended if
    /// there is error output or the tool fails. Byte positions and raft state vary between runs, so
    /// they are masked.
    fn check(&self, file: &Path, options: &[&str], expected: Expect) {
        let output = self.dump(file, options);
        let mut stdout = String::from_utf8(output.stdout).expect("stdout is UTF-8");
        let stderr = String::from_utf8(output.stderr).expect("stderr is UTF-8");
        if !stderr.is_empty() || !output.status.success() {
            stdout += &format!("{stderr}{}\n", output.status);
        }
        check_positions(file, &stdout);
        let root = self
            .dir
            .path()
            .canonicalize()
            .expect("canonicalize directory");
        let mut stdout = stdout.replace(&root.display().to_string(), "DIR");
        for name in ["position", "partitionLeaderEpoch", "vote", "commit", "term"] {
            stdout = mask_field(&stdout, name);
        }
        expected.assert_eq(&stdout);
    }
}

/// Returns the number after `name: `.
fn field_value(line: &str, name: &str) -> Option<usize> {
    let (_, rest) = line.split_once(&format!("{name}: "))?;
    rest.split(' ').next()?.parse().ok()
}

/// Replaces each number after `name: ` with `N`.
fn mask_field(text: &str, name: &str) -> String {
    let label = format!(" {name}: ");
    let mut parts = text.split(&label);
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_digit());
        out += &format!("{label}N{rest}");
    }
    out
}

/// Checks that each batch is at the file position reported for it.
fn check_positions(file: &Path, stdout: &str) {
    let bytes = std::fs::read(file).expect("read file");
    for line in stdout.lines().filter(|line| line.starts_with("baseOffset")) {
        let position = field_value(line, "position").expect("line has a position");
        let header = BatchHeader::decode(&bytes[position..]).expect("decode batch header");
        assert_eq!(
            field_value(line, "baseOffset"),
            Some(header.base_offset as usize)
        );
        assert_eq!(field_value(line, "size"), Some(header.size_bytes));
    }
}

fn dump(file: &Path, options: &[&str]) -> Output {
    std::process::Command::new(env!("CARGO_BIN_EXE_millrace"))
        .args(["dump-log", "--files"])
        .arg(file)
        .args(options)
        .output()
        .expect("run millrace")
}

fn plain_batch(values: &[&str]) -> Bytes {
    let mut builder = BatchBuilder::new(BatchSettings::default());
    for (n, value) in values.iter().enumerate() {
        builder.push(100 + n as i64, None, Some(value.as_bytes()));
    }
    builder.build().expect("a valid batch")
}

/// Builds a compressed batch from an idempotent producer, with a key, headers and a tombstone.
fn rich_batch() -> Bytes {
    let mut builder = BatchBuilder::new(BatchSettings {
        compression: Compression::Gzip,
        producer_id: 5,
        producer_epoch: 0,
        base_sequence: 0,
        ..BatchSettings::default()
    });
    let header = |name: &'static str| (Bytes::from(name), Some(Bytes::from("x")));
    let record = Record {
        key: Some(Bytes::from("k")),
        value: Some(Bytes::copy_from_slice(&256i32.to_be_bytes())),
        headers: Headers::from_iter([header("a"), header("b")]),
        ..Record::default()
    };
    builder.push_record(200, record);
    builder.push(201, Some(b"k"), None);
    builder.build().expect("a valid batch")
}

/// Returns the length and checksum of every file under `dir`, by path.
fn file_checksums(dir: &Path) -> BTreeMap<PathBuf, (usize, u32)> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(dir).expect("read directory") {
        let path = entry.expect("read directory entry").path();
        if path.is_dir() {
            found.extend(file_checksums(&path))
        } else {
            let bytes = std::fs::read(&path).expect("read file");
            found.insert(path, (bytes.len(), crc32c::crc32c(&bytes)));
        }
    }
    found
}

fn find_position(file: &Path, needle: &str) -> usize {
    let bytes = std::fs::read(file).expect("read file");
    let mut windows = bytes.windows(needle.len());
    let found = windows.position(|window| window == needle.as_bytes());
    found.expect("the file contains the value")
}

fn flip_bit(file: &Path, at: usize) {
    let mut bytes = std::fs::read(file).expect("read file");
    bytes[at] ^= 4;
    std::fs::write(file, bytes).expect("write file");
}

#[tokio::test(flavor = "multi_thread")]
async fn segment_is_dumped_per_partition_in_kafka_format() {
    let mut fixture = Fixture::new().await;
    fixture.append(0, plain_batch(&["hello", "world"])).await;
    fixture.append(1, rich_batch()).await;
    fixture.append(0, plain_batch(&["again"])).await;
    fixture.stop().await;
    let before = file_checksums(fixture.dir.path());
    let segment = fixture.segment();
    let records = ["--topic-partition", "t-0,t-1"];
    fixture.check(&segment, &records, expect![[r#"
        Dumping DIR/log/00000000000000000001.log
        Topic partition: t-0
        Log starting offset: 0
        baseOffset: 0 lastOffset: 1 count: 2 baseSequence: -1 lastSequence: -1 producerId: -1 producerEpoch: -1 partitionLeaderEpoch: N isTransactional: false isControl: false deleteHorizonMs: OptionalLong.empty position: N CreateTime: 101 size: 85 magic: 2 compresscodec: none crc: 2701005466 isvalid: true
        baseOffset: 2 lastOffset: 2 count: 1 baseSequence: -1 lastSequence: -1 producerId: -1 producerEpoch: -1 partitionLeaderEpoch: N isTransactional: false isControl: false deleteHorizonMs: OptionalLong.empty position: N CreateTime: 100 size: 73 magic: 2 compresscodec: none crc: 4214800521 isvalid: true
        Dumping DIR/log/00000000000000000001.log
        Topic partition: t-1
        Log starting offset: 0
        baseOffset: 0 lastOffset: 1 count: 2 baseSequence: 0 lastSequence: 1 producerId: 5 producerEpoch: 0 partitionLeaderEpoch: N isTransactional: false isControl: false deleteHorizonMs: OptionalLong.empty position: N CreateTime: 201 size: 109 magic: 2 compresscodec: gzip crc: 163535424 isvalid: true
    "#]]);
    fixture.check(
        &segment,
        &["--topic-partition", "t-0", "--print-data-log"],
        expect![[r#"
            Dumping DIR/log/00000000000000000001.log
            Topic partition: t-0
            Log starting offset: 0
            baseOffset: 0 lastOffset: 1 count: 2 baseSequence: -1 lastSequence: -1 producerId: -1 producerEpoch: -1 partitionLeaderEpoch: N isTransactional: false isControl: false deleteHorizonMs: OptionalLong.empty position: N CreateTime: 101 size: 85 magic: 2 compresscodec: none crc: 2701005466 isvalid: true
            | offset: 0 CreateTime: 100 keySize: -1 valueSize: 5 sequence: -1 headerKeys: [] payload: hello
            | offset: 1 CreateTime: 101 keySize: -1 valueSize: 5 sequence: -1 headerKeys: [] payload: world
            baseOffset: 2 lastOffset: 2 count: 1 baseSequence: -1 lastSequence: -1 producerId: -1 producerEpoch: -1 partitionLeaderEpoch: N isTransactional: false isControl: false deleteHorizonMs: OptionalLong.empty position: N CreateTime: 100 size: 73 magic: 2 compresscodec: none crc: 4214800521 isvalid: true
            | offset: 2 CreateTime: 100 keySize: -1 valueSize: 5 sequence: -1 headerKeys: [] payload: again
        "#]],
    );
    fixture.check(
        &segment,
        &[
            "--topic-partition=t-1",
            "--print-data-log",
            "--skip-record-metadata",
            "--value-decoder-class",
            "kafka.serializer.IntegerDecoder",
        ],
        expect![[r#"
            Dumping DIR/log/00000000000000000001.log
            Topic partition: t-1
            Log starting offset: 0
            baseOffset: 0 lastOffset: 1 count: 2 baseSequence: 0 lastSequence: 1 producerId: 5 producerEpoch: 0 partitionLeaderEpoch: N isTransactional: false isControl: false deleteHorizonMs: OptionalLong.empty position: N CreateTime: 201 size: 109 magic: 2 compresscodec: gzip crc: 163535424 isvalid: true
            | key: k payload: 256
            | key: k
        "#]],
    );
    fixture.check(
        &segment,
        &["--topic-partition", "t-0", "--max-bytes", "1"],
        expect![[r#"
            Dumping DIR/log/00000000000000000001.log
            Topic partition: t-0
            Log starting offset: 0
            baseOffset: 0 lastOffset: 1 count: 2 baseSequence: -1 lastSequence: -1 producerId: -1 producerEpoch: -1 partitionLeaderEpoch: N isTransactional: false isControl: false deleteHorizonMs: OptionalLong.empty position: N CreateTime: 101 size: 85 magic: 2 compresscodec: none crc: 2701005466 isvalid: true
        "#]],
    );
    fixture.check(
        &segment,
        &["--topic-partition", "t-0", "--print-raft"],
        expect![[r#"
            Dumping DIR/log/00000000000000000001.log
            Topic partition: t-0
            raft index: 2 term: N position: N size: 13 kind: empty
            raft term: N vote: N commit: N position: N size: 13
            raft index: 3 term: N position: N size: 103 kind: batches
            Log starting offset: 0
            baseOffset: 0 lastOffset: 1 count: 2 baseSequence: -1 lastSequence: -1 producerId: -1 producerEpoch: -1 partitionLeaderEpoch: N isTransactional: false isControl: false deleteHorizonMs: OptionalLong.empty position: N CreateTime: 101 size: 85 magic: 2 compresscodec: none crc: 2701005466 isvalid: true
            raft index: 4 term: N position: N size: 91 kind: batches
            baseOffset: 2 lastOffset: 2 count: 1 baseSequence: -1 lastSequence: -1 producerId: -1 producerEpoch: -1 partitionLeaderEpoch: N isTransactional: false isControl: false deleteHorizonMs: OptionalLong.empty position: N CreateTime: 100 size: 73 magic: 2 compresscodec: none crc: 4214800521 isvalid: true
        "#]],
    );
    fixture.check(&segment, &["--verify-index-only"], expect![""]);
    fixture.check(
        &segment,
        &["--index-sanity-check"],
        expect![[r#"
        DIR/log/00000000000000000001.log passed sanity check.
    "#]],
    );
    assert_eq!(
        file_checksums(fixture.dir.path()),
        before,
        "dumping changes nothing"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_is_dumped_as_json() {
    let mut fixture = Fixture::new().await;
    fixture.stop().await;
    let output = fixture.dump(&fixture.segment(), &["--cluster-metadata-decoder"]);
    let stdout = String::from_utf8(output.stdout).expect("stdout is UTF-8");
    let topic = stdout.lines().find(|line| line.contains("TopicCreated"));
    let (_, json) = topic
        .expect("the log contains the TopicCreated record")
        .split_once("payload: ")
        .expect("the record is decoded");
    assert_eq!(
        json,
        r#"{"data":{"configs":{},"name":"t","partitions":[{"adding":[],"created":[],"group":1,"peers":[1],"removing":[],"replicas":[1]},{"adding":[],"created":[],"group":2,"peers":[1],"removing":[],"replicas":[1]}],"topicId":"AAAAAAAAAAAAAAAAAAAABw"},"type":"TopicCreated"}"#
    );
    assert!(
        stdout
            .lines()
            .any(|line| line.contains(r#""type":"BrokerRegistered""#)),
        "{stdout}"
    );
    assert!(
        stdout.contains("Topic partition: __cluster_metadata-0"),
        "{stdout}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn directory_can_be_dumped_while_broker_is_running() {
    let mut fixture = Fixture::new().await;
    fixture.append(0, plain_batch(&["sealed"])).await;
    fixture
        .server
        .as_ref()
        .expect("the broker is running")
        .broker
        .replicas
        .engine()
        .seal_all();
    fixture.append(0, plain_batch(&["fresh"])).await;
    let options = ["--topic-partition", "t-0", "--print-data-log"];
    let stdout_of = |output: Output| String::from_utf8(output.stdout).expect("stdout is UTF-8");
    let running = stdout_of(fixture.dump(fixture.dir.path(), &options));
    let lines: Vec<&str> = running
        .lines()
        .filter(|line| line.contains("payload"))
        .collect();
    assert!(
        lines.len() == 2 && lines[0].ends_with("sealed") && lines[1].ends_with("fresh"),
        "{running}"
    );
    assert!(
        running.contains("families (sealed offsets 0 to 0)"),
        "{running}"
    );
    assert_eq!(
        stdout_of(fixture.dump(fixture.dir.path(), &options)),
        running
    );

    fixture.append(0, plain_batch(&["more"])).await;
    fixture.stop().await;
    let before = file_checksums(fixture.dir.path());
    let stopped = stdout_of(fixture.dump(fixture.dir.path(), &options));
    assert_eq!(
        stopped
            .lines()
            .filter(|line| line.contains("payload"))
            .count(),
        3,
        "{stopped}"
    );
    let tables: Vec<&PathBuf> = before
        .keys()
        .filter(|path| path.extension().is_some_and(|extension| extension == "sst"))
        .collect();
    let from_tables: Vec<String> = tables
        .iter()
        .map(|table| stdout_of(fixture.dump(table, &options)))
        .collect();
    let matching: Vec<&String> = from_tables
        .iter()
        .filter(|stdout| stdout.contains("payload: sealed"))
        .collect();
    assert_eq!(matching.len(), 1, "{from_tables:?}");
    assert_eq!(
        file_checksums(fixture.dir.path()),
        before,
        "dumping changes nothing"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn corruption_is_reported_and_later_records_are_dumped() {
    let mut fixture = Fixture::new().await;
    for value in ["first", "second", "third"] {
        fixture.append(0, plain_batch(&[value])).await;
    }
    fixture.stop().await;
    let segment = fixture.segment();
    let at = find_position(&segment, "second");
    flip_bit(&segment, at);
    let output = fixture.dump(&segment, &["--topic-partition", "t-0", "--print-data-log"]);
    let stdout = String::from_utf8(output.stdout).expect("stdout is UTF-8");
    let payloads: Vec<&str> = stdout
        .lines()
        .filter_map(|line| line.split_once("payload: "))
        .map(|(_, payload)| payload)
        .collect();
    assert_eq!(payloads, ["first", "third"], "{stdout}");
    let stderr = String::from_utf8(output.stderr).expect("stderr is UTF-8");
    let position: usize = stderr
        .split_once("corrupt at position ")
        .and_then(|(_, rest)| rest.split(':').next()?.parse().ok())
        .unwrap_or_else(|| panic!("no position in {stderr}"));
    assert!(
        (at - 200..at).contains(&position),
        "{stderr}; the flipped bit is at {at}"
    );
    assert!(
        stderr.contains("00000000000000000001.log") && stderr.contains("checksum"),
        "{stderr}"
    );
    assert_eq!(output.status.code(), Some(1));

    // Even with a corrupt header, the segment can still be identified and read.
    flip_bit(&segment, at);
    flip_bit(&segment, 3);
    let output = fixture.dump(&segment, &["--topic-partition", "t-0", "--print-data-log"]);
    let stdout = String::from_utf8(output.stdout).expect("stdout is UTF-8");
    assert_eq!(
        stdout
            .lines()
            .filter(|line| line.contains("payload"))
            .count(),
        3,
        "{stdout}"
    );
    let stderr = String::from_utf8(output.stderr).expect("stderr is UTF-8");
    assert!(
        stderr.contains("is corrupt at position 0: the segment's header is invalid"),
        "{stderr}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn torn_tail_is_not_corruption() {
    let mut fixture = Fixture::new().await;
    fixture.append(0, plain_batch(&["first"])).await;
    fixture.append(0, plain_batch(&["last"])).await;
    fixture.stop().await;
    let segment = fixture.segment();
    let at = find_position(&segment, "last");
    let bytes = std::fs::read(&segment).expect("read file");
    std::fs::write(&segment, &bytes[..at + 2]).expect("truncate file");
    // The end marker shows that the block was synced. Without the marker, it may be torn.
    assert_eq!(fixture.dump(&segment, &[]).status.code(), Some(1));
    std::fs::remove_file(segment.with_file_name("synced-end")).expect("remove the marker");
    let before = file_checksums(fixture.dir.path());
    let output = fixture.dump(&segment, &["--topic-partition", "t-0", "--print-data-log"]);
    let stdout = String::from_utf8(output.stdout).expect("stdout is UTF-8");
    assert_eq!(
        stdout
            .lines()
            .filter(|line| line.contains("payload"))
            .count(),
        1,
        "{stdout}"
    );
    assert!(
        stdout.contains("invalid bytes at the end of 00000000000000000001.log"),
        "{stdout}"
    );
    assert!(output.status.success() && output.stderr.is_empty());
    assert_eq!(
        file_checksums(fixture.dir.path()),
        before,
        "dumping changes nothing"
    );
}

#[test]
fn unrecognized_files_are_rejected_by_name() {
    let dir = tempfile::tempdir().expect("create temporary directory");
    let root = dir.path().canonicalize().expect("canonicalize directory");
    let check = |name: &str, bytes: &[u8], expected: Expect| {
        let path = root.join(name);
        std::fs::write(&path, bytes).expect("write file");
        let output = dump(&path, &[]);
        assert_eq!(output.status.code(), Some(1));
        let stderr = String::from_utf8(output.stderr).expect("stderr is UTF-8");
        expected.assert_eq(&stderr.replace(&root.display().to_string(), "DIR"));
    };
    check(
        "00000000000000000000.log",
        b"of Apache Kafka",
        expect![[r#"
            Ignoring unknown file DIR/00000000000000000000.log: not a segment of a shared log
            millrace: found 1 error
        "#]],
    );
    check(
        "00000000000000000001.spare",
        &[0; 64],
        expect![[r#"
            Ignoring unknown file DIR/00000000000000000001.spare: it is a spare segment and holds no records
            millrace: found 1 error
        "#]],
    );
    check(
        "000012.sst",
        b"",
        expect![[r#"
            Ignoring unknown file DIR/000012.sst: a table file can only be read as part of its database; pass its path inside the log directory
            millrace: found 1 error
        "#]],
    );
    let missing = dump(&root.join("none"), &[]);
    assert_eq!(missing.status.code(), Some(1));
    let directory = dump(&root, &[]);
    let stderr = String::from_utf8(directory.stderr).expect("stderr is UTF-8");
    assert!(
        stderr.contains("must contain the subdirectories log and families"),
        "{stderr}"
    );
    let offsets = dump(&root, &["--offsets-decoder"]);
    let stderr = String::from_utf8(offsets.stderr).expect("stderr is UTF-8");
    assert!(
        stderr.contains("this release cannot decode __consumer_offsets"),
        "{stderr}"
    );
}
