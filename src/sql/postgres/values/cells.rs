//! A result's values in PostgreSQL's text and binary formats.

use std::sync::Arc;

use anyhow::{Context, Result};
use bytes::{BufMut, BytesMut};
use datafusion::arrow::array::{Array, ArrayRef, AsArray, TimestampMicrosecondArray};
use datafusion::arrow::datatypes::{
    DataType, Date32Type, DurationMicrosecondType, Float32Type, Float64Type, Int64Type,
    IntervalMonthDayNanoType, IntervalUnit, Time64MicrosecondType, TimeUnit::Microsecond,
    TimestampMicrosecondType,
};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use klamm_sql_data::{MICROS_PER_DAY, cast};

use super::binary::{EPOCH_DAYS, EPOCH_MICROS, write_numeric};
use super::column::Column;
use super::types::{PgType, Scalar};

/// Casts a column to the one type in which [`cell_text`] takes this kind of value.
pub fn prepare_cells(values: &ArrayRef, kind: PgType) -> Result<ArrayRef> {
    let target = match (kind.scalar, values.data_type()) {
        _ if kind.is_array => return Ok(values.clone()),
        (Scalar::Int2 | Scalar::Int4 | Scalar::Int8, _) => DataType::Int64,
        (Scalar::Float8, _) => DataType::Float64,
        (Scalar::Bytea, _) => DataType::Binary,
        (Scalar::Date, _) => DataType::Date32,
        (Scalar::Time, _) => DataType::Time64(Microsecond),
        (Scalar::Timestamptz, zoned) if zone_of(zoned).is_some() => return Ok(values.clone()),
        (Scalar::Timestamp | Scalar::Timestamptz, _) => DataType::Timestamp(Microsecond, None),
        (Scalar::Interval, DataType::Duration(_)) => DataType::Duration(Microsecond),
        (Scalar::Interval, _) => DataType::Interval(IntervalUnit::MonthDayNano),
        (_, DataType::Null) => DataType::Utf8,
        _ => return Ok(values.clone()),
    };
    Ok(cast(values, &target)?)
}

pub(super) fn write_binary(
    values: &ArrayRef,
    row: usize,
    kind: PgType,
    out: &mut BytesMut,
) -> Result<()> {
    match kind.scalar {
        _ if kind.is_array => {
            let items = items_at(values, row, kind)?;
            let header = [
                (!items.is_empty()).into(),
                (items.null_count() > 0).into(),
                kind.item().oid(),
            ];
            let dimension = (!items.is_empty()).then_some([items.len() as u32, 1]);
            header
                .into_iter()
                .chain(dimension.into_iter().flatten())
                .for_each(|it| out.put_u32(it));
            let column = Column::new(&items, kind.item())?;
            (0..items.len()).try_for_each(|index| column.write(index, true, out))?;
        }
        Scalar::Bool => out.put_u8(values.as_boolean().value(row).into()),
        Scalar::Int2 | Scalar::Int4 | Scalar::Int8 => out.put_int(
            values.as_primitive::<Int64Type>().value(row),
            kind.size() as usize,
        ),
        Scalar::Float4 => out.put_f32(values.as_primitive::<Float32Type>().value(row)),
        Scalar::Float8 => out.put_f64(values.as_primitive::<Float64Type>().value(row)),
        Scalar::Numeric => write_numeric(&cell_text(values, row, kind)?, out),
        Scalar::Bytea => out.put_slice(values.as_binary::<i32>().value(row)),
        Scalar::Date => out.put_i32(
            values
                .as_primitive::<Date32Type>()
                .value(row)
                .saturating_sub(EPOCH_DAYS),
        ),
        Scalar::Time => out.put_i64(values.as_primitive::<Time64MicrosecondType>().value(row)),
        Scalar::Timestamp | Scalar::Timestamptz => out.put_i64(
            values
                .as_primitive::<TimestampMicrosecondType>()
                .value(row)
                .saturating_sub(EPOCH_MICROS),
        ),
        Scalar::Interval => {
            let (months, days, micros) = interval_at(values, row);
            out.put_i64(micros);
            out.put_i32(days);
            out.put_i32(months);
        }
        _ => out.put_slice(cell_text(values, row, kind)?.as_bytes()),
    }
    Ok(())
}

/// A value that isn't null, of a column from [`prepare_cells`].
pub fn cell_text(values: &ArrayRef, row: usize, kind: PgType) -> Result<String> {
    let usual = || klamm_sql_output::text(values, row).map(Option::unwrap_or_default);
    Ok(match kind.scalar {
        _ if kind.is_array => array_text(&items_at(values, row, kind)?, kind.item())?,
        Scalar::Bool => usual()?[..1].into(),
        Scalar::Float4 => float_text(values.as_primitive::<Float32Type>().value(row), f32::DIGITS),
        Scalar::Float8 => float_text(values.as_primitive::<Float64Type>().value(row), f64::DIGITS),
        Scalar::Date | Scalar::Timestamp => date_text(&usual()?, "")?,
        Scalar::Timestamptz => match zone_of(values.data_type()) {
            Some(zone) => zoned_text(
                values.as_primitive::<TimestampMicrosecondType>().value(row),
                zone,
            )?,
            None => date_text(&usual()?, "+00")?,
        },
        Scalar::Time => without_final_zeros(&usual()?).into(),
        Scalar::Interval => interval_text(interval_at(values, row)),
        // PostgreSQL's text never has this character, and some clients would silently drop all that follows it.
        _ => usual()?.replace('\0', "\u{2400}"),
    })
}

