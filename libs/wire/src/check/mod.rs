//! The checker validates a message's bytes against Kafka's schema before they are decoded.
//!
//! The decoders allocate memory based on the counts that they read, so untrusted input must be
//! checked first. The checker makes one pass over the body without allocating. It accepts only a
//! complete message of the given version, in which:
//!
//! - every length fits in the remaining bytes (for arrays, using the minimum element size);
//! - strings are valid UTF-8;
//! - nulls appear only where the version allows them;
//! - tagged fields have exactly their declared size and are in ascending order;
//! - no length or count exceeds Kafka's own limits;
//! - no bytes follow the message, if it is a response.
//!
//! A valid message can still grow when decoded: a 2-byte element may become a 100-byte struct. The
//! checker adds up the memory that the structs will need and fails at [`decoded_limit_bytes`].
//! Strings, bytes and records are not counted, because they share the body's memory. The contents
//! of records are not inspected.
//!
//! **Architecture invariant:** every message is checked here before it is decoded (see `codec`).

mod cursor;
pub mod schema;

pub(crate) use cursor::Cursor;

use crate::{ApiKey, Error};
use schema::{Field, Kind, Message, Structure};

/// The reason why a field is invalid. Each message is phrased to follow the field's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FieldError {
    #[error("needs {needed} bytes, but only {remaining} remain")]
    Truncated { needed: usize, remaining: usize },
    #[error("has a variable-length integer of more than 32 bits")]
    LongVarint,
    #[error("has invalid negative length {0}")]
    NegativeLength(i32),
    #[error(
        "has {count} elements of at least {min_bytes} bytes each, but only {remaining} bytes remain"
    )]
    LongArray {
        count: usize,
        min_bytes: usize,
        remaining: usize,
    },
    #[error("has length {length}, but Kafka 4.4 allows at most {limit}")]
    OverLimit { length: usize, limit: usize },
    #[error("is null, which this version does not allow")]
    Null,
    #[error("is not valid UTF-8")]
    NotUtf8,
    #[error("has presence marker {0}, expected 1 (present) or -1 (null)")]
    Presence(i8),
    #[error("are out of order: tag {0} is not greater than the previous tag")]
    TagOrder(u32),
    #[error("include tag {0}, but the maximum is 2147483647")]
    TagRange(u32),
    #[error("has tag {0}, which does not exist in this version")]
    TagVersion(u32),
    #[error("declares a size that is {0} bytes larger than its value")]
    TagSize(usize),
    #[error("would bring the decoded message above the memory limit of {limit} bytes")]
    Memory { limit: usize },
    #[error("is followed by {0} unexpected bytes")]
    Trailing(usize),
}

// The limits that Kafka 4.4's decoders enforce regardless of the remaining bytes (`MessageUtil`).
const MAX_ARRAY_LENGTH: usize = 1_000_000;
const MAX_TAGGED_FIELDS: usize = 10_000;
const MAX_STRING_BYTES: usize = i16::MAX as usize;

fn check_limit(length: usize, limit: usize) -> Result<usize, FieldError> {
    if length > limit {
        return Err(FieldError::OverLimit { length, limit });
    }
    Ok(length)
}

/// Returns the memory limit for the decoded structs of a message with this body size: 16 times the
/// body plus 4 MiB, capped at 256 MiB. Legitimate messages rarely need more than 5 times their
/// size, although structs that hold only a very short name can need 12 times.
pub fn decoded_limit_bytes(body_bytes: usize) -> usize {
    const BASE_BYTES: usize = 4 << 20;
    const GROWTH: usize = 16;
    const MAX_BYTES: usize = 256 << 20;
    body_bytes
        .saturating_mul(GROWTH)
        .saturating_add(BASE_BYTES)
        .min(MAX_BYTES)
}

/// The memory that an unknown tagged field takes in its `BTreeMap`. The first field also allocates
/// the map's first node.
const FIRST_UNKNOWN_TAG_BYTES: usize = 448;
const NEXT_UNKNOWN_TAG_BYTES: usize = 96;

/// The memory for one element of a string or bytes array: at most an optional handle to the body's
/// memory.
const HANDLE_BYTES: usize = size_of::<Option<bytes::Bytes>>();

