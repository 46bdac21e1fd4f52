//! Prices Protobuf input before `protox` or `prost-reflect` reads it, as neither takes a budget.
//!
//! Four bytes of a payload can become a message of a kilobyte in memory, and converting that
//! message visits all of its declared fields. [`charge_message`] therefore walks the wire format
//! first, without building anything. Input that it cannot follow gets the highest price.

use millrace_limits::{BudgetExhausted, WorkBudget};
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{Kind, MessageDescriptor};

/// A node of the map that holds the fields of a message.
const MESSAGE_UNITS: usize = 768;
pub const VALUE_UNITS: usize = 96;
pub const FIELD_VISIT_UNITS: usize = 8;
/// A field or a type in a descriptor pool, with its names and options.
pub const DEFINITION_UNITS: usize = 1024;
pub const COMPARISON_UNITS: usize = 128;
const TOKEN_UNITS: usize = 256;
const SOURCE_BYTE_UNITS: usize = 8;
/// More levels than a record can have and still be converted.
const MAX_DEPTH: usize = 256;

/// Estimates the memory for parsing `.proto` source.
pub fn source_units(source: &str) -> usize {
    let units = |byte| match byte {
        b';' | b'{' | b'<' => DEFINITION_UNITS,
        b',' | b'=' | b':' | b'.' => TOKEN_UNITS,
        _ => SOURCE_BYTE_UNITS,
    };
    source.bytes().map(units).sum()
}

/// Estimates the cost of encoding JSON, where each object may become a message with `max_fields`.
pub fn json_units(json: &str, max_fields: usize) -> usize {
    let tree_bytes = crate::cost::json_tree_bytes(json.as_bytes());
    let messages = (tree_bytes - json.len()) / MESSAGE_UNITS;
    tree_bytes + messages * (VALUE_UNITS + max_fields * FIELD_VISIT_UNITS)
}

/// Returns the price that [`charge_message`] would charge, or an error if it exceeds `max_units`.
pub fn message_units(
    descriptor: &MessageDescriptor,
    bytes: &[u8],
    max_units: usize,
) -> Result<usize, BudgetExhausted> {
    let budget = WorkBudget::new(max_units);
    charge_message(descriptor, bytes, &budget)?;
    Ok(max_units - budget.remaining())
}

/// Charges the memory and time for decoding a message and visiting its fields.
pub fn charge_message(
    descriptor: &MessageDescriptor,
    mut bytes: &[u8],
    budget: &WorkBudget,
) -> Result<(), BudgetExhausted> {
    let size = bytes.len();
    let mut walk = Walk {
        budget,
        any_bytes: 0,
        has_partial_any: false,
        is_malformed: false,
    };
    walk.message(Some(descriptor), &mut bytes, 0)?;
    let uncertain_bytes = if walk.is_malformed {
        size
    } else if walk.has_partial_any {
        walk.any_bytes
    } else {
        0
    };
    walk.budget
        .spend(uncertain_bytes * (MESSAGE_UNITS / 2 + VALUE_UNITS))
}

struct Walk<'a> {
    budget: &'a WorkBudget,
    /// The size of all messages of the type `Any`.
    any_bytes: usize,
    /// Whether an `Any` lacks its type or its value. The decoder merges repeated occurrences of a
    /// field, so the type of a value is then uncertain, and the highest price applies.
    has_partial_any: bool,
    /// Whether the input is too deep, or a field overruns its message. The decoder notices an
    /// overrun only after decoding that field.
    is_malformed: bool,
}

impl Walk<'_> {
    /// Walks to the end of a message or a group. An unknown group has no descriptor. Returns
    /// whether it ended with the end tag of a group.
    fn message(
        &mut self,
        descriptor: Option<&MessageDescriptor>,
        bytes: &mut &[u8],
        depth: usize,
    ) -> Result<bool, BudgetExhausted> {
        if depth > MAX_DEPTH {
            self.is_malformed = true;
            return Ok(false);
        }
        let declared = descriptor.map_or(0, |message| {
            message.fields().len() + message.extensions().len()
        });
        self.budget
            .spend(MESSAGE_UNITS + declared * FIELD_VISIT_UNITS)?;

        let size = bytes.len();
        let mut type_url = None;
        let mut value = None;
        let mut is_closed = false;
        while !bytes.is_empty() {
            let Ok((number, wire_type)) = decode_key(bytes) else {
                self.is_malformed = true;
                break;
            };
            let (kind, visits) =
                descriptor.map_or((None, 0), |message| field_kind(message, number));
            self.budget
                .spend(VALUE_UNITS + visits * FIELD_VISIT_UNITS)?;

            let length = match wire_type {
                WireType::Varint => decode_varint(bytes).map(|_| 0),
                WireType::ThirtyTwoBit => Ok(4),
                WireType::SixtyFourBit => Ok(8),
                WireType::LengthDelimited => decode_varint(bytes),
                WireType::StartGroup => {
                    let is_closed =
                        self.message(kind.as_ref().and_then(Kind::as_message), bytes, depth + 1)?;
                    self.is_malformed |= !is_closed;
                    continue;
                }
                WireType::EndGroup => {
                    is_closed = true;
                    break;
                }
            };
            let Some(mut content) = length
                .ok()
                .and_then(|length| bytes.split_off(..length as usize))
            else {
                self.is_malformed = true;
                break;
            };

            match (&kind, number) {
                (Some(Kind::String), 1) => type_url = str::from_utf8(content).ok(),
                (Some(Kind::Bytes), 2) => value = Some(content),
                _ => {}
            }
            match &kind {
                Some(Kind::Message(nested)) => {
                    _ = self.message(Some(nested), &mut content, depth + 1)?
                }
                None | Some(Kind::String | Kind::Bytes) => self.budget.spend(content.len())?,
                Some(_) if wire_type != WireType::LengthDelimited => {}
                Some(number) => self
                    .budget
                    .spend(packed_count(number, content) * VALUE_UNITS)?,
            }
        }

        // An `Any` holds another encoded message, which is charged too.
        if let Some(any) = descriptor.filter(|message| message.full_name() == "google.protobuf.Any")
        {
            self.any_bytes += size - bytes.len();
            let name = type_url.and_then(|url| url.rsplit('/').next());
            match (
                name.and_then(|name| any.parent_pool().get_message_by_name(name)),
                value,
            ) {
                (Some(packed), Some(mut value)) => {
                    self.budget.spend(2 * value.len())?;
                    self.message(Some(&packed), &mut value, depth + 1)?;
                }
                _ => self.has_partial_any = true,
            }
        }
        Ok(is_closed)
    }
}

/// Returns the type of a field, and the number of other fields that decoding it visits.
fn field_kind(message: &MessageDescriptor, number: u32) -> (Option<Kind>, usize) {
    match message.get_field(number) {
        Some(field) => (
            Some(field.kind()),
            field
                .containing_oneof()
                .map_or(0, |oneof| oneof.fields().len()),
        ),
        None => (
            message
                .get_extension(number)
                .map(|extension| extension.kind()),
            message.extensions().len(),
        ),
    }
}

fn packed_count(kind: &Kind, content: &[u8]) -> usize {
    match kind.wire_type() {
        WireType::ThirtyTwoBit => content.len() / 4,
        WireType::SixtyFourBit => content.len() / 8,
        _ => content.iter().filter(|byte| **byte < 0x80).count(),
    }
}
