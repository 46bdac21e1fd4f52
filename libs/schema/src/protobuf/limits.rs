//! Rejects `.proto` files that would overflow the stack or take too long to compile.
//!
//! The parser (`protox`) and the linker (`prost-reflect`) recurse without a limit, and are
//! quadratic in some inputs. [`check_source`] therefore scans the text before it is parsed, and
//! [`check_file`] checks the sizes of the definitions before they are linked.

use super::aggregate;
use crate::Error;
use prost_reflect::prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto};
use std::ops::Range;

const MAX_NESTING: usize = 32;
/// Each part of an option's name, as in `(a).b.c`, nests a message.
const MAX_NAME_PARTS: usize = 64;
/// Every field stores its full name, so a long prefix is multiplied.
const MAX_FULL_NAME_BYTES: usize = 512;
const MAX_FIELDS: usize = 10_000;
/// The linker compares every field with every reserved range.
const MAX_RANGES: usize = 1_000;

/// A type's name with its keyword and label.
const MAX_BLOCK_HEAD_BYTES: usize = MAX_FULL_NAME_BYTES + 16;
const MAX_COPIED_OPTION_BYTES: usize = 128 * 1024;

/// Tracks the text that the parser multiplies: it copies the name in `extend NAME {` into each
/// field, and the options in `extensions 1, 2 to 3 [OPTIONS]` into each range.
#[derive(Default)]
struct CopiedText {
    name_bytes: usize,
    commas: usize,
    /// The position of each open `[`, and the number of commas before it.
    open_lists: Vec<(usize, usize)>,
    option_bytes: usize,
}

impl CopiedText {
    /// Takes the next byte outside strings and comments.
    fn scan(&mut self, byte: u8, position: usize) -> Result<(), String> {
        match byte {
            b'{' if self.name_bytes > MAX_BLOCK_HEAD_BYTES => {
                return Err(format!("a name is longer than {MAX_FULL_NAME_BYTES} bytes"));
            }
            b'{' | b'}' | b';' | b'=' | b':' | b')' => (self.name_bytes, self.commas) = (0, 0),
            b',' => (self.name_bytes, self.commas) = (0, self.commas + 1),
            b'[' => self.open_lists.push((position, self.commas)),
            b']' => {
                let (start, copies) = self.open_lists.pop().unwrap_or_default();
                self.option_bytes += copies * (position - start);
                self.commas = 0;
            }
            _ => self.name_bytes += usize::from(byte.is_ascii_alphanumeric() || byte == b'_'),
        }
        if self.option_bytes > MAX_COPIED_OPTION_BYTES {
            return Err("too many ranges share these options".to_owned());
        }
        Ok(())
    }
}

/// Finds the values after a `=` that [`aggregate::wrap`] has to put in braces.
#[derive(Default)]
struct OptionValues {
    found: Vec<Range<usize>>,
    follows_equals: bool,
    /// Whether the option's name has parentheses, unlike `default`.
    is_custom: bool,
    /// The start and the nesting of the current list.
    open: Option<(usize, usize)>,
}

impl OptionValues {
    /// Takes a byte, or the first of a string or comment, with the position and nesting after it.
    fn scan(&mut self, source: &str, byte: u8, end: usize, nesting: usize) {
        let in_word = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-');
        match self.open {
            None if byte == b'[' && self.follows_equals => self.open = Some((end - 1, nesting)),
            None if self.follows_equals && self.is_custom && in_word(byte.into()) => {
                let start = end - 1;
                let word = source[start..].split(|c| !in_word(c)).next();
                let constant = word.filter(|word| aggregate::is_constant(word));
                self.found
                    .extend(constant.map(|word| start..start + word.len()));
            }
            Some((start, inner)) if nesting < inner => {
                self.found.push(start..end);
                self.open = None;
            }
            _ => {}
        }
        if !byte.is_ascii_whitespace() && !matches!(byte, b'/' | b'#') {
            let is_over = self.follows_equals || matches!(byte, b';' | b'{');
            self.is_custom = byte == b')' || self.is_custom && !is_over;
            self.follows_equals = byte == b'=';
        }
    }
}

