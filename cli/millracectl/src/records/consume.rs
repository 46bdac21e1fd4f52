//! `millracectl consume`.
//!
//! **Invariants:** a group's offset is committed only for records that were printed. With
//! `--until`, the command succeeds only if it has reached the end offset in every partition, or
//! `--count`.

use super::printer::{PrintOptions, Printer};
use super::schemas::Schemas;
use crate::commands::topic;
use crate::session::Session;
use crate::{completion, input, output};
use anyhow::{Result, anyhow, bail, ensure};
use clap::Args;
use millrace_admin::offsets::{self, Offsets, Position};
use millrace_admin::outage;
use millrace_admin::source::RecordSource;
use millrace_client::admin::CommittedOffset;
use millrace_client::consumer::{
    Consumer, ConsumerConfig, GroupConfig, GroupConsumer, Isolation, OffsetReset, StartPosition,
    TopicSubscription,
};
use millrace_client::{Client, Topic, TopicPartition};
use millrace_process::Shutdown;
use std::io::IsTerminal as _;
use std::time::{Duration, Instant};

const STOP_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_WAIT: Duration = Duration::from_millis(200);
/// How often to look for new partitions and for an outage.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);

#[derive(Args)]
#[command(after_help = "Examples:
  millracectl consume orders --until end
  millracectl consume orders --from -10
  millracectl consume orders --from 2h --until 1h -o json
  millracectl consume orders --partitions 2 --from 1500 --count 1")]
pub struct Options {
    /// The topic.
    #[arg(add = completion::topics())]
    topic: String,
    /// `start`, `end`, an offset, -N for N before the end, an age such as 15m, or a time.
    #[arg(
        long,
        value_name = "POSITION",
        default_value = "start",
        alias = "offset"
    )]
    #[arg(value_parser = input::parse_position, allow_hyphen_values = true)]
    from: Position,
    /// Stop before this position, and at the current end at the latest. The default is Ctrl-C.
    #[arg(long, value_name = "POSITION")]
    #[arg(value_parser = input::parse_position, allow_hyphen_values = true)]
    until: Option<Position>,
    /// Stop after this many records.
    #[arg(short = 'n', long, value_name = "N")]
    count: Option<u64>,
    /// Only these partitions, separated by commas.
    #[arg(
        short,
        long,
        value_name = "N",
        value_delimiter = ',',
        alias = "partition"
    )]
    partitions: Vec<i32>,
    /// Join this group and commit its offsets. --from applies where it has no valid offset.
    #[arg(short, long, conflicts_with_all = ["until", "partitions"], add = completion::groups())]
    group: Option<String>,
    /// Include the records of open and aborted transactions.
    #[arg(long)]
    uncommitted: bool,
    #[command(flatten)]
    print: PrintOptions,
}

struct Reader {
    kafka: Client,
    topic: Topic,
    source: RecordSource,
    group: Option<String>,
    /// With `--until`, the end offsets of the partitions that are not finished yet.
    ends: Option<Offsets>,
    follows_new_partitions: bool,
    /// The start of the current outage, if there is one.
    outage_since: Option<Instant>,
}

pub async fn run(options: Options, session: &Session) -> Result<()> {
    let mut reader = Reader::open(&options, session).await?;
    let mut printer = Printer::new(
        options.print,
        session.output,
        Schemas::new(session.settings()?)?,
    );
    let is_endless = options.until.is_none() && options.count.is_none();
    if is_endless && std::io::stderr().is_terminal() {
        output::note("Reading until Ctrl-C. With `--until end`, this stops at the last record.");
    }
    let shutdown = Shutdown::listen()?;
    let watchdog = tokio::spawn(exit_if_stuck(shutdown));
    let result = reader
        .read(&mut printer, options.count, is_endless, shutdown)
        .await;
    watchdog.abort();
    let closed = reader.source.close().await;
    result?;
    closed.map_err(|error| anyhow!("cannot commit the offsets: {error}"))?;
    ensure!(
        printer.undecoded == 0,
        "{} keys or values could not be decoded",
        printer.undecoded
    );
    Ok(())
}

