//! Input mutations that are likely to expose bugs in decoders of lengths and counts.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

/// Longer inputs are unlikely to find bugs that shorter ones miss.
const MAX_INPUT_BYTES: usize = 4096;

/// Byte sequences that tend to break the parsing of lengths, counts and strings.
const EDGE_CASES: &[&[u8]] = &[
    &[0],
    &[1],
    &[0x7f],
    &[0x80],
    &[0xff],
    &[0xff, 0xff],
    &[0x7f, 0xff],
    &[0x80, 0x00],
    &[0xff, 0xff, 0xff, 0xff],
    &[0x7f, 0xff, 0xff, 0xff],
    &[0x80, 0, 0, 0],
    &[0, 0, 0, 0],
    &[0xff, 0xff, 0xff, 0xff, 0x0f],
    &[0xfe, 0xff, 0xff, 0xff, 0x0f],
    &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
    &[0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff],
    &[0x80, 0, 0, 0, 0, 0, 0, 0],
    b"=",
    b"\n",
    b"\\",
    b"\\u00",
    b",",
    b"-1",
    b"9223372036854775808",
    &[0xc3, 0x28],
    &[0xf0, 0x9f, 0x92, 0xa7],
];

pub struct Mutator<'a> {
    random: StdRng,
    seeds: &'a [Vec<u8>],
}

impl Mutator<'_> {
    pub fn new(seed: u64, seeds: &[Vec<u8>]) -> Mutator<'_> {
        assert!(!seeds.is_empty());
        Mutator {
            random: StdRng::seed_from_u64(seed),
            seeds,
        }
    }

    pub fn next(&mut self) -> Vec<u8> {
        let mut input = self.seed().to_vec();
        for _ in 0..1 << self.random.random_range(0..4) {
            self.mutate(&mut input);
        }
        input.truncate(MAX_INPUT_BYTES);
        input
    }

    fn seed(&mut self) -> &[u8] {
        self.seeds
            .choose(&mut self.random)
            .expect("seeds are not empty")
    }

    fn mutate(&mut self, input: &mut Vec<u8>) {
        let at = self.random.random_range(0..=input.len());
        let to = (at + self.random.random_range(0..16)).min(input.len());
        match self.random.random_range(0..8) {
            0 => {
                if let Some(byte) = input.get_mut(at) {
                    *byte ^= 1 << self.random.random_range(0..8);
                }
            }
            1 => {
                if let Some(byte) = input.get_mut(at) {
                    *byte = self.random.random();
                }
            }
            2 => self.random.fill(&mut input[at..to]),
            3 => drop(input.drain(at..to)),
            4 => {
                let duplicate = input[at..to].to_vec();
                input.splice(at..at, duplicate);
            }
            5 => {
                let edge_case = *EDGE_CASES
                    .choose(&mut self.random)
                    .expect("edge cases are not empty");
                let end = (at + edge_case.len()).min(input.len());
                input.splice(at..end, edge_case.iter().copied());
            }
            6 => {
                let edge_case = *EDGE_CASES
                    .choose(&mut self.random)
                    .expect("edge cases are not empty");
                input.splice(at..at, edge_case.iter().copied());
            }
            _ => {
                let other = self.seed().to_vec();
                let from = self.random.random_range(0..=other.len());
                if self.random.random() {
                    input.truncate(at)
                } else {
                    input.extend_from_slice(&other[from..])
                }
            }
        }
    }
}
