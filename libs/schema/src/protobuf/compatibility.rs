//! Decides whether a reader's file can read the records of a writer's file. Messages are matched by
//! name and fields by number. `docs/reference/schema-compatibility.md` lists the rules.

use crate::Incompatibility;
use prost_reflect::{
    Cardinality, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, OneofDescriptor,
};
use std::collections::{HashMap, HashSet, VecDeque};

const MAX_INCOMPATIBILITIES: usize = 100;

pub fn check(reader: &FileDescriptor, writer: &FileDescriptor) -> Vec<Incompatibility> {
    let mut comparison = Comparison::default();
    let (new, old) = (reader.package_name(), writer.package_name());
    if new != old {
        let message = format!("the reader's package is \"{new}\", but the writer's is \"{old}\"");
        comparison.report("PACKAGE_CHANGED", "package", message);
    }
    let readable: HashMap<_, _> = declared_messages(reader).collect();
    for (name, written) in declared_messages(writer) {
        match readable.get(&name) {
            Some(read) => comparison.enqueue(read.clone(), written),
            None => {
                let message = "the reader lacks this message of the writer".to_owned();
                comparison.report("MESSAGE_REMOVED", written.full_name(), message);
            }
        }
    }
    // A queue instead of recursion, since messages can refer to each other in long chains.
    while let Some((read, written)) = comparison.pending.pop_front() {
        comparison.fields(&read, &written);
        comparison.oneofs(&read, &written);
    }
    comparison.found
}

/// Returns the top-level and nested messages of a file, by their names within the package.
fn declared_messages(file: &FileDescriptor) -> impl Iterator<Item = (String, MessageDescriptor)> {
    file.parent_pool()
        .all_messages()
        .filter(move |message| message.parent_file() == *file && !message.is_map_entry())
        .map(|message| (local_name(&message).to_owned(), message))
}

fn local_name(message: &MessageDescriptor) -> &str {
    message.full_name()[message.package_name().len()..].trim_start_matches('.')
}

#[derive(Default)]
struct Comparison {
    pending: VecDeque<(MessageDescriptor, MessageDescriptor)>,
    enqueued: HashSet<(String, String)>,
    found: Vec<Incompatibility>,
}

impl Comparison {
    fn report(&mut self, rule: &'static str, path: &str, message: String) {
        if self.found.len() < MAX_INCOMPATIBILITIES {
            self.found.push(Incompatibility {
                rule,
                path: path.to_owned(),
                message,
            });
        }
    }

    fn enqueue(&mut self, reader: MessageDescriptor, writer: MessageDescriptor) {
        let names = (reader.full_name().to_owned(), writer.full_name().to_owned());
        if self.enqueued.insert(names) {
            self.pending.push_back((reader, writer));
        }
    }

    fn fields(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        let required = |field: &FieldDescriptor| field.cardinality() == Cardinality::Required;
        for read in reader.fields() {
            let written = writer.get_field(read.number());
            if required(&read) && !written.as_ref().is_some_and(required) {
                let message = "the reader requires a field that the writer may omit".to_owned();
                self.report("REQUIRED_FIELD_ADDED", read.full_name(), message);
            }
            if let Some(written) = written {
                self.field(&read, &written, read.full_name());
            }
        }
        for written in writer.fields().filter(required) {
            if reader.get_field(written.number()).is_none() {
                let message = "the reader lacks a field that the writer requires".to_owned();
                self.report("REQUIRED_FIELD_REMOVED", written.full_name(), message);
            }
        }
    }

