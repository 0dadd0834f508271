//! The broker as its users see it: a process, a data directory and a socket.
//!
//! Each test starts its own broker on a free port, with a directory that is removed afterwards, so they run in
//! parallel. No test sleeps until something has probably happened. It waits for a line of the broker's log, for an
//! answer or for the end of the process, and fails with the broker's log after [`klamm_harness::WAIT_MAX`].

mod client_load;
mod load;

mod admin;
mod client_metrics;
mod config_and_start;
mod configs;
mod crash;
mod descriptors;
mod disk_full;
mod fetch;
mod groups;
mod hostile_frames;
mod hostile_load;
mod hostile_requests;
mod http;
mod idempotence;
mod journal;
mod kafka_apis;
mod kafka_hostile;
mod kafka_listener;
mod large_requests;
mod lost_and_found;
mod lost_writes;
mod named_listeners;
mod produce;
mod read_committed;
mod real_disk;
mod replaced_files;
mod schema_validation;
mod schemas;
mod seccomp;
mod security;
mod service;
mod sleep;
mod slow_readers;
mod stop;
mod streams_groups;
mod transaction_offsets;

mod chaos;
