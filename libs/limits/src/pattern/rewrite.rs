//! Converts a pattern to the syntax of the `regex` crate, and keeps its meaning.
//!
//! That crate reads `\w`, `\d`, `\s` and `\b` as Unicode, lacks `\Q...\E`, and has operators that
//! are ordinary characters elsewhere, such as `\<`, a lone `{`, and `~~` in a class. Invalid input
//! passes through for the parser to report.

use super::{MAX_SOURCE_BYTES, PatternError, Syntax};

const ECMA_SPACE: &str = r"\t-\r\x20\xA0\u1680\u2000-\u200A\u2028\u2029\u202F\u205F\u3000\uFEFF";
const ECMA_DOT: &str = r"[^\n\r\u2028\u2029]";
/// The longest counted repetition, class name or group name that is recognized.
const MAX_TOKEN_BYTES: usize = 64;

/// The treatment of lookaround and backreferences, which an automaton cannot match.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Lookaround {
    Reject,
    /// Replaces them with plain groups, which cost as much to compile.
    AsGroup,
    /// Keeps them for a backtracking engine, which has no syntax for an ASCII `\b`.
    Keep,
}

struct Rewriter<'a> {
    rest: &'a str,
    output: String,
    syntax: Syntax,
    lookaround: Lookaround,
    open_classes: usize,
    /// Whether the flag `s` is set, with which a dot also matches line terminators.
    dot_matches_all: bool,
    /// The value that `dot_matches_all` returns to at the end of each open group.
    outer_dot_flags: Vec<bool>,
}

pub fn rewrite(
    source: &str,
    syntax: Syntax,
    lookaround: Lookaround,
) -> Result<String, PatternError> {
    if source.len() > MAX_SOURCE_BYTES {
        return Err(PatternError::TooLong(source.len()));
    }
    let mut rewriter = Rewriter {
        rest: source,
        output: String::new(),
        syntax,
        lookaround,
        open_classes: 0,
        dot_matches_all: false,
        outer_dot_flags: Vec::new(),
    };
    while let Some(character) = rewriter.next() {
        match character {
            '\\' => rewriter.escape(),
            _ if rewriter.open_classes > 0 => rewriter.inside_class(character),
            _ => rewriter.outside_class(character),
        }
    }
    Ok(rewriter.output)
}

impl<'a> Rewriter<'a> {
    fn next(&mut self) -> Option<char> {
        let character = self.rest.chars().next()?;
        self.rest = &self.rest[character.len_utf8()..];
        Some(character)
    }

    fn skip(&mut self, prefix: &str) -> bool {
        let rest = self.rest.strip_prefix(prefix);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    /// Consumes a token between `open` and `close`, if one follows and is valid.
    fn token(&mut self, open: &str, close: &str, is_valid: fn(&str) -> bool) -> Option<&'a str> {
        let rest = self.rest.strip_prefix(open)?;
        let (token, _) = rest[..rest.floor_char_boundary(MAX_TOKEN_BYTES)].split_once(close)?;
        is_valid(token).then(|| {
            self.rest = &rest[token.len() + close.len()..];
            token
        })
    }

    fn push_code(&mut self, code: u32) {
        self.output += &format!(r"\x{{{code:X}}}");
    }

    fn outside_class(&mut self, character: char) {
        match character {
            '[' => self.open_class(),
            '{' => match self.token("", "}", is_count) {
                Some(count) => self.output.extend(["{", count, "}"]),
                None => self.output += r"\{",
            },
            '(' => self.open_group(),
            ')' => {
                self.dot_matches_all = self.outer_dot_flags.pop().unwrap_or_default();
                self.output.push(')');
            }
            '.' if self.syntax == Syntax::Ecma && !self.dot_matches_all => self.output += ECMA_DOT,
            _ => self.output.push(character),
        }
    }

    fn open_group(&mut self) {
        let outer = self.dot_matches_all;
        let header = self.rest.strip_prefix('?').unwrap_or_default();
        let after_flags =
            header.trim_start_matches(|next: char| next.is_ascii_alphabetic() || next == '-');
        let flags = &header[..header.len() - after_flags.len()];
        if let Some((before, _)) = flags.split_once('s') {
            self.dot_matches_all = !before.contains('-');
        }
        // The flags in `(?s)` last until the end of the enclosing group.
        let lasts = after_flags.starts_with(')');
        self.outer_dot_flags
            .push(if lasts { self.dot_matches_all } else { outer });
        let is_replaced = self.lookaround == Lookaround::AsGroup
            && ["?=", "?!", "?<=", "?<!"]
                .iter()
                .any(|kind| self.skip(kind));
        self.output += if is_replaced { "(?:" } else { "(" };
    }

