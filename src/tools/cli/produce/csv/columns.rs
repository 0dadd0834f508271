//! Finds the names and types of a table's columns, and turns rows into entries.

use std::collections::BTreeMap;

use klamm_value::Scalar;
use serde_json::Value;

use super::cells::Row;
use super::declared::Fields;
use super::numbers::DecimalMark::Comma;
use super::types::{Mark, Misfit, Type, means_missing};
use super::{Notes, Options, header};
use crate::produce::entry::{Content, Entry};

/// The columns of each type that the summary names.
const NAMES_SHOWN_MAX: usize = 20;

pub struct Columns {
    header: Option<Row>,
    columns: Vec<Column>,
    key: Option<usize>,
    separator: char,
    options: Options,
}

struct Column {
    /// Empty for a column without any cells.
    name: String,
    /// The name as JSON. `None` if the column isn't written.
    label: Option<String>,
    kind: Type,
    mark: Mark,
    /// R quotes all texts, so that a bare `NA` is a missing one.
    quotes_texts: bool,
}

impl Columns {
    pub fn of(
        (header, data): (Option<&Row>, &[Row]),
        separator: char,
        options: &Options,
        fields: &Fields,
        notes: &Notes,
    ) -> Result<Columns, String> {
        let names = header::names(header, options)?;
        let columns = names.into_iter().map(|name| Column {
            label: (!name.is_empty()).then(|| Value::from(&*name).to_string()),
            name,
            kind: Type::Text,
            mark: Mark::Unknown,
            quotes_texts: header.is_some_and(|it| !it.quoted.contains(&false)),
        });
        let mut table = Columns {
            header: header.cloned(),
            columns: columns.collect(),
            key: None,
            separator,
            options: options.clone(),
        };
        if table.columns[0].name.is_empty() && data.iter().any(|it| !it.cells[0].is_empty()) {
            table.name_index(fields, notes);
        }
        table.key = options
            .key_column
            .as_ref()
            .map(|it| table.find(it))
            .transpose()?;
        table.find_types(data, fields, notes)?;
        Ok(table)
    }

    /// pandas and R write the labels of their rows in a first column without a name.
    fn name_index(&mut self, fields: &Fields, notes: &Notes) {
        let mut name = String::from("index");
        while self.columns.iter().any(|it| it.name == name) {
            name.insert(0, '_');
        }
        if fields.is_empty() || fields.contains_key(&name) {
            notes.say(format!(
                "the first column has no name, and is called {name}"
            ));
            self.columns[0].label = Some(format!("\"{name}\""));
        } else {
            notes.say(format!(
                "the first column has no name, and is left out, since the schema has no field \
                 {name}"
            ));
        }
        self.columns[0].name = name;
    }

    fn find(&self, name: &str) -> Result<usize, String> {
        let names = Vec::from_iter(self.columns.iter().map(|it| &*it.name));
        let exact = names.iter().position(|it| *it == name);
        let similar = || names.iter().position(|it| it.eq_ignore_ascii_case(name));
        exact.or_else(similar).ok_or_else(|| {
            format!(
                "{}: there is no column {name}, only {}",
                self.source(),
                names.join(", ")
            )
        })
    }

    fn find_types(&mut self, data: &[Row], fields: &Fields, notes: &Notes) -> Result<(), String> {
        let options = &self.options;
        let mut given = Vec::from_iter(self.columns.iter().map(|it| *fields.get(&it.name)?));
        for name in &options.text_columns {
            given[self.find(name)?].get_or_insert(Type::Text);
        }
        let (mut cells, mut has_missing) =
            (vec![Vec::new(); given.len()], vec![false; given.len()]);
        for row in data
            .iter()
            .filter(|row| self.header.as_ref().is_none_or(|it| it.cells != row.cells))
        {
            for (index, (column, cell)) in self.columns.iter_mut().zip(&row.cells).enumerate() {
                if options.nulls.is_empty() && means_missing(cell) {
                    has_missing[index] = true;
                } else if !cell.is_empty() && !options.nulls.contains(cell) {
                    cells[index].push(&**cell);
                    column.quotes_texts &= row.quoted[index];
                }
            }
        }
        for (index, (column, cells)) in self.columns.iter_mut().zip(&mut cells).enumerate() {
            let odd;
            (column.kind, odd) = match given[index] {
                Some(kind) => (kind, None),
                // NA alone may be North America.
                None if cells.is_empty() && has_missing[index] => (Type::Text, None),
                None => Type::of(cells, options.decimal_mark),
            };
            if let Some(cell) = odd {
                notes.say(format!(
                    "column {} is text because of \"{cell:.40}\"; if that is a missing value, \
                     name it with --null",
                    column.name
                ));
            }
            if !column.kind.is_number() {
                cells.clear();
            }
        }
        for (column, mark) in self
            .columns
            .iter_mut()
            .zip(Mark::of(&cells, self.separator))
        {
            column.mark = options.decimal_mark.map_or(mark, Mark::Known);
        }
        Ok(())
    }

