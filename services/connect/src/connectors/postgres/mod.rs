//! Writes records to tables in PostgreSQL, exactly once.
//!
//! Each batch is one transaction, which also stores the batch's offsets in `millrace_offsets`. A
//! task continues from those, and a task that has lost its partitions fails to advance them.
//!
//! - `change.rs` turns a record into a change to a row, and `sql.rs` builds the statements.
//! - `connection.rs` connects, and `tables.rs` creates tables and columns.
//! - `types.rs` maps Connect's types and values to PostgreSQL's.

mod change;
mod connection;
mod sql;
mod tables;
mod types;

use super::PluginDescription;
use crate::error::{Error, Result};
use crate::settings::{Config, Kind, Setting, SettingError, fixed};
use crate::sink::{Batch, Batching, Offsets, Partitions, Sink, SinkRecord};
use async_trait::async_trait;
use change::{Change, RowMapping};
use connection::{ConnectionSettings, Database, is_data_error};
use tables::TableCache;

const SETTINGS: &[Setting] = &[
    Setting::required(
        "connection.url",
        Kind::Text,
        "`jdbc:postgresql://HOST:PORT/DATABASE`, with `sslmode`, `sslrootcert` and \
         `currentSchema` as options.",
    ),
    Setting::optional(
        "connection.user",
        Kind::Text,
        "",
        "The user, instead of one in the URL.",
    )
    .alias("connection.username"),
    Setting::optional(
        "connection.password",
        Kind::Password,
        "",
        "That user's password.",
    ),
    Setting::optional(
        "ssl.truststore.location",
        Kind::Text,
        "",
        "The CAs to trust, as a file or as PEM text, instead of `sslrootcert`.",
    ),
    Setting::optional(
        "table.name.format",
        Kind::Text,
        "${topic}",
        "The table, optionally after its schema and a dot. Dots in the topic become underscores.",
    )
    .alias("collection.name.format"),
    Setting::optional(
        "insert.mode",
        Kind::Choice(&["insert", "upsert"]),
        "insert",
        "Whether a record may replace the row with the same primary key.",
    ),
    Setting::optional(
        "pk.mode",
        Kind::Choice(&["none", "record_key", "record_value", "kafka"]),
        "none",
        "Where the primary key comes from.",
    )
    .alias("primary.key.mode"),
    Setting::optional(
        "pk.fields",
        Kind::List,
        "",
        "The fields of the primary key. Defaults to all fields of the record's key.",
    )
    .alias("primary.key.fields"),
    Setting::optional(
        "delete.enabled",
        Kind::Boolean,
        "false",
        "Whether tombstones and Debezium's delete events delete rows.",
    ),
    Setting::optional(
        "truncate.enabled",
        Kind::Boolean,
        "false",
        "Whether Debezium's truncate events empty the table.",
    ),
    Setting::optional(
        "fields.whitelist",
        Kind::List,
        "",
        "The only fields of the value to write.",
    )
    .alias("field.include.list"),
    Setting::optional(
        "auto.create",
        Kind::Boolean,
        "true",
        "Whether missing tables are created.",
    ),
    Setting::optional(
        "auto.evolve",
        Kind::Boolean,
        "true",
        "Whether missing columns are added.",
    ),
    Setting::optional(
        "schema.evolution",
        Kind::Choice(&["basic", "none"]),
        "basic",
        "`none` turns off both of the above.",
    ),
    Setting::optional(
        "batch.size",
        Kind::Number(1, 10_000),
        "5000",
        "The most records in a transaction.",
    ),
];

/// One task of the PostgreSQL sink. It connects when it is first opened.
pub struct PostgresSink {
    config: Config,
    connection: ConnectionSettings,
    mapping: RowMapping,
    tables: TableCache,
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

