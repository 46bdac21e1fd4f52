//! One broker of a healthy cluster gets sick, and stays so. Its leaderships must move away and stay
//! away, a health check must name it, and both must end after the repair.

use super::probe::Probe;
use super::{ask_broker, settled};
use crate::clients::{client_of, eventually};
use crate::faults::{Fault, FaultKind};
use crate::plan::{BrokerId, PAIRS_TOPIC};
use crate::run::World;
use millrace_client::admin::ElectionType;
use millrace_client::health::{BrokerStatus, Health, HealthProbe};
use millrace_client::{Client, TopicSelection};
use millrace_wire::condition_tag::{Condition, DemotedBy};
use rand::seq::IteratorRandom as _;
use std::time::Duration;
use tokio::time::sleep;

/// How long clients may be affected.
const ESCAPE_LIMIT: Duration = Duration::from_secs(30);

/// For how long the leaderships are watched afterwards.
const WATCH_SECONDS: u32 = 20;

/// A broker compares itself with the others only once their earlier stalls are this old.
const STALL_MEMORY: Duration = Duration::from_secs(120);

/// The longest probation that the relapses of one run can add up to, and some more.
const PROMOTION_LIMIT: Duration = Duration::from_secs(300);

struct SickBroker {
    world: &'static World,
    broker: BrokerId,
    others: Vec<BrokerId>,
}

pub async fn check_clients_get_away(world: &'static World, kind: FaultKind) {
    let plan = world.plan;
    let client = world.new_client();
    wait_until_healthy(&client).await;
    if kind == FaultKind::RepeatedPauses {
        sleep(STALL_MEMORY).await;
    }

    // Only a broker that leads has clients to lose.
    let partitions = settled::wait_until_settled(world).await;
    let leaders = partitions.values().filter_map(|state| state.leader);
    let mut broker = leaders.choose(&mut rand::rng()).expect("there are leaders");
    if kind == FaultKind::WrongClock {
        broker = plan.broker_with_wrong_clock();
    }
    let sick = SickBroker {
        world,
        broker,
        others: plan.brokers().filter(|id| *id != broker).collect(),
    };

    let fault = Fault::inject(world, kind, broker).await;
    match kind {
        FaultKind::WrongClock => sick.wait_until_named().await,
        // These affect only one volume, and show only once that is used.
        FaultKind::HungReads => sleep(ESCAPE_LIMIT).await,
        FaultKind::SlowDisk | FaultKind::HungDisk if plan.log_dir_count > 1 => {
            sleep(ESCAPE_LIMIT).await;
        }
        FaultKind::RepeatedPauses => {
            // One pause is no symptom, so leaderships may return until the second has ended.
            sleep(Duration::from_secs(19)).await;
            sick.check_leaderships_leave().await;
        }
        _ => sick.check_leaderships_leave().await,
    }
    sick.check_others_are_not_demoted().await;

    fault.heal();
    wait_until_healthy(&client).await;
}

impl SickBroker {
    async fn wait_until_named(&self) {
        let is_named = async || {
            let asked = rand::random_range(self.world.plan.brokers());
            let health = probe(&client_of(asked)).await?;
            let status = health.brokers.get(&self.broker).map(|(_, status)| status);
            let is_named = health.condition(self.broker).is_sick()
                || status.is_some_and(|status| *status == BrokerStatus::Isolated);
            is_named.ok_or_else(|| format!("{health:?}"))
        };
        eventually("the sick broker is named", ESCAPE_LIMIT, is_named).await;
    }

    async fn check_leaderships_leave(&self) {
        let probe = Probe {
            world: self.world,
            brokers: self.others.clone(),
        };
        let mut partitions = self.world.plan.partitions();
        partitions.retain(|partition| &*partition.topic != PAIRS_TOPIC);

        let is_named = self.wait_until_named();
        let has_left = eventually("the sick broker leads nothing", ESCAPE_LIMIT, async || {
            self.check_leads_nothing().await?;
            probe.write(partitions.clone()).await
        });
        tokio::join!(is_named, has_left);
        eventually(
            "its leaderships have left",
            Duration::from_secs(5),
            async || self.check_leads_nothing().await,
        )
        .await;

        // Not even an administrator's preferred election may bring them back.
        let client = client_of(self.others[0]);
        for _ in 0..WATCH_SECONDS {
            let _ = client.elect_leaders(ElectionType::Preferred, None).await;
            sleep(Duration::from_secs(1)).await;
            if let Err(error) = self.check_leads_nothing().await {
                fail!("a leadership has returned to the sick broker: {error}");
            }
        }
    }

    async fn check_leads_nothing(&self) -> Result<(), String> {
        let partitions = ask_broker(self.others[0]).await?;
        let led = partitions.iter().find(|(partition, state)| {
            state.leader == Some(self.broker) && &*partition.topic != PAIRS_TOPIC
        });
        match led {
            Some((partition, state)) => Err(format!("{partition} is {state:?}")),
            None => Ok(()),
        }
    }

    async fn check_others_are_not_demoted(&self) {
        let client = client_of(self.others[0]);
        let health = eventually("a healthy broker responds", ESCAPE_LIMIT, async || {
            probe(&client).await
        })
        .await;
        for other in &self.others {
            let is_demoted = health.condition(*other).is_demoted_by(DemotedBy::Itself);
            check!(!is_demoted, "the healthy broker {other} has demoted itself");
        }
    }
}

pub async fn wait_until_healthy(client: &Client) {
    eventually(
        "no broker is sick or demoted",
        PROMOTION_LIMIT,
        async || {
            let health = probe(client).await?;
            let is_well = |condition: &Condition| *condition == Condition::default();
            if health.problems().is_empty() && health.conditions.values().all(is_well) {
                return Ok(());
            }
            sleep(Duration::from_secs(1)).await;
            Err(format!("{health:?}"))
        },
    )
    .await;
}

async fn probe(client: &Client) -> Result<Health, String> {
    let refreshed = client.refresh(TopicSelection::None, false).await;
    refreshed.map_err(|error| error.to_string())?;
    Ok(HealthProbe::default().check(client).await)
}
