//! [`Column`]: writes many values of one array. The most usual values take no allocation and no look at the array's type.

use std::ops::Range;

use anyhow::Result;
use bytes::{BufMut, BytesMut};
use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::buffer::{Buffer, NullBuffer, OffsetBuffer, ScalarBuffer};
use datafusion::arrow::datatypes::{DataType, Float64Type, Int64Type, TimestampMicrosecondType};
use jiff::Timestamp;
use jiff::tz::Offset;

use super::cells::{cell_text, prepare_cells, write_binary};
use super::types::{PgType, Scalar};

/// PostgreSQL writes these doubles without an exponent.
const PLAIN_MAGNITUDES: Range<f64> = 1e-4..1e15;

/// A column of one batch of a result.
pub struct Column {
    values: ArrayRef,
    kind: PgType,
    nulls: Option<NullBuffer>,
    usual: Usual,
}

enum Usual {
    Integers(ScalarBuffer<i64>),
    Doubles(ScalarBuffer<f64>),
    /// Without a zone, or in UTC.
    Timestamps(ScalarBuffer<i64>),
    /// None has the character 0.
    Texts(OffsetBuffer<i32>, Buffer),
    None,
}

impl Column {
    /// Fails if the values can't be cast to `kind`.
    pub fn new(values: &ArrayRef, kind: PgType) -> Result<Column> {
        let values = prepare_cells(values, kind)?;
        let usual = match values.data_type() {
            DataType::Int64 => Usual::Integers(values.as_primitive::<Int64Type>().values().clone()),
            DataType::Float64 => {
                Usual::Doubles(values.as_primitive::<Float64Type>().values().clone())
            }
            DataType::Timestamp(_, None) => Usual::Timestamps(
                values
                    .as_primitive::<TimestampMicrosecondType>()
                    .values()
                    .clone(),
            ),
            DataType::Utf8 => match values.as_string::<i32>().clone().into_parts() {
                (offsets, bytes, _) if !has_byte(&offsets, &bytes, |byte| byte == 0) => {
                    Usual::Texts(offsets, bytes)
                }
                _ => Usual::None,
            },
            _ => Usual::None,
        };
        let nulls = values.nulls().cloned();
        Ok(Column {
            values,
            kind,
            nulls,
            usual,
        })
    }

    #[inline]
    pub(super) fn is_null(&self, row: usize) -> bool {
        self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row))
    }

    /// If not, the text of no value has such a byte.
    pub(super) fn may_have(&self, is_sought: impl Fn(u8) -> bool) -> bool {
        match &self.usual {
            Usual::Integers(_) => b"-0123456789".iter().copied().any(is_sought),
            Usual::Texts(offsets, bytes) => has_byte(offsets, bytes, is_sought),
            _ => true,
        }
    }

    /// Appends the value after its length.
    pub fn write(&self, row: usize, is_binary: bool, out: &mut BytesMut) -> Result<()> {
        out.put_i32(-1);
        if self.is_null(row) {
            return Ok(());
        }
        let start = out.len();
        match (is_binary, &self.usual) {
            (false, _) | (true, Usual::Texts(..)) => self.write_text(row, out)?,
            (true, Usual::Integers(numbers)) if self.kind.scalar == Scalar::Int8 => {
                out.put_i64(numbers[row])
            }
            (true, _) => write_binary(&self.values, row, self.kind, out)?,
        }
        let length = i32::try_from(out.len() - start)?;
        out[start - 4..start].copy_from_slice(&length.to_be_bytes());
        Ok(())
    }

    /// Appends the text of a value that isn't null.
    #[inline(always)]
    pub(super) fn write_text(&self, row: usize, out: &mut BytesMut) -> Result<()> {
        match &self.usual {
            Usual::Integers(numbers) => {
                out.put_slice(itoa::Buffer::new().format(numbers[row]).as_bytes())
            }
            Usual::Texts(offsets, bytes) => {
                out.put_slice(&bytes[offsets[row] as usize..offsets[row + 1] as usize])
            }
            Usual::Doubles(numbers) if PLAIN_MAGNITUDES.contains(&numbers[row].abs()) => out
                .put_slice(
                    zmij::Buffer::new()
                        .format(numbers[row])
                        .trim_end_matches(".0")
                        .as_bytes(),
                ),
            Usual::Timestamps(micros)
                if micros[row] >= 0
                    && let Ok(time) = Timestamp::from_microsecond(micros[row]) =>
            {
                write_time(time, out);
                if self.kind.scalar == Scalar::Timestamptz {
                    out.put_slice(b"+00");
                }
            }
            _ => out.put_slice(cell_text(&self.values, row, self.kind)?.as_bytes()),
        }
        Ok(())
    }
}

/// It doesn't stop early, so that the compiler can use vector instructions.
fn has_byte(offsets: &[i32], bytes: &[u8], is_sought: impl Fn(u8) -> bool) -> bool {
    let texts = &bytes[offsets[0] as usize..offsets[offsets.len() - 1] as usize];
    (texts.iter()).fold(false, |is_found, byte| is_found | is_sought(*byte))
}

/// For a time since 1970.
fn write_time(time: Timestamp, out: &mut BytesMut) {
    let (civil, mut text) = (
        Offset::UTC.to_datetime(time),
        *b"0000-00-00 00:00:00.000000",
    );
    let fields = [
        (0..4, i32::from(civil.year())),
        (5..7, civil.month().into()),
        (8..10, civil.day().into()),
        (11..13, civil.hour().into()),
        (14..16, civil.minute().into()),
        (17..19, civil.second().into()),
        (20..26, civil.subsec_nanosecond() / 1000),
    ];
    for (place, mut number) in fields {
        for digit in text[place].iter_mut().rev() {
            *digit += (number % 10) as u8;
            number /= 10;
        }
    }
    let last_decimal = text[20..].iter().rposition(|digit| *digit != b'0');
    out.put_slice(&text[..last_decimal.map_or(19, |last| 21 + last)]);
}