    fn new(config: &Config) -> Result<PostgresSink, SettingError> {
        for name in ["auto.create", "auto.evolve"] {
            let is_requested = config.given_as(name).is_some() && config.boolean(name);
            if is_requested && config.text("schema.evolution") == "none" {
                return Err(SettingError::new(name, "contradicts schema.evolution=none"));
            }
        }
        Ok(PostgresSink {
            config: config.clone(),
            connection: ConnectionSettings::new(config)?,
            mapping: RowMapping::new(config)?,
            tables: TableCache::new(config),
            partitions: Partitions::new(),
            database: None,
        })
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
        let database = self.database.as_ref().expect("the sink is open");
        let mut changes = Vec::new();
        for item in batch.records() {
            let SinkRecord { record, origin } = item?;
            let checked = match self.mapping.to_row(record, origin) {
                Ok(None) => continue,
                Ok(Some(row)) => self.tables.prepare(database, row).await?,
                Err(reason) => Err(reason),
            };
            match checked {
                Ok(change) => changes.extend(change),
                Err(reason) => batch.reject(origin, &reason)?,
            }
        }
        // Savepoints cost a round trip each, so they are used only to find bad records.
        self.begin(batch).await?;
        match self.apply_all(&changes).await {
            Err(error) if is_data_error(&error) => {
                self.database().client.batch_execute("ROLLBACK").await?;
                self.begin(batch).await?;
                self.apply_valid(batch, &changes).await?;
            }
            result => result?,
        }
        batch.send_dead_letters().await?;
        Ok(self.database().client.batch_execute("COMMIT").await?)
    }

    async fn forget_offsets(&mut self, partitions: Option<&Partitions>) -> Result<()> {
        let (client, name) = (&self.database().client, self.config.text("name"));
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

    /// Starts the transaction by advancing the offsets, which locks out other tasks until it ends.
    async fn begin(&self, batch: &Batch<'_>) -> Result<()> {
        let ranges = batch.ranges.iter().map(|range| {
            let topic_id = self
                .partitions
                .get(&range.partition)
                .map(ToString::to_string);
            serde_json::json!({
                "connector": self.config.text("name"),
                "topic_id": topic_id,
                "partition": range.partition.partition,
                "topic": &*range.partition.topic,
                "batch_start": range.start,
                "next_offset": range.end,
            })
        });
        let database = self.database();
        // Deferred constraints would fail the commit without naming a record.
        database
            .client
            .batch_execute("BEGIN; SET CONSTRAINTS ALL IMMEDIATE")
            .await?;
        let advanced = database
            .execute(
                sql::ADVANCE_OFFSETS,
                Some(&serde_json::Value::from_iter(ranges).to_string()),
            )
            .await?;
        if advanced == batch.ranges.len() as u64 {
            Ok(())
        } else {
            Err(Error::retriable(
                "millrace_offsets is beyond these records: another task has written them, or the \
             topic was truncated and the offsets must be reset",
            ))
        }
    }

    async fn apply_all(&self, changes: &[Change<'_>]) -> Result<(), tokio_postgres::Error> {
        for run in changes.chunk_by(Change::has_same_statement) {
            self.database()
                .execute(
                    &sql::statement(&run[0].shape),
                    sql::parameter(run).as_deref(),
                )
                .await?;
        }
        Ok(())
    }

    /// Finds and rejects the bad changes by bisection, and applies the others in their order.
    async fn apply_valid(&self, batch: &Batch<'_>, changes: &[Change<'_>]) -> Result<()> {
        let client = &self.database().client;
        let mut parts = vec![changes];
        while let Some(part) = parts.pop() {
            client.batch_execute("SAVEPOINT part").await?;
            match self.apply_all(part).await {
                Err(error) if is_data_error(&error) => {
                    client.batch_execute("ROLLBACK TO part").await?;
                    match part {
                        [change] => batch.reject(change.origin, &connection::describe(&error))?,
                        _ => parts.extend([&part[part.len() / 2..], &part[..part.len() / 2]]),
                    }
                }
                result => result?,
            }
            client.batch_execute("RELEASE part").await?;
        }
        Ok(())
    }
}
