//! Maps a group to its `__consumer_offsets` partition. The mapping uses Java's string hash, as
//! Kafka does, so that an offsets topic written by Kafka can be reused.

/// Returns the group's partition in an offsets topic with `partitions` partitions.
pub fn partition_of(group: &str, partitions: usize) -> i32 {
    let count = i32::try_from(partitions).unwrap_or(i32::MAX).max(1);
    // Kafka maps `i32::MIN` to 0, whereas Java's `abs` would leave it negative.
    hash(group).checked_abs().unwrap_or(0) % count
}

/// Computes Java's `String.hashCode`.
fn hash(text: &str) -> i32 {
    text.encode_utf16().fold(0i32, |hash, unit| {
        hash.wrapping_mul(31).wrapping_add(i32::from(unit))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_matches_java() {
        for (text, java) in [
            ("", 0),
            ("quickstart-events", 728_817_489),
            ("polygenelubricants", i32::MIN),
            ("my-group", -1_906_497_762),
            ("\u{1f980}", 1_772_802),
        ] {
            assert_eq!(hash(text), java, "{text}");
        }
    }

    #[test]
    fn group_partition_matches_kafka() {
        assert_eq!(partition_of("polygenelubricants", 50), 0);
        assert_eq!(partition_of("my-group", 50), 12);
        assert_eq!(partition_of("quickstart-events", 50), 39);
        assert_eq!(partition_of("my-group", 1), 0);
    }
}
