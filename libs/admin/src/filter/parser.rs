//! Parses a filter by recursive descent.
//!
//! ```text
//! or      = and {"||" and}
//! and     = term {"&&" term}
//! term    = "!" term | "(" or ")" | "has(" field ")" | operand [test]
//! test    = comparison operand | "in" list | "." method "(" string ")"
//! list    = "[" literal {"," literal} "]" | field
//! operand = field | literal
//! field   = name {"." name | "[" (string | index) "]"}
//! literal = string | number | "true" | "false" | "null" | "timestamp(" string ")"
//! ```

use super::field::Field;
use super::scalar::{Comparison, Scalar};
use super::{Condition, Filter, Operand, TextTest};
use millrace_limits::{Pattern, Syntax, WorkBudget};
use std::collections::BTreeMap;
use std::str::FromStr;

const MAX_SOURCE_BYTES: usize = 4096;
const MAX_DEPTH: usize = 32;
/// The limit on the time to compile all patterns of a filter, and on their memory.
const MAX_COMPILE_STEPS: usize = 2 << 20;
/// An error quotes this much of the filter on each side of the mistake.
const EXCERPT_CHARACTERS: usize = 45;

const COMPARISONS: [(&str, Comparison); 6] = [
    ("==", Comparison::Equal),
    ("!=", Comparison::NotEqual),
    ("<=", Comparison::LessOrEqual),
    (">=", Comparison::GreaterOrEqual),
    ("<", Comparison::Less),
    (">", Comparison::Greater),
];
const EXPECTED_TIME: &str = "expected a time such as \"2026-01-31T12:00:00Z\"";
const EXPECTED_OPERAND: &str =
    "expected key, value, headers, topic, partition, offset, timestamp, a number or quoted text";

/// A mistake in a filter. The message quotes the filter, with a caret below the mistake.
#[derive(Debug, thiserror::Error)]
#[error("column {column}: {problem}\n{excerpt}")]
pub struct FilterError {
    /// The position in characters, counted from 1.
    pub column: usize,
    problem: String,
    excerpt: String,
}

type Result<T> = std::result::Result<T, FilterError>;

impl FromStr for Filter {
    type Err = FilterError;

    fn from_str(source: &str) -> Result<Filter> {
        let mut parser = Parser {
            source,
            rest: source.trim_start(),
            compile_budget: WorkBudget::new(MAX_COMPILE_STEPS),
            optional_fields: BTreeMap::new(),
            reads_key: false,
            reads_value: false,
        };
        if source.len() > MAX_SOURCE_BYTES {
            let problem = format!("a filter can have at most {MAX_SOURCE_BYTES} bytes");
            return Err(parser.error(&problem));
        }

        let condition = parser.or(0)?;
        if !parser.rest.is_empty() {
            return Err(parser.error("expected &&, || or the end of the filter"));
        }
        Ok(Filter {
            condition,
            optional_fields: parser.optional_fields,
            reads_key: parser.reads_key,
            reads_value: parser.reads_value,
        })
    }
}

struct Parser<'a> {
    source: &'a str,
    /// The unread end of `source`, from the start of the next token.
    rest: &'a str,
    compile_budget: WorkBudget,
    optional_fields: BTreeMap<String, Field>,
    reads_key: bool,
    reads_value: bool,
}

impl<'a> Parser<'a> {
    fn or(&mut self, depth: usize) -> Result<Condition> {
        let mut alternatives = Vec::new();
        loop {
            let mut terms = vec![self.term(depth, false)?];
            while self.skip("&&") {
                terms.push(self.term(depth, false)?);
            }
            alternatives.push(Condition::And(terms));
            if !self.skip("||") {
                return Ok(Condition::Or(alternatives));
            }
        }
    }

    fn term(&mut self, depth: usize, is_negated: bool) -> Result<Condition> {
        if depth > MAX_DEPTH {
            return Err(self.error(&format!("a filter can nest at most {MAX_DEPTH} levels")));
        }
        if self.skip("!") {
            return Ok(Condition::Not(Box::new(self.term(depth + 1, true)?)));
        }

        let condition = if self.skip("(") {
            self.or(depth + 1)?
        } else if self.skip_call("has") {
            Condition::Has(self.field()?)
        } else {
            return self.test(is_negated);
        };
        self.require(")")?;
        Ok(condition)
    }

