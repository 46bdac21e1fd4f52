//! Generates well-formed but extreme requests from the protocol's schema table, so that a newly
//! served API is covered without any change here.

use super::raw::TARGET;
use bytes::BufMut as _;
use millrace_server::test_util::requests::{
    self, ElementPath, FieldValues, plausible_number, present,
};
use millrace_wire::check::schema::{Field, Kind};
use millrace_wire::check::{request_schema, request_shape};
use millrace_wire::{ApiKey, BatchBuilder, BatchSettings};
use uuid::Uuid;

const LONG_STRING_BYTES: usize = 32_000;

/// The default of `socket.request.max.bytes`, less room for the header.
const MAX_BODY_BYTES: usize = (100 << 20) - 1024;

/// What makes a request extreme. The arrays that a case does not name have one element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extreme {
    /// One array repeats an element that refers to existing state.
    Repeated,
    /// As `Repeated`, and the request's own strings, such as the group ID, are very long.
    RepeatedUnderLongNames,
    /// One array has many different elements.
    Distinct,
    /// As `Distinct`, and all strings are very long.
    DistinctLongNames,
    /// All strings are very long, and bytes fields are large.
    LargeFields,
    /// Unused bytes follow the request.
    Padded,
}

#[derive(Clone, Copy)]
pub struct Case {
    pub api: ApiKey,
    pub version: i16,
    pub extreme: Extreme,
    /// The array to enlarge.
    pub array: Option<&'static Field>,
}

impl std::fmt::Display for Case {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let array = self.array.map_or("", |array| array.name);
        write!(
            f,
            "{} v{} {:?} {array}",
            self.api, self.version, self.extreme
        )
    }
}

pub fn cases(api: ApiKey, version: i16) -> Vec<Case> {
    use Extreme::*;
    let mut arrays = Vec::new();
    find_arrays(request_schema(api).fields, version, &mut arrays);
    let case = |extreme, array| Case {
        api,
        version,
        extreme,
        array,
    };
    let mut cases = vec![case(LargeFields, None), case(Padded, None)];
    for array in arrays {
        let extremes = [
            Repeated,
            RepeatedUnderLongNames,
            Distinct,
            DistinctLongNames,
        ];
        cases.extend(extremes.map(|extreme| case(extreme, Some(array))));
    }
    cases
}

fn find_arrays(fields: &'static [Field], version: i16, arrays: &mut Vec<&'static Field>) {
    for field in present(fields, version) {
        if field.is_array {
            arrays.push(field);
        }
        if let Kind::Structure(structure) = field.kind {
            find_arrays(structure.fields, version, arrays);
        }
    }
}

impl Case {
    /// Returns the body of about the largest well-formed request whose cost is within `max_cost`.
    pub fn body(&self, max_cost: usize, topic_id: Uuid) -> Vec<u8> {
        let cost = |body: &[u8]| {
            let shape = request_shape(self.api, self.version, body).ok()?;
            Some(millrace_api::request_cost(self.api, &shape))
        };
        let measure = |size| {
            let body = self.encode(size, topic_id);
            (
                cost(&body).unwrap_or_else(|| panic!("{self} is malformed")),
                body.len(),
            )
        };
        // The cost and the length are linear in the size.
        let ((cost_1, length_1), (cost_2, length_2)) = (measure(1), measure(2));
        let by_cost = max_cost.saturating_sub(cost_1) / (cost_2 - cost_1).max(1);
        let by_length = (MAX_BODY_BYTES - length_1) / (length_2 - length_1).max(1);
        let mut size = (by_cost.min(by_length) * 63 / 64).max(1);
        loop {
            let body = self.encode(size, topic_id);
            // The checker has its own limits on array lengths and on the decoded size.
            if cost(&body).is_some() {
                return body;
            }
            size = size * 2 / 3;
        }
    }

