//! Fetch: record batches from some partitions, as they are stored.
//!
//! [`session`] knows what a client has asked for before (KIP-227) and tells what an answer may leave out; [`read`] reads
//! partitions, and [`ahead`] what will be asked for next; [`near`] says whether a client had better read from a follower (KIP-392); here is what is waited for: an
//! answer goes out when `min_bytes` are there, when a partition has an error or something new to say, or after
//! `max_wait_ms`.

mod ahead;
mod near;
mod read;
mod session;

pub use ahead::Ahead;
pub use session::Sessions;

use super::{Call, Reply, code, topics};
use millrace_partition::Mark;
use millrace_common::planted::{self, Planted};
use millrace_quota::Kind;
use bytes::Bytes;
use futures_util::future::select_all;
use millrace_wire::ErrorCode;
use millrace_wire::messages::fetch_response::{
    FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
};
use millrace_wire::messages::metadata_response::MetadataResponseBroker;
use millrace_wire::messages::traits::Encodable as _;
use millrace_wire::messages::{BrokerId, FetchRequest, FetchResponse, TopicName, Uuid};
use near::Reader;
use read::{Limits, Part, Partition, Place};
use session::{Begun, Wanted};
use std::time::Duration;
use tokio::time::Instant;

/// From here on topics are named by id.
pub const BY_ID: i16 = 13;

/// From here on consumers may read from followers, and say where they stand.
const BY_RACK: i16 = 11;

/// Clients of before do not know KAFKA_STORAGE_ERROR, and would not look for another leader.
const WITH_STORAGE_ERRORS: i16 = 6;

/// From here on it is told where brokers are reached.
const WITH_NODES: i16 = 16;

const READ_COMMITTED: i8 = 1;

/// Records of an answer that has fewer are copied into its frame.
const COPIED_BYTES: usize = 32 << 10;

/// An answer is in memory whole, and is not on its way while it is read: a client that would take more than this gets it sooner in several.
const AMPLE_BYTES: u64 = 8 << 20;

/// The longest wait, whatever a client asks for: it is told that there is nothing, and asks again. One that is gone holds its place for so long.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// A partition in a request or a session: by name before [`BY_ID`], by id from there on.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Key {
    pub name: TopicName,
    pub id: Uuid,
    pub partition: i32,
}

pub async fn handle(call: &Call, request: FetchRequest) -> Reply<FetchResponse> {
    let begun = match call.broker.sessions.begin(&request) {
        Ok(begun) => begun,
        Err(error) => return Reply::Answer(failed(error)),
    };
    let max_bytes = u64::try_from(request.max_bytes).unwrap_or(0);
    let min_bytes = u64::try_from(request.min_bytes).unwrap_or(0);
    let most_bytes = call.most_bytes(Kind::Fetch).unwrap_or(u64::MAX);
    let limits = Limits {
        max_bytes: max_bytes
            .min(u64::try_from(call.broker.config().fetch_max_bytes).unwrap_or(0))
            .min(ample_bytes(begun.wanted(), min_bytes))
            .min(most_bytes),
        mark: match request.isolation_level {
            _ if planted::is(Planted::ReadAboveCommit) => Mark::LogEnd,
            READ_COMMITTED => Mark::LastStable,
            _ => Mark::HighWatermark,
        },
        by_id: call.version >= BY_ID,
        may_follow: call.version >= BY_RACK && is_consumer(&request),
    };
    let reader = Reader::of(call, &request).filter(|_| limits.may_follow);
    let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0)).min(MAX_WAIT);
    let deadline = Instant::now() + wait;
    let wish = Wish {
        wanted: begun.wanted(),
        reader,
        min_bytes,
        deadline,
    };
    let parts = fetch(call, &wish, &limits).await;
    if is_too_much(call, &parts) {
        // Who is over a quota gets nothing: records would be paid for twice, by who sends them and by who waits for them.
        let mut response = FetchResponse::default();
        response.session_id = call.broker.sessions.put_off(begun);
        return Reply::Answer(response);
    }
    Reply::Answer(answer(call, begun, parts))
}