/// Measurements of a valid message, from which a server can estimate the cost of handling it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MessageShape {
    /// The encoded length, without trailing bytes.
    pub length: usize,
    /// The memory for the decoded structs.
    pub decoded_bytes: usize,
    /// The number of elements in all arrays.
    pub elements: usize,
    /// The total length of all strings.
    pub string_bytes: usize,
    /// The total length of all bytes and records fields.
    pub binary_bytes: usize,
    /// The bytes needed to give every array element a copy of the strings that precede it in the
    /// enclosing structs, such as the group ID and topic name for each partition.
    pub inherited_bytes: usize,
}

/// Returns the schema of an API's request.
pub fn request_schema(api: ApiKey) -> &'static Message {
    &schema::REQUESTS[api.index()]
}

/// Validates a request like [`request`], and measures it.
pub fn request_shape(api: ApiKey, version: i16, body: &[u8]) -> Result<MessageShape, Error> {
    message(request_schema(api), api, version, body, false)
}

/// Validates a request and returns its length. Trailing bytes are ignored, as in Kafka:
/// librdkafka's Metadata request for all topics (version 9 and later) has three extra bytes.
pub fn request(api: ApiKey, version: i16, body: &[u8]) -> Result<usize, Error> {
    request_shape(api, version, body).map(|shape| shape.length)
}

/// Validates that `body` is exactly one response of this API and version.
pub fn response(api: ApiKey, version: i16, body: &[u8]) -> Result<(), Error> {
    response_shape(api, version, body).map(drop)
}

/// Validates a response like [`response`], and measures it.
pub fn response_shape(api: ApiKey, version: i16, body: &[u8]) -> Result<MessageShape, Error> {
    message(&schema::RESPONSES[api.index()], api, version, body, true)
}

/// Returns the positions of the length prefixes of all bytes and records fields in a valid
/// response, in order.
pub(crate) fn bytes_field_positions(
    api: ApiKey,
    version: i16,
    body: &[u8],
) -> Result<Vec<usize>, Error> {
    let mut positions = Vec::new();
    let message = &schema::RESPONSES[api.index()];
    check_body_collecting(message, version, body, true, Some(&mut positions))?;
    Ok(positions)
}

fn message(
    message: &Message,
    api: ApiKey,
    version: i16,
    body: &[u8],
    reject_trailing: bool,
) -> Result<MessageShape, Error> {
    if !api.versions().contains(&version) {
        return Err(Error::UnsupportedVersion { api, version });
    }
    check_body(message, version, body, reject_trailing)
}

/// Returns a validator for the key of the group record at index `at` of the schema table.
pub(crate) fn group_record_key(at: usize, version: i16) -> impl FnOnce(&[u8]) -> Result<(), Error> {
    move |body| check_body(&schema::group_records::KEYS[at], version, body, true).map(drop)
}

/// Returns a validator for the value of the group record at index `at`, whose versions are 0 to
/// `last`.
pub(crate) fn group_record_value(
    at: usize,
    version: i16,
    last: i16,
) -> impl FnOnce(&[u8]) -> Result<(), Error> {
    record_value(&schema::group_records::VALUES[at], version, last)
}

pub(crate) fn transaction_record_key(body: &[u8]) -> Result<(), Error> {
    check_body(&schema::transaction_records::KEYS[0], 0, body, true).map(drop)
}

pub(crate) fn transaction_record_value(
    version: i16,
    last: i16,
) -> impl FnOnce(&[u8]) -> Result<(), Error> {
    record_value(&schema::transaction_records::VALUES[0], version, last)
}

fn record_value(
    value: &'static Message,
    version: i16,
    last: i16,
) -> impl FnOnce(&[u8]) -> Result<(), Error> {
    move |body| match version {
        _ if (0..=last).contains(&version) => check_body(value, version, body, true).map(drop),
        _ => Err(Error::UnknownRecordVersion {
            message: value.name,
            version,
            last,
        }),
    }
}

fn check_body(
    message: &Message,
    version: i16,
    body: &[u8],
    reject_trailing: bool,
) -> Result<MessageShape, Error> {
    check_body_collecting(message, version, body, reject_trailing, None)
}

