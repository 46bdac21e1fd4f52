//! Parses the value of `sasl.jaas.config`: `CLASS FLAG NAME=VALUE ...;`.
//!
//! Kafka reads the value with Java's `StreamTokenizer`, so the same lexical rules apply here.
//! Values may be bare words or quoted with `"` or `'`. Quoted values have Java's backslash escapes.
//! `/* */` encloses a comment, and any other `/` outside quotes starts one that ends with the line.

use std::collections::BTreeMap;
use std::fmt;
use std::iter::Peekable;
use std::str::Chars;

const FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

#[derive(Clone, PartialEq, Eq)]
pub struct LoginModule {
    pub class: String,
    pub options: BTreeMap<String, String>,
}

impl fmt::Debug for LoginModule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LoginModule")
            .field("class", &self.class)
            .field("options", &self.options.keys())
            .finish()
    }
}

/// No variant holds any of the text, because a misplaced quote can make a password look like a
/// name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JaasError {
    #[error("the login module class is missing; the format is `CLASS required name=\"value\";`")]
    MissingClass,
    #[error("the class must be followed by required, requisite, sufficient or optional")]
    InvalidFlag,
    #[error("option number {0} is not of the form name=\"value\"")]
    InvalidOption(usize),
    #[error("a quoted value has no closing quote on the same line")]
    UnclosedQuote,
    #[error("the login module must end with a semicolon")]
    MissingSemicolon,
    #[error("there is text after the semicolon; exactly one login module is allowed")]
    TrailingText,
}

pub fn parse(text: &str) -> Result<LoginModule, JaasError> {
    let mut lexer = Lexer(text.chars().peekable());
    let module = next_module(&mut lexer)?.ok_or(JaasError::MissingClass)?;
    match lexer.token()? {
        None => Ok(module),
        Some(_) => Err(JaasError::TrailingText),
    }
}

/// Parses a section of a JAAS file, which can have a login module for each mechanism.
pub fn parse_section(text: &str) -> Result<Vec<LoginModule>, JaasError> {
    let mut lexer = Lexer(text.chars().peekable());
    std::iter::from_fn(|| next_module(&mut lexer).transpose()).collect()
}

fn next_module(lexer: &mut Lexer<'_>) -> Result<Option<LoginModule>, JaasError> {
    let class = match lexer.token()? {
        None => return Ok(None),
        Some(Token::Text(class)) => class,
        Some(_) => return Err(JaasError::MissingClass),
    };
    match lexer.token()? {
        Some(Token::Text(flag)) if FLAGS.iter().any(|each| flag.eq_ignore_ascii_case(each)) => {}
        _ => return Err(JaasError::InvalidFlag),
    }

    let mut options = BTreeMap::new();
    for number in 1.. {
        let name = match lexer.token()? {
            None => return Err(JaasError::MissingSemicolon),
            Some(Token::Semicolon) => break,
            Some(Token::Equals) => return Err(JaasError::InvalidOption(number)),
            Some(Token::Text(name)) => name,
        };
        let (Some(Token::Equals), Some(Token::Text(value))) = (lexer.token()?, lexer.token()?)
        else {
            return Err(JaasError::InvalidOption(number));
        };
        options.insert(name, value);
    }
    Ok(Some(LoginModule { class, options }))
}

enum Token {
    Text(String),
    Equals,
    Semicolon,
}

struct Lexer<'a>(Peekable<Chars<'a>>);

impl Lexer<'_> {
    fn token(&mut self) -> Result<Option<Token>, JaasError> {
        while let Some(first) = self.0.next() {
            match first {
                '\0'..=' ' => {}
                '/' => self.skip_comment(),
                '=' => return Ok(Some(Token::Equals)),
                ';' => return Ok(Some(Token::Semicolon)),
                '"' | '\'' => return Ok(Some(Token::Text(self.quoted(first)?))),
                _ => return Ok(Some(Token::Text(self.word(first)))),
            }
        }
        Ok(None)
    }

    fn skip_comment(&mut self) {
        if self.0.next_if_eq(&'*').is_none() {
            self.0.find(|c| matches!(c, '\n' | '\r'));
            return;
        }
        while let Some(c) = self.0.next() {
            if c == '*' && self.0.next_if_eq(&'/').is_some() {
                return;
            }
        }
    }

    fn word(&mut self, first: char) -> String {
        let mut word = String::from(first);
        while let Some(c) = self.0.next_if(|&c| c > ' ' && !"/=;\"'".contains(c)) {
            word.push(c);
        }
        word
    }

    fn quoted(&mut self, quote: char) -> Result<String, JaasError> {
        let mut text = String::new();
        loop {
            match self.0.next() {
                None | Some('\n' | '\r') => return Err(JaasError::UnclosedQuote),
                Some('\\') => text.push(self.escape().ok_or(JaasError::UnclosedQuote)?),
                Some(c) if c == quote => return Ok(text),
                Some(c) => text.push(c),
            }
        }
    }

    fn escape(&mut self) -> Option<char> {
        Some(match self.0.next()? {
            'a' => '\x07',
            'b' => '\x08',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            first @ '0'..='7' => {
                // An octal escape has at most three digits and is at most \377.
                let mut code = first.to_digit(8)?;
                for _ in 0..if first <= '3' { 2 } else { 1 } {
                    if let Some(digit) = self.0.next_if(|c| c.is_digit(8)) {
                        code = code * 8 + digit.to_digit(8)?;
                    }
                }
                char::from_u32(code)?
            }
            other => other,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(text: &str) -> String {
        let module = parse(&format!("a.B required key={text};")).expect("valid");
        module.options["key"].clone()
    }

    #[test]
    fn class_and_options_are_read_around_comments() {
        let text = "/* x */ a.B$C REQUIRED // y=1\n user_a-b = \"1\" / z=2\n c=d;\n";
        let module = parse(text).expect("valid");
        assert_eq!(module.class, "a.B$C");
        let expected = [("c", "d"), ("user_a-b", "1")].map(|(k, v)| (k.into(), v.into()));
        assert_eq!(module.options, BTreeMap::from(expected));
    }

    #[test]
    fn values_follow_javas_quoting_rules() {
        assert_eq!(value("123abc"), "123abc");
        assert_eq!(value(r#""a;b=c // d 'e'""#), "a;b=c // d 'e'");
        assert_eq!(value(r#"'say "hi"'"#), "say \"hi\"");
        assert_eq!(value(r#""\"\\\n\q\101\477""#), "\"\\\nqA'7");
        assert_eq!(value(r#""""#), "");
    }

    #[test]
    fn malformed_entries_are_rejected() {
        for (text, error) in [
            ("", JaasError::MissingClass),
            ("a.B;", JaasError::InvalidFlag),
            ("a.B needed;", JaasError::InvalidFlag),
            ("a.B required a=b c;", JaasError::InvalidOption(2)),
            ("a.B required a=;", JaasError::InvalidOption(1)),
            ("a.B required a=\"b;", JaasError::UnclosedQuote),
            ("a.B required a=b", JaasError::MissingSemicolon),
            ("a.B required; c.D required;", JaasError::TrailingText),
        ] {
            assert_eq!(parse(text), Err(error), "{text}");
        }
    }

    #[test]
    fn debug_output_omits_values() {
        let module = parse("a.B required password=hunter2;").expect("valid");
        assert!(!format!("{module:?}").contains("hunter2"));
    }
}
