//! Turns a large count in a pattern into a limit on the text's length.
//!
//! An automaton needs a copy of a class for each count, so `^\p{Lu}\p{L}{0,254}$` exceeds its size
//! limit. The pattern is equivalent to `^\p{Lu}\p{L}*$` for a text of 1 to 255 characters. This
//! holds for any anchored sequence of characters and classes in which at most one count is a range.

use std::ops::RangeInclusive;

/// A character or class, with the number of times that it occurs.
struct Term<'a> {
    atom: &'a str,
    /// The text of the count, which is empty for a single occurrence.
    count: &'a str,
    min: usize,
    max: usize,
}

/// Returns the pattern without its range or its largest count, and the lengths that it allows.
pub fn remove_count(pattern: &str) -> Option<(String, RangeInclusive<usize>)> {
    let mut rest = pattern.strip_circumfix('^', '$')?;
    let mut terms = Vec::new();
    while !rest.is_empty() {
        let term = first_term(rest)?;
        rest = &rest[term.atom.len() + term.count.len()..];
        terms.push(term);
    }
    let removed = (0..terms.len()).max_by_key(|index| {
        let term = &terms[*index];
        (term.min < term.max, term.max)
    })?;
    let mut source = "^".to_owned();
    let mut min = 0_usize;
    let mut max = 0_usize;
    for (index, term) in terms.iter().enumerate() {
        if index != removed && term.min < term.max {
            return None;
        }
        source.extend([term.atom, if index == removed { "*" } else { term.count }]);
        (min, max) = (min.saturating_add(term.min), max.saturating_add(term.max));
    }
    Some((source + "$", min..=max))
}

fn first_term(text: &str) -> Option<Term<'_>> {
    let (atom, rest) = text.split_at(atom_bytes(text)?);
    let Some(counts) = rest.strip_prefix('{') else {
        return Some(Term {
            atom,
            count: "",
            min: 1,
            max: 1,
        });
    };
    let (counts, _) = counts.split_once('}')?;
    let number = |digits: &str| {
        digits
            .parse::<usize>()
            .ok()
            .filter(|_| !digits.starts_with('+'))
    };
    let (min, max) = match counts.split_once(',').unwrap_or((counts, counts)) {
        (min, "") => (number(min)?, usize::MAX),
        (min, max) => (number(min)?, number(max)?),
    };
    let count = &rest[..counts.len() + "{}".len()];
    (min <= max).then_some(Term {
        atom,
        count,
        min,
        max,
    })
}

/// Returns the size of the character or class at the start of `text`, or `None` for other syntax.
fn atom_bytes(text: &str) -> Option<usize> {
    match text.as_bytes() {
        [b'\\', b'd' | b'D' | b's' | b'S' | b'w' | b'W', ..] => Some(2),
        [b'\\', b'p' | b'P', b'{', ..] => Some(text.find('}')? + 1),
        [b'\\', escaped, ..] => escaped.is_ascii_punctuation().then_some(2),
        // Dialects disagree on where these classes end.
        [b'[', b']', ..] | [b'[', b'^', b']', ..] => None,
        [b'[', ..] => {
            let mut is_escaped = false;
            let end = text.bytes().position(|byte| {
                let closes = byte == b']' && !is_escaped;
                is_escaped = byte == b'\\' && !is_escaped;
                closes
            })?;
            let members = &text[1..end];
            (!members.contains("[:") && !members.contains(r"\Q")).then_some(end + 1)
        }
        _ => {
            let character = text.chars().next()?;
            (!r"\^$|?*+()]{}".contains(character)).then_some(character.len_utf8())
        }
    }
}
