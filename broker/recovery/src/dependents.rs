//! Reads the state that refers to the records of other partitions: the committed offsets in
//! `__consumer_offsets`, and the transactions in `__transaction_state`. The dry run needs it even
//! if no coordinator can run, so it is read from a copy's log.

use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_config::BrokerConfig;
use millrace_coordinator::{
    CoordinatorMachine, LoadError, OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC, load_with,
    observe_metadata,
};
use millrace_group::catalog::TopicCatalog;
use millrace_group::settings::CoordinatorSettings;
use millrace_group::state_machine::GroupStateMachine;
use millrace_metadata::MetadataImage;
use millrace_replica::ReadError;
use millrace_storage::log_dir::LogDir;
use millrace_storage::read::{self, ReadRange};
use millrace_transaction::{Step, TransactionStateMachine, TransactionSummary};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The topics whose partitions have [`Dependents`].
pub const COORDINATOR_TOPICS: [&str; 2] = [OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC];

/// The contents of one partition of a coordinator's topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dependents {
    pub offsets: Vec<GroupOffset>,
    pub transactions: Vec<TransactionSummary>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct GroupOffset {
    pub group: String,
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
}

/// Selects the dependents that a plan affects.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Selection {
    /// The offset to which groups go back in each partition that continues, by topic.
    pub end_offsets: BTreeMap<String, BTreeMap<i32, i64>>,
    /// The producers with open transactions in those partitions.
    pub producer_ids: BTreeSet<i64>,
}

impl Selection {
    pub fn end_offset(&self, topic: &str, partition: i32) -> Option<i64> {
        self.end_offsets.get(topic)?.get(&partition).copied()
    }
}

/// Reads [`Dependents`] from the local copies.
pub struct DependentsReader<'a> {
    image: &'a MetadataImage,
    catalog: Arc<TopicCatalog>,
    settings: Arc<CoordinatorSettings>,
    /// Everything is read if this is absent.
    selection: Option<&'a Selection>,
}

impl<'a> DependentsReader<'a> {
    pub fn new(
        image: &'a MetadataImage,
        config: &BrokerConfig,
        selection: Option<&'a Selection>,
    ) -> DependentsReader<'a> {
        DependentsReader {
            image,
            catalog: Arc::new(TopicCatalog::from_image(image)),
            settings: Arc::new(CoordinatorSettings::from_config(config)),
            selection,
        }
    }

    /// Returns `None` if the copy belongs to no coordinator's topic, or cannot be read.
    pub fn read(&self, log_dir: &LogDir, group: RaftGroupId) -> Option<Dependents> {
        let mut dependents = Dependents::default();
        match &*log_dir.groups.label(group)?.topic {
            OFFSETS_TOPIC => dependents.offsets = self.offsets(log_dir, group).ok()?,
            TRANSACTION_STATE_TOPIC => {
                dependents.transactions = self.transactions(log_dir, group).ok()?
            }
            _ => return None,
        }
        Some(dependents)
    }

    fn offsets(&self, log_dir: &LogDir, id: RaftGroupId) -> Result<Vec<GroupOffset>, LoadError> {
        let mut groups = GroupStateMachine::new(self.settings.clone(), self.catalog.clone());
        load(&mut groups, log_dir, id)?;

        let mut offsets = Vec::new();
        for (group, topics) in groups.offsets().groups() {
            for (topic, partitions) in topics {
                let current = self.image.topic(topic);
                for (partition, committed) in partitions {
                    let is_selected = self.selection.is_none_or(|selection| {
                        let end = selection.end_offset(topic, *partition);
                        end.is_some_and(|end| committed.offset > end)
                    });
                    if is_selected && current.is_none_or(|topic| committed.belongs_to(&topic.id)) {
                        offsets.push(GroupOffset {
                            group: group.to_string(),
                            topic: topic.to_string(),
                            partition: *partition,
                            offset: committed.offset,
                        });
                    }
                }
            }
        }

        offsets.sort();
        Ok(offsets)
    }

    fn transactions(
        &self,
        log_dir: &LogDir,
        id: RaftGroupId,
    ) -> Result<Vec<TransactionSummary>, LoadError> {
        let mut transactions = TransactionStateMachine::default();
        load(&mut transactions, log_dir, id)?;
        observe_metadata(&mut transactions, &mut Step::default(), self.image, id);

        Ok(transactions.summaries(|transaction| {
            let is_named =
                |selection: &Selection| selection.producer_ids.contains(&transaction.producer.id);
            transaction.state.is_unfinished() || self.selection.is_none_or(is_named)
        }))
    }
}

/// Replays a copy's whole log, all of which an election would commit.
fn load(
    machine: &mut impl CoordinatorMachine,
    log_dir: &LogDir,
    id: RaftGroupId,
) -> Result<(), LoadError> {
    let start = log_dir.groups.start_state(id).map_err(ReadError::Storage)?;
    let log_start =
        SnapshotHeader::decode(&start.state_machine).map_or(Offset(0), |header| header.log_start);
    let upto = start.log.log_end();

    let read = |from, max_bytes| {
        read::records(
            log_dir,
            id,
            ReadRange {
                from,
                upto,
                max_bytes,
            },
        )
        .map_err(ReadError::Storage)
    };
    load_with(machine, log_start..upto, read).map(drop)
}
