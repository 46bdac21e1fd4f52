//! Appends each record's value to a file, or to standard output, as a line.
//!
//! Each batch is written and synced before its offsets are committed. Delivery is at least once:
//! after a crash, the file can have repeated lines and a partial line.

use super::PluginDescription;
use super::render::{self, ON_EMBEDDED_SEPARATOR};
use crate::data::Data;
use crate::error::{Error, Result};
use crate::file_access::FileAccess;
use crate::settings::{Config, Kind, Setting, SettingError};
use crate::sink::{Batch, Batching, Offsets, Partitions, Sink, SinkRecord};
use async_trait::async_trait;
use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

const SETTINGS: &[Setting] = &[
    Setting::optional(
        "file",
        Kind::Text,
        "",
        "The file to append to. Defaults to standard output.",
    ),
    Setting::optional(
        "format",
        Kind::Choice(&["text", "json"]),
        "text",
        "Whether strings and bytes are written as they are, or as JSON like all other values.",
    ),
    ON_EMBEDDED_SEPARATOR,
];

/// One task of `FileStreamSinkConnector`. Without a path, it writes to standard output.
pub struct FileSink {
    path: Option<String>,
    files: FileAccess,
    file: Option<File>,
    is_json: bool,
    rejects_newlines: bool,
}

#[async_trait(?Send)]
impl Sink for FileSink {
    fn describe() -> PluginDescription {
        PluginDescription::new(
            "org.apache.kafka.connect.file.FileStreamSinkConnector",
            SETTINGS,
        )
    }

    fn new(config: &Config) -> Result<FileSink, SettingError> {
        if let Some(path) = config.optional("file") {
            config.files.check("file", path)?;
        }
        let is_json = config.text("format") == "json";
        config.forbid_unless(!is_json, &[ON_EMBEDDED_SEPARATOR.name], "format=text")?;
        Ok(FileSink {
            files: config.files.clone(),
            path: config.optional("file").map(str::to_owned),
            file: None,
            is_json,
            rejects_newlines: config.text(ON_EMBEDDED_SEPARATOR.name) == "fail",
        })
    }

    fn batching(&self) -> Batching {
        Batching::immediate(2000)
    }

    async fn open(&mut self, _: &Partitions) -> Result<Offsets> {
        if let (Some(path), None) = (&self.path, &self.file) {
            self.file = Some(
                self.files
                    .resolve(path)
                    .and_then(|path| open_at_line_start(&path))
                    .map_err(|error| Error::fatal(format!("cannot open {path}: {error}")))?,
            );
        }
        Ok(Offsets::new())
    }

    async fn write(&mut self, batch: &Batch<'_>) -> Result<()> {
        let mut lines = Vec::new();
        for item in batch.records() {
            let SinkRecord { record, origin } = item?;
            if let Err(reason) = self.append_line(&mut lines, record.value) {
                batch.reject(origin, &reason)?;
            }
        }
        // One write keeps the lines of several tasks apart.
        let written = match &mut self.file {
            Some(file) => file.write_all(&lines).and_then(|()| sync(file)),
            None => io::stdout().write_all(&lines),
        };
        written.map_err(|error| Error::retriable(format!("cannot write the file: {error}")))
    }
}

impl FileSink {
    fn append_line(&self, lines: &mut Vec<u8>, data: Data) -> Result<(), String> {
        let value = render::decode(data)?;
        if self.is_json {
            value.write_json(lines);
        } else {
            let line = value.to_bytes();
            if self.rejects_newlines && render::is_split_by(&line, b"\n") {
                let reason = "the value contains a newline; set format=json to escape it, or \
                              behavior.on.embedded.separator=write to write several lines";
                return Err(reason.to_owned());
            }
            lines.extend_from_slice(&line);
        }
        lines.push(b'\n');
        Ok(())
    }
}

/// Opens a file for appending. If a crash has cut the last line short, adds a newline, so that the
/// redelivered record gets a line of its own.
fn open_at_line_start(path: &Path) -> io::Result<File> {
    let mut file = File::options()
        .read(true)
        .append(true)
        .create(true)
        .open(path)?;
    let mut last = [b'\n'];
    if let Some(position) = file.metadata()?.len().checked_sub(1) {
        file.read_exact_at(&mut last, position)?;
    }
    if last != [b'\n'] {
        file.write_all(b"\n")?;
    }
    Ok(file)
}

/// Syncs a regular file. Devices and pipes cannot be synced, and are skipped.
fn sync(file: &File) -> io::Result<()> {
    if file.metadata()?.is_file() {
        file.sync_data()
    } else {
        Ok(())
    }
}
