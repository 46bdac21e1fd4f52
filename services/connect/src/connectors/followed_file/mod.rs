//! Reads a file by name while it grows, is truncated, or is rotated.
//!
//! The stored offset has Kafka's `position`, and two fields that identify the file. `checksum`
//! covers the first and the last bytes before the position, and decides whether the position still
//! applies. `inode` only serves to find the file after it has been renamed. An offset that a user
//! has set has neither, and applies to any file that is long enough. `truncated` is present from a
//! truncation until the first new line.

mod renamed;

use crate::file_access::FileAccess;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;
use std::time::{Duration, Instant};

pub const READ_BYTES: usize = 256 << 10;
pub const MAX_LINE_BYTES: usize = 16 << 20;
/// The number of bytes that the checksum covers at the start of the file, and before the position.
const SAMPLE_BYTES: usize = 4096;
/// How long a rotated file must be quiet, because not all writers switch files at the same time.
const QUIET_PERIOD: Duration = Duration::from_secs(3);
/// The maximum number of newer files that are kept open until the current file has been read.
const MAX_SUCCESSORS: usize = 64;

/// An open file, the position in it, and samples of the bytes before that position.
struct Cursor {
    file: File,
    inode: u64,
    position: u64,
    head: Vec<u8>,
    tail: Vec<u8>,
    /// Whether no line has been consumed since a truncation. A writer without `O_APPEND` continues
    /// at its old position, which leaves a hole of NUL bytes before that line.
    is_truncated: bool,
}

/// The file that has a given name, or that had the name and has not been read to its end.
pub struct FollowedFile {
    path: String,
    files: FileAccess,
    current: Cursor,
    /// The files that took over the name after the current file, each with the time when it was
    /// noticed.
    successors: VecDeque<(Cursor, Instant)>,
    /// Whether the last read returned the unterminated last line of a rotated file.
    is_at_last_line: bool,
    quiet_period: Duration,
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
            successors: VecDeque::new(),
            is_at_last_line: false,
            quiet_period: QUIET_PERIOD,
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
        self.notice_successor()?;
        // The old file is read after this check, so that no line written before it is missed.
        let is_abandoned = self.is_abandoned()?;
        let mut bytes = self.current.read_line_or_more()?;
        // This check follows the read, so that the bytes cannot be from the middle of new content.
        if !self.current.is_intact()? {
            self.current = Cursor::restart(&self.path, self.current.file.try_clone()?)?;
            return Ok(Vec::new());
        }
        if self.current.is_truncated && bytes.starts_with(&[0]) {
            let hole = bytes.iter().take_while(|byte| **byte == 0).count();
            self.current.advance(&bytes[..hole]);
            return Ok(Vec::new());
        }
        let is_finished = !bytes.contains(&b'\n') && bytes.len() <= MAX_LINE_BYTES;
        let Some((next, _)) = self.successors.front_mut().filter(|_| is_finished) else {
            return Ok(bytes);
        };
        // A file that is deleted instead of renamed may have been replaced by a longer copy.
        if self.current.file.metadata()?.nlink() == 0
            && let Some(copy) = Cursor::resume(next.file.try_clone()?, &self.current.offset())?
            && copy.read_at(copy.position, bytes.len())? == bytes
        {
            *next = copy;
            bytes.clear();
        } else if !is_abandoned {
            return Ok(bytes);
        }
        if bytes.is_empty() {
            self.switch_files();
        } else {
            bytes.push(b'\n');
            self.is_at_last_line = true;
        }
        Ok(bytes)
    }

    /// Moves the position past whole lines from the start of what [`FollowedFile::read`] returned.
    pub fn consume(&mut self, lines: &[u8]) {
        if lines.is_empty() {
            return;
        }
        if self.is_at_last_line {
            self.switch_files();
        } else {
            self.current.advance(lines);
            self.current.is_truncated = false;
        }
    }

    fn switch_files(&mut self) {
        (self.current, _) = self
            .successors
            .pop_front()
            .expect("a successor has been noticed");
        self.is_at_last_line = false;
    }

    /// Opens the file that has taken over the name. While that file is empty, the writer may still
    /// be appending to the old one.
    fn notice_successor(&mut self) -> io::Result<()> {
        let is_new = |inode| {
            inode != self.current.inode
                && self.successors.iter().all(|(next, _)| next.inode != inode)
        };
        match fs::metadata(&self.path) {
            Ok(named) if is_new(named.ino()) && named.len() > 0 => {}
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => return Ok(()),
        }
        if self.successors.len() < MAX_SUCCESSORS {
            let next = Cursor::at(File::open(self.files.resolve(&self.path)?)?, 0)?;
            self.successors.push_back((next, Instant::now()));
            tracing::info!(
                path = self.path,
                "the file has been rotated; finishing the old one"
            );
        }
        Ok(())
    }

    /// Returns whether the current file has been rotated, and its writers seem to have left it.
    fn is_abandoned(&self) -> io::Result<bool> {
        let Some((_, noticed_at)) = self.successors.front() else {
            return Ok(false);
        };
        let unchanged = self.current.file.metadata()?.modified()?.elapsed();
        let quiet = noticed_at.elapsed().min(unchanged.unwrap_or(Duration::MAX));
        Ok(quiet >= self.quiet_period || self.successors.len() == MAX_SUCCESSORS)
    }
}

/// Finds the file that the offset belongs to, even under another name.
fn find_renamed(path: &str, files: &FileAccess, offset: &Value) -> Option<Cursor> {
    let inode = offset["inode"]
        .as_u64()
        .filter(|_| offset["checksum"].is_u64())?;
    // Write access to the offsets topic must not allow reading arbitrary files, so an unrelated
    // name is accepted only if file access is restricted. Position 0 also needs a related name,
    // because inodes are reused and the checksum of no bytes matches every file.
    let accepts_any_name = files.is_restricted() && offset["position"] != 0;
    let renamed = renamed::find(path.as_ref(), inode, accepts_any_name)?;
    Cursor::resume(File::open(files.resolve(renamed).ok()?).ok()?, offset).ok()?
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
            is_truncated: false,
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
        let mut cursor = Cursor::at(file, position)?;
        cursor.is_truncated = offset["truncated"] == true;
        let checksum = &offset["checksum"];
        Ok((checksum.is_null() || *checksum == cursor.checksum()).then_some(cursor))
    }

    fn resume_or_restart(path: &str, file: File, offset: &Value) -> io::Result<Cursor> {
        if let Some(cursor) = Cursor::resume(file.try_clone()?, offset)? {
            return Ok(cursor);
        }
        Cursor::restart(path, file)
    }

    fn restart(path: &str, file: File) -> io::Result<Cursor> {
        tracing::warn!(
            path,
            "the file has been truncated or replaced; reading it from its start"
        );
        Ok(Cursor {
            is_truncated: true,
            ..Cursor::at(file, 0)?
        })
    }

    fn offset(&self) -> Value {
        let mut offset =
            json!({ "position": self.position, "checksum": self.checksum(), "inode": self.inode });
        if self.is_truncated {
            offset["truncated"] = true.into();
        }
        offset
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
        let mut file = &self.file;
        let mut bytes = Vec::with_capacity(limit);
        file.seek(SeekFrom::Start(start))?;
        file.take(limit as u64).read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests;
