//! Finds the protocols that all members of a group support.

use crate::Name;
use bytes::Bytes;
use std::collections::HashSet;

/// Returns the names that occur in every list, in time linear in the lists' total length.
pub fn common_protocols<'a>(
    mut lists: impl Iterator<Item = &'a [(Name, Bytes)]>,
) -> HashSet<&'a Name> {
    let names = |list: &'a [(Name, Bytes)]| list.iter().map(|(name, _)| name);
    let first = lists.next().unwrap_or_default();
    let mut common: HashSet<&Name> = names(first).collect();
    // The members of a group usually have the same list.
    for list in lists.filter(|list| !names(list).eq(names(first))) {
        common = names(list).filter(|name| common.contains(name)).collect();
    }
    common
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn protocol_must_be_in_every_list() {
        let lists = [
            ["a", "b", "c"],
            ["c", "b", "b"],
            ["a", "b", "c"],
            ["a", "c", "d"],
        ];
        let lists = lists.map(|list| list.map(|name| (Name::from(name), Bytes::new())));
        let common = common_protocols(lists.iter().map(|list| &list[..]));
        assert_eq!(Vec::from_iter(common), [&Name::from("c")]);
    }
}
