//! The query of a path.

use super::{Deleted, Page, Presentation};
use crate::ApiError;

/// Names and values, decoded, in their order.
pub(super) struct Query(Vec<(String, String)>);

impl Query {
    pub fn parse(query: &str) -> Query {
        let pairs = form_urlencoded::parse(query.as_bytes());
        Query(pairs.into_owned().collect())
    }

    pub fn get<'a>(&'a self, name: &'a str) -> Option<&'a str> {
        self.all(name).next()
    }

    pub fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let named = self.0.iter().filter(move |(other, _)| other == name);
        named.map(|(_, value)| value.as_str())
    }

    /// Empty if it is absent.
    pub fn text(&self, name: &str) -> String {
        self.get(name).unwrap_or_default().to_owned()
    }

    /// Everything but `true` is false.
    pub fn flag(&self, name: &str) -> bool {
        self.get(name)
            .is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    pub fn deleted(&self) -> Deleted {
        match (self.flag("deletedOnly"), self.flag("deleted")) {
            (true, _) => Deleted::Only,
            (false, true) => Deleted::With,
            (false, false) => Deleted::Without,
        }
    }

    pub fn presentation(&self, only_text: bool) -> Presentation {
        Presentation {
            format: self.text("format"),
            reference_format: self.text("referenceFormat"),
            find_tags: self.all("findTags").map(str::to_owned).collect(),
            only_text,
        }
    }

    /// `limit_max` holds without a limit too.
    pub fn page(&self, limit_max: usize) -> Result<Page, ApiError> {
        let limit = match usize::try_from(self.number("limit", -1)?) {
            Ok(limit @ 1..) => limit.min(limit_max),
            _ => limit_max,
        };
        let offset = usize::try_from(self.number("offset", 0)?)
            .map_err(|_| ApiError::new(400, "The offset is negative"))?;
        Ok(Page { offset, limit })
    }

    fn number(&self, name: &str, default: i64) -> Result<i64, ApiError> {
        let Some(text) = self.get(name).filter(|text| !text.is_empty()) else {
            return Ok(default);
        };
        text.parse()
            .map_err(|_| ApiError::new(400, format!("{name}={text} isn't a number")))
    }
}
