//! Accepts clients' connections, reads their requests, and sends the responses of [`api`](klamm_api).

mod budget;
mod connection;
mod handshake;
mod listener;
mod node_listener;
mod reader;
mod request_order;
mod requests;
mod silent;
mod socket;
mod warnings;
mod writer;

pub use budget::Budget;
pub use handshake::ListenerTls;
pub use listener::{Listener, ListenerLimits};
pub use node_listener::NodeListener;
pub use reader::ConnectionLimits;
