//! The three formats of `COPY`.

use anyhow::Result;
use bytes::{BufMut, BytesMut};

use super::Column;

/// With empty flags and no extension.
const BINARY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";

/// The option `FORMAT`.
#[derive(Clone, Copy, PartialEq)]
pub enum CopyStyle {
    /// Special characters have a backslash.
    Text,
    /// Values with special characters have quotes.
    Csv,
    /// As in binary results.
    Binary,
}

/// The options of a `COPY`.
#[derive(Clone)]
pub struct CopyFormat {
    /// The option `FORMAT`.
    pub style: CopyStyle,
    /// Whether the first line has the columns' names.
    pub has_header: bool,
    /// What stands between two values.
    pub delimiter: u8,
    /// What stands for a null.
    pub null: String,
}

/// Writes the rows of one batch.
pub struct CopyRows<'a> {
    format: &'a CopyFormat,
    /// Each with whether any of its values may need escapes or quotes.
    columns: Vec<(&'a Column, bool)>,
}

impl CopyFormat {
    /// What follows the last row in the binary format.
    pub const BINARY_TRAILER: &[u8] = b"\xff\xff";

    /// Whether the format is the binary one.
    pub fn is_binary(&self) -> bool {
        self.style == CopyStyle::Binary
    }

    /// What precedes the first row.
    pub fn header<'a>(&self, names: impl Iterator<Item = &'a str>) -> BytesMut {
        let mut header = BytesMut::from(if self.is_binary() { BINARY_HEADER } else { &[] });
        for name in names.filter(|_| self.has_header) {
            let start = header.len();
            header.put_slice(name.as_bytes());
            self.escape(&mut header, start);
            header.put_u8(self.delimiter);
        }
        if let Some(last) = header.last_mut().filter(|_| self.has_header) {
            *last = b'\n';
        }
        header
    }

    /// Looks through the columns once, which is faster than looking at each value.
    pub fn rows<'a>(&'a self, columns: &'a [Column]) -> CopyRows<'a> {
        let delimiter = self.delimiter;
        let is_suspect =
            |byte| (byte <= b'\r') | (byte == b'\\') | (byte == b'"') | (byte == delimiter);
        let with_check =
            |column: &'a Column| (column, !self.is_binary() && column.may_have(is_suspect));
        CopyRows {
            format: self,
            columns: columns.iter().map(with_check).collect(),
        }
    }

    #[inline]
    fn looks_like_null(&self, value: &[u8]) -> bool {
        self.style == CopyStyle::Csv && value == self.null.as_bytes()
    }

    /// Quotes or escapes the value that `out` has from `start` on, if it needs that.
    fn escape(&self, out: &mut BytesMut, start: usize) {
        let (value, is_csv) = (&out[start..], self.style == CopyStyle::Csv);
        let is_special = |byte: &u8| match is_csv {
            true => matches!(byte, b'"' | b'\r' | b'\n') || *byte == self.delimiter,
            false => matches!(byte, b'\\' | 8..=13) || *byte == self.delimiter,
        };
        // Alone in a line, it would end the data.
        let looks_like_end = is_csv && value == b"\\.";
        if !(value.iter().any(is_special) || self.looks_like_null(value) || looks_like_end) {
            return;
        }
        let (value, quote) = (value.to_vec(), is_csv.then_some(b'"'));
        out.truncate(start);
        out.extend(quote);
        for byte in value {
            match byte {
                b'"' if is_csv => out.put_slice(b"\"\""),
                8..=13 if !is_csv => out.put_slice(&[b'\\', b"btnvfr"[usize::from(byte - 8)]]),
                _ if !is_csv && is_special(&byte) => out.put_slice(&[b'\\', byte]),
                _ => out.put_u8(byte),
            }
        }
        out.extend(quote);
    }
}

impl CopyRows<'_> {
    /// Appends the row with this index.
    pub fn write(&self, row: usize, out: &mut BytesMut) -> Result<()> {
        let format = self.format;
        if format.is_binary() {
            out.put_i16(self.columns.len() as i16);
            return (self.columns.iter()).try_for_each(|(column, _)| column.write(row, true, out));
        }
        for (index, &(column, needs_check)) in self.columns.iter().enumerate() {
            if index > 0 {
                out.put_u8(format.delimiter);
            }
            if column.is_null(row) {
                out.put_slice(format.null.as_bytes());
                continue;
            }
            let start = out.len();
            column.write_text(row, out)?;
            if needs_check || format.looks_like_null(&out[start..]) {
                format.escape(out, start);
            }
        }
        out.put_u8(b'\n');
        Ok(())
    }
}
