//! PostgreSQL's binary format: the digits of a `numeric`, and parameters as text.

use anyhow::{Context, Result, bail, ensure};
use bytes::{Buf, BufMut, BytesMut};
use datafusion::arrow::temporal_conversions::{
    date32_to_datetime, time64us_to_time, timestamp_us_to_datetime,
};
use klamm_sql_data::MICROS_PER_DAY;
use uuid::Uuid;

use super::types::Scalar;

/// Its dates and times count from the year 2000.
pub const EPOCH_DAYS: i32 = 10_957;
pub const EPOCH_MICROS: i64 = EPOCH_DAYS as i64 * MICROS_PER_DAY;
/// A `numeric` has groups of this many decimal digits, on each side of its point.
const GROUP_DIGITS: usize = 4;
const NEGATIVE: u16 = 0x4000;
const GROUPS_MAX: i16 = 20;

/// Writes a number such as `-12.50`.
pub fn write_numeric(text: &str, out: &mut BytesMut) {
    let digits = text.trim_start_matches('-');
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let [before, after] = [whole, fraction].map(|it| it.len().next_multiple_of(GROUP_DIGITS));
    let padded = format!("{whole:0>before$}{fraction:0<after$}");
    let group = |digits: &[u8]| {
        digits
            .iter()
            .fold(0, |all, it| all * 10 + u16::from(it - b'0'))
    };
    let mut groups = Vec::from_iter(
        padded
            .as_bytes()
            .chunks(GROUP_DIGITS)
            .map(group)
            .skip_while(|it| *it == 0),
    );
    let weight = match groups.len() {
        0 => 0,
        count => count as i16 - (after / GROUP_DIGITS) as i16 - 1,
    };
    while groups.pop_if(|it| *it == 0).is_some() {}
    let sign = if digits == text { 0 } else { NEGATIVE };
    let header = [
        groups.len() as u16,
        weight as u16,
        sign,
        fraction.len() as u16,
    ];
    header.iter().chain(&groups).for_each(|it| out.put_u16(*it));
}

fn read_numeric(data: &mut &[u8]) -> Result<String> {
    let (count, weight, sign, scale) = (
        data.try_get_u16()?,
        data.try_get_i16()?,
        data.try_get_u16()?,
        data.try_get_u16()?,
    );
    ensure!([0, NEGATIVE].contains(&sign), "a decimal must be finite");
    ensure!(
        (-GROUPS_MAX..GROUPS_MAX).contains(&weight),
        "it has too many digits"
    );
    let groups = (0..count)
        .map(|_| data.try_get_u16())
        .collect::<Result<Vec<_>, _>>()?;
    let group = |power: i16| format!("{:04}", groups.get((weight - power) as usize).unwrap_or(&0));
    let whole = String::from_iter((0..=weight.max(0)).rev().map(group));
    let fraction = String::from_iter((-GROUPS_MAX..0).rev().map(group));
    Ok(format!(
        "{}{whole}.{fraction:.1$}",
        if sign == 0 { "" } else { "-" },
        scale.into()
    ))
}

/// What the client would have sent as text.
pub fn read_as_text(kind: Scalar, mut data: &[u8]) -> Result<String> {
    const OUT_OF_RANGE: &str = "it is out of range";
    let text = match kind {
        Scalar::Bool => (data.try_get_u8()? != 0).to_string(),
        Scalar::Int2 => data.try_get_i16()?.to_string(),
        Scalar::Int4 => data.try_get_i32()?.to_string(),
        Scalar::Int8 => data.try_get_i64()?.to_string(),
        Scalar::Oid => data.try_get_u32()?.to_string(),
        Scalar::Float4 => data.try_get_f32()?.to_string(),
        Scalar::Float8 => data.try_get_f64()?.to_string(),
        Scalar::Numeric => read_numeric(&mut data)?,
        Scalar::Uuid => Uuid::from_u128(data.try_get_u128()?).to_string(),
        Scalar::Date => date32_to_datetime(data.try_get_i32()?.saturating_add(EPOCH_DAYS))
            .context(OUT_OF_RANGE)?
            .date()
            .to_string(),
        Scalar::Time => time64us_to_time(data.try_get_i64()?)
            .context(OUT_OF_RANGE)?
            .to_string(),
        Scalar::Timestamp | Scalar::Timestamptz => {
            let time = timestamp_us_to_datetime(data.try_get_i64()?.saturating_add(EPOCH_MICROS));
            let offset = if kind == Scalar::Timestamptz {
                "+00"
            } else {
                ""
            };
            format!("{}{offset}", time.context(OUT_OF_RANGE)?)
        }
        Scalar::Interval => format!(
            "{} microseconds {} days {} months",
            data.try_get_i64()?,
            data.try_get_i32()?,
            data.try_get_i32()?
        ),
        Scalar::Bytea => return Ok(format!("\\x{}", hex::encode(data))),
        Scalar::Name | Scalar::Text | Scalar::Json | Scalar::Bpchar | Scalar::Varchar => {
            return Ok(str::from_utf8(data)?.into());
        }
    };
    ensure!(data.is_empty(), "it has too many bytes");
    Ok(text)
}

/// The items of an array in the binary format, as text. `None` is null.
pub fn read_array(kind: Scalar, mut data: &[u8]) -> Result<Vec<Option<String>>> {
    let (dimensions, _has_nulls, _oid) = (
        data.try_get_u32()?,
        data.try_get_u32()?,
        data.try_get_u32()?,
    );
    let (count, _first_index) = match dimensions {
        0 => (0, 0),
        1 => (data.try_get_u32()?, data.try_get_u32()?),
        _ => bail!("an array may have only one dimension"),
    };
    let item = |_| match usize::try_from(data.try_get_i32()?) {
        Ok(length) => {
            read_as_text(kind, data.split_off(..length).context("it is cut short")?).map(Some)
        }
        Err(_) => Ok(None),
    };
    (0..count).map(item).collect()
}
