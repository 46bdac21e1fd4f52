//! The faults, and the schedule on which they begin and end.
//!
//! Faults overlap, so a majority is often down. When two of them affect the same broker or link,
//! the one that ends first may heal both.
//!
//! Half of the faults strike a broker just after it has logged an event, because bugs hide in the
//! few milliseconds between two steps, which a random time seldom hits.

use crate::checks::warnings;
use crate::clients::{CLIENT_HOST, random_duration};
use crate::cluster::{MIN_FREE_BYTES, host_of};
use crate::os::{self, Host, LinkFault};
use crate::plan::BrokerId;
use crate::run::World;
use crate::volume::Hang;
use crate::{bucket, output};
use rand::seq::{IndexedRandom as _, IteratorRandom as _};
use std::time::Duration;
use tokio::task::{JoinHandle, JoinSet, spawn_local};
use tokio::time::{sleep, timeout};

/// Short faults end before the other brokers have noticed them, and long ones after.
const MAX_DURATIONS_MS: [u64; 3] = [100, 2_000, 10_000];

/// A fault that leaves a broker half working takes longer to notice.
const MAX_PARTIAL_FAULT_MS: u64 = 30_000;

/// The most that a clock is wrong in a data center whose time service works.
const MAX_CLOCK_STEP_MS: i64 = 2_000;
const YEAR_MS: i64 = 365 * 24 * 60 * 60 * 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum FaultKind {
    /// The broker is killed, and its host closes its connections
    Kill,
    /// The broker's host goes silent, and loses unsynced writes
    PowerCut,
    /// All hosts lose their power at once
    Blackout,
    /// The broker shuts down gracefully
    Shutdown,
    /// The broker's process is stopped and continued
    Pause,
    /// The broker returns with empty volumes; only one broker in a run does
    LostDisk,
    /// The syncs of a volume's shared log fail until its host is restarted
    FailingDisk,
    /// No packets pass between the broker and the other brokers
    Isolation,
    /// No packets pass between the broker and one other broker
    CutLink,
    /// No packets pass between the broker and the clients
    UnreachableForClients,
    /// The packets between the broker and one other broker are delayed
    SlowLink,
    /// Some connections of the broker are reset
    Resets,
    /// One connection of the broker delivers nothing for up to ten seconds
    StalledConnection,
    /// One connection to each other broker is reset, and the broker cannot open new ones
    NoNewConnections,
    /// The broker's wall clock steps by up to two seconds
    ClockStep,
    /// The broker cannot reach the bucket, or reaches it slowly
    BucketOutage,
    /// A volume fills up
    FullDisk,
    /// A byte of a sealed run changes, or its file is cut or removed
    DamagedBlock,
    /// Each sync and each read of records takes 200 ms to a second
    SlowDisk,
    /// No operation of a volume returns
    HungDisk,
    /// No read of a volume returns, but its writes work
    HungReads,
    /// The broker's process is stopped for 90% of each second
    Starved,
    /// The broker's process is stopped for 3 s of every 15
    RepeatedPauses,
    /// A bit of the shared log flips, on at most one broker in a run (off by default)
    DamagedLog,
    /// Packets pass between the broker and the others in only one direction
    OneWayLinks,
    /// The broker's wall clock is wrong by a year; only one broker in a run has this
    WrongClock,
}

impl FaultKind {
    /// Returns false for the faults that the brokers are known to handle badly.
    pub fn is_on_by_default(self) -> bool {
        self != FaultKind::DamagedLog
    }

    /// Returns true for the faults that leave a broker half working.
    pub fn is_partial(self) -> bool {
        use FaultKind::*;
        matches!(
            self,
            SlowDisk | HungDisk | HungReads | Starved | RepeatedPauses | OneWayLinks | WrongClock
        )
    }

    /// Returns true for the faults that destroy a broker's copy of records.
    pub fn loses_data(self) -> bool {
        use FaultKind::*;
        matches!(self, LostDisk | DamagedBlock | DamagedLog)
    }
}

/// One fault of one broker.
pub struct Fault {
    world: &'static World,
    pub kind: FaultKind,
    pub broker: BrokerId,
    /// The index of the affected log directory.
    volume: usize,
    /// The links that the fault has changed, each from one host to another.
    links: Vec<(Host, Host)>,
    /// The task that stops and continues the broker's process in turn.
    pauses: Option<JoinHandle<()>>,
}

