//! One principal cannot fill the coordinators, and an administrator can release what it holds.
//! In each test, bob attacks and alice must not notice.

use super::{connect_as, start};
use crate::harness::{
    Broker, Client, batch_with, error, name, produce_request, text, wait_for_coordinator,
};
use crate::transactions::eventually;
use millrace_limits::Holder;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use millrace_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use millrace_wire::messages::join_group_request::JoinGroupRequestProtocol;
use millrace_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use millrace_wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use millrace_wire::messages::{self as m, GroupId, InitProducerIdResponse, TransactionalId};
use millrace_wire::{BatchSettings, ErrorCode};
use std::time::{Duration, Instant};

const GROUP_RESOURCE: i8 = 32;

struct Tenants {
    broker: Broker,
    admin: Client,
    alice: Client,
    bob: Client,
}

impl Tenants {
    /// Starts a broker whose allowances are small, so that few requests fill them.
    async fn start() -> Tenants {
        Tenants::with_memory(64 << 20).await
    }

    async fn with_memory(bytes: usize) -> Tenants {
        Tenants::with_settings(&[&format!("millrace.memory.bytes={bytes}")]).await
    }

    async fn with_settings(settings: &[&str]) -> Tenants {
        let common = [
            "millrace.principal.allowance.percent=2",
            "transaction.state.log.num.partitions=1",
            "offsets.topic.num.partitions=1",
            "group.initial.rebalance.delay.ms=0",
        ];
        let broker = start(&[&common, settings].concat()).await;
        let mut admin = connect_as(&broker, "admin").await;
        admin.create_topic("t", 1, &[]).await;
        for kind in [
            ResourceType::Topic,
            ResourceType::Group,
            ResourceType::TransactionalId,
        ] {
            admin.allow("*", Operation::All, kind, "*").await;
        }
        Tenants::connect(broker).await
    }

    async fn connect(broker: Broker) -> Tenants {
        let mut admin = connect_as(&broker, "admin").await;
        admin.wait_for_leaders("t").await;
        wait_for_coordinator(&mut admin, "g").await;
        let find = m::FindCoordinatorRequest::default()
            .with_key(text("admin"))
            .with_key_type(1);
        eventually!("the topic", admin.call(3, &find).await.error_code == 0);
        eventually!(
            "a coordinator",
            init(&mut admin, "admin").await.error_code == 0
        );
        Tenants {
            admin,
            alice: connect_as(&broker, "alice").await,
            bob: connect_as(&broker, "bob").await,
            broker,
        }
    }

    /// Sends the request as the administrator, and returns the counts other than connections.
    async fn counts(&mut self, request: m::ReleasePrincipalRequest) -> String {
        let response = self.admin.call(0, &request).await;
        assert_eq!(response.error_code, 0, "{response:?}");
        assert!(response.skipped_group_partitions.is_empty());
        assert!(response.skipped_transaction_partitions.is_empty());
        let stored = response
            .resources
            .iter()
            .filter(|resource| &*resource.name != "connections");
        Vec::from_iter(stored.map(|resource| format!("{}={}", &*resource.name, resource.count)))
            .join(" ")
    }
}

fn release(user: &str) -> m::ReleasePrincipalRequest {
    m::ReleasePrincipalRequest::default().with_principal(text(&format!("User:{user}")))
}

fn long_name(number: usize) -> String {
    format!("{number:0200}")
}

/// Sends requests with new names until one fails, and returns its error.
async fn fill(mut send: impl AsyncFnMut(&str) -> i16) -> ErrorCode {
    for number in 0..1000 {
        match error(send(&long_name(number)).await) {
            ErrorCode::None => {}
            code if number == 0 => panic!("the first request failed with {code}"),
            code => return code,
        }
    }
    panic!("the allowance was not enforced");
}

async fn init(client: &mut Client, id: &str) -> InitProducerIdResponse {
    let request = m::InitProducerIdRequest::default()
        .with_transaction_timeout_ms(600_000)
        .with_transactional_id(Some(TransactionalId(text(id))));
    client.call(5, &request).await
}