impl Reader {
    async fn open(options: &Options, session: &Session) -> Result<Reader> {
        let kafka = session.kafka().await?;
        let topic = topic::find(&kafka, &options.topic).await?;
        let partitions = topic::select(&topic, &options.partitions)?;

        let isolation = if options.uncommitted {
            Isolation::ReadUncommitted
        } else {
            Isolation::ReadCommitted
        };
        let mut config = ConsumerConfig {
            isolation,
            // Records that retention deletes before they are read must not be skipped silently.
            reset: OffsetReset::None,
            allow_auto_create: false,
            ..ConsumerConfig::default()
        };

        // Find the offsets at which to stop.
        let resolve = |position| offsets::resolve(&kafka, &partitions, position, isolation);
        let until = options.until.unwrap_or(Position::End);
        let all = match until {
            Position::BeforeEnd(_) => resolve(until).await?,
            _ => offsets::resolve(&kafka, &partitions, until, Isolation::ReadUncommitted).await?,
        };
        let readable = readable_ends(all, &resolve(Position::End).await?);
        let ends = options.until.map(|_| readable);

        let source = if let Some(group) = &options.group {
            config.reset = match options.from {
                Position::Start => OffsetReset::Earliest,
                Position::End => OffsetReset::Latest,
                _ => bail!("with --group, --from takes only start or end; see `group reset`"),
            };
            check_committed(&kafka, group, &partitions).await?;
            let subscription = TopicSubscription::Named(vec![topic.name.clone()]);
            let group = GroupConfig::new(group);
            let mut member = GroupConsumer::new(kafka.clone(), config, group, subscription);
            member.fail_if_out_of_range();
            RecordSource::Member(Box::new(member))
        } else {
            // An offset or a time can lie behind an open transaction, where reading has to wait.
            let starts = match options.from {
                Position::End | Position::BeforeEnd(_) => resolve(options.from).await?,
                from => {
                    offsets::resolve(&kafka, &partitions, from, Isolation::ReadUncommitted).await?
                }
            };
            check_starts(options.from, &starts, options.until)?;
            let mut consumer = Consumer::new(kafka.clone(), config);
            consumer.assign(
                starts
                    .into_iter()
                    .map(|(tp, start)| (tp, StartPosition::Offset(start))),
            );
            RecordSource::standalone(consumer)
        };

        Ok(Reader {
            follows_new_partitions: ends.is_none() && options.partitions.is_empty(),
            group: options.group.clone(),
            outage_since: None,
            kafka,
            topic,
            source,
            ends,
        })
    }

    async fn read(
        &mut self,
        printer: &mut Printer,
        count: Option<u64>,
        is_endless: bool,
        shutdown: Shutdown,
    ) -> Result<()> {
        let mut checked_at = Instant::now();
        while Some(printer.printed) != count && !self.drop_finished_partitions() {
            let poll = async {
                if checked_at.elapsed() >= CHECK_INTERVAL {
                    self.check().await?;
                    checked_at = Instant::now();
                }
                anyhow::Ok(self.source.poll(POLL_WAIT).await?)
            };
            let records = tokio::select! {
                biased;
                _ = shutdown.requested() => {
                    ensure!(is_endless, "interrupted after {} records", printer.printed);
                    return Ok(());
                }
                records = poll => records?,
            };

            for (index, record) in records.iter().enumerate() {
                if Some(printer.printed) == count {
                    self.source.rewind(&records[index..]);
                    break;
                }
                let tp = TopicPartition::new(record.topic.clone(), record.partition);
                if self
                    .ends
                    .as_ref()
                    .is_none_or(|ends| ends.get(&tp) > Some(&record.offset))
                {
                    let printed = printer.print(record).await;
                    printed.inspect_err(|_| self.source.rewind(&records[index..]))?;
                }
            }
        }
        Ok(())
    }

