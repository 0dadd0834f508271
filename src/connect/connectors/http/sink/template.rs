//! [`Template`]: a URL or a header's value with parts from a record, which stay text.

use std::borrow::Cow;

use http::{HeaderValue, Uri};
use klamm_connect::{Error, Record, Result, Value, java};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};

/// All but the unreserved characters of RFC 3986.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

pub struct Template {
    /// The text before the first placeholder.
    start: String,
    /// Each placeholder's name with the text after it.
    rest: Vec<(String, String)>,
}

impl Template {
    /// The errors don't quote the text, which may be secret.
    pub fn new(text: &str) -> Result<Template, &'static str> {
        let mut pieces = text.split("${");
        let start = pieces.next().unwrap_or_default().into();
        let rest = pieces.map(|piece| match piece.split_once('}') {
            Some((name, after)) if !name.is_empty() && !name.contains(':') => {
                Ok((name.into(), after.into()))
            }
            _ => Err("a placeholder must be ${topic}, ${key} or the name of a field in ${…}"),
        });
        Ok(Template {
            start,
            rest: rest.collect::<Result<_, _>>()?,
        })
    }

    pub fn of_url(text: &str) -> Result<Template, &'static str> {
        let template = Template::new(text)?;
        let url: Uri = template
            .example()
            .parse()
            .map_err(|_| "must be a URL, with spaces and the like percent-encoded")?;
        let after_scheme = template
            .start
            .split_once("://")
            .map_or("", |(_, rest)| rest);
        match (url.scheme_str(), url.authority()) {
            _ if text.contains('#') => Err("must not contain #; write %23 for the character"),
            _ if !template.rest.is_empty() && !after_scheme.contains(['/', '?']) => {
                Err("only the path and the query may contain placeholders")
            }
            (_, Some(authority)) if authority.as_str().contains('@') => {
                Err("must not contain a user or password; use auth.type")
            }
            (_, Some(authority))
                if authority.port().is_none() && authority.as_str() != authority.host() =>
            {
                Err("has an invalid port")
            }
            (Some("http" | "https"), Some(_)) => Ok(template),
            _ => Err("must begin with http:// or https://"),
        }
    }

    pub fn of_header(text: &str) -> Result<Template, &'static str> {
        let template = Template::new(text)?;
        HeaderValue::from_str(&template.example())
            .map_err(|_| "a header must not contain control characters")?;
        Ok(template)
    }

    /// Text without placeholders.
    pub fn literal(text: String) -> Template {
        Template {
            start: text,
            rest: Vec::new(),
        }
    }

    /// Whether it can differ between the records of a topic.
    pub fn depends_on_record(&self) -> bool {
        self.rest.iter().any(|(name, _)| name != "topic")
    }

    /// Whether each placeholder stands for the same in both records.
    pub fn agrees(&self, first: &Record, second: &Record) -> bool {
        self.rest.iter().all(|(name, _)| match name.as_str() {
            "key" => first.key.value == second.key.value,
            _ => look_up(name, first).ok() == look_up(name, second).ok(),
        })
    }

    /// The text with `0` for each placeholder.
    fn example(&self) -> String {
        self.rest
            .iter()
            .fold(self.start.clone(), |text, (_, after)| text + "0" + after)
    }

    pub fn url(&self, record: &Record) -> Result<Uri> {
        let mut url = self.start.clone();
        for (name, after) in &self.rest {
            let value = look_up(name, record)?;
            if !url.contains('?') && leaves_its_place(&value) {
                return Err(Error::data(format!(
                    "${{{name}}} can't be part of a path, since it is empty or contains . or .. as a segment"
                )));
            }
            url.extend(percent_encode(&value, ENCODED));
            url.push_str(after);
        }
        Uri::try_from(url)
            .map_err(|error| Error::data(format!("the record's URL is invalid: {error}")))
    }

    pub fn header(&self, record: &Record) -> Result<HeaderValue> {
        let mut text = self.start.clone().into_bytes();
        for (name, after) in &self.rest {
            text.extend(look_up(name, record)?.iter().chain(after.as_bytes()));
        }
        if text.trim_ascii().len() < text.len() {
            return Err(Error::data(
                "a header would begin or end with white space, which servers remove",
            ));
        }
        HeaderValue::try_from(text).map_err(|_| {
            Error::data("a header would contain a line break or another control character")
        })
    }
}

/// Whether the value would name another resource than one below its place. Encoding doesn't prevent that, since servers
/// decode dots, and some also slashes, before they resolve a path.
fn leaves_its_place(value: &[u8]) -> bool {
    let mut segments = value.split(|byte| b"/\\".contains(byte));
    segments.clone().all(<[u8]>::is_empty)
        || segments.any(|segment| matches!(segment, b"." | b".."))
}

/// `topic`, `key`, a field of the key as `key.id`, or a field of the value as `address.city`.
fn look_up<'a>(name: &str, record: &'a Record) -> Result<Cow<'a, [u8]>> {
    let field = |whole: &'a Value, path: &str| {
        whole
            .get(path)
            .or_else(|| path.split('.').try_fold(whole, Value::get))
    };
    let value = match (name, name.strip_prefix("key.")) {
        ("topic", _) => return Ok(record.topic.as_bytes()[..].into()),
        ("key", _) => Some(&record.key.value),
        (_, Some(path)) => field(&record.key.value, path),
        (path, None) => field(&record.value.value, path),
    };
    match value.ok_or_else(|| Error::data(format!("the record has no field for ${{{name}}}")))? {
        Value::String(text) => Ok(text.as_bytes()[..].into()),
        Value::Bytes(bytes) => Ok(bytes[..].into()),
        other @ (Value::Null | Value::Array(_) | Value::Map(_) | Value::Struct(_)) => {
            Err(Error::data(format!(
                "${{{name}}} is {}, but must be a single value",
                other.description()
            )))
        }
        other => Ok(java::to_text(other).into_bytes().into()),
    }
}
