//! Runs a test on a small tmpfs, which is mounted for the lifetime of a child process.

use std::io::Write as _;
use std::path::Path;
use std::process::Command;

/// The environment variable that passes the mount point to the child process.
const MOUNT_DIR_ENV: &str = "MILLRACE_TEST_FULL_DISK_DIR";

/// Runs the test named `test` again in a child process, where this calls `on_disk` with the mount
/// point. If mounting is not permitted, reports that and calls `on_fake_disk` instead.
pub fn run(test: &str, bytes: u64, on_disk: impl FnOnce(&Path), on_fake_disk: impl FnOnce()) {
    if let Some(mounted) = std::env::var_os(MOUNT_DIR_ENV) {
        return on_disk(Path::new(&mounted));
    }
    let dir = tempfile::tempdir().expect("create a temp directory");
    let mount = format!("mount -t tmpfs -o size={bytes} millrace \"$0\"");
    let script = format!("{mount} && exec \"$1\" {test} --exact --nocapture");
    let output = Command::new("unshare")
        .args(["--mount", "sh", "-c", &script])
        .arg(dir.path())
        .arg(std::env::current_exe().expect("the path of the test binary"))
        .env(MOUNT_DIR_ENV, dir.path())
        .output();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    match output {
        Ok(output) if text(&output.stdout).contains("running ") => {
            let stdout = text(&output.stdout);
            let stderr = text(&output.stderr);
            assert!(stdout.contains("ok. 1 passed"), "{stdout}{stderr}");
            println!("on a file system of {bytes} bytes, mounted for this test");
        }
        _ => {
            println!("mounting a file system is not permitted here; using the in-memory disk");
            on_fake_disk();
        }
    }
}

/// Appends to the file at `path` until the disk is completely full.
pub fn fill_with_a_file(path: &Path) {
    let mut file = std::fs::File::options()
        .create(true)
        .append(true)
        .open(path)
        .expect("a file");
    let zeros = vec![0; 1 << 20];
    while file.write_all(&zeros).is_ok() {}
}
