//! Stages the records of one topic, follows their schemas, and commits them to the topic's table.

use super::catalog::CommitOutcome;
use super::files::{FileGroup, RowBuffer};
use super::row::{Part, Row};
use super::snapshot::Append;
use super::storage::Storage;
use super::table::{Table, TableState};
use super::{schema, upkeep};
use crate::data::Record;
use crate::error::{Error, Result};
use crate::sink::staged::{TopicOffsets, TopicPartitions, TopicWriter};
use async_trait::async_trait;
use iceberg::{TableRequirement, TableUpdate};
use millrace_client::uuid::Uuid;

/// A writer asks for a commit when it has uploaded this many files.
const MAX_STAGED_FILES: usize = 256;
/// It also asks for one when its rows would become this many files, which must be uploaded within
/// the time limit of a commit.
const MAX_BUFFERED_PARTITIONS: usize = 1024;
/// Each file has statistics for each column, which stay in memory until the commit.
const MAX_COLUMN_STATISTICS: usize = 50_000;
const MAX_KNOWN_PARTS: usize = 32;
/// In a commit, this ID stands for the schema that the same commit adds.
const LAST_ADDED_SCHEMA: i32 = -1;

/// The rows and the files that one task has staged for one table.
pub struct TableWriter {
    table: Table,
    topic: TopicPartitions,
    evolves_schema: bool,
    /// Tells the table from another that is later created under the same name.
    table_uuid: Uuid,
    /// The stored offsets of the task's partitions, from which the staged rows continue.
    offsets: TopicOffsets,
    storage: Storage,
    data_directory: String,
    last_column_id: i32,
    /// The parts of records for which the table's schema needs no change.
    known_parts: Vec<Part>,
    rows: RowBuffer,
    staged: Vec<FileGroup>,
}

impl TableWriter {
    pub async fn open(table: Table, topic: TopicPartitions) -> Result<TableWriter> {
        let state = table.load_or_create().await?;
        let mut offsets = table.checked_offsets(&state, &topic)?;
        offsets.retain(|index, _| topic.indexes.contains(index));

        Ok(TableWriter {
            evolves_schema: table
                .config()
                .boolean("iceberg.tables.evolve-schema-enabled"),
            table_uuid: state.metadata.uuid(),
            data_directory: state.data_directory(),
            last_column_id: state.metadata.last_column_id(),
            rows: RowBuffer::new(&state.metadata)?,
            storage: state.storage,
            known_parts: Vec::new(),
            staged: Vec::new(),
            table,
            topic,
            offsets,
        })
    }

    pub fn offsets(&self) -> &TopicOffsets {
        &self.offsets
    }

    /// Loads the table, and takes over its current credentials, schema and partitioning.
    async fn reload(&mut self) -> Result<TableState> {
        let state = self.table.load().await?;
        let Some(state) = state.filter(|state| state.metadata.uuid() == self.table_uuid) else {
            let name = &self.table.full_name;
            return Err(Error::retriable(format!(
                "table {name} has been dropped or replaced"
            )));
        };

        self.storage = state.storage.clone();
        self.data_directory = state.data_directory();
        self.last_column_id = state.metadata.last_column_id();
        if !self.rows.has_layout_of(&state.metadata) {
            self.write_files().await?;
            self.rows = RowBuffer::new(&state.metadata)?;
            self.known_parts.clear();
        }
        Ok(state)
    }

    /// Returns the stored offsets of all partitions. Fails unless those of the task's partitions
    /// are the writer's: a higher offset would mean duplicates, and a lower one a gap.
    fn unchanged_offsets(&self, state: &TableState) -> Result<TopicOffsets> {
        let stored = self.table.checked_offsets(state, &self.topic)?;
        let mut indexes = self.topic.indexes.iter();
        if indexes.any(|index| stored.get(index) != self.offsets.get(index)) {
            return Err(Error::retriable(format!(
                "the offsets in table {} have changed, so the task will continue from them",
                self.table.full_name
            )));
        }
        Ok(stored)
    }

