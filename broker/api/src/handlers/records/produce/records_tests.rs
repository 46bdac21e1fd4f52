#![allow(clippy::unwrap_used)]
use super::*;
use millrace_config::{BrokerConfig, ConfigSources, TopicSettings};
use millrace_wire::{BatchBuilder, BatchSettings};
use std::io::Write as _;

const NOW_MS: i64 = 1_700_000_000_000;

fn policy(settings: &[(&'static str, &'static str)]) -> BatchPolicy {
    let sources = ConfigSources {
        overrides: vec!["node.id=1".to_owned()],
        ..ConfigSources::default()
    };
    let broker = BrokerConfig::load(&sources).unwrap().config;
    let topic_settings = TopicSettings::new(settings.iter().copied(), &broker).unwrap();
    BatchPolicy::for_topic(&TopicConfig::new(&topic_settings, &broker), NOW_MS, NOW_MS)
}

fn compressed(compression: Compression) -> BatchSettings {
    BatchSettings {
        compression,
        ..BatchSettings::default()
    }
}

fn batch_of(settings: BatchSettings, values: &[&[u8]]) -> Batch {
    let mut builder = BatchBuilder::new(settings);
    for (value, timestamp_ms) in values.iter().zip(NOW_MS..) {
        builder.push(timestamp_ms, Some(b"key"), Some(value));
    }
    Batch::decode(builder.build().unwrap()).unwrap()
}

/// Replaces the batch's record bytes. The checksum is updated only if `valid_crc` is set.
fn with_payload(batch: &Batch, payload: &[u8], valid_crc: bool) -> Batch {
    let mut bytes = BytesMut::from(&batch.bytes()[..batch::HEADER_BYTES]);
    bytes.extend_from_slice(payload);
    let length = (bytes.len() - 12) as i32;
    bytes[8..12].copy_from_slice(&length.to_be_bytes());
    if valid_crc {
        // Changing the timestamp and restoring it recomputes the checksum.
        let max_timestamp_ms = batch.header().max_timestamp_ms;
        let (mut patched, _) = BatchMut::split_first(&mut bytes).unwrap();
        patched.set_create_time(max_timestamp_ms - 1);
        patched.set_create_time(max_timestamp_ms);
    }
    Batch::decode(bytes.freeze()).unwrap()
}

fn holder() -> Holder {
    Holder::tenant("alice")
}

async fn run(batch: Batch, policy: BatchPolicy) -> Result<Bytes, ProduceRejection> {
    let memory = MemoryBudget::new(32 << 20, Default::default());
    BatchValidator::new(&memory, 0)
        .validate(batch, policy, &holder(), async {})
        .await
}

async fn code(batch: Batch, policy: BatchPolicy) -> ErrorCode {
    run(batch, policy).await.unwrap_err().code
}

const CODECS: [Compression; 5] = [
    Compression::None,
    Compression::Gzip,
    Compression::Snappy,
    Compression::Lz4,
    Compression::Zstd,
];

#[tokio::test]
async fn valid_batches_pass_unchanged_without_copying() {
    let large = vec![7; 400_000];
    for codec in CODECS {
        for value in [&b"small"[..], &large] {
            let batch = batch_of(compressed(codec), &[value, b"b"]);
            let result = run(batch.clone(), policy(&[])).await;
            assert_eq!(result.as_ref(), Ok(batch.bytes()), "{codec:?}");
            let is_the_same = result.unwrap().as_ptr() == batch.bytes().as_ptr();
            assert!(is_the_same, "{codec:?} was copied");
        }
    }
}

