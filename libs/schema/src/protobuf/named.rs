//! Names the message type of a payload, and encodes a message whose type is given by its name.
//!
//! The JSON of a message does not state its type. The console shows the name next to the JSON, and
//! needs both to produce the same record again.

use super::indexes::message_type;
use super::{ProtobufSchema, price, record};
use crate::Error;
use millrace_limits::WorkBudget;
use prost_reflect::MessageDescriptor;

/// The price of passing one message while indexes are resolved.
const MESSAGE_VISIT_UNITS: usize = 8;

impl ProtobufSchema {
    /// Returns the full name of the message type that a payload's indexes select.
    pub(crate) fn message_name(&self, payload: &[u8]) -> Option<String> {
        Some(self.type_of(payload)?.full_name().to_owned())
    }

    fn type_of(&self, mut payload: &[u8]) -> Option<MessageDescriptor> {
        message_type(&self.file(), &mut payload).ok()
    }

    /// Encodes a message of the type with this full name, preceded by its indexes.
    pub(crate) fn encode_named(
        &self,
        name: &str,
        json: &str,
        budget: &WorkBudget,
    ) -> Result<Vec<u8>, Error> {
        let descriptor = self
            .file()
            .parent_pool()
            .get_message_by_name(name)
            .ok_or_else(|| unknown_message(name))?;
        let indexes = encode_indexes(&self.indexes(&descriptor, budget)?);
        budget.spend(price::json_units(json, self.max_fields))?;
        Ok([indexes, record::message_from_json(&descriptor, json)?].concat())
    }

    /// Tries the indexes in turn, so that the result always agrees with the decoder.
    fn indexes(
        &self,
        message: &MessageDescriptor,
        budget: &WorkBudget,
    ) -> Result<Vec<usize>, Error> {
        let (mut indexes, siblings) = match message.parent_message() {
            Some(parent) => (
                self.indexes(&parent, budget)?,
                parent.child_messages().len(),
            ),
            None => (Vec::new(), self.file().messages().len()),
        };
        for index in 0..siblings {
            indexes.push(index);
            budget.spend((indexes.len() + indexes.iter().sum::<usize>()) * MESSAGE_VISIT_UNITS)?;
            if self.type_of(&encode_indexes(&indexes)).as_ref() == Some(message) {
                return Ok(indexes);
            }
            indexes.pop();
        }
        Err(unknown_message(message.full_name()))
    }
}

pub(super) fn unknown_message(name: &str) -> Error {
    Error(format!(
        "the schema declares no message {name:.200}; give a full name, including the package"
    ))
}

fn encode_indexes(indexes: &[usize]) -> Vec<u8> {
    if indexes == [0] {
        return vec![0];
    }
    let mut bytes = Vec::new();
    for number in [indexes.len()].iter().chain(indexes) {
        prost::encoding::encode_varint(2 * *number as u64, &mut bytes);
    }
    bytes
}
