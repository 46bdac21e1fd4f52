//! Measures JSON text without parsing it. Parsed JSON can be a hundred times larger than its text,
//! because even a map with one entry allocates a whole B-tree node.

/// The first node of a map that is not empty.
const MAP_BYTES: usize = 640;
/// A key and a value in a half-full node, or the first allocation of a list.
const ENTRY_BYTES: usize = 128;
/// More than any limit allows.
const UNBOUNDED_BYTES: usize = 1 << 30;

/// The size of a map or a list.
#[derive(Default)]
pub struct Extent {
    pub text_bytes: usize,
    pub parsed_bytes: usize,
    pub depth: usize,
}

/// Returns an upper estimate of the memory for `json` as a `serde_json::Value`.
pub fn parsed_bytes(json: &[u8]) -> usize {
    measure(json).parsed_bytes
}

/// Measures the first map or list in `json`, or all of `json` if none is complete.
pub fn measure(json: &[u8]) -> Extent {
    let mut extent = Extent::default();
    let mut depth = 0;
    let mut position = 0;
    while position < json.len() {
        let byte = json[position];
        position += 1;
        match byte {
            b'"' => {
                let end = string_end(json, position);
                if is_reserved_key(&json[position - 1..end]) {
                    extent.parsed_bytes += UNBOUNDED_BYTES;
                }
                position = end;
            }
            b',' => extent.parsed_bytes += ENTRY_BYTES,
            b'{' | b'[' => {
                let has_node = byte == b'{' && json.get(position) != Some(&b'}');
                extent.parsed_bytes += if has_node { MAP_BYTES } else { ENTRY_BYTES };
                depth += 1;
                extent.depth = extent.depth.max(depth);
            }
            b'}' | b']' if depth <= 1 => break,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
    }
    extent.text_bytes = position;
    extent.parsed_bytes += position;
    extent
}

/// Returns the position after the closing quote of the string whose content starts at `position`.
pub fn string_end(json: &[u8], mut position: usize) -> usize {
    while position < json.len() {
        match json[position] {
            b'"' => return position + 1,
            b'\\' => position += 2,
            _ => position += 1,
        }
    }
    json.len()
}

/// Returns whether `serde_json` gives this quoted key a special meaning. It parses the string under
/// such a key as JSON again, which would evade the limits on depth and size.
fn is_reserved_key(quoted: &[u8]) -> bool {
    const PREFIX: &str = "$serde_json::";
    matches!(quoted.get(1), Some(b'$' | b'\\'))
        && serde_json::from_slice::<String>(quoted).is_ok_and(|key| key.starts_with(PREFIX))
}
