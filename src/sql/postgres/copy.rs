//! The syntax of `COPY … TO STDOUT`.

use anyhow::{Result, bail, ensure};
use datafusion::sql::sqlparser::ast::{
    self, CopyLegacyCsvOption, CopyLegacyOption, CopyOption, CopySource, CopyTarget,
};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};
use klamm_sql_language::{Input, Select};
use klamm_sql_postgres_values::{CopyFormat, CopyStyle};

use super::errors::Code;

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
        format_of(options.into_iter().chain(legacy.into_iter().flatten()))?,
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

fn format_of(options: impl Iterator<Item = CopyOption>) -> Result<CopyFormat> {
    let (mut style, mut has_header, mut delimiter, mut null) = (CopyStyle::Text, false, None, None);
    for option in options {
        match &option {
            CopyOption::Format(name) if name.value.eq_ignore_ascii_case("text") => {
                style = CopyStyle::Text
            }
            CopyOption::Format(name) if name.value.eq_ignore_ascii_case("csv") => {
                style = CopyStyle::Csv
            }
            CopyOption::Format(name) if name.value.eq_ignore_ascii_case("binary") => {
                style = CopyStyle::Binary
            }
            CopyOption::Header(is_wanted) => has_header = *is_wanted,
            CopyOption::Delimiter(letter) => delimiter = Some(*letter),
            CopyOption::Null(text) => null = Some(text.clone()),
            CopyOption::Quote('"') | CopyOption::Escape('"') => {}
            CopyOption::Encoding(name) if name.replace('-', "").eq_ignore_ascii_case("utf8") => {}
            _ => bail!(unsupported(option)),
        }
    }
    ensure!(
        style != CopyStyle::Binary || !(has_header || delimiter.is_some() || null.is_some()),
        "the binary format has no HEADER, DELIMITER or NULL"
    );
    let (usual_delimiter, usual_null) = if style == CopyStyle::Csv {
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
