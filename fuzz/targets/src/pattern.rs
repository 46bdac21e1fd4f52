//! Fuzzes regular expressions from clients, which may repeat any part up to the longest pattern.
//! The budgeted search must agree with the `regex` crate.

use crate::choices::{Choices, encode_bytes};
use millrace_limits::{Pattern, Syntax, WorkBudget};

const REPETITION_BYTES: usize = 32_000;
const MATCH_STEPS: usize = 100_000;
const SYNTAXES: [Syntax; 3] = [Syntax::Re2, Syntax::Java, Syntax::Ecma];

/// The comparison compiles the pattern again, which must not dominate the cost of the input.
const MAX_COMPARED_BYTES: usize = 16 << 10;

pub fn run(input: &[u8]) -> bool {
    let mut choices = Choices::new(input, REPETITION_BYTES);
    let syntax = *choices.pick(&SYNTAXES);
    let source = choices.arbitrary_text();
    let text = choices.arbitrary_text();
    let Ok(pattern) = Pattern::new(&source, syntax) else {
        return false;
    };
    if let Ok(is_match) = pattern.matches(&text, &WorkBudget::new(MATCH_STEPS))
        && pattern.memory_bytes() <= MAX_COMPARED_BYTES
        && let Ok(regex) = pattern.to_regex()
    {
        assert_eq!(is_match, regex.is_match(&text), "{source:?} on {text:?}");
    }
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    let sources = [
        ["^orders-", r"\w{8}", "$"],
        ["(?i)", "[a-z]{0}", ".*"],
        ["", r"[\s\S]?", r"\b\d+"],
        ["(", "a|[^b-d]+?|", r"\p{Lu})*"],
    ];
    let text = encode_bytes(["orders-", "1", ""], 3);
    let mut seeds = Vec::new();
    for syntax in 0..SYNTAXES.len() as u8 {
        seeds.extend(
            sources.map(|source| [&[syntax][..], &encode_bytes(source, 0), &text].concat()),
        );
    }
    seeds
}
