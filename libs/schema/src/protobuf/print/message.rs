//! Prints messages and their fields.
//!
//! **Invariant:** every declared message keeps its index in its parent, because records name their
//! type by these indexes. A group takes up an index too, so declarations are interleaved with the
//! groups. They precede `map<>` fields where they can, because compilers give the entry of a map
//! the next position in the descriptor, and some clients count those positions.

use super::{PrintOrder, Printer, bracketed, range};
use crate::Error;
use crate::protobuf::descriptor::DescriptorView;
use crate::protobuf::indexes::MapEntries;
use crate::protobuf::options;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use std::collections::{HashMap, HashSet, VecDeque};

/// The messages of a file or of a message that remain to be printed.
pub struct Scope<'a> {
    /// The full name, with a leading dot.
    name: String,
    /// `None` marks the index of a group.
    slots: VecDeque<Option<DescriptorView<'a>>>,
    /// The types that are printed as part of their field: groups, and the entries of `map<>`.
    implicit: HashMap<&'a str, DescriptorView<'a>>,
}

impl<'a> Scope<'a> {
    pub fn new(
        name: String,
        parent: DescriptorView<'a>,
        list: &str,
        entries: MapEntries,
    ) -> Result<Self, Error> {
        let mut scope = Scope {
            name,
            slots: VecDeque::new(),
            implicit: HashMap::new(),
        };
        let fields = [parent.children("field"), parent.children("extension")].concat();
        let groups: HashSet<_> = fields
            .into_iter()
            .filter(|field| is_group(*field))
            .filter_map(|field| scope.local_type(field))
            .collect();
        let messages = parent.children(list);
        let last_counted = messages.iter().rposition(|message| !message.is_map_entry());
        for (position, message) in messages.into_iter().enumerate() {
            let name = message.name()?;
            let is_map = message.is_map_entry()
                && match entries {
                    MapEntries::Named(names) => names.contains(&format!("{}.{name}", scope.name)),
                    MapEntries::Trailing => last_counted.is_none_or(|last| last < position),
                    MapEntries::All => true,
                };
            let implicit = is_map || groups.contains(name);
            if implicit {
                scope.implicit.insert(name, message);
            }
            if !is_map {
                scope.slots.push_back((!implicit).then_some(message));
            }
        }
        Ok(scope)
    }

