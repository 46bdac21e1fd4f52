//! One broker breaks for good, at a moment when the cluster has not recovered from the earlier
//! faults. As in TigerBeetle's simulation, no later fault can then hide that the majority is stuck.

use super::probe::Probe;
use super::settled::agreed_partitions;
use super::{ReportedPartition, ask_broker};
use crate::clients::{client_of, eventually};
use crate::faults::{Fault, FaultKind};
use crate::plan::{BrokerId, IDLE_TOPIC, PAIRS_TOPIC};
use crate::run::World;
use futures_util::future::{Either, select};
use millrace_client::admin::{AlterConfig, BrokerState, ConfigResource};
use millrace_client::{Client, Error, TopicPartition};
use rand::seq::IndexedRandom as _;
use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;
use tokio::time::sleep;

/// The faults of an outage, each with the time until the majority must work. Those are the delays
/// in `docs/design/overload.md`, plus the time to recover from the earlier faults.
const OUTAGES: [(FaultKind, Duration); 6] = [
    (FaultKind::Kill, Duration::from_secs(20)),
    (FaultKind::PowerCut, Duration::from_secs(20)),
    (FaultKind::Shutdown, Duration::from_secs(20)),
    (FaultKind::Pause, Duration::from_secs(20)),
    (FaultKind::Isolation, Duration::from_secs(20)),
    (FaultKind::NoNewConnections, Duration::from_secs(50)),
];

/// How long an administrative request may need, with its retries.
const REQUEST_LIMIT: Duration = Duration::from_secs(20);

/// How long an acknowledged setting may take to apply.
const SETTING_LIMIT: Duration = Duration::from_secs(2);

const MIN_ISR: &str = "min.insync.replicas";
const MIN_ISR_TOPICS: [&str; 3] = [IDLE_TOPIC, "__consumer_offsets", "__transaction_state"];

struct Outage {
    world: &'static World,
    broken: BrokerId,
    survivors: Vec<BrokerId>,
}

pub async fn check_majority_carries_on(world: &'static World) {
    // A broker that has lost data may not be a voter again yet, so no other broker may break.
    let any_broker = rand::random_range(world.plan.brokers());
    let broken = world.broker_with_lost_data.get().unwrap_or(any_broker);
    let outage = Outage {
        world,
        broken,
        survivors: world.plan.brokers().filter(|id| *id != broken).collect(),
    };

    let (kind, limit) = *OUTAGES.choose(&mut rand::rng()).expect("there are outages");
    let fault = Fault::inject(world, kind, broken).await;

    let goal = format!("the cluster works without broker {broken} ({kind:?})");
    eventually(&goal, limit, async || {
        outage.check_metadata().await?;
        outage.write(world.plan.partitions()).await
    })
    .await;

    if rand::random() {
        outage.check_settings_apply().await;
    }
    if rand::random_bool(0.3) {
        outage.check_blocked_reassignment().await;
    }

    fault.heal();
}

impl Outage {
    fn random_survivor(&self) -> BrokerId {
        *self.survivors.choose(&mut rand::rng()).expect("survivors")
    }

    /// Checks that the survivors agree, and that they have noticed the outage.
    async fn check_metadata(&self) -> Result<(), String> {
        let has_noticed = |state: &ReportedPartition| {
            let is_listed = state.replicas.contains(&self.broken);
            state.leader != Some(self.broken) && state.offline.contains(&self.broken) == is_listed
        };

        // A partition without a majority has no leader that could correct a survivor's view.
        let has_majority = |partition: &TopicPartition| &*partition.topic != PAIRS_TOPIC;
        let partitions = agreed_partitions(self.survivors.clone(), has_majority).await?;
        match partitions.iter().find(|(_, state)| !has_noticed(state)) {
            Some((partition, state)) => Err(format!("{partition} is {state:?}")),
            None => Ok(()),
        }
    }

