//! `meta.properties` records which cluster and broker a log directory belongs to, in Kafka's format
//! (version 1).
//!
//! Kafka stores the initial voters and feature levels in the metadata log. Millrace instead adds
//! properties that Kafka ignores: `millrace.metadata.replica`, `millrace.initial.controllers` and
//! `millrace.initial.features`. They take effect only in the first of `log.dirs`, which holds the
//! metadata.
//!
//! `millrace.format.version` numbers the format of everything in the directory. Every program reads
//! this file before it writes there, so a directory of another format is left untouched.

use crate::dynamic_voter::{self, DynamicVoter};
use crate::properties::{Properties, read_bounded};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::Path;

pub const FILE: &str = "meta.properties";

const VERSION: &str = "1";
const FORMAT: &str = "millrace.format.version";
const FORMAT_VERSION: &str = "2";
const REPLICA: &str = "millrace.metadata.replica";
const CONTROLLERS: &str = "millrace.initial.controllers";
const FEATURES: &str = "millrace.initial.features";
const NO_CONTROLLERS: &str = "none";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetaProperties {
    pub cluster_id: String,
    pub node_id: i32,
    pub directory_id: String,
    /// The raft peer id of the metadata replica in this directory. Each format generates a new id,
    /// so that an empty volume never votes in place of the volume it replaced.
    pub metadata_replica: u64,
    /// The controllers passed to `format`. An empty list means `--no-initial-controllers`, and
    /// `None` means that no such option was given.
    pub initial_controllers: Option<Vec<DynamicVoter>>,
    /// The feature levels passed to `format`. They only apply to a new cluster.
    pub initial_features: BTreeMap<String, i16>,
}

