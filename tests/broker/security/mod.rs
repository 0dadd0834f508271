//! TLS, logins, users and rights.

mod acls;
mod http;
mod logins;
mod open_listeners;
mod rights;
mod tls;
mod users;
