//! `--input csv` and `tsv`: turns the rows of a table into JSON objects.
//!
//! The beginning of the input is a sample, which shows the separator, the header and the types of the columns. Nothing is
//! written before it is understood. Each guess is reported, and what is ambiguous is refused with the option that settles it.

mod cells;
mod charset;
mod columns;
mod declared;
mod header;
mod numbers;
#[cfg(test)]
mod tests;
mod types;

use std::collections::HashSet;

use bytes::Bytes;
use encoding_rs::Encoding;

use super::input::{BYTE_ORDER_MARK, Outbox, Parser};
use super::{Args, Input, source_name};
use crate::output::warn;
use cells::{Quoting, Row, SEPARATORS, Splitter, separator_of};
use charset::Charset;
use columns::Columns;
use declared::Fields;
use klamm_serdes::{AvroJson, Schema};
use numbers::DecimalMark;

/// The sample ends at whichever is reached first.
const SAMPLE_LINES: usize = 10_000;
const SAMPLE_BYTES: usize = 8 << 20;
const SAMPLE_CELLS: usize = 2_000_000;

#[derive(Clone, Debug, Default, PartialEq, clap::Args)]
#[group(skip)]
pub struct Options {
    /// With CSV or TSV, the column that is also the key
    #[arg(long, value_name = "NAME", help_heading = "Tables")]
    pub key_column: Option<String>,
    /// The character between cells [default: the one that the table shows]
    #[arg(long, value_name = "CHARACTER", help_heading = "Tables")]
    separator: Option<char>,
    /// The line that names the columns; those above it are skipped [default: the first that isn't a title]
    #[arg(long, value_name = "N", help_heading = "Tables")]
    header_line: Option<u64>,
    /// The names of the columns, such as id,city, for a table without a header. With --header-line, they replace that line
    #[arg(
        long,
        value_name = "NAMES",
        value_delimiter = ',',
        help_heading = "Tables"
    )]
    columns: Vec<String>,
    /// Keep this column as text, although its cells look like numbers; may be repeated
    #[arg(long = "text-column", value_name = "NAME", help_heading = "Tables")]
    text_columns: Vec<String>,
    /// The decimal mark of numbers, where the table doesn't show whether 1,234 is about one or about a thousand
    #[arg(long, value_enum, value_name = "MARK", help_heading = "Tables")]
    decimal_mark: Option<DecimalMark>,
    /// A cell with this text is null in any column; may be repeated [default: NA, NULL and the like, except among texts]
    #[arg(
        long = "null",
        value_name = "TEXT",
        allow_negative_numbers = true,
        help_heading = "Tables"
    )]
    nulls: Vec<String>,
    /// What a quote at the start of a cell means [default: standard, unless that seems to merge rows]
    #[arg(long, value_enum, value_name = "STYLE", help_heading = "Tables")]
    quoting: Option<Quoting>,
    /// The character encoding, such as windows-1250 or shift_jis [default: UTF-8, or else Windows-1252]
    #[arg(long, value_name = "NAME", value_parser = charset::named, help_heading = "Tables")]
    encoding: Option<&'static Encoding>,
}

/// Tells the user what was inferred.
struct Notes {
    print: Box<dyn Fn(String) + Send>,
    told: HashSet<(&'static str, usize)>,
}

impl Notes {
    fn say(&self, note: String) {
        (self.print)(note);
    }

    /// Once for each subject and column.
    fn once(&mut self, subject: &'static str, column: usize, note: impl FnOnce() -> String) {
        if self.told.insert((subject, column)) {
            self.say(note());
        }
    }
}

pub struct Table {
    options: Options,
    fields: Fields,
    notes: Notes,
    charset: Charset,
    /// The lines so far. A carriage return ends one too.
    lines: u64,
    sample: Vec<(u64, String)>,
    sample_bytes: usize,
    sample_cells: usize,
    /// `None` until the sample is complete.
    layout: Option<(Splitter, Columns)>,
}

impl Table {
    pub fn new(args: &Args, schema: Option<&Schema>) -> Table {
        let (mut options, source) = (args.table.clone(), source_name(args));
        options.separator = options
            .separator
            .or((args.input == Input::Tsv).then_some('\t'));
        let mut table = Table::with(options, schema, move |note| {
            warn(&format!("{source}: {note}"))
        });
        // In Avro's other forms, a decimal is given as its bytes.
        if matches!(schema, Some(Schema::Avro(_)))
            && AvroJson::from(args.avro_json) != AvroJson::Readable
        {
            let types = table.fields.values_mut().flatten();
            types
                .filter(|it| **it == types::Type::Decimal)
                .for_each(|it| *it = types::Type::Text);
        }
        table
    }