/// Generates a random 63-bit metadata replica id. It is never 0, which raft reserves.
pub fn random_replica_id() -> u64 {
    loop {
        // A version 4 UUID has some fixed bits, but its first six and last seven bytes are random.
        let [a, b, c, d, e, f, .., x, y] = crate::uuid::random().into_bytes();
        let id = u64::from_be_bytes([a, b, c, d, e, f, x, y]) >> 1;
        if id != 0 {
            return id;
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{path}: {error}")]
    Io { path: String, error: io::Error },
    #[error("{path}: {reason}")]
    Malformed { path: String, reason: String },
}

impl MetaProperties {
    /// Reads the file in `directory`. Returns `None` if the file or the directory does not exist.
    pub fn read(directory: &Path) -> Result<Option<MetaProperties>, Error> {
        let path = directory.join(FILE);
        let path_text = path.display().to_string();
        let bytes = match File::open(&path).and_then(read_bounded) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => {
                return Err(Error::Io {
                    path: path_text,
                    error,
                });
            }
        };
        let meta = Properties::parse_bytes(&bytes)
            .map_err(|error| error.to_string())
            .and_then(|properties| MetaProperties::parse(&properties));
        let malformed = |reason| Error::Malformed {
            path: path_text,
            reason,
        };
        meta.map(Some).map_err(malformed)
    }

    /// Parses the properties, or returns the reason why they are invalid.
    fn parse(properties: &Properties) -> Result<MetaProperties, String> {
        let get = |name: &str| {
            let value = properties.get(name).map(str::trim);
            value.filter(|value| !value.is_empty())
        };
        let require = |name: &str| get(name).ok_or_else(|| format!("{name} is missing"));
        let version = require("version")?;
        if version != VERSION {
            return Err(format!(
                "version is {version}, but this release supports only version {VERSION}"
            ));
        }
        if get(FORMAT) != Some(FORMAT_VERSION) {
            return Err(format!(
                "{FORMAT} is {}, but this release reads only format {FORMAT_VERSION}. The \
                 directory was written by Apache Kafka or by an incompatible version of Millrace, \
                 and has not been changed: use the program that wrote it, or an empty directory",
                get(FORMAT).unwrap_or("missing")
            ));
        }
        let node_id = require("node.id")?;
        Ok(MetaProperties {
            cluster_id: require("cluster.id")?.to_owned(),
            node_id: node_id
                .parse()
                .map_err(|_| format!("node.id is {node_id}, which is not an integer"))?,
            directory_id: require("directory.id")?.to_owned(),
            metadata_replica: parse_replica_id(require(REPLICA)?)?,
            initial_controllers: get(CONTROLLERS).map(parse_controllers).transpose()?,
            initial_features: get(FEATURES).map_or(Ok(BTreeMap::new()), parse_features)?,
        })
    }

    pub fn entries(&self) -> BTreeMap<String, String> {
        let controllers = self
            .initial_controllers
            .as_ref()
            .map(|voters| match &voters[..] {
                [] => NO_CONTROLLERS.to_owned(),
                voters => dynamic_voter::list_to_text(voters),
            });
        let levels: Vec<String> = self
            .initial_features
            .iter()
            .map(|(name, level)| format!("{name}={level}"))
            .collect();
        let features = (!levels.is_empty()).then(|| levels.join(","));
        let optional = [(CONTROLLERS, controllers), (FEATURES, features)];
        let optional = optional
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)));
        let entries = [
            ("cluster.id", self.cluster_id.clone()),
            ("directory.id", self.directory_id.clone()),
            ("node.id", self.node_id.to_string()),
            ("version", VERSION.to_owned()),
            (FORMAT, FORMAT_VERSION.to_owned()),
            (REPLICA, self.metadata_replica.to_string()),
        ];
        let entries = entries.into_iter().chain(optional);
        entries
            .map(|(name, value)| (name.to_owned(), value))
            .collect()
    }

    /// Writes the file atomically, even across a crash: writes a temporary file, syncs it, and
    /// renames it.
    pub fn write(&self, directory: &Path) -> Result<(), Error> {
        let path = directory.join(FILE);
        let text = Properties::from_iter(self.entries()).to_text();
        let save = || {
            fs::create_dir_all(directory)?;
            let temporary = directory.join("meta.properties.tmp");
            let mut file = File::create(&temporary)?;
            file.write_all(b"#\n")?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(&temporary, &path)?;
            File::open(directory)?.sync_all()
        };
        save().map_err(|error| Error::Io {
            path: path.display().to_string(),
            error,
        })
    }
}

fn parse_replica_id(text: &str) -> Result<u64, String> {
    let number = text
        .parse()
        .ok()
        .filter(|number| (1..=i64::MAX as u64).contains(number));
    number.ok_or_else(|| {
        format!(
            "{REPLICA} is {text}, which is not an integer from 1 to {}",
            i64::MAX
        )
    })
}

fn parse_features(text: &str) -> Result<BTreeMap<String, i16>, String> {
    let levels: Result<_, _> = text.split(',').map(crate::features::parse_level).collect();
    levels.map_err(|reason| format!("{FEATURES} is {text}: {reason}"))
}

