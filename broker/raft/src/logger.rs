//! Forwards the `raft` crate's slog warnings and errors to `tracing`. Lower levels are never
//! formatted.

use std::fmt::{Arguments, Write};

use slog::{Drain, KV, Key, Level, Logger, Never, OwnedKVList, Record, Serializer, o};

use millrace_common::ports::GroupId;

struct WarningDrain;

struct Fields(String);

impl Serializer for Fields {
    fn emit_arguments(&mut self, key: Key, value: &Arguments<'_>) -> slog::Result {
        write!(self.0, " {key}={value}")?;
        Ok(())
    }
}

impl Drain for WarningDrain {
    type Ok = ();
    type Err = Never;

    fn log(&self, record: &Record<'_>, values: &OwnedKVList) -> Result<(), Never> {
        if !record.level().is_at_least(Level::Warning) {
            return Ok(());
        }
        let mut fields = Fields(String::new());
        // A field that fails to serialize is skipped, and the warning is still logged.
        let _ = values.serialize(record, &mut fields);
        let _ = record.kv().serialize(record, &mut fields);
        tracing::warn!(target: "raft", "{}{}", record.msg(), fields.0);
        Ok(())
    }

    fn is_enabled(&self, level: Level) -> bool {
        level.is_at_least(Level::Warning)
    }
}

pub(super) fn for_group(group: GroupId) -> Logger {
    Logger::root(WarningDrain, o!("group" => group.0))
}
