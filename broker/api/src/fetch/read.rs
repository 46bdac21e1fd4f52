//! One partition of a fetch: what can be said of it, and its records.

use super::near::Reader;
use super::session::Wanted;
use super::{Call, Key, ahead};
use crate::Broker;
use crate::refusal::Refused;
use crate::topics::{self, Held};
use millrace_common::budget::MODEST_BYTES;
use millrace_replica::ReadError;
use millrace_metadata::BrokerId;
use millrace_partition::{Mark, Positions, WaitEnded};
use millrace_cluster::reconcile::Hosting;
use millrace_common::ids::Offset;
use bytes::Bytes;
use futures_util::future::join_all;
use millrace_wire::ErrorCode;
use millrace_wire::messages::fetch_response::{
    AbortedTransaction, EpochEndOffset, LeaderIdAndEpoch, PartitionData,
};
use millrace_wire::messages::{self, ProducerId};
use std::future::Future;
use std::time::Duration;

/// How long a partition that is being taken away may be found still.
const GOING: Duration = Duration::from_millis(10);

/// Of smaller answers the next is read as fast as it is asked for.
const AHEAD_BYTES: u64 = 64 << 10;

/// Reads of one request that may wait for the disk at the same time.
const MAX_TOGETHER: usize = 4;

/// An answer is nearly full when less than this part of it is left.
const LAST_PART: u64 = 8;

/// What of a request holds for all its partitions.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub max_bytes: u64,
    /// How far the client may read.
    pub mark: Mark,
    pub by_id: bool,
    /// Whether replicas that follow will do.
    pub may_follow: bool,
}

/// Where a fetch looks partitions up.
pub struct Place<'a> {
    pub broker: &'a Broker,
    pub hosting: &'a Hosting,
    /// The client's.
    pub listener: &'a str,
    pub reader: Option<&'a Reader>,
}

impl Place<'_> {
    fn find(&self, wanted: &Wanted, limits: &Limits) -> Result<Held, ErrorCode> {
        let key = &wanted.key;
        let topic = topics::find(self.hosting, &key.name, &key.id, limits.by_id)?;
        let epoch = wanted.partition.current_leader_epoch;
        match limits.may_follow {
            true => {
                let cluster = self.broker.replicas.cluster();
                topics::led_or_followed(cluster, topic, key.partition, epoch)
            }
            false => topics::led(topic, key.partition, epoch),
        }
    }

    /// The broker that the client is to read a partition from, when that is another one.
    fn nearer(&self, held: &Held, index: i32) -> Option<BrokerId> {
        let reader = self.reader.filter(|_| held.positions.leads())?;
        let index = usize::try_from(index).ok()?;
        let partition = held.topic.topic.partitions.get(index)?;
        reader.nearer(self.broker, self.listener, partition)
    }
}

/// A partition at the moment it was looked up.
pub struct Partition {
    key: Key,
    offset: Offset,
    max_bytes: u64,
    state: State,
}

enum State {
    Refused(ErrorCode),
    /// The client's log is not this one's from there on (KIP-595).
    Diverges {
        held: Box<Held>,
        epoch: i32,
        end: Offset,
    },
    Readable(Box<Held>),
    /// Another broker's replica is nearer to the client.
    Elsewhere {
        held: Box<Held>,
        nearer: BrokerId,
    },
}

/// One partition of an answer.
pub struct Part {
    pub key: Key,
    pub data: PartitionData,
}

impl State {
    fn of(place: &Place<'_>, held: Held, wanted: &Wanted, offset: Offset) -> State {
        match diverging(&held, wanted.partition.last_fetched_epoch, offset) {
            Err(error) => return State::Refused(error),
            Ok(Some((epoch, end))) => {
                return State::Diverges {
                    held: Box::new(held),
                    epoch,
                    end,
                };
            }
            Ok(None) => {}
        }
        // What is not committed yet is there, and waited for; and a follower waits for what its leader may have.
        let is_beyond = held.positions.leads() && offset > held.positions.log_end;
        if offset < held.positions.log_start || is_beyond {
            return State::Refused(ErrorCode::OffsetOutOfRange);
        }
        match place.nearer(&held, wanted.key.partition) {
            Some(nearer) => State::Elsewhere {
                held: Box::new(held),
                nearer,
            },
            None => State::Readable(Box::new(held)),
        }
    }
}

