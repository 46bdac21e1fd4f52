//! Converts an Avro payload to JSON text.
//!
//! The text is written directly from the tokens of a [`Reader`], so fields keep the schema's order.
//! Bytes become a string with one code point for each byte. NaN and the infinities become strings.

use super::binary::{Reader, Token};
use super::model::{Kind, TypeId, Types};
use super::readable::needs_wrapper;
use super::text::{into_string, push_json, quote};
use super::{AvroSchema, FieldError};
use crate::cost::{self, TEXT_BYTE_UNITS, escaped_bytes};
use crate::{Displayed, Error};
use millrace_limits::WorkBudget;

/// The form of the JSON output: for programs, or for people.
#[derive(Clone, Copy, PartialEq)]
pub enum JsonStyle {
    /// The specification's JSON encoding.
    Specification,
    /// Unions have a wrapper only where `readable.rs` needs one, and logical types are formatted.
    Readable,
}

pub fn to_json(
    schema: &AvroSchema,
    payload: &[u8],
    style: JsonStyle,
    budget: &WorkBudget,
) -> Result<Displayed, Error> {
    budget.spend(payload.len())?;
    let mut decoder = Decoder {
        types: &schema.types,
        reader: Reader::new(&schema.types, payload),
        style,
        output: Vec::with_capacity(payload.len() + 64),
        wrappers: Vec::new(),
        rejected_values: 0,
        charged_bytes: 0,
        budget,
    };
    let result = decoder.value(schema.root, 0);
    if decoder.reader.budget.remaining() == 0 {
        cost::exhaust(decoder.budget);
    }
    result.map_err(|error| error.into_error(schema))?;
    decoder.reader.finish()?;
    Ok(Displayed {
        json: into_string(decoder.output),
        wrappers: decoder.wrappers,
    })
}

struct Decoder<'a> {
    types: &'a Types,
    reader: Reader<'a>,
    style: JsonStyle,
    output: Vec<u8>,
    wrappers: Vec<usize>,
    /// The number of values in the output that the encoder would reject, such as invalid decimals.
    rejected_values: usize,
    /// The length of the output that has been charged to the budget.
    charged_bytes: usize,
    budget: &'a WorkBudget,
}

impl Decoder<'_> {
    /// Charges the output so far, and a string that is about to be written.
    fn charge(&mut self, upcoming: &[u8]) -> Result<(), Error> {
        let bytes =
            (self.output.len() + escaped_bytes(upcoming)).saturating_sub(self.charged_bytes);
        self.charged_bytes += bytes;
        Ok(self.budget.spend(bytes * TEXT_BYTE_UNITS)?)
    }

    fn value(&mut self, id: TypeId, depth: usize) -> Result<(), FieldError> {
        let token = self.reader.read(id, depth)?;
        self.charge(match token {
            Token::Text(text) => text.as_bytes(),
            Token::Bytes(bytes) => bytes,
            _ => &[],
        })?;

        let is_readable = self.style == JsonStyle::Readable;
        let logical = self.types[id].logical.filter(|_| is_readable);
        if let Some(logical) = logical
            && let Some(json) = logical.to_json(&token)
        {
            self.rejected_values += usize::from(logical.rejects(&token, &json));
            self.output.extend(json.as_bytes());
            return Ok(());
        }

        match token {
            Token::Null => self.output.extend(b"null"),
            Token::Boolean(value) => push_json(&mut self.output, &value),
            Token::Integer(value) => push_json(&mut self.output, &value),
            Token::Float(value) if value.is_finite() => push_json(&mut self.output, &value),
            Token::Double(value) if value.is_finite() => push_json(&mut self.output, &value),
            Token::Float(value) => self.non_finite(value.into()),
            Token::Double(value) => self.non_finite(value),
            Token::Text(text) => push_json(&mut self.output, text),
            Token::Bytes(bytes) => {
                let code_points = bytes.iter().copied().map(char::from);
                push_json(&mut self.output, &String::from_iter(code_points));
            }
            Token::Branch(id) if matches!(self.types[id].kind, Kind::Null) => {
                self.value(id, depth + 1)?;
            }
            Token::Branch(branch) if is_readable => self.readable_branch(id, branch, depth + 1)?,
            Token::Branch(id) => {
                self.output.push(b'{');
                self.key(self.types[id].full_name());
                self.value(id, depth + 1)?;
                self.output.push(b'}');
            }
            Token::Record(fields) => {
                self.output.push(b'{');
                for field in fields {
                    self.key(&field.name);
                    let result = self.value(field.type_id, depth + 1);
                    result.map_err(|error| error.within(&field.name))?;
                }
                self.output.push(b'}');
            }
            Token::Array(items) => self.array(items, depth + 1)?,
            Token::Map(values) => self.map(values, depth + 1)?,
        }
        Ok(())
    }

    fn readable_branch(
        &mut self,
        union: TypeId,
        branch: TypeId,
        depth: usize,
    ) -> Result<(), FieldError> {
        let start = self.output.len();
        let earlier_wrappers = self.wrappers.len();
        let earlier_rejected = self.rejected_values;
        self.value(branch, depth)?;
        let is_rejected = self.rejected_values > earlier_rejected;
        let json = &self.output[start..];
        if let Kind::Union(branches) = &self.types[union].kind
            && needs_wrapper(self.types, branches, branch, json, is_rejected, self.budget)?
        {
            // Inserting the wrapper moves the text of the value.
            self.budget.spend(json.len()).map_err(Error::from)?;
            let wrapper = format!("{{\"{}\":", self.types[branch].full_name());
            for nested in &mut self.wrappers[earlier_wrappers..] {
                *nested += wrapper.len();
            }
            self.wrappers.insert(earlier_wrappers, start);
            self.output.splice(start..start, wrapper.into_bytes());
            self.output.push(b'}');
        }
        Ok(())
    }

    fn array(&mut self, items: TypeId, depth: usize) -> Result<(), FieldError> {
        let mut left_in_block = 0;
        let mut index = 0_usize;
        self.output.push(b'[');
        while self.reader.has_item(&mut left_in_block)? {
            self.output.extend((index > 0).then_some(b','));
            self.value(items, depth)
                .map_err(|error| error.within(index))?;
            index += 1;
        }
        self.output.push(b']');
        Ok(())
    }

    fn map(&mut self, values: TypeId, depth: usize) -> Result<(), FieldError> {
        let mut left_in_block = 0;
        self.output.push(b'{');
        while self.reader.has_item(&mut left_in_block)? {
            let key = self.reader.text()?;
            self.charge(key.as_bytes())?;
            self.key(key);
            self.value(values, depth)
                .map_err(|error| error.within(quote(key)))?;
        }
        self.output.push(b'}');
        Ok(())
    }

    fn key(&mut self, key: &str) {
        if self.output.last() != Some(&b'{') {
            self.output.push(b',');
        }
        push_json(&mut self.output, key);
        self.output.push(b':');
    }

    fn non_finite(&mut self, value: f64) {
        let name = match value {
            f64::INFINITY => "Infinity",
            f64::NEG_INFINITY => "-Infinity",
            _ => "NaN",
        };
        push_json(&mut self.output, name);
    }
}
