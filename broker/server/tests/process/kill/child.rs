//! The child process that gets killed. It writes as fast as it can, and reports each operation on
//! standard output after it is acknowledged.

use super::plan::{self, ACKS_ALL, FIRST_SHORT_LIVED, PRODUCERS, SHORT_LIVED_PRODUCER};
use super::wait::wait_until;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_partition::Role;
use millrace_replica::{Engine, PartitionHandle};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::fmt;
use std::io::Write as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;

/// The maximum unacknowledged batches per producer. Kafka remembers the last five batches of an
/// idempotent producer.
const MAX_IN_FLIGHT: u64 = 5;

/// An event that the child reports to the parent, one per line. The `...Requested` events are
/// reported before the operation, and the others after it is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    Appended {
        partition: u64,
        producer: usize,
        batch: u64,
        base_offset: i64,
    },
    DeleteRecordsRequested {
        partition: u64,
        offset: i64,
    },
    RecordsDeleted {
        partition: u64,
        log_start: i64,
    },
    Created(u64),
    DeleteRequested(u64),
    Deleted(u64),
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Event::Appended {
                partition,
                producer,
                batch,
                base_offset,
            } => write!(f, "!appended {partition} {producer} {batch} {base_offset}"),
            Event::DeleteRecordsRequested { partition, offset } => {
                write!(f, "!cutting {partition} {offset}")
            }
            Event::RecordsDeleted {
                partition,
                log_start,
            } => write!(f, "!cut {partition} {log_start}"),
            Event::Created(id) => write!(f, "!created {id}"),
            Event::DeleteRequested(id) => write!(f, "!deleting {id}"),
            Event::Deleted(id) => write!(f, "!deleted {id}"),
        }
    }
}

impl Event {
    /// Parses an event. Returns `None` for the test runner's own output.
    pub fn parse(line: &str) -> Option<Event> {
        let mut parts = line.strip_prefix('!')?.split(' ');
        let kind = parts.next()?;
        let mut number = || parts.next()?.parse::<u64>().ok();
        Some(match kind {
            "appended" => Event::Appended {
                partition: number()?,
                producer: number()? as usize,
                batch: number()?,
                base_offset: number()? as i64,
            },
            "cutting" => Event::DeleteRecordsRequested {
                partition: number()?,
                offset: number()? as i64,
            },
            "cut" => Event::RecordsDeleted {
                partition: number()?,
                log_start: number()? as i64,
            },
            "created" => Event::Created(number()?),
            "deleting" => Event::DeleteRequested(number()?),
            "deleted" => Event::Deleted(number()?),
            _ => return None,
        })
    }
}

/// Prints an event with a single write, so that a kill cannot leave a partial line.
pub fn report_on_stdout(event: Event) {
    let line = format!("{event}\n");
    let mut out = std::io::stdout().lock();
    out.write_all(line.as_bytes()).expect("write to the parent");
    out.flush().expect("write to the parent");
}

/// Runs the workload until `stop` is set. In a child process that never happens, because it is
/// killed. `next` holds each producer's first unacknowledged batch.
pub fn run(
    dir: &Path,
    round: u64,
    next: &[u64],
    stop: &AtomicBool,
    report: &(dyn Fn(Event) + Sync),
) {
    let engine = Engine::open(&plan::options(dir), &plan::config_of).expect("the engine opens");
    let missing: Vec<_> = plan::PARTITIONS
        .map(RaftGroupId)
        .filter(|id| engine.partition(*id).is_none())
        .map(|id| (id, plan::config_of(id)))
        .collect();
    engine.create(&missing).expect("partitions are created");
    let handles: Vec<PartitionHandle> = plan::PARTITIONS
        .map(|id| {
            engine
                .partition(RaftGroupId(id))
                .expect("the partition exists")
        })
        .collect();
    for handle in &handles {
        wait_until("a leader", || handle.positions().role == Role::Leader);
    }
    std::thread::scope(|scope| {
        scope.spawn(|| churn_topics(&engine, round, stop, report));
        scope.spawn(|| delete_records(&handles[..4], round, stop, report));
        produce(&handles, next, stop, report);
    });
}

