//! Variable-length integers (LEB128): seven bits per byte, least significant first. A set high bit
//! means that another byte follows.

use bytes::BufMut;

/// The longest encoding of 64 bits.
pub const MAX_LEN: usize = 10;

pub fn put(out: &mut impl BufMut, value: u64) {
    let mut rest = value;
    while rest >= 0x80 {
        out.put_u8(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.put_u8(rest as u8);
}

pub fn len(value: u64) -> usize {
    let bits = 64 - (value | 1).leading_zeros() as usize;
    bits.div_ceil(7)
}

/// Decodes a varint. Returns `None` if it is truncated or exceeds 64 bits.
pub fn get(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for at in 0..MAX_LEN {
        let byte = *bytes.get(at)?;
        let low = u64::from(byte & 0x7f);
        // The tenth byte has space for only one bit. Any higher bits would be lost silently.
        if at + 1 == MAX_LEN && low > 1 {
            return None;
        }
        value |= low << (7 * at);
        if byte & 0x80 == 0 {
            *bytes = &bytes[at + 1..];
            return Some(value);
        }
    }
    None
}

/// Maps signed values near zero to small unsigned values.
pub fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

pub fn unzigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn varint_round_trips(value: u64, shift in 0u32..64) {
            let value = value >> shift;
            let mut out = Vec::new();
            put(&mut out, value);
            prop_assert_eq!(out.len(), len(value));
            out.push(7);
            let mut rest = &out[..];
            prop_assert_eq!(get(&mut rest), Some(value));
            prop_assert_eq!(rest, [7]);
            prop_assert_eq!(get(&mut &out[..out.len() - 2]), None);
            prop_assert_eq!(unzigzag(zigzag(value as i64)), value as i64);
        }
    }

    #[test]
    fn varint_over_64_bits_is_rejected() {
        let mut bytes = [0xff; 11];
        assert_eq!(get(&mut &bytes[..]), None);
        bytes[9] = 2;
        assert_eq!(get(&mut &bytes[..]), None);
        bytes[9] = 1;
        assert_eq!(get(&mut &bytes[..]), Some(u64::MAX));
    }
}
