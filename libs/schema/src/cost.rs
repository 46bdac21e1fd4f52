//! The prices that operations on schemas and records charge to a request's [`WorkBudget`].
//!
//! One *unit* stands for a byte of allocated memory, or for a few nanoseconds. Work is charged
//! before it is done. The request's budget bounds the time of all its operations together, and
//! [`MAX_OPERATION_UNITS`] bounds the memory of each.
//!
//! **Invariant:** an operation that is too expensive leaves the budget empty. The caller can thus
//! tell it from an invalid input, and a request cannot repeat it.

use crate::Error;
use millrace_limits::{BudgetExhausted, WorkBudget};

/// The most units for parsing one schema, comparing two, or converting one key or value.
pub const MAX_OPERATION_UNITS: usize = 64 << 20;

/// The price of a byte of decoded text, which is copied as its buffer grows, and again into a
/// response. One key or value thus decodes to at most 16 MiB.
pub const TEXT_BYTE_UNITS: usize = 4;

impl From<BudgetExhausted> for Error {
    fn from(_: BudgetExhausted) -> Error {
        Error("it takes too much work or memory for one request".to_owned())
    }
}

/// Returns the budget for a program that serves only one user, such as a connector. The limits
/// that are proportional to the input still apply.
pub fn unlimited() -> WorkBudget {
    WorkBudget::new(usize::MAX)
}

pub(crate) fn exhaust(budget: &WorkBudget) {
    let _ = budget.spend(usize::MAX);
}

/// Runs `work` with at most `max_units` of `budget`.
pub(crate) fn at_most<T>(
    max_units: usize,
    budget: &WorkBudget,
    work: impl FnOnce(&WorkBudget) -> T,
) -> T {
    let granted = max_units.min(budget.remaining());
    let part = WorkBudget::new(granted);
    let result = work(&part);
    if part.remaining() == 0 || budget.spend(granted - part.remaining()).is_err() {
        exhaust(budget);
    }
    result
}

/// Estimates the memory of JSON text once it is parsed into a `serde_json::Value`, which can be a
/// hundred times its size. The text need not be valid.
pub fn json_tree_bytes(json: &[u8]) -> usize {
    /// A node of a `BTreeMap`, which has room for eleven members.
    const OBJECT_BYTES: usize = 640;
    const ARRAY_BYTES: usize = 128;
    const VALUE_BYTES: usize = 64;
    let mut total = json.len();
    let mut is_in_string = false;
    let mut bytes = json.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => _ = bytes.next(),
            _ if is_in_string => {}
            b'{' => total += OBJECT_BYTES,
            b'[' => total += ARRAY_BYTES,
            b',' | b':' => total += VALUE_BYTES,
            _ => {}
        }
    }
    total
}

/// Returns the size of text inside a JSON string, where a control character takes up to six bytes.
pub fn escaped_bytes(text: &[u8]) -> usize {
    let size = |byte: &u8| match byte {
        b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 2,
        ..0x20 => 6,
        _ => 1,
    };
    text.iter().map(size).sum()
}