#[tokio::test]
async fn max_timestamp_is_corrected_to_match_records() {
    for codec in CODECS {
        let right = batch_of(compressed(codec), &[b"a", b"b"]);
        let mut wrong = BytesMut::from(&right.bytes()[..]);
        let (mut batch, _) = BatchMut::split_first(&mut wrong).unwrap();
        batch.set_create_time(NOW_MS + 9);
        let wrong = Batch::decode(wrong.freeze()).unwrap();
        let result = run(wrong.clone(), policy(&[])).await.unwrap();
        assert_eq!(result, right.bytes(), "{codec:?}");
        let log_append_time = policy(&[("message.timestamp.type", "LogAppendTime")]);
        let result = run(wrong.clone(), log_append_time).await.unwrap();
        assert_eq!(
            result,
            wrong.bytes(),
            "the broker overwrites the timestamp later"
        );
        let mut corrupted = BytesMut::from(&wrong.bytes()[..]);
        corrupted[20] ^= 1;
        let corrupted = Batch::decode(corrupted.freeze()).unwrap();
        let rejection = code(corrupted, policy(&[])).await;
        assert_eq!(
            rejection,
            ErrorCode::CorruptMessage,
            "a corrupt batch must not get a new checksum"
        );
    }
}

#[tokio::test]
async fn garbage_is_invalid_with_good_crc_and_corrupt_with_bad_crc() {
    for codec in CODECS.into_iter().skip(1) {
        let batch = batch_of(compressed(codec), &[b"a"]);
        for size in [40, 100_000] {
            let garbage = vec![0xa5; size];
            let sent = with_payload(&batch, &garbage, true);
            let invalid_code = code(sent, policy(&[])).await;
            assert_eq!(invalid_code, ErrorCode::InvalidRecord, "{codec:?}");
            let corrupted = with_payload(&batch, &garbage, false);
            let corrupt_code = code(corrupted, policy(&[])).await;
            assert_eq!(corrupt_code, ErrorCode::CorruptMessage, "{codec:?}");
        }
    }
}

#[tokio::test]
async fn decompression_bomb_is_too_large() {
    let chunk = vec![0; 1 << 20];
    let mut zeros = compression::Encoder::new(Compression::Gzip.into(), 0, Vec::new()).unwrap();
    // A record that claims to be almost 2 GB long, followed by 80 MiB of zeros.
    zeros
        .write_all(&[
            0xf0, 0xff, 0xff, 0xff, 0x0f, 0, 0, 0, 1, 0xc0, 0xff, 0xff, 0xff, 0x0f,
        ])
        .unwrap();
    for _ in 0..80 {
        zeros.write_all(&chunk).unwrap();
    }
    let zeros = zeros.finish().unwrap();
    assert!(zeros.len() < 100_000, "{}", zeros.len());
    let bomb = with_payload(
        &batch_of(compressed(Compression::Gzip), &[b"a"]),
        &zeros,
        true,
    );
    let rejection = run(bomb, policy(&[])).await.unwrap_err();
    assert_eq!(rejection.code, ErrorCode::MessageTooLarge, "{rejection:?}");
}

#[tokio::test]
async fn records_are_stored_in_the_topics_codec_at_its_level() {
    // Words in a non-repeating order, so that higher compression levels find more matches.
    let mut state = 1_u32;
    let text: Vec<u8> = std::iter::repeat_with(|| {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        format!("{:x} ", (state >> 16) % 700 * 7919).into_bytes()
    })
    .take(60_000)
    .flatten()
    .collect();
    let value = &text[..200_000];
    let size = async |setting: (&'static str, &'static str),
                      level: (&'static str, &'static str)| {
        let sent = batch_of(BatchSettings::default(), &[value]);
        let stored = run(sent, policy(&[setting, level])).await.unwrap();
        let stored = Batch::decode(stored).unwrap();
        stored.verify_crc().unwrap();
        let codec = stored.header().attributes.compression().unwrap();
        assert_eq!(codec.name(), setting.1);
        let mut records = stored.records(1 << 20).unwrap();
        assert_eq!(records.next().unwrap().unwrap().value.unwrap(), value);
        stored.bytes().len()
    };
    for (codec, name, low, high) in [
        ("gzip", "compression.gzip.level", "1", "9"),
        ("lz4", "compression.lz4.level", "1", "12"),
        ("zstd", "compression.zstd.level", "-20", "15"),
    ] {
        let setting = ("compression.type", codec);
        let low = size(setting, (name, low)).await;
        let high = size(setting, (name, high)).await;
        assert!(high < low, "{codec}: {high} bytes and {low}");
    }
    let sent = batch_of(compressed(Compression::Zstd), &[value]);
    let plain = policy(&[("compression.type", "uncompressed")]);
    let stored = Batch::decode(run(sent.clone(), plain).await.unwrap()).unwrap();
    assert_eq!(
        stored.bytes(),
        batch_of(BatchSettings::default(), &[value]).bytes()
    );
    let small_limit = policy(&[
        ("compression.type", "uncompressed"),
        ("max.message.bytes", "150000"),
    ]);
    assert!(sent.bytes().len() < 150_000);
    assert_eq!(code(sent, small_limit).await, ErrorCode::MessageTooLarge);
}

