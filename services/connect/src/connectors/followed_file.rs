//! Reads a file by name while it grows, is truncated, or is rotated.
//!
//! The stored offset has Kafka's `position`, and two fields that identify the file. `checksum`
//! covers the first and the last bytes before the position, and decides whether the position still
//! applies. `inode` only serves to find the file after it has been renamed. An offset that a user
//! has set has neither, and applies to any file that is long enough.

use crate::file_access::FileAccess;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::{DirEntryExt as _, MetadataExt as _};
use std::path::Path;

pub const READ_BYTES: usize = 256 << 10;
pub const MAX_LINE_BYTES: usize = 16 << 20;
/// The number of bytes that the checksum covers at the start of the file, and before the position.
const SAMPLE_BYTES: usize = 4096;

/// An open file, the position in it, and samples of the bytes before that position.
struct Cursor {
    file: File,
    inode: u64,
    position: u64,
    head: Vec<u8>,
    tail: Vec<u8>,
}

/// The file that has a given name, or that had the name and has not been read to its end.
pub struct FollowedFile {
    path: String,
    files: FileAccess,
    current: Cursor,
    /// The file that takes over once the unterminated last line of `current` has been consumed.
    next: Option<Cursor>,
}

impl FollowedFile {
    /// Continues at a stored offset, which is null if there is none.
    pub fn open(path: &str, files: &FileAccess, offset: &Value) -> io::Result<FollowedFile> {
        let current = match find_renamed(path, files, offset) {
            Some(renamed) => renamed,
            None => Cursor::resume_or_restart(path, File::open(files.resolve(path)?)?, offset)?,
        };
        Ok(FollowedFile {
            path: path.to_owned(),
            files: files.clone(),
            current,
            next: None,
        })
    }

    pub fn position(&self) -> u64 {
        self.current.position
    }

    pub fn offset(&self) -> Value {
        self.current.offset()
    }

    /// Returns the bytes from the position on. They include a whole line if the file has one within
    /// [`MAX_LINE_BYTES`]. The position changes if the file has been truncated or replaced.
    pub fn read(&mut self) -> io::Result<Vec<u8>> {
        // The old file is read after this check, so that no line written before it is missed.
        let successor = self.successor()?;
        let mut bytes = self.current.read_line_or_more()?;
        // This check follows the read, so that the bytes cannot be from the middle of new content.
        if !self.current.is_intact()? {
            warn_of_restart(&self.path);
            self.current = Cursor::at(self.current.file.try_clone()?, 0)?;
            return Ok(Vec::new());
        }
        let is_finished = !bytes.contains(&b'\n') && bytes.len() <= MAX_LINE_BYTES;
        let Some(file) = successor.filter(|_| is_finished) else {
            return Ok(bytes);
        };
        // A file that is deleted instead of renamed may have been replaced by a longer copy.
        if self.current.file.metadata()?.nlink() == 0
            && let Some(copy) = Cursor::resume(file.try_clone()?, &self.offset())?
            && copy.read_at(copy.position, bytes.len())? == bytes
        {
            self.current = copy;
            return Ok(Vec::new());
        }
        tracing::info!(
            path = self.path,
            "the file has been rotated; reading the new one"
        );
        let next = Cursor::at(file, 0)?;
        if bytes.is_empty() {
            self.current = next;
        } else {
            bytes.push(b'\n');
            self.next = Some(next);
        }
        Ok(bytes)
    }

    /// Moves the position past whole lines from the start of what [`FollowedFile::read`] returned.
    pub fn consume(&mut self, lines: &[u8]) {
        match self.next.take() {
            Some(next) => self.current = next,
            None => self.current.advance(lines),
        }
    }

    /// Opens the file that has taken over the name. While that file is empty, the writer may still
    /// be appending to the old one.
    fn successor(&self) -> io::Result<Option<File>> {
        match fs::metadata(&self.path) {
            Ok(named) if named.ino() != self.current.inode && named.len() > 0 => {
                File::open(self.files.resolve(&self.path)?).map(Some)
            }
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => Ok(None),
        }
    }
}

