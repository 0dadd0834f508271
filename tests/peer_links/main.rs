//! Links between nodes, in one process over loopback: their messages, processes that end, networks that fail, and
//! connections that don't belong to the cluster.

mod client_lane;
mod data_links;
mod dns;
mod encryption;
mod harness;
mod hostile;
mod links;
mod messages;
mod refusals;