    /// Stops fetching the partitions that have reached their end. Returns whether all have.
    fn drop_finished_partitions(&mut self) -> bool {
        let (Some(ends), RecordSource::Standalone(consumer)) = (&mut self.ends, &mut self.source)
        else {
            return false;
        };
        for (tp, next_offset) in consumer.consumed_offsets() {
            if ends.get(&tp) <= Some(&next_offset) {
                ends.remove(&tp);
                consumer.unassign(&tp);
            }
        }
        ends.is_empty()
    }

    /// Fails if the topic is gone or an outage has outlasted the timeout, and adds new partitions.
    async fn check(&mut self) -> Result<()> {
        let started_at = Instant::now();
        match outage::find(&self.kafka, &self.source, self.group.as_deref(), POLL_WAIT).await {
            Some(cause) => {
                let since = self.outage_since.get_or_insert(started_at);
                ensure!(since.elapsed() < self.kafka.config().api_timeout, cause);
                output::note(format!("warning: {cause}; retrying"));
                return Ok(());
            }
            None => self.outage_since = None,
        }
        let topic = topic::find(&self.kafka, &self.topic.name).await?;
        ensure!(
            topic.id == self.topic.id,
            "topic {} was deleted and created again",
            topic.name
        );
        if let RecordSource::Standalone(consumer) = &mut self.source
            && self.follows_new_partitions
            && topic.partitions.len() > self.topic.partitions.len()
        {
            consumer.release_buffer();
            let offsets = consumer.consumed_offsets();
            let partitions = topic::select(&topic, &[])?.into_iter();
            consumer.assign(partitions.map(|tp| (tp, StartPosition::Earliest)));
            consumer.restore_positions(&offsets);
            self.topic = topic;
        }
        Ok(())
    }
}

/// Lowers `ends` to the last stable offsets, and says where an open transaction hides records.
fn readable_ends(mut ends: Offsets, stable: &Offsets) -> Offsets {
    for (tp, end) in &mut ends {
        if let Some(&stable) = stable.get(tp).filter(|stable| *stable < end) {
            output::note(format!(
                "warning: an open transaction hides the records of {tp} from offset {stable}; see \
                 --uncommitted"
            ));
            *end = stable;
        }
    }
    ends
}

/// Reports where reading cannot start at the requested position.
fn check_starts(from: Position, starts: &Offsets, until: Option<Position>) -> Result<()> {
    use Position::{BeforeEnd, Offset, Time};
    match (from, until) {
        (_, None) => topic::reject_offset_past_end(from, starts)?,
        (Offset(low), Some(Offset(high)))
        | (Time(low), Some(Time(high)))
        | (BeforeEnd(high), Some(BeforeEnd(low))) => {
            ensure!(low <= high, "--from is after --until");
        }
        _ => {}
    }
    if let Offset(offset) = from {
        for (tp, start) in starts.iter().filter(|(_, start)| **start != offset) {
            output::note(format!(
                "warning: {tp} has no offset {offset}; starting at {start}"
            ));
        }
    }
    Ok(())
}

/// Fails if one of the group's offsets is out of range, before any record is printed.
async fn check_committed(kafka: &Client, group: &str, partitions: &[TopicPartition]) -> Result<()> {
    let committed = kafka.list_group_offsets(group, Some(partitions)).await?;
    let in_range = offsets::shift(kafka, partitions, &committed, 0).await?;
    for (tp, CommittedOffset { offset, .. }) in &committed {
        ensure!(
            in_range.get(tp) == Some(offset),
            "group {group} is at offset {offset}, which {tp} does not have; see `group reset`"
        );
    }
    Ok(())
}

/// Ends the process if it has not stopped soon after a signal, because standard output is blocked.
async fn exit_if_stuck(shutdown: Shutdown) {
    shutdown.requested().await;
    tokio::time::sleep(STOP_TIMEOUT).await;
    millrace_process::exit_immediately(std::process::ExitCode::FAILURE);
}