/// Searches the directory of `path` for the file that the offset belongs to, under another name.
fn find_renamed(path: &str, files: &FileAccess, offset: &Value) -> Option<Cursor> {
    let (path, inode) = (Path::new(".").join(path), offset["inode"].as_u64()?);
    let mut entries = fs::read_dir(path.parent()?).ok()?.flatten();
    let renamed = entries
        .find(|entry| entry.ino() == inode && entry.file_type().is_ok_and(|kind| kind.is_file()))?;
    let file = File::open(files.resolve(renamed.path()).ok()?).ok()?;
    let cursor = Cursor::resume(file, offset).ok()??;
    // Inodes are reused, and the checksum of no bytes fits every file.
    let stem = path.file_stem()?.as_encoded_bytes();
    let is_related = renamed.file_name().as_encoded_bytes().starts_with(stem);
    (cursor.position > 0 || is_related).then_some(cursor)
}

fn warn_of_restart(path: &str) {
    tracing::warn!(
        path,
        "the file has been truncated or replaced; reading it from its start"
    );
}

impl Cursor {
    fn at(file: File, position: u64) -> io::Result<Cursor> {
        let inode = file.metadata()?.ino();
        let mut cursor = Cursor {
            file,
            inode,
            position,
            head: Vec::new(),
            tail: Vec::new(),
        };
        (cursor.head, cursor.tail) = cursor.read_samples()?;
        Ok(cursor)
    }

    /// Returns a cursor at a stored offset, unless the offset belongs to other content.
    fn resume(file: File, offset: &Value) -> io::Result<Option<Cursor>> {
        let position = offset["position"].as_u64().unwrap_or(0);
        if file.metadata()?.len() < position {
            return Ok(None);
        }
        let cursor = Cursor::at(file, position)?;
        let checksum = &offset["checksum"];
        Ok((checksum.is_null() || *checksum == cursor.checksum()).then_some(cursor))
    }

    fn resume_or_restart(path: &str, file: File, offset: &Value) -> io::Result<Cursor> {
        if let Some(cursor) = Cursor::resume(file.try_clone()?, offset)? {
            return Ok(cursor);
        }
        warn_of_restart(path);
        Cursor::at(file, 0)
    }

    fn offset(&self) -> Value {
        json!({ "position": self.position, "checksum": self.checksum(), "inode": self.inode })
    }

    fn checksum(&self) -> u32 {
        let mut crc = flate2::Crc::new();
        crc.update(&self.head);
        crc.update(&self.tail);
        crc.sum()
    }

    fn advance(&mut self, bytes: &[u8]) {
        self.position += bytes.len() as u64;
        self.head
            .extend(bytes.iter().take(SAMPLE_BYTES - self.head.len()));
        self.tail
            .extend(&bytes[bytes.len().saturating_sub(SAMPLE_BYTES)..]);
        self.tail
            .drain(..self.tail.len().saturating_sub(SAMPLE_BYTES));
    }

    /// Returns whether the file still has the bytes that were read before the position.
    fn is_intact(&self) -> io::Result<bool> {
        let (head, tail) = self.read_samples()?;
        Ok(head == self.head && tail == self.tail)
    }

    fn read_samples(&self) -> io::Result<(Vec<u8>, Vec<u8>)> {
        let length = self.position.min(SAMPLE_BYTES as u64);
        let sample = |start| self.read_at(start, length as usize);
        Ok((sample(0)?, sample(self.position - length)?))
    }

    fn read_line_or_more(&self) -> io::Result<Vec<u8>> {
        let mut limit = READ_BYTES;
        loop {
            let bytes = self.read_at(self.position, limit)?;
            if bytes.len() < limit || limit > MAX_LINE_BYTES || bytes.contains(&b'\n') {
                return Ok(bytes);
            }
            limit = (limit * 4).min(MAX_LINE_BYTES + 1);
        }
    }

