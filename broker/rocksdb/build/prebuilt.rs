//! Links a shared RocksDB library that is installed outside the system's library path.
//!
//! The programs must find that library without `LD_LIBRARY_PATH`, but a build script cannot add an
//! rpath to the programs and tests of other crates. They therefore link against an import library:
//! a file that only declares RocksDB's C functions, and whose soname is the absolute path of the
//! real library. The linker records the soname in each program, and the loader opens that path.

use crate::env;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// Returns a directory with an import library for the RocksDB that is installed in `prefix`.
pub fn library_dir(prefix: &Path, bindings_dir: &Path) -> PathBuf {
    let library = prefix.join("lib/librocksdb.so");
    assert!(
        library.is_absolute() && library.exists(),
        "PREBUILT_ROCKSDB={} must be an absolute path that contains lib/librocksdb.so",
        prefix.display()
    );
    println!("cargo:rerun-if-changed={}", library.display());

    // The C functions and the file formats change between versions.
    let installed = version(prefix);
    let required = version(&bindings_dir.join("rocksdb"));
    assert!(
        installed == required,
        "PREBUILT_ROCKSDB={} has RocksDB {installed}, but the bindings need {required}",
        prefix.display()
    );

    let out_dir = PathBuf::from(env("OUT_DIR"));
    let source = out_dir.join("imports.c");
    let functions = empty_functions(&read_header(prefix, "c.h"));
    fs::write(&source, functions).expect("the build directory is writable");

    let status = cc::Build::new()
        .get_compiler()
        .to_command()
        .args(["-shared", "-Xlinker", "-soname", "-Xlinker"])
        .arg(library)
        .arg("-o")
        .arg(out_dir.join("librocksdb.so"))
        .arg(source)
        .status()
        .expect("the C compiler runs");
    assert!(status.success(), "cannot compile the import library");

    out_dir
}

/// Returns the version in RocksDB's headers, such as `11.8.1`.
fn version(prefix: &Path) -> String {
    let header = read_header(prefix, "version.h");
    let numbers = ["MAJOR", "MINOR", "PATCH"].map(|part| {
        let definition = format!("#define ROCKSDB_{part} ");
        header
            .lines()
            .find_map(|line| line.strip_prefix(&definition))
            .expect("version.h defines the version")
    });
    numbers.join(".")
}

/// Returns C code that defines an empty function for each function in RocksDB's C header.
fn empty_functions(header: &str) -> String {
    let is_separator = |character: char| !character.is_alphanumeric() && character != '_';
    let names: BTreeSet<&str> = header
        .split_inclusive(is_separator)
        .filter_map(|word| word.strip_suffix('('))
        .filter(|name| name.starts_with("rocksdb_"))
        .collect();
    names
        .iter()
        .map(|name| format!("void {name}(void) {{}}\n"))
        .collect()
}

fn read_header(prefix: &Path, name: &str) -> String {
    let path = prefix.join("include/rocksdb").join(name);
    fs::read_to_string(&path)
        .unwrap_or_else(|error| panic!("cannot read {}: {error}", path.display()))
}
