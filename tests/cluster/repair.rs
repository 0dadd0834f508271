//! Damaged logs are repaired from other replicas.
