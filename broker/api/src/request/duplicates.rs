//! Finds the entries that a request names twice, which many APIs reject.

use std::collections::BTreeSet;

/// Returns the items that occur more than once.
pub fn duplicates<T: Ord>(items: impl Iterator<Item = T>) -> BTreeSet<T> {
    let mut seen = BTreeSet::new();
    let mut duplicated = BTreeSet::new();
    for item in items {
        if let Some(item) = seen.replace(item) {
            duplicated.insert(item);
        }
    }
    duplicated
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_duplicate_is_reported_once() {
        let duplicated = duplicates(["a", "b", "a", "c", "a", "b"].into_iter());
        assert_eq!(duplicated, BTreeSet::from(["a", "b"]));
    }
}
