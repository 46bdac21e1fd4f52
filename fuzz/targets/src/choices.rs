//! Reads a fuzz input as a series of choices, from which a target builds a well-formed request.
//!
//! A zero byte always selects the most ordinary value, and an exhausted input reads as zeros. A
//! few bytes can select a long repetition, which mutations alone would rarely produce.

/// The longest string that every version of Kafka's protocol can encode.
const MAX_TEXT_BYTES: usize = i16::MAX as usize;

/// The assumed size of an array element, for the limit on repetitions.
const ELEMENT_BYTES: usize = 128;

pub struct Choices<'a> {
    input: &'a [u8],
    /// The bytes that repetitions may still add to the request.
    repetition_bytes: usize,
}

impl<'a> Choices<'a> {
    pub fn new(input: &'a [u8], repetition_bytes: usize) -> Choices<'a> {
        Choices {
            input,
            repetition_bytes,
        }
    }

    pub fn byte(&mut self) -> u8 {
        self.input.split_off_first().copied().unwrap_or(0)
    }

    /// Returns true for a quarter of all bytes.
    pub fn is_unusual(&mut self) -> bool {
        self.byte() % 4 == 3
    }

    pub fn pick<'b, T>(&mut self, options: &'b [T]) -> &'b T {
        &options[usize::from(self.byte()) % options.len()]
    }

    /// Returns a number that fits in a signed integer of `bytes` bytes.
    pub fn number(&mut self, ordinary: i64, bytes: usize) -> i64 {
        let unused_bits = 64 - 8 * bytes;
        match self.byte() {
            0 => ordinary,
            choice @ 1..=0x7e => i64::from(choice) - 8,
            0x7f => i64::MAX >> unused_bits,
            0x80 => i64::MIN >> unused_bits,
            _ => i64::from_be_bytes(std::array::from_fn(|_| self.byte())) >> unused_bits,
        }
    }

    pub fn array_length(&mut self) -> usize {
        if self.is_unusual() {
            self.repetitions(ELEMENT_BYTES)
        } else {
            *self.pick(&[1, 0, 2, 3])
        }
    }

    /// Returns up to 255 bytes of the input.
    pub fn literal(&mut self) -> &'a [u8] {
        let length = usize::from(self.byte()).min(self.input.len());
        self.input.split_off(..length).unwrap_or_default()
    }

    /// Returns `part` once or many times.
    pub fn repeat(&mut self, part: &[u8]) -> Vec<u8> {
        part.repeat(self.repetitions(part.len()))
    }

    /// Returns a literal prefix, a repeated literal and a literal suffix.
    pub fn bytes(&mut self) -> Vec<u8> {
        let prefix = self.literal();
        let middle = self.literal();
        let suffix = self.literal();
        [prefix, &self.repeat(middle), suffix].concat()
    }

    pub fn arbitrary_text(&mut self) -> String {
        let mut text = String::from_utf8_lossy_owned(self.bytes());
        text.truncate(text.floor_char_boundary(MAX_TEXT_BYTES));
        text
    }

    /// Returns one of `words`, or arbitrary text.
    pub fn text(&mut self, words: &[&str]) -> String {
        if self.is_unusual() {
            self.arbitrary_text()
        } else {
            (*self.pick(words)).to_owned()
        }
    }

    /// Returns a power of two, or the count that uses up the limit on repetitions.
    fn repetitions(&mut self, part_bytes: usize) -> usize {
        let copies = (1_usize << (self.byte() % 24)) - 1;
        let copies = copies.min(self.repetition_bytes / part_bytes.max(1));
        self.repetition_bytes -= copies * part_bytes;
        1 + copies
    }
}

/// Returns the input for which [`Choices::bytes`] repeats the middle part `2^exponent` times.
pub fn encode_bytes(parts: [&str; 3], exponent: u8) -> Vec<u8> {
    let literals = parts.map(|part| [&[part.len() as u8], part.as_bytes()].concat());
    [literals.concat(), vec![exponent]].concat()
}

/// Appends zeros to `prefix`, so that a mutation can change any one choice of an ordinary request.
pub fn ordinary_input(prefix: &[u8]) -> Vec<u8> {
    [prefix, &[0; 48]].concat()
}
