//! Recompiles the gateway when the console is built, because its files are embedded.

use std::fs;
use std::time::UNIX_EPOCH;

const CONSOLE: &str = "console/dist";

fn main() {
    // Cargo runs this script again if a watched path is missing, or is newer than the start of the
    // previous run. A failure here, as in a read-only source tree, only costs that second run.
    let _ = fs::create_dir(CONSOLE)
        .and_then(|()| fs::File::open(CONSOLE))
        .and_then(|directory| directory.set_modified(UNIX_EPOCH));
    println!("cargo::rerun-if-changed={CONSOLE}");
}
