//! Chooses the broker's memory plan from `millrace.memory.bytes`, or from the memory of its
//! container or machine.

use millrace_common::memory_plan::MemoryPlan;
use millrace_config::BrokerConfig;
use std::fs;
use std::path::Path;

/// cgroup v1 reports a huge number if there is no limit.
const UNLIMITED_BYTES: usize = 1 << 60;

pub(crate) fn plan(config: &BrokerConfig) -> MemoryPlan {
    if let Ok(total_bytes) = usize::try_from(config.memory_bytes) {
        return MemoryPlan { total_bytes };
    }
    let cgroups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let limit = cgroup_limit(&cgroups, Path::new("/sys/fs/cgroup"));
    let available = limit.into_iter().chain(machine_bytes()).min();
    available.map_or(MemoryPlan::DEFAULT, MemoryPlan::for_machine)
}

/// Returns the physical memory of the machine.
fn machine_bytes() -> Option<usize> {
    let info = fs::read_to_string("/proc/meminfo").ok()?;
    let total = info
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: usize = total.strip_suffix("kB")?.trim().parse().ok()?;
    Some(kib << 10)
}

/// Returns the plan for everything other than tiered storage.
pub(crate) fn local_plan(config: &BrokerConfig) -> MemoryPlan {
    if config.remote_log_storage_system_enable {
        plan(config).without_remote_storage()
    } else {
        plan(config)
    }
}

/// Returns the lowest memory limit of the process's cgroup and its ancestors. `cgroups` has the
/// format of `/proc/self/cgroup`. Inside a container, the container's cgroup is mounted at `root`.
fn cgroup_limit(cgroups: &str, root: &Path) -> Option<usize> {
    let limit_of = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let (mount, file) = match controllers {
            "" => (root.to_owned(), "memory.max"),
            "memory" => (root.join("memory"), "memory.limit_in_bytes"),
            _ => return None,
        };
        let read = |cgroup: &Path| {
            let text = fs::read_to_string(mount.join(cgroup).join(file)).ok()?;
            text.trim().parse::<usize>().ok()
        };
        Path::new(path.trim_start_matches('/'))
            .ancestors()
            .filter_map(read)
            .min()
    };
    cgroups
        .lines()
        .filter_map(limit_of)
        .min()
        .filter(|limit| *limit < UNLIMITED_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(cgroups: &str, files: &[(&str, &str)]) -> Option<usize> {
        let root = tempfile::tempdir().expect("a temporary directory");
        for (path, text) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
            fs::write(path, text).expect("a file");
        }
        cgroup_limit(cgroups, root.path())
    }

    #[test]
    fn lowest_limit_of_the_cgroup_and_its_ancestors_applies() {
        assert_eq!(limit("0::/\n", &[("memory.max", "4096\n")]), Some(4096));
        let nested = [
            ("pod/memory.max", "8192\n"),
            ("pod/broker/memory.max", "max\n"),
        ];
        assert_eq!(limit("0::/pod/broker\n", &nested), Some(8192));
        let v1 = [("memory/memory.limit_in_bytes", "4096\n")];
        assert_eq!(limit("4:memory:/docker/1f\n3:cpu:/\n", &v1), Some(4096));
    }

    #[test]
    fn unlimited_cgroup_has_no_limit() {
        assert_eq!(limit("0::/\n", &[("memory.max", "max\n")]), None);
        let v1 = [("memory/memory.limit_in_bytes", "9223372036854771712\n")];
        assert_eq!(limit("4:memory:/\n", &v1), None);
    }
}