/// Bounds the nesting of source text before it is parsed. Returns the positions of the values of
/// options that the parser cannot read.
pub fn check_source(source: &str) -> Result<Vec<Range<usize>>, Error> {
    let bytes = source.as_bytes();
    let mut closers = Vec::new();
    let mut dots = 0;
    let mut copied = CopiedText::default();
    let mut values = OptionValues::default();
    let mut position = 0;

    while let Some(&byte) = bytes.get(position) {
        let fail = move |problem: &str| {
            let line = 1 + bytes[..position].iter().filter(|&&b| b == b'\n').count();
            Error(format!("line {line}: {problem}"))
        };
        copied
            .scan(byte, position)
            .map_err(|problem| fail(&problem))?;
        position += 1;

        match (byte, bytes.get(position)) {
            (b'#', _) | (b'/', Some(b'/')) => {
                position += source[position..].find('\n').unwrap_or(bytes.len());
            }
            (b'/', Some(b'*')) => {
                let rest = &source[position + 1..];
                let end = rest.find("*/").filter(|&end| !rest[..=end].contains("/*"));
                position += 3 + end.ok_or_else(|| fail("a comment is nested or not closed"))?;
            }
            (b'"' | b'\'', _) => {
                let length = string_length(&bytes[position..], byte);
                position += length.ok_or_else(|| fail("a string is not closed"))?;
            }
            (b'{', _) => closers.push(b'}'),
            (b'[', _) => closers.push(b']'),
            (b'<', _) => closers.push(b'>'),
            (b'}' | b']' | b'>', _) if closers.pop() != Some(byte) => {
                return Err(fail(&format!("unexpected '{}'", char::from(byte))));
            }
            (b'.', _) => dots += 1,
            (b'=' | b';' | b':' | b',', _) => dots = 0,
            _ => {}
        }

        values.scan(source, byte, position, closers.len());
        if closers.len() > MAX_NESTING {
            return Err(fail(&format!("nested deeper than {MAX_NESTING} levels")));
        }
        if dots >= MAX_NAME_PARTS {
            let problem = format!("a name has more than {MAX_NAME_PARTS} parts");
            return Err(fail(&problem));
        }
    }
    Ok(values.found)
}

/// Returns the length of a string literal's remainder, including the closing quote.
fn string_length(bytes: &[u8], quote: u8) -> Option<usize> {
    let mut escaped = false;
    for (index, &byte) in bytes.iter().take_while(|&&b| b != b'\n').enumerate() {
        if byte == quote && !escaped {
            return Some(index + 1);
        }
        escaped = byte == b'\\' && !escaped;
    }
    None
}

/// Bounds a parsed file before it is linked.
pub fn check_file(file: &FileDescriptorProto) -> Result<(), Error> {
    let package = file.package().len();
    check_name(0, file.package())?;
    // Each error of the linker has a copy of its file's path.
    check_names(file.dependency.iter().map(String::as_str))?;
    check_names(file.extension.iter().map(|extension| extension.name()))?;
    for service in &file.service {
        check_name(package, service.name())?;
        check_names(service.method.iter().map(|method| method.name()))?;
    }
    check_types(package, &file.message_type, &file.enum_type)
}

fn check_types(
    prefix_bytes: usize,
    messages: &[DescriptorProto],
    enums: &[EnumDescriptorProto],
) -> Result<(), Error> {
    for message in messages {
        let name_bytes = check_name(prefix_bytes, message.name())?;
        let fields = message.field.iter().chain(&message.extension);
        check_names(fields.map(|field| field.name()))?;
        check_names(message.oneof_decl.iter().map(|oneof| oneof.name()))?;
        let reserved = message.reserved_range.iter().map(|r| (r.start(), r.end()));
        let extensions = message.extension_range.iter().map(|r| (r.start(), r.end()));
        let ranges = reserved
            .chain(extensions)
            .map(|(start, end)| (start, end.saturating_sub(1)));
        check_members(message.name(), message.field.len(), ranges.collect())?;
        check_types(name_bytes, &message.nested_type, &message.enum_type)?;
    }
    for enumeration in enums {
        let name = enumeration.name();
        check_name(prefix_bytes, name)?;
        check_names(enumeration.value.iter().map(|value| value.name()))?;
        let ranges = enumeration
            .reserved_range
            .iter()
            .map(|range| (range.start(), range.end()));
        check_members(name, enumeration.value.len(), ranges.collect())?;
    }
    Ok(())
}

/// A member's name is copied for each of its options, and for each conflict with another member.
fn check_names<'a>(mut names: impl Iterator<Item = &'a str>) -> Result<(), Error> {
    names.try_for_each(|name| check_name(0, name).map(drop))
}

pub fn check_name(prefix_bytes: usize, name: &str) -> Result<usize, Error> {
    let bytes = prefix_bytes + name.len();
    if bytes > MAX_FULL_NAME_BYTES {
        return Err(Error(format!(
            "the full name of {name:.64} is longer than {MAX_FULL_NAME_BYTES} bytes"
        )));
    }
    Ok(bytes + 1)
}

fn check_members(name: &str, members: usize, mut ranges: Vec<(i32, i32)>) -> Result<(), Error> {
    if members > MAX_FIELDS || ranges.len() > MAX_RANGES {
        return Err(Error(format!(
            "{name} has more than {MAX_FIELDS} members or {MAX_RANGES} ranges of numbers"
        )));
    }
    ranges.sort_unstable();
    match ranges.windows(2).find(|pair| pair[1].0 <= pair[0].1) {
        Some(pair) => Err(Error(format!(
            "{name} has the number {} in two ranges",
            pair[1].0
        ))),
        None => Ok(()),
    }
}