/// Begins a transaction with the first partition of each topic.
async fn begin(client: &mut Client, id: &str, topics: &[String]) -> i16 {
    let producer = init(client, id).await;
    let topics = topics.iter().map(|topic| {
        AddPartitionsToTxnTopic::default()
            .with_name(name(topic))
            .with_partitions(vec![0])
    });
    let request = m::AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(TransactionalId(text(id)))
        .with_v3_and_below_producer_id(producer.producer_id)
        .with_v3_and_below_topics(topics.collect());
    client.call(3, &request).await.results_by_topic_v3_and_below[0].results_by_partition[0]
        .partition_error_code
}

async fn write_in_transaction(client: &mut Client, id: &str) {
    let settings = BatchSettings {
        producer_id: init(client, id).await.producer_id.0,
        producer_epoch: 0,
        base_sequence: 0,
        is_transactional: true,
        ..BatchSettings::default()
    };
    let request = produce_request("t", 0, batch_with(settings, &["v"]), -1)
        .with_transactional_id(Some(TransactionalId(text(id))));
    assert_eq!(
        client.call(12, &request).await.responses[0].partition_responses[0].error_code,
        0
    );
}

async fn commit(client: &mut Client, group: &str) -> i16 {
    let offset = OffsetCommitRequestPartition::default()
        .with_committed_metadata(Some(text(&"m".repeat(4000))));
    let topic = OffsetCommitRequestTopic::default()
        .with_name(name("t"))
        .with_partitions(vec![offset]);
    let request = m::OffsetCommitRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_topics(vec![topic]);
    client.call(8, &request).await.topics[0].partitions[0].error_code
}

async fn commit_in_transaction(client: &mut Client, id: &str, group: &str) -> i16 {
    let offset = TxnOffsetCommitRequestPartition::default()
        .with_committed_metadata(Some(text(&"m".repeat(4000))));
    let topic = TxnOffsetCommitRequestTopic::default()
        .with_name(name("t"))
        .with_partitions(vec![offset]);
    let request = m::TxnOffsetCommitRequest::default()
        .with_producer_id(init(client, id).await.producer_id)
        .with_transactional_id(TransactionalId(text(id)))
        .with_group_id(GroupId(text(group)))
        .with_topics(vec![topic]);
    client.call(5, &request).await.topics[0].partitions[0].error_code
}

/// Joins as a static member, so a second call replaces the first member.
async fn join(client: &mut Client, group: &str) -> i16 {
    client.call(5, &join_request(group)).await.error_code
}

fn join_request(group: &str) -> m::JoinGroupRequest {
    m::JoinGroupRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_group_instance_id(Some(text("instance")))
        .with_session_timeout_ms(600_000)
        .with_rebalance_timeout_ms(600_000)
        .with_protocol_type(text("test"))
        .with_protocols(vec![
            JoinGroupRequestProtocol::default().with_name(text("range")),
        ])
}

