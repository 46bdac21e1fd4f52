//! Provides the RocksDB library that `librocksdb-sys` links.
//!
//! The library is compiled from source, unless the variable `PREBUILT_ROCKSDB` names the prefix of
//! an installed one. The Makefile sets that variable with `tools/rocksdb.sh`. The profiles
//! `release` and `dist` ignore it, so that their programs also run on other machines.

mod prebuilt;
mod source;

use std::path::PathBuf;

fn main() {
    let bindings_dir = PathBuf::from(env("DEP_ROCKSDB_CARGO_MANIFEST_DIR"));
    let library_dir = match prebuilt_prefix() {
        Some(prefix) => prebuilt::library_dir(&prefix, &bindings_dir),
        None => source::library_dir(&bindings_dir),
    };
    println!("cargo:rustc-link-search=native={}", library_dir.display());
}

fn prebuilt_prefix() -> Option<PathBuf> {
    if env("PROFILE") != "debug" || env("TARGET") != env("HOST") {
        return None;
    }

    println!("cargo:rerun-if-env-changed=PREBUILT_ROCKSDB");
    std::env::var_os("PREBUILT_ROCKSDB")
        .filter(|prefix| !prefix.is_empty())
        .map(PathBuf::from)
}

fn env(name: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set"))
}
