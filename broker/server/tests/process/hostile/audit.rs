//! A client cannot keep a change out of the audit log.

use super::client::Client;
use super::raw::{Connection, TARGET, frame, prepare_target, text};
use crate::support::multi_broker::Brokers;
use crate::support::ports::free_port;
use crate::support::server::ServerProcess;
use crate::support::wait::wait_until;
use millrace_wire::messages::create_topics_request::CreatableTopic;
use millrace_wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use millrace_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use millrace_wire::messages::metadata_request::MetadataRequestTopic;
use millrace_wire::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use millrace_wire::messages::{self as m, GroupId, TopicName};
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::Write as _;
use std::net::TcpStream;

/// Returns the resource and the description of each new, successful change through `api`.
fn audited(server: &ServerProcess, api: &str) -> BTreeSet<[String; 2]> {
    let log = server.log();
    log.lines()
        .flat_map(serde_json::from_str::<Value>)
        .filter(|line| line["api"] == api && line["outcome"] == "ok")
        .filter(|line| line["replayed"].is_null())
        .filter(|line| line["principal"] == "User:ANONYMOUS")
        .map(|line| ["resource", "change"].map(|key| line[key].as_str().unwrap_or("").to_owned()))
        .collect()
}

fn wait_for_changes(server: &ServerProcess, api: &str, count: usize) {
    wait_until(&format!("{count} audited changes through {api}"), || {
        audited(server, api).len() == count
    });
}

fn start_broker() -> (Brokers, ServerProcess) {
    let brokers = Brokers::new(1);
    let server = brokers.start(0);
    (brokers, server)
}

async fn create_topics(connection: &mut Connection, count: usize) -> Vec<TopicName> {
    let names = Vec::from_iter((0..count).map(|number| TopicName(text(&format!("t{number}")))));
    let topic = CreatableTopic::default()
        .with_num_partitions(1)
        .with_replication_factor(1);
    let topics = names
        .iter()
        .map(|name| topic.clone().with_name(name.clone()));
    let request = m::CreateTopicsRequest::default().with_topics(topics.collect());
    let response = connection.call(5, &request).await;
    assert!(response.topics.iter().all(|topic| topic.error_code == 0));
    names
}

#[tokio::test]
async fn deletions_that_time_out_are_audited() {
    let (_brokers, server) = start_broker();
    let mut connection = Connection::open(server.address).await;
    let names = create_topics(&mut connection, 200).await;
    let request = m::DeleteTopicsRequest::default().with_topic_names(names);
    connection.call(4, &request.with_timeout_ms(1)).await;
    wait_for_changes(&server, "DeleteTopics", 200);
}

#[tokio::test]
async fn setting_after_a_long_one_is_audited() {
    let (_brokers, server) = start_broker();
    let mut connection = Connection::open(server.address).await;
    create_topics(&mut connection, 1).await;
    let long = Vec::from_iter((0..1000).map(|index| format!("{index}:0"))).join(",");
    let settings = [
        ("leader.replication.throttled.replicas", &*long),
        ("retention.ms", "1"),
    ];
    let configs = settings.map(|(name, value)| {
        AlterableConfig::default()
            .with_name(text(name))
            .with_value(Some(text(value)))
    });
    let resource = AlterConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(text("t0"))
        .with_configs(configs.into());
    let request = m::IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    connection.call(1, &request).await;
    let expected = settings.map(|(name, value)| ["t0".into(), format!("set {name}={value}")]);
    assert_eq!(audited(&server, "IncrementalAlterConfigs"), expected.into());
}

#[tokio::test]
async fn other_brokers_audit_the_change_of_a_broker_that_dies() {
    let brokers = Brokers::new(3);
    let running = brokers.start_all(&[0, 1, 2]);
    let mut running = running.into_iter().flatten();
    let receiver = running.next().expect("broker 0 runs");
    let topic = MetadataRequestTopic::default().with_name(Some(TopicName(text("automatic"))));
    let request = m::MetadataRequest::default().with_topics(Some(vec![topic]));
    let mut connection = Connection::open(receiver.address).await;
    connection.call(3, &request).await;
    drop(receiver);
    for survivor in &Vec::from_iter(running) {
        wait_for_changes(survivor, "Metadata", 1);
    }
}

