//! Finds the types of a table's columns, and turns rows into entries.

use serde_json::Value;

use super::cells::Row;
use super::numbers::DecimalMark::{self, Comma, Point};
use super::{header, Options};
use crate::produce::entry::{Content, Entry};

pub struct Columns {
    header_line: u64,
    /// An empty name is for a column without any cells.
    names: Vec<String>,
    types: Vec<Type>,
    key: Option<usize>,
}

#[derive(Clone, Copy, PartialEq)]
enum Type {
    Text,
    Boolean,
    Number(DecimalMark),
    /// All its cells are numbers with either mark.
    EitherNumber,
    /// Likewise, but `1.234` is taken to have a decimal point.
    PointUnlessComma,
}

impl Columns {
    /// Also returns the index of the header among the rows, of which there must be some.
    pub fn of(
        rows: &[Row],
        separator: char,
        options: &Options,
    ) -> Result<(Columns, usize), String> {
        let index = header::find(rows, options.header_line)?;
        let header = &rows[index];
        let find = |name: &String| {
            let exact = header.cells.iter().position(|it| it == name);
            let similar = || {
                header
                    .cells
                    .iter()
                    .position(|it| it.eq_ignore_ascii_case(name))
            };
            exact.or_else(similar).ok_or_else(|| {
                format!(
                    "line {}: there is no column {name}, only {}",
                    header.line,
                    header.cells.join(", ")
                )
            })
        };
        let data = Vec::from_iter(
            rows[index + 1..]
                .iter()
                .filter(|row| row.cells != header.cells),
        );
        let mut types = Vec::from_iter((0..header.cells.len()).map(|column| {
            let cells = data.iter().filter_map(|row| row.cells.get(column));
            type_of(cells.filter(|cell| !cell.is_empty()), options.decimal_mark)
        }));
        for name in &options.text_columns {
            types[find(name)?] = Type::Text;
        }
        settle_marks(&mut types, separator);
        let columns = Columns {
            header_line: header.line,
            names: header.cells.clone(),
            types,
            key: options.key_column.as_ref().map(find).transpose()?,
        };
        Ok((columns, index))
    }

    pub fn are_all_text(&self) -> bool {
        self.types.iter().all(|it| *it == Type::Text)
    }

    /// `None` for a repetition of the header, as in files that were joined. In a single column that is more likely a value.
    pub fn entry(&self, row: &Row) -> Result<Option<Entry>, String> {
        if row.cells == self.names && self.names.len() > 1 {
            return Ok(None);
        }
        self.check_width(row)?;
        let cell = |column: usize| row.cells.get(column).map_or("", String::as_str);
        let mut fields = Vec::with_capacity(self.names.len());
        for (column, name) in self
            .names
            .iter()
            .enumerate()
            .filter(|(_, it)| !it.is_empty())
        {
            let json = self.types[column].json(cell(column)).ok_or_else(|| {
                format!(
                    "line {}: {} in column {name} is ambiguous; add --decimal-mark point or --decimal-mark comma",
                    row.line,
                    cell(column)
                )
            })?;
            fields.push(format!("{}:{json}", Value::from(&**name)));
        }
        let key = self.key.map(cell).filter(|key| !key.is_empty());
        Ok(Some(Entry {
            line: row.line,
            input_bytes: row.bytes,
            key: key.map(|key| Content::Text(key.to_owned().into())),
            value: Some(Content::Json(format!("{{{}}}", fields.join(",")).into())),
            ..Entry::default()
        }))
    }

    /// Spreadsheets may leave out empty cells at the end of a row. A single cell is more likely a note below the table.
    fn check_width(&self, row: &Row) -> Result<(), String> {
        let (line, header) = (row.line, self.header_line);
        let is_unnamed = |column: usize| self.names.get(column).is_none_or(String::is_empty);
        let mut filled = (0..row.cells.len()).filter(|it| !row.cells[*it].is_empty());
        if let Some(column) = filled.find(|it| is_unnamed(*it)) {
            let column = column + 1;
            return Err(format!("line {line}: column {column} has a value, but no name in the header in line {header}; name it there, or check --separator"));
        }
        match (row.cells.len(), self.names.len()) {
            (1, count @ 2..) => Err(format!(
                "line {line} has one cell, but the header in line {header} has {count}"
            )),
            _ => Ok(()),
        }
    }
}

fn type_of<'a>(cells: impl Iterator<Item = &'a String> + Clone, mark: Option<DecimalMark>) -> Type {
    let has_numbers = |with: DecimalMark| cells.clone().all(|cell| with.number(cell).is_some());
    match (mark, has_numbers(Point), has_numbers(Comma)) {
        (Some(Point), true, _) | (None, true, false) => Type::Number(Point),
        (Some(Comma), _, true) | (None, false, true) => Type::Number(Comma),
        (None, true, true) => Type::EitherNumber,
        _ if cells.clone().all(|cell| boolean(cell).is_some()) => Type::Boolean,
        _ => Type::Text,
    }
}

/// Columns that leave the mark open get the one that the others show.
fn settle_marks(types: &mut [Type], separator: char) {
    let shows = |mark| types.contains(&Type::Number(mark));
    let settled = match (shows(Point), shows(Comma)) {
        (true, false) => Type::Number(Point),
        (false, true) => Type::Number(Comma),
        // Semicolons are mostly used where the decimal mark is a comma, but not always.
        (false, false) if separator != ';' => Type::PointUnlessComma,
        _ => Type::EitherNumber,
    };
    types
        .iter_mut()
        .filter(|it| **it == Type::EitherNumber)
        .for_each(|it| *it = settled);
}

impl Type {
    /// `None` if the cell is an ambiguous number. A cell that doesn't fit the type stays text, which is possible only after the
    /// sample.
    fn json(self, cell: &str) -> Option<String> {
        let typed = match self {
            _ if cell.is_empty() => Some("null".to_owned()),
            Type::Text => None,
            Type::Boolean => boolean(cell).map(|it| it.to_string()),
            Type::Number(mark) => mark.number(cell),
            Type::PointUnlessComma if !cell.contains(',') => Point.number(cell),
            Type::PointUnlessComma | Type::EitherNumber => {
                match (Point.number(cell), Comma.number(cell)) {
                    (Some(one), Some(other)) if one != other => return None,
                    (one, other) => one.or(other),
                }
            }
        };
        Some(typed.unwrap_or_else(|| Value::from(cell).to_string()))
    }
}

fn boolean(cell: &str) -> Option<bool> {
    cell.to_ascii_lowercase().parse().ok()
}
