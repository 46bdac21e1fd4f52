//! Converts a Protobuf record to JSON one nested message at a time.
//!
//! A decoded message takes most of a kilobyte, so a list of 100,000 small ones exceeds the limit on
//! an operation's memory. Here, a large message is split into its nested messages and a *remainder*
//! with the other fields. Each *piece* is decoded, written and freed before the next.
//!
//! **Invariant:** the text is the same as if the record had been decoded as a whole.

use super::price;
use super::record::{self, FieldNames, WithDefaults};
use crate::{Error, cost};
use millrace_limits::WorkBudget;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};
use serde::ser::{self, Serialize, SerializeMap as _, Serializer};
use serde_json::value::RawValue;
use std::collections::HashMap;

/// A smaller message is decoded as a whole.
const MIN_SPLIT_BYTES: usize = 1024;

/// The memory of a piece up to this price is negligible, so only its time is charged.
const SMALL_PIECE_UNITS: usize = 1 << 20;

/// The ratio of a piece's price to the part of the price that stands for time.
const PRICE_PER_TIME_UNIT: usize = 4;

/// An encoded message, which is decoded while it is serialized.
pub struct EncodedMessage<'a> {
    pub descriptor: MessageDescriptor,
    pub bytes: &'a [u8],
    pub names: FieldNames,
    pub max_fields: usize,
    pub budget: &'a WorkBudget,
}

struct SplitMessage<'a> {
    /// The other fields, and an empty message for each singular field in `nested`. The decoder thus
    /// still decides which field of a `oneof` is set.
    remainder: Vec<u8>,
    /// The nested messages by their field's number.
    nested: HashMap<u32, Vec<EncodedMessage<'a>>>,
}

impl<'a> EncodedMessage<'a> {
    /// Returns `None` if the message must be decoded as a whole, also if it is malformed.
    fn split(&self) -> Option<SplitMessage<'a>> {
        if self.bytes.len() < MIN_SPLIT_BYTES
            || is_well_known(&self.descriptor)
            || self.descriptor.extensions().len() > 0
        {
            return None;
        }

        let mut remainder = Vec::new();
        let mut nested = HashMap::<_, Vec<_>>::new();
        let mut rest = self.bytes;
        while !rest.is_empty() {
            let start = rest;
            let (number, wire_type) = decode_key(&mut rest).ok()?;
            let key = &start[..start.len() - rest.len()];
            let field = self
                .descriptor
                .get_field(number)
                .filter(|_| wire_type == WireType::LengthDelimited);
            let Some((descriptor, field)) = field.as_ref().and_then(separable_type).zip(field)
            else {
                skip_field(wire_type, number, &mut rest, DecodeContext::default()).ok()?;
                let encoded = &start[..start.len() - rest.len()];
                self.budget
                    .spend(price::FIELD_VISIT_UNITS + encoded.len())
                    .ok()?;
                remainder.extend_from_slice(encoded);
                continue;
            };

            self.budget.spend(price::VALUE_UNITS).ok()?;
            let length = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
            let messages = nested.entry(number).or_default();
            if !field.is_list() {
                // The decoder merges the occurrences of a singular field.
                if !messages.is_empty() {
                    return None;
                }
                remainder.extend(key.iter().chain(&[0]));
            }
            messages.push(EncodedMessage {
                descriptor,
                bytes: rest.split_off(..length)?,
                ..*self
            });
        }

        (!nested.is_empty()).then_some(SplitMessage { remainder, nested })
    }

    fn decode_piece(&self, bytes: &[u8]) -> Result<DynamicMessage, Error> {
        let units = price::message_units(&self.descriptor, bytes, self.budget.remaining())
            .inspect_err(|_| cost::exhaust(self.budget))?;
        self.budget.spend(match units {
            ..=SMALL_PIECE_UNITS => units / PRICE_PER_TIME_UNIT,
            _ => units,
        })?;
        record::decode(&self.descriptor, bytes)
    }
}

impl Serialize for EncodedMessage<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Some(SplitMessage { remainder, nested }) = self.split() else {
            let message = self.decode_piece(self.bytes).map_err(ser::Error::custom)?;
            return WithDefaults(&message, self.names).serialize(serializer);
        };
        let json = self.decode_piece(&remainder).and_then(|message| {
            // This text is charged when it is copied to the output, so here it only has to fit.
            let limit = WorkBudget::new(self.budget.remaining());
            let json =
                record::to_json(&WithDefaults(&message, self.names), self.max_fields, &limit);
            if limit.remaining() == 0 {
                cost::exhaust(self.budget);
            }
            json
        });
        let json = json.map_err(ser::Error::custom)?;
        let members: HashMap<&str, &RawValue> =
            serde_json::from_str(&json).map_err(ser::Error::custom)?;
        let mut object = serializer.serialize_map(None)?;
        for field in self.descriptor.fields() {
            let name = match self.names {
                FieldNames::Json => field.json_name(),
                FieldNames::Declared => field.name(),
            };
            match (members.get(name), nested.get(&field.number())) {
                (None, _) => {}
                (Some(member), None) => object.serialize_entry(name, member)?,
                (Some(_), Some(items)) if field.is_list() => object.serialize_entry(name, items)?,
                (Some(_), Some(single)) => object.serialize_entry(name, &single[0])?,
            }
        }
        object.end()
    }
}

/// Returns the type of a field whose messages can be decoded separately from their parent.
fn separable_type(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    match field.kind() {
        Kind::Message(_) if field.is_map() || field.is_group() => None,
        Kind::Message(message) if field.is_list() || !is_well_known(&message) => Some(message),
        _ => None,
    }
}

/// Returns whether the type may have a special JSON form, as `Timestamp` and `Any` do.
fn is_well_known(message: &MessageDescriptor) -> bool {
    message.full_name().starts_with("google.protobuf.")
}
