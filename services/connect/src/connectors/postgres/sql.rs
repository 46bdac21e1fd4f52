//! The SQL statements of the PostgreSQL sink. This module does no I/O.
//!
//! A statement that changes rows takes all of them in one parameter, as a JSON array, which
//! `json_to_recordset` converts to the table's own column types. The same prepared statement
//! therefore serves any number of rows. It names those types, so a changed type gets a new one.

use super::change::{Change, Operation, StatementShape};
use super::types::ColumnType;
use super::values::select_expression;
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
/// Returns each column's name, whether it is generated, whether it is a user column that has not
/// been dropped, its type, its type modifier, the name for [`ColumnType::with_name`] and the SQL
/// name of its declared type. A column with a domain or an array type has further rows for the
/// underlying types. Returns no rows if the table does not exist.
pub const READ_COLUMNS: &str = "\
    WITH RECURSIVE found (name, is_generated, is_live, type_id, modifier, declared) AS ( \
    SELECT attname, attgenerated <> '', attnum > 0 AND NOT attisdropped, atttypid, atttypmod, \
    format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = to_regclass($1) \
    UNION ALL SELECT name, is_generated, is_live, base.id, greatest(modifier, base.typtypmod), \
    declared FROM found, LATERAL (SELECT greatest(typbasetype, typelem) id, typtypmod FROM pg_type \
    WHERE oid = type_id AND (typtype = 'd' OR typcategory = 'A') LIMIT 1) base) \
    SELECT name::text, is_generated, is_live, type_id, modifier, \
    CASE WHEN typtype = 'c' THEN 'record' WHEN typcategory = 'A' THEN '[]' \
    WHEN typtype = 'b' THEN typname::text ELSE '' END, declared \
    FROM found LEFT JOIN pg_type ON oid = type_id";
/// Returns the version 3 UUID of some bytes: their MD5 hash, with the version and the variant set.
pub const NAME_UUID: &str = "\
    SELECT encode(set_byte(set_byte(hash, 6, get_byte(hash, 6) & 15 | 48), \
    8, get_byte(hash, 8) & 63 | 128), 'hex')::uuid::text FROM decode(md5($1::bytea), 'hex') hash";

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
    let columns = quoted.join(", ");
    let key = key.join(", ");

    let values = quoted.iter().zip(&shape.types);
    let values =
        Vec::from_iter(values.map(|(name, column)| select_expression(name, *column))).join(", ");
    let definitions = quoted.iter().zip(&shape.type_names);
    let definitions = Vec::from_iter(definitions.map(|(name, kind)| format!("{name} {kind}")));
    let rows = format!(
        "SELECT {values} FROM json_to_recordset($1::text::json) AS given ({})",
        definitions.join(", ")
    );

    // Without the alias, a table named `excluded` would be ambiguous.
    let insert =
        format!("INSERT INTO {table} AS stored ({columns}) OVERRIDING SYSTEM VALUE {rows}");
    match operation {
        Operation::Insert => insert,
        Operation::Upsert if others.is_empty() => {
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
        Operation::Update => update(shape, &rows),
        Operation::Delete => format!("DELETE FROM {table} WHERE ({key}) IN ({rows})"),
        Operation::Truncate => format!("TRUNCATE {table}"),
    }
}

/// Returns the statement that updates the rows of the query `rows`. Its result has a row for each
/// change whose unchanged values the table lacks.
fn update(shape: &StatementShape, rows: &str) -> String {
    let list = |columns: &[String], item: fn(String) -> String| {
        Vec::from_iter(columns.iter().map(|column| item(quote(column)))).join(", ")
    };
    let table = &shape.table;
    let (key, others) = shape.columns.split_at(shape.key_columns);
    let stored = |column| format!("stored.{column}");
    let has_same_key = format!(
        "({}) = ({})",
        list(key, stored),
        list(key, |column| format!("given.{column}"))
    );
    // The dot keeps these names from shadowing the target table, whose name has a dot only if it is
    // qualified with a schema.
    let given = quote("rows.given");
    let updated = quote("rows.updated");
    let mut statement = format!("WITH {given} AS ({rows})");
    if !others.is_empty() {
        statement += &format!(
            ", {updated} AS (UPDATE {table} stored SET {} FROM {given} given WHERE {has_same_key})",
            list(others, |column| format!("{column} = given.{column}"))
        );
    }
    if shape.unchanged.is_empty() {
        return format!("{statement} SELECT WHERE false");
    }
    // `IS NOT NULL` would also look inside a value of a composite type.
    let required = shape.unchanged.iter().filter(|_| !shape.may_keep_null);
    let has_values = required.map(|column| format!(" AND num_nulls(stored.{}) = 0", quote(column)));
    format!(
        "{statement} SELECT FROM {given} given WHERE NOT EXISTS (SELECT FROM {table} stored \
         WHERE {has_same_key}{})",
        String::from_iter(has_values)
    )
}

/// Returns the query that converts the member `value` of a JSON object to a literal of a type.
pub fn literal(column_type: &str, column: ColumnType) -> String {
    let value = select_expression("value", column);
    format!(
        "SELECT quote_nullable(value) FROM (SELECT {value} \
         FROM json_to_record($1::text::json) AS (value {column_type})) given"
    )
}

/// Returns the rows for changes of the same shape. One upsert cannot change a row twice, so only
/// the last change to each key is kept.
pub fn parameter(changes: &[Change<'_>]) -> String {
    let operation = changes[0].shape.operation;
    let mut keys = HashSet::new();
    let is_last = |change: &&Change<'_>| {
        !matches!(operation, Operation::Upsert | Operation::Update)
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
    format!("[{}]", String::from_utf8_lossy(&rows.join(&b',')))
}
