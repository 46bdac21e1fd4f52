//! Topic name validation, with the same rules as Kafka.

pub const MAX_LENGTH: usize = 249;

/// An invalid topic name. All variants map to `INVALID_TOPIC_EXCEPTION`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("Invalid topic name: it must not be empty")]
    Empty,
    #[error("Invalid topic name '{name}': '.' and '..' are reserved")]
    Dots { name: String },
    #[error("Invalid topic name '{name}': it may have at most {MAX_LENGTH} characters")]
    TooLong { name: String },
    #[error("Invalid topic name '{name}': use only ASCII letters, digits, '.', '_' and '-'")]
    Character { name: String },
}

pub fn check(name: &str) -> Result<(), Error> {
    let owned = || name.to_owned();
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if name.is_empty() {
        Err(Error::Empty)
    } else if name == "." || name == ".." {
        Err(Error::Dots { name: owned() })
    } else if name.encode_utf16().count() > MAX_LENGTH {
        // Java measures length in UTF-16 code units.
        Err(Error::TooLong { name: owned() })
    } else if !name.bytes().all(is_legal) {
        Err(Error::Character { name: owned() })
    } else {
        Ok(())
    }
}

/// Returns a key that is equal for colliding names. Names that differ only in `.` and `_` map to
/// the same metric in Kafka, so they may not coexist.
pub fn collision_key(name: &str) -> String {
    name.replace('.', "_")
}