impl Partition {
    pub fn look_up(place: &Place<'_>, wanted: &Wanted, limits: &Limits) -> Partition {
        let asked = &wanted.partition;
        let offset = Offset(asked.fetch_offset);
        let state = match place.find(wanted, limits) {
            Err(error) => State::Refused(error),
            Ok(held) => State::of(place, held, wanted, offset),
        };
        Partition {
            key: wanted.key.clone(),
            offset,
            max_bytes: u64::try_from(asked.partition_max_bytes).unwrap_or(0),
            state,
        }
    }

    /// Whether there is something to say that more records would not change. As in Kafka, that nothing is known of a
    /// partition can wait until there is something to say of others: clients ask again for topics that were deleted.
    pub fn must_answer(&self) -> bool {
        match &self.state {
            State::Refused(ErrorCode::UnknownTopicId | ErrorCode::UnknownTopicOrPartition) => false,
            State::Refused(_) | State::Diverges { .. } | State::Elsewhere { .. } => true,
            State::Readable(_) => false,
        }
    }

    /// Whether each of its batches fits into a small answer. One comes however large it is.
    fn is_modest(&self) -> bool {
        match &self.state {
            State::Readable(held) => held.topic.config.max_message_bytes as usize <= MODEST_BYTES,
            _ => true,
        }
    }

    pub fn is_readable(&self) -> bool {
        matches!(self.state, State::Readable(_))
    }

    fn has_records(&self, limits: &Limits) -> bool {
        matches!(&self.state, State::Readable(held) if held.positions.at(limits.mark) > self.offset)
    }

    /// About how many bytes could be read: exactly as many as there are would take the read itself.
    pub fn readable_bytes(&self, limits: &Limits) -> u64 {
        match &self.state {
            State::Readable(held) if self.has_records(limits) => {
                let upto = held.positions.at(limits.mark);
                let most = self.max_bytes.max(1);
                let bytes = held.handle.bytes_between(self.offset, upto, most);
                bytes.clamp(1, most)
            }
            _ => 0,
        }
    }

    pub fn wait_past(
        &self,
        limits: &Limits,
    ) -> Option<impl Future<Output = Result<Positions, WaitEnded>> + Send + use<>> {
        match &self.state {
            State::Readable(held) => {
                let handle = held.handle.clone();
                let mark = limits.mark;
                let seen = held.positions.at(mark).max(self.offset);
                Some(async move {
                    match handle.wait_past(mark, seen).await {
                        Ok(positions) => Ok(positions),
                        // As many wait as may: this one looks again at its deadline.
                        Err(WaitEnded::TooMany) => std::future::pending().await,
                        // Who looks again at once may find it still there, and keep a thread from taking it away.
                        Err(ended) => {
                            tokio::time::sleep(GOING).await;
                            Err(ended)
                        }
                    }
                })
            }
            _ => None,
        }
    }
}

/// Where the client's log parts from this one, when it says which epoch its last record has.
fn diverging(
    held: &Held,
    last_fetched_epoch: i32,
    offset: Offset,
) -> Result<Option<(i32, Offset)>, ErrorCode> {
    if last_fetched_epoch < 0 {
        return Ok(None);
    }
    match held.handle.view().end_offset_for(last_fetched_epoch) {
        Some((epoch, end)) if epoch < last_fetched_epoch || end < offset => Ok(Some((epoch, end))),
        Some(_) => Ok(None),
        // No log of ours has such an epoch: the client begins anew.
        None => Err(ErrorCode::OffsetOutOfRange),
    }
}

/// Reads all of them in order, until the request's bytes are used up. The first batch of the first that has one comes even
/// if it is larger (KIP-74).
pub async fn all(call: &Call, partitions: Vec<Partition>, limits: &Limits) -> Vec<Part> {
    let mut left = limits.max_bytes;
    let readable: u64 = partitions
        .iter()
        .map(|partition| partition.readable_bytes(limits))
        .sum();
    // At once for all of them: two requests that each hold some and wait for more would wait for ever.
    if readable > 0 {
        let reads = &call.broker.reads;
        if !reads.has(readable.min(left) as usize) {
            // What is kept for this client must not be what it waits for.
            call.caller.ahead.forget();
            // Those who read slowly may hold all that there is for large answers. Then others get smaller ones, and need not wait for them.
            if !reads.has(readable.min(left) as usize)
                && partitions.iter().all(Partition::is_modest)
            {
                left = left.min(MODEST_BYTES as u64);
            }
        }
        call.hold(reads.take(readable.min(left) as usize).await);
    }
    let mut turn = Turn {
        left,
        is_first: true,
        is_crowded: readable > left && partitions.len() > 1,
    };
    let mut parts = Vec::with_capacity(partitions.len());
    let mut partitions = partitions.into_iter();
    while partitions.len() > 0 {
        let count = turn.together(partitions.as_slice(), limits);
        let reads = partitions.by_ref().take(count);
        let mut reads = reads.map(move |partition| one(call, partition, limits, turn));
        if count > 1 {
            parts.extend(join_all(reads).await.into_iter().map(|got| turn.count(got)));
        } else if let Some(read) = reads.next() {
            parts.push(turn.count(read.await));
        }
    }
    parts
}