/// Who asks for more at least, or of one partition, gets that.
fn ample_bytes(wanted: &[Wanted], min_bytes: u64) -> u64 {
    let of_one = wanted.iter().map(|one| one.partition.partition_max_bytes);
    let of_one = u64::try_from(of_one.max().unwrap_or(0)).unwrap_or(0);
    AMPLE_BYTES.max(min_bytes + of_one)
}

/// Takes the answer of the client's quotas, unless it must not have it.
fn is_too_much(call: &Call, parts: &[Part]) -> bool {
    if !call.is_limited(Kind::Fetch) && !call.is_limited(Kind::Request) {
        return false;
    }
    let has_records = |part: &&Part| part.data.records.as_ref().is_some_and(|r| !r.is_empty());
    let size = |part: &Part| part.data.compute_size(call.version).unwrap_or(0);
    let bytes = parts.iter().filter(has_records).map(size).sum();
    call.take_bytes(Kind::Fetch, bytes);
    call.take_time();
    let is_too_much = call.is_throttled();
    if is_too_much {
        call.give_back(Kind::Fetch, bytes);
    }
    is_too_much
}

/// Not a replica of Kafka's kind, of which there are none here.
fn is_consumer(request: &FetchRequest) -> bool {
    request.replica_id.0 < 0 && request.replica_state.replica_id.0 < 0
}

/// What a client waits for.
struct Wish<'a> {
    wanted: &'a [Wanted],
    reader: Option<Reader>,
    min_bytes: u64,
    deadline: Instant,
}

/// Reads until there is enough, or until the deadline.
async fn fetch(call: &Call, wish: &Wish<'_>, limits: &Limits) -> Vec<Part> {
    let (min_bytes, deadline) = (wish.min_bytes, wish.deadline);
    loop {
        let (partitions, is_useless) = look_up(call, wish, limits);
        let available: u64 = partitions
            .iter()
            .map(|partition| partition.readable_bytes(limits))
            .sum();
        let is_late = Instant::now() >= deadline || call.broker.stopping.is_cancelled();
        if is_late
            || is_useless
            || wish.wanted.is_empty()
            || available >= min_bytes.min(limits.max_bytes)
            || available > 0 && min_bytes <= 1
        {
            return read::all(call, partitions, limits).await;
        }
        let began = Instant::now();
        tokio::select! {
            () = await_more(&partitions, limits, deadline) => {}
            () = call.broker.stopping.cancelled() => {}
        }
        call.waited(began.elapsed());
    }
}

/// Every partition that is wanted, in the request's order, and whether waiting is of no use.
fn look_up(call: &Call, wish: &Wish<'_>, limits: &Limits) -> (Vec<Partition>, bool) {
    let place = Place {
        broker: &call.broker,
        hosting: &call.broker.replicas.hosting(),
        listener: &call.caller.listener,
        reader: wish.reader.as_ref(),
    };
    let wanted = wish.wanted.iter();
    let partitions: Vec<Partition> = wanted
        .map(|wanted| Partition::look_up(&place, wanted, limits))
        .collect();
    let is_useless = partitions.iter().any(Partition::must_answer)
        || !partitions.iter().any(Partition::is_readable);
    (partitions, is_useless)
}

/// Returns when one of them has more than now, when its leader changes, or at `deadline`.
async fn await_more(partitions: &[Partition], limits: &Limits, deadline: Instant) {
    let waits: Vec<_> = partitions
        .iter()
        .filter_map(|partition| partition.wait_past(limits))
        .map(Box::pin)
        .collect();
    match waits.is_empty() {
        true => tokio::time::sleep_until(deadline).await,
        false => {
            // What ends a wait is looked at by who reads next.
            let _ = tokio::time::timeout_at(deadline, select_all(waits)).await;
        }
    }
}

