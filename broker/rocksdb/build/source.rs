//! Builds RocksDB once and shares it across profiles, clones and branches.
//!
//! The `librocksdb-sys` crate compiles 343 files at -O3 for each profile, which takes 12 minutes on
//! two cores, once for each of two profiles. This module compiles the same sources, which that
//! crate ships, as a dozen large translation units at -O2 with hardware checksums, in about 4
//! minutes. The result is cached in `$MILLRACE_CACHE_DIR` (default `~/.cache/millrace`) under a
//! hash of all inputs.

use crate::env;
use std::collections::hash_map::DefaultHasher;
use std::ffi::OsString;
use std::fs;
use std::hash::{Hash, Hasher};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

/// The number of translation units: enough to use all cores, but few enough that headers are rarely
/// parsed again.
const UNITS: usize = 12;

/// Returns the directory with the static library, which is compiled first if it is not cached.
/// `crate_dir` is the directory of `librocksdb-sys`.
pub fn library_dir(crate_dir: &Path) -> PathBuf {
    println!("cargo:rerun-if-env-changed=MILLRACE_CACHE_DIR");
    let build = compiler(crate_dir);
    let dir = cache_dir().join(format!("rocksdb-{:016x}", key(&build, crate_dir)));
    fs::create_dir_all(&dir).expect("create the cache directory");

    // Two cargo processes, such as an editor's and a shell's, must not build in the same directory
    // at once.
    let lock = fs::File::create(dir.join("lock")).expect("the lock file can be created");
    lock.lock().expect("the lock file can be locked");

    let archive = dir.join("librocksdb.a");
    if !archive.exists() {
        let scratch = dir.join("build");
        let _ = fs::remove_dir_all(&scratch);
        fs::create_dir_all(&scratch).expect("create the build directory");
        compile(build, crate_dir, &scratch);

        let built = scratch.join("librocksdb.a");
        // The archive is watched so that it is rebuilt after the cache is deleted. Cargo takes a
        // watched file that is newer than the start of this script for a change, and would compile
        // the broker again in the next build.
        fs::File::open(&built)
            .and_then(|file| file.set_modified(UNIX_EPOCH))
            .expect("the archive's modification time can be set");
        fs::rename(built, &archive).expect("the archive can be moved");
        let _ = fs::remove_dir_all(&scratch);
    }

    println!("cargo:rerun-if-changed={}", archive.display());
    dir
}

fn cache_dir() -> PathBuf {
    let var = |name| std::env::var_os(name).map(PathBuf::from);
    var("MILLRACE_CACHE_DIR")
        .or_else(|| var("XDG_CACHE_HOME").map(|dir| dir.join("millrace")))
        .or_else(|| var("HOME").map(|home| home.join(".cache/millrace")))
        .unwrap_or_else(|| PathBuf::from(env("OUT_DIR")))
}

fn compiler(crate_dir: &Path) -> cc::Build {
    let mut build = cc::Build::new();
    build
        .cpp(true)
        .opt_level(2)
        .debug(false)
        .warnings(false)
        .pic(true)
        .cargo_metadata(false)
        .inherit_rustflags(false)
        .std("c++20")
        .flag("-w")
        .flag("-include")
        .flag("cstdint")
        .include(crate_dir)
        .include(crate_dir.join("rocksdb/include"))
        .include(crate_dir.join("rocksdb"));
    for name in [
        "NDEBUG",
        "HAVE_ALIGNED_NEW",
        "HAVE_UINT128_EXTENSION",
        "ROCKSDB_PLATFORM_POSIX",
        "ROCKSDB_LIB_IO_POSIX",
    ] {
        build.define(name, None);
    }
    match env("CARGO_CFG_TARGET_OS").as_str() {
        "macos" => {
            build.define("OS_MACOSX", None);
        }
        _ => {
            for name in [
                "OS_LINUX",
                "ROCKSDB_SCHED_GETCPU_PRESENT",
                "ROCKSDB_AUXV_GETAUXVAL_PRESENT",
                "ROCKSDB_FALLOCATE_PRESENT",
                "ROCKSDB_RANGESYNC_PRESENT",
            ] {
                build.define(name, None);
            }
        }
    }
    match env("CARGO_CFG_TARGET_ARCH").as_str() {
        // Every x86-64 CPU since 2010 has these. Without them, RocksDB computes CRC32C with a
        // lookup table.
        "x86_64" => {
            build.flag("-msse4.2").flag("-mpclmul");
        }
        "aarch64" => {
            build.flag("-march=armv8-a+crc+crypto");
        }
        _ => {}
    }
    // Enabling a sanitizer for the Rust code (for fuzzing) must not trigger another RocksDB build.
    if std::env::var_os("CARGO_CFG_SANITIZE").is_some() {
        build.flag("-fno-sanitize=all");
    }
    build
}

fn key(build: &cc::Build, crate_dir: &Path) -> u64 {
    let tool = build.get_compiler();
    let version = tool
        .to_command()
        .arg("--version")
        .output()
        .expect("the C++ compiler runs")
        .stdout;
    let sanitizes = |arg: &&OsString| arg.to_string_lossy().contains("sanitize");
    let args: Vec<&OsString> = tool.args().iter().filter(|arg| !sanitizes(arg)).collect();
    let mut hasher = DefaultHasher::new();
    (version, args, UNITS, env("TARGET")).hash(&mut hasher);
    crate_dir.file_name().hash(&mut hasher);
    hasher.finish()
}

fn compile(mut build: cc::Build, crate_dir: &Path, scratch: &Path) {
    let list = fs::read_to_string(crate_dir.join("rocksdb_lib_sources.txt"))
        .expect("the crate lists its sources");
    // The crate ships its own build_version.cc, which is added below.
    let sources: Vec<&str> = list
        .lines()
        .map(str::trim)
        .filter(|s| !s.is_empty() && *s != "util/build_version.cc")
        .collect();
    let size =
        |source: &str| fs::metadata(crate_dir.join("rocksdb").join(source)).map_or(0, |m| m.len());
    let total: u64 = sources.iter().map(|s| size(s)).sum();
    let mut units = vec![String::new(); UNITS];
    let mut seen = 0;
    for source in sources {
        let unit = (seen * UNITS as u64 / total.max(1)) as usize;
        units[unit.min(UNITS - 1)].push_str(&format!("#include \"{source}\"\n"));
        seen += size(source);
    }
    for (i, unit) in units.iter().enumerate() {
        let path = scratch.join(format!("unit{i}.cc"));
        fs::write(&path, unit).expect("a unit can be written");
        build.file(path);
    }
    build.file(crate_dir.join("build_version.cc"));
    build.out_dir(scratch).compile("rocksdb");
}
