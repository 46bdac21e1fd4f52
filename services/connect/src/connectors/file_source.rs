//! Writes each line of a file, or of standard input, to a topic.
//!
//! The source follows the file as it grows, and returns only complete lines. Its stored offset is
//! the byte position after the last line that was delivered. If the file is shorter than that
//! position, the source reads it from the start. Standard input has no stored offset.

use super::PluginDescription;
use crate::data::{Data, Record, Schema, Type, Value};
use crate::error::{Error, Result};
use crate::file_access::FileAccess;
use crate::offsets::SourceOffset;
use crate::settings::{Config, Kind, Setting, SettingError};
use crate::source::{Source, SourceRecord};
use async_trait::async_trait;
use serde_json::json;
use std::io::{ErrorKind, SeekFrom};
use std::sync::Arc;
use std::time::Duration;
use tokio::fs::File;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncSeekExt as _};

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

const READ_BYTES: usize = 256 << 10;
const MAX_LINE_BYTES: usize = 16 << 20;
const IDLE_INTERVAL: Duration = Duration::from_millis(200);

/// The only task of `FileStreamSourceConnector`. Without a path, it reads standard input.
pub struct FileSource {
    path: Option<String>,
    files: FileAccess,
    topic: Arc<str>,
    batch_size: usize,
    line_type: Type,
    input: Option<Box<dyn AsyncRead + Unpin>>,
    /// The bytes after `position` that have been read, but not yet returned as lines.
    pending: Vec<u8>,
    /// The end of the last line that was returned.
    position: u64,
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

    fn new(config: &Config) -> Result<FileSource, SettingError> {
        if let Some(path) = config.optional("file") {
            config.files.check("file", path)?;
        } else if config.files.is_restricted() {
            let message = "a connector from the REST API cannot read standard input";
            return Err(SettingError::new("file", message));
        }
        Ok(FileSource {
            files: config.files.clone(),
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
        })
    }

    fn stores_offsets(&self) -> bool {
        self.path.is_some()
    }

    async fn open(&mut self, offsets: Vec<SourceOffset>) -> Result<()> {
        let own = offsets
            .iter()
            .find(|stored| stored.partition["filename"].as_str() == self.path.as_deref());
        self.position = own
            .and_then(|stored| stored.offset["position"].as_u64())
            .unwrap_or(0);
        self.input = Some(match self.path.clone() {
            None => Box::new(tokio::io::stdin()),
            Some(path) => Box::new(self.open_file(&path).await.map_err(
                |error| match error.kind() {
                    ErrorKind::NotFound => Error::retriable(format!("{path} does not exist yet")),
                    _ => Error::fatal(format!("cannot read {path}: {error}")),
                },
            )?),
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
        let (start, mut records) = (self.position, Vec::new());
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
                origin: format!("at byte {} of {name}", self.position),
            });
            self.position += line.len() as u64;
        }
        self.pending.drain(..(self.position - start) as usize);
        Ok(records)
    }

    async fn acknowledge(&mut self) -> Result<Vec<SourceOffset>> {
        let offset = |path| SourceOffset {
            partition: json!({ "filename": path }),
            offset: json!({ "position": self.position }),
        };
        Ok(self.path.iter().map(offset).collect())
    }

    fn check_offset(&self, entry: &SourceOffset) -> Result<(), String> {
        if entry.offset.is_null()
            || (entry.partition["filename"].is_string() && entry.offset["position"].is_u64())
        {
            Ok(())
        } else {
            Err("each entry needs a filename, and a position that is not negative".to_owned())
        }
    }
}

/// Returns a line without its newline. A string also ends before a carriage return at its end.
fn line_value(line: &[u8], line_type: Type) -> Result<Value, String> {
    let line = &line[..line.len() - 1];
    if line_type == Type::Bytes {
        return Ok(Value::Bytes(line.to_vec().into()));
    }
    let text = str::from_utf8(line.strip_suffix(b"\r").unwrap_or(line))
        .map_err(|error| format!("the line is not UTF-8 ({error}); set line.type=bytes"))?;
    Ok(Value::Text(text.to_owned()))
}

impl FileSource {
    async fn open_file(&mut self, path: &str) -> std::io::Result<File> {
        let mut file = File::open(self.files.resolve(path)?).await?;
        if file.metadata().await?.len() < self.position {
            tracing::warn!(
                path,
                "the file is shorter than the stored position; reading it from its start"
            );
            self.position = 0;
        }
        file.seek(SeekFrom::Start(self.position)).await?;
        Ok(file)
    }

    async fn read_more(&mut self) -> Result<()> {
        if self.pending.len() > MAX_LINE_BYTES {
            return Err(Error::fatal(format!(
                "the line at byte {} is longer than {MAX_LINE_BYTES} bytes",
                self.position
            )));
        }
        let input = self.input.as_mut().expect("the source is open");
        self.pending.reserve(READ_BYTES);
        let read = tokio::time::timeout(IDLE_INTERVAL, input.read_buf(&mut self.pending)).await;
        if read.unwrap_or(Ok(1)).map_err(Error::fatal)? > 0 {
            return Ok(());
        }
        tokio::time::sleep(IDLE_INTERVAL).await;
        let end = self.position + self.pending.len() as u64;
        match &self.path {
            Some(path)
                if tokio::fs::metadata(path)
                    .await
                    .is_ok_and(|metadata| metadata.len() < end) =>
            {
                Err(Error::retriable(format!("{path} has been truncated")))
            }
            _ => Ok(()),
        }
    }
}
