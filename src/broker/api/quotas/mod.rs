//! Administration of client quotas. [`klamm_security::quotas`] enforces them.

pub(crate) mod alter_client_quotas;
pub(crate) mod describe_client_quotas;
pub(crate) mod quota_entities;

// For programs written against 0.2.0.
#[doc(hidden)]
pub use klamm_security::quotas::*;