fn answer(call: &Call, begun: Begun, mut parts: Vec<Part>) -> FetchResponse {
    let by_id = call.version >= BY_ID;
    let is_moved = tell_leaders(call, &mut parts, by_id);
    if call.version < WITH_STORAGE_ERRORS {
        for part in &mut parts {
            if part.data.error_code == ErrorCode::KafkaStorageError.code() {
                part.data.error_code = ErrorCode::NotLeaderOrFollower.code();
            }
        }
    }
    let (session_id, parts) = call.broker.sessions.end(begun, parts);
    let mut response = FetchResponse::default();
    response.session_id = session_id;
    for Part { key, data, .. } in parts {
        let is_same = |topic: &FetchableTopicResponse| match by_id {
            true => topic.topic_id == key.id,
            false => topic.topic == key.name,
        };
        if !response.responses.last().is_some_and(is_same) {
            let mut topic = FetchableTopicResponse::default();
            match by_id {
                true => topic.topic_id = key.id,
                false => topic.topic = key.name.clone(),
            }
            response.responses.push(topic);
        }
        if let Some(topic) = response.responses.last_mut() {
            topic.partitions.push(data);
        }
    }
    if is_moved && call.version >= WITH_NODES {
        response.node_endpoints = endpoints(call);
    }
    response
}

/// Says who leads what is not led here (KIP-951), as far as that is known.
fn tell_leaders(call: &Call, parts: &mut [Part], by_id: bool) -> bool {
    let is_refused = |part: &&mut Part| {
        let (moved, fenced) = (ErrorCode::NotLeaderOrFollower, ErrorCode::FencedLeaderEpoch);
        [moved.code(), fenced.code()].contains(&part.data.error_code)
    };
    let mut refused = parts.iter_mut().filter(is_refused).peekable();
    if refused.peek().is_none() {
        return false;
    }
    let mut is_moved = false;
    let hosting = call.broker.replicas.hosting();
    for Part { key, data, .. } in refused {
        let topic = topics::find(&hosting, &key.name, &key.id, by_id);
        let told = topic.ok().and_then(|topic| {
            let here = || topics::led(topic, key.partition, -1).ok();
            topics::leader_elsewhere(&call.broker, topic, key.partition)
                .or_else(|| Some((call.broker.id(), here()?.epoch())))
        });
        if let Some((leader, epoch)) = told {
            let mut current = LeaderIdAndEpoch::default();
            current.leader_id = BrokerId(leader);
            current.leader_epoch = epoch;
            data.current_leader = current;
            is_moved = true;
        }
    }
    is_moved
}

/// Takes the records of an answer out of it, to be sent from where they are; none when there are so few that they are copied sooner.
pub fn records(response: &mut FetchResponse) -> Vec<Bytes> {
    let topics = response.responses.iter();
    let partitions = topics.flat_map(|topic| &topic.partitions);
    let bytes = partitions.map(|partition| partition.records.as_ref().map_or(0, Bytes::len));
    if bytes.sum::<usize>() < COPIED_BYTES {
        return Vec::new();
    }
    let topics = response.responses.iter_mut();
    let partitions = topics.flat_map(|topic| &mut topic.partitions);
    let take = |partition: &mut PartitionData| partition.records.replace(Bytes::new());
    partitions
        .map(|partition| take(partition).unwrap_or_default())
        .collect()
}

fn endpoints(call: &Call) -> Vec<NodeEndpoint> {
    let endpoint = |broker: MetadataResponseBroker| {
        let mut endpoint = NodeEndpoint::default();
        endpoint.node_id = broker.node_id;
        endpoint.host = broker.host;
        endpoint.port = broker.port;
        endpoint.rack = broker.rack;
        endpoint
    };
    super::metadata::brokers(call)
        .into_iter()
        .map(endpoint)
        .collect()
}

fn failed(error: ErrorCode) -> FetchResponse {
    let mut response = FetchResponse::default();
    response.error_code = code(error);
    response
}
