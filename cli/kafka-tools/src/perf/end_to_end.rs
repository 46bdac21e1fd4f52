//! `kafka-e2e-latency`: measures the latency from producer to consumer, one record at a time.

use crate::connect::{self, Connection};
use crate::failure::Failure;
use crate::{Output, args};
use bytes::Bytes;
use clap::Parser;
use clap::builder::{StringValueParser, TypedValueParser};
use millrace_client::admin::NewTopic;
use millrace_client::consumer::{Consumer, ConsumerConfig, StartPosition};
use millrace_client::producer::{Acks, Producer, ProducerConfig, ProducerRecord};
use millrace_client::{Client, TopicPartition, TopicSelection};
use rand::RngExt;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long to wait for a record, the same as in Kafka's tool. Also bounds the setup steps.
const TIMEOUT: Duration = Duration::from_secs(60);

const POSITIONAL_OPTIONS: [&str; 6] = [
    "bootstrap-server",
    "topic",
    "num-records",
    "producer-acks",
    "record-size",
    "command-config",
];

/// Send records one at a time and report how long each takes to reach a consumer.
#[derive(Debug, Parser)]
#[command(name = "kafka-e2e-latency")]
struct LatencyArgs {
    #[command(flatten)]
    connection: Connection,
    /// The topic to write to and read from; created if missing. Required.
    #[arg(long, value_name = "name", value_parser = StringValueParser::new().map(Arc::<str>::from))]
    topic: Arc<str>,
    /// How many round trips to measure. Required.
    #[arg(long, value_name = "count")]
    num_records: u64,
    /// Acknowledgments to wait for: 1 or all. Required.
    #[arg(long, value_name = "acks", value_parser = parse_acks)]
    producer_acks: Acks,
    /// Length of each record's value. Required.
    #[arg(long, value_name = "bytes")]
    record_size: usize,
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: LatencyArgs = args::parse(&to_named_options(args)?)?;
    let properties = args.connection.properties()?;
    let client = args.connection.client(&properties, "e2e-latency")?;
    prepare_topic(&client, &args.topic, out).await?;

    let mut config = ProducerConfig {
        linger: Duration::ZERO,
        acks: args.producer_acks,
        ..ProducerConfig::default()
    }
    .without_conflicts();
    connect::configure_producer(&mut config, &properties)?;
    config.acks = args.producer_acks;
    let producer = Producer::new(client.clone(), config.without_conflicts())?;

    let mut config = ConsumerConfig {
        fetch_max_wait: Duration::ZERO,
        ..ConsumerConfig::default()
    };
    config.apply(&properties)?;
    let mut consumer = Consumer::new(client.clone(), config);
    let metadata = client.metadata();
    let partitions = metadata
        .topics
        .get(&*args.topic)
        .map_or(&[][..], |topic| &topic.partitions);
    let ids = partitions.iter().map(|partition| {
        (
            TopicPartition::new(Arc::clone(&args.topic), partition.id),
            StartPosition::Latest,
        )
    });
    consumer.assign(ids);
    await_end_offsets(&mut consumer).await?;

    let measured = measure(&args, &producer, &mut consumer, out).await;
    producer.close().await;
    let mut latencies = measured?;

    let mean = latencies.iter().map(Duration::as_secs_f64).sum::<f64>() * 1000.0
        / latencies.len().max(1) as f64;
    latencies.sort_unstable();
    let percentile = |quantile: f64| {
        let index = (latencies.len() as f64 * quantile) as usize;
        latencies
            .get(index)
            .or(latencies.last())
            .map_or(0, Duration::as_millis)
    };
    writeln!(out, "Avg latency: {mean:.4} ms")?;
    writeln!(
        out,
        "Percentiles: 50th = {}, 99th = {}, 99.9th = {}",
        percentile(0.5),
        percentile(0.99),
        percentile(0.999)
    )?;
    Ok(())
}

/// Converts the tool's older positional arguments to named options.
fn to_named_options(args: &[String]) -> Result<Vec<String>, Failure> {
    if args.is_empty() || args.iter().any(|arg| arg.starts_with("--")) {
        return Ok(args.to_vec());
    }
    if !(5..=6).contains(&args.len()) {
        return Err(Failure::on_stderr(format!(
            "expected 5 or 6 positional arguments, but got {}: <bootstrap-server> <topic> \
             <num-records> <producer-acks> <record-size> [command-config]",
            args.len()
        )));
    }
    eprintln!("warning: positional arguments are deprecated; see --help for the named options");
    let named = POSITIONAL_OPTIONS
        .iter()
        .zip(args)
        .flat_map(|(name, value)| [format!("--{name}"), value.clone()]);
    Ok(named.collect())
}