    /// Where the names come from.
    fn source(&self) -> String {
        let header = self
            .header
            .as_ref()
            .filter(|_| self.options.columns.is_empty());
        header.map_or("--columns".into(), |it| format!("line {}", it.line))
    }

    pub fn are_all_text(&self) -> bool {
        self.columns.iter().all(|it| it.kind.is_text())
    }

    pub fn summary(&self) -> String {
        let mut groups = BTreeMap::<&str, Vec<&str>>::new();
        for column in self.columns.iter().filter(|it| it.label.is_some()) {
            let kind = match column.mark {
                Mark::Known(Comma) if column.kind.is_number() => "number with decimal comma",
                _ => column.kind.name(),
            };
            groups.entry(kind).or_default().push(&column.name);
        }
        let groups =
            groups.iter().map(
                |(kind, names)| match names.split_at_checked(NAMES_SHOWN_MAX) {
                    Some((first, rest @ [_, ..])) => {
                        format!("; {kind}: {} and {} more", first.join(", "), rest.len())
                    }
                    _ => format!("; {kind}: {}", names.join(", ")),
                },
            );
        let is_guess =
            self.are_all_text() && self.header.is_some() && self.options.header_line.is_none();
        let doubt = if is_guess {
            " (if it is data, add --columns NAMES)"
        } else {
            ""
        };
        format!(
            "{} names the columns{doubt}; separator: {:?}{}",
            self.source(),
            self.separator,
            String::from_iter(groups)
        )
    }

    /// The JSON of each cell. `None` for a repetition of the header, as in files that were joined. In a single column that is
    /// more likely a value.
    pub fn values(&self, row: &Row, notes: &mut Notes) -> Result<Option<Vec<String>>, String> {
        if row.cells.len() > 1 && self.header.as_ref().is_some_and(|it| it.cells == row.cells) {
            notes.once("header", 0, || {
                format!(
                    "line {} repeats the header; such lines are skipped",
                    row.line
                )
            });
            return Ok(None);
        }
        self.check_lines(row, notes)?;
        self.check_width(row, notes)?;
        let indexes = 0..row.cells.len().min(self.columns.len());
        indexes
            .map(|it| self.value(row, it, notes).map(Some))
            .collect()
    }

    fn value(&self, row: &Row, index: usize, notes: &mut Notes) -> Result<String, String> {
        let (column, cell, nulls) = (&self.columns[index], &row.cells[index], &self.options.nulls);
        if cell.is_empty() || nulls.contains(cell) {
            return Ok(column.empty().into());
        }
        let place = || format!("line {}: {cell:.40} in column {}", row.line, column.name);
        let json = column.kind.json(cell, column.mark);
        if nulls.is_empty() && means_missing(cell) {
            if json.is_err()
                || (column.kind == Type::Text && column.quotes_texts && !row.quoted[index])
            {
                notes.once("null", index, || {
                    format!("{} is read as null; --null '' keeps such cells", place())
                });
                return Ok("null".into());
            } else if column.kind == Type::Text {
                notes.once("kept", index, || {
                    format!("{} stays text; --null '{cell}' makes it null", place())
                });
            }
        }
        // A spreadsheet counts its days from 1900, and many programs count seconds.
        if let (Type::Time(time), Ok(number)) = (column.kind, cell.parse()) {
            let meaning = time
                .read(Scalar::Integer(number))
                .and_then(|it| time.print(&it));
            let meaning = meaning.ok_or_else(|| {
                format!(
                    "{} is out of range; write it in ISO 8601, as in 2026-01-31",
                    place()
                )
            })?;
            notes.once("time", index, || {
                format!(
                    "{} is read as Avro counts, so it is {meaning}; if that is wrong, write it in \
                     ISO 8601",
                    place()
                )
            });
        }
        match json {
            Ok(json) => Ok(json),
            Err(Misfit::Ambiguous) => Err(format!(
                "{} is ambiguous; add --decimal-mark point, --decimal-mark comma or --text-column \
                 NAME",
                place()
            )),
            Err(Misfit::OtherType) if matches!(column.kind, Type::Number | Type::Boolean) => {
                notes.once("misfit", index, || {
                    format!(
                        "{} isn't a {}; such cells stay text",
                        place(),
                        column.kind.name()
                    )
                });
                Ok(Value::from(&**cell).to_string())
            }
            Err(Misfit::OtherType) => Err(format!(
                "{} isn't a {}, which the schema requires",
                place(),
                column.kind.name()
            )),
        }
    }

