//! A log directory of another format is rejected, and no directory is changed.

use crate::support::multi_broker::{Brokers, expect_failure, expect_success};
use crate::support::wait::wait_until;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

const REASON: &str = "millrace.format.version is 1, but this release reads only format 2";

/// Returns the size and the modification time of `path` and of everything below it.
fn file_states(path: &Path) -> BTreeMap<PathBuf, (u64, SystemTime)> {
    let metadata = fs::metadata(path).expect("stat");
    let state = (metadata.len(), metadata.modified().expect("a time"));
    let mut states = BTreeMap::from([(path.to_owned(), state)]);
    if metadata.is_dir() {
        for entry in fs::read_dir(path).expect("list") {
            states.extend(file_states(&entry.expect("an entry").path()));
        }
    }
    states
}

#[test]
fn directory_of_an_old_format_is_rejected_and_left_untouched() {
    for old in 0..2 {
        let brokers = Brokers::with_two_directories();
        let directories = [brokers.data(0), brokers.dirs[0].path().join("second")];
        drop(brokers.start(0));
        let backup = brokers.dirs[0].path().join("backup").display().to_string();
        expect_success(&brokers.tool(0, &["metadata", "backup"], &[&backup], ""));
        let file = directories[old].join("meta.properties");
        let text = fs::read_to_string(&file).expect("read");
        let text = text.replace("millrace.format.version=2", "millrace.format.version=1");
        fs::write(file, text).expect("write");
        let states = || directories.each_ref().map(|path| file_states(path));
        let assert_rejected = |tool: &[&str], arguments: &[&str]| {
            let before = states();
            let error = expect_failure(&brokers.tool(0, tool, arguments, ""));
            assert!(error.contains(REASON), "{tool:?}: {error}");
            assert_eq!(states(), before, "{tool:?}");
        };

        // Unlike `tool`, this wait has a deadline in case the broker keeps running.
        let before = states();
        let server = brokers.spawn(0);
        wait_until("the broker's error", || server.log().contains(REASON));
        drop(server);
        assert_eq!(states(), before);

        assert_rejected(&["server"], &[]);
        assert_rejected(&["recover"], &["--lost", "1"]);
        assert_rejected(&["metadata", "join"], &[]);
        assert_rejected(&["metadata", "restore"], &[&backup]);
        assert_rejected(&["strays", "list"], &[]);
        let dump = std::process::Command::new(env!("CARGO_BIN_EXE_millrace"))
            .args(["dump-log", "--index-sanity-check", "--files"])
            .arg(&directories[old])
            .output();
        assert!(expect_failure(&dump.expect("run dump-log")).contains(REASON));
        fs::write(directories[old].join("log/accept-data-loss"), "").expect("mark");
        assert_rejected(&["accept-data-loss"], &["--nodes", "1"]);
    }
}
