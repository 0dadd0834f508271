//! Administration of client quotas. [`klamm_security::quotas`] enforces them.

pub mod alter_client_quotas;
pub mod describe_client_quotas;
pub mod quota_entities;