    pub fn entry(&self, row: &Row, values: &[String]) -> Entry {
        let mut json = String::from("{");
        for (index, column) in self.columns.iter().enumerate() {
            if let Some(label) = &column.label {
                let comma = if json.len() > 1 { "," } else { "" };
                json.extend([
                    comma,
                    label,
                    ":",
                    values.get(index).map_or(column.empty(), String::as_str),
                ]);
            }
        }
        let key = self
            .key
            .and_then(|it| row.cells.get(it))
            .filter(|it| !it.is_empty());
        Entry {
            line: row.line,
            input_bytes: row.bytes,
            key: key.map(|key| Content::Text(key.clone().into())),
            value: Some(Content::Json((json + "}").into())),
            ..Entry::default()
        }
    }

    /// Two stray quotes make one valid cell of the rows between them.
    fn check_lines(&self, row: &Row, notes: &mut Notes) -> Result<(), String> {
        if self.options.quoting.is_some() || !row.cells.iter().any(|it| it.contains('\n')) {
            return Ok(());
        }
        let text = row.cells.join(&self.separator.to_string());
        let is_row = |line: &str| {
            let fits = |(cell, it): (&str, &Column)| {
                cell.is_empty() || means_missing(cell) || it.kind.json(cell, it.mark).is_ok()
            };
            let cells = line.split(self.separator).map(str::trim);
            cells.clone().count() == self.columns.len() && cells.zip(&self.columns).all(fits)
        };
        let (first, last) = (row.line, row.line + text.matches('\n').count() as u64);
        let (subject, doubt) = match self.columns.len() > 1 && text.split('\n').all(is_row) {
            // Prose has commas, so it may look like rows of texts.
            true if self.separator == ',' && self.are_all_text() => {
                ("rows", ", although each looks like a row")
            }
            true => {
                return Err(format!(
                    "quotes join lines {first} to {last}, but each looks like a row; add \
                     --quoting none for several rows, or --quoting standard for one"
                ));
            }
            false => ("lines", ""),
        };
        notes.once(subject, 0, || {
            format!(
                "quotes join lines {first} to {last}{doubt}, and may join later ones; --quoting \
                 none makes each line a row"
            )
        });
        Ok(())
    }

    /// Spreadsheets may leave out empty cells at the end of a row. A single cell is more likely a note below the table.
    fn check_width(&self, row: &Row, notes: &mut Notes) -> Result<(), String> {
        let (line, width, count) = (row.line, row.cells.len(), self.columns.len());
        let is_unnamed = |index: usize| self.columns.get(index).is_none_or(|it| it.name.is_empty());
        if let Some(index) = (0..width).find(|it| !row.cells[*it].is_empty() && is_unnamed(*it)) {
            let (column, source) = (index + 1, self.source());
            return Err(format!(
                "line {line}: column {column} has a value, but no name in {source}; name it there, or check --separator"
            ));
        }
        if width == 1 && count > 1 {
            return Err(format!(
                "line {line} has one cell, but {} has {count}",
                self.source()
            ));
        }
        if width < count {
            notes.once("short", 0, || {
                format!(
                    "line {line} has {width} of {count} cells; in such lines the last columns are \
                     empty"
                )
            });
        }
        Ok(())
    }
}

impl Column {
    fn empty(&self) -> &'static str {
        if self.kind == Type::RequiredText {
            "\"\""
        } else {
            "null"
        }
    }
}
