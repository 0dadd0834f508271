//! A request of the script: its sender, a verb, options such as `max=3`, and acknowledgements such as `0..1:accept,release`.

use std::fmt::Debug;
use std::str::FromStr;

use klamm::model::Offset;
use klamm::protocol::share_acknowledge::AcknowledgementBatch;

/// By their codes.
const TYPES: [&str; 6] = ["gap", "accept", "release", "reject", "renew", "unknown"];

#[derive(Clone, Copy)]
pub struct Step<'a>(pub &'a str);

impl<'a> Step<'a> {
    pub fn sender(self) -> &'a str {
        self.0.split(' ').next().unwrap()
    }

    pub fn verb(self) -> &'a str {
        self.0.split(' ').nth(1).unwrap()
    }

    pub fn options(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.0.split(' ').filter_map(|it| it.split_once('='))
    }

    pub fn get<T: FromStr<Err: Debug>>(self, name: &str, default: T) -> T {
        let found = self.options().find(|it| it.0 == name);
        found.map_or(default, |it| it.1.parse().unwrap())
    }

    /// `None` for the value `null`.
    pub fn text(self, name: &str, default: &str) -> Option<String> {
        Some(self.get(name, default.to_owned())).filter(|it| it != "null")
    }

    pub fn acknowledgements(self) -> Vec<AcknowledgementBatch> {
        let code = |name| TYPES.iter().position(|it| *it == name).unwrap() as i8;
        let batches = self.0.split(' ').filter_map(|it| it.split_once(':'));
        Vec::from_iter(batches.map(|(offsets, types)| {
            let (first, last) = offsets.split_once("..").unwrap_or((offsets, offsets));
            AcknowledgementBatch {
                first_offset: Offset(first.parse().unwrap()),
                last_offset: Offset(last.parse().unwrap()),
                acknowledge_types: types.split_terminator(',').map(code).collect(),
            }
        }))
    }
}
