use super::*;
use crate::handlers::records::fetch::PartitionKey;
use bytes::Bytes;
use millrace_wire::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use millrace_wire::messages::fetch_response::PartitionData;
use millrace_wire::messages::{StrBytes, TopicName, Uuid};

fn administrator() -> Holder {
    Holder::administrator("admin")
}

fn name(topic: &str) -> TopicName {
    TopicName(StrBytes::from_string(topic.to_owned()))
}

fn request(session_id: i32, session_epoch: i32, partitions: &[(&str, i32, i64)]) -> FetchRequest {
    let mut request = FetchRequest::default();
    request.session_id = session_id;
    request.session_epoch = session_epoch;
    for (topic, partition, offset) in partitions {
        let mut fetch_partition = FetchPartition::default();
        fetch_partition.partition = *partition;
        fetch_partition.fetch_offset = *offset;
        let mut fetch_topic = FetchTopic::default();
        fetch_topic.topic = name(topic);
        fetch_topic.partitions = vec![fetch_partition];
        request.topics.push(fetch_topic);
    }
    request
}

fn forget(mut request: FetchRequest, topic: &str, partition: i32) -> FetchRequest {
    let mut forgotten = ForgottenTopic::default();
    forgotten.topic = name(topic);
    forgotten.partitions = vec![partition];
    request.forgotten_topics_data.push(forgotten);
    request
}

fn part(
    topic: &str,
    partition: i32,
    high_watermark: i64,
    records: &'static str,
) -> PartitionResult {
    let mut data = PartitionData::default();
    data.high_watermark = high_watermark;
    PartitionResult {
        key: PartitionKey {
            name: name(topic),
            id: Uuid::nil(),
            partition,
        },
        data,
        records: crate::FramePart::Ready(Bytes::from_static(records.as_bytes())),
    }
}

fn keys<'a>(parts: impl IntoIterator<Item = &'a PartitionKey>) -> Vec<String> {
    let show = |key: &PartitionKey| format!("{}-{}", &*key.name.0, key.partition);
    parts.into_iter().map(show).collect()
}

fn target_keys(context: &FetchContext) -> Vec<String> {
    keys(context.targets().iter().map(|target| &target.key))
}

fn respond(
    sessions: &FetchSessions,
    context: FetchContext,
    parts: Vec<PartitionResult>,
) -> Vec<String> {
    let (_, parts) = sessions.end(context, parts);
    keys(parts.iter().map(|part| &part.key))
}

fn open(sessions: &FetchSessions, partitions: &[(&str, i32, i64)]) -> i32 {
    let context = sessions
        .begin(&request(0, 0, partitions), &administrator())
        .expect("a new session");
    let parts = partitions
        .iter()
        .map(|(topic, partition, _)| part(topic, *partition, 0, ""));
    let (id, parts) = sessions.end(context, parts.collect());
    assert_eq!(
        parts.len(),
        partitions.len(),
        "a full fetch returns every partition"
    );
    id
}

#[test]
fn session_caches_partitions_and_returns_only_changes() {
    let sessions = FetchSessions::new(10, 1 << 20, AllowanceRule::DEFAULT);
    let id = open(&sessions, &[("a", 0, 0), ("a", 1, 0), ("b", 0, 0)]);
    assert_ne!(id, 0);
    let context = sessions
        .begin(&request(id, 1, &[]), &administrator())
        .expect("the next epoch");
    assert_eq!(target_keys(&context), ["a-0", "a-1", "b-0"]);
    let parts = vec![
        part("a", 0, 0, ""),
        part("a", 1, 5, ""),
        part("b", 0, 0, "x"),
    ];
    assert_eq!(respond(&sessions, context, parts), ["a-1", "b-0"]);
    let context = sessions
        .begin(&request(id, 2, &[]), &administrator())
        .expect("the next epoch");
    let parts = vec![
        part("a", 0, 0, ""),
        part("a", 1, 5, ""),
        part("b", 0, 0, ""),
    ];
    assert_eq!(respond(&sessions, context, parts), Vec::<String>::new());
}