fn parse_controllers(text: &str) -> Result<Vec<DynamicVoter>, String> {
    if text == NO_CONTROLLERS {
        return Ok(Vec::new());
    }
    dynamic_voter::parse_list(text).map_err(|error| {
        format!(
            "{CONTROLLERS} is {text}: {error} Expected {NO_CONTROLLERS} or \
             id@host:port:directory-id,..."
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn meta_properties_round_trip() {
        let root = tempfile::tempdir().expect("a directory");
        let directory = root.path().join("new");
        let mut meta = MetaProperties {
            cluster_id: "4L6g3nShT-eMCtK--X86sw".to_owned(),
            node_id: 7,
            directory_id: "N5oIhbO8M9E8XquQBgqrAQ".to_owned(),
            metadata_replica: random_replica_id(),
            initial_controllers: None,
            initial_features: [("a.version".to_owned(), 0), ("b.version".to_owned(), 2)].into(),
        };
        assert_eq!(MetaProperties::read(&directory).expect("none"), None);
        meta.write(&directory).expect("written");
        for controllers in [
            "none",
            "7@a:9093:N5oIhbO8M9E8XquQBgqrAQ,8@[::1]:9094:P5oIhbO8M9E8XquQBgqrAQ",
        ] {
            let read = MetaProperties::read(&directory).expect("the file is valid");
            assert_eq!(read.as_ref(), Some(&meta));
            let controllers = super::parse_controllers(controllers).expect("a list");
            meta.initial_controllers = Some(controllers);
            meta.write(&directory).expect("written again");
        }
        let read = MetaProperties::read(&directory).expect("the file is valid");
        assert_eq!(read, Some(meta));
        assert_eq!(fs::read_dir(&directory).expect("listed").count(), 1);
    }

    const REQUIRED: &str = "directory.id=d\nmillrace.metadata.replica=5\n";

    #[test]
    fn only_the_current_format_is_accepted() {
        let root = tempfile::tempdir().expect("a directory");
        let read = |more: &str| {
            let text = format!("{REQUIRED}version=1\nnode.id=3\ncluster.id=x\n{more}");
            fs::write(root.path().join(FILE), text).expect("written");
            MetaProperties::read(root.path()).map_err(|error| error.to_string())
        };
        read("millrace.format.version=2\nof.a.later.release=1").expect("accepted");
        for (line, found) in [
            ("", "missing"),
            ("millrace.format.version=1", "1"),
            ("millrace.format.version=3", "3"),
        ] {
            let error = read(line).expect_err("rejected");
            assert!(error.contains(&format!("{FORMAT} is {found},")), "{error}");
        }
    }

    #[test]
    fn replica_ids_are_unique_and_random() {
        let ids: std::collections::BTreeSet<u64> = (0..1000).map(|_| random_replica_id()).collect();
        assert_eq!(ids.len(), 1000);
        assert!(
            ids.iter()
                .all(|&drawn| drawn > 1 && drawn <= i64::MAX as u64)
        );
        // Each of the 63 bits takes both values.
        let (ones, zeros) = ids.iter().fold((0, 0), |(ones, zeros), drawn| {
            (ones | drawn, zeros | !drawn)
        });
        assert_eq!(
            (ones, zeros & i64::MAX as u64),
            (i64::MAX as u64, i64::MAX as u64)
        );
    }

    #[test]
    fn malformed_file_is_rejected() {
        let root = tempfile::tempdir().expect("a directory");
        let check = |text: &str, reason: &str| {
            let text = format!("{FORMAT}={FORMAT_VERSION}\n{REQUIRED}{text}");
            fs::write(root.path().join(FILE), text).expect("written");
            let error = MetaProperties::read(root.path()).expect_err("rejected");
            let path = root.path().join(FILE);
            assert_eq!(error.to_string(), format!("{}: {reason}", path.display()));
        };
        check("version=1\nnode.id=3\n", "cluster.id is missing");
        check(
            "version=7\nnode.id=3\ncluster.id=x\n",
            "version is 7, but this release supports only version 1",
        );
        check(
            "version=1\nnode.id=three\ncluster.id=x\n",
            "node.id is three, which is not an integer",
        );
        check(
            "version=1\nnode.id=3\ncluster.id=x\nmillrace.metadata.replica=0\n",
            "millrace.metadata.replica is 0, which is not an integer from 1 to 9223372036854775807",
        );
        check(
            "version=1\nnode.id=3\ncluster.id=x\nmillrace.initial.controllers=1@h:9093\n",
            "millrace.initial.controllers is 1@h:9093: The port must be followed by :directory-id. \
             Expected none or id@host:port:directory-id,...",
        );
        check(
            "version=1\\u\n",
            "line 4: \\u must be followed by four hexadecimal digits, as in \\u00e9",
        );
    }
}
