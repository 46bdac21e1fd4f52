//! Links GCC's runtime libraries, libgcc and libstdc++, statically into every Millrace program.
//!
//! A GCC that is newer than the distribution's has its own copies of those libraries. A program
//! that loaded them would start only on the machine that built it, and not in an image or from a
//! package.
//!
//! `rustc` and `librocksdb-sys` ask the linker for the shared libraries by name, so options such as
//! `-static-libgcc` have no effect. Instead, this script puts linker scripts with those names at
//! the front of the search path. Cargo passes that path on to every crate that depends on this one.

use std::path::PathBuf;
use std::{env, fs};

const LINKER_SCRIPTS: [(&str, &str); 2] = [
    ("libgcc_s.so", "GROUP(-lgcc_eh -lgcc)\n"),
    ("libstdc++.so", "INPUT(-l:libstdc++.a)\n"),
];

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    if !env::var("TARGET").is_ok_and(|target| target.ends_with("-linux-gnu")) {
        return;
    }

    let out_dir = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    for (name, script) in LINKER_SCRIPTS {
        fs::write(out_dir.join(name), script).expect("the build directory is writable");
    }
    println!("cargo:rustc-link-search=native={}", out_dir.display());
}
