//! The raft transport: routes messages to the brokers that host their replicas, and batches them
//! per broker and lane.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use raft::eraftpb::{Message, MessageType};

use super::context::PeerContext;
use super::frame::{FrameBody, OVERHEAD_BYTES, OutgoingFrame};
use super::messages;
use super::{BrokerId, Lane};
use millrace_common::ports::{PeerId, RaftGroupId, Transport};

/// A batch is sent without waiting for a flush when it would exceed this size.
const MAX_BATCH_BYTES: usize = 256 << 10;

/// The transport of one raft worker, with the routes of that worker's groups.
#[derive(Debug)]
pub struct PeerTransport {
    context: Arc<PeerContext>,
    lane: Lane,
    /// Each route is sorted by peer, because that of the metadata group lists every node.
    routes: HashMap<RaftGroupId, Vec<(PeerId, BrokerId)>>,
    batches: BTreeMap<(BrokerId, Lane), MessageBatch>,
}

#[derive(Debug, Default)]
struct MessageBatch {
    body: FrameBody,
    messages: u64,
    snapshots: Vec<(RaftGroupId, PeerId)>,
}

impl PeerTransport {
    pub(super) fn new(context: Arc<PeerContext>, lane: Lane) -> PeerTransport {
        PeerTransport {
            context,
            lane,
            routes: HashMap::new(),
            batches: BTreeMap::new(),
        }
    }

    /// Sets the brokers that host a group's replicas, replacing any previous route.
    pub fn set_route(
        &mut self,
        group: RaftGroupId,
        replicas: impl Iterator<Item = (PeerId, BrokerId)>,
    ) {
        let mut replicas = Vec::from_iter(replicas);
        replicas.sort_by_key(|(peer, _)| *peer);
        self.routes.insert(group, replicas);
    }

    pub fn remove_route(&mut self, group: RaftGroupId) {
        self.routes.remove(&group);
    }

    pub fn broker_of(&self, group: RaftGroupId, peer: PeerId) -> Option<BrokerId> {
        let replicas = self.routes.get(&group)?;
        let (found, broker) = replicas.get(replicas.partition_point(|(id, _)| *id < peer))?;
        (*found == peer).then_some(*broker)
    }

    fn send_on(&mut self, lane: Lane, group: RaftGroupId, messages: Vec<Message>) {
        for message in messages {
            match self.broker_of(group, PeerId(message.to)) {
                Some(broker) => self.add_to_batch(broker, lane, group, &message),
                None if message.get_msg_type() == MessageType::MsgSnapshot => {
                    self.context
                        .handler
                        .on_snapshot_sent(group, PeerId(message.to), false);
                }
                None => {}
            }
        }
    }

    fn add_to_batch(
        &mut self,
        broker: BrokerId,
        lane: Lane,
        group: RaftGroupId,
        message: &Message,
    ) {
        let batch = self.batches.entry((broker, lane)).or_default();
        // Start a new frame if the message might not fit into the current one.
        let max_bytes = self.context.settings.max_frame_bytes.min(MAX_BATCH_BYTES);
        if batch.messages > 0 && batch.body.len() + max_encoded_len(message) > max_bytes {
            let full = std::mem::take(batch);
            self.send_batch(broker, lane, full);
        }
        let batch = self.batches.entry((broker, lane)).or_default();
        messages::put(&mut batch.body, group, message);
        batch.messages += 1;
        if message.get_msg_type() == MessageType::MsgSnapshot {
            batch.snapshots.push((group, PeerId(message.to)));
        }
        if batch.messages as usize == messages::MAX_MESSAGES {
            let full = std::mem::take(batch);
            self.send_batch(broker, lane, full);
        }
    }

    fn send_batch(&self, broker: BrokerId, lane: Lane, batch: MessageBatch) {
        let MessageBatch {
            body,
            messages,
            snapshots,
        } = batch;
        let frame = OutgoingFrame::raft(body, messages, snapshots);
        let bytes = frame.len();
        let limit = self.context.settings.max_frame_bytes;
        if bytes > limit {
            self.context.log_limited(|| {
                tracing::error!(
                    broker,
                    bytes,
                    limit,
                    "raft message exceeds the maximum frame size"
                );
            });
        }
        let handler = &*self.context.handler;
        match self.context.peer(broker) {
            Some(peer) => peer.send_messages(lane, frame, handler),
            None => {
                for (group, peer) in frame.snapshots {
                    handler.on_snapshot_sent(group, peer, false);
                }
            }
        }
    }
}

impl Transport for PeerTransport {
    fn send(&mut self, group: RaftGroupId, messages: Vec<Message>) {
        self.send_on(self.lane, group, messages);
    }

    fn send_urgent(&mut self, group: RaftGroupId, messages: Vec<Message>) {
        self.send_on(Lane::Urgent, group, messages);
    }

    fn flush(&mut self) {
        while let Some(((broker, lane), batch)) = self.batches.pop_first() {
            if batch.messages > 0 {
                self.send_batch(broker, lane, batch);
            }
        }
    }
}

/// Returns an upper bound on a message's encoded size, assuming maximum-length varints.
fn max_encoded_len(message: &Message) -> usize {
    const MAX_HEADER_BYTES: usize = 256;
    const MAX_ENTRY_HEADER_BYTES: usize = 32;
    let entries: usize = message
        .entries
        .iter()
        .map(|entry| MAX_ENTRY_HEADER_BYTES + entry.context.len() + entry.data.len())
        .sum();
    let snapshot = message.get_snapshot().data.len();
    OVERHEAD_BYTES + MAX_HEADER_BYTES + message.context.len() + entries + snapshot
}