    fn with(
        options: Options,
        schema: Option<&Schema>,
        print: impl Fn(String) + Send + 'static,
    ) -> Table {
        Table {
            charset: options.encoding.map_or(Charset::Unknown, Charset::Named),
            options,
            fields: schema.and_then(declared::fields).unwrap_or_default(),
            notes: Notes {
                print: Box::new(print),
                told: HashSet::new(),
            },
            lines: 0,
            sample: Vec::new(),
            sample_bytes: 0,
            sample_cells: 0,
            layout: None,
        }
    }

    fn add(&mut self, line: &[u8], entries: &mut Outbox) -> Result<(), String> {
        self.lines += 1;
        let (number, line) = (
            self.lines,
            line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line),
        );
        let text = &*self.charset.decode(number, line, &self.notes)?;
        if let Some((splitter, columns)) = &mut self.layout {
            if let Some(row) = splitter.add(number, text)?
                && let Some(values) = columns.values(&row, &mut self.notes)?
            {
                entries.push(columns.entry(&row, &values));
            }
            return Ok(());
        }
        // Excel's way of naming the separator.
        let named = text
            .trim_matches('"')
            .strip_prefix("sep=")
            .and_then(|it| it.parse().ok());
        match named.filter(|_| number == 1) {
            Some(separator) => self.options.separator = Some(separator),
            None if self.options.header_line.is_some_and(|it| number < it) => return Ok(()),
            None => self.sample.push((number, text.to_owned())),
        }
        self.sample_bytes += text.len();
        self.sample_cells += text
            .matches(|it| SEPARATORS.contains(&it) || Some(it) == self.options.separator)
            .count();
        if self.sample.len() >= SAMPLE_LINES
            || self.sample_bytes >= SAMPLE_BYTES
            || self.sample_cells >= SAMPLE_CELLS
        {
            self.read_sample(false, entries)?;
        }
        Ok(())
    }

    fn read_sample(&mut self, is_whole: bool, entries: &mut Outbox) -> Result<(), String> {
        let (sample, options) = (std::mem::take(&mut self.sample), &self.options);
        let separator = options
            .separator
            .unwrap_or_else(|| separator_of(&sample, options.quoting));
        let mut splitter = Splitter::new(separator, options.quoting);
        let mut rows: Vec<Row> = Vec::new();
        for (number, line) in sample {
            rows.extend(splitter.add(number, &line)?);
        }
        if is_whole || rows.is_empty() {
            splitter.end()?;
        }
        if rows.is_empty() {
            let missing = options
                .header_line
                .map(|it| format!("there is no header in line {it}"));
            return missing.map_or(Ok(()), Err);
        }
        let index = header::find(&rows, options)?;
        let (titles, data) =
            index.map_or((&[][..], &rows[..]), |it| (&rows[..it], &rows[it + 1..]));
        let header = index.map(|it| &rows[it]);
        let columns = Columns::of(
            (header, data),
            separator,
            options,
            &self.fields,
            &self.notes,
        )?;
        if !titles.is_empty() && columns.are_all_text() {
            let guessed = options.separator.is_none().then_some(separator);
            header::check_titles(&rows, titles.len(), guessed)?;
        }
        for Row { line, .. } in titles {
            self.notes.say(format!(
                "line {line} is skipped as a title above the header"
            ));
        }
        // All rows are checked first, but their results would take too much memory.
        for row in data {
            columns.values(row, &mut self.notes)?;
        }
        self.notes.say(columns.summary());
        for row in data {
            if let Some(values) = columns.values(row, &mut self.notes)? {
                entries.push(columns.entry(row, &values));
            }
        }
        self.layout = Some((splitter, columns));
        Ok(())
    }
}

impl Parser for Table {
    fn line(&mut self, _: u64, line: Bytes, entries: &mut Outbox) -> Result<(), String> {
        let mut line = &line[..];
        while let Some(shorter) = line.strip_suffix(b"\r") {
            line = shorter;
        }
        (line.split(|byte| *byte == b'\r')).try_for_each(|line| self.add(line, entries))
    }

    fn end(&mut self, entries: &mut Outbox) -> Result<(), String> {
        match &self.layout {
            Some((splitter, _)) => splitter.end(),
            None => self.read_sample(true, entries),
        }
    }
}
