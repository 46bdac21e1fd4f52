//! Wire encodings of numbers, strings, bytes and arrays, in compact and non-compact form.

use super::{Form, Nullable, Sink, Value};
use crate::messages::{StrBytes, Uuid};
use anyhow::{Result, anyhow, bail};
use bytes::Bytes;
use kafka_protocol::protocol::buf::ByteBuf;

fn not_null<T>(value: Option<T>) -> Result<T> {
    value.ok_or_else(|| anyhow!("null is not allowed in this version"))
}

macro_rules! numbers {
    ($($number:ty: $get:ident,)*) => {
        $(
            impl Value for $number {
                fn write(&self, out: &mut impl Sink, _form: Form) -> Result<()> {
                    out.put(&self.to_be_bytes());
                    Ok(())
                }

                fn read<B: ByteBuf>(buf: &mut B, _form: Form) -> Result<Self> {
                    Ok(buf.$get()?)
                }
            }
        )*
    };
}

numbers! {
    i8: try_get_i8,
    i16: try_get_i16,
    u16: try_get_u16,
    i32: try_get_i32,
    i64: try_get_i64,
}

impl Value for bool {
    fn write(&self, out: &mut impl Sink, _form: Form) -> Result<()> {
        out.put(&[u8::from(*self)]);
        Ok(())
    }

    fn read<B: ByteBuf>(buf: &mut B, _form: Form) -> Result<Self> {
        Ok(buf.try_get_u8()? != 0)
    }
}

impl Value for Uuid {
    fn write(&self, out: &mut impl Sink, _form: Form) -> Result<()> {
        out.put(self.as_bytes());
        Ok(())
    }

    fn read<B: ByteBuf>(buf: &mut B, _form: Form) -> Result<Self> {
        let mut bytes = [0; 16];
        buf.try_copy_to_slice(&mut bytes)?;
        Ok(Uuid::from_bytes(bytes))
    }
}

pub(super) fn write_varint(mut value: u32, out: &mut impl Sink) {
    while value >= 0x80 {
        out.put(&[value as u8 | 0x80]);
        value >>= 7;
    }
    out.put(&[value as u8]);
}

/// Reads an unsigned varint. The checker has already verified that it fits in 32 bits.
pub(super) fn read_varint<B: ByteBuf>(buf: &mut B) -> Result<u32> {
    let mut value = 0;
    for shift in [0, 7, 14, 21, 28] {
        let byte = buf.try_get_u8()?;
        value |= u32::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(value);
        }
    }
    bail!("a variable-length integer exceeds 32 bits")
}

/// The width in bytes of a non-compact length prefix.
#[derive(Clone, Copy)]
enum LengthWidth {
    Two,
    Four,
}

/// Writes a length prefix. The compact form stores the length plus one, and 0 means null.
fn write_length(
    length: Option<usize>,
    width: LengthWidth,
    out: &mut impl Sink,
    form: Form,
) -> Result<()> {
    let too_long = || {
        anyhow!(
            "length {} is too large for its length prefix",
            length.unwrap_or(0)
        )
    };
    if form.is_flexible() {
        // Kafka rejects longer strings, even though a compact length could encode them.
        if matches!(width, LengthWidth::Two) && length > Some(i16::MAX as usize) {
            return Err(too_long());
        }
        let compact = length.map_or(Some(0), |length| u32::try_from(length).ok()?.checked_add(1));
        write_varint(compact.ok_or_else(too_long)?, out);
        return Ok(());
    }
    match width {
        LengthWidth::Two => {
            let length = length
                .map_or(Ok(-1), i16::try_from)
                .map_err(|_| too_long())?;
            out.put(&length.to_be_bytes());
        }
        LengthWidth::Four => {
            let length = length
                .map_or(Ok(-1), i32::try_from)
                .map_err(|_| too_long())?;
            out.put(&length.to_be_bytes());
        }
    }
    Ok(())
}

fn read_length<B: ByteBuf>(buf: &mut B, width: LengthWidth, form: Form) -> Result<Option<usize>> {
    if form.is_flexible() {
        return Ok(read_varint(buf)?
            .checked_sub(1)
            .map(|length| length as usize));
    }
    let length = match width {
        LengthWidth::Two => i32::from(buf.try_get_i16()?),
        LengthWidth::Four => buf.try_get_i32()?,
    };
    match usize::try_from(length) {
        Ok(length) => Ok(Some(length)),
        Err(_) if length == -1 => Ok(None),
        Err(_) => bail!("invalid length {length}"),
    }
}

macro_rules! nullable_value {
    ($($name:ty)*) => {
        $(
            impl Value for $name {
                fn write(&self, out: &mut impl Sink, form: Form) -> Result<()> {
                    Self::write_option(Some(self), out, form)
                }

                fn read<B: ByteBuf>(buf: &mut B, form: Form) -> Result<Self> {
                    not_null(Self::read_option(buf, form)?)
                }
            }
        )*
    };
}

nullable_value!(StrBytes Bytes);

impl Nullable for StrBytes {
    fn write_option(value: Option<&Self>, out: &mut impl Sink, form: Form) -> Result<()> {
        write_length(value.map(|text| text.len()), LengthWidth::Two, out, form)?;
        out.put(value.map_or(&[], |text| text.as_bytes()));
        Ok(())
    }

    fn read_option<B: ByteBuf>(buf: &mut B, form: Form) -> Result<Option<Self>> {
        let Some(length) = read_length(buf, LengthWidth::Two, form)? else {
            return Ok(None);
        };
        Ok(Some(StrBytes::from_utf8(buf.try_get_bytes(length)?)?))
    }
}

impl Nullable for Bytes {
    fn write_option(value: Option<&Self>, out: &mut impl Sink, form: Form) -> Result<()> {
        write_length(value.map(|bytes| bytes.len()), LengthWidth::Four, out, form)?;
        out.put(value.map_or(&[], |bytes| bytes));
        Ok(())
    }

    fn read_option<B: ByteBuf>(buf: &mut B, form: Form) -> Result<Option<Self>> {
        let length = read_length(buf, LengthWidth::Four, form)?;
        let bytes = length.map(|length| buf.try_get_bytes(length));
        Ok(bytes.transpose()?)
    }
}

impl<T: Value> Value for Vec<T> {
    fn write(&self, out: &mut impl Sink, form: Form) -> Result<()> {
        Self::write_option(Some(self), out, form)
    }

    fn read<B: ByteBuf>(buf: &mut B, form: Form) -> Result<Self> {
        not_null(Self::read_option(buf, form)?)
    }
}

impl<T: Value> Nullable for Vec<T> {
    fn write_option(value: Option<&Self>, out: &mut impl Sink, form: Form) -> Result<()> {
        write_length(value.map(Vec::len), LengthWidth::Four, out, form)?;
        for item in value.into_iter().flatten() {
            item.write(out, form)?;
        }
        Ok(())
    }

    fn read_option<B: ByteBuf>(buf: &mut B, form: Form) -> Result<Option<Self>> {
        let Some(length) = read_length(buf, LengthWidth::Four, form)? else {
            return Ok(None);
        };
        // Bound the allocation even if the checker did not run: every item takes at least one byte.
        let mut items = Vec::with_capacity(length.min(buf.remaining()));
        for _ in 0..length {
            items.push(T::read(buf, form)?);
        }
        Ok(Some(items))
    }
}
