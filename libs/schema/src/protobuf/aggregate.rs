//! The values in braces of options without a definition, such as `{ tags: ["PII"] }`.
//!
//! The parser keeps such an *aggregate* as its tokens, separated by spaces. It does not know lists
//! without braces, as in `(tags) = ["x", "y"]`, nor the constants `-inf` and `a.B.C`, all of which
//! Confluent's registry accepts. These are put in braces for parsing, and printed without them.

use std::borrow::Cow;
use std::ops::Range;

/// Puts braces around the parts of `source` at `values`, which are in ascending order.
pub fn wrap<'a>(source: &'a str, values: &[Range<usize>]) -> Cow<'a, str> {
    if values.is_empty() {
        return Cow::Borrowed(source);
    }
    let mut wrapped = String::new();
    let mut end = 0;
    for value in values {
        wrapped.extend([&source[end..value.start], "{", &source[value.clone()], "}"]);
        end = value.end;
    }
    Cow::Owned(wrapped + &source[end..])
}

/// Returns whether an aggregate is a wrapped list, unlike `[extension]: [1]` for example.
pub fn is_list(aggregate: &str) -> bool {
    let mut depth = 0;
    let mut inside = tokens(aggregate).skip_while(|token| {
        depth += i32::from(*token == "[") - i32::from(*token == "]");
        depth > 0
    });
    aggregate.starts_with('[') && inside.next() == Some("]") && inside.next().is_none()
}

/// Returns whether source text or an aggregate is a constant that has to be wrapped.
pub fn is_constant(value: &str) -> bool {
    let is_identifier = |part: &str| {
        part.starts_with(|c: char| !c.is_ascii_digit())
            && part.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
    };
    matches!(value.strip_prefix('-').map(str::trim), Some("inf" | "nan"))
        || value.contains('.') && value.split('.').map(str::trim).all(is_identifier)
}

/// Removes the optional punctuation, which clients change when they print a schema again.
pub fn canonical(aggregate: &str) -> String {
    let mut kept = Vec::new();
    let mut open = Vec::new();
    for token in tokens(aggregate) {
        match token {
            // After a `=`, a `[` would start an option's list when the text is parsed again.
            "," | ";" if open.last() != Some(&"[") && kept.last() != Some(&"=") => {}
            "{" | "<" => {
                while kept.pop_if(|last| *last == ":").is_some() {}
                kept.push("{");
                open.push("{");
            }
            "[" => {
                kept.push(token);
                open.push(token);
            }
            "}" | ">" | "]" => {
                kept.push(if token == "]" { "]" } else { "}" });
                open.pop();
            }
            _ => kept.push(token),
        }
    }
    kept.join(" ")
}

/// Splits at the spaces outside of strings, which the parser writes with double quotes.
fn tokens(aggregate: &str) -> impl Iterator<Item = &str> {
    let mut in_string = false;
    let mut escaped = false;
    aggregate.split(move |c| {
        in_string ^= c == '"' && !escaped;
        escaped = c == '\\' && !escaped;
        c == ' ' && !in_string
    })
}
