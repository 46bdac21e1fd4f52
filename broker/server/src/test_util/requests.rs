//! Encodes well-formed requests of any API by walking the protocol's schema table, so that tests
//! and fuzz targets cover a newly served API without any change. Tagged fields are left out.

use bytes::{BufMut as _, Bytes};
use millrace_common::varint;
use millrace_wire::ApiKey;
use millrace_wire::check::request_schema;
use millrace_wire::check::schema::{Field, Kind};

/// The array elements that enclose a value, outermost first: each array and the index in it.
pub type ElementPath = [(&'static Field, usize)];

/// Supplies the value of each field of a generated request. A method returns `None` to encode null,
/// which it may do only if `is_nullable` is true.
pub trait FieldValues {
    fn array_length(&mut self, field: &Field, is_nullable: bool) -> Option<usize>;
    /// Returns an integer, a boolean or the bits of a float, which is truncated to `bytes`.
    fn number(&mut self, field: &Field, bytes: usize, path: &ElementPath) -> i64;
    fn uuid(&mut self, path: &ElementPath) -> u128;
    fn string(&mut self, field: &Field, is_nullable: bool, path: &ElementPath) -> Option<String>;
    fn bytes(&mut self, field: &Field) -> Vec<u8>;
}

/// Returns the body of a request.
pub fn body(api: ApiKey, version: i16, values: &mut dyn FieldValues) -> Vec<u8> {
    let mut encoder = Encoder {
        version,
        is_flexible: api.is_flexible(version),
        values,
        path: Vec::new(),
        out: Vec::new(),
    };
    encoder.fields(request_schema(api).fields);
    encoder.out
}

/// Builds a request frame with a valid header and an arbitrary body.
pub fn request(api: ApiKey, version: i16, body: &[u8]) -> Bytes {
    let mut header = Vec::new();
    header.put_i16(api as i16);
    header.put_i16(version);
    // The correlation ID is 1, and the client ID is null.
    header.extend([0, 0, 0, 1, 0xff, 0xff]);
    if api.request_header_version(version) >= 2 {
        header.push(0);
    }
    let length = (header.len() + body.len()) as u32;
    [&length.to_be_bytes()[..], &header, body].concat().into()
}

/// Returns the fields that [`body`] encodes in `version`.
pub fn present(fields: &'static [Field], version: i16) -> impl Iterator<Item = &'static Field> {
    fields
        .iter()
        .filter(move |field| field.tag.is_none() && field.is_in(version))
}

struct Encoder<'a> {
    version: i16,
    is_flexible: bool,
    values: &'a mut dyn FieldValues,
    path: Vec<(&'static Field, usize)>,
    out: Vec<u8>,
}

impl Encoder<'_> {
    fn fields(&mut self, fields: &'static [Field]) {
        for field in present(fields, self.version) {
            let is_nullable = field.is_nullable_in(self.version);
            if !field.is_array {
                self.value(field, is_nullable);
                continue;
            }
            let length = self.values.array_length(field, is_nullable);
            self.length(length, 4);
            for index in 0..length.unwrap_or(0) {
                self.path.push((field, index));
                self.value(field, false);
                self.path.pop();
            }
        }
        if self.is_flexible {
            self.out.put_u8(0);
        }
    }

    fn value(&mut self, field: &'static Field, is_nullable: bool) {
        match field.kind {
            Kind::Fixed(16) => self.out.put_u128(self.values.uuid(&self.path)),
            Kind::Fixed(bytes) => {
                let number = self.values.number(field, bytes, &self.path);
                self.out.put_int(number, bytes);
            }
            Kind::String => {
                let text = self.values.string(field, is_nullable, &self.path);
                self.length(text.as_ref().map(String::len), 2);
                self.out.put_slice(text.unwrap_or_default().as_bytes());
            }
            Kind::Bytes => {
                let bytes = self.values.bytes(field);
                self.length(Some(bytes.len()), 4);
                self.out.put_slice(&bytes);
            }
            Kind::Structure(structure) => {
                if is_nullable {
                    self.out.put_u8(1);
                }
                self.fields(structure.fields);
            }
        }
    }

    fn length(&mut self, length: Option<usize>, bytes: usize) {
        if self.is_flexible {
            varint::put(&mut self.out, length.map_or(0, |length| length as u64 + 1))
        } else {
            self.out
                .put_int(length.map_or(-1, |length| length as i64), bytes)
        }
    }
}

/// Returns a value that gets the request past validation, where the field's name suggests one.
/// `index` makes the elements of an array differ.
pub fn plausible_number(name: &str, bytes: usize, index: Option<usize>) -> i64 {
    const TOPIC_RESOURCE: i64 = 2;
    const GROUP_RESOURCE: i64 = 32;
    match name {
        "Acks" | "IncludeDocumentation" | "IncludeSynonyms" => 1,
        "ResourceType" => index.map_or(TOPIC_RESOURCE, |_| GROUP_RESOURCE),
        "GenerationIdOrMemberEpoch"
        | "ReplicaId"
        | "CurrentLeaderEpoch"
        | "LastFetchedEpoch"
        | "RetentionTimeMs" => -1,
        "SessionTimeoutMs" => 6_000,
        "MaxBytes" | "PartitionMaxBytes" => i32::MAX.into(),
        _ if name.ends_with("Ms") => 1_000,
        _ if bytes >= 4 => index.unwrap_or(0) as i64,
        _ => 0,
    }
}
