//! Tells a table's header from the titles above it, and from a first row of data.

use std::collections::HashSet;

use super::Options;
use super::cells::{Row, most_common};
use super::types::{is_number, means_missing};

/// The rows above the header that may be titles.
const TITLES_MAX: usize = 10;
/// The rows that show whether the first one is like them.
const COMPARED_ROWS_MAX: usize = 200;

/// The index of the header among the rows, of which there must be some. If its line is given, they start with it.
pub fn find(rows: &[Row], options: &Options) -> Result<Option<usize>, String> {
    if let Some(line) = options.header_line {
        return match rows[0].line == line {
            true => Ok(Some(0)),
            false => Err(format!("line {line} is empty, so it isn't the header")),
        };
    }
    if !options.columns.is_empty() {
        return Ok(None);
    }
    let index = count_titles(rows);
    if let Some(other) = other_candidate(&rows[index..]) {
        let (one, other) = (rows[index].line, other.line);
        return Err(format!(
            "line {one} may be the header or a title above it; add --header-line {one} or --header-line {other}"
        ));
    }
    let line = rows[index].line;
    match value_in(&rows[index], &rows[index + 1..]) {
        Some(cell) => Err(format!(
            "line {line} must name the columns, but {cell:.40} looks like a value; add --columns NAMES if the table has no header, or --header-line {line} if this is it, or check --separator"
        )),
        None => Ok(Some(index)),
    }
}

/// In a table of nothing but text, any row looks like a header. So a supposed title may be the real header: it may lack some
/// names, or name a single column whose cells contain the guessed separator. `index` is the supposed header's, and isn't 0.
pub fn check_titles(rows: &[Row], index: usize, guessed: Option<char>) -> Result<(), String> {
    let (titles, header) = (&rows[..index], &rows[index]);
    let single = titles
        .iter()
        .find(|it| guessed.is_some() && it.cells.len() == 1);
    let title = single.unwrap_or(&titles[index - 1]);
    let otherwise = match single.and(guessed) {
        Some(',') => "add --separator ';' for a single column",
        Some(_) => "add --separator , for a single column",
        None if are_apart(title, header) => return Ok(()),
        None => "name all columns in it",
    };
    Err(format!(
        "line {} may be the header or a title above it; add --header-line {} to skip it, or {otherwise}",
        title.line, header.line
    ))
}

/// Whether an empty row lies between them.
fn are_apart(above: &Row, below: &Row) -> bool {
    let line_ends: usize = above.cells.iter().map(|it| it.matches('\n').count()).sum();
    below.line > above.line + line_ends as u64 + 1
}

/// A later row that looks like the header, since a title may be as wide as its table. It has only names, and either numbers
/// below one of them or the only empty row above it.
fn other_candidate(rows: &[Row]) -> Option<&Row> {
    let follows_gap = |at: usize| are_apart(&rows[at - 1], &rows[at]);
    let has_numbers = |rows: &[Row], column: usize| {
        let cells = rows.iter().filter_map(|row| row.cells.get(column));
        let mut filled = cells.filter(|it| !it.is_empty()).peekable();
        filled.peek().is_some() && filled.all(|it| is_number(it))
    };
    let is_candidate = |at: &usize| {
        let (row, above, below) = (&rows[*at], &rows[1..*at], &rows[at + 1..]);
        let has_names = row.cells != rows[0].cells
            && row.filled() >= rows[0].filled()
            && !row.cells.iter().any(|it| is_number(it));
        let names_numbers = |column: usize| {
            !row.cells[column].is_empty()
                && !means_missing(&row.cells[column])
                && has_numbers(below, column)
                && !has_numbers(above, column)
        };
        let is_set_apart = || *at == 1 && (1..rows.len()).filter(|it| follows_gap(*it)).eq([1]);
        has_names && ((0..row.cells.len()).any(names_numbers) || is_set_apart())
    };
    let found = (1..rows.len() - 1).take(TITLES_MAX).find(is_candidate)?;
    Some(&rows[found])
}

