//! `ssl.principal.mapping.rules` (KIP-371), which shorten a certificate's subject to a user name.
//!
//! The value is a comma-separated list of `DEFAULT` and `RULE:pattern/replacement/[L|U]`. The first
//! rule whose pattern matches the whole subject applies. For example, `RULE:^CN=(.*?),OU=.*$/$1/L`
//! maps `CN=Alice,OU=Sales` to `alice`. Patterns and replacements follow Java's syntax.

use regex::{Captures, Regex, RegexBuilder};

const SYNTAX: &str = "expected DEFAULT or RULE:pattern/replacement/, optionally followed by L or U";

/// The parsed rules. The default is the single rule `DEFAULT`, which keeps the subject.
#[derive(Clone, Debug)]
pub struct PrincipalMappingRules {
    text: String,
    /// `None` is `DEFAULT`.
    rules: Vec<Option<Rule>>,
}

#[derive(Clone, Debug)]
struct Rule {
    substitution: Substitution,
    convert_case: fn(&str) -> String,
}

/// A pattern and its replacement in Java's syntax. Kerberos's principal rules also use them.
#[derive(Clone, Debug)]
pub struct Substitution {
    whole: Regex,
    pattern: Regex,
    replacement: Vec<ReplacementPart>,
}

#[derive(Clone, Debug)]
enum ReplacementPart {
    Literal(char),
    Group(usize),
}

impl Default for PrincipalMappingRules {
    fn default() -> Self {
        PrincipalMappingRules {
            text: "DEFAULT".to_owned(),
            rules: vec![None],
        }
    }
}

impl PartialEq for PrincipalMappingRules {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for PrincipalMappingRules {}

impl PrincipalMappingRules {
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut rules = Vec::new();
        let mut rest = text;
        loop {
            rest = rest.trim_start_matches(|c: char| c == ',' || c.is_whitespace());
            if rest.is_empty() {
                let text = text.trim().to_owned();
                return Ok(PrincipalMappingRules { text, rules });
            }
            let (rule, after) = next_rule(rest)
                .map_err(|problem| format!("rule {} is invalid: {problem}", rules.len() + 1))?;
            rules.push(rule);
            rest = after;
        }
    }

    /// Returns the user name for `subject`, or `None` if no rule matches.
    pub fn apply(&self, subject: &str) -> Option<String> {
        self.rules.iter().find_map(|rule| match rule {
            None => Some(subject.to_owned()),
            Some(rule) => rule.apply(subject),
        })
    }
}

impl Rule {
    fn apply(&self, subject: &str) -> Option<String> {
        if !self.substitution.matches_whole(subject) {
            return None;
        }
        let name = self.substitution.replace(subject, usize::MAX);
        Some((self.convert_case)(&name))
    }
}

impl Substitution {
    pub fn new(pattern: &str, replacement: &str) -> Result<Substitution, String> {
        let source = translate_pattern(pattern)?;
        // In Java, `.` matches neither `\n` nor `\r`.
        let compile = |source: &str| {
            let regex = RegexBuilder::new(source).crlf(true).build();
            regex.map_err(|error| {
                let error = error.to_string();
                let reason = error.lines().last().unwrap_or_default();
                format!(
                    "pattern {pattern}: {}",
                    reason.trim_start_matches("error: ")
                )
            })
        };

        let pattern = compile(&source)?;
        Ok(Substitution {
            whole: compile(&format!(r"\A(?:{source})\z"))?,
            replacement: parse_replacement(replacement, &pattern)?,
            pattern,
        })
    }

    pub fn matches_whole(&self, subject: &str) -> bool {
        self.whole.is_match(subject)
    }

    /// Replaces up to `limit` matches. Like Java's `replaceAll`, this can find shorter matches than
    /// the whole subject, and an empty match directly after another match.
    pub fn replace(&self, subject: &str, mut limit: usize) -> String {
        let mut name = String::new();
        let mut copied = 0;
        let mut from = 0;
        while limit > 0
            && from <= subject.len()
            && let Some(captures) = self.pattern.captures_at(subject, from)
        {
            limit -= 1;
            let found = captures.get_match();
            name.push_str(&subject[copied..found.start()]);
            self.expand(&captures, &mut name);
            (copied, from) = (found.end(), found.end());
            if found.is_empty() {
                from += subject[from..].chars().next().map_or(1, char::len_utf8);
            }
        }
        name.push_str(&subject[copied..]);
        name
    }

