//! Parses the template of `consume --format`, whose placeholders are those of kcat.

use anyhow::{Result, bail, ensure};

const PLACEHOLDERS: &str =
    "%t (topic), %p (partition), %o (offset), %T (timestamp), %k (key), %v (value) or %h (headers)";

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum TemplatePart {
    Literal(char),
    Topic,
    Partition,
    Offset,
    Timestamp,
    Key,
    Value,
    Headers,
}

/// The parts of a record's output, without the newline that always ends it.
#[derive(Clone)]
pub struct Template(pub Vec<TemplatePart>);

pub fn parse(text: &str) -> Result<Template> {
    use TemplatePart::*;
    let mut parts = Vec::new();
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        let rest = characters.as_str();
        parts.push(match character {
            '%' => match characters.next() {
                Some('t') => Topic,
                Some('p') => Partition,
                Some('o') => Offset,
                // rpk has %d and %v for kcat's %T and %s.
                Some('T' | 'd') => Timestamp,
                Some('v' | 's') => Value,
                Some('k') => Key,
                Some('h') => Headers,
                Some('%') => Literal('%'),
                _ => bail!("%{rest:.1} is unknown; expected %%, {PLACEHOLDERS}"),
            },
            '\\' => match characters.next() {
                Some('n') => Literal('\n'),
                Some('t') => Literal('\t'),
                Some('\\') => Literal('\\'),
                _ => bail!(r"\{rest:.1} is unknown; expected \n, \t or \\"),
            },
            _ => Literal(character),
        });
    }

    ensure!(
        parts.iter().any(|part| !matches!(part, Literal(_))),
        "expected a template with {PLACEHOLDERS}; for JSON, use -o json"
    );
    parts.pop_if(|last| *last == Literal('\n'));
    Ok(Template(parts))
}

#[cfg(test)]
mod tests {
    use super::TemplatePart::{Key, Literal, Value};
    use super::parse;

    #[test]
    fn final_newline_is_optional() {
        for text in [r"%k\t%v%%", r"%k\t%s%%\n"] {
            assert_eq!(
                parse(text).expect(text).0,
                [Key, Literal('\t'), Value, Literal('%')]
            );
        }
    }

    #[test]
    fn unknown_syntax_is_rejected() {
        for text in ["json", "{key}", "%k %x", "%k %", r"%k\q"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
