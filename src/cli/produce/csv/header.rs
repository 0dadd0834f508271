//! Tells a table's header from the titles above it.

use std::collections::HashSet;

use super::cells::{most_common, Row};
use super::numbers::DecimalMark::{Comma, Point};

/// The rows above the header that may be titles.
const TITLES_MAX: usize = 10;

/// The index of the header among the rows, of which there must be some. If its line is given, they start with it.
pub fn find(rows: &[Row], line: Option<u64>) -> Result<usize, String> {
    if let Some(line) = line {
        return match rows[0].line == line {
            true => check_names(&rows[0]).map(|()| 0),
            false => Err(format!("line {line} is empty, so it isn't the header")),
        };
    }
    let index = count_titles(rows);
    if let Some(other) = other_candidate(&rows[index..]) {
        let (one, other) = (rows[index].line, other.line);
        return Err(format!(
            "line {one} may be the header or a title above it; add --header-line {one} or --header-line {other}"
        ));
    }
    check_names(&rows[index]).map(|()| index)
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

fn check_names(header: &Row) -> Result<(), String> {
    let (line, mut seen) = (header.line, HashSet::new());
    let names = Vec::from_iter(header.cells.iter().filter(|it| !it.is_empty()));
    // A table may have years as names, but not as its first one.
    if let Some(first) = names.first().filter(|it| is_number(it)) {
        return Err(format!(
            "line {line} must name the columns, but starts with the number {first}; --header-line and --separator name the layout"
        ));
    }
    match names.into_iter().find(|name| !seen.insert(*name)) {
        Some(name) => Err(format!("line {line}: two columns have the name {name}")),
        None => Ok(()),
    }
}

fn is_number(cell: &str) -> bool {
    Point.number(cell).or(Comma.number(cell)).is_some()
}
