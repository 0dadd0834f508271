//! What happens to a record that can't be handled (KIP-298), and which of the client's errors allow another attempt.

use std::collections::HashMap;
use std::fmt::Display;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use klamm_client::{ClientError, ProduceError, TransactionError};
use klamm_connect::{Error, ErrorKind, Result};
use klamm_model::{Backoff, ErrorCode, lock};

use super::Observer;
use crate::config::ErrorPolicy;

/// Without `errors.log.enable`, the time between two skipped records that are logged.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// The pause before the first retry. It doubles with each further one.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(300);
/// How much of a key or value the log shows.
const LOGGED_BYTES_MAX: usize = 2048;

/// Where a record has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Poll,
    Transformation,
    KeyConverter,
    ValueConverter,
    HeaderConverter,
    Produce,
    Put,
}

impl Stage {
    /// The stage's name in Kafka Connect.
    pub fn name(self) -> &'static str {
        match self {
            Stage::Poll => "TASK_POLL",
            Stage::Transformation => "TRANSFORMATION",
            Stage::KeyConverter => "KEY_CONVERTER",
            Stage::ValueConverter => "VALUE_CONVERTER",
            Stage::HeaderConverter => "HEADER_CONVERTER",
            Stage::Produce => "KAFKA_PRODUCE",
            Stage::Put => "TASK_PUT",
        }
    }

    /// Completes "a record …".
    fn failure(self) -> &'static str {
        match self {
            Stage::Poll => "can't be read",
            Stage::Transformation => "can't be transformed",
            Stage::KeyConverter => "has a key that can't be converted",
            Stage::ValueConverter => "has a value that can't be converted",
            Stage::HeaderConverter => "has a header that can't be converted",
            Stage::Produce | Stage::Put => "can't be written",
        }
    }
}

/// Why a record has failed.
#[derive(Debug)]
pub struct Fault {
    pub stage: Stage,
    /// The connector, transform or converter.
    pub class: &'static str,
    pub error: Error,
}

impl Fault {
    pub fn new(stage: Stage, class: &'static str, error: Error) -> Fault {
        Fault {
            stage,
            class,
            error,
        }
    }

    /// Whether the record is to blame, and not the task's config or rights.
    pub fn is_of_record(&self) -> bool {
        self.error.kind() == ErrorKind::Data
    }

    /// Completes "a record …". For a converter, it names the config key that chooses another.
    fn failure(&self) -> String {
        let failure = self.stage.failure();
        let part = match self.stage {
            Stage::KeyConverter => "key",
            Stage::ValueConverter => "value",
            Stage::HeaderConverter => "header",
            _ => return failure.into(),
        };
        let class = self.class.rsplit('.').next().unwrap_or_default();
        format!("{failure} with {part}.converter={class}")
    }
}

impl From<klamm_transforms::Failure> for Fault {
    fn from(failure: klamm_transforms::Failure) -> Fault {
        Fault::new(Stage::Transformation, failure.class, failure.error)
    }
}

/// The retries of one record so far.
#[derive(Default)]
pub struct Retries {
    /// When the first attempt failed.
    since: Option<Instant>,
    delay: Duration,
}

/// Applies the keys `errors.*` for one task, and keeps its counters.
pub struct ErrorHandler {
    pub policy: ErrorPolicy,
    pub observer: Arc<dyn Observer>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    counters: HashMap<&'static str, i64>,
    logged_at: Option<Instant>,
    /// The first data that a transform or a converter has lost although it must not.
    loss: Option<String>,
}

impl ErrorHandler {
    pub fn new(policy: ErrorPolicy, observer: Arc<dyn Observer>) -> ErrorHandler {
        ErrorHandler {
            policy,
            observer,
            state: Mutex::default(),
        }
    }

    /// Increases a counter, and returns its new value.
    pub fn count(&self, name: &'static str, amount: usize) -> i64 {
        let mut state = lock(&self.state);
        let total = state.counters.entry(name).or_default();
        *total += amount as i64;
        self.observer.gauge(name, *total);
        *total
    }

    pub fn warn(&self, message: impl Display) {
        self.observer.warn(&message.to_string(), None);
    }

    pub fn warn_of_delay(&self, message: impl Display) {
        self.observer.warn_of_delay(&message.to_string());
    }

    pub fn note_loss(&self, loss: &str) {
        lock(&self.state).loss.get_or_insert_with(|| loss.into());
    }

    /// Fails if a loss has been noted.
    pub fn check_losses(&self) -> Result<()> {
        match &lock(&self.state).loss {
            Some(loss) => Err(Error::fatal(format!(
                "{loss}; klamm.exact=true allows no loss, so change the converter or exclude the column"
            ))),
            None => Ok(()),
        }
    }

