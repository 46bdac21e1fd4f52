//! The steps of a recovery on one broker. Each is durable before the next, can be repeated, and is written down before it begins.
//!
//! Order: *begun* written -> replicas that decide -> replicas that are deleted -> the metadata's replica emptied -> its new number in
//! `meta.properties` -> *done* written. A broker does not start in between. A replica of the metadata that is emptied and has its old number still
//! would not be let in: that number was given up.

use super::survey::{Opened, each_entry};
use millrace_metadata::{self as metadata, Machine};
use millrace_partition::{Partition, TopicConfig};
use millrace_common::ports::{GroupId, PeerId, StateMachine as _};
use millrace_server::recovery::{Order, Recovery, Stage, What};
use millrace_storage::shard::{Rewrite, Start};
use raft::Storage as _;
use raft::eraftpb::{ConfState, EntryType};
use std::collections::BTreeSet;
use std::path::Path;

/// Only for the limits of who appends.
const ENTRY_BYTES: usize = 1 << 20;

pub fn carry_out(opened: Opened, mut recovery: Recovery, directory: &Path) -> Result<(), String> {
    let failed = |error: &dyn std::fmt::Display| error.to_string();
    recovery.write(directory).map_err(|error| failed(&error))?;
    let mut rewrites: Vec<Vec<Rewrite>> = opened.shards.iter().map(|_| Vec::new()).collect();
    for order in &recovery.orders {
        let group = GroupId(order.group);
        if let (What::Decide { .. }, Some((at, start))) = (&order.what, opened.find(group)) {
            let rewrite = rewrite(&opened, order, &start);
            rewrites[at].extend(rewrite.map_err(|error| format!("{}: {error}", order.name))?);
        }
    }
    for ((path, shard), rewrites) in opened.shards.iter().zip(rewrites) {
        let rewritten = shard.rewrite(&rewrites);
        rewritten.map_err(|error| format!("{}: {error}", path.display()))?;
    }
    for order in &recovery.orders {
        let group = GroupId(order.group);
        let Some((at, _)) = opened.find(group) else {
            continue;
        };
        let (path, shard) = &opened.shards[at];
        let done = match order.what {
            What::Decide { .. } => Ok(()),
            What::Delete => shard.delete(group),
            What::JoinAnew { .. } => shard.reset(group),
        };
        done.map_err(|error| format!("{}: {}: {error}", path.display(), order.name))?;
    }
    for order in &recovery.orders {
        if let What::JoinAnew { metadata_replica } = order.what {
            let mut meta = opened.meta.clone();
            meta.metadata_replica = Some(metadata_replica);
            meta.write(directory).map_err(|error| failed(&error))?;
        }
    }
    recovery.stage = Stage::Done;
    recovery.write(directory).map_err(|error| failed(&error))
}

/// `None` where it is done already.
fn rewrite(opened: &Opened, order: &Order, start: &Start) -> Result<Option<Rewrite>, String> {
    let What::Decide {
        peer,
        term,
        last_term,
        last_index,
        given_up,
        ..
    } = &order.what
    else {
        return Ok(None);
    };
    let log = &start.log;
    // No replica ever comes to that term but by this: it is done, and perhaps a broker has run since.
    if log.hard_state().term >= *term {
        return Ok(None);
    }
    let found = (
        log.term(log.last_index()).unwrap_or_default(),
        log.last_index(),
    );
    if found != (*last_term, *last_index) {
        return Err(format!(
            "its log ends at entry {} of term {}, and ended at {last_index} of term {last_term} when it was looked at",
            found.1, found.0
        ));
    }
    let is_metadata = order.group == metadata::GROUP.0;
    let machine = match is_metadata {
        true => metadata_machine(opened, given_up)?,
        false => partition_machine(start)?,
    };
    Ok(Some(Rewrite {
        group: GroupId(order.group),
        term: *term,
        applied: *last_index,
        conf_state: alone(*peer),
        machine,
        forgets_entries: is_metadata,
    }))
}

fn alone(peer: PeerId) -> ConfState {
    ConfState {
        voters: vec![peer],
        ..ConfState::default()
    }
}

fn metadata_machine(opened: &Opened, given_up: &BTreeSet<PeerId>) -> Result<bytes::Bytes, String> {
    let machine: Option<Machine> = opened.metadata()?;
    let mut machine = machine.ok_or("the metadata is gone")?;
    machine.amend(|image| image.given_up.extend(given_up));
    machine.snapshot().map_err(|fault| fault.to_string())
}

fn partition_machine(start: &Start) -> Result<bytes::Bytes, String> {
    let config = TopicConfig::default();
    let mut machine = match start.machine.is_empty() {
        true => Partition::new(config, ENTRY_BYTES),
        false => Partition::from_snapshot_row(config, ENTRY_BYTES, &start.machine)
            .map_err(|fault| fault.to_string())?,
    };
    each_entry(start, |entry| match entry.get_entry_type() {
        EntryType::EntryNormal => machine.apply(entry).map_err(|fault| fault.to_string()),
        EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => Ok(()),
    })?;
    machine.snapshot().map_err(|fault| fault.to_string())
}
