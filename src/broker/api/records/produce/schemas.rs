//! The interface to the schema registry, for topics that validate their records.

use futures_util::future::BoxFuture;

use klamm_model::{Refusal, SchemaRules};
use klamm_record::{BatchRecords, RecordError};

/// Why a batch fails schema validation.
pub struct InvalidRecords {
    /// Names the records.
    pub error: RecordError,
    /// Whether one of them has a schema that this node may not know yet.
    pub has_unknown_schema: bool,
}

/// Checks records against the schemas that this node knows.
pub trait SchemaValidator: Send + Sync {
    /// Whether the records are valid, if that can be seen without blocking the thread. `false` decides nothing.
    fn accepts_at_once(&self, topic: &str, rules: SchemaRules, records: &BatchRecords) -> bool;

    /// Fails with the records that the topic refuses. May block.
    fn validate(
        &self,
        topic: &str,
        rules: SchemaRules,
        records: &BatchRecords,
    ) -> Result<(), InvalidRecords>;

    /// Waits, for a limited time, until this node knows all schemas that any node has registered so far.
    fn catch_up(&self) -> BoxFuture<'_, Result<(), Refusal>>;
}
