//! Writes each line of a file, or of standard input, to a topic.
//!
//! The source returns only complete lines. Its stored offset is the byte position after the last
//! line that was delivered, with the identity of the [`FollowedFile`]. Standard input has no stored
//! offset.

use super::PluginDescription;
use super::followed_file::{FollowedFile, MAX_LINE_BYTES, READ_BYTES};
use crate::data::{Data, Record, Schema, Type, Value};
use crate::error::{Error, Result};
use crate::file_access::FileAccess;
use crate::offsets::SourceOffset;
use crate::settings::{Config, Kind, Setting, SettingError};
use crate::source::{Source, SourceRecord};
use async_trait::async_trait;
use serde_json::json;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, Stdin};

const SETTINGS: &[Setting] = &[
    Setting::optional(
        "file",
        Kind::Text,
        "",
        "The file to follow. Defaults to standard input.",
    ),
    Setting::required("topic", Kind::Text, "The topic to write."),
    Setting::optional(
        "batch.size",
        Kind::Number(1, 100_000),
        "2000",
        "The most lines to send at once.",
    ),
    Setting::optional(
        "line.type",
        Kind::Choice(&["string", "bytes"]),
        "string",
        "Whether a line is a string in UTF-8, or any bytes up to the newline.",
    ),
];

const IDLE_INTERVAL: Duration = Duration::from_millis(200);

enum Input {
    File(Box<FollowedFile>),
    Standard(Stdin),
}

/// The only task of `FileStreamSourceConnector`. Without a path, it reads standard input.
pub struct FileSource {
    path: Option<String>,
    files: FileAccess,
    topic: Arc<str>,
    batch_size: usize,
    line_type: Type,
    input: Option<Input>,
    /// The bytes after `position` that have been read, but not yet acknowledged as lines.
    pending: Vec<u8>,
    /// The end of the last line that was acknowledged.
    position: u64,
    /// The offset that was last stored.
    stored: serde_json::Value,
}

#[async_trait(?Send)]
impl Source for FileSource {
    fn describe() -> PluginDescription {
        PluginDescription {
            max_tasks: 1,
            ..PluginDescription::new(
                "org.apache.kafka.connect.file.FileStreamSourceConnector",
                SETTINGS,
            )
        }
    }

    fn new(config: &Config, files: &FileAccess) -> Result<FileSource, SettingError> {
        if let Some(path) = config.optional("file") {
            files.check("file", path)?;
        } else if files.is_restricted() {
            let message = "a connector from the REST API cannot read standard input";
            return Err(SettingError::new("file", message));
        }
        Ok(FileSource {
            files: files.clone(),
            path: config.optional("file").map(str::to_owned),
            topic: config.text("topic").into(),
            batch_size: config.number("batch.size"),
            line_type: match config.text("line.type") {
                "bytes" => Type::Bytes,
                _ => Type::String,
            },
            input: None,
            pending: Vec::new(),
            position: 0,
            stored: serde_json::Value::Null,
        })
    }

    fn stores_offsets(&self) -> bool {
        self.path.is_some()
    }

    async fn open(&mut self, offsets: Vec<SourceOffset>) -> Result<()> {
        let own = offsets
            .iter()
            .find(|stored| stored.partition["filename"].as_str() == self.path.as_deref());
        self.stored = own.map(|own| own.offset.clone()).unwrap_or_default();
        self.input = Some(match &self.path {
            None => Input::Standard(tokio::io::stdin()),
            Some(path) => {
                let file = FollowedFile::open(path, &self.files, &self.stored);
                Input::File(Box::new(file.map_err(|error| read_error(path, &error))?))
            }
        });
        Ok(())
    }

    async fn poll(&mut self) -> Result<Vec<SourceRecord>> {
        if !self.pending.contains(&b'\n') {
            self.read_more().await?;
        }
        let schema = Some(Arc::new(Schema::new(self.line_type)));
        let name = self.path.as_deref().unwrap_or("standard input");
        // A line without its newline is still being written.
        let lines = self
            .pending
            .split_inclusive(|byte| *byte == b'\n')
            .filter(|line| line.ends_with(b"\n"));
        let mut position = self.position;
        let mut records = Vec::new();
        for line in lines.take(self.batch_size) {
            let record = line_value(line, self.line_type).map(|value| Record {
                topic: self.topic.clone(),
                value: Data {
                    schema: schema.clone(),
                    value,
                },
                ..Record::default()
            });
            records.push(SourceRecord {
                record,
                origin: format!("at byte {position} of {name}"),
            });
            position += line.len() as u64;
        }
        Ok(records)
    }

