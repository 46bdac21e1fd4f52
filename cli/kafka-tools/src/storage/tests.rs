//! Tests of the output of `kafka-storage` and the files it writes.

use super::*;
use crate::args::tests::summary;
use expect_test::{Expect, expect};

struct Node {
    dir: tempfile::TempDir,
}

impl Node {
    fn new(settings: &str) -> Node {
        let dir = tempfile::tempdir().expect("a directory");
        let dirs = format!("log.dirs={0}/a,{0}/b\n", dir.path().display());
        std::fs::write(dir.path().join("server.properties"), dirs + settings).expect("written");
        Node { dir }
    }

    /// Runs the tool and compares its output, with paths and random IDs masked. A line that starts
    /// with `-t` runs `format`; any other runs `info`.
    #[track_caller]
    fn check(&self, line: &str, expected: Expect) {
        let output = match self.run(line) {
            Ok(output) => output,
            Err((output, failure)) => {
                format!("{output}{}\nexit {}", failure.stderr, failure.exit_code)
            }
        };
        let mut output = output.replace(&self.dir.path().display().to_string(), "DIR");
        for (value_len, name, mask) in [
            (22, "directory.id=", "ID"),
            (0, "metadata.replica=", "DRAWN"),
        ] {
            let Some(from) = output.find(name).map(|at| at + name.len()) else {
                continue;
            };
            let until = match value_len {
                0 => from + output[from..].find([',', '}']).expect("an end"),
                length => from + length,
            };
            output.replace_range(from..until, mask);
        }
        expected.assert_eq(&output);
    }

    fn run(&self, line: &str) -> Result<String, (String, Failure)> {
        let config = self
            .dir
            .path()
            .join("server.properties")
            .display()
            .to_string();
        let command = if line.starts_with("-t") {
            "format"
        } else {
            "info"
        };
        let args: Vec<String> = [command, "-c", &config]
            .into_iter()
            .chain(line.split_whitespace())
            .map(str::to_owned)
            .collect();
        let mut out: Vec<u8> = Vec::new();
        let result = args::parse(&args).and_then(|command| execute(command, &mut out));
        let output = String::from_utf8(out).expect("text");
        match result {
            Ok(()) => Ok(output),
            Err(failure) => Err((output, failure)),
        }
    }

    fn meta(&self, directory: &str) -> MetaProperties {
        let meta = MetaProperties::read(&self.dir.path().join(directory));
        meta.expect("readable meta.properties")
            .expect("a formatted directory")
    }
}

const ID: &str = "4L6g3nShT-eMCtK--X86sw";

