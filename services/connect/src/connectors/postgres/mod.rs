//! Writes records to tables in PostgreSQL, exactly once.
//!
//! Each transaction also stores the offsets of its records in `millrace_offsets`. A task continues
//! from those, and a task that has lost its partitions fails to advance them.
//!
//! - `change.rs` turns a record into a change to a row. `placeholder.rs` finds the values that
//!   Debezium left out.
//! - `tables.rs` fits the row to its table, and creates tables and columns. `defaults.rs` decides
//!   what a new column holds in existing rows, and `rounding.rs` whether a value fits exactly.
//! - `types.rs` maps Connect's types to PostgreSQL's, and `values` encodes the values.
//! - `writer.rs` applies the changes of a batch, with the statements of `sql.rs`.
//! - `connection.rs` connects.
//!
//! **Invariant:** a record is written exactly or is refused ([`WriteError`]), unless a setting
//! accepts the loss.

mod change;
mod connection;
mod defaults;
mod placeholder;
mod rounding;
mod settings;
mod sql;
mod tables;
mod types;
mod values;
mod writer;

use super::PluginDescription;
use crate::error::{Error, Result};
use crate::file_access::FileAccess;
use crate::settings::{Config, SettingError, fixed};
use crate::sink::{Batch, Batching, Offsets, Partitions, Sink};
use async_trait::async_trait;
use change::RowMapping;
use connection::{ConnectionSettings, Database};
use settings::SETTINGS;
use writer::BatchWriter;

/// The reason why a record was not written.
#[derive(Debug)]
enum WriteError {
    /// The record is bad, and `errors.tolerance` applies.
    BadRecord(String),
    /// The record is valid, but both writing and skipping it would corrupt the table. The task
    /// writes the records before it, and then fails.
    Stop(String),
    /// A failure of the task that the record did not cause, such as a lost connection.
    Task(Error),
}

impl From<String> for WriteError {
    fn from(reason: String) -> WriteError {
        WriteError::BadRecord(reason)
    }
}

impl From<Error> for WriteError {
    fn from(error: Error) -> WriteError {
        WriteError::Task(error)
    }
}

impl From<tokio_postgres::Error> for WriteError {
    fn from(error: tokio_postgres::Error) -> WriteError {
        WriteError::Task(error.into())
    }
}

/// One task of the PostgreSQL sink. It connects when it is first opened.
pub struct PostgresSink {
    config: Config,
    connection: ConnectionSettings,
    mapping: RowMapping,
    partitions: Partitions,
    database: Option<Database>,
}

#[async_trait(?Send)]
impl Sink for PostgresSink {
    fn describe() -> PluginDescription {
        PluginDescription {
            fixed: fixed::POSTGRES,
            ..PluginDescription::new("dev.millrace.connect.PostgresSinkConnector", SETTINGS)
        }
    }

    fn new(config: &Config, files: &FileAccess) -> Result<PostgresSink, SettingError> {
        for name in ["auto.create", "auto.evolve"] {
            let is_requested = config.given_as(name).is_some() && config.boolean(name);
            if is_requested && config.text("schema.evolution") == "none" {
                return Err(SettingError::new(name, "contradicts schema.evolution=none"));
            }
        }
        Ok(PostgresSink {
            config: config.clone(),
            connection: ConnectionSettings::new(config, files)?,
            mapping: RowMapping::new(config)?,
            partitions: Partitions::new(),
            database: None,
        })
    }

    fn uses_keys(&self) -> bool {
        self.config.text("pk.mode") == "record_key"
    }

    fn batching(&self) -> Batching {
        Batching::immediate(self.config.number("batch.size"))
    }

    async fn open(&mut self, partitions: &Partitions) -> Result<Offsets> {
        if self.database.is_none() {
            let database = self.connection.connect().await?;
            // An existing table needs no permission to create it.
            if database
                .client
                .query_one(sql::FIND_OFFSETS_TABLE, &[])
                .await?
                .get::<_, bool>(0)
            {
                database.change_schema(sql::CREATE_OFFSETS_TABLE).await?;
            }
            self.mapping.placeholder.load_uuid(&database.client).await?;
            self.database = Some(database);
        }
        self.partitions = partitions.clone();
        let rows = self
            .database()
            .client
            .query(sql::READ_OFFSETS, &[&self.config.text("name")])
            .await?;
        let stored = partitions.iter().filter_map(|(partition, topic_id)| {
            let topic_id = topic_id.to_string();
            let row = rows.iter().find(|row| {
                row.get::<_, &str>(0) == topic_id && row.get::<_, i32>(1) == partition.partition
            })?;
            Some((partition.clone(), row.get(2)))
        });
        Ok(stored.collect())
    }

    async fn check(&mut self) -> Result<()> {
        Ok(self.database().client.batch_execute("SELECT 1").await?)
    }

    async fn write(&mut self, batch: &Batch<'_>) -> Result<()> {
        BatchWriter::new(self, batch).write().await
    }

    async fn forget_offsets(&mut self, partitions: Option<&Partitions>) -> Result<()> {
        let client = &self.database().client;
        let name = self.config.text("name");
        let Some(partitions) = partitions else {
            client.execute(sql::DELETE_ALL_OFFSETS, &[&name]).await?;
            return Ok(());
        };
        for (partition, topic_id) in partitions {
            client
                .execute(
                    sql::DELETE_OFFSET,
                    &[&name, &topic_id.to_string(), &partition.partition],
                )
                .await?;
        }
        Ok(())
    }
}

impl PostgresSink {
    fn database(&self) -> &Database {
        self.database.as_ref().expect("the sink is open")
    }
}
