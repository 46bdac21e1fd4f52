//! Checks the behavior that the rdkafka crate expects of a Kafka broker.
//!
//! Usage: `millrace-clients-rdkafka BOOTSTRAP`

mod broker;
mod checks;
mod groups;
mod topics;

use broker::{Broker, Record, code, numbered_records, poll};
use checks::{CheckResult, WAIT_TIMEOUT, check, expect, now, random_bytes, unique_name};
use rdkafka::consumer::Consumer;
use rdkafka::message::{Header, Headers, Message, OwnedHeaders};
use rdkafka::types::RDKafkaErrorCode;
use rdkafka::{Offset, Timestamp, TopicPartitionList};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

// Disables retention for topics with old record timestamps. Otherwise Kafka would delete those
// records at an unpredictable time.
const NO_RETENTION: &[(&str, &str)] = &[("retention.ms", "-1")];
const COMPRESSIONS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];

fn main() -> CheckResult {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, bootstrap] = arguments.as_slice() else {
        return Err("usage: PROGRAM BOOTSTRAP".into());
    };
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let admin = rdkafka::ClientConfig::new()
        .set("bootstrap.servers", bootstrap)
        .set("log.connection.close", "false")
        .create()?;
    println!(
        "# rdkafka {}, librdkafka {}",
        env!("RDKAFKA_VERSION"),
        rdkafka::util::get_rdkafka_version().1
    );
    let broker = Broker {
        bootstrap: bootstrap.clone(),
        admin,
        runtime,
    };
    check_produce(&broker);
    check_fetch(&broker);
    topics::run_checks(&broker);
    groups::run_checks(&broker);
    Ok(())
}

