//! Spelling suggestions for unknown setting names.

/// Longer input gets no suggestions. No real name is this long, and the edit distance is quadratic.
const MAX_CHARACTERS: usize = 128;

const MAX_SUGGESTIONS: usize = 3;

/// Returns up to three similar names, closest first.
pub fn similar_names<'a>(unknown: &str, known: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let length = unknown.chars().count();
    if length > MAX_CHARACTERS {
        return Vec::new();
    }

    let mut found = names_within(1 + length / 4, unknown, known);
    let best = found.first().map_or(0, |(distance, _)| *distance);
    // Drop candidates that are more than about twice as far away as the best one.
    found.retain(|(distance, _)| *distance <= best * 2 + 1);
    found.truncate(MAX_SUGGESTIONS);
    found.into_iter().map(|(_, name)| name).collect()
}

/// Returns the names within an edit distance of `unknown`, with their distances, closest first.
pub(crate) fn names_within<'a>(
    max_distance: usize,
    unknown: &str,
    known: impl Iterator<Item = &'a str>,
) -> Vec<(usize, &'a str)> {
    let mut found: Vec<(usize, &str)> = known
        .filter(|name| name.len().abs_diff(unknown.len()) <= max_distance)
        .map(|name| (strsim::osa_distance(unknown, name), name))
        .filter(|(distance, _)| *distance <= max_distance)
        .collect();
    found.sort();
    found
}
