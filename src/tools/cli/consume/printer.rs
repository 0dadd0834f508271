//! Decodes and filters records, and writes them in the form that the arguments ask for.

use std::borrow::Cow;

use klamm_client::Admin;
use klamm_inspect::records::{
    Budget, Decoding, Filter, Formats, JsonRecord, Notice, Order, Ranges, Record, Search,
};
use klamm_record::RecordView;

use super::format::Format;
use super::{Args, Form};
use crate::error::CliError;
use crate::output::{Stdout, escape, warn};

pub struct Printer<'a> {
    out: &'a mut Stdout,
    layout: Layout<'a>,
    interprets: bool,
    decoding: Decoding,
    filter: Filter,
    /// How many more records --max allows.
    left: u64,
}

#[derive(Clone, Copy)]
enum Layout<'a> {
    /// The value's bytes, even if it was decoded for a filter.
    Bytes,
    Value,
    Json,
    JsonWithTopic,
    Format(&'a Format),
}

impl<'a> Printer<'a> {
    pub fn new(args: &'a Args, out: &'a mut Stdout) -> Result<Printer<'a>, CliError> {
        let layout = match (&args.format, args.output) {
            (Some(format), _) => Layout::Format(format),
            (None, Form::Json) if args.group.is_some() || args.topics.len() > 1 => {
                Layout::JsonWithTopic
            }
            (None, Form::Json) => Layout::Json,
            (None, Form::Value)
                if out.is_terminal() || args.interpret || args.value_format.is_some() =>
            {
                Layout::Value
            }
            (None, Form::Value) => Layout::Bytes,
        };
        let needs_schemas = !matches!(layout, Layout::Bytes) || !args.filters.is_empty();
        let mut decoding = Decoding::default();
        if needs_schemas && !args.raw {
            let registry = args.registry.client(args.bootstrap.profile()?)?;
            decoding = Decoding::new(registry.clone(), args.avro_json.into(), report);
            if args.interpret || !args.filters.is_empty() {
                decoding = decoding.interpreting(registry);
            }
        }
        let formats = Formats {
            key: args.key_format,
            value: args.value_format,
        };
        let filter = Filter(args.filters.clone());
        filter.doubts().for_each(|it| warn(&it));
        Ok(Printer {
            out,
            layout,
            interprets: args.interpret,
            decoding: decoding.with_formats(formats, report),
            filter,
            left: args.max.unwrap_or(u64::MAX),
        })
    }

    pub fn is_done(&self) -> bool {
        self.left == 0
    }

    /// Prints the record if it passes the filter.
    pub async fn print(
        &mut self,
        topic: &str,
        partition: i32,
        view: RecordView<'_>,
    ) -> Result<(), CliError> {
        let record = self.decoding.decode(topic, partition, view).await;
        self.check_filter_is_reliable()?;
        match self.filter.matches(&record) {
            true => self.write(&self.layout.line(&record, self.interprets)),
            false => Ok(()),
        }
    }

    /// The lines of the first records in this order that pass the filter.
    pub async fn search(
        &mut self,
        admin: &Admin,
        ranges: Ranges,
        order: Order,
        limit: usize,
    ) -> Result<Vec<Vec<u8>>, CliError> {
        let search = Search {
            admin,
            filter: &self.filter,
            decoding: &mut self.decoding,
            order,
            limit,
            budget: Budget::UNLIMITED,
        };
        let mut found = search
            .run(ranges, |it| {
                self.layout.line(it, self.interprets).into_owned()
            })
            .await;
        self.check_filter_is_reliable()?;
        match found.unavailable.pop_first() {
            Some((_, error)) => Err(error.into()),
            None => Ok(found.records),
        }
    }

    fn check_filter_is_reliable(&self) -> Result<(), CliError> {
        match self.decoding.lacks_schemas() && !self.filter.0.is_empty() {
            true => Err(CliError::failed(
                "the filters need the records' schemas; add --raw to filter their bytes instead",
            )),
            false => Ok(()),
        }
    }

    /// Does nothing once --max is reached.
    pub fn write(&mut self, line: &[u8]) -> Result<(), CliError> {
        if self.is_done() {
            return Ok(());
        }
        self.left -= 1;
        self.out.data(line)
    }

    pub fn flush(&mut self) -> Result<(), CliError> {
        self.out.flush()
    }
}

/// Also after Ctrl-C: a mistyped field would look as if there were no such records.
impl Drop for Printer<'_> {
    fn drop(&mut self) {
        if !self.decoding.lacks_schemas() {
            self.filter.misses().for_each(|it| warn(&it));
        }
    }
}

impl Layout<'_> {
    fn line<'r>(self, record: &'r Record<'_>, interprets: bool) -> Cow<'r, [u8]> {
        match self {
            _ if interprets => self.line(&record.interpreted(), false).into_owned().into(),
            Layout::Bytes => record.view.value.unwrap_or_default().into(),
            Layout::Value => record.value().unwrap_or_default().into(),
            Layout::Json => json_line(&JsonRecord::new(record)).into(),
            Layout::JsonWithTopic => json_line(&JsonRecord::with_topic(record)).into(),
            Layout::Format(format) => format.apply(record).into(),
        }
    }
}

fn json_line(record: &JsonRecord<'_>) -> Vec<u8> {
    let json = record.to_string();
    match escape::json(&json) {
        Cow::Owned(escaped) => escaped.into_bytes(),
        Cow::Borrowed(_) => json.into_bytes(),
    }
}

fn report(notice: Notice) {
    match notice {
        // The command's form of the error says how to name another registry.
        Notice::NoRegistry(error) => warn(&format!(
            "can't get the records' schemas, so bytes are shown instead: {}",
            CliError::from(error)
        )),
        notice => warn(&notice.to_string()),
    }
}