fn check_body_collecting(
    message: &Message,
    version: i16,
    body: &[u8],
    reject_trailing: bool,
    bytes_field_positions: Option<&mut Vec<usize>>,
) -> Result<MessageShape, Error> {
    let limit = decoded_limit_bytes(body.len());
    let mut checker = Checker {
        cursor: Cursor::new(body),
        version,
        is_flexible: version >= message.first_flexible,
        limit,
        budget: limit,
        field: "the body",
        bytes_field_positions,
        shape: MessageShape::default(),
        scope_bytes: 0,
    };
    let result = checker
        .fields(message.fields)
        .and_then(|()| match checker.cursor.remaining() {
            bytes if bytes > 0 && reject_trailing => Err(FieldError::Trailing(bytes)),
            _ => Ok(MessageShape {
                length: checker.cursor.position(),
                decoded_bytes: limit - checker.budget,
                ..checker.shape
            }),
        });
    result.map_err(|problem| Error::Malformed {
        message: message.name,
        version,
        field: checker.field,
        at_byte: checker.cursor.position(),
        problem,
    })
}

/// The state of one validation pass over a message body.
struct Checker<'a> {
    cursor: Cursor<'a>,
    version: i16,
    is_flexible: bool,
    limit: usize,
    /// The part of the memory limit that is still unused.
    budget: usize,
    /// The name of the field being checked, for error messages.
    field: &'static str,
    /// If set, collects the position of every bytes or records field.
    bytes_field_positions: Option<&'a mut Vec<usize>>,
    shape: MessageShape,
    /// The total length of the string fields read so far in the enclosing structs.
    scope_bytes: usize,
}

/// The width in bytes of a non-compact length prefix.
#[derive(Clone, Copy)]
enum LengthWidth {
    Two,
    Four,
}

