//! Reads JSON without losing the digits of its numbers.
//!
//! `serde_json` rounds a number to a double before its caller sees it. Its `arbitrary_precision`
//! feature would change every crate of the workspace. So `serde_json` only checks the syntax, and a
//! [`JsonReader`] then walks the text, which it knows to be valid.

use super::{Value, decimal};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::HashSet;

/// Bounds the recursion of all code that walks a value.
const MAX_DEPTH: usize = 128;
/// Up to this many names, comparing all pairs is faster than hashing.
const MAX_PAIRWISE_NAMES: usize = 24;

/// A scalar, or the start of an array or an object.
pub enum Token<'a> {
    Null,
    Boolean(bool),
    Number(&'a str),
    Text(Cow<'a, str>),
    Array,
    Object,
}

/// A cursor in a valid JSON text.
pub struct JsonReader<'a> {
    text: &'a str,
    position: usize,
    depth: usize,
    keeps_last: bool,
}

impl<'a> JsonReader<'a> {
    pub fn new(json: &'a RawValue) -> JsonReader<'a> {
        JsonReader {
            text: json.get(),
            position: 0,
            depth: 0,
            keeps_last: false,
        }
    }

    /// Lets the last value of a repeated name win, as `serde_json` does, instead of failing.
    pub fn keeping_last(self) -> JsonReader<'a> {
        JsonReader {
            keeps_last: true,
            ..self
        }
    }

    /// Reads the next value without a schema.
    pub fn value(&mut self) -> Result<Value, String> {
        let token = self.token()?;
        self.finish_value(token)
    }

    /// Reads the rest of the value that begins with `token`.
    pub fn finish_value(&mut self, token: Token<'_>) -> Result<Value, String> {
        Ok(match token {
            Token::Null => Value::Null,
            Token::Boolean(value) => Value::Boolean(value),
            Token::Number(text) => decimal::number_value(text),
            Token::Text(text) => Value::Text(text.into_owned()),
            Token::Array => {
                let mut items = Vec::new();
                while self.has_next() {
                    items.push(self.value()?);
                }
                Value::Array(items)
            }
            Token::Object => {
                let mut fields = Vec::new();
                while let Some(name) = self.next_name()? {
                    fields.push((name.into_owned(), self.value()?));
                }
                if self.keeps_last {
                    let mut seen = HashSet::new();
                    fields.reverse();
                    fields.retain(|(name, _)| seen.insert(name.clone()));
                    fields.reverse();
                }
                check_unique(&fields)?;
                Value::Object(fields)
            }
        })
    }

    pub fn token(&mut self) -> Result<Token<'a>, String> {
        let (token, length) = match self.peek() {
            b'"' => return self.string().map(Token::Text),
            b'n' => (Token::Null, "null".len()),
            b't' => (Token::Boolean(true), "true".len()),
            b'f' => (Token::Boolean(false), "false".len()),
            b'[' | b'{' if self.depth == MAX_DEPTH => {
                return Err(format!("the nesting is deeper than {MAX_DEPTH} levels"));
            }
            b'[' => (Token::Array, 1),
            b'{' => (Token::Object, 1),
            _ => {
                let rest = &self.text[self.position..];
                let is_number =
                    |byte: &u8| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E');
                let length = rest.bytes().take_while(is_number).count();
                (Token::Number(&rest[..length]), length)
            }
        };
        self.depth += usize::from(matches!(token, Token::Array | Token::Object));
        self.position += length;
        Ok(token)
    }

    /// Returns whether the current array or object has another member. If not, moves past its end.
    pub fn has_next(&mut self) -> bool {
        let is_end = matches!(self.peek(), b']' | b'}');
        if is_end {
            self.position += 1;
            self.depth -= 1;
        }
        !is_end
    }

    /// Returns the name of the current object's next field, or moves past the object's end.
    pub fn next_name(&mut self) -> Result<Option<Cow<'a, str>>, String> {
        self.has_next().then(|| self.string()).transpose()
    }

    /// Skips whitespace and separators, and returns the first byte of the next token.
    fn peek(&mut self) -> u8 {
        loop {
            match self.text.as_bytes()[self.position] {
                b' ' | b'\t' | b'\n' | b'\r' | b',' | b':' => self.position += 1,
                byte => return byte,
            }
        }
    }

    fn string(&mut self) -> Result<Cow<'a, str>, String> {
        let rest = &self.text[self.position..];
        let mut end = 1;
        let mut has_escapes = false;
        loop {
            end += plain_length(&rest.as_bytes()[end..]);
            if rest.as_bytes()[end] == b'"' {
                break;
            }
            (end, has_escapes) = (end + 2, true);
        }
        self.position += end + 1;
        if has_escapes {
            let text = serde_json::from_str(&rest[..=end]);
            text.map(Cow::Owned)
                .map_err(|_| "a string has half of a UTF-16 surrogate pair".to_owned())
        } else {
            Ok(rest[1..end].into())
        }
    }
}

/// Counts the bytes before the first quote or backslash.
fn plain_length(bytes: &[u8]) -> usize {
    let is_special = |byte: &u8| matches!(byte, b'"' | b'\\');
    // Without an early exit, the compiler tests a whole chunk with vector instructions.
    let is_plain =
        |chunk: &&[u8; 16]| !chunk.iter().fold(false, |any, byte| any | is_special(byte));
    let skipped = 16 * bytes.as_chunks().0.iter().take_while(is_plain).count();
    skipped
        + bytes[skipped..]
            .iter()
            .take_while(|byte| !is_special(byte))
            .count()
}

/// Fails if two fields have the same name, because a sink could keep only one of their values.
pub fn check_unique<T>(fields: &[(String, T)]) -> Result<(), String> {
    let mut names = fields.iter().map(|(name, _)| name).enumerate();
    let repeated = if fields.len() <= MAX_PAIRWISE_NAMES {
        names.find(|(index, name)| fields[..*index].iter().any(|(other, _)| other == *name))
    } else {
        let mut seen = HashSet::with_capacity(fields.len());
        names.find(|(_, name)| !seen.insert(*name))
    };
    repeated.map_or(Ok(()), |(_, name)| Err(repeated_field(name)))
}

pub fn repeated_field(name: &str) -> String {
    format!("the field {name} occurs twice")
}
