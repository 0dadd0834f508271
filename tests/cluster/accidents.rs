//! Mistakes of operators, which must not cost the cluster.