    async fn acknowledge(&mut self, count: usize) -> Result<Vec<SourceOffset>> {
        let lines = self.pending.split_inclusive(|byte| *byte == b'\n');
        let length: usize = lines.take(count).map(<[u8]>::len).sum();
        self.position += length as u64;
        let consumed = self.pending.drain(..length);
        let Some(Input::File(file)) = &mut self.input else {
            return Ok(Vec::new());
        };
        file.consume(consumed.as_slice());
        let offset = file.offset();
        if offset == self.stored {
            return Ok(Vec::new());
        }
        self.stored = offset.clone();
        let partition = json!({ "filename": self.path });
        Ok(vec![SourceOffset { partition, offset }])
    }

    fn accept_offset(&self, entry: &mut SourceOffset) -> Result<(), String> {
        if entry.offset.is_null() {
            return Ok(());
        }
        if !entry.partition["filename"].is_string() || !entry.offset["position"].is_u64() {
            return Err("each entry needs a filename, and a position that is not negative".into());
        }
        // Only the position is kept. The old inode could select a rotated file, and the old
        // checksum belongs to the old position.
        entry.offset = json!({ "position": entry.offset["position"] });
        Ok(())
    }
}

/// Returns a line without its newline. A string also ends before a carriage return at its end.
fn line_value(line: &[u8], line_type: Type) -> Result<Value, String> {
    let line = &line[..line.len() - 1];
    if line_type == Type::Bytes {
        return Ok(Value::Bytes(line.to_vec().into()));
    }
    let text = str::from_utf8(line.trim_suffix(b"\r"))
        .map_err(|error| format!("the line is not UTF-8 ({error}); set line.type=bytes"))?;
    Ok(Value::Text(text.to_owned()))
}

impl FileSource {
    async fn read_more(&mut self) -> Result<()> {
        let name = self.path.as_deref().unwrap_or("standard input");
        if self.pending.len() > MAX_LINE_BYTES {
            return Err(Error::fatal(format!(
                "the line at byte {} of {name} is longer than {MAX_LINE_BYTES} bytes",
                self.position
            )));
        }
        let is_idle = match self.input.as_mut().expect("the source is open") {
            Input::File(file) => {
                // An unfinished line is read again, because the file may have been refilled.
                self.pending = file.read().map_err(|error| read_error(name, &error))?;
                let has_moved = self.position != file.position();
                self.position = file.position();
                !has_moved && !self.pending.contains(&b'\n')
            }
            Input::Standard(input) => {
                self.pending.reserve(READ_BYTES);
                let read = tokio::time::timeout(IDLE_INTERVAL, input.read_buf(&mut self.pending));
                let has_ended = read.await.unwrap_or(Ok(1)).map_err(Error::fatal)? == 0;
                if has_ended && !self.pending.is_empty() {
                    self.pending.push(b'\n');
                }
                has_ended
            }
        };
        if is_idle {
            tokio::time::sleep(IDLE_INTERVAL).await;
        }
        Ok(())
    }
}

fn read_error(path: &str, error: &io::Error) -> Error {
    match error.kind() {
        ErrorKind::NotFound => Error::retriable(format!("{path} does not exist yet")),
        _ => Error::fatal(format!("cannot read {path}: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;

    #[tokio::test]
    async fn source_does_not_sleep_while_it_skips_a_hole() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        file.as_file().set_len(100).expect("a hole");
        let path = file.path().to_str().expect("UTF-8");
        let files = FileAccess::Unrestricted;
        let stored = json!({"truncated": true});
        let followed = FollowedFile::open(path, &files, &stored).expect("a file");
        let mut source = FileSource {
            path: Some(path.to_owned()),
            files,
            topic: "lines".into(),
            batch_size: 1,
            line_type: Type::String,
            input: Some(Input::File(Box::new(followed))),
            pending: Vec::new(),
            position: 0,
            stored,
        };
        assert!(source.poll().now_or_never().is_some());
        assert_eq!(source.position, 100);
    }
}