fn parse_acks(text: &str) -> Result<Acks, &'static str> {
    let acks = Acks::parse(text).ok().filter(|acks| *acks != Acks::None);
    acks.ok_or("expected 1 or all, because the test waits for each acknowledgment")
}

async fn prepare_topic(client: &Client, topic: &str, out: &mut Output) -> Result<(), Failure> {
    let known = client
        .retry("metadata", || async {
            client.refresh(TopicSelection::Named(&[topic]), false).await
        })
        .await?;
    if known.topics.contains_key(topic) {
        return Ok(());
    }

    writeln!(
        out,
        "Creating topic \"{topic}\" with one partition and one replica."
    )?;
    out.flush()?;
    let new = NewTopic {
        name: topic.to_owned(),
        partitions: Some(1),
        replication_factor: Some(1),
        ..NewTopic::default()
    };
    for result in client.create_topics(&[new], false).await? {
        result?;
    }

    // Wait until the new topic has a leader.
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        let known = client
            .refresh(TopicSelection::Named(&[topic]), false)
            .await?;
        let created = known.topics.get(topic);
        if created.is_some_and(|created| {
            created
                .partitions
                .iter()
                .all(|partition| partition.leader.is_some())
        }) {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Err(Failure::on_stderr(format!(
        "topic {topic} has no leader after {} s",
        TIMEOUT.as_secs()
    )))
}

async fn await_end_offsets(consumer: &mut Consumer) -> Result<(), Failure> {
    let deadline = Instant::now() + TIMEOUT;
    while consumer.positions().any(|(_, offset)| offset.is_none()) {
        if Instant::now() > deadline {
            return Err(Failure::on_stderr(
                "timed out while looking up the topic's end offsets",
            ));
        }
        consumer.poll(Duration::from_millis(100)).await?;
    }
    Ok(())
}

async fn measure(
    args: &LatencyArgs,
    producer: &Producer,
    consumer: &mut Consumer,
    out: &mut Output,
) -> Result<Vec<Duration>, Failure> {
    let mut latencies = Vec::new();
    let mut rng = rand::rng();
    for index in 0..args.num_records {
        let letters: Vec<u8> = (0..args.record_size)
            .map(|_| rng.random_range(b'A'..=b'Z'))
            .collect();
        let value = Bytes::from(letters);

        let started = Instant::now();
        let delivery = producer
            .send(ProducerRecord::new(Arc::clone(&args.topic), value.clone()))
            .await?;
        delivery.wait().await?;
        let received = consumer.poll(TIMEOUT).await?;
        let elapsed = started.elapsed();

        let found: Vec<Option<&Bytes>> = received
            .iter()
            .map(|record| record.value.as_ref())
            .collect();
        match found.as_slice() {
            [] => {
                return Err(Failure::on_stderr(format!(
                    "the record did not reach the consumer within {} ms",
                    TIMEOUT.as_millis()
                )));
            }
            [Some(read)] if **read == value => {}
            [_] => {
                return Err(Failure::on_stderr(
                    "received a different record than the one sent; is another producer writing to \
                     the topic?",
                ));
            }
            many => {
                return Err(Failure::on_stderr(format!(
                    "received {} records after sending one; is another producer writing to the \
                     topic?",
                    many.len()
                )));
            }
        }

        if index % 1000 == 0 {
            writeln!(out, "{index}\t{}", elapsed.as_secs_f64() * 1000.0)?;
            out.flush()?;
        }
        latencies.push(elapsed);
    }
    Ok(latencies)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positional_arguments_become_options() {
        let words = |line: &str| {
            line.split_whitespace()
                .map(str::to_owned)
                .collect::<Vec<_>>()
        };
        assert_eq!(
            to_named_options(&words("h:1 t 10 all 100")).expect("five"),
            words(
                "--bootstrap-server h:1 --topic t --num-records 10 --producer-acks all \
                 --record-size 100"
            )
        );
        assert!(to_named_options(&words("h:1 t")).is_err());
        assert_eq!(
            to_named_options(&words("--topic t")).expect("options"),
            words("--topic t")
        );
    }
}