    fn read_at(&self, start: u64, limit: usize) -> io::Result<Vec<u8>> {
        let (mut file, mut bytes) = (&self.file, Vec::with_capacity(limit));
        file.seek(SeekFrom::Start(start))?;
        file.take(limit as u64).read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write as _;

    fn open(path: &Path, offset: &Value) -> FollowedFile {
        let path = path.to_str().expect("UTF-8");
        FollowedFile::open(path, &FileAccess::Unrestricted, offset).expect("a file")
    }

    /// Returns all whole lines that are available.
    fn drain(file: &mut FollowedFile) -> String {
        let mut lines = Vec::new();
        for _ in 0..5 {
            let bytes = file.read().expect("bytes");
            let end = bytes
                .iter()
                .rposition(|byte| *byte == b'\n')
                .map_or(0, |last| last + 1);
            file.consume(&bytes[..end]);
            lines.extend(&bytes[..end]);
        }
        String::from_utf8(lines).expect("UTF-8")
    }

    fn append(path: &Path, text: &str) {
        let file = File::options().append(true).create(true).open(path);
        file.expect("a file")
            .write_all(text.as_bytes())
            .expect("written");
    }

    /// Checks the lines that follow a change to a file, with and without a restart of the reader.
    fn assert_follows(content: &str, change: impl Fn(&Path), expected: &str) {
        for restarts in [false, true] {
            let directory = tempfile::tempdir().expect("a directory");
            let path = directory.path().join("app.log");
            append(&path, content);
            let mut file = open(&path, &Value::Null);
            assert!(content.starts_with(&drain(&mut file)));
            change(&path);
            if restarts {
                file = open(&path, &file.offset());
            }
            assert_eq!(drain(&mut file), expected, "restarts: {restarts}");
            assert_eq!(drain(&mut open(&path, &file.offset())), "");
        }
    }

    #[test]
    fn refilled_file_is_read_from_its_start() {
        let header = "header\n".repeat(SAMPLE_BYTES);
        for (old, new) in [
            ("a\nb\n", "c\n"),
            ("a\nb\n", "c\nd\n"),
            ("a\nb\n", "c\nb\ne\n"),
            ("unfinished", "a line that is longer\n"),
            (&format!("{header}a\n"), &format!("{header}b\nc\n")),
        ] {
            assert_follows(old, |path| fs::write(path, new).expect("written"), new);
        }
    }

    #[test]
    fn renamed_file_is_finished_before_the_new_one() {
        let rotate = |path: &Path| {
            append(path, "b\nlast");
            fs::rename(path, path.with_extension("1")).expect("renamed");
            append(path, "a\nc\n");
        };
        assert_follows("a\n", rotate, "b\nlast\na\nc\n");
    }

    #[test]
    fn renamed_file_is_followed_while_the_new_one_is_empty() {
        let rotate = |path: &Path| {
            append(path, "b\nunfinished");
            fs::rename(path, path.with_extension("1")).expect("renamed");
            append(path, "");
        };
        assert_follows("a\n", rotate, "b\n");
    }

    #[test]
    fn replacement_keeps_the_position_only_if_it_has_the_same_lines() {
        for (new, expected) in [("a\nb\n", "b\n"), ("c\nd\n", "c\nd\n")] {
            let replace = |path: &Path| {
                append(&path.with_extension("new"), new);
                fs::rename(path.with_extension("new"), path).expect("renamed");
            };
            assert_follows("a\n", replace, expected);
        }
    }

    #[test]
    fn line_may_be_longer_than_one_read() {
        let line = "x".repeat(5 * READ_BYTES) + "\n";
        assert_follows("a\n", |path| append(path, &line), &line);
    }
}
