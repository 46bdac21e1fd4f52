//! Finds a file by its inode after a rotation has renamed it.

use std::fs;
use std::os::unix::fs::DirEntryExt as _;
use std::path::{Path, PathBuf};

/// The letters that rotations add to a name. `T` and `Z` occur in timestamps.
const ROTATION_WORDS: [&str; 4] = ["old", "bak", "T", "Z"];

/// Searches the directory of `path`, and that of its target if it is a symbolic link.
pub fn find(path: &Path, inode: u64, accepts_any_name: bool) -> Option<PathBuf> {
    let search = |original: &Path, is_target: bool| {
        let found = fs::read_dir(original.parent()?)
            .ok()?
            .flatten()
            .find(|entry| {
                entry.ino() == inode
                    && entry.file_type().is_ok_and(|kind| kind.is_file())
                    && (accepts_any_name || is_related(&entry.path(), original, is_target))
            });
        found.map(|entry| entry.path())
    };
    search(&Path::new(".").join(path), false)
        .or_else(|| search(&path.canonicalize().ok()?, path.is_symlink()))
}

/// Returns whether a rotation could have given a file the name of `candidate`. A link may also have
/// moved on to a target with another number or date.
fn is_related(candidate: &Path, original: &Path, is_target: bool) -> bool {
    let [candidate, name, stem] = [
        candidate.file_name(),
        original.file_name(),
        original.file_stem(),
    ]
    .map(|name| name.unwrap_or_default().to_string_lossy());
    (is_target || candidate.starts_with(&*stem))
        && [name, stem]
            .iter()
            .any(|name| words(name).eq(words(&candidate)))
}

fn words(name: &str) -> impl Iterator<Item = &str> {
    let words = name.split(|character: char| !character.is_alphabetic());
    words.filter(|word| !word.is_empty() && !ROTATION_WORDS.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_a_rotation_gives_are_related() {
        let related =
            |name: &str, is_target| is_related(name.as_ref(), "a1.log".as_ref(), is_target);
        for name in [
            "a1.log",
            "a1.log.1",
            "a1.2",
            "a1-2026-01-01T10.log",
            "a1.log.old",
        ] {
            assert!(related(name, false), "{name}");
        }
        for name in ["a1.properties", "a1-audit.log", "a1.log.key", "a2.log"] {
            assert!(!related(name, false), "{name}");
        }
        assert!(related("a2.log", true));
    }
}
