//! Checks the records of producers, for topics with schema validation.

use std::ops::Deref;
use std::time::Duration;

use futures_util::future::BoxFuture;
use klamm_api::produce::{InvalidRecords, SchemaValidator};
use klamm_model::{ErrorCode, Refusal, SchemaRule, SchemaRules, cut_message};
use klamm_record::{BatchRecords, RecordError, RecordFault, RecordView, RefusedRecords};
use klamm_registry::{Registry, Validator, Violation};
use klamm_schema::RecordPart;
use tokio::time::timeout;

use super::{SchemaRegistry, TOPIC};

/// How long a producer's connection waits for the latest schemas.
const CATCH_UP_MAX: Duration = Duration::from_secs(3);
/// All clients repeat a request with this error, and know that nothing was appended.
const RETRY: ErrorCode = ErrorCode::NotEnoughReplicas;

impl SchemaValidator for SchemaRegistry {
    fn accepts_at_once(&self, topic: &str, rules: SchemaRules, records: &BatchRecords) -> bool {
        if rules.iter().any(SchemaRule::needs_schema) {
            return false;
        }
        let Some(registry) = self.state.try_read() else {
            return false;
        };
        let mut check = record_check(|| &*registry, topic, rules);
        (records.iter()).all(|record| record.is_ok_and(|record| check(&record).is_ok()))
    }

    fn validate(
        &self,
        topic: &str,
        rules: SchemaRules,
        records: &BatchRecords,
    ) -> Result<(), InvalidRecords> {
        let mut check = record_check(|| self.state.read(), topic, rules);
        let mut refused = RefusedRecords::default();
        let mut has_unknown_schema = false;
        for (index, record) in (0..).zip(records) {
            let record = record.map_err(|error| InvalidRecords {
                error,
                has_unknown_schema,
            })?;
            if let Err((part, violation)) = check(&record) {
                has_unknown_schema |= violation.is_unknown_schema();
                let reason = format!("its {part} {violation}");
                refused.add(index, RecordFault::Schema(cut_message(&reason).to_owned()));
            }
        }
        match refused.is_empty() {
            true => Ok(()),
            false => Err(InvalidRecords {
                error: RecordError::Refused(refused),
                has_unknown_schema,
            }),
        }
    }

    fn catch_up(&self) -> BoxFuture<'_, Result<(), Refusal>> {
        let refusal = |code, why| Refusal::new(code, format!("can't validate the records: {why}"));
        let caught_up = async move {
            let caught_up = self.store().await.catch_up().await;
            caught_up.map_err(|error| refusal(RETRY, error.message))
        };
        Box::pin(async move {
            let late = |_| Err(refusal(RETRY, format!("timed out reading {TOPIC}")));
            timeout(CATCH_UP_MAX, caught_up).await.unwrap_or_else(late)
        })
    }
}

/// Returns a function that checks the key and the value of each record of a batch.
fn record_check<'a, R: Deref<Target = Registry>>(
    registry: impl Fn() -> R + Copy + 'a,
    topic: &'a str,
    rules: SchemaRules,
) -> impl FnMut(&RecordView<'_>) -> Result<(), (RecordPart, Violation)> + 'a {
    let validator = |part, rule| Validator::new(registry, topic, part, rule);
    let mut keys = rules.key.map(|rule| validator(RecordPart::Key, rule));
    let mut values = rules.value.map(|rule| validator(RecordPart::Value, rule));
    move |record| {
        if let Some(keys) = &mut keys {
            let checked = keys.check(record.key, record.headers.raw());
            checked.map_err(|violation| (RecordPart::Key, violation))?;
        }
        if let Some(values) = &mut values {
            let checked = values.check(record.value, record.headers.raw());
            checked.map_err(|violation| (RecordPart::Value, violation))?;
        }
        Ok(())
    }
}