impl Fault {
    pub async fn inject(world: &'static World, kind: FaultKind, broker: BrokerId) -> Fault {
        let mut fault = Fault {
            world,
            kind,
            broker,
            volume: rand::random_range(..world.plan.log_dir_count),
            links: Vec::new(),
            pauses: None,
        };

        tracing::info!(?kind, broker, volume = fault.volume, "fault begins");
        warnings::expect_for(kind, broker);
        fault.break_machine().await;
        fault.break_network();
        fault.pauses = match kind {
            FaultKind::Starved => Some(fault.pause_repeatedly(900, 100)),
            FaultKind::RepeatedPauses => Some(fault.pause_repeatedly(3_000, 12_000)),
            _ => None,
        };
        fault
    }

    fn pause_repeatedly(&self, paused_ms: u64, running_ms: u64) -> JoinHandle<()> {
        let cluster = &self.world.cluster;
        let broker = self.broker;
        spawn_local(async move {
            loop {
                cluster.set_paused(broker, true);
                sleep(Duration::from_millis(paused_ms)).await;
                cluster.set_paused(broker, false);
                sleep(Duration::from_millis(running_ms)).await;
            }
        })
    }

    async fn break_machine(&self) {
        let cluster = &self.world.cluster;
        let broker = self.broker;
        let volume = cluster.volume(broker, self.volume);
        let set_clock = |offset_ms| {
            tracing::info!(offset_ms, "clock steps");
            os::set_clock_offset(host_of(broker), offset_ms);
        };

        match self.kind {
            FaultKind::Kill => cluster.kill(broker),
            FaultKind::PowerCut => cluster.cut_power(broker),
            FaultKind::Blackout => (self.world.plan.brokers()).for_each(|id| cluster.cut_power(id)),
            FaultKind::Shutdown => cluster.stop(broker).await,
            FaultKind::Pause => cluster.set_paused(broker, true),
            FaultKind::LostDisk => cluster.replace_volumes(broker),
            FaultKind::FailingDisk => volume.fail_syncs(),
            FaultKind::FullDisk => {
                // Either another process fills the volume, or it leaves the last bytes to the
                // broker.
                let free_bytes = if rand::random() {
                    rand::random_range(..MIN_FREE_BYTES)
                } else {
                    MIN_FREE_BYTES + rand::random_range(0..100 << 10)
                };
                volume.fill(Some(free_bytes));
            }
            FaultKind::SlowDisk => {
                volume.set_extra_delay(Duration::from_millis(rand::random_range(200..1_000)));
            }
            FaultKind::HungDisk => volume.set_hang(Some(Hang::Everything)),
            FaultKind::HungReads => volume.set_hang(Some(Hang::Reads)),
            FaultKind::DamagedBlock => {
                let mut runs = cluster.stored_runs(broker);
                runs.retain(|run| !run.is_damaged());
                if let Some(run) = runs.choose(&mut rand::rng()) {
                    run.damage();
                }
            }
            FaultKind::DamagedLog => volume.damage_log(),
            FaultKind::ClockStep => {
                set_clock(rand::random_range(-MAX_CLOCK_STEP_MS..=MAX_CLOCK_STEP_MS));
            }
            FaultKind::WrongClock => set_clock(if rand::random() { YEAR_MS } else { -YEAR_MS }),
            _ => {}
        }
    }

