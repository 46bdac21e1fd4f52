use super::*;
use millrace_client::wire::batch::TimestampType;

/// Plans a dead letter with one header of its own, and the headers of each prefix and topic.
fn plan(value: Option<&'static str>, failures: &[(&str, &str)]) -> Result<Plan, ReplayError> {
    let mut headers = vec![("trace".to_owned(), "1")];
    for &(prefix, topic) in failures {
        let origin = [("topic", topic), ("partition", "2"), ("offset", "7")];
        headers.extend(origin.map(|(name, value)| (format!("{prefix}{name}"), value)));
    }
    Target::Source.plan(ConsumerRecord {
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
    })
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