async fn configure(client: &mut Client, group: &str) {
    let config = AlterableConfig::default()
        .with_name(text("consumer.session.timeout.ms"))
        .with_value(Some(text("50000")));
    let resource = AlterConfigsResource::default()
        .with_resource_type(GROUP_RESOURCE)
        .with_resource_name(text(group))
        .with_configs(vec![config]);
    let request = m::IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    assert_eq!(client.call(1, &request).await.responses[0].error_code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn allowance_of_transactional_ids_holds_across_a_restart_until_it_is_released() {
    let Tenants {
        broker, mut bob, ..
    } = Tenants::start().await;
    assert_eq!(
        fill(async |id| init(&mut bob, id).await.error_code).await,
        ErrorCode::PolicyViolation
    );
    let mut tenants = Tenants::connect(broker.restart().await).await;
    let new_id = long_name(1000);
    assert_eq!(
        error(init(&mut tenants.bob, &new_id).await.error_code),
        ErrorCode::PolicyViolation
    );
    assert_eq!(init(&mut tenants.bob, &long_name(0)).await.error_code, 0);
    write_in_transaction(&mut tenants.alice, &long_name(1001)).await;
    tenants.counts(release("bob")).await;
    write_in_transaction(&mut connect_as(&tenants.broker, "bob").await, &new_id).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn open_transactions_block_only_their_own_principal() {
    let mut tenants = Tenants::start().await;
    let Tenants {
        admin, alice, bob, ..
    } = &mut tenants;
    let topics = Vec::from_iter((0..4).map(long_name));
    for topic in &topics {
        admin.create_topic(topic, 1, &[]).await;
    }
    assert_eq!(
        fill(async |id| begin(bob, id, &topics).await).await,
        ErrorCode::ConcurrentTransactions
    );
    assert_eq!(begin(alice, "alice", &topics).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn record_of_a_large_transaction_needs_room_in_its_principals_allowance() {
    let mut tenants = Tenants::with_memory(512 << 20).await;
    let Tenants {
        broker,
        admin,
        alice,
        bob,
    } = &mut tenants;
    let topics = Vec::from_iter((0..40).map(long_name));
    for topic in &topics {
        admin.create_topic(topic, 1, &[]).await;
    }
    let pool = broker.server.broker.transactions.record_pool();
    let allowance = pool.reserve(&Holder::tenant("User:bob"), usize::MAX).await;
    assert_eq!(
        error(begin(bob, "large", &topics).await),
        ErrorCode::ConcurrentTransactions
    );
    assert_eq!(begin(bob, "small", &topics[..1]).await, 0);
    assert_eq!(begin(alice, "alice", &topics).await, 0);
    drop(allowance);
    assert_eq!(begin(bob, "other", &topics).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_and_members_block_only_their_own_principal() {
    let mut tenants = Tenants::start().await;
    let Tenants { alice, bob, .. } = &mut tenants;
    let first = long_name(0);
    assert_eq!(
        fill(async |group| commit(bob, group).await).await,
        ErrorCode::InvalidCommitOffsetSize
    );
    assert_eq!(commit(bob, &first).await, 0);
    assert_eq!(
        fill(async |id| commit_in_transaction(bob, id, &first).await).await,
        ErrorCode::CoordinatorLoadInProgress
    );
    assert_eq!(
        fill(async |group| join(bob, group).await).await,
        ErrorCode::GroupMaxSizeReached
    );
    assert_eq!(join(bob, &first).await, 0);
    let group = long_name(1000);
    assert_eq!(commit(alice, &group).await, 0);
    assert_eq!(commit_in_transaction(alice, "alice", &group).await, 0);
    assert_eq!(join(alice, &group).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn release_removes_the_state_of_one_principal_only() {
    let mut tenants = Tenants::start().await;
    for (client, user) in [(&mut tenants.bob, "bob"), (&mut tenants.alice, "alice")] {
        write_in_transaction(client, user).await;
        assert_eq!(commit(client, user).await, 0);
        assert_eq!(join(client, user).await, 0);
    }
    assert_eq!(commit(&mut tenants.alice, "shared").await, 0);
    assert_eq!(commit(&mut tenants.bob, "shared").await, 0);
    configure(&mut tenants.bob, "bob").await;
    configure(&mut tenants.bob, "alice").await;
    let denied = tenants.bob.call(0, &release("alice")).await;
    assert_eq!(
        error(denied.error_code),
        ErrorCode::ClusterAuthorizationFailed
    );

    let active = "transactional-ids=1 open-transactions=1 group-members=1";
    assert_eq!(tenants.counts(release("bob")).await, active);
    assert!(tenants.bob.read_frame().await.is_none());
    assert_eq!(tenants.alice.fetch("t", 0, 0).await.last_stable_offset, 1);
    let everything = release("bob")
        .with_delete_offsets(true)
        .with_delete_group_configs(true);
    assert_eq!(
        tenants.counts(everything).await,
        "committed-offsets=1 group-configs=1 kept-offsets=1 kept-group-configs=1"
    );

    let describe = |user| release(user).with_describe_only(true);
    assert_eq!(
        tenants.counts(describe("bob")).await,
        "committed-offsets=1 group-configs=1"
    );
    assert_eq!(
        tenants.counts(describe("alice")).await,
        format!("{active} committed-offsets=1")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn join_that_waits_for_memory_during_a_release_adds_no_member() {
    let mut tenants = Tenants::start().await;
    let mut join = join_request("g");
    join.protocols[0].metadata = vec![0; 20_000].into();
    let joined = tenants.bob.call(5, &join).await;
    let sync = m::SyncGroupRequest::default()
        .with_group_id(join.group_id.clone())
        .with_member_id(joined.member_id)
        .with_generation_id(joined.generation_id);
    assert_eq!(tenants.bob.call(3, &sync).await.error_code, 0);

    // Replacing the static member rewrites the group's record, which needs memory.
    let responses = tenants.broker.server.broker.memory.responses.clone();
    let bob = Holder::tenant("User:bob");
    let allowance = responses.reserve(&bob, 64 << 10).await;
    tenants.bob.send(5, &join).await;
    eventually!("the join to wait", responses.is_blocked_by(&bob));
    assert_eq!(tenants.counts(release("bob")).await, "group-members=1");
    drop(allowance);
    while tenants.bob.read_frame().await.is_some() {}
    assert_eq!(
        tenants
            .counts(release("bob").with_describe_only(true))
            .await,
        ""
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn commit_reserves_memory_for_the_name_of_the_groups_creator() {
    let creator = long_name(0);
    let users = format!(
        "listener.name.sasl_plaintext.plain.sasl.jaas.config=\
         org.apache.kafka.common.security.plain.PlainLoginModule required \
         user_admin=\"admin\" user_alice=\"alice\" user_bob=\"bob\" user_{creator}=\"{creator}\";"
    );
    let mut tenants = Tenants::with_settings(&["millrace.memory.bytes=67108864", &users]).await;
    tenants.admin.create_topic("wide", 64, &[]).await;
    let mut creator = connect_as(&tenants.broker, &creator).await;
    assert_eq!(commit(&mut creator, "shared").await, 0);

    // These offsets exceed the 16 KiB that need no reservation only with the creator's name.
    let offset = |index| OffsetCommitRequestPartition::default().with_partition_index(index);
    let topic = OffsetCommitRequestTopic::default()
        .with_name(name("wide"))
        .with_partitions((0..64).map(offset).collect());
    let request = m::OffsetCommitRequest::default().with_topics(vec![topic]);
    let [own, shared] =
        ["own", "shared"].map(|group| request.clone().with_group_id(GroupId(text(group))));
    let responses = tenants.broker.server.broker.memory.responses.clone();
    let bob = Holder::tenant("User:bob");
    let allowance = responses.reserve(&bob, 64 << 10).await;
    let response = tenants.bob.call(8, &own).await;
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
    tenants.bob.send(8, &shared).await;
    eventually!("the commit to wait", responses.is_blocked_by(&bob));
    drop(allowance);
    let response = tenants.bob.receive::<m::OffsetCommitRequest>(8).await;
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn marker_waits_for_a_slot_in_the_raft_workers_queue() {
    let mut tenants = Tenants::start().await;
    write_in_transaction(&mut tenants.bob, "bob").await;
    let slots = tenants.broker.server.broker.transactions.marker_slots();
    let count = slots.available_permits();
    let taken = slots.acquire_many(count as u32).await.unwrap();
    // A new instance of the producer must first abort the open transaction.
    let response = init(&mut tenants.bob, "bob").await;
    assert_eq!(
        error(response.error_code),
        ErrorCode::ConcurrentTransactions
    );
    let fetch = crate::harness::fetch_request("t", 0, 0);
    let mut end_offset =
        async || tenants.alice.call(12, &fetch).await.responses[0].partitions[0].high_watermark;
    // A marker that needs no slot arrives within a few milliseconds.
    tokio::time::sleep(Duration::from_millis(500)).await;
    assert_eq!(end_offset().await, 1);
    drop(taken);
    eventually!("the marker", end_offset().await == 2);
    assert_eq!(slots.available_permits(), count);
}
