//! Prints a file descriptor as `.proto` source.
//!
//! The output is a schema's canonical or normalized text, so it has a fixed layout and no comments.
//! The input may be a client's unvalidated descriptor, so names are checked before they are
//! printed. `message.rs` prints messages and fields, and this file the rest.

mod message;

use super::descriptor::DescriptorView;
use super::indexes::MapEntries;
use super::options::{self, quote};
use crate::{Error, MAX_DEPENDENCY_BYTES};
use message::Scope;
use prost_reflect::{DescriptorPool, DynamicMessage, Value};

/// The order in which imports, fields, enums and reservations are printed.
#[derive(Clone, Copy, PartialEq)]
pub enum PrintOrder {
    Declared,
    /// As declared, but with oneofs after the other fields, as Confluent's Java client prints them.
    Canonical,
    /// For the normalized text.
    Sorted,
}

/// Prints a `FileDescriptorProto`, with the options that `pool` defines.
pub fn source(
    file: &DynamicMessage,
    pool: &DescriptorPool,
    order: PrintOrder,
    entries: MapEntries,
) -> Result<String, Error> {
    let file = DescriptorView(file);
    let syntax = match file.text("syntax") {
        None | Some("" | "proto2") => "proto2",
        Some("proto3") => "proto3",
        Some(other) => {
            return Err(Error(format!(
                "the syntax \"{other:.64}\" is not supported; use proto2 or proto3"
            )));
        }
    };
    let mut printer = Printer {
        pool,
        order,
        entries,
        syntax,
        depth: 0,
        text: String::new(),
    };
    printer.file(file)?;
    Ok(printer.text)
}

struct Printer<'a> {
    pool: &'a DescriptorPool,
    order: PrintOrder,
    entries: MapEntries<'a>,
    syntax: &'static str,
    depth: usize,
    text: String,
}

impl Printer<'_> {
    fn line(&mut self, line: &str) {
        self.text.extend(std::iter::repeat_n("  ", self.depth));
        self.text.extend([line, "\n"]);
    }

    fn open(&mut self, header: &str) -> Result<(), Error> {
        if self.text.len() > MAX_DEPENDENCY_BYTES {
            return Err(Error("the formatted schema is too large".to_owned()));
        }
        if self.depth == 0 {
            self.line("");
        }
        self.line(&format!("{header} {{"));
        self.depth += 1;
        Ok(())
    }

    fn close(&mut self) {
        self.depth -= 1;
        self.line("}");
    }

    /// Prints lines that are separated from the preceding ones by an empty line.
    fn paragraph(&mut self, lines: &[String]) {
        if !lines.is_empty() {
            self.line("");
        }
        lines.iter().for_each(|line| self.line(line));
    }

    fn sort<T, K: Ord>(&self, items: &mut [T], key: impl FnMut(&T) -> K) {
        if self.order == PrintOrder::Sorted {
            items.sort_by_cached_key(key);
        }
    }

    fn option_statements(&self, element: DescriptorView) -> Result<Vec<String>, Error> {
        Ok(options::of(element, self.pool)?
            .into_iter()
            .map(|option| format!("option {option};"))
            .collect())
    }

    fn options(&mut self, element: DescriptorView) -> Result<(), Error> {
        for statement in self.option_statements(element)? {
            self.line(&statement);
        }
        Ok(())
    }

    fn file(&mut self, file: DescriptorView) -> Result<(), Error> {
        self.line(&format!("syntax = \"{}\";", self.syntax));
        let mut scope_name = String::new();
        if file.text("package").is_some_and(|name| !name.is_empty()) {
            let package = file.identifier("package")?;
            self.line(&format!("package {package};"));
            scope_name = format!(".{package}");
        }
        self.imports(file);
        self.paragraph(&self.option_statements(file)?);
        let mut scope = Scope::new(scope_name, file, "message_type", self.entries)?;
        self.definitions(file, &mut scope)?;
        for service in file.children("service") {
            self.service(service)?;
        }
        Ok(())
    }

    fn imports(&mut self, file: DescriptorView) {
        let paths = file.values("dependency").iter().filter_map(Value::as_str);
        let mut imports: Vec<_> = paths.map(|path| (path, "")).collect();
        for (list, modifier) in [
            ("public_dependency", "public "),
            ("weak_dependency", "weak "),
        ] {
            for index in file.values(list).iter().filter_map(Value::as_i32) {
                if let Some(import) = imports.get_mut(index as usize) {
                    import.1 = modifier;
                }
            }
        }
        self.sort(&mut imports, |import| import.0);
        let line = |(path, modifier)| format!("import {modifier}{};", quote(path));
        self.paragraph(&imports.into_iter().map(line).collect::<Vec<_>>());
    }

    fn enumeration(&mut self, enumeration: DescriptorView) -> Result<(), Error> {
        self.open(&format!("enum {}", enumeration.name()?))?;
        self.options(enumeration)?;
        self.reserved(enumeration, 0);
        let mut values = enumeration.children("value");
        // The first value is the default, so it keeps its position.
        if let Some(rest) = values.get_mut(1..) {
            self.sort(rest, |value| value.number("number"));
        }
        for value in values {
            let name = value.name()?;
            let number = value.number("number").unwrap_or(0);
            let options = bracketed(&options::of(value, self.pool)?);
            self.line(&format!("{name} = {number}{options};"));
        }
        self.close();
        Ok(())
    }

    /// Prints the reserved numbers and names. `end_offset` is 1 for messages, whose ranges exclude
    /// their end, and 0 for enums.
    fn reserved(&mut self, element: DescriptorView, end_offset: i32) {
        let mut ranges = element.children("reserved_range");
        self.sort(&mut ranges, |range| range.number("start"));
        let ranges = ranges.iter().map(|item| range(*item, end_offset)).collect();
        let mut names: Vec<_> = element
            .values("reserved_name")
            .iter()
            .filter_map(Value::as_str)
            .map(quote)
            .collect();
        self.sort(&mut names, String::clone);
        for list in [ranges, names] {
            if !list.is_empty() {
                self.line(&format!("reserved {};", list.join(", ")));
            }
        }
    }

    fn service(&mut self, service: DescriptorView) -> Result<(), Error> {
        self.open(&format!("service {}", service.name()?))?;
        self.options(service)?;
        for method in service.children("method") {
            let stream = |side| if method.flag(side) { "stream " } else { "" };
            let header = format!(
                "rpc {}({}{}) returns ({}{})",
                method.name()?,
                stream("client_streaming"),
                method.identifier("input_type")?,
                stream("server_streaming"),
                method.identifier("output_type")?,
            );
            if self.option_statements(method)?.is_empty() {
                self.line(&format!("{header};"));
            } else {
                self.open(&header)?;
                self.options(method)?;
                self.close();
            }
        }
        self.close();
        Ok(())
    }
}

fn bracketed(options: &[String]) -> String {
    match options {
        [] => String::new(),
        _ => format!(" [{}]", options.join(", ")),
    }
}

fn range(range: DescriptorView, end_offset: i32) -> String {
    const MAX_FIELD_NUMBER: i32 = (1 << 29) - 1;
    let first = range.number("start").unwrap_or(0);
    let last = range.number("end").unwrap_or(0).saturating_sub(end_offset);
    if first == last {
        first.to_string()
    } else if last == i32::MAX || (end_offset == 1 && last >= MAX_FIELD_NUMBER) {
        format!("{first} to max")
    } else {
        format!("{first} to {last}")
    }
}
