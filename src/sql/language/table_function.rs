//! The arguments of `records(…)` and `latest(…)`.

use anyhow::{Result, bail, ensure};
use datafusion::sql::sqlparser::ast::{FunctionArg, Ident};
use datafusion::sql::sqlparser::tokenizer::Token;
use klamm_sql_read::{Format, Formats};

use super::select::{joined, parser};

pub fn arguments(function: &str, arguments: &[FunctionArg]) -> Result<(Ident, Formats)> {
    let usage = format!(
        "{function} takes one topic, and optionally formats, as in {function}(counts, key => 'string', value => 'long')"
    );
    let [topic, options @ ..] = arguments else {
        bail!(usage)
    };
    let mut parser = parser(&topic.to_string())?;
    let topic = joined(&parser.parse_object_name(false)?);
    ensure!(
        parser.peek_token() == Token::EOF,
        "{function} takes a topic, in double quotes if it has a hyphen"
    );
    let mut formats = Formats::default();
    for option in options {
        let FunctionArg::Named { name, arg, .. } = option else {
            bail!(usage)
        };
        let format = match &*name.value.to_lowercase() {
            "key" => &mut formats.key,
            "value" => &mut formats.value,
            _ => bail!(usage),
        };
        *format = Some(Format::try_from(
            arg.to_string().trim_matches('\'').to_owned(),
        )?);
    }
    Ok((topic, formats))
}
