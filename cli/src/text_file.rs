//! Files that a tool reads whole.

use std::fs::File;
use std::io::{self, Read};

/// Counted while it is read: a pipe does not tell its length.
pub fn read(path: &str, max_bytes: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    let count = File::open(path)?
        .take(max_bytes + 1)
        .read_to_end(&mut bytes)?;
    if count as u64 > max_bytes {
        return Err(io::Error::other(format!(
            "it has more than {max_bytes} bytes"
        )));
    }
    String::from_utf8(bytes).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_file_without_an_end_is_refused() {
        let error = super::read("/dev/zero", 10).expect_err("it is too long");
        assert_eq!(error.to_string(), "it has more than 10 bytes");
    }
}
