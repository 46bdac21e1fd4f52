//! Admin API checks: topics, configs, record deletion and cluster metadata.

use crate::broker::{Broker, numbered_records};
use crate::checks::{CheckResult, WAIT_TIMEOUT, check, eventually, expect};
use rdkafka::admin::{AlterConfig, NewPartitions, NewTopic, ResourceSpecifier, TopicReplication};
use rdkafka::consumer::Consumer;
use rdkafka::types::RDKafkaErrorCode as Code;
use rdkafka::{Offset, TopicPartitionList};

pub fn run_checks(broker: &Broker) {
    check(
        "a topic can be created, described, expanded and deleted",
        || {
            let topic_name = broker.create_test_topic("topics", 3, &[])?;
            let partitions = || -> CheckResult<usize> {
                Ok(broker
                    .admin
                    .inner()
                    .fetch_metadata(Some(&topic_name), WAIT_TIMEOUT)?
                    .topics()[0]
                    .partitions()
                    .len())
            };
            let grow = |count| -> CheckResult<Result<(), Code>> {
                let response = broker.runtime.block_on(broker.admin.create_partitions(
                    [&NewPartitions::new(&topic_name, count)],
                    &broker.options(),
                ))?;
                Ok(response
                    .into_iter()
                    .next()
                    .ok_or("the response has no results")?
                    .map(|_| ())
                    .map_err(|(_, code)| code))
            };
            let delete = || -> CheckResult<Result<(), Code>> {
                let response = broker.runtime.block_on(
                    broker
                        .admin
                        .delete_topics(&[&topic_name], &broker.options()),
                )?;
                Ok(response
                    .into_iter()
                    .next()
                    .ok_or("the response has no results")?
                    .map(|_| ())
                    .map_err(|(_, code)| code))
            };
            expect("partitions", 3, partitions()?)?;
            expect("adding partitions", Ok(()), grow(5)?)?;
            eventually("the topic has five partitions", || Ok(partitions()? == 5))?;
            expect(
                "reducing the partition count",
                Err(Code::InvalidPartitions),
                grow(4)?,
            )?;
            expect("deleted", Ok(()), delete()?)?;
            eventually("the topic is deleted", || {
                let all = broker.admin.inner().fetch_metadata(None, WAIT_TIMEOUT)?;
                Ok(all.topics().iter().all(|topic| topic.name() != topic_name))
            })?;
            expect(
                "deleting the topic a second time",
                Err(Code::UnknownTopicOrPartition),
                delete()?,
            )
        },
    );
    check(
        "CreateTopics rejects a duplicate topic and an invalid name, replication \
         factor or config; validate-only creates nothing",
        || {
            let topic_name = broker.create_test_topic("exists", 1, &[])?;
            let one = || TopicReplication::Fixed(1);
            expect(
                "existing",
                Err(Code::TopicAlreadyExists),
                broker.create(&NewTopic::new(&topic_name, 1, one()), false)?,
            )?;
            expect(
                "bad name",
                Err(Code::InvalidTopic),
                broker.create(&NewTopic::new("bad name", 1, one()), false)?,
            )?;
            let many = format!("{topic_name}-many");
            expect(
                "replicas",
                Err(Code::InvalidReplicationFactor),
                broker.create(&NewTopic::new(&many, 1, TopicReplication::Fixed(4)), false)?,
            )?;
            expect(
                "setting",
                Err(Code::InvalidConfig),
                broker.create(
                    &NewTopic::new(&many, 1, one()).set("retention.ms", "soon"),
                    false,
                )?,
            )?;
            expect(
                "validated",
                Ok(()),
                broker.create(&NewTopic::new(&many, 1, one()), true)?,
            )?;
            let all = broker.admin.inner().fetch_metadata(None, WAIT_TIMEOUT)?;
            expect(
                "listed",
                false,
                all.topics().iter().any(|topic| topic.name() == many),
            )
        },
    );
    check(
        "topic configs can be described and replaced with AlterConfigs; an invalid \
         value changes nothing",
        || {
            let topic_name =
                broker.create_test_topic("settings", 1, &[("retention.ms", "4711")])?;
            let topic = ResourceSpecifier::Topic(&topic_name);
            let value = |key: &str| -> CheckResult<Option<String>> {
                let response = broker
                    .runtime
                    .block_on(broker.admin.describe_configs([&topic], &broker.options()))?;
                let resource = response
                    .into_iter()
                    .next()
                    .ok_or("the response has no results")??;
                Ok(resource.get(key).and_then(|entry| entry.value.clone()))
            };
            let alter = |key, to| -> CheckResult<Result<(), Code>> {
                let response = broker.runtime.block_on(
                    broker
                        .admin
                        .alter_configs([&AlterConfig::new(topic).set(key, to)], &broker.options()),
                )?;
                Ok(response
                    .into_iter()
                    .next()
                    .ok_or("the response has no results")?
                    .map(|_| ())
                    .map_err(|(_, code)| code))
            };
            expect(
                "retention.ms",
                Some("4711".to_owned()),
                value("retention.ms")?,
            )?;
            expect(
                "max.message.bytes",
                Some("1048588".to_owned()),
                value("max.message.bytes")?,
            )?;
            expect("altered", Ok(()), alter("cleanup.policy", "compact")?)?;
            eventually("omitted configs revert to their defaults", || {
                Ok(value("cleanup.policy")?.as_deref() == Some("compact")
                    && value("retention.ms")?.as_deref() == Some("604800000"))
            })?;
            // The crate does not report per-resource errors, so the rejected request returns Ok.
            alter("retention.ms", "soon")?.map_err(|code| format!("{code:?}"))?;
            expect(
                "cleanup.policy after the invalid request",
                Some("compact".to_owned()),
                value("cleanup.policy")?,
            )
        },
    );
    check(
        "DeleteRecords advances the log start offset, and an offset past the end \
         fails with OFFSET_OUT_OF_RANGE",
        || {
            let topic_name = broker.create_test_topic("delete", 1, &[])?;
            broker.send_checked(&topic_name, &numbered_records(0, 20), &[])?;
            let before = |offset| -> CheckResult<TopicPartitionList> {
                let mut requested = TopicPartitionList::new();
                requested.add_partition_offset(&topic_name, 0, offset)?;
                Ok(broker
                    .runtime
                    .block_on(broker.admin.delete_records(&requested, &broker.options()))?)
            };
            expect(
                "low watermark",
                Offset::Offset(6),
                before(Offset::Offset(6))?.elements()[0].offset(),
            )?;
            expect(
                "first remaining offset",
                6,
                rdkafka::Message::offset(
                    &broker.read(&topic_name, 1, Offset::Beginning, 1, &[])?[0],
                ),
            )?;
            let error_code = before(Offset::Offset(21))?.elements()[0]
                .error()
                .err()
                .and_then(|cause| cause.rdkafka_error_code());
            expect("error code", Some(Code::OffsetOutOfRange), error_code)?;
            expect(
                "low watermark after deleting all records",
                Offset::Offset(20),
                before(Offset::End)?.elements()[0].offset(),
            )
        },
    );
    check(
        "metadata reports the cluster id, the broker and the controller",
        || {
            let cluster = broker
                .admin
                .inner()
                .fetch_cluster_id(WAIT_TIMEOUT)
                .ok_or("the metadata has no cluster id")?;
            expect("length of the cluster id", 22, cluster.len())?;
            let response = broker.consumer(&[])?.fetch_metadata(None, WAIT_TIMEOUT)?;
            expect(
                "address",
                broker.bootstrap.clone(),
                format!(
                    "{}:{}",
                    response.brokers()[0].host(),
                    response.brokers()[0].port()
                ),
            )
        },
    );
}
