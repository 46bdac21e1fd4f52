//! Recompiles the gateway when the console is built, because its files are embedded.

fn main() {
    // Cargo reruns the script on every build if a watched path is missing.
    let _ = std::fs::create_dir_all("console/dist");
    println!("cargo::rerun-if-changed=console/dist");
}
