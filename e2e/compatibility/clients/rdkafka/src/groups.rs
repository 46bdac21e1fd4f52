//! Consumer group checks, for both the classic and the consumer (KIP-848) protocol.

use crate::broker::{Broker, numbered_records, poll};
use crate::checks::{CheckResult, WAIT_TIMEOUT, check, eventually, expect, unique_name};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::message::Message;
use rdkafka::types::RDKafkaErrorCode;
use rdkafka::{Offset, TopicPartitionList};
use std::collections::BTreeSet;
use std::time::Duration;

const PROTOCOLS: [(&str, &[(&str, &str)]); 4] = [
    (
        "classic, range",
        &[
            ("partition.assignment.strategy", "range"),
            ("session.timeout.ms", "10000"),
            ("heartbeat.interval.ms", "500"),
        ],
    ),
    (
        "classic, roundrobin",
        &[
            ("partition.assignment.strategy", "roundrobin"),
            ("session.timeout.ms", "10000"),
            ("heartbeat.interval.ms", "500"),
        ],
    ),
    (
        "classic, cooperative-sticky",
        &[
            ("partition.assignment.strategy", "cooperative-sticky"),
            ("session.timeout.ms", "10000"),
            ("heartbeat.interval.ms", "500"),
        ],
    ),
    ("consumer", &[("group.protocol", "consumer")]),
];

fn join(
    broker: &Broker,
    group: &str,
    topic_name: &str,
    settings: &[(&str, &str)],
) -> CheckResult<BaseConsumer> {
    let reader = broker.consumer(&[&[("group.id", group)], settings].concat())?;
    reader.subscribe(&[topic_name])?;
    Ok(reader)
}

fn owned_count(reader: &BaseConsumer) -> CheckResult<usize> {
    Ok(reader.assignment()?.count())
}

/// Polls each consumer once and appends the partition and offset of any record to `seen`. A member
/// must keep polling to take part in rebalances.
fn poll_once(readers: &[&BaseConsumer], seen: &mut Vec<(i32, i64)>) -> CheckResult {
    for reader in readers {
        if let Some(message) = reader.poll(Duration::from_millis(20)) {
            let message = message?;
            seen.push((message.partition(), message.offset()));
        }
    }
    Ok(())
}