fn check_produce(broker: &Broker) {
    for compression in COMPRESSIONS {
        let compressed = [
            ("compression.type", compression),
            ("linger.ms", "50"),
            ("message.max.bytes", "2000000"),
        ];
        check(
            &format!("{compression}: keys, values, headers, timestamps and order are preserved"),
            || {
                let topic_name = broker.create_test_topic(compression, 1, NO_RETENTION)?;
                let record = |i: usize| {
                    // The headers include duplicate keys and are not in alphabetical order.
                    let headers = (0..i % 4).fold(OwnedHeaders::new(), |all, h| {
                        all.insert(Header {
                            key: ["z", "a"][h % 2],
                            value: (h != 2).then(|| format!("h{i}{h}")).as_ref(),
                        })
                    });
                    Record {
                        partition: 0,
                        key: (i % 5 != 1).then(|| format!("key{i}").into_bytes()),
                        value: (i % 5 != 2)
                            .then(|| [random_bytes(i * 10), vec![0; i * 10]].concat()),
                        headers: Some(headers),
                        timestamp: Some(
                            1_600_000_000_000 + i64::try_from(i * 37 % 101).unwrap_or(0),
                        ),
                    }
                };
                let sent: Vec<Record> = (0..200).map(record).collect();
                broker.send_checked(&topic_name, &sent, &compressed)?;
                for (i, consumed) in broker
                    .read(&topic_name, 1, Offset::Beginning, 200, &[])?
                    .iter()
                    .enumerate()
                {
                    let produced = &sent[i];
                    expect("offset", i.try_into()?, consumed.offset())?;
                    expect("key", produced.key.as_deref(), consumed.key())?;
                    expect("value", produced.value.as_deref(), consumed.payload())?;
                    expect(
                        "timestamp",
                        produced.timestamp.map(Timestamp::CreateTime),
                        Some(consumed.timestamp()),
                    )?;
                    let pairs =
                        |topic_name: Option<&OwnedHeaders>| -> Vec<(String, Option<Vec<u8>>)> {
                            topic_name
                                .map(|all| {
                                    all.iter()
                                        .map(|h| (h.key.to_owned(), h.value.map(<[u8]>::to_vec)))
                                        .collect()
                                })
                                .unwrap_or_default()
                        };
                    expect(
                        "headers",
                        pairs(produced.headers.as_ref()),
                        pairs(consumed.headers()),
                    )?;
                }
                Ok(())
            },
        );
        check(
            &format!("{compression}: a 1 MB record is consumed unchanged"),
            || {
                let topic_name = broker.create_test_topic(compression, 1, &[])?;
                let large = Record {
                    value: Some(random_bytes(1_000_000)),
                    ..Record::default()
                };
                broker.send_checked(&topic_name, std::slice::from_ref(&large), &compressed)?;
                expect(
                    "the value is unchanged",
                    true,
                    broker.read(&topic_name, 1, Offset::Beginning, 1, &[])?[0].payload()
                        == large.value.as_deref(),
                )
            },
        );
    }
    for (label, settings) in [
        ("acks=1", &[("acks", "1"), ("batch.num.messages", "20")][..]),
        ("acks=all", &[("acks", "all"), ("batch.num.messages", "20")]),
        (
            "enable.idempotence=true",
            &[("enable.idempotence", "true"), ("batch.num.messages", "20")],
        ),
    ] {
        check(
            &format!("{label}: reported offsets are consecutive and records keep their order"),
            || {
                let topic_name = broker.create_test_topic("acks", 1, &[])?;
                let response =
                    broker.send_checked(&topic_name, &numbered_records(0, 1_000), settings)?;
                expect(
                    "produce result",
                    (0..1_000).map(|i| (0, i)).collect(),
                    response,
                )?;
                let received = broker.read(&topic_name, 1, Offset::Beginning, 1_000, &[])?;
                expect(
                    "values",
                    (0..1_000)
                        .map(|i| format!("v{i}").into_bytes())
                        .collect::<Vec<_>>(),
                    received
                        .iter()
                        .map(|m| m.payload().unwrap_or_default().to_vec())
                        .collect(),
                )
            },
        );
    }
    check("acks=0: records are stored in order", || {
        let topic_name = broker.create_test_topic("acks", 1, &[])?;
        broker.send(&topic_name, &numbered_records(0, 100), &[("acks", "0")])?;
        let received = broker.read(&topic_name, 1, Offset::Beginning, 100, &[])?;
        expect(
            "values",
            (0..100)
                .map(|i| format!("v{i}").into_bytes())
                .collect::<Vec<_>>(),
            received
                .iter()
                .map(|m| m.payload().unwrap_or_default().to_vec())
                .collect(),
        )
    });
    for partitioner in ["consistent_random", "murmur2_random", "fnv1a_random"] {
        check(
            &format!(
                "{partitioner}: each key maps to one partition, and the keys cover all partitions"
            ),
            || {
                let topic_name = broker.create_test_topic("keys", 4, &[])?;
                let records: Vec<Record> = (0..400)
                    .map(|i| Record {
                        partition: -1,
                        key: Some(format!("key{}", i % 40).into_bytes()),
                        value: Some(vec![1]),
                        ..Record::default()
                    })
                    .collect();
                let mut partitions_by_key: BTreeMap<usize, BTreeSet<i32>> = BTreeMap::new();
                for (i, (partition, _)) in broker
                    .send_checked(&topic_name, &records, &[("partitioner", partitioner)])?
                    .into_iter()
                    .enumerate()
                {
                    partitions_by_key
                        .entry(i % 40)
                        .or_default()
                        .insert(partition);
                }
                expect(
                    "each key maps to one partition",
                    true,
                    partitions_by_key.values().all(|some| some.len() == 1),
                )?;
                expect(
                    "partitions",
                    4,
                    partitions_by_key
                        .values()
                        .flatten()
                        .collect::<BTreeSet<_>>()
                        .len(),
                )
            },
        );
    }
    check(
        "a record larger than max.message.bytes fails with MSG_SIZE_TOO_LARGE",
        || {
            let topic_name = broker.create_test_topic("large", 1, &[])?;
            let large = Record {
                value: Some(random_bytes(1_100_000)),
                ..Record::default()
            };
            expect(
                "produce result",
                vec![Err(RDKafkaErrorCode::MessageSizeTooLarge)],
                broker.send(&topic_name, &[large], &[("message.max.bytes", "2000000")])?,
            )?;
            expect(
                "partition and offset of the next record",
                vec![(0, 0)],
                broker.send_checked(&topic_name, &numbered_records(0, 1), &[])?,
            )
        },
    );
    check(
        "LogAppendTime replaces the record timestamp with the broker time",
        || {
            let topic_name = broker.create_test_topic(
                "append-time",
                1,
                &[("message.timestamp.type", "LogAppendTime")],
            )?;
            let before = now();
            for compression in COMPRESSIONS {
                let old = Record {
                    value: Some(vec![1]),
                    timestamp: Some(1_000),
                    ..Record::default()
                };
                broker.send_checked(&topic_name, &[old], &[("compression.type", compression)])?;
            }
            for message in broker.read(&topic_name, 1, Offset::Beginning, 5, &[])? {
                let Timestamp::LogAppendTime(at) = message.timestamp() else {
                    return Err(format!(
                        "expected a LogAppendTime timestamp, got {:?}",
                        message.timestamp()
                    )
                    .into());
                };
                expect(
                    "the timestamp is the current time",
                    true,
                    (before..=now()).contains(&at),
                )?;
            }
            Ok(())
        },
    );
    check(
        "by default, a timestamp two hours ahead fails with INVALID_TIMESTAMP",
        || {
            let topic_name = broker.create_test_topic("ahead", 1, &[])?;
            let ahead = Record {
                value: Some(vec![1]),
                timestamp: Some(now() + 7_200_000),
                ..Record::default()
            };
            expect(
                "produce result",
                vec![Err(RDKafkaErrorCode::InvalidTimestamp)],
                broker.send(&topic_name, &[ahead], &[])?,
            )
        },
    );
    check(
        "a keyless record in a compacted topic fails with INVALID_RECORD",
        || {
            let topic_name =
                broker.create_test_topic("compact", 1, &[("cleanup.policy", "compact")])?;
            let keyless = Record {
                value: Some(vec![1]),
                ..Record::default()
            };
            expect(
                "produce result",
                vec![Err(RDKafkaErrorCode::InvalidRecord)],
                broker.send(&topic_name, &[keyless], &[])?,
            )
        },
    );
    check("producing to a missing topic auto-creates it", || {
        let topic_name = unique_name("auto-created");
        expect(
            "produce result",
            vec![(0, 0)],
            broker.send_checked(&topic_name, &numbered_records(0, 1), &[])?,
        )
    });
}

