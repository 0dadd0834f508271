//! `COPY … TO STDOUT`: its syntax, and its three formats.

use anyhow::{Result, bail, ensure};
use bytes::{BufMut, BytesMut};
use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::sql::sqlparser::ast::{
    self, CopyLegacyCsvOption, CopyLegacyOption, CopyOption, CopySource, CopyTarget,
};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};
use klamm_sql_language::{Input, Select};
use klamm_sql_postgres_values::{PgType, write_cell, write_text};

use super::errors::Code;

/// With empty flags and no extension.
const BINARY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
pub const BINARY_TRAILER: &[u8] = b"\xff\xff";

#[derive(Clone, Copy, PartialEq)]
enum Style {
    Text,
    Csv,
    Binary,
}

#[derive(Clone)]
pub struct CopyFormat {
    style: Style,
    has_header: bool,
    delimiter: u8,
    null: String,
}

/// The query whose rows the statement copies. The input is just after `COPY`.
pub fn parse(input: &mut Input<'_>) -> Result<(ast::Statement, CopyFormat)> {
    let tokens = with_plain_booleans(&input.tokens[1..]);
    input.parser = Parser::new(&GenericDialect).with_tokens_with_locations(tokens);
    let ast::Statement::Copy {
        source,
        to: true,
        target: CopyTarget::Stdout,
        options,
        legacy_options,
        ..
    } = input.parser.parse_copy()?
    else {
        bail!(Code::NotSupported.with("COPY only writes TO STDOUT. For a file use psql's \\copy, and to add rows INSERT or klamm produce"));
    };
    let query = match source {
        CopySource::Query(query) => ast::Statement::Query(query),
        CopySource::Table {
            table_name,
            columns,
        } if columns.is_empty() => Select::parse_syntax(&format!("SELECT * FROM {table_name}"))?,
        CopySource::Table {
            table_name,
            columns,
        } => {
            let columns = Vec::from_iter(columns.iter().map(ToString::to_string)).join(", ");
            Select::parse_syntax(&format!("SELECT {columns} FROM {table_name}"))?
        }
    };
    let legacy = legacy_options
        .into_iter()
        .map(modernize)
        .collect::<Result<Vec<_>>>()?;
    Ok((
        query,
        CopyFormat::new(options.into_iter().chain(legacy.into_iter().flatten()))?,
    ))
}

/// The parser lacks PostgreSQL's other spellings, as in `HEADER on`.
fn with_plain_booleans(tokens: &[TokenWithSpan]) -> Vec<TokenWithSpan> {
    let text = |token: &TokenWithSpan| token.to_string().trim_matches('\'').to_lowercase();
    let mut tokens = tokens.to_vec();
    let target = tokens.iter().rposition(|token| text(token) == "stdout");
    for index in target.map_or(0..0, |target| target + 1..tokens.len()) {
        let plain = match (&*text(&tokens[index - 1]), &*text(&tokens[index])) {
            ("header", "on" | "1" | "true") => "TRUE",
            ("header", "off" | "0" | "false") => "FALSE",
            _ => continue,
        };
        tokens[index].token = Token::make_keyword(plain);
    }
    tokens
}

fn modernize(option: CopyLegacyOption) -> Result<Vec<CopyOption>> {
    Ok(match option {
        CopyLegacyOption::Binary => vec![CopyOption::Format("binary".into())],
        CopyLegacyOption::Delimiter(letter) => vec![CopyOption::Delimiter(letter)],
        CopyLegacyOption::Null(text) => vec![CopyOption::Null(text)],
        CopyLegacyOption::Header => vec![CopyOption::Header(true)],
        CopyLegacyOption::Csv(more)
            if more
                .iter()
                .all(|option| *option == CopyLegacyCsvOption::Header) =>
        {
            Vec::from_iter(
                [CopyOption::Format("csv".into())]
                    .into_iter()
                    .chain(more.first().map(|_| CopyOption::Header(true))),
            )
        }
        other => bail!(unsupported(other)),
    })
}