    /// Returns the name of a field's type, relative to this scope.
    fn local_type(&self, field: DescriptorView<'a>) -> Option<&'a str> {
        let name = field.text("type_name")?;
        match name.strip_prefix(self.name.as_str()) {
            Some(rest) if name.starts_with('.') => rest.strip_prefix('.'),
            _ => Some(name),
        }
    }

    fn defines_type(&self, field: DescriptorView<'a>) -> bool {
        let name = self.local_type(field);
        name.is_some_and(|name| self.implicit.contains_key(name))
    }
}

impl Printer<'_> {
    /// Prints the extensions, remaining messages and enums of a file or a message.
    pub(super) fn definitions<'a>(
        &mut self,
        parent: DescriptorView<'a>,
        scope: &mut Scope<'a>,
    ) -> Result<(), Error> {
        let mut extensions = parent.children("extension");
        self.sort_fields(&mut extensions, |e| {
            (e.text("extendee"), e.number("number"))
        });
        // A group may have to be printed between two messages.
        let same_block = |a: &DescriptorView, b: &DescriptorView| {
            a.text("extendee") == b.text("extendee") && !is_group(*a) && !is_group(*b)
        };
        for block in extensions.chunk_by(same_block) {
            self.messages_before(block, scope)?;
            self.open(&format!("extend {}", block[0].identifier("extendee")?))?;
            for extension in block {
                self.field(*extension, scope, false)?;
            }
            self.close();
        }
        if let Some(name) = scope.implicit.keys().min() {
            return Err(Error(format!("no field uses the map entry {name}")));
        }
        while let Some(slot) = scope.slots.pop_front() {
            if let Some(message) = slot {
                self.message(message, &scope.name)?;
            }
        }
        let mut enums = parent.children("enum_type");
        self.sort(&mut enums, |enumeration| enumeration.text("name"));
        enums.into_iter().try_for_each(|e| self.enumeration(e))
    }

    fn sort_fields<'a, K: Ord>(
        &self,
        fields: &mut [DescriptorView<'a>],
        key: impl FnMut(&DescriptorView<'a>) -> K,
    ) {
        if can_reorder(fields) {
            self.sort(fields, key);
        }
    }

    /// Prints the messages up to the next group, for each map or group in `fields`.
    fn messages_before<'a>(
        &mut self,
        fields: &[DescriptorView<'a>],
        scope: &mut Scope<'a>,
    ) -> Result<(), Error> {
        for field in fields {
            if scope.defines_type(*field) {
                while let Some(&Some(message)) = scope.slots.front() {
                    scope.slots.pop_front();
                    self.message(message, &scope.name)?;
                }
                if is_group(*field) {
                    scope.slots.pop_front();
                }
            }
        }
        Ok(())
    }

    fn message(&mut self, message: DescriptorView, parent: &str) -> Result<(), Error> {
        self.block(&format!("message {}", message.name()?), message, parent)
    }

    fn block(&mut self, header: &str, message: DescriptorView, parent: &str) -> Result<(), Error> {
        let name = format!("{parent}.{}", message.name()?);
        crate::protobuf::limits::check_name(0, &name[1..])?;
        let mut scope = Scope::new(name, message, "nested_type", self.entries)?;
        self.open(header)?;
        self.options(message)?;
        self.reserved(message, 1);
        let mut ranges = message.children("extension_range");
        self.sort(&mut ranges, |range| range.number("start"));
        for item in ranges {
            let options = bracketed(&options::of(item, self.pool)?);
            self.line(&format!("extensions {}{options};", range(item, 1)));
        }
        self.fields(message, &mut scope)?;
        self.definitions(message, &mut scope)?;
        self.close();
        Ok(())
    }

    fn fields<'a>(
        &mut self,
        message: DescriptorView<'a>,
        scope: &mut Scope<'a>,
    ) -> Result<(), Error> {
        let mut fields = message.children("field");
        self.sort_fields(&mut fields, |field| field.number("number"));
        if self.order == PrintOrder::Canonical && can_reorder(&fields) {
            fields.sort_by_key(|field| oneof_index(*field).is_some());
        }

        let oneofs = message.children("oneof_decl");
        let mut members: HashMap<i32, Vec<DescriptorView>> = HashMap::new();
        for field in &fields {
            if let Some(index) = oneof_index(*field) {
                members.entry(index).or_default().push(*field);
            }
        }

        for field in fields {
            let Some(index) = oneof_index(field) else {
                self.messages_before(&[field], scope)?;
                self.field(field, scope, false)?;
                continue;
            };
            // The whole oneof is printed at the position of its first field.
            let Some(members) = members.remove(&index) else {
                continue;
            };
            let Some(oneof) = oneofs.get(index as usize) else {
                let name = field.name()?;
                return Err(Error(format!("the oneof of {name} does not exist")));
            };

            self.messages_before(&members, scope)?;
            self.open(&format!("oneof {}", oneof.name()?))?;
            self.options(*oneof)?;
            for member in members {
                self.field(member, scope, true)?;
            }
            self.close();
        }
        Ok(())
    }

    fn field<'a>(
        &mut self,
        field: DescriptorView<'a>,
        scope: &mut Scope<'a>,
        in_oneof: bool,
    ) -> Result<(), Error> {
        let name = field.name()?;
        let options = bracketed(&options::of_field(field, self.pool)?);
        let tail = format!("= {}{options}", field.number("number").unwrap_or(0));
        let label = match field.number("label").and_then(|l| Label::try_from(l).ok()) {
            Some(Label::Repeated) => "repeated ",
            Some(Label::Required) => "required ",
            _ if in_oneof => "",
            _ if self.syntax == "proto2" || field.flag("proto3_optional") => "optional ",
            _ => "",
        };

        let local_type = scope.local_type(field).unwrap_or_default();
        let is_implicit = |message: &DescriptorView| message.is_map_entry() || is_group(field);
        let implicit = scope.implicit.get(local_type).copied().filter(is_implicit);
        let Some(implicit) = implicit else {
            self.line(&format!("{label}{} {name} {tail};", type_name(field)?));
            return Ok(());
        };
        scope.implicit.remove(local_type);

        if is_group(field) {
            let header = format!("{label}group {local_type} {tail}");
            return self.block(&header, implicit, &scope.name);
        }

        let mut entry = implicit.children("field");
        entry.sort_by_key(|member| member.number("number"));
        let numbers = entry.iter().map(|member| member.number("number"));
        if label != "repeated " || !numbers.eq([Some(1), Some(2)]) {
            return Err(Error(format!(
                "the map {name} must be a repeated entry with the fields 1 and 2"
            )));
        }
        let key = type_name(entry[0])?;
        let value = type_name(entry[1])?;
        self.line(&format!("map<{key}, {value}> {name} {tail};"));
        Ok(())
    }
}

/// Fields with several groups keep their order, since the groups would swap their indexes.
fn can_reorder(fields: &[DescriptorView]) -> bool {
    fields.iter().filter(|field| is_group(**field)).count() < 2
}

fn is_group(field: DescriptorView) -> bool {
    field.number("type") == Some(Type::Group as i32)
}

/// Ignores the oneof that the compiler generates for an optional proto3 field.
fn oneof_index(field: DescriptorView) -> Option<i32> {
    let index = field.number("oneof_index");
    index.filter(|_| !field.flag("proto3_optional"))
}

fn type_name(field: DescriptorView) -> Result<String, Error> {
    match field.number("type").and_then(|t| Type::try_from(t).ok()) {
        None | Some(Type::Message | Type::Enum) => Ok(field.identifier("type_name")?.to_owned()),
        Some(Type::Group) => Err(Error(format!(
            "the group {} needs a type of its own in the same scope",
            field.name()?
        ))),
        Some(scalar) => Ok(scalar.as_str_name()["TYPE_".len()..].to_ascii_lowercase()),
    }
}
