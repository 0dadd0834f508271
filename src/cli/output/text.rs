//! Text of several lines for people: sentences and tables.

use comfy_table::{presets, CellAlignment, ContentArrangement, Table};

/// Lines of output. A string is always one line, so a newline in a user's text can't add another.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Text(Vec<String>);

impl Text {
    /// Adds a line, or the lines of another text.
    pub fn push(&mut self, lines: impl Into<Text>) {
        self.0.extend(lines.into().0);
    }

    /// Adds an empty line and then the paragraph, unless that has no lines.
    pub fn push_paragraph(&mut self, paragraph: impl Into<Text>) {
        let Text(lines) = paragraph.into();
        if !lines.is_empty() {
            self.0.push(String::new());
            self.0.extend(lines);
        }
    }

    pub(super) fn lines(&self) -> &[String] {
        &self.0
    }
}

impl From<String> for Text {
    fn from(line: String) -> Text {
        Text(vec![line])
    }
}

impl From<&str> for Text {
    fn from(line: &str) -> Text {
        Text::from(line.to_owned())
    }
}

impl FromIterator<String> for Text {
    fn from_iter<I: IntoIterator<Item = String>>(lines: I) -> Text {
        Text(Vec::from_iter(lines))
    }
}

/// A column's heading and alignment.
pub enum Column {
    Left(&'static str),
    Right(&'static str),
}

/// A table without borders, like the output of `ps`.
pub fn table(columns: &[Column], rows: impl IntoIterator<Item = Vec<String>>) -> Text {
    let mut table = Table::new();
    table
        .load_preset(presets::NOTHING)
        .set_content_arrangement(ContentArrangement::Disabled)
        .set_header(columns.iter().map(|column| match column {
            Column::Left(name) | Column::Right(name) => *name,
        }));
    for row in rows {
        // A column has to be as wide as its cells are after escaping.
        table.add_row(row.iter().map(|cell| super::escape::line(cell)));
    }
    for (index, column) in columns.iter().enumerate() {
        let alignment = match column {
            Column::Left(_) => CellAlignment::Left,
            Column::Right(_) => CellAlignment::Right,
        };
        if let Some(column) = table.column_mut(index) {
            column.set_cell_alignment(alignment);
            column.set_padding((0, 2));
        }
    }
    Text::from_iter(table.lines().map(|line| line.trim_end().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_has_aligned_columns_and_no_trailing_blanks() {
        let text = table(
            &[Column::Left("NAME"), Column::Right("N")],
            [
                vec!["a".into(), "10".into()],
                vec!["ä\nb".into(), "1".into()],
            ],
        );
        assert_eq!(text.lines(), ["NAME   N", "a     10", "ä\\nb   1"]);
    }
}