pub fn run_checks(broker: &Broker) {
    for (label, settings) in PROTOCOLS {
        check(
            &format!(
                "groups, {label}: a second member takes half of the partitions and releases \
                 them when it leaves; all records are consumed"
            ),
            || {
                let (topic_name, group) = (
                    broker.create_test_topic("shared", 4, &[])?,
                    unique_name("group"),
                );
                let one = join(broker, &group, &topic_name, settings)?;
                let mut seen = vec![];
                eventually("the member owns four partitions", || {
                    poll_once(&[&one], &mut seen).and_then(|()| Ok(owned_count(&one)? == 4))
                })?;
                let two = join(broker, &group, &topic_name, settings)?;
                eventually("each member owns two partitions", || {
                    poll_once(&[&one, &two], &mut seen)
                        .and_then(|()| Ok(owned_count(&one)? == 2 && owned_count(&two)? == 2))
                })?;
                broker.send_checked(
                    &topic_name,
                    &(0..4)
                        .flat_map(|p| numbered_records(p, 5))
                        .collect::<Vec<_>>(),
                    &[],
                )?;
                eventually("all records are consumed", || {
                    poll_once(&[&one, &two], &mut seen).map(|()| seen.len() >= 20)
                })?;
                expect("records", 20, seen.iter().collect::<BTreeSet<_>>().len())?;
                drop(two);
                eventually("the member owns all four partitions again", || {
                    poll_once(&[&one], &mut seen).and_then(|()| Ok(owned_count(&one)? == 4))
                })
            },
        );
        check(
            &format!(
                "groups, {label}: a commit keeps its metadata, and a new member resumes from it"
            ),
            || {
                let (topic_name, group) = (
                    broker.create_test_topic("resume", 2, &[])?,
                    unique_name("group"),
                );
                broker.send_checked(&topic_name, &numbered_records(0, 10), &[])?;
                let one = join(broker, &group, &topic_name, settings)?;
                poll(&one, 10)?;
                let mut offsets = TopicPartitionList::new();
                let mut element = offsets.add_partition(&topic_name, 0);
                element.set_offset(Offset::Offset(7))?;
                element.set_metadata("schön ✓");
                one.commit(&offsets, CommitMode::Sync)?;
                drop((offsets, one));
                let two = join(broker, &group, &topic_name, settings)?;
                expect(
                    "offsets consumed after resuming",
                    vec![7, 8, 9],
                    poll(&two, 3)?.iter().map(|m| m.offset()).collect(),
                )?;
                let mut requested = TopicPartitionList::new();
                requested.add_partition_range(&topic_name, 0, 1);
                let response = two.committed_offsets(requested, WAIT_TIMEOUT)?;
                let committed: Vec<_> = response
                    .elements()
                    .iter()
                    .map(|p| (p.offset(), p.metadata().to_owned()))
                    .collect();
                expect(
                    "committed",
                    vec![
                        (Offset::Offset(7), "schön ✓".to_owned()),
                        (Offset::Invalid, String::new()),
                    ],
                    committed,
                )
            },
        );
        check(
            &format!("groups, {label}: a static member keeps its assignment when it rejoins"),
            || {
                let (topic_name, group) = (
                    broker.create_test_topic("static", 2, &[])?,
                    unique_name("group"),
                );
                let instance = |id| [settings, &[("group.instance.id", id)]].concat();
                let one = join(broker, &group, &topic_name, &instance("one"))?;
                let two = join(broker, &group, &topic_name, &instance("two"))?;
                let mut seen = vec![];
                eventually("each member owns one partition", || {
                    poll_once(&[&one, &two], &mut seen)
                        .and_then(|()| Ok(owned_count(&one)? == 1 && owned_count(&two)? == 1))
                })?;
                // Keep only the partition number, because the list holds references into the
                // client.
                let previous_partition = one.assignment()?.elements()[0].partition();
                drop(one);
                let one = join(broker, &group, &topic_name, &instance("one"))?;
                eventually("each member owns one partition again", || {
                    poll_once(&[&one, &two], &mut seen)
                        .and_then(|()| Ok(owned_count(&one)? == 1 && owned_count(&two)? == 1))
                })?;
                expect(
                    "partition",
                    previous_partition,
                    one.assignment()?.elements()[0].partition(),
                )
            },
        );
    }
    check(
        "groups: a group is listed with its state, assignor and members; DeleteGroups \
         deletes an empty group, and otherwise fails with NON_EMPTY_GROUP or \
         GROUP_ID_NOT_FOUND",
        || {
            let (topic_name, group) = (
                broker.create_test_topic("delete", 1, &[])?,
                unique_name("group"),
            );
            let delete = || -> CheckResult<Result<(), RDKafkaErrorCode>> {
                let response = broker
                    .runtime
                    .block_on(broker.admin.delete_groups(&[&group], &broker.options()))?;
                Ok(response
                    .into_iter()
                    .next()
                    .ok_or("the response has no results")?
                    .map(|_| ())
                    .map_err(|(_, code)| code))
            };
            let one = join(
                broker,
                &group,
                &topic_name,
                &[("client.id", "described"), ("session.timeout.ms", "10000")],
            )?;
            let mut seen = vec![];
            eventually("the member owns one partition", || {
                poll_once(&[&one], &mut seen).and_then(|()| Ok(owned_count(&one)? == 1))
            })?;
            let listed = one.fetch_group_list(Some(&group), WAIT_TIMEOUT)?;
            let response = listed.groups().first().ok_or("the group is not listed")?;
            expect(
                "group",
                ("Stable", "consumer", "range"),
                (
                    response.state(),
                    response.protocol_type(),
                    response.protocol(),
                ),
            )?;
            expect(
                "member",
                ("described", "/127.0.0.1"),
                (
                    response.members()[0].client_id(),
                    response.members()[0].client_host(),
                ),
            )?;
            expect(
                "deleting a non-empty group",
                Err(RDKafkaErrorCode::NonEmptyGroup),
                delete()?,
            )?;
            drop(one);
            eventually("the empty group is deleted", || Ok(delete()? == Ok(())))?;
            expect(
                "deleting the group a second time",
                Err(RDKafkaErrorCode::GroupIdNotFound),
                delete()?,
            )
        },
    );
}
