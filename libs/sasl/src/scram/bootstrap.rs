//! The SCRAM credentials that `kafka-storage.sh format --add-scram` leaves in the metadata log
//! directory, for the controller to import when it creates the cluster.
//!
//! The file is JSON with a `version` and a list of `users`. It holds no passwords, but its keys
//! allow offline guessing, so only its owner can read it.

use super::{ScramCredential, ScramMechanism};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

pub const FILE: &str = "bootstrap-scram.json";
const VERSION: u64 = 1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialUser {
    pub name: String,
    pub mechanism: ScramMechanism,
    pub credential: ScramCredential,
}

/// Replaces the file atomically and durably.
pub fn write(dir: &Path, users: &[InitialUser]) -> io::Result<()> {
    let users: Vec<Value> = users.iter().map(encode_user).collect();
    let text = format!("{:#}\n", json!({ "version": VERSION, "users": users }));
    let staged = dir.join(format!("{FILE}.tmp"));
    // The mode applies only to a new file, so a leftover from a crash is not reused.
    match fs::remove_file(&staged) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut options = File::options();
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&staged)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(&staged, dir.join(FILE))?;
    File::open(dir)?.sync_all()
}

/// Returns an empty list if there is no file.
pub fn read(dir: &Path) -> io::Result<Vec<InitialUser>> {
    let path = dir.join(FILE);
    let bytes = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        result => result?,
    };
    decode(&bytes).ok_or_else(|| {
        let path = path.display();
        let message = format!("{path} is not a version {VERSION} file of SCRAM credentials");
        io::Error::new(io::ErrorKind::InvalidData, message)
    })
}

fn encode_user(user: &InitialUser) -> Value {
    json!({
        "name": user.name,
        "mechanism": user.mechanism.name(),
        "iterations": user.credential.iterations,
        "salt": BASE64.encode(&user.credential.salt),
        "stored_key": BASE64.encode(&user.credential.stored_key),
        "server_key": BASE64.encode(&user.credential.server_key),
    })
}

fn decode(bytes: &[u8]) -> Option<Vec<InitialUser>> {
    let document: Value = serde_json::from_slice(bytes).ok()?;
    if document["version"] != VERSION {
        return None;
    }
    document["users"]
        .as_array()?
        .iter()
        .map(decode_user)
        .collect()
}

fn decode_user(user: &Value) -> Option<InitialUser> {
    let mechanism = ScramMechanism::from_name(user["mechanism"].as_str()?)?;
    let binary = |name: &str| BASE64.decode(user[name].as_str()?).ok();
    let key = |name| binary(name).filter(|key| key.len() == mechanism.hash_len());
    Some(InitialUser {
        name: user["name"].as_str()?.to_owned(),
        mechanism,
        credential: ScramCredential {
            salt: binary("salt")?,
            stored_key: key("stored_key")?,
            server_key: key("server_key")?,
            iterations: user["iterations"].as_u64()?.try_into().ok()?,
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn users_round_trip_through_a_private_file() {
        let dir = tempfile::tempdir().expect("temporary directory");
        assert_eq!(read(dir.path()).expect("no file is no error"), []);
        let users = ScramMechanism::ALL.map(|mechanism| InitialUser {
            name: "a \"b\"\n".to_owned(),
            mechanism,
            credential: ScramCredential::from_password(mechanism, "secret", 4096),
        });
        write(dir.path(), &users).expect("write");
        assert_eq!(read(dir.path()).expect("read"), users);
        let metadata = fs::metadata(dir.path().join(FILE)).expect("metadata");
        assert_eq!(metadata.permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn newer_and_corrupt_files_are_errors() {
        let dir = tempfile::tempdir().expect("temporary directory");
        for text in [
            r#"{"version":2,"users":[]}"#,
            r#"{"version":1,"users":[{}]}"#,
            "[1",
        ] {
            fs::write(dir.path().join(FILE), text).expect("write");
            let error = read(dir.path()).expect_err(text);
            assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        }
    }
}