#[test]
fn partition_with_records_moves_to_end() {
    let sessions = FetchSessions::new(10, 1 << 20, AllowanceRule::DEFAULT);
    let id = open(&sessions, &[("a", 0, 0), ("a", 1, 0)]);
    let context = sessions
        .begin(&request(id, 1, &[]), &administrator())
        .expect("the next epoch");
    respond(
        &sessions,
        context,
        vec![part("a", 0, 9, "x"), part("a", 1, 0, "")],
    );
    let context = sessions
        .begin(&request(id, 2, &[]), &administrator())
        .expect("the next epoch");
    assert_eq!(target_keys(&context), ["a-1", "a-0"]);
}

#[test]
fn partitions_are_added_changed_and_forgotten() {
    let sessions = FetchSessions::new(10, 1 << 20, AllowanceRule::DEFAULT);
    let id = open(&sessions, &[("a", 0, 0), ("a", 1, 0)]);
    let change = forget(request(id, 1, &[("a", 1, 7), ("c", 3, 0)]), "a", 0);
    let context = sessions
        .begin(&change, &administrator())
        .expect("the next epoch");
    assert_eq!(target_keys(&context), ["a-1", "c-3"]);
    assert_eq!(context.targets()[0].partition.fetch_offset, 7);
    let end = forget(forget(request(id, 2, &[]), "a", 1), "c", 3);
    let context = sessions
        .begin(&end, &administrator())
        .expect("the next epoch");
    assert_eq!(context.session_id, 0, "an empty session ends");
    assert_eq!(sessions.count(), 0);
}

#[test]
fn unknown_session_and_wrong_epoch_are_rejected() {
    let sessions = FetchSessions::new(10, 1 << 20, AllowanceRule::DEFAULT);
    let error_for = |request| {
        sessions
            .begin(&request, &administrator())
            .expect_err("the request should be rejected")
    };
    assert_eq!(
        error_for(request(77, 1, &[])),
        ErrorCode::FetchSessionIdNotFound
    );
    let id = open(&sessions, &[("a", 0, 0)]);
    assert_eq!(
        error_for(request(id, 2, &[])),
        ErrorCode::InvalidFetchSessionEpoch
    );
    let mut by_id = request(id, 1, &[("", 0, 0)]);
    by_id.topics[0].topic_id = Uuid::from_u128(9);
    assert_eq!(error_for(by_id), ErrorCode::FetchSessionTopicIdError);
}

#[test]
fn final_epoch_closes_session_and_fetches_sessionless() {
    let sessions = FetchSessions::new(10, 1 << 20, AllowanceRule::DEFAULT);
    let id = open(&sessions, &[("a", 0, 0)]);
    let context = sessions
        .begin(&request(id, -1, &[("b", 0, 0)]), &administrator())
        .expect("no session");
    assert_eq!(
        (context.session_id, target_keys(&context)),
        (0, vec!["b-0".to_owned()])
    );
    assert_eq!(sessions.count(), 0);
}

#[test]
fn full_cache_admits_only_larger_sessions() {
    let sessions = FetchSessions::new(1, 1 << 20, AllowanceRule::DEFAULT);
    let first = open(&sessions, &[("a", 0, 0)]);
    assert_eq!(open(&sessions, &[("b", 0, 0)]), 0);
    let larger = open(&sessions, &[("b", 0, 0), ("b", 1, 0)]);
    assert!(larger != 0 && larger != first);
    assert_eq!(sessions.count(), 1);
}

/// Opens a session for a tenant, and returns its ID.
fn open_as(sessions: &FetchSessions, tenant: &str, partitions: i32) -> i32 {
    let partitions = Vec::from_iter((0..partitions).map(|partition| ("a", partition, 0)));
    sessions
        .begin(&request(0, 0, &partitions), &Holder::tenant(tenant))
        .expect("a full fetch")
        .session_id
}

