//! Cluster administration APIs: DescribeQuorum, features, leader elections, reassignments and
//! broker unregistration.

use crate::harness::{Broker, Client, error, name, text};
use crate::share_delivery::member::set_config;
use millrace_common::ports::PeerId;
use millrace_config::DEAD_LETTER_TOPIC_CONFIG;
use millrace_metadata::{Broker as Registered, MetadataCommand};
use millrace_wire::ErrorCode;
use millrace_wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use millrace_wire::messages::create_acls_request::AclCreation;
use millrace_wire::messages::delete_acls_request::DeleteAclsFilter;
use millrace_wire::messages::describe_quorum_request::{PartitionData, TopicData};
use millrace_wire::messages::elect_leaders_request::TopicPartitions;
use millrace_wire::messages::update_features_request::FeatureUpdateKey;
use millrace_wire::messages::{
    AlterPartitionReassignmentsRequest, ApiVersionsRequest, BrokerId, ConsumerGroupDescribeRequest,
    ConsumerGroupHeartbeatRequest, CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest,
    DescribeQuorumRequest, ElectLeadersRequest, GroupId, ListPartitionReassignmentsRequest,
    UnregisterBrokerRequest, UpdateFeaturesRequest, Uuid,
};

fn describe_quorum_request(requested: &[(&str, &[i32])]) -> DescribeQuorumRequest {
    let topics = requested.iter().map(|(topic, partitions)| {
        let partitions = partitions
            .iter()
            .map(|index| PartitionData::default().with_partition_index(*index));
        TopicData::default()
            .with_topic_name(name(topic))
            .with_partitions(partitions.collect())
    });
    DescribeQuorumRequest::default().with_topics(topics.collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_quorum_of_single_broker_is_described() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let (_, address) = &broker.server.addresses[0];
    let request = describe_quorum_request(&[("__cluster_metadata", &[0])]);
    let mut last = 0;
    for version in 0..=2 {
        client.create_topic(&format!("t{version}"), 1, &[]).await;
        let response = client.call(version, &request).await;
        assert_eq!(error(response.error_code), ErrorCode::None);
        let partition = &response.topics[0].partitions[0];
        assert_eq!(error(partition.error_code), ErrorCode::None);
        assert_eq!(partition.leader_id, BrokerId(1));
        assert!(partition.leader_epoch >= 1);
        let committed = broker.server.broker.metadata.image().version.0 as i64;
        assert!(
            partition.high_watermark > committed.min(last),
            "{partition:?}"
        );
        assert!(
            partition.high_watermark > last,
            "creating a topic advances the high watermark"
        );
        last = partition.high_watermark;
        assert!(partition.observers.is_empty());
        let [voter] = &*partition.current_voters else {
            panic!("expected one voter, got {:?}", partition.current_voters);
        };
        assert_eq!(voter.replica_id, BrokerId(1));
        assert!(voter.log_end_offset >= partition.high_watermark);
        if version >= 1 {
            let now_ms = millrace_process::clock::now_ms();
            assert!((now_ms - voter.last_caught_up_timestamp).abs() < 60_000);
        }
        if version >= 2 {
            let file = broker.directory().join("meta.properties");
            let meta = std::fs::read_to_string(file).unwrap();
            let id = millrace_wire::uuid::to_text(voter.replica_directory_id);
            assert!(meta.contains(&format!("directory.id={id}")), "{id}: {meta}");
            assert_ne!(voter.replica_directory_id, Uuid::nil());
            assert_eq!(response.nodes[0].node_id, BrokerId(1));
            assert_eq!(response.nodes[0].listeners[0].port, address.port());
        }
    }
    let directory = |broker: &Broker| {
        let image = broker.server.broker.metadata.image();
        image.brokers[&1].metadata_directory
    };
    let before = directory(&broker);
    let broker = broker.restart().await;
    assert_eq!(directory(&broker), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn describe_quorum_names_a_controller_listener_that_serves_no_clients() {
    let broker = Broker::start(&[
        "listeners=PLAINTEXT://127.0.0.1:0,QUORUM://127.0.0.1:0",
        "controller.listener.names=QUORUM",
        "millrace.controller.admin.enabled=false",
    ])
    .await;

    let request = describe_quorum_request(&[("__cluster_metadata", &[0])]);
    let response = broker.connect().await.call(2, &request).await;
    let listeners = &response.nodes[0].listeners;
    let names = Vec::from_iter(listeners.iter().map(|listener| listener.name.as_str()));
    assert_eq!(names, ["QUORUM"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn describe_quorum_accepts_only_the_metadata_partition() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    let requested: [&[(&str, &[i32])]; 5] = [
        &[("t", &[0])],
        &[("__cluster_metadata", &[1])],
        &[("__cluster_metadata", &[0, 0])],
        &[("__cluster_metadata", &[0]), ("t", &[0])],
        &[("__cluster_metadata", &[])],
    ];
    for requested in requested {
        let response = client.call(2, &describe_quorum_request(requested)).await;
        assert_eq!(error(response.error_code), ErrorCode::None);
        assert_eq!(response.topics.len(), requested.len());
        for partition in response.topics.iter().flat_map(|topic| &topic.partitions) {
            let code = error(partition.error_code);
            assert_eq!(code, ErrorCode::UnknownTopicOrPartition);
            assert!(partition.current_voters.is_empty());
        }
    }
}

async fn features(
    client: &mut Client,
    version: i16,
) -> (Vec<(String, i16, i16)>, Vec<(String, i16)>, i64) {
    let request = ApiVersionsRequest::default()
        .with_client_software_name(text("test"))
        .with_client_software_version(text("1.0"));
    let response = client.call(version, &request).await;
    let supported = response
        .supported_features
        .iter()
        .map(|entry| (entry.name.to_string(), entry.min_version, entry.max_version));
    let finalized = response.finalized_features.iter().map(|entry| {
        assert_eq!(entry.min_version_level, entry.max_version_level);
        (entry.name.to_string(), entry.max_version_level)
    });
    (
        supported.collect(),
        finalized.collect(),
        response.finalized_features_epoch,
    )
}

async fn update_feature(
    client: &mut Client,
    version: i16,
    feature: &str,
    level: i16,
    upgrade_type: i8,
    validate_only: bool,
) -> (ErrorCode, String) {
    let mut key = FeatureUpdateKey::default()
        .with_feature(text(feature))
        .with_max_version_level(level);
    match version {
        0 => key.allow_downgrade = upgrade_type > 1,
        _ => key.upgrade_type = upgrade_type,
    }
    let request = UpdateFeaturesRequest::default()
        .with_feature_updates(vec![key])
        .with_validate_only(validate_only);
    let response = client.call(version, &request).await;
    let code = error(response.error_code);
    let has_results = version < 2 && code == ErrorCode::None;
    assert_eq!(response.results.len(), usize::from(has_results));
    let message = response.error_message.as_ref().map(ToString::to_string);
    (code, message.unwrap_or_default())
}

#[tokio::test(flavor = "multi_thread")]
async fn only_supported_features_are_advertised() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    for version in 0..=2 {
        assert_eq!(features(&mut client, version).await, (vec![], vec![], -1));
    }
    let feature = |name: &str, level: i16| (name.to_owned(), level);
    let latest = millrace_metadata::features::MILLRACE_VERSION.max;
    let all = [
        feature("group.version", 1),
        feature("metadata.version", 30),
        feature("millrace.version", latest),
        feature("share.version", 2),
        feature("streams.version", 1),
        feature("transaction.version", 2),
    ];
    let (supported, finalized, epoch) = features(&mut client, 3).await;
    assert_eq!(
        supported,
        [
            ("metadata.version".to_owned(), 30, 30),
            ("millrace.version".to_owned(), 1, latest)
        ]
    );
    assert_eq!(finalized, all);
    assert!(epoch >= 0);
    let (supported, finalized, _) = features(&mut client, 4).await;
    let group_feature = ("group.version".to_owned(), 0, 1);
    assert_eq!(
        supported,
        [
            group_feature,
            ("metadata.version".to_owned(), 30, 30),
            ("millrace.version".to_owned(), 1, latest),
            ("share.version".to_owned(), 0, 2),
            ("streams.version".to_owned(), 0, 1),
            ("transaction.version".to_owned(), 0, 2)
        ]
    );
    assert_eq!(finalized, all);
}

const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;

#[tokio::test(flavor = "multi_thread")]
async fn share_groups_require_share_version() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    update_feature(&mut client, 1, "share.version", 0, SAFE_DOWNGRADE, false).await;

    let joined = crate::share_groups::heartbeat(&mut client, "t", 0).await;
    assert_eq!(error(joined.error_code), ErrorCode::UnsupportedVersion);
    assert_eq!(joined.error_message, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letter_topics_require_share_version_2() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;

    for (level, direction, expected) in [
        (1, SAFE_DOWNGRADE, ErrorCode::InvalidConfig),
        (2, UPGRADE, ErrorCode::None),
    ] {
        update_feature(&mut client, 1, "share.version", level, direction, false).await;
        let result = set_config(&mut client, DEAD_LETTER_TOPIC_CONFIG, "dlq.jobs").await;
        assert_eq!(result, expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_groups_require_group_version() {
    let broker = Broker::start(&["offsets.topic.num.partitions=1"]).await;
    let mut client = broker.connect().await;
    let (_, initial, before) = features(&mut client, 4).await;
    let done = (ErrorCode::None, String::new());
    assert_eq!(
        update_feature(&mut client, 1, "group.version", 0, SAFE_DOWNGRADE, true).await,
        done
    );
    assert_eq!(
        features(&mut client, 4).await.1,
        initial,
        "validate_only changes nothing"
    );
    assert_eq!(
        update_feature(&mut client, 0, "group.version", 0, SAFE_DOWNGRADE, false).await,
        done
    );
    let (_, finalized, after) = features(&mut client, 4).await;
    assert!(finalized.iter().all(|(name, _)| name != "group.version"));
    assert!(
        after > before,
        "the features epoch increases: {before}, {after}"
    );
    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    assert_eq!(
        features(&mut client, 4).await.1,
        finalized,
        "the change survives a restart"
    );
    let heartbeat = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_member_id(text("m"))
        .with_rebalance_timeout_ms(1_000)
        .with_subscribed_topic_names(Some(vec![]))
        .with_topic_partitions(Some(vec![]));
    let rejected = client.call(1, &heartbeat).await;
    assert_eq!(error(rejected.error_code), ErrorCode::UnsupportedVersion);
    let describe = ConsumerGroupDescribeRequest::default().with_group_ids(vec![GroupId(text("g"))]);
    let rejected = &client.call(1, &describe).await.groups[0];
    assert_eq!(error(rejected.error_code), ErrorCode::UnsupportedVersion);
    assert_eq!(
        update_feature(&mut client, 2, "group.version", 1, UPGRADE, false).await,
        done
    );
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
    loop {
        match error(client.call(1, &heartbeat).await.error_code) {
            ErrorCode::None => break,
            // The offsets topic has to be created first.
            ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::NotCoordinator => {}
            other => panic!("{other:?}"),
        }
        assert!(
            std::time::Instant::now() < deadline,
            "timed out waiting for the group coordinator"
        );
        client.call(3, &find_coordinator()).await;
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
}

fn find_coordinator() -> millrace_wire::messages::FindCoordinatorRequest {
    millrace_wire::messages::FindCoordinatorRequest::default().with_key(text("g"))
}

#[tokio::test(flavor = "multi_thread")]
async fn absent_kafka_feature_can_be_disabled_but_a_misspelled_one_cannot() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    for (feature, expected) in [
        ("eligible.leader.replicas.version", ErrorCode::None),
        ("groups.version", ErrorCode::InvalidUpdateVersion),
    ] {
        let (code, _) = update_feature(&mut client, 2, feature, 0, SAFE_DOWNGRADE, false).await;
        assert_eq!(code, expected, "{feature}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_feature_updates_are_rejected() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let cases = [
        (
            1,
            "group.version",
            2,
            UPGRADE,
            "group.version cannot be set to level 2. The levels supported by controller 1 are 0-1.",
        ),
        (
            1,
            "group.version",
            0,
            UPGRADE,
            "Lowering the level requires a safe or unsafe downgrade as the upgrade type.",
        ),
        (
            0,
            "group.version",
            0,
            UPGRADE,
            "Lowering the level requires a safe or unsafe downgrade as the upgrade type.",
        ),
        (
            2,
            "unknown.version",
            2,
            UPGRADE,
            "This feature is unknown to controller 1.",
        ),
        (
            2,
            "metadata.version",
            25,
            SAFE_DOWNGRADE,
            "The levels supported by controller 1 are 30.",
        ),
        (2, "group.version", 1, 9, "The upgrade type is unknown."),
        (
            2,
            "group.version",
            -1,
            SAFE_DOWNGRADE,
            "Feature levels must not be negative.",
        ),
    ];
    for (version, feature, level, kind, expected) in cases {
        let (code, message) =
            update_feature(&mut client, version, feature, level, kind, false).await;
        assert_eq!(code, ErrorCode::InvalidUpdateVersion);
        let prefix = format!("No features were updated, because {feature} cannot be set to level ");
        assert!(message.starts_with(&prefix), "{message}");
        assert!(message.ends_with(expected), "{message}");
    }
}

async fn elect(
    client: &mut Client,
    version: i16,
    election_type: i8,
    requested: Option<&[(&str, &[i32])]>,
) -> (ErrorCode, Vec<(String, i32, ErrorCode)>) {
    let topics = requested.map(|requested| {
        let topics = requested.iter().map(|(topic, partitions)| {
            TopicPartitions::default()
                .with_topic(name(topic))
                .with_partitions(partitions.to_vec())
        });
        topics.collect()
    });
    let request = ElectLeadersRequest::default()
        .with_election_type(election_type)
        .with_topic_partitions(topics);
    let response = client.call(version, &request).await;
    let mut results = Vec::new();
    for topic in &response.replica_election_results {
        for entry in &topic.partition_result {
            assert!(entry.error_message.is_some());
            results.push((
                topic.topic.to_string(),
                entry.partition_id,
                error(entry.error_code),
            ));
        }
    }
    (error(response.error_code), results)
}

#[tokio::test(flavor = "multi_thread")]
async fn election_is_not_needed_when_preferred_replica_leads() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 2, &[]).await;
    client.wait_for_leaders("t").await;
    let outcome = |topic: &str, index, code| (topic.to_owned(), index, code);
    for (version, kind) in [(0, 0), (1, 0), (1, 1), (2, 0), (2, 1)] {
        let requested: &[(&str, &[i32])] = &[("t", &[1, 7, 0, -1]), ("no", &[0])];
        let (code, results) = elect(&mut client, version, kind, Some(requested)).await;
        assert_eq!(code, ErrorCode::None);
        assert_eq!(
            results,
            [
                outcome("t", 1, ErrorCode::ElectionNotNeeded),
                outcome("t", 7, ErrorCode::UnknownTopicOrPartition),
                outcome("t", 0, ErrorCode::ElectionNotNeeded),
                outcome("t", -1, ErrorCode::UnknownTopicOrPartition),
                outcome("no", 0, ErrorCode::UnknownTopicOrPartition),
            ]
        );
        let all = elect(&mut client, version, kind, None).await;
        assert_eq!(
            all,
            (ErrorCode::None, vec![]),
            "election for all partitions"
        );
    }
    let (code, results) = elect(&mut client, 2, 9, Some(&[("t", &[0])])).await;
    assert_eq!(code, ErrorCode::InvalidRequest);
    assert_eq!(results, [outcome("t", 0, ErrorCode::InvalidRequest)]);
}

/// Registers broker 2, which is not running.
async fn register_dead_broker(broker: &Broker) {
    let dead = Registered {
        id: 2,
        metadata_replica: PeerId(2),
        features: millrace_metadata::features::supported(),
        ..Registered::default()
    };
    let command = MetadataCommand::RegisterBroker(dead);
    broker.server.broker.metadata.submit(command).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn replica_on_dead_broker_cannot_be_elected() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    register_dead_broker(&broker).await;
    let assignment =
        millrace_wire::messages::create_topics_request::CreatableReplicaAssignment::default()
            .with_broker_ids(vec![BrokerId(2)]);
    let new = crate::harness::new_topic("t", -1, -1, &[]).with_assignments(vec![assignment]);
    assert_eq!(
        error(client.try_create_topic(new).await.error_code),
        ErrorCode::None
    );
    let expected = [
        (0, ErrorCode::PreferredLeaderNotAvailable),
        (1, ErrorCode::EligibleLeadersNotAvailable),
    ];
    for (kind, code) in expected {
        let expected_results = vec![("t".to_owned(), 0, code)];
        assert_eq!(
            elect(&mut client, 2, kind, Some(&[("t", &[0])])).await.1,
            expected_results
        );
        assert_eq!(elect(&mut client, 2, kind, None).await.1, expected_results);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reassignment_requires_registered_brokers_and_can_be_canceled() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    register_dead_broker(&broker).await;
    let unknown_broker = "invalid replica assignment: broker 99 is not registered";
    let cases: [(&str, i32, Option<&[i32]>, ErrorCode, Option<&str>); 8] = [
        ("t", 0, Some(&[1]), ErrorCode::None, None),
        (
            "t",
            0,
            Some(&[99]),
            ErrorCode::InvalidReplicaAssignment,
            Some(unknown_broker),
        ),
        // Broker 2 is down, so the reassignment stays in progress.
        ("t", 0, Some(&[2]), ErrorCode::None, None),
        (
            "t",
            0,
            Some(&[]),
            ErrorCode::InvalidReplicaAssignment,
            Some("invalid replica assignment: a partition has an empty list of replicas"),
        ),
        ("t", 0, None, ErrorCode::None, None),
        ("t", 0, None, ErrorCode::NoReassignmentInProgress, None),
        (
            "t",
            7,
            None,
            ErrorCode::UnknownTopicOrPartition,
            Some("Topic 't' has no partition 7."),
        ),
        (
            "no",
            0,
            Some(&[1]),
            ErrorCode::UnknownTopicOrPartition,
            Some("Topic 'no' does not exist."),
        ),
    ];
    for version in 0..=1 {
        for (topic, index, replicas, code, message) in cases {
            let replicas = replicas.map(|ids| ids.iter().map(|id| BrokerId(*id)).collect());
            let partition = ReassignablePartition::default()
                .with_partition_index(index)
                .with_replicas(replicas);
            let requested = ReassignableTopic::default()
                .with_name(name(topic))
                .with_partitions(vec![partition]);
            let request =
                AlterPartitionReassignmentsRequest::default().with_topics(vec![requested]);
            let response = client.call(version, &request).await;
            assert_eq!(error(response.error_code), ErrorCode::None);
            let result = &response.responses[0].partitions[0];
            assert_eq!(error(result.error_code), code, "{result:?}");
            assert_eq!(result.error_message.as_deref(), message);
        }
        // A canceled reassignment finishes shortly afterward.
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
        loop {
            let listed = client
                .call(
                    0,
                    &ListPartitionReassignmentsRequest::default().with_topics(None),
                )
                .await;
            assert_eq!(listed.error_code, 0);
            if listed.topics.is_empty() {
                break;
            }
            assert!(std::time::Instant::now() < deadline, "{listed:?}");
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    }
    assert_eq!(
        broker
            .server
            .broker
            .metadata
            .image()
            .topic("t")
            .unwrap()
            .partitions[0]
            .replicas,
        [1]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn only_dead_brokers_can_be_unregistered() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    register_dead_broker(&broker).await;
    let mut unregister = async |id: i32| {
        let request = UnregisterBrokerRequest::default().with_broker_id(BrokerId(id));
        let response = client.call(0, &request).await;
        let message = response.error_message.as_ref().map(ToString::to_string);
        (error(response.error_code), message.unwrap_or_default())
    };
    assert_eq!(unregister(2).await, (ErrorCode::None, String::new()));
    let unknown = "broker 2 is not registered".to_owned();
    assert_eq!(
        unregister(2).await,
        (ErrorCode::BrokerIdNotRegistered, unknown)
    );
    let (code, _) = unregister(1).await;
    assert_eq!(
        code,
        ErrorCode::InvalidRequest,
        "a live broker cannot be unregistered"
    );
    assert!(
        broker
            .server
            .broker
            .metadata
            .image()
            .brokers
            .contains_key(&1)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn acl_requests_return_security_disabled() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    for version in 1..=3 {
        let described = DescribeAclsRequest::default().with_resource_type_filter(1);
        let described = client.call(version, &described).await;
        assert_eq!(error(described.error_code), ErrorCode::SecurityDisabled);
        let creations = vec![AclCreation::default(); 2];
        let created = CreateAclsRequest::default().with_creations(creations);
        let created = client.call(version, &created).await;
        let codes = created.results.iter().map(|entry| error(entry.error_code));
        assert_eq!(codes.collect::<Vec<_>>(), [ErrorCode::SecurityDisabled; 2]);
        let filters = vec![DeleteAclsFilter::default()];
        let deleted = DeleteAclsRequest::default().with_filters(filters);
        let deleted = client.call(version, &deleted).await;
        let code = error(deleted.filter_results[0].error_code);
        assert_eq!(code, ErrorCode::SecurityDisabled);
    }
}
