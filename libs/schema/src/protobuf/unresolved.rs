//! Options that neither a file nor its imports define.
//!
//! Confluent's registry does not resolve options, so schemas use `(confluent.field_meta)` and
//! others without importing them. The linker would reject such a file. These options do not affect
//! the encoding of records, so they are removed before linking, and restored for printing.
//! So is an option whose value `aggregate` has put in braces, even if it is defined.

use super::aggregate;
use super::descriptor::DescriptorView;
use crate::Error;
use millrace_limits::WorkBudget;
use prost_reflect::prost_types::FileDescriptorProto;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, ReflectMessage, Value};
use std::collections::{HashMap, HashSet};

/// The `UninterpretedOption` messages that were removed from a file, by the path of their element.
pub struct UnresolvedOptions(HashMap<String, Vec<Value>>);

impl UnresolvedOptions {
    /// Removes the unresolved options from a parsed file, whose imports are in `imports`.
    pub fn remove(
        file: &mut FileDescriptorProto,
        imports: &DescriptorPool,
        budget: &WorkBudget,
    ) -> Result<Self, Error> {
        let mut dynamic = file.transcode_to_dynamic();
        let mut extensions = Extensions {
            own: HashSet::new(),
            imports,
            visible_files: visible_files(file, imports),
        };

        let mut search_units = 0;
        visit(&mut dynamic, file.package(), &mut |element, path| {
            // Each option is searched in each scope of the path.
            let options = DescriptorView(element).child("options");
            let count = options.map_or(0, |options| options.values("uninterpreted_option").len());
            search_units += count * path.split('.').count() * path.len();
            if element.has_field_by_name("extendee") {
                extensions.own.insert(path.to_owned());
            }
        });
        budget.spend(search_units)?;

        let mut removed = HashMap::new();
        visit(&mut dynamic, file.package(), &mut |element, path| {
            let options = DescriptorView(element).child("options");
            let Some(standard) = options.map(|options| options.0.descriptor()) else {
                return;
            };
            let Some(options) = uninterpreted(element) else {
                return;
            };
            let is_unresolved = |option: &mut Value| {
                aggregate_value(option)
                    .is_some_and(|value| aggregate::is_list(value) || aggregate::is_constant(value))
                    || !extensions.resolve(option, &standard, path)
            };
            let mut unresolved: Vec<_> = options.extract_if(.., is_unresolved).collect();
            for value in unresolved.iter_mut().filter_map(aggregate_value) {
                *value = aggregate::canonical(value);
            }
            if !unresolved.is_empty() {
                removed.insert(path.to_owned(), unresolved);
            }
        });

        *file = (dynamic.transcode_to()).map_err(|error| Error(error.to_string()))?;
        Ok(Self(removed))
    }

    /// Adds the options to the descriptor of the linked file.
    pub fn restore(&self, file: &mut DynamicMessage, package: &str) {
        visit(file, package, &mut |element, path| {
            if let Some(removed) = self.0.get(path)
                && let Some(options) = uninterpreted(element)
            {
                options.clone_from(removed);
            }
        });
    }
}

/// The extensions that a file can use as custom options.
struct Extensions<'a> {
    /// The full names of the file's own extensions.
    own: HashSet<String>,
    imports: &'a DescriptorPool,
    visible_files: HashSet<String>,
}

impl Extensions<'_> {
    /// Returns whether an option is a field of `standard`, or an extension. An extension's name is
    /// made absolute, because the linker would not find `(confluent.field_meta)` from within a
    /// package such as `io.confluent.examples`.
    fn resolve(&self, option: &mut Value, standard: &MessageDescriptor, scope: &str) -> bool {
        let Some(part) = first_name_part(option) else {
            return false;
        };
        let name = DescriptorView(part).text("name_part").unwrap_or_default();
        if !DescriptorView(part).flag("is_extension") {
            return standard.get_field_by_name(name).is_some();
        }
        let Some(full_name) = self.find(name, scope) else {
            return false;
        };
        part.set_field_by_name("name_part", Value::String(format!(".{full_name}")));
        true
    }

    /// Searches from the innermost scope outward, and returns the extension's full name.
    fn find(&self, name: &str, scope: &str) -> Option<String> {
        if let Some(full_name) = name.strip_prefix('.') {
            return self.contains(full_name).then(|| full_name.to_owned());
        }
        let outer = scope.rmatch_indices('.').map(|(end, _)| &scope[..end]);
        let scopes = [scope].into_iter().chain(outer).chain([""]);
        scopes
            .map(|scope| join(scope, name))
            .find(|full_name| self.contains(full_name))
    }

    fn contains(&self, full_name: &str) -> bool {
        self.own.contains(full_name)
            || (self.imports.get_extension_by_name(full_name))
                .is_some_and(|found| self.visible_files.contains(found.parent_file().name()))
    }
}

/// Returns the direct imports of a file, and the files that those pass on with `import public`.
fn visible_files(file: &FileDescriptorProto, imports: &DescriptorPool) -> HashSet<String> {
    let direct = file.dependency.iter();
    let mut pending = Vec::from_iter(direct.filter_map(|path| imports.get_file_by_name(path)));
    let mut visible = HashSet::new();
    while let Some(import) = pending.pop() {
        if visible.insert(import.name().to_owned()) {
            pending.extend(import.public_dependencies());
        }
    }
    visible
}

/// Calls `action` for an element of a descriptor and for all elements in it. A path is like a full
/// name. A range of numbers has no name, so its path ends with its first number.
fn visit(
    element: &mut DynamicMessage,
    path: &str,
    action: &mut impl FnMut(&mut DynamicMessage, &str),
) {
    action(element, path);
    let lists = (element.fields_mut()).filter_map(|(_, value)| value.as_list_mut());
    for child in lists.flatten().filter_map(Value::as_message_mut) {
        let view = DescriptorView(child);
        let path = match view.number("start") {
            Some(start) => join(path, &start.to_string()),
            None => join(path, view.text("name").unwrap_or_default()),
        };
        visit(child, &path, action);
    }
}

fn join(scope: &str, name: &str) -> String {
    let separator = if scope.is_empty() { "" } else { "." };
    [scope, separator, name].concat()
}

fn uninterpreted(element: &mut DynamicMessage) -> Option<&mut Vec<Value>> {
    let options = element.get_field_by_name_mut("options")?.as_message_mut()?;
    (options.get_field_by_name_mut("uninterpreted_option")?).as_list_mut()
}

fn aggregate_value(option: &mut Value) -> Option<&mut String> {
    let option = option.as_message_mut()?;
    // Mutable access would set the field.
    DescriptorView(option).get("aggregate_value")?;
    (option.get_field_by_name_mut("aggregate_value")?).as_string_mut()
}

fn first_name_part(option: &mut Value) -> Option<&mut DynamicMessage> {
    let name = option.as_message_mut()?.get_field_by_name_mut("name")?;
    name.as_list_mut()?.first_mut()?.as_message_mut()
}