    /// Writes to those of the partitions that have a majority, and to both kinds of coordinator.
    async fn write(&self, mut partitions: Vec<TopicPartition>) -> Result<(), String> {
        partitions.retain(|partition| &*partition.topic != PAIRS_TOPIC);
        let probe = Probe {
            world: self.world,
            brokers: self.survivors.clone(),
        };
        probe.write(partitions).await
    }

    /// Blocks writes with a setting that needs the broken broker, and then lowers it, as the
    /// engineer on call would. The writes must resume.
    async fn check_settings_apply(&self) {
        let partitions = self.world.plan.partitions_of(IDLE_TOPIC);
        let write = async || self.write(partitions.clone()).await;

        self.set_min_isr("3").await;
        sleep(Duration::from_millis(500)).await;

        // Writes that are waiting must end too, although no new request reaches their broker.
        let lower_later = async {
            sleep(Duration::from_millis(500)).await;
            self.set_min_isr("2").await;
            sleep(SETTING_LIMIT).await;
        };
        let lowered = pin!(lower_later);
        match select(pin!(write()), lowered).await {
            Either::Left((_, lowered)) => lowered.await,
            Either::Right(_) => fail!("a write still waits although min.insync.replicas is lower"),
        }

        eventually("writes resume", REQUEST_LIMIT, write).await;
    }

    async fn set_min_isr(&self, value: &str) {
        let change = [AlterConfig::Set(MIN_ISR.to_owned(), value.to_owned())];
        for topic in MIN_ISR_TOPICS.map(ConfigResource::topic) {
            let alter = async || self.client().alter_configs(&topic, &change, false).await;
            eventually("a setting is changed", REQUEST_LIMIT, alter).await;
        }
    }

    /// Asks for replicas of which only half are up. The reassignment must wait and say why, and the
    /// partition must accept writes meanwhile.
    async fn check_blocked_reassignment(&self) {
        let partition = TopicPartition::new(IDLE_TOPIC, 0);
        let describe = async || ask_broker(self.random_survivor()).await;
        let reported = eventually("a survivor responds", REQUEST_LIMIT, describe).await;
        let mut original = reported[&partition].replicas.clone();
        original.truncate(3);

        // A broker that is being drained accepts no new replicas.
        let all = Vec::from_iter(self.world.plan.brokers());
        eventually("no broker is drained", REQUEST_LIMIT, async || {
            self.client()
                .alter_broker_states(&all, BrokerState::Active, false)
                .await
        })
        .await;

        let survivor = original.iter().find(|id| **id != self.broken);
        let survivor = *survivor.expect("only one broker is broken");
        let target = vec![survivor, self.broken];

        eventually(
            "the blocked reassignment is reported",
            REQUEST_LIMIT,
            async || {
                // The administrator's last request may still cancel the reassignment.
                self.reassign(&partition, target.clone()).await;

                let balancer = self.client().describe_balancer(false).await;
                let blocked = balancer
                    .map_err(|error| error.to_string())?
                    .blocked_reassignments;
                if !blocked
                    .iter()
                    .any(|text| text.contains(&partition.to_string()))
                {
                    return Err(format!("the blocked reassignments are {blocked:?}"));
                }
                self.write(vec![partition.clone()]).await
            },
        )
        .await;

        self.reassign(&partition, original).await;
    }

    async fn reassign(&self, partition: &TopicPartition, replicas: Vec<BrokerId>) {
        tracing::info!(%partition, ?replicas, "reassigning");
        let targets = BTreeMap::from([(partition.clone(), Some(replicas))]);

        eventually("a reassignment is accepted", REQUEST_LIMIT, async || {
            let results = self.client().alter_reassignments(&targets, true).await?;
            results.into_values().collect::<Result<(), Error>>()
        })
        .await;
    }

    /// Returns a client that sends its requests to a survivor.
    fn client(&self) -> Client {
        client_of(self.random_survivor())
    }
}
