//! What a transform and a predicate implement.

use klamm_connect::{ConfigError, Record, Result, Settings, Warnings};

/// Makes a transform or a predicate from settings whose keys have been checked one by one.
pub type Constructor<T> = fn(&Settings) -> Result<Box<T>, ConfigError>;

/// Changes or drops records.
pub trait Transform: Send {
    /// After an error the record may be partly changed.
    fn apply(&mut self, record: &mut Record) -> Result<Verdict>;

    /// For a transform that can lose data which its config doesn't name.
    fn set_warnings(&mut self, _: Warnings) {}
}

/// Whether a record continues through the chain.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Keep,
    Drop,
}

/// Chooses the records to which a transform applies.
pub trait Predicate: Send {
    fn test(&mut self, record: &Record) -> Result<bool>;
}
