//! Text of several lines for people: sentences and tables.

use comfy_table::{CellAlignment, presets};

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

/// A table without borders, like the output of `ps`. It has a row for each `T`, and is built column by column.
pub struct Table<T> {
    rows: Vec<T>,
    columns: Vec<Column>,
}

struct Column {
    alignment: CellAlignment,
    /// The heading, and then a cell for each row.
    cells: Vec<String>,
}

impl<T: Copy> Table<T> {
    pub fn new(rows: impl IntoIterator<Item = T>) -> Table<T> {
        Table {
            rows: Vec::from_iter(rows),
            columns: Vec::new(),
        }
    }

    /// Adds a left-aligned column.
    pub fn left<Cell: ToString>(self, heading: &str, cell: impl Fn(T) -> Cell) -> Table<T> {
        self.column(heading, CellAlignment::Left, &|row| cell(row).to_string())
    }

    /// Adds a right-aligned column.
    pub fn right<Cell: ToString>(self, heading: &str, cell: impl Fn(T) -> Cell) -> Table<T> {
        self.column(heading, CellAlignment::Right, &|row| cell(row).to_string())
    }

    fn column(mut self, name: &str, alignment: CellAlignment, cell: &dyn Fn(T) -> String) -> Self {
        let mut cells = vec![name.to_owned()];
        cells.extend(self.rows.iter().copied().map(cell));
        self.columns.push(Column { alignment, cells });
        self
    }

    pub fn text(self) -> Text {
        render(&self.columns, self.rows.len())
    }

    /// Without rows, not even the headings are shown.
    pub fn text_unless_empty(self) -> Text {
        match self.rows.is_empty() {
            true => Text::default(),
            false => self.text(),
        }
    }
}

fn render(columns: &[Column], rows: usize) -> Text {
    let mut table = comfy_table::Table::new();
    table.load_style(presets::NOTHING);
    for row in 0..=rows {
        // A column has to be as wide as its cells are after escaping.
        table.add_row(columns.iter().map(|it| super::escape::line(&it.cells[row])));
    }
    for (shown, column) in table.column_iter_mut().zip(columns) {
        shown.set_cell_alignment(column.alignment);
        shown.set_padding((0, 2));
    }
    Text::from_iter(table.lines().map(|line| line.trim_end().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_has_aligned_columns_and_no_trailing_blanks() {
        let table = Table::new([("a", 10), ("ä\nb", 1)]);
        let text = table.left("NAME", |it| it.0).right("N", |it| it.1).text();
        assert_eq!(text.lines(), ["NAME   N", "a     10", "ä\\nb   1"]);
    }
}