#[test]
fn directories_are_formatted_once() {
    let node = Node::new("node.id=1\n");
    let format = format!("-t {ID}");
    node.check(
        "",
        expect![[r#"
        Found problems:
          DIR/a does not exist
          DIR/b does not exist


        exit 1"#]],
    );
    node.check(
        &format,
        expect![[r#"
            Formatting metadata directory DIR/a.
            Formatting data directory DIR/b.
        "#]],
    );
    node.check(
        &format,
        expect![[r#"
        DIR/a is already formatted; pass --ignore-formatted to skip it
        exit 1"#]],
    );
    node.check(
        &(format + " -g"),
        expect![[r#"
        All of the log directories are already formatted.
    "#]],
    );
    node.check(
        "",
        expect![[r#"
            Found log directories:
              DIR/a
              DIR/b

            Found metadata: {cluster.id=4L6g3nShT-eMCtK--X86sw, directory.id=ID, millrace.format.version=2, millrace.metadata.replica=DRAWN, node.id=1, version=1}

        "#]],
    );
    node.check("-t 5L6g3nShT-eMCtK--X86sw", expect![[r#"
        --cluster-id is 5L6g3nShT-eMCtK--X86sw, but DIR/a/meta.properties belongs to cluster 4L6g3nShT-eMCtK--X86sw
        exit 1"#]]);
}

#[test]
fn format_validates_and_stores_feature_levels() {
    let node = Node::new("node.id=1\n");
    for (feature, reason) in [
        ("millrace.version=99", "this release supports levels 1 to"),
        (
            "milrace.version=0",
            "there is no feature named milrace.version",
        ),
        ("group.version=0 -f group.version=1", "only once"),
    ] {
        let (_, failure) = node
            .run(&format!("-t {ID} -f {feature}"))
            .expect_err(feature);
        assert!(failure.stderr.contains(reason), "{}", failure.stderr);
    }
    node.check(
        &format!(
            "-t {ID} --feature millrace.version=1 -f transaction.version=1 \
             -f eligible.leader.replicas.version=1"
        ),
        expect![[r#"
            Ignoring eligible.leader.replicas.version, which has no effect in Millrace.
            Formatting metadata directory DIR/a.
            Formatting data directory DIR/b.
        "#]],
    );
    let expected = [("millrace.version", 1), ("transaction.version", 1)];
    let expected = expected
        .map(|(name, level)| (name.to_owned(), level))
        .into();
    assert_eq!(node.meta("a").initial_features, expected);
}

#[test]
fn format_requires_valid_cluster_id_and_node_id() {
    Node::new("node.id=1\n").check("-t xx", expect![[r#"
        invalid value 'xx' for --cluster-id (generate one with kafka-storage random-uuid): `xx` is not a base64 UUID: it decodes to 1 bytes instead of 16
        exit 1"#]]);
    Node::new("").check(
        &format!("-t {ID}"),
        expect![[r#"
            node.id is not set; add it to the configuration, as in node.id=1
            exit 1"#]],
    );
}

/// The config of a controller in a dynamic quorum.
const DYNAMIC_CONFIG: &str = "node.id=1\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\nlisteners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093\ncontroller.quorum.bootstrap.servers=127.0.0.1:9093,127.0.0.1:9193\n";
const STATIC_VOTERS: &str = "controller.quorum.voters=1@127.0.0.1:9093,2@127.0.0.1:9193\n";
const INITIAL_CONTROLLERS: &str =
    "1@127.0.0.1:9093:N5oIhbO8M9E8XquQBgqrAQ,2@127.0.0.1:9193:P5oIhbO8M9E8XquQBgqrAQ";

fn voters(meta: &MetaProperties) -> Option<String> {
    meta.entries().remove("millrace.initial.controllers")
}

#[test]
fn each_format_generates_a_new_metadata_replica_id() {
    let node = Node::new("node.id=1\n");
    let line = format!("-t {ID}");
    node.run(&line).expect("formatted");
    let a = node.meta("a").metadata_replica;
    let b = node.meta("b").metadata_replica;
    assert!(a > 1 && b > 1 && a != b);
    std::fs::remove_dir_all(node.dir.path().join("a")).expect("remove the directory");
    node.run(&(line + " -g")).expect("formatted again");
    assert_ne!(node.meta("a").metadata_replica, a);
    assert_eq!(node.meta("b").metadata_replica, b);
}

#[test]
fn only_dynamic_controllers_require_a_quorum_option() {
    let node = Node::new(DYNAMIC_CONFIG);
    node.check(&format!("-t {ID}"), expect![[r#"
        this controller uses a dynamic quorum: pass --standalone or --initial-controllers to start a new one, or --no-initial-controllers to join an existing one
        exit 1"#]]);
    // A broker-only node needs no quorum option, because it discovers the quorum.
    let broker = DYNAMIC_CONFIG.replace("broker,controller", "broker");
    let node = Node::new(&broker);
    node.check(
        &format!("-t {ID}"),
        expect![[r#"
        Formatting metadata directory DIR/a.
        Formatting data directory DIR/b.
    "#]],
    );
    assert_eq!(node.meta("a").initial_controllers, None);
    node.check(
        &format!("-t {ID} -g --standalone"),
        expect![[r#"
            --standalone needs process.roles to include controller
            exit 1"#]],
    );
    Node::new(&broker).check(&format!("-t {ID} -I {INITIAL_CONTROLLERS}"), expect![[r#"
        --initial-controllers 1@127.0.0.1:9093:N5oIhbO8M9E8XquQBgqrAQ,2@127.0.0.1:9193:P5oIhbO8M9E8XquQBgqrAQ: this node (1) is listed, but its process.roles does not include controller; add the role or remove the node from the list
        exit 1"#]]);
    Node::new(&broker.replace("node.id=1", "node.id=3")).check(
        &format!("-t {ID} -I {INITIAL_CONTROLLERS}"),
        expect![[r#"
            Formatting dynamic metadata directory DIR/a.
            Formatting data directory DIR/b.
        "#]],
    );
}

#[test]
fn initial_controllers_set_the_metadata_directory_id() {
    let node = Node::new(DYNAMIC_CONFIG);
    node.check(
        &format!("-t {ID} --initial-controllers {INITIAL_CONTROLLERS}"),
        expect![[r#"
            Formatting dynamic metadata voter directory DIR/a.
            Formatting data directory DIR/b.
        "#]],
    );
    for directory in ["a", "b"] {
        assert_eq!(
            voters(&node.meta(directory)).as_deref(),
            Some(INITIAL_CONTROLLERS)
        );
    }
    assert_eq!(node.meta("a").directory_id, "N5oIhbO8M9E8XquQBgqrAQ");
    assert_ne!(node.meta("b").directory_id, "N5oIhbO8M9E8XquQBgqrAQ");
    node.check("", expect![[r#"
        Found log directories:
          DIR/a
          DIR/b

        Found metadata: {cluster.id=4L6g3nShT-eMCtK--X86sw, directory.id=ID, millrace.format.version=2, millrace.initial.controllers=1@127.0.0.1:9093:N5oIhbO8M9E8XquQBgqrAQ,2@127.0.0.1:9193:P5oIhbO8M9E8XquQBgqrAQ, millrace.metadata.replica=DRAWN, node.id=1, version=1}

    "#]]);
    // A controller that is not in the list joins the initial voters later.
    let later = Node::new(&DYNAMIC_CONFIG.replace("node.id=1", "node.id=3"));
    later.check(
        &format!("-t {ID} -I {INITIAL_CONTROLLERS}"),
        expect![[r#"
        Formatting dynamic metadata directory DIR/a.
        Formatting data directory DIR/b.
    "#]],
    );
    assert_eq!(
        voters(&later.meta("a")).as_deref(),
        Some(INITIAL_CONTROLLERS)
    );
}

#[test]
fn metadata_directory_is_the_first_of_log_dirs() {
    let node = Node::new(DYNAMIC_CONFIG);
    let path = node.dir.path().join("server.properties");
    let settings = std::fs::read_to_string(&path).expect("read");
    let dir = node.dir.path().display();
    let reordered = settings.replace(&format!("{dir}/a,{dir}/b"), &format!("{dir}/b,{dir}/a"));
    std::fs::write(path, reordered).expect("written");
    node.check(
        &format!("-t {ID} -I {INITIAL_CONTROLLERS}"),
        expect![[r#"
        Formatting data directory DIR/a.
        Formatting dynamic metadata voter directory DIR/b.
    "#]],
    );
    assert_eq!(node.meta("b").directory_id, "N5oIhbO8M9E8XquQBgqrAQ");
}

#[test]
fn standalone_controller_is_the_only_voter() {
    let check = |settings: &str, expected: Option<&str>| {
        let node = Node::new(settings);
        node.run(&format!("-t {ID} --standalone"))
            .expect("formatted");
        let meta = node.meta("a");
        let expected = expected.map(|address| format!("1@{address}:{}", meta.directory_id));
        assert_eq!(voters(&meta), expected);
    };
    check(DYNAMIC_CONFIG, Some("127.0.0.1:9093"));
    let advertised = "advertised.listeners=PLAINTEXT://x:9092,controller://[::1]:19093\n";
    check(
        &format!("{DYNAMIC_CONFIG}{advertised}"),
        Some("[::1]:19093"),
    );
    // A node without a controller listener records no voters.
    check("node.id=1\n", None);
    let unlisted = DYNAMIC_CONFIG.replace(",CONTROLLER://127.0.0.1:9093", "");
    Node::new(&unlisted).check(&format!("-t {ID} -s"), expect![[r#"
        --standalone needs a controller listener: none of controller.listener.names is defined in listeners
        exit 1"#]]);
}

#[test]
fn controller_can_be_formatted_to_join_later() {
    let node = Node::new(DYNAMIC_CONFIG);
    node.check(
        &format!("-t {ID} --no-initial-controllers"),
        expect![[r#"
            Formatting metadata directory DIR/a.
            Formatting data directory DIR/b.
        "#]],
    );
    assert_eq!(voters(&node.meta("a")).as_deref(), Some("none"));
}

#[test]
fn static_voters_exclude_dynamic_quorum_options() {
    let node = Node::new(&format!("{DYNAMIC_CONFIG}{STATIC_VOTERS}"));
    node.check(&format!("-t {ID} --standalone"), expect![[r#"
        --standalone and --initial-controllers create a dynamic quorum, but controller.quorum.voters defines a static one; remove the option, or replace that setting with controller.quorum.bootstrap.servers
        exit 1"#]]);
    node.check(&format!("-t {ID} -I {INITIAL_CONTROLLERS}"), expect![[r#"
        --standalone and --initial-controllers create a dynamic quorum, but controller.quorum.voters defines a static one; remove the option, or replace that setting with controller.quorum.bootstrap.servers
        exit 1"#]]);
    node.check(
        &format!("-t {ID}"),
        expect![[r#"
        Formatting metadata directory DIR/a.
        Formatting data directory DIR/b.
    "#]],
    );
    assert_eq!(node.meta("a").initial_controllers, None);
    let node = Node::new(&format!("{DYNAMIC_CONFIG}{STATIC_VOTERS}"));
    node.check(
        &format!("-t {ID} -N"),
        expect![[r#"
        Formatting metadata directory DIR/a.
        Formatting data directory DIR/b.
    "#]],
    );
    assert_eq!(node.meta("a").initial_controllers, None);
}

#[test]
fn quorum_options_are_mutually_exclusive() {
    let node = Node::new(DYNAMIC_CONFIG);
    let error = |line: &str| summary(node.run(line).expect_err(line).1);
    assert_eq!(
        error(&format!("-t {ID} --standalone -N")),
        "the argument '--standalone' cannot be used with '--no-initial-controllers'"
    );
    assert_eq!(
        error(&format!("-t {ID} -I {INITIAL_CONTROLLERS} --standalone")),
        "the argument '--initial-controllers <id@host:port:directory-id,...>' cannot be \
             used with '--standalone'"
    );
    node.check(
        &format!("-t {ID} --initial-controllers=1@127.0.0.1:9093"),
        expect![[r#"
            --initial-controllers 1@127.0.0.1:9093: The port must be followed by :directory-id.
            exit 1"#]],
    );
}

#[test]
fn scram_users_are_stored_once_in_the_metadata_directory() {
    let node = Node::new("node.id=1\n");
    let users = |directory: &str| {
        millrace_sasl::scram::bootstrap::read(&node.dir.path().join(directory))
            .expect("a readable file")
            .into_iter()
            .map(|user| user.name)
            .collect::<Vec<_>>()
    };
    let add = |name: &str| format!("SCRAM-SHA-512=[name={name},password=grist]");
    assert!(node.run(&format!("-t {ID} -S {}", add(""))).is_err());
    assert!(!node.dir.path().join("a").exists());

    let line = format!("-t {ID} --add-scram {} -S {}", add("alice"), add("bob"));
    node.run(&line).expect("formatted");
    let line = format!("-t {ID} --ignore-formatted -S {}", add("carol"));
    node.run(&line).expect("skipped");
    assert_eq!(users("a"), ["alice", "bob"]);
    assert!(users("b").is_empty());
}