    fn break_network(&mut self) {
        let me = host_of(self.broker);
        let others = self.world.plan.brokers().filter(|id| *id != self.broker);
        let peers = Vec::from_iter(others.map(host_of));
        let one_peer = *peers.choose(&mut rand::rng()).expect("there are peers");
        let slow = LinkFault::Slow(random_duration(500));

        match self.kind {
            FaultKind::Isolation => self.break_both_ways(&peers, LinkFault::Cut),
            FaultKind::CutLink => self.break_both_ways(&[one_peer], LinkFault::Cut),
            FaultKind::UnreachableForClients => {
                self.break_both_ways(&[CLIENT_HOST], LinkFault::Cut)
            }
            FaultKind::SlowLink => self.break_both_ways(&[one_peer], slow),
            FaultKind::BucketOutage => {
                let fault = if rand::random() { LinkFault::Cut } else { slow };
                self.break_both_ways(&[bucket::HOST], fault);
            }
            FaultKind::OneWayLinks => {
                let is_outbound = rand::random();
                for peer in peers {
                    let (from, to) = if is_outbound { (me, peer) } else { (peer, me) };
                    self.break_link(from, to, LinkFault::Cut);
                }
            }
            FaultKind::Resets => {
                for other in peers.into_iter().chain([CLIENT_HOST]) {
                    let (from, to) = if rand::random() {
                        (me, other)
                    } else {
                        (other, me)
                    };
                    os::reset_one_connection(from, to);
                }
            }
            FaultKind::StalledConnection => os::stall_one_connection(me, random_duration(10_000)),
            FaultKind::NoNewConnections => {
                let choices = [LinkFault::RefusesConnections, LinkFault::DropsConnections];
                let fault = *choices.choose(&mut rand::rng()).expect("there are choices");
                for peer in peers {
                    self.break_link(me, peer, fault);
                    os::reset_one_connection(me, peer);
                }
            }
            _ => {}
        }
    }

    fn break_both_ways(&mut self, others: &[Host], fault: LinkFault) {
        let me = host_of(self.broker);
        for other in others {
            self.break_link(me, *other, fault);
            self.break_link(*other, me, fault);
        }
    }

    fn break_link(&mut self, from: Host, to: Host, fault: LinkFault) {
        tracing::info!(%from, %to, ?fault, "link changes");
        os::set_link_fault(from, to, Some(fault));
        self.links.push((from, to));
    }

    pub fn heal(self) {
        tracing::info!(kind = ?self.kind, broker = self.broker, "fault ends");
        for (from, to) in self.links {
            os::set_link_fault(from, to, None);
        }

        let cluster = &self.world.cluster;
        let broker = self.broker;
        match self.kind {
            FaultKind::Kill | FaultKind::PowerCut | FaultKind::Shutdown | FaultKind::LostDisk => {
                cluster.start(broker);
            }
            FaultKind::Blackout => self.world.plan.brokers().for_each(|id| cluster.start(id)),
            FaultKind::Pause | FaultKind::Starved | FaultKind::RepeatedPauses => {
                self.pauses.iter().for_each(JoinHandle::abort);
                cluster.set_paused(broker, false);
            }
            FaultKind::HungDisk | FaultKind::HungReads => {
                cluster.volume(broker, self.volume).set_hang(None);
            }
            FaultKind::FailingDisk => {
                cluster.cut_power(broker);
                cluster.start(broker);
            }
            FaultKind::FullDisk => cluster.volume(broker, self.volume).fill(None),
            FaultKind::SlowDisk => {
                (cluster.volume(broker, self.volume)).set_extra_delay(Duration::ZERO)
            }
            FaultKind::ClockStep | FaultKind::WrongClock => {
                os::set_clock_offset(host_of(broker), 0)
            }
            _ => {}
        }
    }
}

/// Injects random faults for `period`, and returns once all of them have ended.
pub async fn inject_for(
    world: &'static World,
    kinds: &[FaultKind],
    period: Duration,
    max_interval: Duration,
) {
    let plan = world.plan;
    let end = os::now() + period;
    let mut active = JoinSet::new();

    loop {
        sleep(max_interval.mul_f64(rand::random())).await;
        if os::now() >= end {
            break;
        }
        let Some(&kind) = kinds.choose(&mut rand::rng()) else {
            continue;
        };

        let mut broker = plan.brokers().choose(&mut rand::rng()).expect("brokers");
        if rand::random()
            && let Ok(active_broker) = timeout(max_interval, output::next_active_broker()).await
        {
            broker = active_broker;
            sleep(plan.max_sync_time.mul_f64(rand::random())).await;
        }

        if kind.loses_data() {
            broker = world.choose_broker_to_lose_data(broker);
        }

        if kind == FaultKind::WrongClock {
            broker = plan.broker_with_wrong_clock();
        }

        let max_ms = if kind.is_partial() && rand::random_bool(0.3) {
            &MAX_PARTIAL_FAULT_MS
        } else {
            MAX_DURATIONS_MS
                .choose(&mut rand::rng())
                .expect("durations")
        };
        active.spawn_local(async move {
            let fault = Fault::inject(world, kind, broker).await;
            sleep(random_duration(*max_ms)).await;
            fault.heal();
        });
    }
    active.join_all().await;
}