    /// Waits for the next attempt if the fault is temporary, and returns it otherwise. After `errors.retry.timeout` it
    /// becomes a data error.
    pub async fn await_retry(&self, fault: Fault, retries: &mut Retries) -> Result<(), Fault> {
        if fault.error.kind() != ErrorKind::Retriable {
            return Err(fault);
        }
        let elapsed = retries.since.get_or_insert_with(Instant::now).elapsed();
        // A record is never given up because the cluster is unavailable.
        let timeout = self
            .policy
            .retry_timeout
            .filter(|_| fault.stage != Stage::Produce);
        let left = timeout.map_or(Duration::MAX, |timeout| timeout.saturating_sub(elapsed));
        if left.is_zero() {
            let error = Error::data(format!(
                "{}, for longer than errors.retry.timeout",
                fault.error
            ));
            return Err(Fault { error, ..fault });
        }
        let backoff = Backoff::new(RETRY_DELAY_MIN, self.policy.retry_delay_max);
        retries.delay = backoff.after(retries.delay);
        self.count("total_record_failures", 1);
        self.count("total_retries", 1);
        self.warn_of_delay(format_args!(
            "a record {} now, and will be retried: {}",
            fault.stage.failure(),
            fault.error
        ));
        sleep(retries.delay.min(left)).await;
        Ok(())
    }

    /// Succeeds if the task skips the record. `record` says which it is, and `contents` gives its key and value.
    pub fn tolerate(
        &self,
        fault: &Fault,
        record: impl Display,
        contents: impl FnOnce() -> Contents,
    ) -> Result<()> {
        if !fault.is_of_record() {
            return Err(fault.error.clone());
        }
        self.count("total_record_failures", 1);
        self.count("total_record_errors", 1);
        let message = format!("{record} {}: {}", fault.failure(), fault.error);
        let warn = |message: &str| {
            let contents = self.policy.logs_contents.then(|| contents().to_string());
            self.observer.warn(message, contents.as_deref());
        };
        if !self.policy.is_tolerant {
            if self.policy.logs_each {
                warn(&message);
            }
            let advice = match self.policy.has_events {
                true => {
                    "remove the cause, and restart the task; skipping a change would make a copy differ"
                }
                false => "if the config is right, errors.tolerance=all skips all such records",
            };
            return Err(Error::fatal(format!("{message} ({advice})")));
        }
        let skipped = self.count("total_records_skipped", 1);
        if self.policy.logs_each || self.is_log_due() {
            warn(&format!("{message}; it is skipped ({skipped} so far)"));
        }
        Ok(())
    }

    fn is_log_due(&self) -> bool {
        let logged_at = &mut lock(&self.state).logged_at;
        let is_due = logged_at.is_none_or(|at| at.elapsed() >= LOG_INTERVAL);
        if is_due {
            *logged_at = Some(Instant::now());
        }
        is_due
    }
}

/// The beginning of a record's key and value, for the log.
#[derive(Default)]
pub struct Contents([String; 2]);

impl Contents {
    pub fn new(key: Option<&[u8]>, value: Option<&[u8]>) -> Contents {
        Contents([key, value].map(|bytes| match bytes {
            None => "null".into(),
            Some(bytes) if bytes.len() <= LOGGED_BYTES_MAX => String::from_utf8_lossy(bytes).into(),
            Some(bytes) => format!("{}…", String::from_utf8_lossy(&bytes[..LOGGED_BYTES_MAX])),
        }))
    }
}

impl Display for Contents {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "key: {}, value: {}", self.0[0], self.0[1])
    }
}

/// Decides whether the task starts again. It does if another member has replaced it in its group: if it is no longer
/// meant to run, its node stops it.
pub fn client_error(error: ClientError) -> Error {
    match error.is_retriable() || error.code() == Some(ErrorCode::FencedInstanceId) {
        true => Error::retriable(error),
        false => Error::fatal(error),
    }
}

/// Decides whether the task starts again. As with [`client_error`], it does after it was fenced. It also does if a topic
/// refuses records: the topic has changed since they were checked, so the next attempt finds the faulty ones.
pub fn transaction_error(error: TransactionError) -> Error {
    match &error {
        TransactionError::Fenced { .. }
        | TransactionError::SendFailed(ProduceError::Refused { .. }) => Error::retriable(error),
        _ if error.is_retriable() => Error::retriable(error),
        _ => Error::fatal(error),
    }
}
