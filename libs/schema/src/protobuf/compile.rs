//! Parses a file and its imports, and links them in a descriptor pool of their own.
//!
//! `protox` parses the source, and `prost-reflect` *links* it, which resolves type names and
//! options. An import is looked up among the schema's dependencies, and then among the built-in
//! files. A descriptor is printed as source first.

use super::indexes::{self, MapEntries};
use super::print::{self, PrintOrder};
use super::unresolved::UnresolvedOptions;
use super::{aggregate, builtin, descriptor, limits, price};
use crate::{Dependency, Error, MAX_SCHEMA_BYTES};
use millrace_limits::WorkBudget;
use prost_reflect::prost_types::field_descriptor_proto::Type;
use prost_reflect::prost_types::{FieldDescriptorProto, FileDescriptorProto};
use prost_reflect::{DescriptorPool, DynamicMessage, FileDescriptor};
use std::borrow::Cow;
use std::collections::HashSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The file name for a schema, which has none of its own. Confluent's clients use the same name.
const ROOT_NAME: &str = "default";

/// Linking with source locations is quadratic, so larger files get errors without a line number.
const MAX_LOCATED_BYTES: usize = 16 * 1024;

/// A linked file, and the parts of its source that linking removes.
pub struct LinkedFile {
    pub descriptor: FileDescriptor,
    /// The full names of the entries of `map<>` fields.
    implicit_entries: HashSet<String>,
    unresolved: UnresolvedOptions,
}

impl LinkedFile {
    pub fn print(&self, order: PrintOrder, entries: MapEntries) -> Result<String, Error> {
        let mut file = descriptor::decode(&self.descriptor.encode_to_vec())?;
        self.unresolved
            .restore(&mut file, self.descriptor.package_name());
        print::source(&file, self.descriptor.parent_pool(), order, entries)
    }
}

/// A schema's linked file and its texts.
pub struct Compiled {
    pub file: LinkedFile,
    /// The text that was compiled. For a descriptor, it is the source that was printed from it.
    pub source: String,
    pub is_descriptor: bool,
    pub canonical: String,
}

pub fn compile(
    text: &str,
    dependencies: &[Dependency],
    budget: &WorkBudget,
) -> Result<Compiled, Error> {
    // prost-reflect asserts on some malformed definitions, such as an option whose type is a
    // handwritten map entry without a key.
    catch_unwind(AssertUnwindSafe(|| {
        compile_root(text, dependencies, budget)
    }))
    .unwrap_or_else(|_| Err(Error("the file has a malformed definition".to_owned())))
}

fn compile_root(
    text: &str,
    dependencies: &[Dependency],
    budget: &WorkBudget,
) -> Result<Compiled, Error> {
    if text.trim().is_empty() {
        return Err(Error("the schema is empty".to_owned()));
    }

    let mut linker = Linker {
        dependencies,
        budget,
        imports: DescriptorPool::new(),
        importing: vec![ROOT_NAME.to_owned()],
    };
    let upload = descriptor::from_base64(text, linker.budget)?;
    let source = match &upload {
        None => text.to_owned(),
        // The file may define its own custom options, so it is linked once without them.
        Some(upload) => {
            let plain = linker.link_root(&print_upload(upload, &DescriptorPool::global())?)?;
            print_upload(upload, plain.descriptor.parent_pool())?
        }
    };

    linker.budget.spend(price::source_units(&source))?;
    let file = linker.link_root(&source)?;
    check_map_entries(file.descriptor.parent_pool())?;

    let canonical = file.print(
        PrintOrder::Canonical,
        MapEntries::Named(&file.implicit_entries),
    )?;
    let bytes = canonical.len().max(source.len());
    if bytes > MAX_SCHEMA_BYTES {
        return Err(Error(format!(
            "the formatted schema has {bytes} bytes, but at most {MAX_SCHEMA_BYTES} are allowed"
        )));
    }
    Ok(Compiled {
        file,
        source,
        is_descriptor: upload.is_some(),
        canonical,
    })
}

/// A client that sends a descriptor uses the positions in it as message indexes.
fn print_upload(upload: &DynamicMessage, pool: &DescriptorPool) -> Result<String, Error> {
    print::source(upload, pool, PrintOrder::Declared, MapEntries::Trailing)
}

struct Linker<'a> {
    dependencies: &'a [Dependency],
    budget: &'a WorkBudget,
    imports: DescriptorPool,
    /// The chain of imports that leads to the current file.
    importing: Vec<String>,
}

