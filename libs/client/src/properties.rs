//! Client settings as Kafka's tools accept them, from files and command-line options, with typed
//! accessors.
//!
//! Files have Java's `.properties` format. Values stay text until a configuration reads them, so
//! one set of properties can serve the client, a producer and a consumer.

use crate::Error;
use crate::wire::properties as format;
use std::fmt;
use std::fs::File;
use std::path::Path;
use std::str::FromStr;

/// An ordered list of settings. If a name appears twice, the last value wins.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Properties(format::Properties);

/// Omits the values, which may be secrets.
impl fmt::Debug for Properties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set()
            .entries(self.iter().map(|(name, _)| name))
            .finish()
    }
}

impl Properties {
    pub fn parse(text: &str) -> Properties {
        Properties(format::Properties::parse_lossy(text))
    }

    pub fn read(path: &Path) -> Result<Properties, Error> {
        let read_error =
            |reason: String| Error::Invalid(format!("cannot read {}: {reason}", path.display()));
        let bytes = File::open(path)
            .and_then(format::read_bounded)
            .map_err(|error| read_error(error.to_string()))?;
        match format::Properties::parse_bytes_lossy(&bytes) {
            Ok(properties) => Ok(Properties(properties)),
            Err(error) => Err(read_error(error.to_string())),
        }
    }

    pub fn set(&mut self, name: impl Into<String>, value: impl Into<String>) {
        self.0.set(name, value);
    }

    /// Sets a property from a `name=value` option. A missing `=` is an error, but the value may be
    /// empty.
    pub fn set_pair(&mut self, pair: &str) -> Result<(), Error> {
        let Some((name, value)) = pair.split_once('=') else {
            return Err(Error::Invalid(format!(
                "invalid setting \"{pair}\": expected name=value"
            )));
        };
        self.set(name.trim(), value);
        Ok(())
    }

    pub fn extend(&mut self, other: Properties) {
        for (name, value) in other.iter() {
            self.set(name, value);
        }
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name)
    }

    pub fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Error> {
        let Some(text) = self.get(name) else {
            return Ok(None);
        };
        match text.trim().parse() {
            Ok(number) => Ok(Some(number)),
            Err(_) => Err(Error::Invalid(format!(
                "{name}={text}: expected a number within the setting's range"
            ))),
        }
    }

    pub fn boolean(&self, name: &str) -> Result<Option<bool>, Error> {
        match self.get(name).map(|text| text.trim().to_ascii_lowercase()) {
            None => Ok(None),
            Some(text) if text == "true" => Ok(Some(true)),
            Some(text) if text == "false" => Ok(Some(false)),
            Some(text) => Err(Error::Invalid(format!(
                "{name}={text}: expected true or false"
            ))),
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0
            .iter()
            .map(|entry| (entry.name.as_str(), entry.value.as_str()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_with_invalid_escape_is_still_parsed() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), b"a=1\n\\u12=x\nb=\xe9\n").expect("written");
        let properties = Properties::read(file.path()).expect("the file is parsed");
        assert_eq!(properties.get("a"), Some("1"));
        assert_eq!(properties.get("b"), Some("\u{e9}"));
    }

    #[test]
    fn invalid_numbers_and_booleans_have_descriptive_errors() {
        let properties = Properties::parse("n=12x\nb=yes\n");
        let number = properties.number::<i32>("n").expect_err("not a number");
        assert_eq!(
            number.to_string(),
            "n=12x: expected a number within the setting's range"
        );
        let boolean = properties.boolean("b").expect_err("not a boolean");
        assert_eq!(boolean.to_string(), "b=yes: expected true or false");
        assert_eq!(properties.number::<i32>("absent").expect("absent"), None);
    }
}