#[tokio::test]
async fn batch_in_target_codec_is_not_recompressed() {
    let sent = batch_of(compressed(Compression::Gzip), &[b"a"]);
    let policy = policy(&[
        ("compression.type", "gzip"),
        ("compression.gzip.level", "9"),
    ]);
    assert_eq!(run(sent.clone(), policy).await.as_ref(), Ok(sent.bytes()));
}

#[tokio::test]
async fn large_batches_queue_for_resources_and_all_pass() {
    let memory = MemoryBudget::new(1 << 20, Default::default());
    let large = vec![7; 400_000];
    let batches = (0..20).map(async |n| {
        let batch = batch_of(compressed(CODECS[1 + n % 4]), &[&large]);
        BatchValidator::new(&memory, 0)
            .validate(batch, policy(&[]), &holder(), tokio::task::yield_now())
            .await
    });
    let results = futures_util::future::join_all(batches).await;
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    assert_eq!(memory.reserved_bytes(), 0);
}

#[tokio::test]
async fn batches_of_a_request_share_one_budget() {
    let memory = MemoryBudget::new(32 << 20, Default::default());
    let batch = batch_of(compressed(Compression::Zstd), &[&vec![0; BASE_BUDGET / 4]]);
    let mut validator = BatchValidator::new(&memory, 0);
    let mut turns = 0;
    let mut errors = Vec::new();
    for _ in 0..6 {
        let validated = validator
            .validate(batch.clone(), policy(&[]), &holder(), async { turns += 1 })
            .await;
        errors.extend(validated.err().map(|rejected| rejected.code));
    }
    assert_eq!((turns, errors), (4, vec![ErrorCode::RequestTimedOut; 2]));
}

/// Returns the turns in the work pool that a request with `count` copies of a valid batch takes.
async fn turns_for(batch: &Batch, count: usize, policy: BatchPolicy) -> usize {
    let memory = MemoryBudget::new(32 << 20, Default::default());
    let mut validator = BatchValidator::new(&memory, 0);
    let mut turns = 0;
    for _ in 0..count {
        // A preempted test thread must not cause a turn.
        validator.inline_time = Duration::ZERO;
        let offload = async { turns += 1 };
        validator
            .validate(batch.clone(), policy.clone(), &holder(), offload)
            .await
            .unwrap();
    }
    turns
}

#[tokio::test]
async fn batches_share_a_turn_up_to_its_limit_unless_they_are_recompressed() {
    let value = vec![0; MAX_TURN_BYTES / 4];
    let batch = batch_of(compressed(Compression::Zstd), &[&value]);
    assert_eq!(turns_for(&batch, 4, policy(&[])).await, 1);
    assert_eq!(turns_for(&batch, 5, policy(&[])).await, 2);

    let recompressing = policy(&[("compression.type", "snappy")]);
    assert_eq!(turns_for(&batch, 3, recompressing).await, 3);
}
