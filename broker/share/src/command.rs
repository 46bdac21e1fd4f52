//! The commands that change a group's replicated state. Each is the data of one raft entry.

use crate::codec::{self, MalformedState};
use crate::progress::Progress;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::varint;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareCommand {
    pub group: Arc<str>,
    /// A number that the group's coordinator raises whenever it creates or resets the state. It
    /// fences the commands that were meant for an earlier state.
    pub state_epoch: i64,
    pub change: ShareChange,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShareChange {
    /// Creates the state, or replaces that of an earlier epoch. Repeating it has no effect.
    Initialize {
        /// If this is `None` or negative, the first fetch applies `share.auto.offset.reset`.
        start: Option<Offset>,
        /// The principal to which a new group is charged, or `None` for an administrator.
        tenant: Option<Arc<str>>,
    },
    /// Replaces the progress, if `revision` directly follows the state's revision.
    Update {
        revision: u64,
        progress: Progress,
    },
    Delete,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShareRejection {
    #[error("the share group's state in this partition has changed in the meantime")]
    Fenced,
    #[error("the partition has too many share groups; delete the unused ones")]
    TooManyGroups,
}

const INITIALIZE: u64 = 1;
const UPDATE: u64 = 2;
const DELETE: u64 = 3;

impl ShareCommand {
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        codec::put_text(&mut out, &self.group);
        codec::put_signed(&mut out, self.state_epoch);

        match &self.change {
            ShareChange::Initialize { start, tenant } => {
                varint::put(&mut out, INITIALIZE);
                codec::put_optional(&mut out, start.map(|start| start.0), codec::put_signed);
                codec::put_optional(&mut out, tenant.as_deref(), codec::put_text);
            }
            ShareChange::Update { revision, progress } => {
                varint::put(&mut out, UPDATE);
                varint::put(&mut out, *revision);
                progress.write(&mut out);
            }
            ShareChange::Delete => varint::put(&mut out, DELETE),
        }
        out.into()
    }

    pub fn decode(bytes: &[u8]) -> Result<ShareCommand, MalformedState> {
        codec::decode_all(bytes, ShareCommand::read)
    }

    fn read(input: &mut &[u8]) -> Option<ShareCommand> {
        let group = codec::get_text(input)?;
        let state_epoch = codec::get_signed(input)?;

        let change = match varint::get(input)? {
            INITIALIZE => ShareChange::Initialize {
                start: codec::get_optional(input, codec::get_signed)?.map(Offset),
                tenant: codec::get_optional(input, codec::get_text)?,
            },
            UPDATE => ShareChange::Update {
                revision: varint::get(input)?,
                progress: Progress::read(input)?,
            },
            DELETE => ShareChange::Delete,
            _ => return None,
        };
        Some(ShareCommand {
            group,
            state_epoch,
            change,
        })
    }
}
