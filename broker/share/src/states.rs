//! The replicated state of all share groups in one partition.
//!
//! The leader calls [`ShareStates::check`] on the state at the end of its log before it proposes a
//! command. [`ShareStates::apply`] therefore rejects nothing, and depends on no limit.

use crate::codec::{self, MalformedState};
use crate::command::{ShareChange, ShareCommand, ShareRejection};
use crate::progress::{Progress, StoredState, intersection, length};
use millrace_common::ids::Offset;
use millrace_common::varint;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The most share groups that a partition holds. It bounds the size of a snapshot.
pub const MAX_GROUPS: usize = 256;

/// The replicated state of one group. It is cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareState {
    pub state_epoch: i64,
    /// The number of updates in this state epoch.
    pub revision: u64,
    /// `None` until a start offset is chosen.
    pub progress: Option<Progress>,
    pub tenant: Option<Arc<str>>,
}

/// A group's position in a partition, for DescribeShareGroupOffsets and metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShareSummary {
    pub start: Offset,
    /// The number of unfinished offsets below the high watermark (KIP-1226).
    pub lag: i64,
    /// The number of records whose delivery has failed and is being retried.
    pub redeliveries: i64,
}

impl ShareState {
    pub fn start(&self) -> Option<Offset> {
        self.progress.as_ref().map(Progress::start)
    }

    /// Returns `None` until a start offset is chosen. Deleted records do not count as lag.
    pub fn summary(&self, log_start: Offset, high_watermark: Offset) -> Option<ShareSummary> {
        let progress = self.progress.as_ref()?;
        let retained = progress.start().max(log_start)..high_watermark;
        let mut summary = ShareSummary {
            start: retained.start,
            lag: length(&retained),
            redeliveries: 0,
        };

        for range in progress.ranges() {
            let records = length(&intersection(&range.offsets, &retained));
            match range.state {
                StoredState::Finished => summary.lag -= records,
                StoredState::Available if range.delivery_count > 0 => {
                    summary.redeliveries += records
                }
                StoredState::Available | StoredState::Archiving(_) => {}
            }
        }
        Some(summary)
    }

    /// Returns whether any record waits for its dead letter to be written.
    pub fn has_dead_letters(&self) -> bool {
        self.progress
            .iter()
            .flat_map(Progress::ranges)
            .any(|range| matches!(range.state, StoredState::Archiving(_)))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareStates {
    groups: BTreeMap<Arc<str>, ShareState>,
}

impl ShareStates {
    pub fn get(&self, group: &str) -> Option<&ShareState> {
        self.groups.get(group)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &ShareState)> {
        self.groups.iter()
    }

    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Decides whether `command` may be the next one to be applied.
    pub fn check(&self, command: &ShareCommand) -> Result<(), ShareRejection> {
        let Some(state) = self.get(&command.group) else {
            return match &command.change {
                ShareChange::Initialize { tenant, .. } => self.check_room(tenant.as_deref()),
                ShareChange::Update { .. } => Err(ShareRejection::Fenced),
                ShareChange::Delete => Ok(()),
            };
        };

        let is_current = match &command.change {
            ShareChange::Initialize { .. } | ShareChange::Delete => {
                command.state_epoch >= state.state_epoch
            }
            // An update that is based on an older revision could undo an acknowledgement.
            ShareChange::Update { revision, .. } => {
                command.state_epoch == state.state_epoch
                    && *revision == state.revision.wrapping_add(1)
            }
        };
        is_current.ok_or(ShareRejection::Fenced)
    }

    /// Lets a tenant take half of the places that other principals have left, so that it cannot
    /// keep their groups out of the partition.
    fn check_room(&self, tenant: Option<&str>) -> Result<(), ShareRejection> {
        let free = MAX_GROUPS.saturating_sub(self.groups.len());
        let held = self
            .groups
            .values()
            .filter(|state| tenant.is_some() && state.tenant.as_deref() == tenant)
            .count();
        (held < free).ok_or(ShareRejection::TooManyGroups)
    }

    pub fn apply(&mut self, command: &ShareCommand) {
        match &command.change {
            ShareChange::Initialize { start, tenant } => {
                let current = self.get(&command.group);
                if current.is_some_and(|state| state.state_epoch == command.state_epoch) {
                    return;
                }

                let start = start.filter(|start| start.0 >= 0);
                let state = ShareState {
                    state_epoch: command.state_epoch,
                    revision: 0,
                    progress: start.map(|start| Progress::new(start, [])),
                    tenant: current.map_or(tenant, |state| &state.tenant).clone(),
                };
                self.groups.insert(command.group.clone(), state);
            }
            ShareChange::Update { revision, progress } => {
                if let Some(state) = self.groups.get_mut(&command.group) {
                    state.revision = *revision;
                    state.progress = Some(progress.clone());
                }
            }
            ShareChange::Delete => {
                self.groups.remove(&command.group);
            }
        }
    }

    /// Encodes the groups one after the other. A partition without groups takes no bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        for (group, state) in &self.groups {
            codec::put_text(&mut out, group);
            codec::put_signed(&mut out, state.state_epoch);
            varint::put(&mut out, state.revision);
            codec::put_optional(&mut out, state.progress.as_ref(), |out, progress| {
                progress.write(out)
            });
            codec::put_optional(&mut out, state.tenant.as_deref(), codec::put_text);
        }
        out
    }

    pub fn decode(bytes: &[u8]) -> Result<ShareStates, MalformedState> {
        codec::decode_all(bytes, ShareStates::read)
    }

    fn read(input: &mut &[u8]) -> Option<ShareStates> {
        let mut groups = BTreeMap::new();
        while !input.is_empty() {
            let group = codec::get_text(input)?;
            let state = ShareState {
                state_epoch: codec::get_signed(input)?,
                revision: varint::get(input)?,
                progress: codec::get_optional(input, Progress::read)?,
                tenant: codec::get_optional(input, codec::get_text)?,
            };
            groups.insert(group, state);
        }
        Some(ShareStates { groups })
    }
}
