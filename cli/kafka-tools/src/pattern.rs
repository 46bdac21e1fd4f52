//! Topic patterns as Kafka's tools accept them: regular expressions in which a comma separates
//! alternatives.

use crate::failure::Failure;
use regex::Regex;
use std::str::FromStr;

/// A pattern that must match the whole topic name.
#[derive(Clone, Debug)]
pub struct TopicPattern(Regex);

impl TopicPattern {
    pub fn parse(text: &str) -> Result<TopicPattern, Failure> {
        let trimmed = text.trim().replace(',', "|").replace(' ', "");
        let unquoted = trimmed.trim_matches(|c| c == '"' || c == '\'');
        let anchored = format!("^(?:{unquoted})$");
        let regex = Regex::new(&anchored).map_err(|_| {
            Failure::on_stderr(format!(
                "invalid topic pattern '{unquoted}': not a regular expression"
            ))
        })?;
        Ok(TopicPattern(regex))
    }

    pub fn matches(&self, topic: &str) -> bool {
        self.0.is_match(topic)
    }
}

impl FromStr for TopicPattern {
    type Err = String;

    fn from_str(text: &str) -> Result<TopicPattern, String> {
        TopicPattern::parse(text).map_err(|failure| failure.stderr)
    }
}

/// Recognizes Kafka's internal topics by name, for brokers that do not flag them in metadata.
pub fn is_internal(topic: &str) -> bool {
    matches!(
        topic,
        "__consumer_offsets" | "__transaction_state" | "__share_group_state"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_name_must_match_an_alternative() {
        let check = |pattern: &str, topic: &str, expected: bool| {
            let parsed = TopicPattern::parse(pattern).expect("a pattern");
            assert_eq!(parsed.matches(topic), expected, "{pattern} on {topic}");
        };
        check("a", "a", true);
        check("a", "ab", false);
        check("a, b", "b", true);
        check("'t.*'", "topic", true);
        check("a|b", "ab", false);
        assert!(TopicPattern::parse("(").is_err());
    }
}
