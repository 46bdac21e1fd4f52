//! A consumer group with the protocol of KIP-848, whose members only send heartbeats. No partition
//! may have two owners, and in the end each must have one.

use super::think;
use crate::clients::{
    CoordinatorKind, RECOVERY_LIMIT, connect_to_coordinator, eventually, random_duration, text,
};
use crate::os;
use crate::plan::MAIN_TOPIC;
use crate::run::World;
use millrace_client::Error;
use millrace_client::address::Address;
use millrace_client::connection::Connection;
use millrace_wire::messages::consumer_group_heartbeat_request::TopicPartitions;
use millrace_wire::messages::{ConsumerGroupHeartbeatRequest, GroupId, TopicName};
use millrace_wire::{ErrorCode, uuid};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::sleep;

const GROUP: &str = "consumer";
const MAX_MEMBER_LIFETIME_MS: u64 = 30_000;

/// The brokers' settings for this kind of group.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
const SESSION_TIMEOUT: Duration = Duration::from_secs(6);

const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;

/// The claim of a member to a partition.
struct Lease {
    member: String,
    /// As on Kafka, a deposed coordinator may confirm a heartbeat after its successor has removed
    /// the member, so only the leases of one coordinator exclude each other.
    coordinator: Address,
    /// The coordinator cannot have removed the member before this time.
    expires_at: Duration,
}

/// The leases by the index of their partition.
type Leases = RefCell<BTreeMap<i32, Lease>>;

pub async fn run(world: &World) {
    let leases = Leases::default();
    tokio::select! {
        () = run_members(world, &leases) => {}
        () = run_members(world, &leases) => {}
        () = wait_until_assigned(world, &leases) => {}
    }
}

async fn wait_until_assigned(world: &World, leases: &Leases) {
    world.writes_finished.cancelled().await;
    let partition_count = world.plan.partitions_of(MAIN_TOPIC).len();

    eventually(
        "the consumer group has settled",
        RECOVERY_LIMIT,
        async || {
            let leases = leases.borrow();
            let valid = leases.values().filter(|lease| lease.expires_at > os::now());
            match valid.count() {
                count if count == partition_count => Ok(()),
                count => Err(format!(
                    "{count} of {partition_count} partitions have an owner"
                )),
            }
        },
    )
    .await;
}

/// Runs one member after the other. Each leaves the group or vanishes.
async fn run_members(world: &World, leases: &Leases) {
    loop {
        let mut member = Member {
            id: uuid::to_text(uuid::random()),
            epoch: JOIN_EPOCH,
            owned: Vec::new(),
            coordinator: None,
            leases,
        };

        let end = os::now() + random_duration(MAX_MEMBER_LIFETIME_MS);
        while os::now() < end {
            if let Err(error) = member.heartbeat(world).await {
                member.handle_error(&error);
            }
            sleep(HEARTBEAT_INTERVAL).await;
        }

        member.release_partitions();
        if rand::random() {
            member.epoch = LEAVE_EPOCH;
            let _ = member.heartbeat(world).await;
        }
        think(1_000).await;
    }
}

struct Member<'a> {
    id: String,
    epoch: i32,
    owned: Vec<TopicPartitions>,
    coordinator: Option<Connection>,
    leases: &'a Leases,
}

impl Member<'_> {
    async fn heartbeat(&mut self, world: &World) -> Result<(), Error> {
        let broker = rand::random_range(world.plan.brokers());
        let coordinator = match self.coordinator.take() {
            Some(coordinator) => coordinator,
            None => connect_to_coordinator(broker, CoordinatorKind::Group, GROUP).await?,
        };

        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text(GROUP)))
            .with_member_id(text(&self.id))
            .with_member_epoch(self.epoch)
            .with_rebalance_timeout_ms(60_000)
            .with_subscribed_topic_names(Some(vec![TopicName(text(MAIN_TOPIC))]))
            .with_topic_partitions(Some(self.owned.clone()));
        let sent_at = os::now();
        let response = coordinator.send(&request).await?;
        Error::check(response.error_code, None)?;

        self.check_leases(coordinator.address());
        self.epoch = response.member_epoch;
        if let Some(assignment) = response.assignment {
            self.release_partitions();
            for assigned in assignment.topic_partitions {
                let owned = TopicPartitions::default()
                    .with_topic_id(assigned.topic_id)
                    .with_partitions(assigned.partitions);
                self.owned.push(owned);
            }
        }
        self.renew_leases(coordinator.address(), sent_at + SESSION_TIMEOUT);
        self.coordinator = Some(coordinator);
        Ok(())
    }

    /// A successful heartbeat proves that this member was never removed, so the coordinator must
    /// not have given its partitions to another member.
    fn check_leases(&self, coordinator: &Address) {
        let leases = self.leases.borrow();
        for partition in self.owned_partitions() {
            if let Some(lease) = leases.get(&partition)
                && lease.coordinator == *coordinator
            {
                check!(
                    lease.member == self.id,
                    "the members {} and {} both own partition {partition}",
                    lease.member,
                    self.id
                );
            }
        }
    }

    fn renew_leases(&self, coordinator: &Address, expires_at: Duration) {
        for partition in self.owned_partitions() {
            let lease = Lease {
                member: self.id.clone(),
                coordinator: coordinator.clone(),
                expires_at,
            };
            self.leases.borrow_mut().insert(partition, lease);
        }
    }

    fn owned_partitions(&self) -> impl Iterator<Item = i32> {
        self.owned
            .iter()
            .flat_map(|topic| topic.partitions.iter().copied())
    }

    /// A fenced member joins again under a new ID, so that a delayed request of its old
    /// membership cannot end the new one.
    fn handle_error(&mut self, error: &Error) {
        if let Some(ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId) = error.code() {
            self.release_partitions();
            self.epoch = JOIN_EPOCH;
        }
        if self.epoch == JOIN_EPOCH {
            self.id = uuid::to_text(uuid::random());
        }
    }

    fn release_partitions(&mut self) {
        self.owned.clear();
        self.leases
            .borrow_mut()
            .retain(|_, lease| lease.member != self.id);
    }
}