    fn open_class(&mut self) {
        self.open_classes += 1;
        self.output.push('[');
        if self.skip("^") {
            self.output.push('^');
        }
        if self.skip("]") {
            self.output += r"\]";
        }
    }

    fn inside_class(&mut self, character: char) {
        let has_set_operators = self.syntax == Syntax::Java;
        match character {
            '[' => match self.token(":", ":]", is_name) {
                Some(name) => self.output.extend(["[:", name, ":]"]),
                None if has_set_operators => self.open_class(),
                None => self.output += r"\[",
            },
            ']' => {
                self.open_classes -= 1;
                self.output.push(']');
            }
            '&' if has_set_operators => self.output.push('&'),
            '&' | '~' => self.push_code(character.into()),
            '-' if self.output.ends_with('-') || self.is_before_class() => {
                self.push_code(character.into());
            }
            _ => self.output.push(character),
        }
    }

    fn is_before_class(&self) -> bool {
        let escaped = self.rest.strip_prefix('\\');
        escaped.is_some_and(|rest| rest.starts_with(['d', 'D', 's', 'S', 'w', 'W']))
    }

    fn escape(&mut self) {
        let Some(letter) = self.next() else {
            return self.output.push('\\');
        };
        let is_ecma = self.syntax == Syntax::Ecma;
        let drops_references = self.lookaround == Lookaround::AsGroup && self.open_classes == 0;

        match letter {
            'd' | 'D' | 's' | 'S' | 'w' | 'W' => self.perl_class(letter),
            'b' if self.open_classes > 0 => self.push_code(8),
            'b' | 'B' if self.open_classes == 0 && self.lookaround != Lookaround::Keep => {
                self.output += &format!(r"(?-u:\{letter})");
            }
            'Q' => {
                let (quoted, rest) = self.rest.split_once(r"\E").unwrap_or((self.rest, ""));
                regex_syntax::escape_into(quoted, &mut self.output);
                self.rest = rest;
            }
            '<' | '>' | '-' => self.push_code(letter.into()),
            'c' if self
                .rest
                .starts_with(|next: char| next.is_ascii_alphabetic()) =>
            {
                let code = self.next().map_or(0, u32::from);
                self.push_code(code % 32);
            }
            '0' => self.octal(letter),
            '1'..='7' if !is_ecma && self.is_before_octal() => self.octal(letter),
            '1'..='9' if drops_references => self.output += "(?:)",
            'k' if drops_references && self.token("<", ">", is_name).is_some() => {
                self.output += "(?:)";
            }
            'p' | 'P' | 'x' | 'u' => match self.token("{", "}", is_name) {
                Some(name) => {
                    self.output += &match (letter, name.strip_prefix('^')) {
                        ('p', Some(name)) => format!(r"\P{{{name}}}"),
                        ('P', Some(name)) => format!(r"\p{{{name}}}"),
                        _ => format!(r"\{letter}{{{name}}}"),
                    };
                }
                None => self.output.extend(['\\', letter]),
            },
            _ => self.output.extend(['\\', letter]),
        }
    }

    fn perl_class(&mut self, letter: char) {
        let members = match (letter.to_ascii_lowercase(), self.syntax) {
            ('d', _) => "0-9",
            ('w', _) => "0-9A-Za-z_",
            (_, Syntax::Re2) => r"\t\n\f\r\x20",
            (_, Syntax::Java) => r"\t-\r\x20",
            (_, Syntax::Ecma) => ECMA_SPACE,
        };
        let open = if letter.is_uppercase() { "[^" } else { "[" };
        self.output.extend([open, members, "]"]);
    }

    fn is_before_octal(&self) -> bool {
        self.rest.starts_with(|next: char| next.is_digit(8))
    }

    fn octal(&mut self, first: char) {
        let mut digits = String::from(first);
        while digits.len() < 3 && self.is_before_octal() {
            digits.extend(self.next());
        }
        self.push_code(u32::from_str_radix(&digits, 8).unwrap_or(0));
    }
}

fn is_count(token: &str) -> bool {
    let (min, max) = token.split_once(',').unwrap_or((token, ""));
    !min.is_empty()
        && min
            .bytes()
            .chain(max.bytes())
            .all(|byte| byte.is_ascii_digit())
}

fn is_name(token: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"^_=".contains(&byte);
    token.bytes().all(is_allowed)
}