/// With an exponent if it is tiny, or has more than `digits` before its point. Unlike `Display`, the library rounds a last digit to even, as PostgreSQL does.
fn float_text(number: impl zmij::Float, digits: u32) -> String {
    let mut buffer = zmij::Buffer::new();
    let shortest = buffer.format(number);
    let (sign, unsigned) = shortest.split_at(usize::from(shortest.starts_with('-')));
    let (mantissa, exponent) = unsigned.split_once('e').unwrap_or((unsigned, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all = [whole, fraction].concat();
    let zeros = all.len() - all.trim_start_matches('0').len();
    let exponent = exponent.parse().unwrap_or(0) + whole.len() as i32 - 1 - zeros as i32;
    let significant = all.trim_matches('0');
    let point = |before: usize| match significant.split_at_checked(before) {
        Some((whole, fraction)) if !fraction.is_empty() => format!("{whole}.{fraction}"),
        _ => format!("{significant:0<before$}"),
    };
    let text = match (significant, exponent) {
        ("", _) => "0".into(),
        ("inf", _) => "Infinity".into(),
        ("NaN", _) => "NaN".into(),
        (_, -4..0) => format!("0.{}{significant}", "0".repeat((-1 - exponent) as usize)),
        (_, 0..) if exponent < digits as i32 => point(exponent as usize + 1),
        _ => format!("{}e{exponent:+03}", point(1)),
    };
    [sign, &text].concat()
}

fn items_at(lists: &ArrayRef, row: usize, kind: PgType) -> Result<ArrayRef> {
    prepare_cells(&lists.as_list::<i32>().value(row), kind.item())
}

fn array_text(items: &ArrayRef, kind: PgType) -> Result<String> {
    let item = |index| {
        if items.is_null(index) {
            return Ok("NULL".into());
        }
        let text = cell_text(items, index, kind)?;
        let is_special = |letter: char| letter.is_whitespace() || "{},\"\\".contains(letter);
        Ok(
            match text.is_empty() || text.contains(is_special) || text.eq_ignore_ascii_case("null")
            {
                true => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
                false => text,
            },
        )
    };
    Ok(format!(
        "{{{}}}",
        (0..items.len())
            .map(item)
            .collect::<Result<Vec<_>>>()?
            .join(",")
    ))
}

/// The session's zone, unless that is UTC.
fn zone_of(kind: &DataType) -> Option<&str> {
    match kind {
        DataType::Timestamp(Microsecond, Some(zone)) if zone.contains('/') => Some(zone),
        _ => None,
    }
}

fn zoned_text(micros: i64, zone: &str) -> Result<String> {
    let nearest = micros.clamp(
        Timestamp::MIN.as_microsecond(),
        Timestamp::MAX.as_microsecond(),
    );
    let offset = TimeZone::get(zone)?.to_offset(Timestamp::from_microsecond(nearest)?);
    let local: ArrayRef = Arc::new(TimestampMicrosecondArray::from(vec![
        micros.saturating_add(i64::from(offset.seconds()) * 1_000_000),
    ]));
    date_text(
        &klamm_sql_output::text(&local, 0)?.unwrap_or_default(),
        &offset.to_string(),
    )
}

/// From ISO 8601, in which the year 0 is 1 BC.
fn date_text(iso: &str, offset: &str) -> Result<String> {
    let (year, rest) = iso.split_at(1 + iso[1..].find('-').context("a date has a month")?);
    let rest = without_final_zeros(rest.trim_end_matches('Z')).replace('T', " ");
    Ok(match year.parse::<i32>()? {
        year @ 1.. => format!("{year:04}{rest}{offset}"),
        year => format!("{:04}{rest}{offset} BC", 1 - year),
    })
}

fn without_final_zeros(time: &str) -> &str {
    match time.contains('.') {
        true => time.trim_end_matches('0').trim_end_matches('.'),
        false => time,
    }
}

/// Its months, days and microseconds.
fn interval_at(values: &ArrayRef, row: usize) -> (i32, i32, i64) {
    if let Some(durations) = values.as_primitive_opt::<DurationMicrosecondType>() {
        let micros = durations.value(row);
        return (0, (micros / MICROS_PER_DAY) as i32, micros % MICROS_PER_DAY);
    }
    let interval = values.as_primitive::<IntervalMonthDayNanoType>().value(row);
    (interval.months, interval.days, interval.nanoseconds / 1000)
}

fn interval_text((months, days, micros): (i32, i32, i64)) -> String {
    let counts = [(months / 12, "year"), (months % 12, "mon"), (days, "day")];
    let (mut parts, mut plus) = (Vec::new(), "");
    // A positive part has a sign after a negative part.
    for (count, unit) in counts.into_iter().filter(|(count, _)| *count != 0) {
        let (sign, plural) = (
            if count < 0 { "" } else { plus },
            if count == 1 { "" } else { "s" },
        );
        parts.push(format!("{sign}{count} {unit}{plural}"));
        plus = if count < 0 { "+" } else { "" };
    }
    if micros != 0 || parts.is_empty() {
        let (sign, seconds) = (
            if micros < 0 { "-" } else { plus },
            micros.abs() / 1_000_000,
        );
        let clock = format!(
            "{sign}{:02}:{:02}:{:02}.{:06}",
            seconds / 3600,
            seconds / 60 % 60,
            seconds % 60,
            micros.abs() % 1_000_000
        );
        parts.push(without_final_zeros(&clock).into());
    }
    parts.join(" ")
}