    fn test(&mut self, is_negated: bool) -> Result<Condition> {
        let start = self.rest;
        let left = self.operand()?;
        if self.skip(".") {
            return Ok(Condition::Text(left, self.method()?));
        }

        // A field of a key or a value can be a condition by itself.
        if let Operand::Field(Field::Key(path) | Field::Value(path)) = &left
            && !path.is_empty()
            && (self.rest.is_empty() || self.rest.starts_with(['&', '|', ')']))
        {
            let right = Operand::Literal(Scalar::Bool(true));
            return Ok(Condition::Compare(left, Comparison::Equal, right));
        }
        if is_negated {
            return Err(self.error_at(start, "expected a condition in parentheses after !"));
        }

        if self.peek_name() == "in" {
            self.skip("in");
            return self.list(left);
        }
        let comparison = self.comparison()?;
        let right_start = self.rest;
        let right = self.operand()?;
        match (&left, &right) {
            (Operand::Literal(_), Operand::Literal(_)) => {
                return Err(self.error_at(start, "expected a field, without quotes, on one side"));
            }
            (_, Operand::Literal(literal)) => self.check_type(&left, literal, right_start)?,
            (Operand::Literal(literal), _) => self.check_type(&right, literal, start)?,
            _ => {}
        }
        Ok(Condition::Compare(left, comparison, right))
    }

    fn comparison(&mut self) -> Result<Comparison> {
        for (symbol, comparison) in COMPARISONS {
            if self.skip(symbol) {
                return Ok(comparison);
            }
        }
        Err(self.error(if self.rest.starts_with('-') {
            "a name with punctuation needs brackets, as in headers[\"trace-id\"]"
        } else {
            "expected ==, !=, <, <=, >, >=, in, or a method such as .contains(\"text\")"
        }))
    }

    /// Rejects a literal that no record's field could be compared with.
    fn check_type(&self, field: &Operand, literal: &Scalar, at: &str) -> Result<()> {
        let (example, problem) = match field {
            Operand::Field(Field::Partition | Field::Offset) => {
                (Scalar::Integer(0), "expected a number")
            }
            Operand::Field(Field::Timestamp) => (Scalar::Time(0), EXPECTED_TIME),
            _ => return Ok(()),
        };
        match example.compare(literal) {
            Some(_) => Ok(()),
            None => Err(self.error_at(at, problem)),
        }
    }

    fn list(&mut self, left: Operand) -> Result<Condition> {
        if matches!(self.peek_name(), "key" | "value") {
            return Ok(Condition::InField(left, self.field()?));
        }
        if !self.skip("[") {
            return Err(self.error("expected a list such as [1, 2], or a field such as value.tags"));
        }

        let mut items = Vec::new();
        while items.is_empty() || self.skip(",") {
            let start = self.rest;
            let item = self
                .literal()?
                .ok_or_else(|| self.error("expected a number or quoted text"))?;
            self.check_type(&left, &item, start)?;
            items.push(item);
        }
        self.require("]")?;
        Ok(Condition::In(left, items))
    }

    fn method(&mut self) -> Result<TextTest> {
        let test = if self.skip_call("contains") {
            TextTest::Contains(self.string()?)
        } else if self.skip_call("startsWith") {
            TextTest::StartsWith(self.string()?)
        } else if self.skip_call("endsWith") {
            TextTest::EndsWith(self.string()?)
        } else if self.skip_call("matches") {
            let start = self.rest;
            let source = self.string()?;
            // This dialect matches any part of the text, as CEL does.
            let pattern = Pattern::with_budget(&source, Syntax::Ecma, &self.compile_budget)
                .map_err(|error| self.error_at(start, &format!("invalid pattern: {error}")))?;
            TextTest::Matches(pattern)
        } else {
            return Err(self.error("expected the method contains, startsWith, endsWith or matches"));
        };
        self.require(")")?;
        Ok(test)
    }

    fn operand(&mut self) -> Result<Operand> {
        Ok(match self.literal()? {
            Some(literal) => Operand::Literal(literal),
            None => Operand::Field(self.field()?),
        })
    }

    fn field(&mut self) -> Result<Field> {
        let start = self.rest;
        let name = self.name();
        self.reads_key |= name == "key";
        self.reads_value |= name == "value";

        let field = match name {
            "partition" | "offset" | "timestamp" if self.rest.starts_with('.') => {
                return Err(self.error(&format!("{name} has no fields or methods; compare it")));
            }
            "topic" => Field::Topic,
            "partition" => Field::Partition,
            "offset" => Field::Offset,
            "timestamp" => Field::Timestamp,
            "key" => Field::Key(self.path()?),
            "value" => Field::Value(self.path()?),
            "headers" => {
                let problem = "expected one header, as in headers.source or headers[\"app.id\"]";
                let [header] = <[String; 1]>::try_from(self.path()?)
                    .map_err(|_| self.error_at(start, problem))?;
                Field::Header(header)
            }
            _ => return Err(self.error_at(start, EXPECTED_OPERAND)),
        };

        if field.is_optional() {
            let text = start[..start.len() - self.rest.len()].trim_end();
            self.optional_fields.insert(text.to_owned(), field.clone());
        }
        Ok(field)
    }

