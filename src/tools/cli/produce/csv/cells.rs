//! Splits lines into cells (RFC 4180). Unlike the crate `csv`, it refuses a stray quote, which would swallow the rows after it.

use std::collections::BTreeMap;

use crate::produce::LINE_BYTES_MAX;

/// In the order of preference. A comma comes last, since tables with another separator may have one in each number.
pub const SEPARATORS: [char; 4] = ['\t', ';', '|', ','];
/// The lines from which the separator is guessed.
const GUESS_LINES: usize = 200;

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
pub enum Quoting {
    /// The cell continues to the closing quote, even in a later line
    Standard,
    /// Quotes are text, and each line is a row
    None,
}

/// A row that isn't empty.
#[derive(Clone)]
pub struct Row {
    /// The line in which it starts.
    pub line: u64,
    pub bytes: usize,
    /// Without their quotes, and without the spaces around them.
    pub cells: Vec<String>,
    /// Whether each cell had quotes.
    pub quoted: Vec<bool>,
}

impl Row {
    pub fn filled(&self) -> usize {
        self.cells.iter().filter(|cell| !cell.is_empty()).count()
    }
}

pub struct Splitter {
    separator: char,
    has_quotes: bool,
    /// A row whose last cell is quoted, and continues in the next line.
    open: Option<Row>,
}

impl Splitter {
    pub fn new(separator: char, quoting: Option<Quoting>) -> Splitter {
        Splitter {
            separator,
            has_quotes: quoting != Some(Quoting::None),
            open: None,
        }
    }

    /// Returns the row that this line completes.
    pub fn add(&mut self, number: u64, line: &str) -> Result<Option<Row>, String> {
        let mut continues = self.open.is_some();
        let mut row = self.open.take().unwrap_or(Row {
            line: number,
            bytes: 0,
            cells: Vec::new(),
            quoted: Vec::new(),
        });
        row.bytes += line.len() + usize::from(continues);
        if row.bytes > LINE_BYTES_MAX {
            return Err(unclosed(row.line));
        }
        let mut rest = line;
        loop {
            let quoted = match std::mem::take(&mut continues) {
                true => Some((row.cells.pop().unwrap_or_default() + "\n", rest)),
                false if !self.has_quotes => None,
                false => {
                    (rest.trim_start_matches(' ').strip_prefix('"')).map(|it| (String::new(), it))
                }
            };
            row.quoted.resize(row.cells.len() + 1, quoted.is_some());
            let cell;
            (cell, rest) = match quoted {
                None => {
                    let (cell, rest) =
                        rest.split_at(rest.find(self.separator).unwrap_or(rest.len()));
                    (cell.trim().to_owned(), rest)
                }
                Some((mut cell, text)) => match unquote(text, &mut cell) {
                    Some(rest) => (cell, rest.trim_start_matches(' ')),
                    None => {
                        row.cells.push(cell);
                        self.open = Some(row);
                        return Ok(None);
                    }
                },
            };
            row.cells.push(cell);
            match rest.strip_prefix(self.separator) {
                Some(next) => rest = next,
                None if rest.is_empty() => return Ok(Some(row).filter(|row| row.filled() > 0)),
                None => {
                    let (line, column) = (row.line, row.cells.len());
                    return Err(format!(
                        "line {line}: column {column} has text after its closing quote; a quote inside a quoted cell must be doubled, or add --quoting none"
                    ));
                }
            }
        }
    }

    pub fn end(&self) -> Result<(), String> {
        self.open
            .as_ref()
            .map_or(Ok(()), |row| Err(unclosed(row.line)))
    }
}

/// Adds the text up to the closing quote to the cell, and returns what follows. `None` if it isn't closed in this line.
fn unquote<'a>(mut text: &'a str, cell: &mut String) -> Option<&'a str> {
    while let Some((part, rest)) = text.split_once('"') {
        cell.push_str(part);
        match rest.strip_prefix('"') {
            Some(after_double) => text = after_double,
            None => return Some(rest),
        }
        cell.push('"');
    }
    cell.push_str(text);
    None
}

fn unclosed(line: u64) -> String {
    format!("line {line}: a quote is never closed")
}

/// The separator with which the most rows have the same number of cells, and more than one.
pub fn separator_of(lines: &[(u64, String)], quoting: Option<Quoting>) -> char {
    let agreement = |separator: &char| {
        let mut splitter = Splitter::new(*separator, quoting);
        let rows = lines.iter().take(GUESS_LINES);
        let rows = rows.filter_map(|(number, line)| splitter.add(*number, line).ok().flatten());
        let widths = rows.map(|row| row.cells.len()).filter(|width| *width > 1);
        most_common(widths).map_or(0, |(_, rows)| rows)
    };
    // Of several maxima, this finds the last.
    let best = SEPARATORS.into_iter().rev().max_by_key(agreement);
    best.filter(|it| agreement(it) > 0).unwrap_or(',')
}

/// The most common number, and how often it occurs. Of several it is the largest.
pub fn most_common(numbers: impl Iterator<Item = usize>) -> Option<(usize, usize)> {
    let mut counts = BTreeMap::<usize, usize>::new();
    numbers.for_each(|number| *counts.entry(number).or_default() += 1);
    counts
        .into_iter()
        .max_by_key(|(number, count)| (*count, *number))
}
