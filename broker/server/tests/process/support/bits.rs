//! Damage to files.

use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

pub fn flip_bit(file: &Path, at: usize) {
    let bytes = std::fs::read(file).expect("the file is there");
    // In place: somebody may have it open.
    let open = std::fs::OpenOptions::new().write(true).open(file);
    let changed = open.and_then(|file| file.write_at(&[bytes[at] ^ 4], at as u64));
    changed.expect("the file can be written");
}

pub fn files(dir: &Path, is_wanted: impl Fn(&str) -> bool) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).expect("a folder");
    let mut files: Vec<PathBuf> = entries
        .map(|entry| entry.expect("a name").path())
        .filter(|path| {
            path.file_name()
                .and_then(|name| name.to_str())
                .is_some_and(&is_wanted)
        })
        .collect();
    files.sort();
    files
}

/// Where `needle` lies in a file of `dir`, or of a folder in it.
pub fn find(dir: &Path, needle: &str) -> (PathBuf, usize) {
    let below = files(dir, |_| true).into_iter().flat_map(|path| {
        let inside = path.is_dir().then(|| files(&path, |_| true));
        inside.unwrap_or_else(|| vec![path])
    });
    below
        .filter(|path| path.is_file())
        .find_map(|path| {
            let bytes = std::fs::read(&path).expect("a file");
            let at = bytes
                .windows(needle.len())
                .position(|window| window == needle.as_bytes())?;
            Some((path, at))
        })
        .unwrap_or_else(|| panic!("no file in {} holds {needle}", dir.display()))
}