    /// Reads member names and indexes, and stops before the call of a method.
    fn path(&mut self) -> Result<Vec<String>> {
        let mut path = Vec::new();
        loop {
            let start = self.rest;
            if self.skip("[") {
                let is_index = self.peek_name().parse::<usize>().is_ok();
                path.push(if is_index {
                    self.name().to_owned()
                } else {
                    self.string()?
                });
                self.require("]")?;
            } else if self.skip(".") {
                let name = self.name();
                if name.is_empty() {
                    return Err(self.error("expected the name of a field"));
                }
                if self.rest.starts_with('(') {
                    self.rest = start;
                    return Ok(path);
                }
                path.push(name.to_owned());
            } else {
                return Ok(path);
            }
        }
    }

    /// Returns `None`, and reads nothing, unless a literal follows.
    fn literal(&mut self) -> Result<Option<Scalar<'static>>> {
        let start = self.rest;
        if start.trim_prefix('r').starts_with(['"', '\'']) {
            return Ok(Some(Scalar::Text(self.string()?.into())));
        }
        if self.skip_call("timestamp") {
            let argument = self.rest;
            let time = Scalar::time(&self.string()?)
                .ok_or_else(|| self.error_at(argument, EXPECTED_TIME))?;
            self.require(")")?;
            return Ok(Some(time));
        }

        if start.starts_with(|first: char| first.is_ascii_digit() || first == '-') {
            let token = prefix(start, |next| next.is_alphanumeric() || "+-.".contains(next));
            let number = Scalar::number(token)
                .ok_or_else(|| self.error("invalid number; text and times need quotes"))?;
            self.skip(token);
            return Ok(Some(number));
        }
        if matches!(self.peek_name(), "true" | "false" | "null") {
            return Ok(Some(self.name().parse().map_or(Scalar::Null, Scalar::Bool)));
        }
        Ok(None)
    }

    /// Reads text in single or double quotes. After the prefix `r`, a backslash is literal.
    fn string(&mut self) -> Result<String> {
        let start = self.rest;
        let raw = start.strip_prefix('r');
        let mut characters = raw.unwrap_or(start).chars();
        let Some(quote @ ('"' | '\'')) = characters.next() else {
            return Err(self.error("expected quoted text"));
        };

        let mut text = String::new();
        loop {
            let at = characters.as_str();
            match characters.next() {
                None => return Err(self.error("the text has no closing quote")),
                Some(character) if character == quote => break,
                Some('\\') if raw.is_none() => text.push(match characters.next() {
                    Some('n') => '\n',
                    Some('r') => '\r',
                    Some('t') => '\t',
                    Some(escaped @ ('\\' | '"' | '\'')) => escaped,
                    _ => {
                        let problem = "unknown escape; double the backslash, or write r\"...\"";
                        return Err(self.error_at(at, problem));
                    }
                }),
                Some(character) => text.push(character),
            }
        }
        self.rest = characters.as_str().trim_start();
        Ok(text)
    }

    fn peek_name(&self) -> &'a str {
        prefix(self.rest, |next| next.is_alphanumeric() || next == '_')
    }

    fn name(&mut self) -> &'a str {
        let name = self.peek_name();
        self.skip(name);
        name
    }

    fn skip(&mut self, token: &str) -> bool {
        let rest = self.rest.strip_prefix(token);
        self.rest = rest.map_or(self.rest, str::trim_start);
        rest.is_some()
    }

    /// Skips a function's name and its opening parenthesis, if both follow.
    fn skip_call(&mut self, function: &str) -> bool {
        let start = self.rest;
        let is_call = self.skip(function) && self.skip("(");
        if !is_call {
            self.rest = start;
        }
        is_call
    }

    fn require(&mut self, token: &str) -> Result<()> {
        if self.skip(token) {
            Ok(())
        } else {
            Err(self.error(&format!("expected {token}")))
        }
    }

    fn error(&self, problem: &str) -> FilterError {
        self.error_at(self.rest, problem)
    }

    /// `at` is the end of the source, from the mistake onward.
    fn error_at(&self, at: &str, problem: &str) -> FilterError {
        let position = self.source.chars().count() - at.chars().count();
        let indent = position.min(EXCERPT_CHARACTERS);
        let line: String = self
            .source
            .chars()
            .skip(position - indent)
            .take(indent + EXCERPT_CHARACTERS)
            .map(|character| {
                if character.is_control() {
                    ' '
                } else {
                    character
                }
            })
            .collect();
        FilterError {
            column: position + 1,
            problem: problem.to_owned(),
            excerpt: format!("  {line}\n  {}^", " ".repeat(indent)),
        }
    }
}

/// Returns the longest start of `text` whose characters are all accepted.
fn prefix(text: &str, accepts: fn(char) -> bool) -> &str {
    &text[..text.len() - text.trim_start_matches(accepts).len()]
}