    /// Adds and widens the columns that some parts of a record need. The inner error means that no
    /// table can have such columns.
    async fn evolve_schema(&mut self, parts: &[Part]) -> Result<Result<(), String>> {
        let fields = match parts
            .iter()
            .map(Part::fields)
            .collect::<Result<Vec<_>, _>>()
        {
            Ok(fields) => fields.concat(),
            Err(reason) => return Ok(Err(reason)),
        };

        for attempt in 0.. {
            let current = self.rows.schema();
            let evolved = match schema::evolve(current, self.last_column_id, &fields) {
                Ok(Some(evolved)) => evolved,
                Ok(None) => break,
                Err(reason) => return Ok(Err(reason)),
            };

            let requirements = [
                TableRequirement::UuidMatch {
                    uuid: self.table_uuid,
                },
                TableRequirement::CurrentSchemaIdMatch {
                    current_schema_id: current.schema_id(),
                },
                TableRequirement::LastAssignedFieldIdMatch {
                    last_assigned_field_id: self.last_column_id,
                },
            ];
            let updates = [
                TableUpdate::AddSchema { schema: evolved },
                TableUpdate::SetCurrentSchema {
                    schema_id: LAST_ADDED_SCHEMA,
                },
            ];
            let outcome = self.table.commit(&requirements, &updates).await?;
            if outcome == CommitOutcome::Conflict || attempt > 0 {
                self.table.back_off(attempt).await?;
            }

            // The field IDs come from the catalog, which may have assigned other numbers.
            self.reload().await?;
        }

        if self.known_parts.len() >= MAX_KNOWN_PARTS {
            self.known_parts.clear();
        }
        self.known_parts.extend_from_slice(parts);
        Ok(Ok(()))
    }

    async fn write_files(&mut self) -> Result<()> {
        let written = self.rows.write(&self.storage, &self.data_directory).await?;
        match self.staged.last_mut() {
            _ if written.files.is_empty() => {}
            Some(last) if last.has_layout_of(&written) => last.files.extend(written.files),
            _ => self.staged.push(written),
        }
        Ok(())
    }
}

#[async_trait(?Send)]
impl TopicWriter for TableWriter {
    async fn append(&mut self, record: &Record) -> Result<Result<(), String>> {
        let row = match Row::new(record, self.rows.has_only_named_columns()) {
            Ok(row) => row,
            Err(reason) => return Ok(Err(reason)),
        };

        if self.evolves_schema {
            let unknown = row.unknown_parts(&self.known_parts);
            if !unknown.is_empty()
                && let Err(reason) = self.evolve_schema(&unknown).await?
            {
                return Ok(Err(reason));
            }
        }
        self.rows.append(&row, !self.evolves_schema)
    }

    fn buffered_bytes(&self) -> usize {
        self.rows.size_bytes()
    }

    async fn flush(&mut self) -> Result<()> {
        if self.storage.has_issued_credentials() && self.rows.size_bytes() > 0 {
            self.reload().await?;
        }
        self.write_files().await
    }

    fn is_full(&self) -> bool {
        let written: usize = self.staged.iter().map(|group| group.files.len()).sum();
        let buffered = self.rows.partition_count();
        let columns = self.rows.schema().field_id_to_fields().len();

        written >= MAX_STAGED_FILES
            || buffered >= MAX_BUFFERED_PARTITIONS
            || (written + buffered) * columns >= MAX_COLUMN_STATISTICS
    }

    async fn commit(&mut self, offsets: &TopicOffsets) -> Result<()> {
        // Upload first, so that other writers have little time to cause a conflict.
        self.flush().await?;
        let mut state = self.reload().await?;
        let mut stored = self.unchanged_offsets(&state)?;
        if self.staged.is_empty() && *offsets == self.offsets {
            return Ok(());
        }

        // No file is deleted after an error, because the catalog may have applied the commit.
        let append = Append::of_files(&state, std::mem::take(&mut self.staged)).await?;
        for attempt in 0.. {
            stored.extend(offsets);
            match append
                .commit(&self.table, &state, &self.topic, stored)
                .await?
            {
                CommitOutcome::Applied => break,
                CommitOutcome::Conflict => self.table.back_off(attempt).await?,
            }
            state = self.reload().await?;
            stored = self.unchanged_offsets(&state)?;
        }
        self.offsets = offsets.clone();

        upkeep::expire_snapshots(&self.table, state).await;
        Ok(())
    }
}
