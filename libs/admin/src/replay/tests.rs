use super::*;
use millrace_client::wire::batch::TimestampType;

fn plan(value: Option<&'static str>, failures: &[(&str, &str)]) -> Result<Plan, ReplayError> {
    let sources = BTreeSet::from(["a", "c"].map(String::from));
    Target::Source(Arc::new(sources)).plan(letter(value, failures))
}

fn to_topic(name: &str, keeps_partitions: bool) -> Target {
    Target::Topic {
        name: name.into(),
        keeps_partitions,
    }
}

/// Returns a dead letter with one header of its own, and the headers of each prefix and topic.
fn letter(value: Option<&'static str>, failures: &[(&str, &str)]) -> ConsumerRecord {
    let mut headers = vec![("trace".to_owned(), "1")];
    for &(prefix, topic) in failures {
        let origin = [("topic", topic), ("partition", "2"), ("offset", "7")];
        headers.extend(origin.map(|(name, value)| (format!("{prefix}{name}"), value)));
    }
    ConsumerRecord {
        topic: "dlq".into(),
        partition: 0,
        offset: 0,
        leader_epoch: 0,
        timestamp_ms: 0,
        timestamp_type: TimestampType::Create,
        key: None,
        value: value.map(Into::into),
        headers: headers
            .into_iter()
            .map(|(name, value)| (name.into(), Some(value.to_owned().into())))
            .collect(),
        memory: None,
    }
}

#[test]
fn dead_letter_returns_to_its_latest_failure() {
    let failures = [
        (SHARE_PREFIX, "a"),
        (CONNECT_PREFIX, "b"),
        (CONNECT_PREFIX, "c"),
    ];
    let Ok(Plan::Write(record)) = plan(Some("job"), &failures) else {
        panic!("the dead letter has a payload");
    };
    assert_eq!((&*record.topic, record.partition), ("c", Some(2)));
    assert_eq!(record.headers.len(), 4);
}

#[test]
fn only_a_share_group_leaves_out_the_payload() {
    let shared = plan(None, &[(SHARE_PREFIX, "a")]);
    assert!(matches!(shared, Ok(Plan::ReadOriginal { offset: 7, .. })));
    assert!(matches!(
        plan(None, &[(CONNECT_PREFIX, "a")]),
        Ok(Plan::Write(_))
    ));
}

#[test]
fn record_without_an_origin_is_refused() {
    assert!(matches!(plan(Some("job"), &[]), Err(ReplayError::NoOrigin)));
}

#[test]
fn source_must_be_named() {
    for value in [None, Some("job")] {
        let forged = plan(value, &[(SHARE_PREFIX, "pay")]);
        assert!(matches!(forged, Err(ReplayError::UnexpectedSource(_))));
    }
}

#[test]
fn dead_letter_without_a_payload_is_not_copied() {
    let planned = to_topic("retry", false).plan(letter(None, &[(SHARE_PREFIX, "a")]));
    assert!(matches!(planned, Err(ReplayError::NoPayload)));
}

#[test]
fn partition_is_kept_in_the_same_topic_or_on_request() {
    for (name, keeps, expected) in [
        ("dlq", false, Some(0)),
        ("b", true, Some(0)),
        ("b", false, None),
    ] {
        let planned = to_topic(name, keeps).plan(letter(None, &[]));
        assert!(matches!(planned, Ok(Plan::Write(record)) if record.partition == expected));
    }
}

#[test]
fn unacknowledged_offsets_are_listed_in_runs() {
    let tp = TopicPartition::new("a", 0);
    let mut failed = Unacknowledged::default();
    for offset in [1, 3, 4, 5] {
        failed.add(tp.clone(), offset);
    }
    let expected = format!("except offset 1 of {tp}, offsets 3 to 5 of {tp}");
    assert!(failed.to_string().ends_with(&expected));
}
