//! Writes one batch, in the order of its records.
//!
//! Changes are collected, and are committed together with their offsets. A batch is therefore one
//! transaction, unless a record needs all earlier records to be committed first:
//!
//! - A record that needs a new column. The earlier rows then count as existing rows.
//! - A truncate. It gets a transaction of its own, which keeps its exclusive lock short.
//! - A record at which the task stops. A restarted task continues with that record.

use super::change::{Change, Operation, Row};
use super::connection::{self, Database, is_data_error};
use super::tables::TableCache;
use super::{PostgresSink, WriteError, placeholder, sql};
use crate::error::{Error, Result};
use crate::sink::{Batch, SinkRecord};
use millrace_client::consumer::ConsumerRecord;
use tokio_postgres::error::SqlState;

/// A position in a batch, as the next offset to write in each of its ranges.
type Position = Vec<i64>;

/// The state of one call to `Sink::write`.
pub struct BatchWriter<'a> {
    sink: &'a PostgresSink,
    database: &'a Database,
    batch: &'a Batch<'a>,
    tables: TableCache<'a>,
    /// The position in `millrace_offsets`.
    committed: Position,
    /// The changes after that position.
    pending: Vec<Change<'a>>,
}

impl<'a> BatchWriter<'a> {
    pub fn new(sink: &'a PostgresSink, batch: &'a Batch<'a>) -> BatchWriter<'a> {
        BatchWriter {
            sink,
            database: sink.database(),
            batch,
            tables: TableCache::new(&sink.config, sink.database()),
            committed: batch.ranges.iter().map(|range| range.start).collect(),
            pending: Vec::new(),
        }
    }

    pub async fn write(mut self) -> Result<()> {
        let batch = self.batch;
        for item in batch.records() {
            let item = item?;
            let origin = item.origin;
            match self.add(item).await {
                Ok(()) => {}
                Err(WriteError::BadRecord(reason)) => batch.reject(origin, &reason)?,
                Err(WriteError::Stop(reason)) => {
                    self.write_pending(self.position_before(origin)).await?;
                    return Err(stopped_at(origin, &reason));
                }
                Err(WriteError::Task(error)) => return Err(error),
            }
        }
        let end = batch.ranges.iter().map(|range| range.end);
        self.write_pending(end.collect()).await
    }

    async fn add(&mut self, item: SinkRecord<'a>) -> Result<(), WriteError> {
        let SinkRecord { record, origin } = item;
        let original_key = || self.batch.original_key(origin);
        let Some(row) = self.sink.mapping.to_row(record, origin, original_key)? else {
            return Ok(());
        };
        if row.operation == Operation::Truncate {
            return self.truncate(&row).await;
        }
        if !self.tables.exists(&row.table).await? && row.operation == Operation::Delete {
            return Ok(());
        }
        if !self.tables.fits(&row) {
            self.write_before(row.origin).await?;
            self.tables.extend(&row).await?;
        }
        self.pending.push(self.tables.encode(row)?);
        Ok(())
    }

    async fn truncate(&mut self, row: &Row<'_>) -> Result<(), WriteError> {
        let table = &row.table;
        let mapping = &self.sink.mapping;
        self.write_before(row.origin).await?;
        let exists = self.tables.exists(table).await?;
        let is_ordered = self.sink.config.boolean("allow.unordered.truncate")
            || self.count_partitions(row).await? == 1;
        if mapping.truncates.is_none()
            && (!is_ordered || exists && self.database.has_rows(table).await?)
        {
            return Err(WriteError::Stop(format!(
                "the record truncates table {table}. Set truncate.enabled=true to apply \
                 truncates, which needs a topic with one partition, or truncate.enabled=false to \
                 keep the rows"
            )));
        }
        if !is_ordered {
            return Err(WriteError::Stop(format!(
                "the record truncates table {table}, but several partitions write to that table, \
                 and their records have no common order. Use one topic with one partition for the \
                 table. To accept that newer rows are removed and older rows remain, set \
                 allow.unordered.truncate=true"
            )));
        }
        if exists && mapping.truncates == Some(true) {
            let end = self.position_after(row.origin);
            let statement = format!("TRUNCATE {table}");
            self.begin(&end).await?;
            self.database.execute_exclusively(table, &statement).await?;
            self.commit(end).await?;
        }
        Ok(())
    }

    /// Returns the number of partitions whose records go to the table of a row.
    async fn count_partitions(&self, row: &Row<'_>) -> Result<usize> {
        let mut routes = self.batch.routes(row.origin).await?;
        routes.retain(|(topic, _)| self.sink.mapping.table(topic).as_ref() == Ok(&row.table));
        Ok(routes.iter().map(|(_, partitions)| partitions).sum())
    }

    fn position_before(&self, origin: &ConsumerRecord) -> Position {
        self.position_at(origin, origin.offset)
    }

    fn position_after(&self, origin: &ConsumerRecord) -> Position {
        self.position_at(origin, origin.offset + 1)
    }

    /// Returns the batch's position when the partition of `origin` is written up to `offset`.
    fn position_at(&self, origin: &ConsumerRecord, offset: i64) -> Position {
        let mut is_reached = false;
        let offsets = self.batch.ranges.iter().map(|range| {
            let partition = &range.partition;
            if (&partition.topic, partition.partition) == (&origin.topic, origin.partition) {
                is_reached = true;
                offset
            } else if is_reached {
                range.start
            } else {
                range.end
            }
        });
        offsets.collect()
    }

    async fn write_before(&mut self, origin: &ConsumerRecord) -> Result<()> {
        if self.pending.is_empty() {
            return Ok(());
        }
        self.write_pending(self.position_before(origin)).await
    }

    /// Commits the pending changes, which end at `end`.
    async fn write_pending(&mut self, end: Position) -> Result<()> {
        let changes = std::mem::take(&mut self.pending);
        // Savepoints cost a round trip each, so they are used only to find the failing changes.
        self.begin(&end).await?;
        match self.apply_all(&changes).await {
            Ok(()) => return self.commit(end).await,
            Err(WriteError::Task(error)) => return Err(error),
            Err(_) => self.database.client.batch_execute("ROLLBACK").await?,
        }
        // The transaction's end is not known yet.
        self.begin(&self.committed).await?;
        let stop = self.apply_valid(&changes).await?;
        let end = match &stop {
            Some((origin, _)) => self.position_before(origin),
            None => end,
        };
        self.advance_offsets(&end).await?;
        self.commit(end).await?;
        stop.map_or(Ok(()), |(origin, reason)| Err(stopped_at(origin, &reason)))
    }

    /// Starts a transaction by advancing the offsets, which locks out other tasks until it ends.
    async fn begin(&self, end: &Position) -> Result<()> {
        // Deferred constraints would fail the commit without naming a record.
        let statements = "BEGIN; SET CONSTRAINTS ALL IMMEDIATE";
        self.database.client.batch_execute(statements).await?;
        self.advance_offsets(end).await
    }

    async fn advance_offsets(&self, end: &Position) -> Result<()> {
        let ranges = self.batch.ranges.iter().enumerate().map(|(index, range)| {
            let topic_id = self.sink.partitions.get(&range.partition);
            serde_json::json!({
                "connector": self.sink.config.text("name"),
                "topic_id": topic_id.map(ToString::to_string),
                "partition": range.partition.partition,
                "topic": &*range.partition.topic,
                "batch_start": self.committed[index],
                "next_offset": end[index],
            })
        });
        let ranges = serde_json::Value::from_iter(ranges).to_string();
        if self.database.execute(sql::ADVANCE_OFFSETS, &ranges).await? == end.len() as u64 {
            Ok(())
        } else {
            Err(Error::retriable(
                "millrace_offsets is beyond these records: another task has written them, or the \
                 topic was truncated and the offsets must be reset",
            ))
        }
    }

    async fn commit(&mut self, end: Position) -> Result<()> {
        self.batch.send_dead_letters().await?;
        self.database.client.batch_execute("COMMIT").await?;
        self.committed = end;
        Ok(())
    }

    async fn apply_all(&self, changes: &[Change<'_>]) -> Result<(), WriteError> {
        for run in changes.chunk_by(Change::has_same_statement) {
            let shape = &run[0].shape;
            let statement = sql::statement(shape);
            let rows = sql::parameter(run);
            match self.database.execute(&statement, &rows).await {
                Ok(1..) if !shape.unchanged.is_empty() => {
                    return Err(placeholder::incomplete_update(&shape.unchanged));
                }
                Ok(_) => {}
                Err(error) if is_data_error(&error) => {
                    return Err(WriteError::BadRecord(connection::describe(&error)));
                }
                Err(error) if error.code() == Some(&SqlState::GENERATED_ALWAYS) => {
                    return Err(WriteError::Stop(format!(
                        "{}. Run ALTER TABLE {} ALTER ... SET GENERATED BY DEFAULT for that \
                         identity column, or leave it out with fields.whitelist",
                        connection::describe(&error),
                        shape.table
                    )));
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Finds and rejects the bad changes by bisection, and applies the others in their order.
    /// Returns the record at which the task must stop, if there is one, and the reason.
    async fn apply_valid(
        &self,
        changes: &[Change<'a>],
    ) -> Result<Option<(&'a ConsumerRecord, String)>> {
        let client = &self.database.client;
        let mut parts = vec![changes];
        while let Some(part) = parts.pop() {
            client.batch_execute("SAVEPOINT part").await?;
            let result = self.apply_all(part).await;
            if let Err(WriteError::BadRecord(_) | WriteError::Stop(_)) = result {
                client.batch_execute("ROLLBACK TO part").await?;
            }
            match (result, part) {
                (Ok(()), _) => {}
                (Err(WriteError::Task(error)), _) => return Err(error),
                (Err(WriteError::BadRecord(reason)), [change]) => {
                    self.batch.reject(change.origin, &reason)?;
                }
                (Err(WriteError::Stop(reason)), [change]) => {
                    return Ok(Some((change.origin, reason)));
                }
                (Err(_), _) => parts.extend([&part[part.len() / 2..], &part[..part.len() / 2]]),
            }
            client.batch_execute("RELEASE part").await?;
        }
        Ok(None)
    }
}

fn stopped_at(origin: &ConsumerRecord, reason: &str) -> Error {
    Error::Fatal(format!(
        "stopped before the record in topic {}, partition {}, offset {}: {reason}",
        origin.topic, origin.partition, origin.offset
    ))
}
