//! The schema registry: what the records of the topic `_schemas` say, and what to answer and to write for a request of
//! Confluent's REST API.
//!
//! It is pure: no clock, no I/O, no `async`. Its caller reads the topic and gives each record to [`Registry::replay`]. A
//! request is read by [`Request::from_http`] and decided by [`Registry::decide`]. If the decision has records, they are
//! appended at [`Registry::next_offset`], and the answer is sent when they are committed. If somebody else has written
//! there meanwhile, the caller reads that and decides anew. So no lock and no election is needed.
//! A change that is larger than a batch takes several decisions.
//!
//! | Folder or file | Contains |
//! |---|---|
//! | `request/` | paths, queries and bodies |
//! | `state/` | the state and its changes by records |
//! | `records` | keys and values, with the same bytes as Confluent's |
//! | `decide/` | what each request does, by subject, and which rights it needs |
//! | `validator` | whether a topic accepts a key or value |
//! | `answer`, `error` | the JSON of answers |
//!
//! Differences from Confluent's registry 8:
//!
//! - As in version 7, an incompatible schema has the error code 409 and not 40901, and `schemaType` is absent for Avro.
//! - `ts` is always absent, and `deleted` if it is false.
//! - Rules are kept, which there only the commercial editions do.
//! - A deletion for good has all forms of a key in the topic, so that old schemas don't come back.
//! - The answer to a registered Protobuf descriptor leaves out the `.proto` text. The client in Python would remember it as
//!   a descriptor.
//! - Associations and the format `ignore_extensions` are ignored.

mod answer;
mod config;
mod content;
mod decide;
mod error;
mod json;
mod lenient;
mod metadata;
mod mode;
mod names;
mod parsed;
mod records;
mod request;
mod rules;
mod state;
mod validator;

use parsed::ParsedSchemas;
use state::{Effect, State};

pub use answer::{Answer, Decision};
pub use config::{Config, Level};
pub use content::SchemaReference;
pub use decide::{Denial, Rights};
pub use error::ApiError;
pub use metadata::Metadata;
pub use mode::Mode;
pub use records::{Record, RecordError, Unknown};
pub use request::{
    Deleted, Filter, Page, Presentation, Request, SchemaBody, SchemaId, SubjectVersion, TagChanges,
    VersionId,
};
pub use rules::{Rule, RuleSet};
pub use state::ParsedRecord;
pub use validator::{Validator, Violation};

/// The settings that a registry starts with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The id of the registry's cluster.
    pub cluster_id: String,
    /// Klamm's version.
    pub server_version: String,
    /// The largest value that `_schemas` takes.
    pub record_bytes_max: usize,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            cluster_id: String::new(),
            server_version: env!("CARGO_PKG_VERSION").to_owned(),
            record_bytes_max: 1_000_000,
        }
    }
}

/// The state of a schema registry after the records that it has seen.
#[derive(Debug, Default)]
pub struct Registry {
    settings: Settings,
    state: State,
    parsed: ParsedSchemas,
    next_offset: i64,
}

impl Registry {
    /// Without schemas.
    pub fn new(settings: Settings) -> Registry {
        Registry {
            settings,
            ..Registry::default()
        }
    }

    /// Takes the next record of `_schemas`. One that can't be used changes nothing but the offset; the error says why.
    pub fn replay(
        &mut self,
        offset: i64,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), RecordError> {
        self.replay_parsed(offset, ParsedRecord::new(key, value))
    }

    /// The same for a record that was parsed ahead, perhaps on another thread.
    pub fn replay_parsed(
        &mut self,
        offset: i64,
        record: ParsedRecord<'_>,
    ) -> Result<(), RecordError> {
        self.next_offset = offset + 1;
        if self.state.apply(record)? == Effect::Removed {
            self.parsed.clear();
        }
        Ok(())
    }

    /// The offset after the last record that it has seen.
    pub fn next_offset(&self) -> i64 {
        self.next_offset
    }
}