impl Linker<'_> {
    fn link_root(&mut self, source: &str) -> Result<LinkedFile, Error> {
        let mut file = parse(ROOT_NAME, source)?;
        for path in &file.dependency {
            self.import(path)?;
        }
        let locations = file.source_code_info.take();
        let unresolved = UnresolvedOptions::remove(&mut file, &self.imports, self.budget)?;
        // The locations refer to positions, so `file` keeps its order for the error message.
        let mut reordered = file.clone();
        let implicit_entries = indexes::move_implicit_entries_last(&mut reordered);
        let mut pool = self.imports.clone();
        if let Err(mut error) = pool.add_file_descriptor_proto(reordered) {
            if source.len() <= MAX_LOCATED_BYTES {
                file.source_code_info = locations;
                let located = self.imports.clone().add_file_descriptor_proto(file);
                error = located.err().unwrap_or(error);
            }
            return Err(Error(match error.line() {
                Some(line) => format!("line {}: {error}", line + 1),
                None => error.to_string(),
            }));
        }
        let descriptor = pool.get_file_by_name(ROOT_NAME);
        Ok(LinkedFile {
            descriptor: descriptor.ok_or_else(|| Error("the file was not linked".to_owned()))?,
            implicit_entries,
            unresolved,
        })
    }

    fn import(&mut self, path: &str) -> Result<(), Error> {
        if self.imports.get_file_by_name(path).is_some() {
            return Ok(());
        }
        if self.importing.iter().any(|other| other == path) {
            return Err(Error(format!("the import of \"{path}\" is circular")));
        }
        let in_import = |error: String| Error(format!("import \"{path}\": {error}"));
        let mut file = self.open(path).map_err(|error| in_import(error.0))?;
        file.source_code_info = None;
        self.importing.push(path.to_owned());
        for path in &file.dependency {
            self.import(path)?;
        }
        self.importing.pop();
        UnresolvedOptions::remove(&mut file, &self.imports, self.budget)?;
        self.imports
            .add_file_descriptor_proto(file)
            .map_err(|error| in_import(error.to_string()))
    }

    fn open(&mut self, path: &str) -> Result<FileDescriptorProto, Error> {
        let global = DescriptorPool::global();
        if let Some(dependency) = self.dependencies.iter().find(|other| other.name == path) {
            let source = match descriptor::from_base64(&dependency.text, self.budget)? {
                Some(upload) => Cow::Owned(print_upload(&upload, &global)?),
                None => Cow::Borrowed(&dependency.text),
            };
            self.budget.spend(price::source_units(&source))?;
            return parse(path, &source);
        }
        if let Some(source) = builtin::source(path) {
            return parse(path, &source);
        }
        match global.get_file_by_name(path) {
            Some(file) if path.starts_with("google/protobuf/") => {
                Ok(file.file_descriptor_proto().clone())
            }
            _ => Err(Error("no reference has this name".to_owned())),
        }
    }
}

fn parse(path: &str, source: &str) -> Result<FileDescriptorProto, Error> {
    let values = limits::check_source(source)?;
    let source = aggregate::wrap(source, &values);
    let file = protox::file::File::from_source(path, &source).map_err(|error| {
        // Only the debug format has the position, as `path:line:column: message`.
        let located = format!("{error:?}");
        let rest = located.strip_prefix(path).and_then(|s| s.strip_prefix(':'));
        Error(rest.map_or_else(|| error.to_string(), |rest| format!("line {rest}")))
    })?;
    let mut file = FileDescriptorProto::from(file);
    limits::check_file(&file)?;
    shorten_float_defaults(&mut file.extension);
    let mut messages: Vec<_> = file.message_type.iter_mut().collect();
    while let Some(message) = messages.pop() {
        shorten_float_defaults(&mut message.field);
        shorten_float_defaults(&mut message.extension);
        messages.extend(&mut message.nested_type);
    }
    Ok(file)
}

/// protox spells out all digits of a default such as `1e300`, which Python's runtime rejects.
fn shorten_float_defaults(fields: &mut [FieldDescriptorProto]) {
    const MAX_PLAIN_BYTES: usize = 24;
    for field in fields {
        if matches!(field.r#type(), Type::Float | Type::Double)
            && field.type_name.is_none()
            && field.default_value().len() > MAX_PLAIN_BYTES
            && let Ok(value) = field.default_value().parse::<f64>()
        {
            field.default_value = Some(format!("{value:e}"));
        }
    }
}

/// Checks that each map entry has a valid key and a value. `option map_entry = true` can be written
/// by hand, and prost-reflect trusts it.
fn check_map_entries(pool: &DescriptorPool) -> Result<(), Error> {
    for entry in pool.all_messages().filter(|message| message.is_map_entry()) {
        let singular = |number| {
            let field = entry.get_field(number);
            field.filter(|field| field.cardinality() != prost_reflect::Cardinality::Repeated)
        };
        let key = singular(1).map(|key| prost_reflect::Value::default_value(&key.kind()));
        if key.and_then(|key| key.into_map_key()).is_none() || singular(2).is_none() {
            return Err(Error(format!(
                "the map entry {} needs an integer, bool or string field 1, and a field 2",
                entry.full_name()
            )));
        }
    }
    Ok(())
}
