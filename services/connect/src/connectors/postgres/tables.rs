//! Fits rows to their tables, and creates the tables and columns that they need.
//!
//! The columns of a table are read once for each batch, so that a task sees what other tasks and
//! users have changed. If a row needs a column that the table lacks, the table is created or
//! extended as far as `auto.create` and `auto.evolve` allow. Existing columns are never changed or
//! dropped.

use super::change::{Change, Row, StatementShape};
use super::connection::Database;
use super::defaults::{self, Backfill};
use super::rounding::Precision;
use super::sql::{self, quote};
use super::types::{self, ColumnType};
use super::{WriteError, placeholder, values};
use crate::data::Data;
use crate::data::logical::DigitBudget;
use crate::error::{Error, Result};
use crate::settings::Config;
use std::collections::HashMap;
use std::rc::Rc;

/// The most columns that PostgreSQL allows in a table.
const MAX_COLUMNS: usize = 1600;
/// The most attempts to create or extend a table for one row. Two are needed if another task
/// creates the table first with other columns: `CREATE TABLE IF NOT EXISTS` then does nothing, and
/// the second attempt adds the missing columns. If any are still missing, the task reconnects.
const MAX_SCHEMA_CHANGE_ATTEMPTS: usize = 2;

/// A column of an existing table.
#[derive(Default)]
struct Column {
    /// A generated column cannot be written.
    is_generated: bool,
    column_type: ColumnType,
    /// The SQL name of the declared type, with its modifier.
    type_name: String,
    /// `None` if the column's type never rounds a value.
    precision: Option<Precision>,
}

impl Column {
    /// Returns the SQL type that `json_to_recordset` declares for this column.
    ///
    /// For a domain over `json` or `jsonb`, that is the base type. The sink sends some documents
    /// wrapped in a JSON string, and the domain's constraint would reject that string before the
    /// statement has unwrapped it.
    fn parameter_type(&self) -> String {
        let ColumnType { base, is_array } = self.column_type;
        let json = base.json_name().filter(|_| !is_array);
        json.unwrap_or(&self.type_name).to_owned()
    }
}

type Columns = HashMap<String, Column>;

/// The columns of the tables of one batch, and the settings that allow adding to them.
pub struct TableCache<'a> {
    database: &'a Database,
    creates: bool,
    evolves: bool,
    allows_rounding: bool,
    needs_confirmed_backfill: bool,
    allows_unknown_backfill: bool,
    /// `None` for a table that does not exist.
    known: HashMap<String, Option<Columns>>,
    /// Shared by consecutive changes that have the same statement.
    last_shape: Option<Rc<StatementShape>>,
}

