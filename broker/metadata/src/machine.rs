//! The metadata state machine. It holds the committed image and, on the active controller, a second
//! image that includes uncommitted proposals.

use super::change::{MetadataChange, MetadataSnapshot};
use super::command::{MetadataCommand, MetadataOutput, MetadataRejection};
use super::decide::decide_within;
use super::{CommitObserver, CommittedChange, MetadataImage, MetadataLimits};
use bytes::Bytes;
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::{Index, PeerId, PreparedCommand, StateMachine, Term};
use prost::Message as _;
use raft::eraftpb::{Entry, EntryType};
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::watch;

/// The local metadata log cannot be decoded or applied, so the broker must stop.
#[derive(Clone, Debug, thiserror::Error)]
#[error("metadata: {0}")]
pub struct MetadataFault(pub String);

#[derive(Debug)]
pub struct MetadataStateMachine {
    image: watch::Sender<Arc<MetadataImage>>,
    /// The image including uncommitted changes. Only set while this replica is the leader.
    uncommitted: Option<UncommittedState>,
    pending: Option<MetadataChange>,
    limits: MetadataLimits,
    observer: Option<CommitObserver>,
    /// The entries that the observer may have received before the last restart. It has received all
    /// earlier ones.
    replayed: Range<Index>,
}

#[derive(Debug)]
struct UncommittedState {
    term: Term,
    image: MetadataImage,
}

impl MetadataStateMachine {
    /// Creates the empty state of a new cluster.
    pub fn new() -> MetadataStateMachine {
        MetadataStateMachine::with(MetadataImage::default())
    }

    /// Restores the state from the output of [`StateMachine::snapshot`].
    pub fn from_snapshot_row(row: &[u8]) -> Result<MetadataStateMachine, MetadataFault> {
        decode(row).map(MetadataStateMachine::with)
    }

    fn with(image: MetadataImage) -> MetadataStateMachine {
        MetadataStateMachine {
            image: watch::Sender::new(Arc::new(image)),
            uncommitted: None,
            pending: None,
            limits: MetadataLimits::UNLIMITED,
            observer: None,
            replayed: Index::ZERO..Index::ZERO,
        }
    }

    /// Sets the limits that this replica enforces while it is the active controller.
    pub fn with_limits(self, limits: MetadataLimits) -> MetadataStateMachine {
        MetadataStateMachine { limits, ..self }
    }

    /// Passes each committed change from the start of `replayed` on to `observer`.
    pub fn observe(&mut self, observer: CommitObserver, replayed: Range<Index>) {
        self.observer = Some(observer);
        self.replayed = replayed;
    }

    /// Returns the current committed image.
    pub fn image(&self) -> Arc<MetadataImage> {
        self.image.borrow().clone()
    }

    /// Modifies the image without a log entry. This is only safe if no other replica applies the
    /// log that produced it.
    pub fn amend(&mut self, change: impl FnOnce(&mut MetadataImage)) {
        self.uncommitted = None;
        self.pending = None;
        self.image.send_modify(|image| change(Arc::make_mut(image)));
    }

    pub fn watch(&self) -> watch::Receiver<Arc<MetadataImage>> {
        self.image.subscribe()
    }
}

impl Default for MetadataStateMachine {
    fn default() -> MetadataStateMachine {
        MetadataStateMachine::new()
    }
}

fn decode(row: &[u8]) -> Result<MetadataImage, MetadataFault> {
    let body = row.get(SnapshotHeader::LEN..).ok_or_else(|| {
        MetadataFault(format!(
            "the snapshot is truncated: it has only {} bytes",
            row.len()
        ))
    })?;
    let snapshot = MetadataSnapshot::decode(body)
        .map_err(|error| MetadataFault(format!("the snapshot cannot be decoded: {error}")))?;
    MetadataImage::from_snapshot(&snapshot)
}

fn decode_change(entry: &Entry) -> Result<Option<MetadataChange>, MetadataFault> {
    if entry.get_entry_type() != EntryType::EntryNormal || entry.data.is_empty() {
        return Ok(None);
    }
    MetadataChange::decode(&*entry.data)
        .map(Some)
        .map_err(|error| MetadataFault(format!("entry {} cannot be decoded: {error}", entry.index)))
}