    fn expand(&self, captures: &Captures<'_>, name: &mut String) {
        for part in &self.replacement {
            match part {
                ReplacementPart::Literal(character) => name.push(*character),
                ReplacementPart::Group(index) => {
                    name.push_str(captures.get(*index).map_or("", |group| group.as_str()));
                }
            }
        }
    }
}

/// Parses the rule at the start of `text`, and returns it with the remaining text.
fn next_rule(text: &str) -> Result<(Option<Rule>, &str), String> {
    let (first, rest) = text.split_once(',').unwrap_or((text, ""));
    if first.trim_end() == "DEFAULT" {
        return Ok((None, rest));
    }
    let text = text.strip_prefix("RULE:").ok_or(SYNTAX)?;
    let (pattern, text) = split_at_slash(text).ok_or(SYNTAX)?;
    let (replacement, text) = split_at_slash(text).ok_or(SYNTAX)?;
    let (flag, rest) = text.split_once(',').unwrap_or((text, ""));
    let convert_case = match flag.trim_end() {
        "" => str::to_owned,
        "L" => str::to_lowercase,
        "U" => str::to_uppercase,
        _ => return Err(SYNTAX.to_owned()),
    };
    let rule = Rule {
        substitution: Substitution::new(pattern, replacement)?,
        convert_case,
    };
    Ok((Some(rule), rest))
}

/// Splits at the first `/` that no backslash escapes.
fn split_at_slash(text: &str) -> Option<(&str, &str)> {
    let mut characters = text.char_indices();
    loop {
        match characters.next()? {
            (index, '/') => return Some((&text[..index], &text[index + 1..])),
            (_, '\\') => _ = characters.next(),
            _ => {}
        }
    }
}

/// Rewrites the constructs that the `regex` crate would read differently than Java does.
fn translate_pattern(pattern: &str) -> Result<String, String> {
    let mut source = String::new();
    let mut characters = pattern.chars();
    let mut class_depth = 0usize;
    while let Some(character) = characters.next() {
        match character {
            '[' => class_depth += 1,
            ']' => class_depth = class_depth.saturating_sub(1),
            '*' | '+' | '?' if class_depth == 0 && characters.as_str().starts_with('+') => {
                return Err(format!(
                    "pattern {pattern}: possessive quantifiers are not supported"
                ));
            }
            _ => {}
        }
        if character != '\\' {
            source.push(character);
            continue;
        }
        match characters.next().ok_or(SYNTAX)? {
            // Java's predefined classes match only ASCII.
            'd' => source.push_str("[[:digit:]]"),
            'D' => source.push_str("[[:^digit:]]"),
            's' => source.push_str("[[:space:]]"),
            'S' => source.push_str("[[:^space:]]"),
            'w' => source.push_str("[[:word:]]"),
            'W' => source.push_str("[[:^word:]]"),
            'Q' => {
                let rest = characters.as_str();
                let (quoted, rest) = rest.split_once(r"\E").unwrap_or((rest, ""));
                source.push_str(&regex::escape(quoted));
                characters = rest.chars();
            }
            other if other.is_ascii_alphanumeric() => source.extend(['\\', other]),
            other => source.push_str(&regex::escape(&other.to_string())),
        }
    }
    Ok(source)
}

fn parse_replacement(text: &str, pattern: &Regex) -> Result<Vec<ReplacementPart>, String> {
    let mut parts = Vec::new();
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        parts.push(match character {
            '\\' => ReplacementPart::Literal(characters.next().ok_or(SYNTAX)?),
            '$' => {
                let (part, rest) =
                    parse_reference(characters.as_str(), pattern).ok_or_else(|| {
                        format!(
                            r"replacement {text}: $ must refer to a group; write \$ for a literal"
                        )
                    })?;
                characters = rest.chars();
                part
            }
            other => ReplacementPart::Literal(other),
        });
    }
    Ok(parts)
}

/// Parses the text after a `$`. A reference takes as many digits as still name a group. As in
/// Kafka, a number that names no group stays in the result as text.
fn parse_reference<'a>(text: &'a str, pattern: &Regex) -> Option<(ReplacementPart, &'a str)> {
    if let Some(text) = text.strip_prefix('{') {
        let (name, rest) = text.split_once('}')?;
        let index = pattern.capture_names().position(|n| n == Some(name))?;
        return Some((ReplacementPart::Group(index), rest));
    }
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let group = (1..=digits).rev().find_map(|length| {
        let index: usize = text[..length].parse().ok()?;
        (index < pattern.captures_len()).then(|| (ReplacementPart::Group(index), &text[length..]))
    });
    group.or((digits > 0).then_some((ReplacementPart::Literal('$'), text)))
}