impl<'a> TableCache<'a> {
    pub fn new(config: &Config, database: &'a Database) -> TableCache<'a> {
        let is_allowed = |name| config.boolean(name) && config.text("schema.evolution") == "basic";
        TableCache {
            database,
            creates: is_allowed("auto.create"),
            evolves: is_allowed("auto.evolve"),
            allows_rounding: config.boolean("allow.rounding"),
            needs_confirmed_backfill: config.text("backfill.mode") == "confirmed",
            allows_unknown_backfill: config.text("backfill.mode") == "lenient",
            known: HashMap::new(),
            last_shape: None,
        }
    }

    /// Reads a table unless it is cached, and returns whether it exists.
    pub async fn exists(&mut self, table: &str) -> Result<bool> {
        if !self.known.contains_key(table) {
            self.read(table).await?;
        }
        Ok(self.columns(table).is_some())
    }

    /// Returns whether the cached table has all columns that a row needs.
    pub fn fits(&self, row: &Row<'_>) -> bool {
        self.columns(&row.table).is_some_and(|columns| {
            new_columns(row, columns).next().is_none()
                && row.unchanged.iter().all(|name| columns.contains_key(name))
        })
    }

    /// Creates the table or the columns that a row needs. Must be called outside a transaction,
    /// after all earlier rows have been written.
    pub async fn extend(&mut self, row: &Row<'_>) -> Result<(), WriteError> {
        for _ in 0..MAX_SCHEMA_CHANGE_ATTEMPTS {
            // Check for rows before reading the columns. Otherwise, rows that another task wrote
            // after adding the columns could be mistaken for rows that need a backfill.
            let has_rows =
                self.exists(&row.table).await? && self.database.has_rows(&row.table).await?;
            self.read(&row.table).await?;
            if !self.fits(row) {
                self.change_table(row, has_rows).await?;
                self.read(&row.table).await?;
            }
            if self.fits(row) {
                return Ok(());
            }
        }
        Err(WriteError::Task(Error::retriable(format!(
            "table {} still lacks columns that were added; another session is changing it",
            row.table
        ))))
    }

    async fn change_table(&self, row: &Row<'_>, has_rows: bool) -> Result<(), WriteError> {
        let table = &row.table;
        let no_columns = Columns::new();
        let existing = self.columns(table);
        let columns = existing.unwrap_or(&no_columns);
        if !row.unchanged.iter().all(|name| columns.contains_key(name)) {
            return Err(placeholder::incomplete_update(&row.unchanged));
        }
        let added = Vec::from_iter(new_columns(row, columns));
        self.check_change(table, &added)?;

        let mut definitions = Vec::new();
        for (name, data, column_type) in &added {
            let definition = format!("{} {column_type}", quote(name));
            // The column keeps its default, for older records that arrive later from other
            // partitions.
            let needs_proof = self.needs_confirmed_backfill && has_rows;
            match defaults::backfill(self.database, row, name, data, column_type, needs_proof)
                .await?
            {
                Backfill::Constant(value) => {
                    definitions.push(format!("{definition} DEFAULT {value}"));
                }
                Backfill::Unknown(reason) if has_rows && !self.allows_unknown_backfill => {
                    return Err(WriteError::Stop(format!(
                        "the existing rows of table {table} have no known value for the new field \
                         {name}, because {reason}. Run ALTER TABLE {table} ADD {definition}, fill \
                         the column if you need those values, and restart the task. To accept \
                         NULL in such rows, set backfill.mode=lenient"
                    )));
                }
                Backfill::Null | Backfill::Unknown(_) => definitions.push(definition),
            }
        }

        if existing.is_some() {
            let additions = definitions.join(", ADD IF NOT EXISTS ");
            let ddl = format!("ALTER TABLE {table} ADD IF NOT EXISTS {additions}");
            tracing::info!(ddl, "changing a table");
            return Ok(self.database.execute_exclusively(table, &ddl).await?);
        }

        let key = &row.fields[..row.key_columns];
        if !key.is_empty() {
            let key = Vec::from_iter(key.iter().map(|(name, _)| quote(name)));
            definitions.push(format!("PRIMARY KEY ({})", key.join(", ")));
        }
        let definitions = definitions.join(", ");
        let ddl = format!("CREATE TABLE IF NOT EXISTS {table} ({definitions})");
        tracing::info!(ddl, "changing a table");
        Ok(self.database.change_schema(&ddl).await?)
    }

    /// Fails unless the settings and PostgreSQL allow adding the columns.
    fn check_change(&self, table: &str, added: &[(&str, &Data, String)]) -> Result<(), WriteError> {
        let existing = self.columns(table);
        let reason = match existing {
            None if !self.creates => {
                let reason = format!("table {table} does not exist, and auto.create is off");
                return Err(Error::Fatal(reason).into());
            }
            None if added.is_empty() => "the record has no fields".to_owned(),
            _ if existing.map_or(0, HashMap::len) + added.len() > MAX_COLUMNS => {
                format!("table {table} would have more than {MAX_COLUMNS} columns")
            }
            Some(_) if !self.evolves => {
                let definitions = added
                    .iter()
                    .map(|(name, _, column_type)| format!("{} {column_type}", quote(name)));
                let definitions = Vec::from_iter(definitions).join(", ");
                format!("table {table} lacks the columns {definitions}, and auto.evolve is off")
            }
            _ => return Ok(()),
        };
        Err(reason.into())
    }

    fn columns(&self, table: &str) -> Option<&Columns> {
        self.known.get(table)?.as_ref()
    }

    async fn read(&mut self, table: &str) -> Result<()> {
        let rows = self.database.query(sql::READ_COLUMNS, table).await?;
        let mut columns = Columns::new();
        for row in rows.iter().filter(|row| row.get(2)) {
            let column = columns.entry(row.get(0)).or_default();
            column.is_generated = row.get(1);
            column.type_name = row.get(6);
            column.column_type = column.column_type.with_name(row.get(5));
            column.precision = column.precision.or(Precision::of(row.get(3), row.get(4)));
        }
        let columns = (!rows.is_empty()).then_some(columns);
        // The types in the shape may have changed.
        self.last_shape = None;
        self.known.insert(table.to_owned(), columns);
        Ok(())
    }

    /// Encodes a row that [fits](TableCache::fits) its table. An error means a bad record.
    pub fn encode<'r>(&mut self, row: Row<'r>) -> Result<Change<'r>, String> {
        let Row {
            origin,
            table,
            operation,
            mut fields,
            key_columns,
            unchanged,
            is_from_other_database: may_keep_null,
            ..
        } = row;
        let columns = self.known[&table].as_ref().expect("the row fits");

