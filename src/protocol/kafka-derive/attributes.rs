//! Parses the attributes `#[kafka(…)]`.

use std::ops::RangeInclusive;

use syn::{Attribute, DeriveInput, Error, Expr, Field, Ident, LitInt, LitStr, Result, Token};

/// All versions that can exist.
const ALL: RangeInclusive<i16> = 0..=i16::MAX;

/// The attributes of a field.
pub struct FieldAttributes {
    /// `None` for a field that Kafka doesn't have.
    pub versions: Option<RangeInclusive<i16>>,
    /// `None` if the attribute is missing.
    pub nullable: Option<RangeInclusive<i16>>,
    pub default: Option<Expr>,
    pub tag: Option<u32>,
}

impl FieldAttributes {
    pub fn of(field: &Field) -> Result<FieldAttributes> {
        let mut found = FieldAttributes {
            versions: Some(ALL),
            nullable: None,
            default: None,
            tag: None,
        };
        for attribute in kafka_attributes(&field.attrs) {
            attribute.parse_args_with(|input: syn::parse::ParseStream<'_>| {
                if input.peek(LitStr) {
                    found.versions = Some(versions(&input.parse()?)?);
                } else if input.peek(Ident) && input.fork().parse::<Ident>()? == "none" {
                    input.parse::<Ident>()?;
                    found.versions = None;
                } else {
                    return found.parse_named(input);
                }
                if input.is_empty() {
                    return Ok(());
                }
                input.parse::<Token![,]>()?;
                found.parse_named(input)
            })?;
        }
        Ok(found)
    }

    /// Parses `name = value, …` up to the end.
    fn parse_named(&mut self, input: syn::parse::ParseStream<'_>) -> Result<()> {
        while !input.is_empty() {
            let name: Ident = input.parse()?;
            input.parse::<Token![=]>()?;
            match name.to_string().as_str() {
                "nullable" => self.nullable = Some(versions(&input.parse()?)?),
                "default" => self.default = Some(input.parse()?),
                "tag" => self.tag = Some(input.parse::<LitInt>()?.base10_parse()?),
                _ => {
                    return Err(Error::new(
                        name.span(),
                        "expected `nullable`, `default` or `tag`",
                    ));
                }
            }
            if !input.is_empty() {
                input.parse::<Token![,]>()?;
            }
        }
        Ok(())
    }
}

/// Whether the struct has the attribute `#[kafka(adapt)]`.
pub fn is_adapted(input: &DeriveInput) -> Result<bool> {
    let mut adapted = false;
    for attribute in kafka_attributes(&input.attrs) {
        let word: Ident = attribute.parse_args()?;
        if word != "adapt" {
            return Err(Error::new(word.span(), "expected `adapt`"));
        }
        adapted = true;
    }
    Ok(adapted)
}

fn kafka_attributes(all: &[Attribute]) -> impl Iterator<Item = &Attribute> {
    all.iter().filter(|a| a.path().is_ident("kafka"))
}

/// Parses `"3+"`, `"3-5"` or `"3"`.
fn versions(text: &LitStr) -> Result<RangeInclusive<i16>> {
    let value = text.value();
    let number = |text: &str| text.parse::<i16>().ok().filter(|n| *n >= 0);
    let range = if let Some(from) = value.strip_suffix('+') {
        number(from).map(|from| from..=i16::MAX)
    } else if let Some((from, to)) = value.split_once('-') {
        number(from).zip(number(to)).map(|(from, to)| from..=to)
    } else {
        number(&value).map(|only| only..=only)
    };
    range.filter(|range| !range.is_empty()).ok_or_else(|| {
        Error::new(
            text.span(),
            "expected versions such as \"3+\", \"3-5\" or \"3\"",
        )
    })
}