    fn encode(&self, size: usize, topic_id: Uuid) -> Vec<u8> {
        let mut values = ExtremeValues {
            case: *self,
            size,
            topic_id,
        };
        let mut body = requests::body(self.api, self.version, &mut values);
        if self.extreme == Extreme::Padded {
            body.put_bytes(0, size);
        }
        body
    }
}

struct ExtremeValues {
    case: Case,
    /// The number of elements in the enlarged array, or of bytes in a large field or the padding.
    size: usize,
    topic_id: Uuid,
}

impl ExtremeValues {
    fn is_enlarged(&self, field: &Field) -> bool {
        self.case
            .array
            .is_some_and(|array| std::ptr::eq(array, field))
    }

    /// Returns the position in the enlarged array, if its elements must differ.
    fn index(&self, path: &ElementPath) -> Option<usize> {
        let is_distinct = matches!(
            self.case.extreme,
            Extreme::Distinct | Extreme::DistinctLongNames
        );
        let (_, index) = path.iter().find(|(array, _)| self.is_enlarged(array))?;
        is_distinct.then_some(*index)
    }
}

impl FieldValues for ExtremeValues {
    fn array_length(&mut self, field: &Field, _: bool) -> Option<usize> {
        if self.is_enlarged(field) {
            return Some(self.size);
        }
        // A joining member of a streams group has neither tasks nor patterns.
        let is_rejected = field.name.ends_with("Tasks") || field.name == "SourceTopicRegex";
        if is_rejected
            && self
                .case
                .array
                .is_none_or(|array| array.name != "Partitions")
        {
            return Some(0);
        }
        // A joining consumer must not own partitions.
        let is_empty = (self.case.api, field.name)
            == (ApiKey::ConsumerGroupHeartbeat, "TopicPartitions")
            && self
                .case
                .array
                .is_none_or(|array| !array.name.ends_with("Partitions"));
        Some(usize::from(!is_empty))
    }

    fn number(&mut self, field: &Field, bytes: usize, path: &ElementPath) -> i64 {
        plausible_number(field.name, bytes, self.index(path))
    }

    fn uuid(&mut self, path: &ElementPath) -> u128 {
        match self.index(path) {
            _ if self.case.api == ApiKey::Metadata => 0,
            Some(index) => index as u128,
            None => self.topic_id.as_u128(),
        }
    }

    fn bytes(&mut self, _: &Field) -> Vec<u8> {
        match self.case.extreme {
            Extreme::LargeFields => vec![0; self.size],
            _ => batch(),
        }
    }

    fn string(&mut self, field: &Field, is_nullable: bool, path: &ElementPath) -> Option<String> {
        let name = field.name;
        let depth = path.len();
        let index = self.index(path);
        let is_long = match self.case.extreme {
            Extreme::DistinctLongNames | Extreme::LargeFields => true,
            Extreme::RepeatedUnderLongNames => depth == 0,
            Extreme::Repeated | Extreme::Distinct | Extreme::Padded => false,
        };
        let mut text = match (name, index) {
            // These would make the broker reject the request before it does any work.
            ("MemberId", None)
                if !matches!(
                    self.case.api,
                    ApiKey::ConsumerGroupHeartbeat
                        | ApiKey::ShareGroupHeartbeat
                        | ApiKey::StreamsGroupHeartbeat
                ) =>
            {
                return Some(String::new());
            }
            ("GroupInstanceId" | "ServerAssignor" | "TransactionalId", None) if is_nullable => {
                return None;
            }
            ("EntityType", _) => return Some("client-id".to_owned()),
            (_, Some(index)) => format!("{index:07}"),
            (_, None) => TARGET.to_owned(),
        };
        if is_long {
            text.push_str(&"x".repeat(LONG_STRING_BYTES - text.len()));
        }
        Some(text)
    }
}

fn batch() -> Vec<u8> {
    let mut builder = BatchBuilder::new(BatchSettings::default());
    builder.push(millrace_process::clock::now_ms(), None, Some(b"v"));
    builder.build().expect("a valid batch").into()
}