/// How far an answer has come when it is a partition's turn.
#[derive(Clone, Copy)]
struct Turn {
    left: u64,
    /// None before it had records.
    is_first: bool,
    /// There is no room for all of them.
    is_crowded: bool,
}

/// What a partition gives an answer.
struct Got {
    part: Part,
    /// The answer is nearly full, and its next batch has no room. Those of the others are not read to see whether one of them has.
    fills: bool,
}

impl Turn {
    fn together(&self, next: &[Partition], limits: &Limits) -> usize {
        match self.is_first || !next.first().is_some_and(|one| one.has_records(limits)) {
            true => 1,
            false => together(next.iter().map(|one| one.max_bytes), self.left),
        }
    }

    fn count(&mut self, Got { part, fills }: Got) -> Part {
        let bytes = part.data.records.as_ref().map_or(0, Bytes::len) as u64;
        self.is_first &= bytes == 0;
        self.left = match fills {
            true => 0,
            false => self.left.saturating_sub(bytes),
        };
        part
    }
}

/// How many of the next partitions are read side by side: one, or those for which enough is `left` whatever the others get.
fn together(max_bytes: impl Iterator<Item = u64>, left: u64) -> usize {
    let fitting = max_bytes.take(MAX_TOGETHER).scan(left, |left, bytes| {
        *left = left.checked_sub(bytes)?;
        Some(())
    });
    fitting.count().max(1)
}

async fn one(call: &Call, partition: Partition, limits: &Limits, turn: Turn) -> Got {
    let Partition {
        key,
        offset,
        max_bytes,
        state,
    } = partition;
    let mut data = PartitionData::default();
    data.partition_index = key.partition;
    data.records = Some(Bytes::new());
    // Told to those who read committed records only.
    data.aborted_transactions = None;
    let mut fills = false;
    match state {
        State::Refused(error) => refuse(&mut data, error),
        State::Diverges { held, epoch, end } => {
            tell_positions(&mut data, &held.positions);
            let mut diverging = EpochEndOffset::default();
            diverging.epoch = epoch;
            diverging.end_offset = end.0;
            data.diverging_epoch = diverging;
        }
        State::Elsewhere { held, nearer } => {
            tell_positions(&mut data, &held.positions);
            data.preferred_read_replica = messages::BrokerId(nearer);
        }
        // A follower's, which lacks what the client has read: its leader may have more to say.
        State::Readable(held) if offset > held.positions.log_end => {
            refuse(&mut data, ErrorCode::OffsetNotAvailable);
        }
        State::Readable(held) => {
            tell_positions(&mut data, &held.positions);
            if limits.mark == Mark::LastStable {
                data.aborted_transactions = Some(Vec::new());
            }
            let wanted = ahead::Wanted {
                group: held.handle.group(),
                from: offset,
                mark: limits.mark,
                max_bytes,
            };
            match add_records(call, &held, wanted, turn, &mut data).await {
                Ok(is_cut) => fills = is_cut && turn.left < limits.max_bytes / LAST_PART,
                Err(refused) => {
                    if refused.code != ErrorCode::OffsetOutOfRange {
                        tracing::error!(topic = held.topic.topic.name, partition = key.partition, %offset, reason = refused.message, "cannot read");
                    }
                    refuse(&mut data, refused.code);
                }
            }
        }
    }
    let part = Part { key, data };
    Got { part, fills }
}

/// Those that the answer has room for. Says whether a read has left some out for want of that room.
async fn add_records(
    call: &Call,
    held: &Held,
    mut wanted: ahead::Wanted,
    turn: Turn,
    data: &mut PartitionData,
) -> Result<bool, Refused> {
    let (from, upto) = (wanted.from, held.positions.at(wanted.mark));
    if upto <= from {
        return Ok(false);
    }
    if wanted.max_bytes.min(turn.left) == 0 && !turn.is_first {
        read_ahead(call, held, wanted);
        return Ok(false);
    }
    let is_short = turn.left < wanted.max_bytes;
    wanted.max_bytes = wanted.max_bytes.min(turn.left);
    let records = read(call, held, wanted, turn.is_first).await?;
    held.topic.counters.fetched(records.len());
    if !turn.is_crowded {
        read_on(call, held, wanted, &records);
    }
    if wanted.mark == Mark::LastStable {
        data.aborted_transactions = Some(aborted(held, from, &records));
    }
    let is_cut = is_short && end_of(&records, from) < upto;
    data.records = Some(records);
    Ok(is_cut)
}