fn unsupported(option: impl std::fmt::Display) -> impl std::error::Error {
    Code::NotSupported.with(format!(
        "the options of COPY are FORMAT text, csv or binary, HEADER, DELIMITER and NULL, \
         not {option}"
    ))
}

impl CopyFormat {
    fn new(options: impl Iterator<Item = CopyOption>) -> Result<CopyFormat> {
        let (mut style, mut has_header, mut delimiter, mut null) = (Style::Text, false, None, None);
        for option in options {
            match &option {
                CopyOption::Format(name) if name.value.eq_ignore_ascii_case("text") => {
                    style = Style::Text
                }
                CopyOption::Format(name) if name.value.eq_ignore_ascii_case("csv") => {
                    style = Style::Csv
                }
                CopyOption::Format(name) if name.value.eq_ignore_ascii_case("binary") => {
                    style = Style::Binary
                }
                CopyOption::Header(is_wanted) => has_header = *is_wanted,
                CopyOption::Delimiter(letter) => delimiter = Some(*letter),
                CopyOption::Null(text) => null = Some(text.clone()),
                CopyOption::Quote('"') | CopyOption::Escape('"') => {}
                CopyOption::Encoding(name)
                    if name.replace('-', "").eq_ignore_ascii_case("utf8") => {}
                _ => bail!(unsupported(option)),
            }
        }
        ensure!(
            style != Style::Binary || !(has_header || delimiter.is_some() || null.is_some()),
            "the binary format has no HEADER, DELIMITER or NULL"
        );
        let (usual_delimiter, usual_null) = if style == Style::Csv {
            (',', "")
        } else {
            ('\t', "\\N")
        };
        let (delimiter, null) = (
            delimiter.unwrap_or(usual_delimiter),
            null.unwrap_or(usual_null.into()),
        );
        ensure!(
            delimiter.is_ascii()
                && !delimiter.is_ascii_alphanumeric()
                && !"\r\n\\\".".contains(delimiter),
            "{delimiter:?} can't be the DELIMITER"
        );
        ensure!(
            !null.contains([delimiter, '\r', '\n', '"']),
            "NULL can't contain the DELIMITER, a line break or a quote"
        );
        Ok(CopyFormat {
            style,
            has_header,
            delimiter: delimiter as u8,
            null,
        })
    }

    pub fn is_binary(&self) -> bool {
        self.style == Style::Binary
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

    pub fn write_row<'a>(
        &self,
        cells: impl ExactSizeIterator<Item = (&'a ArrayRef, PgType)>,
        row: usize,
        out: &mut BytesMut,
    ) -> Result<()> {
        if self.is_binary() {
            out.put_i16(cells.len() as i16);
            return cells
                .into_iter()
                .try_for_each(|(values, kind)| write_cell(values, row, kind, true, out));
        }
        for (index, (values, kind)) in cells.enumerate() {
            if index > 0 {
                out.put_u8(self.delimiter);
            }
            let start = out.len();
            match values.is_valid(row) {
                true => write_text(values, row, kind, out).map(|()| self.escape(out, start))?,
                false => out.put_slice(self.null.as_bytes()),
            }
        }
        out.put_u8(b'\n');
        Ok(())
    }

    /// Quotes or escapes the value that `out` has from `start` on, if it needs that.
    fn escape(&self, out: &mut BytesMut, start: usize) {
        let (value, is_csv) = (&out[start..], self.style == Style::Csv);
        let is_special = |byte: &u8| match is_csv {
            true => matches!(byte, b'"' | b'\r' | b'\n') || *byte == self.delimiter,
            false => matches!(byte, b'\\' | 8..=13) || *byte == self.delimiter,
        };
        // `\.` alone in a line would end the data.
        if !value.iter().any(is_special)
            && !(is_csv && (value == self.null.as_bytes() || value == b"\\."))
        {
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