impl StateMachine for MetadataStateMachine {
    type Command = MetadataCommand;
    type Output = MetadataOutput;
    type Rejection = MetadataRejection;
    type Fault = MetadataFault;

    fn prepare(
        &mut self,
        term: Term,
        command: MetadataCommand,
    ) -> Result<PreparedCommand<MetadataOutput>, MetadataRejection> {
        self.pending = None;
        let uncommitted = self
            .uncommitted
            .as_ref()
            .filter(|uncommitted| uncommitted.term == term)
            .ok_or(MetadataRejection::NotLeader { term })?;
        let (change, output) = decide_within(&uncommitted.image, command, self.limits)?;
        let Some(change) = change else {
            // The no-op may depend on an uncommitted change, so wait for that to commit.
            let index = uncommitted.image.version;
            return Ok(PreparedCommand::After { index, output });
        };
        let data = Bytes::from(change.encode_to_vec());
        self.pending = Some(change);
        Ok(PreparedCommand::Entry {
            context: Bytes::new(),
            data,
            output,
        })
    }

    fn rejection_depends_on(&self) -> Index {
        self.uncommitted
            .as_ref()
            .map_or(Index::ZERO, |uncommitted| uncommitted.image.version)
    }

    fn proposed(&mut self, _term: Term, index: Index) {
        let (Some(uncommitted), Some(change)) = (&mut self.uncommitted, self.pending.take()) else {
            debug_assert!(false, "entry {index} was proposed without being prepared");
            return;
        };
        // This cannot fail, because `decide` produced the change from this same image.
        let applied = uncommitted.image.apply(index, &change);
        debug_assert!(applied.is_ok(), "{applied:?}");
    }

    fn become_leader(&mut self, term: Term, unapplied: impl IntoIterator<Item = Entry>) {
        let mut image = (**self.image.borrow()).clone();
        for entry in unapplied {
            let applied = decode_change(&entry).and_then(|change| match change {
                Some(change) => image.apply(Index(entry.index), &change),
                None => Ok(()),
            });
            if applied.is_err() {
                // Applying this entry will fault the replica. Until then, reject all commands.
                self.uncommitted = None;
                return;
            }
        }
        self.pending = None;
        self.uncommitted = Some(UncommittedState { term, image });
    }

    fn become_follower(&mut self, _term: Term, _leader: PeerId) {
        self.uncommitted = None;
        self.pending = None;
    }

    fn apply(&mut self, entry: &Entry) -> Result<(), MetadataFault> {
        let Some(change) = decode_change(entry)? else {
            return Ok(());
        };
        if let Some(observer) = self.observer
            && entry.index >= self.replayed.start
        {
            observer(CommittedChange {
                index: Index(entry.index),
                change: &change,
                image: &self.image(),
                is_replayed: self.replayed.contains(&entry.index),
            });
        }
        let mut applied = Ok(());
        // The image's maps are only copied if a reader currently holds it.
        self.image
            .send_modify(|image| applied = Arc::make_mut(image).apply(Index(entry.index), &change));
        applied
    }

    fn persisted(&mut self, _index: Index) {}

    fn snapshot(&mut self) -> Result<Bytes, MetadataFault> {
        Ok(encode(&self.image.borrow()))
    }

    fn restore(&mut self, snapshot: &raft::eraftpb::Snapshot) -> Result<(), MetadataFault> {
        let image = decode(&snapshot.data)?;
        self.uncommitted = None;
        self.pending = None;
        self.image.send_replace(Arc::new(image));
        Ok(())
    }
}

/// Encodes an image as the state machine's snapshot.
pub(crate) fn encode(image: &MetadataImage) -> Bytes {
    let header = SnapshotHeader {
        next_offset: Offset(0),
        log_start: Offset(0),
    };
    let mut out = header.encode().to_vec();
    let encoded = image.to_snapshot().encode(&mut out);
    encoded.expect("a vector has room for any message");
    out.into()
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
