//! The offsets that partitions have, and positions within them.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::units::{duration_ms, time};
use klamm_client::{Admin, ClientError, Isolation, StartAt, TopicPartition};
use klamm_model::{Collect, Offset, Timestamp};
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};

/// The milliseconds since 1970 with 13 digits: from 2001 to 2286.
const PLAUSIBLE_TIMESTAMPS: Range<i64> = 1_000_000_000_000..10_000_000_000_000;

/// Offsets of each partition.
pub type Ranges = BTreeMap<TopicPartition, Range<Offset>>;

/// The partitions that couldn't be read, and why.
pub type Unavailable = BTreeMap<TopicPartition, ClientError>;

/// All offsets that can be read now.
pub async fn readable_ranges(
    admin: &Admin,
    partitions: impl IntoIterator<Item = TopicPartition>,
) -> (Ranges, Unavailable) {
    let wanted = partitions.into_iter().map(|it| (it, EARLIEST_TIMESTAMP));
    let starts = admin.find_offsets(wanted.collect_map()).await;
    // After the starts, so that no end lies before its start. An offline partition isn't waited for twice.
    let online = starts.iter().filter(|(_, start)| start.is_ok());
    let wanted = online.map(|(it, _)| (it.clone(), LATEST_TIMESTAMP));
    let mut ends = admin.find_offsets(wanted.collect_map()).await;
    let (mut ranges, mut unavailable) = (Ranges::new(), Unavailable::new());
    for (partition, start) in starts {
        let end = ends.remove(&partition).unwrap_or_else(|| start.clone());
        match start.and_then(|start| Ok(start..end?.max(start))) {
            Ok(range) => drop(ranges.insert(partition, range)),
            Err(error) => drop(unavailable.insert(partition, error)),
        }
    }
    (ranges, unavailable)
}

/// Takes the last stable offsets of partitions, and returns those at which a transaction is still open.
pub async fn held_by_transactions(
    admin: &Admin,
    mut ends: BTreeMap<TopicPartition, Offset>,
) -> BTreeMap<TopicPartition, Offset> {
    let latest = |ends: &BTreeMap<TopicPartition, Offset>| {
        ends.keys()
            .map(|it| (it.clone(), LATEST_TIMESTAMP))
            .collect_map()
    };
    let uncommitted = admin.clone().with_isolation(Isolation::ReadUncommitted);
    let written = uncommitted.find_offsets(latest(&ends)).await;
    ends.retain(|it, end| matches!(written.get(it), Some(Ok(written)) if written > end));
    // The later records may simply be newer than the ends.
    let committed = admin.clone().with_isolation(Isolation::ReadCommitted);
    let stable = committed.find_offsets(latest(&ends)).await;
    ends.retain(|it, end| matches!(stable.get(it), Some(Ok(stable)) if stable == end));
    ends
}

/// The offset of a position in each partition, limited to its range. A time means the first record at or after it.
pub async fn offsets_at(
    admin: &Admin,
    ranges: &Ranges,
    position: StartAt,
) -> Result<BTreeMap<TopicPartition, Offset>, ClientError> {
    let mut by_time = BTreeMap::new();
    if let StartAt::Time(time) = position {
        let with_records = ranges.iter().filter(|(_, range)| !range.is_empty());
        // Negative timestamps have special meanings in a request.
        let wanted = with_records.map(|(it, _)| (it.clone(), time.max(Timestamp(0))));
        by_time = admin.find_offsets(wanted.collect()).await;
    }
    let offsets = ranges.iter().map(|(partition, range)| {
        let offset = match position {
            StartAt::Beginning => range.start,
            StartAt::End => range.end,
            StartAt::Offset(offset) => offset,
            StartAt::Time(_) => match by_time.remove(partition).transpose()? {
                Some(Offset::NONE) | None => range.end,
                Some(found) => found,
            },
        };
        Ok((partition.clone(), offset.max(range.start).min(range.end)))
    });
    offsets.collect()
}

/// Parses `beginning`, `end`, an offset, an RFC 3339 time, or an age such as `1h`.
pub fn position(text: &str) -> Result<StartAt, String> {
    match &*text.trim().to_ascii_lowercase() {
        "beginning" | "start" | "earliest" => return Ok(StartAt::Beginning),
        "end" | "latest" => return Ok(StartAt::End),
        _ => {}
    }
    if let Ok(offset) = text.trim().parse::<i64>() {
        return match offset >= 0 {
            true => Ok(StartAt::Offset(Offset(offset))),
            false => Err("an offset can't be negative".into()),
        };
    }
    if let Ok(age_ms) = duration_ms(text.trim()) {
        let then = Timestamp::now().0.saturating_sub(age_ms.saturating_abs());
        return Ok(StartAt::Time(Timestamp(then.max(0))));
    }
    time(text.trim()).map(StartAt::Time).map_err(|error| {
        format!(
            "expected beginning, end, an offset, an age such as 1h, \
             or a time such as 2026-01-31T12:00:00Z ({error})"
        )
    })
}

/// Fails if an offset looks like a record's timestamp, while the partitions' offsets don't.
pub fn check_not_timestamp(
    offset: Offset,
    mut actual: impl Iterator<Item = Offset>,
) -> Result<(), String> {
    let is_mistaken = PLAUSIBLE_TIMESTAMPS.contains(&offset.0)
        && actual.all(|it| it.0 < PLAUSIBLE_TIMESTAMPS.start);
    match jiff::Timestamp::from_millisecond(offset.0) {
        Ok(time) if is_mistaken => Err(format!(
            "{offset} is an offset far beyond the end; if you mean a time, write {time}"
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_parsed() {
        assert_eq!(position("beginning"), Ok(StartAt::Beginning));
        assert_eq!(position("End"), Ok(StartAt::End));
        assert_eq!(position("42"), Ok(StartAt::Offset(Offset(42))));
        let time = Ok(StartAt::Time(Timestamp(1_769_860_800_500)));
        assert_eq!(position("2026-01-31T12:00:00.5Z"), time);
        assert_eq!(position("2026-01-31T14:00:00.5+02:00"), time);
        for wrong in ["-1", "yesterday", "2026-13-01T00:00:00Z", ""] {
            assert!(position(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn a_timestamp_is_told_from_an_offset_by_the_partitions_offsets() {
        let check = |offset, end| check_not_timestamp(Offset(offset), [Offset(end)].into_iter());
        let error = check(1_769_860_800_500, 7).unwrap_err();
        assert!(error.ends_with("write 2026-01-31T12:00:00.5Z"), "{error}");
        assert_eq!(check(1_769_860_800_500, 1_769_860_800_400), Ok(()));
        assert_eq!(check(i64::MAX, 7), Ok(()));
    }

    #[test]
    fn an_age_is_in_the_past_however_it_is_written() {
        for age in ["1h", "60m", "1 hour ago", "-1h"] {
            let before = Timestamp::now().0 - 3_600_000;
            let Ok(StartAt::Time(time)) = position(age) else {
                panic!("{age}");
            };
            assert!(
                (before..=Timestamp::now().0 - 3_600_000).contains(&time.0),
                "{age}"
            );
        }
    }
}