    fn field(&mut self, reader: &FieldDescriptor, writer: &FieldDescriptor, path: &str) {
        let same_kind =
            reader.is_map() == writer.is_map() && reader.is_group() == writer.is_group();
        let rule = match (reader.kind(), writer.kind()) {
            _ if !same_kind => "FIELD_KIND_CHANGED",
            // An entry's name is derived from the field's name, which may change.
            (Kind::Message(read), Kind::Message(written)) if reader.is_map() => {
                for (read, written) in read.fields().zip(written.fields()) {
                    self.field(&read, &written, &format!("{path}.{}", read.name()));
                }
                return;
            }
            (Kind::Message(read), Kind::Message(written)) => {
                // A changed package is reported once, not for every field.
                let both_local = read.parent_file() == reader.parent_message().parent_file()
                    && written.parent_file() == writer.parent_message().parent_file();
                if read.full_name() == written.full_name()
                    || (both_local && local_name(&read) == local_name(&written))
                {
                    return self.enqueue(read, written);
                }
                "FIELD_NAMED_TYPE_CHANGED"
            }
            (Kind::Message(_), _) | (_, Kind::Message(_)) => "FIELD_KIND_CHANGED",
            (read, written) if encoding(&read) != encoding(&written) => "FIELD_SCALAR_KIND_CHANGED",
            // Repeated numbers may be packed, which a singular field cannot parse.
            (read, _)
                if reader.is_list() != writer.is_list() && encoding(&read) != Encoding::Bytes =>
            {
                "FIELD_NUMERIC_LABEL_CHANGED"
            }
            _ => return,
        };
        let message = format!(
            "field {} is {} in the reader, but {} in the writer",
            reader.number(),
            describe(reader),
            describe(writer)
        );
        self.report(rule, path, message);
    }

    fn oneofs(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        let written_oneofs: HashMap<_, _> = writer
            .oneofs()
            .filter(|oneof| !oneof.is_synthetic())
            .map(|oneof| (oneof.name().to_owned(), oneof))
            .collect();
        for oneof in reader.oneofs().filter(|oneof| !oneof.is_synthetic()) {
            let existing = written_oneofs.get(oneof.name());
            for written in existing.iter().flat_map(|existing| existing.fields()) {
                let read = reader.get_field(written.number());
                if read.and_then(|read| read.containing_oneof()).as_ref() != Some(&oneof) {
                    let message = format!("the reader's oneof {} lacks this field", oneof.name());
                    self.report("ONEOF_FIELD_REMOVED", written.full_name(), message);
                }
            }
            if let Some((first, second)) = coexisting_fields(&oneof, writer) {
                let rule = match existing {
                    Some(_) => "FIELD_MOVED_TO_EXISTING_ONEOF",
                    None => "MULTIPLE_FIELDS_MOVED_TO_ONEOF",
                };
                let message = format!(
                    "the writer may set both {} and {}, but the reader keeps only one",
                    first.name(),
                    second.name()
                );
                self.report(rule, oneof.full_name(), message);
            }
        }
    }
}

/// Returns two members of the reader's oneof that do not exclude each other in the writer.
fn coexisting_fields(
    oneof: &OneofDescriptor,
    writer: &MessageDescriptor,
) -> Option<(FieldDescriptor, FieldDescriptor)> {
    let mut written = oneof.fields().filter_map(|f| writer.get_field(f.number()));
    let first = written.next()?;
    let exclusive = first.containing_oneof();
    let second = written.find(|f| exclusive.is_none() || f.containing_oneof() != exclusive)?;
    Some((first, second))
}

/// Scalar types with the same encoding can read each other.
#[derive(PartialEq)]
enum Encoding {
    Varint,
    Zigzag,
    Fixed32,
    Fixed64,
    Float,
    Double,
    Bytes,
}

fn encoding(kind: &Kind) -> Encoding {
    match kind {
        Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 => Encoding::Varint,
        Kind::Bool | Kind::Enum(_) => Encoding::Varint,
        Kind::Sint32 | Kind::Sint64 => Encoding::Zigzag,
        Kind::Fixed32 | Kind::Sfixed32 => Encoding::Fixed32,
        Kind::Fixed64 | Kind::Sfixed64 => Encoding::Fixed64,
        Kind::Float => Encoding::Float,
        Kind::Double => Encoding::Double,
        Kind::String | Kind::Bytes | Kind::Message(_) => Encoding::Bytes,
    }
}

fn describe(field: &FieldDescriptor) -> String {
    if field.is_map() {
        return "a map".to_owned();
    }
    let label = if field.is_list() { "repeated " } else { "" };
    let group = if field.is_group() { "group " } else { "" };
    format!("{label}{group}{:?}", field.kind())
}
