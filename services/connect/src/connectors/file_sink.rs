//! Appends each record's value to a file, or to standard output, as a line.
//!
//! Each batch is written and synced before its offsets are committed. Delivery is at least once:
//! after a crash, the file can have repeated lines. The sink never removes anything from the file.
//! If the file is renamed or deleted, the sink opens its path again.

use super::PluginDescription;
use super::render::{self, ON_EMBEDDED_SEPARATOR};
use crate::data::Data;
use crate::error::{Error, Result};
use crate::file_access::FileAccess;
use crate::settings::{Config, Kind, Setting, SettingError};
use crate::sink::{Batch, Batching, Offsets, Partitions, Sink, SinkRecord};
use async_trait::async_trait;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};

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

    fn new(config: &Config, files: &FileAccess) -> Result<FileSink, SettingError> {
        if let Some(path) = config.optional("file") {
            files.check("file", path)?;
        }
        let is_json = config.text("format") == "json";
        config.forbid_unless(!is_json, &[ON_EMBEDDED_SEPARATOR.name], "format=text")?;
        Ok(FileSink {
            files: files.clone(),
            path: config.optional("file").map(str::to_owned),
            file: None,
            is_json,
            rejects_newlines: config.text(ON_EMBEDDED_SEPARATOR.name) == "fail",
        })
    }

    fn uses_keys(&self) -> bool {
        false
    }

    fn batching(&self) -> Batching {
        Batching::immediate(2000)
    }

    async fn open(&mut self, _: &Partitions) -> Result<Offsets> {
        self.follow_path().map_err(Error::Fatal)?;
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
        // The error is retriable, because a rotation may be about to create the new file or to set
        // its owner.
        self.follow_path().map_err(Error::Retriable)?;
        // One write keeps the lines of several tasks apart.
        let written = match (&self.file, &self.path) {
            (Some(file), Some(path)) => {
                append(file, &lines).and_then(|()| check_exists(file, path))
            }
            _ => io::stdout().write_all(&lines),
        };
        written.map_err(|error| Error::retriable(format!("cannot write the file: {error}")))
    }
}

impl FileSink {
    /// Opens the file that the path names, unless it is open already.
    fn follow_path(&mut self) -> Result<(), String> {
        if let Some(path) = &self.path
            && !self.file.as_ref().is_some_and(|file| has_path(file, path))
        {
            let mut options = File::options();
            options.read(true).append(true).create(true);
            let file = self.files.resolve(path).and_then(|path| options.open(path));
            self.file = Some(file.map_err(|error| format!("cannot open {path}: {error}"))?);
        }
        Ok(())
    }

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

fn has_path(file: &File, path: &str) -> bool {
    matches!(
        (file.metadata(), fs::metadata(path)),
        (Ok(open), Ok(named)) if (open.dev(), open.ino()) == (named.dev(), named.ino())
    )
}

/// Fails if the file has been deleted. A path such as `/dev/stdout` can name a file without links.
fn check_exists(file: &File, path: &str) -> io::Result<()> {
    if file.metadata()?.nlink() == 0 && !has_path(file, path) {
        return Err(io::Error::other("it was deleted during the write"));
    }
    Ok(())
}

/// Appends whole lines, and syncs them unless the file is a device or a pipe.
fn append(mut file: &File, lines: &[u8]) -> io::Result<()> {
    if lines.is_empty() || !file.metadata()?.is_file() {
        return file.write_all(lines);
    }
    // Without the lock, a write of another task that is in progress would look like a partial line.
    file.lock()?;
    let written = finish_last_line(file, lines).and_then(|rest| file.write_all(rest));
    file.unlock()?;
    written.and_then(|()| file.sync_data())
}

/// Ends the file with a whole line, and returns the part of `lines` that is left to write.
///
/// If a crash or a full disk has cut a line short, its record is delivered again, and completes the
/// line. A partial line that is no prefix of any of `lines` may be from another program, so it is
/// only ended with a newline.
fn finish_last_line<'a>(mut file: &File, lines: &'a [u8]) -> io::Result<&'a [u8]> {
    if matches!(read_end(file, 1)?[..], [] | [b'\n']) {
        return Ok(lines);
    }
    let end = read_end(file, lines.len() + 1)?;
    let partial = end.rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    if let Some(rest) = lines.strip_prefix(partial) {
        return Ok(rest);
    }
    let mut candidates = lines.split_inclusive(|byte| *byte == b'\n');
    let rest = candidates.find_map(|line| line.strip_prefix(partial));
    if rest.is_none() {
        tracing::warn!("the file ends with a partial line that no record completes; keeping it");
    }
    file.write_all(rest.unwrap_or(b"\n"))?;
    Ok(lines)
}

/// Returns at most `limit` bytes from the end of a file.
fn read_end(file: &File, limit: usize) -> io::Result<Vec<u8>> {
    let length = file.metadata()?.len();
    let start = length.saturating_sub(limit as u64);
    let mut bytes = vec![0; (length - start) as usize];
    file.read_exact_at(&mut bytes, start)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_counts_after_a_rename_but_not_after_a_deletion() -> io::Result<()> {
        let (file, path) = tempfile::NamedTempFile::new()?.into_parts();
        let name = path.to_str().expect("UTF-8");
        let renamed = path.with_extension("1");
        fs::rename(name, &renamed)?;
        check_exists(&file, name)?;
        fs::remove_file(renamed)?;
        assert!(check_exists(&file, name).is_err());
        Ok(())
    }

    #[test]
    fn partial_line_is_completed_by_its_record_and_other_text_is_kept() {
        for (before, after) in [
            ("", "one\ntwo\n"),
            ("old\non", "old\none\ntwo\n"),
            ("one\ntw", "one\ntwo\none\ntwo\n"),
            (
                "a title that ends in on",
                "a title that ends in on\none\ntwo\n",
            ),
        ] {
            let mut file = tempfile::NamedTempFile::new().expect("a file");
            file.write_all(before.as_bytes()).expect("written");
            append(file.as_file(), b"one\ntwo\n").expect("appended");
            assert_eq!(std::fs::read_to_string(&file).expect("text"), after);
        }
    }
}