/// Titles fill far fewer cells than the rows of the table.
fn count_titles(rows: &[Row]) -> usize {
    let (usual, _) = most_common(rows.iter().map(Row::filled)).unwrap_or_default();
    let is_title = |row: &&Row| {
        let is_short = (row.filled() == 1 && usual > 1) || 3 * row.filled() <= usual;
        is_short && !row.cells[0].is_empty()
    };
    let titles = rows.iter().take_while(is_title).count();
    if titles <= TITLES_MAX && titles < rows.len() {
        titles
    } else {
        0
    }
}

/// Those of --columns, or else of the header.
pub fn names(header: Option<&Row>, options: &Options) -> Result<Vec<String>, String> {
    let (source, names) = match header.filter(|_| options.columns.is_empty()) {
        Some(row) => (format!("line {}", row.line), row.cells.clone()),
        None => (
            "--columns".into(),
            options
                .columns
                .iter()
                .map(|it| it.trim().to_owned())
                .collect(),
        ),
    };
    let mut seen = HashSet::new();
    match names.iter().find(|it| !it.is_empty() && !seen.insert(*it)) {
        Some(name) => Err(format!("{source}: two columns have the name {name}")),
        None => Ok(names),
    }
}

/// What a cell looks like.
#[derive(Clone, Copy, PartialEq)]
enum Shape {
    Word,
    Year,
    Number,
    /// Digits with punctuation, as in dates, IP addresses and UUIDs.
    Code,
    /// An email address or a URL.
    Address,
    Boolean,
}

fn shape(cell: &str) -> Option<Shape> {
    let is_in_code = |it: char| {
        !it.is_alphabetic() || "TZ".contains(it) || (cell.len() >= 32 && it.is_ascii_hexdigit())
    };
    Some(match () {
        () if cell.is_empty() || means_missing(cell) => return None,
        () if matches!(cell.parse(), Ok(1900..2100)) => Shape::Year,
        () if is_number(cell) => Shape::Number,
        () if cell.matches(char::is_numeric).count() > 2 && cell.chars().all(is_in_code) => {
            Shape::Code
        }
        () if cell.contains("://") || cell.find('@') > Some(0) => Shape::Address,
        () if cell.to_ascii_lowercase().parse::<bool>().is_ok() => Shape::Boolean,
        () => Shape::Word,
    })
}

/// A cell of the supposed header that looks like those below it, unless another is clearly a name.
fn value_in<'a>(header: &'a Row, rows: &[Row]) -> Option<&'a String> {
    // A table may have years as names, but not as its first one.
    if is_number(&header.cells[0]) {
        return header.cells.first();
    }
    // pandas numbers the columns that have no names.
    if header.cells[0].is_empty()
        && header.cells[1..]
            .iter()
            .zip(0..)
            .all(|(it, n)| it.parse() == Ok(n))
    {
        return None;
    }
    let rows = Vec::from_iter(
        rows.iter()
            .filter(|it| it.cells != header.cells)
            .take(COMPARED_ROWS_MAX),
    );
    let mut found = None;
    for (column, cell) in header.cells.iter().enumerate() {
        let mut below = rows.iter().filter_map(|it| it.cells.get(column));
        let shapes = Vec::from_iter(below.clone().filter_map(|it| shape(it)));
        let is_value = match shape(cell) {
            None => false,
            Some(Shape::Word) if !shapes.is_empty() && !shapes.contains(&Shape::Word) => {
                return None;
            }
            Some(Shape::Word) => below.any(|it| it == cell),
            Some(Shape::Year) => {
                2 * shapes.iter().filter(|it| **it == Shape::Year).count() >= shapes.len()
            }
            Some(own) => shapes.is_empty() || shapes.contains(&own),
        };
        found = found.or(is_value.then_some(cell));
    }
    found
}
