//! Fits rows to their tables, and creates the tables and columns that they need.
//!
//! The columns of each table are cached, so most rows need no query. If a row needs a column that
//! the cache lacks, the table is read again, and is then created or extended as far as
//! `auto.create` and `auto.evolve` allow. Existing columns are never changed or dropped.

use super::change::{Change, Operation, Row, StatementShape};
use super::connection::Database;
use super::sql::{self, quote};
use super::types;
use crate::error::{Error, Result};
use crate::settings::Config;
use std::collections::HashMap;
use std::rc::Rc;

/// The cache is emptied at this size.
const MAX_CACHED_TABLES: usize = 1000;
/// The most columns that PostgreSQL allows in a table.
const MAX_COLUMNS: usize = 1600;
/// The most attempts to create or extend a table for one row. Two are needed if another task
/// creates the table first with other columns: `CREATE TABLE IF NOT EXISTS` then does nothing, and
/// the second attempt adds the missing columns. If any are still missing, the task reconnects.
const MAX_SCHEMA_CHANGE_ATTEMPTS: usize = 2;

/// For each column, whether it is generated and so cannot be written.
type Columns = HashMap<String, bool>;

/// A task's cache of the columns of its tables, and the settings that let it add to them.
pub struct TableCache {
    creates: bool,
    evolves: bool,
    known: HashMap<String, Columns>,
    /// Shared by consecutive changes that have the same statement.
    last_shape: Option<Rc<StatementShape>>,
}

impl TableCache {
    pub fn new(config: &Config) -> TableCache {
        let is_allowed = |name| config.boolean(name) && config.text("schema.evolution") == "basic";
        TableCache {
            creates: is_allowed("auto.create"),
            evolves: is_allowed("auto.evolve"),
            known: HashMap::new(),
            last_shape: None,
        }
    }

    /// Creates the table and the columns that a row needs, and encodes the row. Must be called
    /// outside a transaction.
    ///
    /// Returns `None` for a delete or a truncate of a table that does not exist. The outer error
    /// interrupts the task, and the inner error is the reason why the record is bad.
    pub async fn prepare<'a>(
        &mut self,
        database: &Database,
        row: Row<'a>,
    ) -> Result<Result<Option<Change<'a>>, String>> {
        let is_complete = |columns: &Columns| new_columns(&row, columns).next().is_none();
        let mut attempts = 0..MAX_SCHEMA_CHANGE_ATTEMPTS;
        while !self.known.get(&row.table).is_some_and(is_complete) {
            if attempts.next().is_none() {
                return Err(Error::retriable(format!(
                    "table {} still lacks columns that were added; another session is changing it",
                    row.table
                )));
            }
            // The table may have been changed since it was read.
            let columns = read_columns(database, &row.table).await?;
            let definitions =
                Vec::from_iter(new_columns(&row, &columns.clone().unwrap_or_default()));
            let count = columns.as_ref().map_or(0, HashMap::len) + definitions.len();
            let table = &row.table;
            let ddl = match (&columns, row.operation) {
                (None, Operation::Delete | Operation::Truncate) => return Ok(Ok(None)),
                (None, _) if !self.creates => {
                    return Err(Error::fatal(format!(
                        "table {table} does not exist, and auto.create is off"
                    )));
                }
                (None, _) if definitions.is_empty() => {
                    return Ok(Err("the record has no fields".to_owned()));
                }
                (Some(_), _) if definitions.is_empty() => None,
                _ if count > MAX_COLUMNS => {
                    return Ok(Err(format!(
                        "table {table} would have more than {MAX_COLUMNS} columns"
                    )));
                }
                (None, _) => {
                    let key = Vec::from_iter(
                        row.fields[..row.key_columns]
                            .iter()
                            .map(|(name, _)| quote(name)),
                    )
                    .join(", ");
                    let key = if key.is_empty() {
                        key
                    } else {
                        format!(", PRIMARY KEY ({key})")
                    };
                    Some(format!(
                        "CREATE TABLE IF NOT EXISTS {table} ({}{key})",
                        definitions.join(", ")
                    ))
                }
                (Some(_), _) if !self.evolves => {
                    return Ok(Err(format!(
                        "table {table} lacks the columns {}, and auto.evolve is off",
                        definitions.join(", ")
                    )));
                }
                (Some(_), _) => Some(format!(
                    "ALTER TABLE {table} ADD IF NOT EXISTS {}",
                    definitions.join(", ADD IF NOT EXISTS ")
                )),
            };
            if let Some(ddl) = ddl {
                tracing::info!(ddl, "changing a table");
                database.change_schema(&ddl).await?;
            }
            if self.known.len() >= MAX_CACHED_TABLES {
                self.known.clear();
            }
            self.known.insert(
                table.clone(),
                read_columns(database, table).await?.unwrap_or_default(),
            );
        }
        Ok(self.encode(row).map(Some))
    }

    fn encode<'a>(&mut self, row: Row<'a>) -> Result<Change<'a>, String> {
        let Row {
            origin,
            table,
            operation,
            mut fields,
            key_columns,
        } = row;
        let columns = &self.known[&table];
        // Drop generated columns, and nulls for which no column exists yet.
        let mut index = 0;
        fields.retain(|(name, _)| {
            index += 1;
            index <= key_columns || columns.get(name) == Some(&false)
        });
        if fields.is_empty() && operation != Operation::Truncate {
            return Err("the record has no fields".to_owned());
        }
        let names = || fields.iter().map(|(name, _)| name);
        let is_same = |shape: &Rc<StatementShape>| {
            (&shape.table, shape.operation, shape.key_columns) == (&table, operation, key_columns)
                && shape.columns.iter().eq(names())
        };
        let shape = match self.last_shape.take().filter(is_same) {
            Some(shape) => shape,
            None => Rc::new(StatementShape {
                columns: names().cloned().collect(),
                table,
                operation,
                key_columns,
            }),
        };
        self.last_shape = Some(shape.clone());
        let (mut json, mut key_bytes) = (Vec::with_capacity(origin.payload_bytes().min(256)), 0);
        for (index, (name, data)) in fields.into_iter().enumerate() {
            json.push(if index == 0 { b'{' } else { b',' });
            serde_json::to_writer(&mut json, &name).map_err(|error| error.to_string())?;
            json.push(b':');
            types::write_value(data, &mut json)
                .map_err(|error| format!("field {name}: {error}"))?;
            if index < key_columns {
                key_bytes = json.len();
            }
        }
        json.push(b'}');
        Ok(Change {
            origin,
            shape,
            json,
            key_bytes,
        })
    }
}

/// Returns the definitions of the columns that a row needs and its table lacks.
fn new_columns(row: &Row<'_>, columns: &Columns) -> impl Iterator<Item = String> {
    let missing = row
        .fields
        .iter()
        .filter(|(name, _)| !columns.contains_key(name));
    missing
        .filter_map(|(name, data)| Some(format!("{} {}", quote(name), types::column_type(data)?)))
}

async fn read_columns(database: &Database, table: &str) -> Result<Option<Columns>> {
    let rows = database.client.query(sql::READ_COLUMNS, &[&table]).await?;
    let live = rows
        .iter()
        .filter(|row| row.get(2))
        .map(|row| (row.get(0), row.get(1)));
    Ok((!rows.is_empty()).then(|| live.collect()))
}
