//! Chooses the size of a node pool's volumes, between `storage.size` and `storage.maxSize`.
//!
//! **Invariant:** a step starts from the size of the file system, and not from the claim's request.
//! An expansion that is slow or never completes therefore causes no second one.

use crate::api::setting::Settings;
use crate::cluster::volumes::bound_claims;
use crate::objects::PlannedNodePool;
use crate::observed::ClusterSnapshot;
use crate::quantity::bytes;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use millrace_settings::table;
use std::collections::BTreeMap;

/// A volume grows when less than this share of it is free.
const MIN_FREE_PERCENT: u128 = 20;
/// The steps are large, because clouds limit how often a volume can be expanded.
const GROWTH_PERCENT: u128 = 50;
const GIB: u128 = 1 << 30;

/// The size of a broker's file system, and the part that the broker can still use.
#[derive(Clone, Copy, Debug)]
pub struct DiskSpace {
    pub total_bytes: u128,
    pub free_bytes: u128,
}

/// Returns the free space below which the brokers reject records.
pub fn min_free_bytes(config: &Settings) -> u64 {
    const NAME: &str = "millrace.min.free.bytes";
    let specified = config.get(NAME).map(ToString::to_string);
    specified
        .as_deref()
        .or_else(|| table::broker_setting(NAME)?.default)
        .and_then(|value| value.trim().parse().ok())
        .unwrap_or_default()
}

/// Returns the size for all of the node pool's volumes. The claims' requests record earlier steps.
pub fn size(
    pool: &PlannedNodePool,
    snapshot: &ClusterSnapshot,
    disks: &BTreeMap<i32, DiskSpace>,
    min_free_bytes: u64,
) -> Quantity {
    let storage = &pool.spec.storage;
    let Some(limit) = &storage.max_size else {
        return storage.size.clone();
    };

    let requested = bound_claims(pool, snapshot).filter_map(|(_, claim)| claim.size.clone());
    let needed = bound_claims(pool, snapshot).filter_map(|(_, claim)| {
        let capacity_bytes = bytes(claim.capacity.as_ref()?)?;
        next_size(*disks.get(&claim.id?)?, capacity_bytes, min_free_bytes)
    });

    requested
        .chain(needed)
        .map(|size| std::cmp::min_by_key(limit.clone(), size, bytes))
        .filter(|size| bytes(size) > bytes(&storage.size))
        .max_by_key(bytes)
        .unwrap_or_else(|| storage.size.clone())
}

/// Returns the size to which a volume must grow, or `None` if it has enough free space.
fn next_size(disk: DiskSpace, capacity_bytes: u128, min_free_bytes: u64) -> Option<Quantity> {
    // On a small disk, the brokers would reject records before the percentage is reached.
    let share_bytes = disk.total_bytes * MIN_FREE_PERCENT / 100;
    if disk.free_bytes >= share_bytes.max(2 * u128::from(min_free_bytes)) {
        return None;
    }

    // A file system that several volumes share is larger than each of them.
    let current_bytes = disk.total_bytes.min(capacity_bytes);
    let next_bytes = current_bytes * (100 + GROWTH_PERCENT) / 100;
    Some(Quantity(format!("{}Gi", next_bytes.div_ceil(GIB))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next(total_gib: u128, free_mib: u128, capacity_gib: u128) -> Option<String> {
        let disk = DiskSpace {
            total_bytes: total_gib * GIB,
            free_bytes: free_mib << 20,
        };
        next_size(disk, capacity_gib * GIB, min_free_bytes(&Settings::new())).map(|size| size.0)
    }

    #[test]
    fn volume_grows_by_half_when_less_than_a_fifth_is_free() {
        assert_eq!(next(10, 2048, 10), None);
        assert_eq!(next(10, 2047, 10).as_deref(), Some("15Gi"));
    }

    #[test]
    fn small_volume_grows_before_the_broker_rejects_records() {
        assert_eq!(next(2, 1000, 2).as_deref(), Some("3Gi"));
    }

    #[test]
    fn volume_does_not_grow_again_before_its_file_system_has() {
        assert_eq!(next(10, 0, 15).as_deref(), Some("15Gi"));
    }
}
