//! Tests the rules of the registry by planning commands and replaying their encoded records.

use super::*;
use millrace_limits::{AllowanceRule, Holder};
use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A registry whose topic is a list.
#[derive(Default)]
struct Fixture {
    log: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl Fixture {
    fn state(&self) -> State {
        let mut state = State::new(Level::Backward);
        for (offset, (key, value)) in self.log.iter().enumerate() {
            let change = Change::decode(key, value.as_deref()).expect("a valid record");
            change
                .into_iter()
                .for_each(|change| state.apply(change, offset as i64, "alice".into()));
        }
        state
    }

    fn run(&mut self, command: Command) -> Result<Outcome, ErrorKind> {
        let plan = command
            .plan(&self.state(), &parser())
            .map_err(|error| error.kind)?;
        self.log.extend(
            plan.changes
                .iter()
                .map(|change| change.encode().expect("JSON")),
        );
        Ok(plan.outcome)
    }

    fn register(&mut self, subject: &str, text: &str) -> Result<(i32, i32), ErrorKind> {
        let registration = Registration::new(subject, Definition::new(Format::Avro, text));
        self.run(Command::Register(registration))
            .map(|outcome| (outcome.id, outcome.versions[0]))
    }

    fn delete(&mut self, subject: &str, is_permanent: bool) -> Result<Vec<i32>, ErrorKind> {
        let subject = subject.to_owned();
        self.run(Command::Delete {
            subject,
            version: None,
            is_permanent,
            may_import: true,
        })
        .map(|outcome| outcome.versions)
    }

    fn set_level(&mut self, level: Level) {
        let config = Some(SubjectConfig {
            level: Some(level),
            normalize: None,
        });
        self.run(Command::Configure {
            subject: None,
            config,
        })
        .expect("writable");
    }

    fn set_mode(&mut self, subject: Option<&str>, mode: Mode) {
        self.run(Command::SetMode {
            subject: subject.map(str::to_owned),
            mode: Some(mode),
            is_forced: true,
        })
        .expect("forced");
    }

    fn compact(&mut self) {
        let latest = BTreeMap::from_iter(self.log.drain(..));
        self.log
            .extend(latest.into_iter().filter(|(_, value)| value.is_some()));
    }
}

fn parser() -> SchemaParser {
    let cache = Arc::new(SchemaCache::new(1 << 20, AllowanceRule::DEFAULT));
    SchemaParser::new(
        cache,
        Holder::tenant("alice"),
        millrace_schema::cost::unlimited(),
    )
}

fn registration(subject: &str, text: &str) -> Arc<Command> {
    Arc::new(Command::Register(Registration::new(
        subject,
        Definition::new(Format::Avro, text),
    )))
}

const INT: &str = r#""int""#;
const LONG: &str = r#""long""#;

#[test]
fn same_schema_has_one_id_in_all_subjects() {
    let mut registry = Fixture::default();
    assert_eq!(registry.register("a", INT), Ok((1, 1)));
    assert_eq!(registry.register("a", r#" {"type": "int"} "#), Ok((1, 1)));
    assert_eq!(registry.register("a", LONG), Ok((2, 2)));
    assert_eq!(registry.register("b", LONG), Ok((2, 1)));
    assert_eq!(registry.log.len(), 3);
}

#[test]
fn each_level_checks_its_directions_and_versions() {
    use Level::*;
    // Each new schema against the versions: string, then [int, null].
    let cases = [
        (r#"["long", "null"]"#, &[None, Backward][..]),
        (
            r#"["long", "null", "string"]"#,
            &[None, Backward, BackwardTransitive],
        ),
        (INT, &[None, Forward]),
        (r#"["null", "int"]"#, &[None, Backward, Forward, Full]),
    ];
    for (schema, accepting) in cases {
        for level in [
            None,
            Backward,
            BackwardTransitive,
            Forward,
            ForwardTransitive,
            Full,
            FullTransitive,
        ] {
            let mut registry = Fixture::default();
            registry.set_level(None);
            registry.register("a", r#""string""#).expect("unchecked");
            registry
                .register("a", r#"["int", "null"]"#)
                .expect("unchecked");
            registry.set_level(level);
            let expected = if accepting.contains(&level) {
                Ok((3, 3))
            } else {
                Err(ErrorKind::IncompatibleSchema)
            };
            assert_eq!(
                registry.register("a", schema),
                expected,
                "{schema} {level:?}"
            );
        }
    }
}

#[test]
fn id_is_not_reused_after_deletion_and_compaction() {
    let mut registry = Fixture::default();
    registry.register("a", INT).expect("valid");
    assert_eq!(
        registry.delete("a", true),
        Err(ErrorKind::SubjectNotSoftDeleted)
    );
    assert_eq!(registry.delete("a", false), Ok(vec![1]));
    assert!(registry.state().by_id(".", 1).is_ok());
    assert_eq!(
        registry.delete("a", false),
        Err(ErrorKind::SubjectSoftDeleted)
    );
    assert_eq!(registry.delete("a", true), Ok(vec![1]));
    registry.compact();
    assert!(registry.state().by_id(".", 1).is_err());
    assert_eq!(registry.register("a", LONG), Ok((2, 1)));
}

#[test]
fn referenced_version_cannot_be_deleted() {
    let mut registry = Fixture::default();
    registry
        .register("id", r#"{"type": "fixed", "name": "Id", "size": 4}"#)
        .expect("valid");
    let mut definition = Definition::new(Format::Avro, r#"{"type": "array", "items": "Id"}"#);
    let name = "Id".to_owned();
    let subject = "id".to_owned();
    definition.references.push(Reference {
        name,
        subject,
        version: -1,
    });
    registry
        .run(Command::Register(Registration::new("ids", definition)))
        .expect("valid");
    assert_eq!(
        registry.delete("id", false),
        Err(ErrorKind::VersionReferenced)
    );
    registry.delete("ids", false).expect("not referenced");
    assert_eq!(registry.delete("id", false), Ok(vec![1]));
    assert_eq!(
        registry.delete("id", true),
        Err(ErrorKind::VersionReferenced)
    );
}

#[test]
fn import_keeps_ids_and_cannot_overwrite_them() {
    let mut registry = Fixture::default();
    let import = |text, id, version| {
        let registration = Registration::new("a", Definition::new(Format::Avro, text));
        Command::Register(Registration {
            id: Some(id),
            version: Some(version),
            ..registration
        })
    };
    let mode = |mode| Command::SetMode {
        subject: None,
        mode: Some(mode),
        is_forced: false,
    };
    assert_eq!(
        registry.run(import(INT, 70, 3)),
        Err(ErrorKind::OperationNotPermitted)
    );
    registry.run(mode(Mode::Import)).expect("empty");
    assert_eq!(
        registry.run(import(INT, 70, 3)).map(|outcome| outcome.id),
        Ok(70)
    );
    assert_eq!(
        registry.run(import(LONG, 70, 4)),
        Err(ErrorKind::OperationNotPermitted)
    );
    assert_eq!(
        registry.run(import(LONG, 71, 3)),
        Err(ErrorKind::OperationNotPermitted)
    );
    registry.run(mode(Mode::ReadWrite)).expect("always allowed");
    assert_eq!(registry.register("a", LONG), Ok((71, 4)));
    assert_eq!(
        registry.run(mode(Mode::Import)),
        Err(ErrorKind::OperationNotPermitted)
    );
}

#[test]
fn import_may_soft_delete_a_referenced_version() {
    let mut registry = Fixture::default();
    registry
        .register("id", r#"{"type": "fixed", "name": "Id", "size": 4}"#)
        .expect("valid");
    let mut definition = Definition::new(Format::Avro, r#"{"type": "array", "items": "Id"}"#);
    definition.references.push(Reference {
        name: "Id".to_owned(),
        subject: "id".to_owned(),
        version: 1,
    });
    let referrer = |subject| Command::Register(Registration::new(subject, definition.clone()));
    let outcome = registry.run(referrer("ids")).expect("valid");
    registry.set_mode(None, Mode::Import);
    assert_eq!(registry.delete("id", false), Ok(vec![1]));
    assert_eq!(
        registry.delete("id", true),
        Err(ErrorKind::VersionReferenced)
    );
    registry.set_mode(None, Mode::ReadWrite);
    assert_eq!(registry.run(referrer("ids")), Ok(outcome));
    assert_eq!(registry.run(referrer("new")), Err(ErrorKind::InvalidSchema));
}

#[test]
fn failed_protobuf_lookup_pays_for_each_version_that_it_prints() {
    let message = |name: &str| {
        let text = format!(r#"syntax = "proto3"; message {name} {{}}"#);
        Registration::new("a", Definition::new(Format::Protobuf, &text))
    };
    let mut registry = Fixture::default();
    registry.set_level(Level::None);
    let costs = ["A", "B"].map(|name| {
        let command = Command::Register(message(name));
        registry.run(command).expect("valid");
        let state = registry.state();
        let parser = parser();
        let wanted = message("Other");
        for stored in state.all(true) {
            parser.get_or_parse(&state, stored).expect("valid");
        }
        let candidate = wanted.candidate(&state, &parser).expect("valid");
        let before = parser.budget.remaining();
        assert!(wanted.look_up(&state, &parser, candidate, false).is_err());
        before - parser.budget.remaining()
    });
    assert!(0 < costs[0] && costs[0] < costs[1], "{costs:?}");
}

#[test]
fn no_id_is_assigned_during_an_import_into_the_context() {
    let mut registry = Fixture::default();
    registry.set_mode(Some("a"), Mode::ReadWrite);
    let draft = Draft::new(registration("a", INT), &registry.state(), &parser());
    registry.set_mode(None, Mode::Import);
    let confirmed = draft.confirm(&registry.state(), &parser());
    assert_matches!(confirmed, Ok(None));
    assert_eq!(
        registry.register("a", INT),
        Err(ErrorKind::OperationNotPermitted)
    );
    assert_eq!(registry.register(":.x:a", INT), Ok((1, 1)));
}

#[test]
fn records_of_other_registries_are_understood() {
    let records = [
        (r#"{"keytype":"NOOP","magic":0}"#, None),
        (
            r#"{"keytype":"CONTEXT","tenant":"default","magic":0}"#,
            Some("{}"),
        ),
        (
            r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#,
            Some(r#"{"subject":"a","version":1,"id":9,"schema":"\"int\"","deleted":false}"#),
        ),
        (
            r#"{"keytype":"DELETE_SUBJECT","subject":"a","magic":0}"#,
            Some(r#"{"subject":"a","version":1}"#),
        ),
    ];
    let log = records.map(|(key, value)| (key.into(), value.map(Into::into)));
    let mut registry = Fixture { log: log.to_vec() };
    assert_eq!(registry.delete("a", true), Ok(vec![1]));
    assert_eq!(registry.log[4], (log[2].0.clone(), None));
}

#[test]
fn draft_survives_only_changes_to_other_subjects() -> Result<()> {
    let mut registry = Fixture::default();
    let drafts = [("a", LONG), ("b", LONG), ("b", INT)].map(|(subject, text)| {
        Draft::new(registration(subject, text), &registry.state(), &parser())
    });
    registry.register("a", INT).expect("valid");
    for (draft, id) in drafts.into_iter().zip([None, Some(2), Some(1)]) {
        let plan = draft.confirm(&registry.state(), &parser())?;
        assert_eq!(plan.map(|plan| plan.outcome.id), id);
    }
    Ok(())
}

#[test]
fn tenant_fills_only_its_allowance_until_it_deletes_permanently() -> Result<()> {
    let mut registry = Fixture::default();
    registry.register("a", INT).expect("valid");
    let changes = registration("b", INT)
        .plan(&registry.state(), &parser())?
        .changes;
    let fits = |registry: &Fixture, name: &str| {
        registry
            .state()
            .usage
            .check(
                &changes,
                &Holder::tenant(name),
                3200,
                AllowanceRule::DEFAULT,
            )
            .is_ok()
    };
    assert!(!fits(&registry, "alice") && fits(&registry, "bob"));
    for is_permanent in [false, true] {
        registry.delete("a", is_permanent).expect("exists");
        assert_eq!(fits(&registry, "alice"), is_permanent);
    }
    Ok(())
}

#[test]
fn each_context_counts_its_own_ids_until_it_is_deleted() {
    let mut registry = Fixture::default();
    assert_eq!(registry.register("a", INT), Ok((1, 1)));
    assert_eq!(registry.register(":.x:a", LONG), Ok((1, 1)));
    assert_eq!(registry.register(":.x:b", INT), Ok((2, 1)));
    let delete_context = || Command::DeleteContext(".x".to_owned());
    for subject in [":.x:a", ":.x:b"] {
        registry.delete(subject, false).expect("exists");
        assert_eq!(
            registry.run(delete_context()),
            Err(ErrorKind::ContextNotEmpty)
        );
        registry.delete(subject, true).expect("exists");
    }
    registry.compact();
    let state = registry.state();
    assert_eq!((state.max_id("."), state.max_id(".x")), (1, 2));
    // An empty context still uses memory, so it counts toward its creator's allowance until
    // deleted.
    let with_context = state.usage.holdings.total();
    registry.run(delete_context()).expect("empty");
    assert!(registry.state().usage.holdings.total() < with_context);
    assert_eq!(registry.register(":.x:a", INT), Ok((1, 1)));
}

#[test]
fn id_without_a_context_is_resolved_by_its_subject() {
    let mut registry = Fixture::default();
    for subject in ["a", ":.x:a", ":.x:b", ":.x:bb", ":.x:c", ":.y:c"] {
        registry.register(subject, INT).expect("valid");
    }
    let state = registry.state();
    let find = |name| {
        let found = state.by_id_in_any_context(name, 1);
        found
            .map(|stored| &*stored.subject)
            .map_err(|error| error.kind)
    };
    assert_eq!(
        ["a", "b", "c", "d"].map(find),
        [
            Ok("a"),
            Ok(":.x:b"),
            Err(ErrorKind::InvalidSubject),
            Ok("a")
        ]
    );
}
