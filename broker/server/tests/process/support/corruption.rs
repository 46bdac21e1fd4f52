//! Helpers for corrupting files.

use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

pub fn flip_bit(file: &Path, at: usize) {
    let bytes = std::fs::read(file).expect("read file");
    // Modify the file in place, because the broker may have it open.
    let open = std::fs::OpenOptions::new().write(true).open(file);
    let changed = open.and_then(|file| file.write_at(&[bytes[at] ^ 4], at as u64));
    changed.expect("write file");
}

pub fn files(dir: &Path, name_matches: impl Fn(&str) -> bool) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).expect("read directory");
    let mut files: Vec<PathBuf> = entries
        .map(|entry| entry.expect("read directory entry").path())
        .filter(|path| {
            path.file_name()
                .and_then(|name| name.to_str())
                .is_some_and(&name_matches)
        })
        .collect();
    files.sort();
    files
}

/// Searches the files in `dir` and its direct subdirectories for `needle`. Returns the path and
/// byte offset of the first match.
pub fn find(dir: &Path, needle: &str) -> (PathBuf, usize) {
    let candidates = files(dir, |_| true).into_iter().flat_map(|path| {
        let children = path.is_dir().then(|| files(&path, |_| true));
        children.unwrap_or_else(|| vec![path])
    });
    candidates
        .filter(|path| path.is_file())
        .find_map(|path| {
            let bytes = std::fs::read(&path).expect("read file");
            let at = bytes
                .windows(needle.len())
                .position(|window| window == needle.as_bytes())?;
            Some((path, at))
        })
        .unwrap_or_else(|| panic!("no file in {} contains {needle}", dir.display()))
}