        // Drop generated columns, and nulls for which no column exists yet.
        let mut index = 0;
        fields.retain(|(name, _)| {
            index += 1;
            index <= key_columns || columns.get(name).is_some_and(|column| !column.is_generated)
        });
        if fields.is_empty() {
            return Err("the record has no fields".to_owned());
        }

        // Reuse the previous row's statement shape if it is the same.
        let names = || fields.iter().map(|(name, _)| name);
        let is_same = |shape: &Rc<StatementShape>| {
            (&shape.table, shape.operation, shape.key_columns) == (&table, operation, key_columns)
                && shape.columns.iter().eq(names())
                && (&shape.unchanged, shape.may_keep_null) == (&unchanged, may_keep_null)
        };
        let shape = match self.last_shape.take().filter(is_same) {
            Some(shape) => shape,
            None => Rc::new(StatementShape {
                columns: names().cloned().collect(),
                types: names().map(|name| columns[name].column_type).collect(),
                type_names: names().map(|name| columns[name].parameter_type()).collect(),
                table,
                operation,
                key_columns,
                unchanged,
                may_keep_null,
            }),
        };
        self.last_shape = Some(shape.clone());

        // Write the row as a JSON object that starts with the key columns.
        let mut json = Vec::with_capacity(origin.payload_bytes().min(256));
        let mut key_bytes = 0;
        let mut digits = DigitBudget::default();
        for (index, (name, data)) in fields.into_iter().enumerate() {
            json.push(if index == 0 { b'{' } else { b',' });
            serde_json::to_writer(&mut json, &name).map_err(|error| error.to_string())?;
            json.push(b':');
            let precision = columns[&name]
                .precision
                .filter(|limit| !self.allows_rounding && limit.may_round(&data));
            let start = json.len();
            values::write_value(data, shape.types[index], &mut digits, &mut json)
                .and_then(|()| precision.map_or(Ok(()), |limit| limit.check(&json[start..])))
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

/// Returns the name, the value and the type of each column that a row needs and its table lacks.
fn new_columns<'r>(
    row: &'r Row<'_>,
    columns: &Columns,
) -> impl Iterator<Item = (&'r str, &'r Data, String)> {
    let missing = row
        .fields
        .iter()
        .filter(|(name, _)| !columns.contains_key(name));
    missing.filter_map(|(name, data)| Some((name.as_str(), data, types::column_type(data)?)))
}
