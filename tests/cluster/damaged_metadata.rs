//! Damage to a node's copy of the metadata.
