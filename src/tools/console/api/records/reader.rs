//! [`Reader`]: turns a selection into offsets, and searches them.

use std::sync::mpsc;

use super::{Cursor, Found, OpenTransaction, Selection};
use crate::call::Call;
use crate::error::{ApiError, Result};
use klamm_client::{Admin, Isolation, StartAt};
use klamm_inspect::commands::Command;
use klamm_inspect::records::{
    Budget, Decoding, Filter, Formats, Notice, Order, Ranges, Record, Search, Unavailable,
    check_not_timestamp, held_by_transactions, offsets_at, position, readable_ranges,
};
use klamm_model::{Collect, Offset, Operation, Resource};
use klamm_serdes::{AvroJson, PlainFormat};

const FILTERS_MAX: usize = 16;

pub struct Reader<'a> {
    call: &'a Call,
    selection: &'a Selection,
    admin: Admin,
    topic_id: String,
    partitions: Vec<i32>,
    filter: Filter,
    formats: Formats,
}

impl<'a> Reader<'a> {
    pub fn new(call: &'a Call, selection: &'a Selection) -> Result<Reader<'a>> {
        let topic = call.topic(&selection.topic)?;
        call.require(Operation::Read, Resource::topic(&selection.topic))?;
        // Each takes up to 1 MiB.
        let regexes = selection.filters.iter().flat_map(|it| it.matches("=~"));
        if selection.filters.len().max(regexes.count()) > FILTERS_MAX {
            return Err(ApiError::invalid(format!(
                "A search has at most {FILTERS_MAX} filters, and as many regular expressions"
            )));
        }
        let conditions = selection
            .filters
            .iter()
            .map(|it| it.parse().map_err(ApiError::invalid));
        let format = |name: &Option<String>| {
            name.as_deref()
                .map(str::parse::<PlainFormat>)
                .transpose()
                .map_err(ApiError::invalid)
        };
        Ok(Reader {
            formats: Formats {
                key: format(&selection.key_format)?,
                value: format(&selection.value_format)?,
            },
            call,
            selection,
            admin: call
                .admin
                .clone()
                .with_isolation(match selection.uncommitted {
                    true => Isolation::ReadUncommitted,
                    false => Isolation::ReadCommitted,
                }),
            topic_id: topic.id.to_string(),
            partitions: match selection.partition {
                Some(only) if topic.partition(only).is_none() => {
                    return Err(ApiError::not_found(format!(
                        "{} has no partition {only}",
                        topic.name
                    )));
                }
                Some(only) => vec![only],
                None => topic
                    .partitions
                    .numbered()
                    .map(|(number, _)| number)
                    .collect(),
            },
            filter: Filter(conditions.collect::<Result<_>>()?),
        })
    }

    /// Fails only if no partition can be read.
    pub async fn readable(&self) -> Result<(Ranges, Unavailable)> {
        let partitions = self
            .partitions
            .iter()
            .map(|it| (self.selection.topic.as_str().into(), *it));
        let (ranges, unavailable) = readable_ranges(&self.admin, partitions).await;
        match unavailable.values().next().filter(|_| ranges.is_empty()) {
            Some(error) => Err(error.clone().into()),
            None => Ok((ranges, unavailable)),
        }
    }

    pub fn cursor(&self) -> Result<Option<Ranges>> {
        let Some(cursor) = &self.selection.cursor else {
            return Ok(None);
        };
        if cursor.topic_id != self.topic_id {
            return Err(ApiError::conflict(
                "The topic was deleted and created again. Start the search again",
            ));
        }
        let ranges = cursor
            .ranges
            .iter()
            .filter(|it| self.partitions.binary_search(&it.0).is_ok());
        let ranges = ranges.map(|(partition, start, end)| {
            (
                (self.selection.topic.as_str().into(), *partition),
                Offset(start.0.max(0))..Offset(end.0.max(0)),
            )
        });
        Ok(Some(ranges.collect()))
    }

    /// The offsets that the selection means.
    pub async fn selected(&self, readable: &Ranges) -> Result<Ranges> {
        if let Some(ranges) = self.cursor()? {
            return Ok(ranges);
        }
        let offsets = async |text: &Option<String>, default| {
            let at = position(text.as_deref().unwrap_or(default)).map_err(ApiError::invalid)?;
            if let StartAt::Offset(offset) = at {
                let ends = readable.values().map(|it| it.end);
                check_not_timestamp(offset, ends).map_err(ApiError::invalid)?;
            }
            Ok::<_, ApiError>(offsets_at(&self.admin, readable, at).await?)
        };
        let starts = offsets(&self.selection.from, "beginning").await?;
        let ends = offsets(&self.selection.until, "end").await?;
        Ok((starts
            .into_iter()
            .zip(ends.into_values())
            .map(|((it, start), end)| (it, start..end)))
        .collect())
    }

    pub async fn find<T>(
        &self,
        (readable, mut unavailable): (Ranges, Unavailable),
        ranges: Ranges,
        (order, limit, budget): (Order, usize, Budget),
        show: impl Fn(&Record<'_>) -> T,
    ) -> Result<Found<T>> {
        let open_transactions = self.open_transactions(&readable, &ranges).await;
        let (notice, notices) = mpsc::channel();
        let report = move |it: Notice| _ = notice.send(it.to_string());
        let decoding = match self.selection.raw {
            true => Decoding::default(),
            false => Decoding::new(self.call.registry(), AvroJson::Readable, report.clone())
                .interpreting(self.call.registry()),
        };
        let mut decoding = decoding.with_formats(self.formats, report);
        let _place = self.call.console.searches.acquire().await;
        let search = Search {
            admin: &self.admin,
            filter: &self.filter,
            decoding: &mut decoding,
            order,
            limit,
            budget,
        };
        let found = search.run(ranges.clone(), show).await;
        let has_work = limit > 0 && ranges.values().any(|it| !it.is_empty());
        if has_work && found.rest == ranges && found.unavailable.is_empty() {
            return Err(ApiError::unavailable(
                "No records could be read in time. A quota may be throttling you, or a filter is too slow",
            ));
        }
        unavailable.extend(found.unavailable);
        let may_miss_records = decoding.lacks_schemas() && !self.filter.0.is_empty();
        let errors = unavailable
            .iter()
            .map(|((_, partition), error)| format!("Partition {partition} is left out: {error}"));
        let truncated = found.truncated.iter().map(|(_, partition)| {
            format!("Records of partition {partition} were deleted before they could be read.")
        });
        let gaps = Vec::from_iter(errors.chain(truncated).take(5));
        let rest = Ranges::from_iter(found.rest.into_iter().filter(|(_, it)| !it.is_empty()));
        Ok(Found {
            records: found.records,
            cursor: (!rest.is_empty()).then(|| self.cursor_of(rest)),
            newer: self.cursor_of(
                readable
                    .into_iter()
                    .map(|(it, range)| (it, range.end..range.end))
                    .collect(),
            ),
            scanned_records: found.scanned_records,
            scanned_bytes: found.scanned_bytes,
            is_complete: gaps.is_empty() && !may_miss_records,
            notes: gaps
                .into_iter()
                .chain(notices.try_iter().take(5).collect_set())
                .chain(self.filter.doubts())
                // An earlier page may have had the field.
                .chain(
                    self.filter
                        .misses()
                        .filter(|_| self.selection.cursor.is_none()),
                )
                .collect(),
            open_transactions,
            command: self.command().to_string(),
        })
    }

    async fn open_transactions(
        &self,
        readable: &Ranges,
        selected: &Ranges,
    ) -> Vec<OpenTransaction> {
        if self.selection.uncommitted {
            return Vec::new();
        }
        let ends = readable.iter().map(|(it, range)| (it.clone(), range.end));
        let reached = ends.filter(|(it, end)| selected.get(it).is_some_and(|it| it.end == *end));
        let held = held_by_transactions(&self.admin, reached.collect()).await;
        let held = held
            .into_iter()
            .map(|((_, partition), offset)| OpenTransaction {
                partition,
                offset: offset.into(),
            });
        held.collect()
    }

    fn cursor_of(&self, ranges: Ranges) -> Cursor {
        let ranges = ranges
            .into_iter()
            .map(|(it, range)| (it.1, range.start.into(), range.end.into()));
        Cursor {
            topic_id: self.topic_id.clone(),
            ranges: ranges.collect(),
        }
    }

    fn command(&self) -> Command {
        let selection = self.selection;
        let command = (Command::new("consume").operand(&selection.topic))
            .options("--partition", selection.partition)
            .options("--from", &selection.from)
            .options("--until", &selection.until)
            .options("--key-format", self.formats.key)
            .options("--value-format", self.formats.value)
            .options("--filter", &selection.filters)
            .options(
                "--isolation",
                selection.uncommitted.then_some("uncommitted"),
            )
            .options("--output", ["json"]);
        if selection.raw {
            command.flag("--raw")
        } else {
            command
        }
    }
}
