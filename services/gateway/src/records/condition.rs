//! Parses the conditions of the filters `header` and `field`: `NAME` or `NAME=TEXT`.
//!
//! Other tools accept expressions such as `total>800` or `status == "paid"`. Read as a name and a
//! text, those would match no record without saying why, so they are rejected. A backslash makes
//! the next character of a name literal. At the start of the text, it makes the whole text literal.

/// Punctuation that needs no escaping in the name of a header or field.
const NAME_PUNCTUATION: &str = "_-@$#/";

/// Text that starts like this continues an operator, or is quoted.
const OPERATOR_CHARACTERS: [char; 7] = ['=', '<', '>', '~', '"', '\'', ' '];
const CONJUNCTIONS: [&str; 4] = ["&&", "||", " AND ", " OR "];

/// These also occur in ordinary text, so they count only before a second `NAME=`, in any case.
const SEPARATORS: [&str; 4] = [",", "&", " and ", " or "];

/// A parsed condition.
#[derive(Debug, PartialEq)]
pub struct Condition {
    /// The parts of the name between its dots.
    pub path: Vec<String>,
    pub text: Option<String>,
}

impl Condition {
    /// The error is a problem, to which the caller adds the name of the filter.
    pub fn parse(condition: &str) -> Result<Condition, String> {
        let mut path = Vec::new();
        let mut segment = String::new();
        let mut text = None;
        let mut characters = condition.chars();
        while let Some(character) = characters.next() {
            match character {
                '\\' => segment.push(characters.next().ok_or("it ends in a backslash")?),
                '.' => path.push(std::mem::take(&mut segment)),
                '=' => {
                    text = Some(parse_text(characters.as_str())?.to_owned());
                    break;
                }
                _ if character.is_alphanumeric() || NAME_PUNCTUATION.contains(character) => {
                    segment.push(character);
                }
                _ => {
                    return Err(format!(
                        "{character:?} is not supported; expected NAME or NAME=TEXT. If the \
                         character is part of the name, put a backslash before it"
                    ));
                }
            }
        }
        path.push(segment);
        if path == [""] {
            return Err("the name is missing; expected NAME or NAME=TEXT".to_owned());
        }
        Ok(Condition { path, text })
    }

    /// Like [`Condition::parse`], for a name that is a path in a JSON document.
    pub fn parse_field(condition: &str) -> Result<Condition, String> {
        let parsed = Condition::parse(condition)?;
        if condition.starts_with("$.") || parsed.path.iter().any(String::is_empty) {
            return Err("expected keys and indexes between dots, as in items.0.sku".to_owned());
        }
        Ok(parsed)
    }
}

fn parse_text(text: &str) -> Result<&str, String> {
    if let Some(literal) = text.strip_prefix('\\') {
        return Ok(literal);
    }
    if text.starts_with(OPERATOR_CHARACTERS)
        || text.ends_with(char::is_whitespace)
        || CONJUNCTIONS.iter().any(|word| text.contains(word))
        || has_second_condition(text)
    {
        return Err(format!(
            "expected one NAME=TEXT without quotes, other operators or spaces around the text. To \
             search for {text:.60} literally, put a backslash after the first ="
        ));
    }
    Ok(text)
}

fn has_second_condition(text: &str) -> bool {
    let is_in_name = |character: char| {
        character.is_alphanumeric() || NAME_PUNCTUATION.contains(character) || character == '.'
    };
    let starts_with_condition = |rest: &str| {
        let rest = rest.trim_start();
        let after_name = rest.trim_start_matches(is_in_name);
        let operator = after_name.trim_start();
        after_name.len() < rest.len()
            && (operator.starts_with(['=', '<', '>']) || operator.starts_with("!="))
    };
    let text = text.to_ascii_lowercase();
    (SEPARATORS.iter()).any(|separator| text.split(separator).skip(1).any(starts_with_condition))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_of_other_languages_are_rejected() {
        let comparisons = [
            "total>800",
            "total>=800",
            "total!=1",
            "total==1",
            "total=>1",
            "a~b",
        ];
        let spellings = [
            "total = 1",
            "total:1",
            "a=\"b\"",
            "a=1 && b=2",
            "a=1 OR a=2",
            "a gt 1",
        ];
        let paths = [
            "$.total",
            ".total",
            "a..b",
            "items[0]",
            "items.*.sku",
            "=1",
            "a\\",
        ];
        for condition in [&comparisons[..], &spellings, &paths].concat() {
            assert!(Condition::parse_field(condition).is_err(), "{condition}");
        }
    }

    #[test]
    fn second_condition_and_trailing_space_need_a_backslash() {
        let parsed = |text: &str| Condition::parse(&format!("a={text}")).map(|parsed| parsed.text);
        for text in [
            "1 and b=2",
            "1 Or b.c > 2",
            "1,b=2",
            "1, b=2",
            "1&b=2",
            "1 ",
        ] {
            assert!(parsed(text).is_err(), "{text}");
            assert_eq!(parsed(&format!("\\{text}")), Ok(Some(text.to_owned())));
        }
        for text in [
            "salt and pepper",
            "1,2",
            "R&D",
            "YQ==",
            "text/plain; charset=utf-8",
            "",
        ] {
            assert_eq!(parsed(text), Ok(Some(text.to_owned())));
        }
    }

    #[test]
    fn backslash_makes_names_and_texts_literal() {
        let expected = Condition {
            path: vec!["shop.Order".to_owned(), "a>b".to_owned()],
            text: Some("\"x\" && \\".to_owned()),
        };
        assert_eq!(
            Condition::parse_field(r#"shop\.Order.a\>b=\"x" && \"#),
            Ok(expected)
        );
    }
}
