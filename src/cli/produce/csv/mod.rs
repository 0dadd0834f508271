//! `--input csv` and `tsv`: turns the rows of a table into JSON objects.
//!
//! The beginning of the input is a sample, which shows the separator, the header and the types of the columns. Nothing is
//! written before it is understood.

mod cells;
mod columns;
mod header;
mod numbers;
#[cfg(test)]
mod tests;

use bytes::Bytes;

use super::entry::Entry;
use super::input::{Parser, BYTE_ORDER_MARK};
use super::{source_name, Args, Input};
use crate::output::warn;
use cells::{separator_of, Row, Splitter};
use columns::Columns;

pub use numbers::DecimalMark;

/// The sample ends at whichever is reached first.
const SAMPLE_LINES: usize = 10_000;
const SAMPLE_BYTES: usize = 8 << 20;

#[derive(Clone, Default)]
pub struct Options {
    /// `None` if it is to be found out.
    separator: Option<char>,
    /// Likewise.
    header_line: Option<u64>,
    key_column: Option<String>,
    text_columns: Vec<String>,
    decimal_mark: Option<DecimalMark>,
}

pub struct Table {
    /// For warnings.
    source: String,
    options: Options,
    /// The lines so far. A carriage return ends one too.
    lines: u64,
    sample: Vec<(u64, String)>,
    sample_bytes: usize,
    /// `None` until the sample is complete.
    layout: Option<(Splitter, Columns)>,
}

impl Table {
    pub fn new(args: &Args) -> Table {
        let options = Options {
            separator: args
                .separator
                .or((args.input == Input::Tsv).then_some('\t')),
            header_line: args.header_line,
            key_column: args.key_column.clone(),
            text_columns: args.text_columns.clone(),
            decimal_mark: args.decimal_mark,
        };
        Table::with(source_name(args), options)
    }

    fn with(source: String, options: Options) -> Table {
        Table {
            source,
            options,
            lines: 0,
            sample: Vec::new(),
            sample_bytes: 0,
            layout: None,
        }
    }

    fn add(&mut self, line: &[u8], entries: &mut Vec<Entry>) -> Result<(), String> {
        self.lines += 1;
        let number = self.lines;
        let text =
            str::from_utf8(line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line)).map_err(|_| {
                format!(
                "line {number} isn't UTF-8: save the table as \"CSV UTF-8\", or convert it with \
                 iconv -f WINDOWS-1252 -t UTF-8"
            )
            })?;
        if let Some((splitter, columns)) = &mut self.layout {
            let row = splitter.add(number, text)?;
            entries.extend(row.map(|row| columns.entry(&row)).transpose()?.flatten());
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
        if self.sample.len() >= SAMPLE_LINES || self.sample_bytes >= SAMPLE_BYTES {
            self.read_sample(false, entries)?;
        }
        Ok(())
    }

    fn read_sample(&mut self, is_whole: bool, entries: &mut Vec<Entry>) -> Result<(), String> {
        let sample = std::mem::take(&mut self.sample);
        let separator = (self.options.separator).unwrap_or_else(|| separator_of(&sample));
        let mut splitter = Splitter::new(separator);
        let mut rows: Vec<Row> = Vec::new();
        for (number, line) in &sample {
            rows.extend(splitter.add(*number, line)?);
        }
        if is_whole {
            splitter.end()?;
        }
        if rows.is_empty() {
            let missing = self
                .options
                .header_line
                .map(|it| format!("there is no header in line {it}"));
            return missing.map_or(Ok(()), Err);
        }
        let (columns, header) = Columns::of(&rows, separator, &self.options)?;
        if header > 0 && columns.are_all_text() {
            let guessed = self.options.separator.is_none().then_some(separator);
            header::check_titles(&rows, header, guessed)?;
        }
        for title in &rows[..header] {
            warn(&format!(
                "{}: line {} is skipped as a title above the header",
                self.source, title.line
            ));
        }
        let parsed = rows[header + 1..].iter().map(|row| columns.entry(row));
        entries.extend(parsed.collect::<Result<Vec<_>, _>>()?.into_iter().flatten());
        self.layout = Some((splitter, columns));
        Ok(())
    }
}

impl Parser for Table {
    fn line(&mut self, _: u64, line: Bytes, entries: &mut Vec<Entry>) -> Result<(), String> {
        let mut line = &line[..];
        while let Some(shorter) = line.strip_suffix(b"\r") {
            line = shorter;
        }
        (line.split(|byte| *byte == b'\r')).try_for_each(|line| self.add(line, entries))
    }

    fn end(&mut self, entries: &mut Vec<Entry>) -> Result<(), String> {
        match &self.layout {
            Some((splitter, _)) => splitter.end(),
            None => self.read_sample(true, entries),
        }
    }
}