fn check_fetch(broker: &Broker) {
    check(
        "a consumer starts at the beginning, mid-batch or relative to the end",
        || {
            let topic_name = broker.create_test_topic("offsets", 1, &[])?;
            broker.send_checked(
                &topic_name,
                &numbered_records(0, 100),
                &[("compression.type", "gzip"), ("linger.ms", "100")],
            )?;
            for (from, first) in [
                (Offset::Beginning, 0),
                (Offset::Offset(57), 57),
                (Offset::Offset(99), 99),
                (Offset::OffsetTail(10), 90),
            ] {
                expect(
                    "first record",
                    first,
                    broker.read(&topic_name, 1, from, 1, &[])?[0].offset(),
                )?;
            }
            Ok(())
        },
    );
    check(
        "after a seek, consumption continues at exactly that offset and the position \
         is updated",
        || {
            let topic_name = broker.create_test_topic("seek", 1, &[])?;
            broker.send_checked(&topic_name, &numbered_records(0, 100), &[])?;
            let reader = broker.consumer(&[])?;
            let mut assigned = TopicPartitionList::new();
            assigned.add_partition_offset(&topic_name, 0, Offset::Offset(10))?;
            reader.assign(&assigned)?;
            expect("first record", 10, poll(&reader, 1)?[0].offset())?;
            reader.seek(&topic_name, 0, Offset::Offset(80), WAIT_TIMEOUT)?;
            expect("offset after the seek", 80, poll(&reader, 1)?[0].offset())?;
            expect(
                "position",
                Offset::Offset(81),
                reader.position()?.elements()[0].offset(),
            )
        },
    );
    check(
        "a paused partition returns no records until resumed, while others continue",
        || {
            let topic_name = broker.create_test_topic("pause", 2, &[])?;
            let reader = broker.consumer(&[])?;
            let (mut both, mut first) = (TopicPartitionList::new(), TopicPartitionList::new());
            both.add_partition_offset(&topic_name, 0, Offset::Beginning)?;
            both.add_partition_offset(&topic_name, 1, Offset::Beginning)?;
            first.add_partition(&topic_name, 0);
            reader.assign(&both)?;
            reader.pause(&first)?;
            broker.send_checked(
                &topic_name,
                &[numbered_records(0, 5), numbered_records(1, 5)].concat(),
                &[],
            )?;
            expect(
                "partitions",
                vec![1; 5],
                poll(&reader, 5)?.iter().map(|m| m.partition()).collect(),
            )?;
            reader.resume(&first)?;
            expect(
                "partitions",
                vec![0; 5],
                poll(&reader, 5)?.iter().map(|m| m.partition()).collect(),
            )
        },
    );
    check(
        "ListOffsets returns the watermarks and looks up offsets by timestamp",
        || {
            let topic_name = broker.create_test_topic("times", 1, NO_RETENTION)?;
            let records: Vec<Record> = (0..30)
                .map(|i| Record {
                    value: Some(vec![1]),
                    timestamp: Some(10_000 + 100 * i),
                    ..Record::default()
                })
                .collect();
            broker.send_checked(&topic_name, &records, &[("linger.ms", "50")])?;
            let reader = broker.consumer(&[])?;
            expect(
                "watermarks",
                (0, 30),
                reader.fetch_watermarks(&topic_name, 0, WAIT_TIMEOUT)?,
            )?;
            for (at, offset) in [
                (0, Offset::Offset(0)),
                (10_001, Offset::Offset(1)),
                (10_700, Offset::Offset(7)),
                (12_900, Offset::Offset(29)),
                (12_901, Offset::End),
            ] {
                let mut requested = TopicPartitionList::new();
                requested.add_partition_offset(&topic_name, 0, Offset::Offset(at))?;
                expect(
                    &format!("offset for timestamp {at}"),
                    offset,
                    reader
                        .offsets_for_times(requested, WAIT_TIMEOUT)?
                        .elements()[0]
                        .offset(),
                )?;
            }
            Ok(())
        },
    );
    check(
        "an out-of-range offset fails or resets, depending on auto.offset.reset",
        || {
            let topic_name = broker.create_test_topic("range", 1, &[])?;
            broker.send_checked(&topic_name, &numbered_records(0, 10), &[])?;
            expect(
                "first record",
                0,
                broker.read(&topic_name, 1, Offset::Offset(1_000), 1, &[])?[0].offset(),
            )?;
            let Err(cause) = broker.read(
                &topic_name,
                1,
                Offset::Offset(1_000),
                1,
                &[("auto.offset.reset", "error")],
            ) else {
                return Err("expected an error, but the read succeeded".into());
            };
            let cause = cause.downcast::<rdkafka::error::KafkaError>()?;
            expect(
                "error code",
                RDKafkaErrorCode::AutoOffsetReset,
                code(&cause)?,
            )
        },
    );
    check(
        "read_committed with check.crcs returns all non-transactional records",
        || {
            let topic_name = broker.create_test_topic("committed", 1, &[])?;
            broker.send_checked(&topic_name, &numbered_records(0, 50), &[])?;
            expect(
                "records",
                50,
                broker
                    .read(
                        &topic_name,
                        1,
                        Offset::Beginning,
                        50,
                        &[
                            ("isolation.level", "read_committed"),
                            ("check.crcs", "true"),
                        ],
                    )?
                    .len(),
            )
        },
    );
    check(
        "long polling returns a new record well before fetch.wait.max.ms",
        || {
            let topic_name = broker.create_test_topic("long-poll", 1, &[])?;
            let reader = broker.consumer(&[
                ("fetch.wait.max.ms", "20000"),
                ("socket.timeout.ms", "60000"),
            ])?;
            let mut assigned = TopicPartitionList::new();
            assigned.add_partition_offset(&topic_name, 0, Offset::Beginning)?;
            reader.assign(&assigned)?;
            for _ in 0..3 {
                broker.send_checked(&topic_name, &numbered_records(0, 1), &[])?;
                let start = Instant::now();
                poll(&reader, 1)?;
                expect(
                    "the record arrived within 5 s",
                    true,
                    start.elapsed() < Duration::from_secs(5),
                )?;
            }
            Ok(())
        },
    );
    check(
        "a batch larger than every fetch size limit is still delivered",
        || {
            let topic_name = broker.create_test_topic("tight", 3, &[])?;
            let records: Vec<Record> = (0..3)
                .map(|partition| Record {
                    partition,
                    value: Some(random_bytes(50_000)),
                    ..Record::default()
                })
                .collect();
            broker.send_checked(&topic_name, &records, &[])?;
            let limits = [
                ("fetch.message.max.bytes", "1"),
                ("fetch.max.bytes", "1000"),
                ("message.max.bytes", "1000"),
            ];
            expect(
                "records",
                3,
                broker
                    .read(&topic_name, 3, Offset::Beginning, 3, &limits)?
                    .len(),
            )
        },
    );
}