impl Checker<'_> {
    fn fields(&mut self, fields: &'static [Field]) -> Result<(), FieldError> {
        let outer_scope_bytes = self.scope_bytes;
        for field in fields {
            if field.tag.is_none() && field.is_in(self.version) {
                self.field(field)?;
            }
        }
        if self.is_flexible {
            self.tagged_fields(fields)?;
        }
        self.scope_bytes = outer_scope_bytes;
        Ok(())
    }

    fn field(&mut self, field: &'static Field) -> Result<(), FieldError> {
        self.field = field.name;
        let is_nullable = field.is_nullable_in(self.version);
        if field.is_array {
            return self.array(field.kind, is_nullable);
        }
        let before = self.shape.string_bytes;
        self.value(field.kind, is_nullable)?;
        if let Kind::String = field.kind {
            self.scope_bytes += self.shape.string_bytes - before;
        }
        Ok(())
    }

    fn value(&mut self, kind: Kind, is_nullable: bool) -> Result<(), FieldError> {
        match kind {
            Kind::Fixed(bytes) => self.cursor.take(bytes).map(drop),
            Kind::String => {
                let bytes = self.bytes(LengthWidth::Two, is_nullable)?;
                // A compact length can encode longer strings than Kafka allows.
                let length = check_limit(bytes.len(), MAX_STRING_BYTES)?;
                std::str::from_utf8(bytes).map_err(|_| FieldError::NotUtf8)?;
                self.shape.string_bytes += length;
                Ok(())
            }
            Kind::Bytes => {
                if let Some(positions) = &mut self.bytes_field_positions {
                    positions.push(self.cursor.position());
                }
                let length = self.bytes(LengthWidth::Four, is_nullable)?.len();
                self.shape.binary_bytes += length;
                Ok(())
            }
            Kind::Structure(structure) if is_nullable => match self.cursor.u8()? as i8 {
                1 => self.structure(structure),
                -1 => Ok(()),
                other => Err(FieldError::Presence(other)),
            },
            Kind::Structure(structure) => self.structure(structure),
        }
    }

    fn structure(&mut self, structure: &'static Structure) -> Result<(), FieldError> {
        self.fields(structure.fields)
    }

    fn array(&mut self, kind: Kind, is_nullable: bool) -> Result<(), FieldError> {
        let Some(count) = self.length(LengthWidth::Four, is_nullable)? else {
            return Ok(());
        };
        let (min_bytes, decoded_bytes) = match kind {
            Kind::Fixed(bytes) => (bytes, bytes),
            Kind::String | Kind::Bytes if self.is_flexible => (1, HANDLE_BYTES),
            Kind::String => (2, HANDLE_BYTES),
            Kind::Bytes => (4, HANDLE_BYTES),
            Kind::Structure(structure) => (
                structure.min_bytes[self.version as usize],
                structure.decoded_bytes,
            ),
        };
        let remaining = self.cursor.remaining();
        let needed = count.saturating_mul(min_bytes);
        if needed > remaining {
            return Err(FieldError::LongArray {
                count,
                min_bytes,
                remaining,
            });
        }
        check_limit(count, MAX_ARRAY_LENGTH)?;
        self.charge(count.saturating_mul(decoded_bytes))?;
        self.shape.elements += count;
        self.shape.inherited_bytes += count * self.scope_bytes;
        if let Kind::Fixed(_) = kind {
            return self.cursor.take(needed).map(drop);
        }
        for _ in 0..count {
            self.value(kind, false)?;
        }
        Ok(())
    }

    fn bytes(&mut self, width: LengthWidth, is_nullable: bool) -> Result<&[u8], FieldError> {
        match self.length(width, is_nullable)? {
            Some(length) => self.cursor.take(length),
            None => Ok(&[]),
        }
    }

    fn length(
        &mut self,
        width: LengthWidth,
        is_nullable: bool,
    ) -> Result<Option<usize>, FieldError> {
        let length = if self.is_flexible {
            self.cursor
                .varint()?
                .checked_sub(1)
                .map(|length| length as usize)
        } else {
            let length = match width {
                LengthWidth::Two => i32::from(self.cursor.i16()?),
                LengthWidth::Four => self.cursor.i32()?,
            };
            match usize::try_from(length) {
                Ok(length) => Some(length),
                Err(_) if length == -1 => None,
                Err(_) => return Err(FieldError::NegativeLength(length)),
            }
        };
        match length {
            None if !is_nullable => Err(FieldError::Null),
            length => Ok(length),
        }
    }

    fn tagged_fields(&mut self, fields: &'static [Field]) -> Result<(), FieldError> {
        const FIELD: &str = "the tagged fields";
        self.field = FIELD;
        let mut previous_tag = None;
        let mut unknown_bytes = FIRST_UNKNOWN_TAG_BYTES;
        let count = check_limit(self.cursor.varint()? as usize, MAX_TAGGED_FIELDS)?;
        for _ in 0..count {
            self.field = FIELD;
            let tag = self.cursor.varint()?;
            if previous_tag.is_some_and(|previous_tag| tag <= previous_tag) {
                return Err(FieldError::TagOrder(tag));
            }
            previous_tag = Some(tag);
            // The decoders store tags as signed integers.
            if tag > i32::MAX as u32 {
                return Err(FieldError::TagRange(tag));
            }
            let size = self.cursor.varint()? as usize;
            match fields.iter().find(|field| field.tag == Some(tag)) {
                Some(field) => self.tagged_field(field, tag, size)?,
                None => {
                    self.cursor.take(size)?;
                    self.charge(unknown_bytes)?;
                    unknown_bytes = NEXT_UNKNOWN_TAG_BYTES;
                }
            }
        }
        Ok(())
    }

    fn tagged_field(
        &mut self,
        field: &'static Field,
        tag: u32,
        size: usize,
    ) -> Result<(), FieldError> {
        self.field = field.name;
        if !field.is_in(self.version) {
            return Err(FieldError::TagVersion(tag));
        }
        let outer = self.cursor.narrow(size)?;
        self.field(field)?;
        match self.cursor.remaining() {
            0 => self.cursor.widen(outer),
            bytes => {
                self.field = field.name;
                return Err(FieldError::TagSize(bytes));
            }
        }
        Ok(())
    }

    fn charge(&mut self, bytes: usize) -> Result<(), FieldError> {
        let limit = self.limit;
        self.budget = self
            .budget
            .checked_sub(bytes)
            .ok_or(FieldError::Memory { limit })?;
        Ok(())
    }
}