/// On a thread that may wait for the disk, unless what is wanted is in memory. Empty when the first batch is larger than `max_bytes` and need not come.
async fn read(
    call: &Call,
    held: &Held,
    wanted: ahead::Wanted,
    is_first: bool,
) -> Result<Bytes, Refused> {
    let ahead::Wanted {
        from,
        mark,
        max_bytes,
        ..
    } = wanted;
    let fitting = |records: Bytes| match records.len() as u64 > max_bytes && !is_first {
        true => Bytes::new(),
        false => records,
    };
    if let Some(records) = call.caller.ahead.take(wanted).await {
        return Ok(fitting(records));
    }
    if let Some(records) = held.handle.read_at_once(from, mark, max_bytes) {
        return Ok(fitting(records));
    }
    let handle = held.handle.clone();
    let work = tokio::task::spawn_blocking(move || -> Result<_, ReadError> {
        handle.read(from, mark, max_bytes)
    });
    let records = work
        .await
        .map_err(|error| Refused::new(ErrorCode::UnknownServerError, error.to_string()))??;
    Ok(fitting(records))
}

/// When the client got about as much as it takes at once.
fn read_on(call: &Call, held: &Held, got: ahead::Wanted, records: &Bytes) {
    // One batch may be larger than what the client takes, and than what is counted for it.
    if (much_of(&got)..=got.max_bytes).contains(&(records.len() as u64)) {
        let from = end_of(records, got.from);
        read_ahead(call, held, ahead::Wanted { from, ..got });
    }
}

/// When there is about as much as the client takes at once.
fn read_ahead(call: &Call, held: &Held, wanted: ahead::Wanted) {
    let (much, upto) = (much_of(&wanted), held.positions.at(wanted.mark));
    if much <= wanted.max_bytes
        && !call.caller.ahead.is_full()
        && held.handle.bytes_between(wanted.from, upto, much) >= much
    {
        let memory = &call.broker.reads;
        call.caller.ahead.begin(&held.handle, wanted, memory);
    }
}

fn much_of(wanted: &ahead::Wanted) -> u64 {
    (wanted.max_bytes / 2).max(AHEAD_BYTES)
}

/// Where the client goes on.
fn end_of(records: &Bytes, from: Offset) -> Offset {
    let batches = millrace_wire::batch::split(records.clone()).flatten();
    let last = batches.last();
    last.map_or(from, |batch| Offset(batch.header().next_offset()))
}

fn refuse(data: &mut PartitionData, error: ErrorCode) {
    data.error_code = error.code();
    data.high_watermark = -1;
    data.last_stable_offset = -1;
    data.log_start_offset = -1;
    data.records = Some(Bytes::new());
    // As Kafka tells it, which looks no further then.
    if matches!(
        error,
        ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId
    ) {
        data.aborted_transactions = Some(Vec::new());
    }
    if matches!(
        error,
        ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch
    ) {
        let mut leader = LeaderIdAndEpoch::default();
        leader.leader_id = messages::BrokerId(-1);
        data.current_leader = leader;
    }
}

fn tell_positions(data: &mut PartitionData, positions: &Positions) {
    data.high_watermark = positions.high_watermark.0;
    data.last_stable_offset = positions.last_stable.0;
    data.log_start_offset = positions.log_start.0;
}

/// In the order of their first offsets: clients rely on it.
fn aborted(held: &Held, from: Offset, records: &Bytes) -> Vec<AbortedTransaction> {
    let to = end_of(records, from);
    let mut found = held.handle.view().aborted_in(from, to);
    found.sort_by_key(|transaction| transaction.first_offset);
    let entry = |transaction: &millrace_partition::aborted::AbortedTransaction| {
        let mut entry = AbortedTransaction::default();
        entry.producer_id = ProducerId(transaction.producer_id);
        entry.first_offset = transaction.first_offset.0;
        entry
    };
    found.iter().map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_that_are_read_together_cannot_exceed_the_request() {
        let count = |left| together([10, 10, 30, 1, 1, 1].into_iter(), left);
        assert_eq!([0, 19, 20, 49, 50, 1000].map(count), [1, 1, 2, 2, 3, 4]);
    }
}