#[test]
fn tenant_neither_fills_the_slots_nor_evicts_another_tenant() {
    let sessions = FetchSessions::new(16, 1 << 20, AllowanceRule::DEFAULT);
    let id = open_as(&sessions, "alice", 1);
    for partitions in 2..40 {
        open_as(&sessions, "bob", partitions);
    }
    assert!(
        sessions
            .begin(&request(id, 1, &[]), &Holder::tenant("alice"))
            .is_ok()
    );
    assert_ne!(open_as(&sessions, "alice", 1), 0);
    sessions.release("bob");
    assert_eq!(sessions.used_bytes(), 2 * bytes_for(1));
}

#[test]
fn session_cannot_grow_beyond_the_allowance_of_its_tenant() {
    let sessions = FetchSessions::new(16, bytes_for(7) * 16 / 7 + 16, AllowanceRule::DEFAULT);
    assert_eq!(open_as(&sessions, "bob", 8), 0);
    let id = open_as(&sessions, "bob", 7);
    assert_ne!(id, 0);
    let grown = sessions.begin(&request(id, 1, &[("b", 0, 0)]), &Holder::tenant("bob"));
    assert_eq!(grown.err(), Some(ErrorCode::FetchSessionIdNotFound));
    assert_eq!(sessions.used_bytes(), 0);
}

#[test]
fn errors_are_always_sent_and_positions_resent_afterwards() {
    let sessions = FetchSessions::new(10, 1 << 20, AllowanceRule::DEFAULT);
    let id = open(&sessions, &[("a", 0, 0)]);
    let failed = || {
        let mut part = part("a", 0, 0, "");
        part.data.error_code = 3;
        part
    };
    for (epoch, part, is_included) in [
        (1, failed(), true),
        (2, failed(), true),
        (3, part("a", 0, 0, ""), true),
        (4, part("a", 0, 0, ""), false),
    ] {
        let context = sessions
            .begin(&request(id, epoch, &[]), &administrator())
            .expect("the next epoch");
        assert_eq!(
            respond(&sessions, context, vec![part]).len(),
            usize::from(is_included),
            "epoch {epoch}"
        );
    }
}

#[test]
fn epoch_wraps_to_1() {
    assert_eq!(next_epoch(i32::MAX), 1);
}

#[test]
fn throttled_fetch_discards_new_session_and_keeps_existing_one() {
    let sessions = FetchSessions::new(10, 1 << 20, AllowanceRule::DEFAULT);
    let partitions = &[("a", 0, 0), ("a", 1, 0)];
    let context = sessions.begin(&request(0, 0, partitions), &administrator());
    assert_eq!(sessions.end_throttled(context.expect("a new session")), 0);
    assert_eq!(sessions.count(), 0);
    let id = open(&sessions, partitions);
    let context = sessions.begin(&request(id, 1, &[]), &administrator());
    assert_eq!(sessions.end_throttled(context.expect("the next epoch")), id);
    let context = sessions
        .begin(&request(id, 2, &[]), &administrator())
        .expect("the epoch after");
    let parts = vec![part("a", 0, 7, ""), part("a", 1, 0, "")];
    assert_eq!(respond(&sessions, context, parts), ["a-0"]);
}

#[test]
fn oversized_list_of_forgotten_partitions_ends_the_session() {
    for (name_bytes, count) in [(MAX_TOPIC_NAME_BYTES + 1, 1), (1, 11)] {
        let sessions = FetchSessions::new(1, bytes_for(10), AllowanceRule::DEFAULT);
        let created = sessions.begin(&request(0, 0, &[("a", 0, 0)]), &administrator());
        let id = created.expect("the session should fit").session_id;
        let mut update = forget(request(id, 1, &[]), &"x".repeat(name_bytes), 0);
        update.forgotten_topics_data[0].partitions = vec![0; count];
        let error = sessions.begin(&update, &administrator()).err();
        assert_eq!(error, Some(ErrorCode::FetchSessionIdNotFound));
        assert_eq!((sessions.count(), sessions.used_bytes()), (0, 0));
    }
}
