//! Feeds truncated, mutated and random messages to the decoders. Neither the checker nor a decoder
//! may panic, and any accepted message must round-trip without changing.

use super::{APIS, Kind, bytes, golden};
use millrace_wire::Error;
use rand::rngs::StdRng;
use rand::{Rng, RngExt, SeedableRng};
use std::assert_matches;

/// Decodes the bytes, encodes the result, and decodes that again. Panics if a decoder rejects input
/// that the checker accepted.
fn read_write_read(kind: &Kind, version: i16, bytes: &[u8]) -> Result<(), Error> {
    let convert = |bytes: &[u8]| match (kind.convert)(bytes, version, version) {
        Ok(None) => panic!("decoded, but cannot be encoded again: {bytes:02x?}"),
        Err(error @ Error::Unreadable { .. }) => panic!("{error}: {bytes:02x?}"),
        Err(error) => Err(error),
        Ok(Some(written)) => Ok(written),
    };
    let written = convert(bytes)?;
    let again = convert(&written).unwrap_or_else(|error| panic!("{error}: {bytes:02x?}"));
    assert_eq!(again, written, "{bytes:02x?}");
    Ok(())
}

/// Returns the golden messages that have every field set, with their source lines.
fn filled() -> Vec<(&'static Kind, &'static str, i16, Vec<u8>)> {
    let filled: Vec<_> = golden("fill")
        .map(|(kind, line, words)| (kind, line, words[0].parse().unwrap(), bytes(words[1])))
        .filter(|(.., bytes)| !bytes.is_empty())
        .collect();
    assert!(filled.len() > 2000);
    filled
}

#[test]
fn truncated_message_is_rejected() {
    for (kind, line, version, bytes) in filled() {
        for end in 0..bytes.len() {
            let result = read_write_read(kind, version, &bytes[..end]);
            assert_matches!(
                result,
                Err(Error::Malformed { .. }),
                "{line}\ncut at {end}: {result:?}"
            );
        }
    }
}

#[test]
fn trailing_bytes_are_ignored_in_requests_and_rejected_in_responses() {
    for (kind, line, version, mut bytes) in filled() {
        bytes.push(0);
        let result = read_write_read(kind, version, &bytes);
        let is_expected = if line.contains(" request ") {
            result.is_ok()
        } else {
            matches!(result, Err(Error::Malformed { .. }))
        };
        assert!(is_expected, "{line}\n{result:?}");
    }
}

/// Boundary values for normal and compact lengths.
const BOUNDARY_BYTES: [u8; 8] = [0x00, 0x01, 0x02, 0x0f, 0x7f, 0x80, 0xfe, 0xff];

#[test]
fn mutated_messages_are_rejected_or_round_trip() {
    let mut random = StdRng::seed_from_u64(4);
    let rounds = if std::env::var_os("MILLRACE_TEST_FULL").is_some() {
        200
    } else {
        10
    };
    let mut accepted = 0;
    let mut rejected = 0;
    for (kind, _, version, bytes) in filled() {
        for _ in 0..rounds {
            let mut changed = bytes.clone();
            for _ in 0..random.random_range(1..4) {
                let at = random.random_range(0..changed.len());
                match random.random_range(0..5) {
                    0 => changed[at] = random.random(),
                    1 => changed[at] = changed[at].wrapping_add(1),
                    2 => changed.insert(
                        at,
                        BOUNDARY_BYTES[random.random_range(0..BOUNDARY_BYTES.len())],
                    ),
                    3 if changed.len() > 1 => drop(changed.remove(at)),
                    _ => changed[at] = BOUNDARY_BYTES[random.random_range(0..BOUNDARY_BYTES.len())],
                }
            }
            match read_write_read(kind, version, &changed) {
                Ok(()) => accepted += 1,
                Err(_) => rejected += 1,
            }
        }
    }
    // Mutating a number should be accepted and mutating a length rejected. Unless both happen
    // often, the test proves nothing.
    assert!(
        accepted > 1000 && rejected > 1000,
        "{accepted} accepted, {rejected} rejected"
    );
}

#[test]
fn random_bytes_never_panic() {
    let mut random = StdRng::seed_from_u64(5);
    let mut bytes = [0; 64];
    for api in APIS {
        for version in api.key.versions() {
            for kind in [&api.request, &api.response] {
                for _ in 0..50 {
                    let length = random.random_range(0..bytes.len());
                    random.fill_bytes(&mut bytes[..length]);
                    // Small counts and lengths get deeper into a message than large ones.
                    let mask = if random.random() { 0x03 } else { 0xff };
                    bytes.iter_mut().for_each(|byte| *byte &= mask);
                    let _ = read_write_read(kind, version, &bytes[..length]);
                }
            }
        }
    }
}