fn produce(
    handles: &[PartitionHandle],
    next: &[u64],
    stop: &AtomicBool,
    report: &(dyn Fn(Event) + Sync),
) {
    let (sender, responses) = channel();
    let mut next = next.to_vec();
    let mut in_flight = vec![0; PRODUCERS.len()];
    while !stop.load(Ordering::Relaxed) {
        for (producer, plan) in PRODUCERS.iter().enumerate() {
            while in_flight[producer] < MAX_IN_FLIGHT {
                let batch = next[producer];
                let sender = sender.clone();
                let handle = &handles[plan.partition as usize - 1];
                let bytes = plan::batch(producer, batch);
                handle.append_with_callback(bytes, 1_000_000, ACKS_ALL, move |response| {
                    let _ = sender.send((producer, batch, response));
                });
                next[producer] += 1;
                in_flight[producer] += 1;
            }
        }
        let (producer, batch, response) = responses.recv().expect("every append gets a response");
        let appended =
            response.unwrap_or_else(|e| panic!("producer {producer} batch {batch}: {e}"));
        in_flight[producer] -= 1;
        report(Event::Appended {
            partition: PRODUCERS[producer].partition,
            producer,
            batch,
            base_offset: appended.base_offset.0,
        });
    }
    let left: u64 = in_flight.iter().sum();
    for (producer, batch, response) in responses.iter().take(left as usize) {
        let appended =
            response.unwrap_or_else(|e| panic!("producer {producer} batch {batch}: {e}"));
        report(Event::Appended {
            partition: PRODUCERS[producer].partition,
            producer,
            batch,
            base_offset: appended.base_offset.0,
        });
    }
}

/// Issues DeleteRecords, so that the log start offset advances and runs expire.
fn delete_records(
    handles: &[PartitionHandle],
    round: u64,
    stop: &AtomicBool,
    report: &(dyn Fn(Event) + Sync),
) {
    let mut rng = SmallRng::seed_from_u64(round);
    let runtime = runtime();
    while !stop.load(Ordering::Relaxed) {
        let handle = &handles[rng.random_range(0..handles.len())];
        let positions = handle.positions();
        let offset = positions.high_watermark.0 - rng.random_range(0..100);
        if offset > positions.log_start.0 {
            let partition = handle.group().0;
            report(Event::DeleteRecordsRequested { partition, offset });
            let moved = runtime.block_on(handle.delete_records(Some(Offset(offset))));
            report(Event::RecordsDeleted {
                partition,
                log_start: moved.expect("records can be deleted").0,
            });
        }
        std::thread::sleep(std::time::Duration::from_millis(rng.random_range(1..20)));
    }
}

/// Creates topics, writes to them, and deletes about half of them. Also deletes topics left by
/// earlier rounds.
fn churn_topics(engine: &Engine, round: u64, stop: &AtomicBool, report: &(dyn Fn(Event) + Sync)) {
    let mut rng = SmallRng::seed_from_u64(!round);
    let runtime = runtime();
    let old: Vec<RaftGroupId> = engine
        .partitions()
        .iter()
        .map(PartitionHandle::group)
        .collect();
    let mut old = old.into_iter().filter(|id| id.0 >= FIRST_SHORT_LIVED);
    let delete = |id: RaftGroupId| {
        report(Event::DeleteRequested(id.0));
        engine.delete(id).expect("a topic is deleted");
        report(Event::Deleted(id.0));
    };
    for n in 0.. {
        if stop.load(Ordering::Relaxed) {
            return;
        }
        let id = RaftGroupId(FIRST_SHORT_LIVED * (round + 1) + n);
        let created = engine.create(&[(id, plan::config_of(id))]);
        let handle = created.expect("a topic is created").remove(0);
        report(Event::Created(id.0));
        wait_until("a leader", || handle.positions().role == Role::Leader);
        for _ in 0..rng.random_range(0..4) {
            // The batch number includes the topic's ID, so no other topic uses it.
            let batch = id.0 << 4 | rng.random_range(0..16);
            let appended = runtime
                .block_on(handle.append(
                    plan::batch(SHORT_LIVED_PRODUCER, batch),
                    1_000_000,
                    ACKS_ALL,
                ))
                .expect("a new topic accepts records");
            report(Event::Appended {
                partition: id.0,
                producer: SHORT_LIVED_PRODUCER,
                batch,
                base_offset: appended.base_offset.0,
            });
        }
        if rng.random_bool(0.6) {
            delete(id);
        }
        old.next().into_iter().for_each(delete);
        std::thread::sleep(std::time::Duration::from_millis(rng.random_range(10..60)));
    }
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread()
        .build()
        .expect("a runtime")
}
