//! Tests of following a file through truncations and rotations.

use super::*;
use std::io::Write as _;
use std::os::unix::fs::{FileExt as _, symlink};
use std::path::Path;

fn open(path: &Path, offset: &Value) -> FollowedFile {
    let path = path.to_str().expect("UTF-8");
    let file = FollowedFile::open(path, &FileAccess::Unrestricted, offset).expect("a file");
    FollowedFile {
        quiet_period: Duration::ZERO,
        ..file
    }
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
fn rotated_files_are_read_in_order_once_the_first_is_quiet() -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("app.log");
    append(&path, "a\n");
    let mut file = open(&path, &Value::Null);
    file.quiet_period = Duration::MAX;
    for (extension, line, expected) in [("1", "c\n", "a\n"), ("2", "d\n", "")] {
        fs::rename(&path, path.with_extension(extension))?;
        append(&path, line);
        assert_eq!(drain(&mut file), expected);
    }
    append(&path.with_extension("1"), "b\n");
    file.quiet_period = Duration::ZERO;
    assert_eq!(drain(&mut file), "b\nc\nd\n");
    Ok(())
}

/// Renames a file to one with this extension, and starts a new file with one line.
fn rotate(path: &Path, extension: &str, line: &str) {
    fs::rename(path, path.with_extension(extension)).expect("renamed");
    append(path, line);
}

#[test]
fn each_write_to_a_rotated_file_restarts_its_quiet_period() -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("app.log");
    append(&path, "a\n");
    let mut file = open(&path, &Value::Null);
    let hour = Duration::from_secs(3600);
    file.quiet_period = hour;
    rotate(&path, "1", "b\n");
    assert_eq!(drain(&mut file), "a\n");
    file.successors[0].1 -= hour;
    assert_eq!(drain(&mut file), "");
    File::open(path.with_extension("1"))?.set_modified(std::time::UNIX_EPOCH)?;
    assert_eq!(drain(&mut file), "b\n");
    Ok(())
}

#[test]
fn quiet_period_ends_when_too_many_files_are_waiting() -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("app.log");
    append(&path, "");
    let mut file = open(&path, &Value::Null);
    file.quiet_period = Duration::MAX;
    for number in 1..=MAX_SUCCESSORS {
        assert_eq!(drain(&mut file), "");
        rotate(&path, &number.to_string(), &format!("{number}\n"));
    }
    assert_eq!(drain(&mut file), "1\n");
    Ok(())
}

#[test]
fn restricted_source_finds_any_name_unless_its_position_is_zero() -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("app.log");
    let other = directory.path().join("x");
    append(&other, "a\n");
    let files = FileAccess::Within(vec![directory.path().to_owned()]);
    let is_found = |position: u64| {
        let offset = open(&other, &json!({ "position": position })).offset();
        find_renamed(path.to_str().expect("UTF-8"), &files, &offset).is_some()
    };
    assert_eq!([is_found(0), is_found(2)], [false, true]);
    Ok(())
}

#[test]
fn renamed_target_of_a_link_is_finished() -> io::Result<()> {
    let links = tempfile::tempdir()?;
    let targets = tempfile::tempdir()?;
    let link = links.path().join("x.log");
    let target = targets.path().join("0.log");
    symlink(&target, &link)?;
    append(&target, "a\n");
    let offset = open(&link, &Value::Null).offset();
    fs::rename(&target, target.with_extension("log.1"))?;
    append(&target, "b\n");
    assert_eq!(drain(&mut open(&link, &offset)), "a\nb\n");
    Ok(())
}

#[test]
fn forged_offset_selects_no_other_file() -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("app.log");
    append(&path, "a\n");
    for (extension, has_checksum) in [("properties", true), ("log.1", false)] {
        let other = path.with_extension(extension);
        append(&other, "#\nsecret\n");
        let mut offset = open(&other, &json!({ "position": 1 })).offset();
        if !has_checksum {
            offset["checksum"].take();
        }
        assert!(!drain(&mut open(&path, &offset)).contains("secret"));
    }
    Ok(())
}

#[test]
fn hole_is_skipped_only_after_a_truncation() -> io::Result<()> {
    for hole in [3, MAX_LINE_BYTES as u64 + 9] {
        let writer = tempfile::NamedTempFile::new()?;
        append(writer.path(), "\0a\n");
        let mut file = open(writer.path(), &Value::Null);
        assert_eq!(drain(&mut file), "\0a\n");
        writer.as_file().set_len(0)?;
        assert_eq!(drain(&mut file), "");
        writer.as_file().write_all_at(b"b\n", hole)?;
        assert_eq!(drain(&mut open(writer.path(), &file.offset())), "b\n");
        assert_eq!(drain(&mut file), "b\n");
        append(writer.path(), "\0c\n");
        assert_eq!(drain(&mut file), "\0c\n");
    }
    Ok(())
}

#[test]
fn line_may_be_longer_than_one_read() {
    let line = "x".repeat(5 * READ_BYTES) + "\n";
    assert_follows("a\n", |path| append(path, &line), &line);
}