#[tokio::test]
async fn restart_marks_the_changes_that_it_repeats() {
    let (brokers, server) = start_broker();
    create_topics(&mut Connection::open(server.address).await, 1).await;
    drop(server);
    let restarted = brokers.start(0);
    assert!(audited(&restarted, "CreateTopics").is_empty());
    assert!(restarted.log().contains(r#""replayed":true"#));
}

#[tokio::test]
async fn changes_outside_the_metadata_are_audited() {
    let (_brokers, server) = start_broker();
    prepare_target(&mut Client::new(server.address).await, server.address).await;
    let mut connection = Connection::open(server.address).await;
    let group = GroupId(text(TARGET));
    let unknown = GroupId(text("unknown"));
    let topic = OffsetDeleteRequestTopic::default()
        .with_name(TopicName(text(TARGET)))
        .with_partitions(vec![OffsetDeleteRequestPartition::default(); 1000]);
    let request = m::OffsetDeleteRequest::default().with_group_id(group.clone());
    connection.call(0, &request.with_topics(vec![topic])).await;
    let change = [TARGET, r#"delete the offsets of {"target": {0}}"#].map(str::to_owned);
    assert_eq!(audited(&server, "OffsetDelete"), [change].into());

    // The failures use up the connection's rate limit.
    let groups = [vec![unknown; 100], vec![group]].concat();
    let request = m::DeleteGroupsRequest::default().with_groups_names(groups);
    connection.call(2, &request).await;
    wait_for_changes(&server, "DeleteGroups", 1);

    let partition = |index| DeleteRecordsPartition::default().with_partition_index(index);
    let topic = DeleteRecordsTopic::default()
        .with_name(TopicName(text(TARGET)))
        .with_partitions(vec![partition(0).with_offset(-1); 100]);
    let request = m::DeleteRecordsRequest::default().with_topics(vec![topic]);
    connection
        .send(&frame(2, &request.with_timeout_ms(1)))
        .await;
    wait_for_changes(&server, "DeleteRecords", 1);
    assert_eq!(server.log().matches("admin_started").count(), 3);
}

#[tokio::test]
async fn record_deletions_without_effect_are_rate_limited() {
    let (_brokers, server) = start_broker();
    prepare_target(&mut Client::new(server.address).await, server.address).await;
    let mut connection = Connection::open(server.address).await;
    // Only the first request for the high watermark deletes records.
    for offset in [[0; 20], [i64::MAX; 20], [-1; 20]].concat() {
        let topic = DeleteRecordsTopic::default()
            .with_name(TopicName(text(TARGET)))
            .with_partitions(vec![DeleteRecordsPartition::default().with_offset(offset)]);
        let request = m::DeleteRecordsRequest::default().with_topics(vec![topic]);
        connection.call(2, &request).await;
    }
    let log = server.log();
    let unlimited = log
        .lines()
        .flat_map(serde_json::from_str::<Value>)
        .filter(|line| line["api"] == "DeleteRecords" && line["suppressed"].is_null())
        .map(|line| line["event"].clone());
    assert_eq!(Vec::from_iter(unlimited), ["admin_started", "admin"]);
}

#[test]
fn disabling_the_log_through_the_control_port_is_audited() {
    let mut brokers = Brokers::new(1);
    let address = format!("127.0.0.1:{}", free_port());
    brokers.add_settings(0, &format!("millrace.control.listener={address}\n"));
    let server = brokers.start(0);
    let mut stream = TcpStream::connect(&address).expect("connect to the control port");
    let request =
        format!("PUT /log-level HTTP/1.1\r\nHost: {address}\r\nContent-Length: 3\r\n\r\noff");
    stream.write_all(request.as_bytes()).expect("send");
    wait_until("the audit line", || {
        server.log().contains("set the log filter to off")
    });
}
