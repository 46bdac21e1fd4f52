//! The SQL statements of the PostgreSQL sink. This module does no I/O.
//!
//! A statement that changes rows takes all of them in one parameter, as a JSON array, which
//! `json_populate_recordset` converts to the table's own column types. The same prepared statement
//! therefore serves any number of rows, and the sink need not know the types of existing columns.

use super::change::{Change, Operation, StatementShape};
use std::collections::HashSet;

/// Returns true if the offsets table is missing.
pub const FIND_OFFSETS_TABLE: &str = "SELECT to_regclass('millrace_offsets') IS NULL";
pub const CREATE_OFFSETS_TABLE: &str = "\
    CREATE TABLE IF NOT EXISTS millrace_offsets (connector text, topic_id text, partition integer, \
    topic text NOT NULL, batch_start bigint NOT NULL, next_offset bigint NOT NULL, \
    PRIMARY KEY (connector, topic_id, partition))";
pub const READ_OFFSETS: &str =
    "SELECT topic_id, partition, next_offset FROM millrace_offsets WHERE connector = $1";
/// Stores the offsets of a batch. It skips a partition whose stored offset is already beyond the
/// start of the batch, which the sink detects from the number of affected rows.
pub const ADVANCE_OFFSETS: &str = "\
    INSERT INTO millrace_offsets AS stored \
    SELECT * FROM json_populate_recordset(NULL::millrace_offsets, $1::text::json) \
    ON CONFLICT (connector, topic_id, partition) DO UPDATE \
    SET batch_start = excluded.batch_start, next_offset = excluded.next_offset \
    WHERE stored.next_offset <= excluded.batch_start";
pub const DELETE_ALL_OFFSETS: &str = "DELETE FROM millrace_offsets WHERE connector = $1";
pub const DELETE_OFFSET: &str =
    "DELETE FROM millrace_offsets WHERE connector = $1 AND topic_id = $2 AND partition = $3";
/// Returns each column's name, whether it is generated, and whether it is a user column that has
/// not been dropped. Returns no rows if the table does not exist.
pub const READ_COLUMNS: &str = "\
    SELECT attname::text, attgenerated <> '', attnum > 0 AND NOT attisdropped \
    FROM pg_attribute WHERE attrelid = to_regclass($1)";

pub fn quote(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Returns the statement for changes of one shape. [`parameter`] builds its argument.
pub fn statement(shape: &StatementShape) -> String {
    let StatementShape {
        table, operation, ..
    } = shape;
    let quoted = Vec::from_iter(shape.columns.iter().map(|column| quote(column)));
    let (key, others) = quoted.split_at(shape.key_columns);
    let (columns, key) = (quoted.join(", "), key.join(", "));
    // A cast to the table's name would find a built-in type of that name first, such as `line`.
    let rows = format!(
        "SELECT {columns} FROM json_populate_recordset((SELECT millrace_row FROM {table} \
         millrace_row LIMIT 0), $1::text::json)"
    );
    let insert = format!("INSERT INTO {table} ({columns}) OVERRIDING SYSTEM VALUE {rows}");
    match operation {
        Operation::Insert => insert,
        Operation::Upsert | Operation::PartialUpsert if others.is_empty() => {
            format!("{insert} ON CONFLICT ({key}) DO NOTHING")
        }
        Operation::Upsert => {
            let assignments = Vec::from_iter(
                others
                    .iter()
                    .map(|column| format!("{column} = excluded.{column}")),
            );
            format!(
                "{insert} ON CONFLICT ({key}) DO UPDATE SET {}",
                assignments.join(", ")
            )
        }
        // `ON CONFLICT` would check the constraints of the incomplete row first.
        Operation::PartialUpsert => {
            let assignments = Vec::from_iter(
                others
                    .iter()
                    .map(|column| format!("{column} = given.{column}")),
            )
            .join(", ");
            let key_of = |alias: &str| {
                Vec::from_iter(
                    quoted[..shape.key_columns]
                        .iter()
                        .map(|column| format!("{alias}.{column}")),
                )
                .join(", ")
            };
            let (stored, given) = (key_of("stored"), key_of("given"));
            format!(
                "WITH millrace_given AS ({rows}), millrace_updated AS (UPDATE {table} stored SET {assignments} \
                 FROM millrace_given given WHERE ({stored}) = ({given}) RETURNING {stored}) \
                 INSERT INTO {table} ({columns}) OVERRIDING SYSTEM VALUE SELECT * FROM millrace_given \
                 WHERE ({key}) NOT IN (TABLE millrace_updated)"
            )
        }
        Operation::Delete => format!("DELETE FROM {table} WHERE ({key}) IN ({rows})"),
        Operation::Truncate => format!("TRUNCATE {table}"),
    }
}

/// Returns the rows for changes of the same shape. One upsert cannot change a row twice, so only
/// the last change to each key is kept.
pub fn parameter(changes: &[Change<'_>]) -> Option<String> {
    let operation = changes.first()?.shape.operation;
    let mut keys = HashSet::new();
    let is_last = |change: &&Change<'_>| {
        !matches!(operation, Operation::Upsert | Operation::PartialUpsert)
            || keys.insert(change.json[..change.key_bytes].to_vec())
    };
    let mut rows = Vec::from_iter(
        changes
            .iter()
            .rev()
            .filter(is_last)
            .map(|change| &change.json[..]),
    );
    rows.reverse();
    (operation != Operation::Truncate)
        .then(|| format!("[{}]", String::from_utf8_lossy(&rows.join(&b','))))
}
