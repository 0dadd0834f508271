//! TLS, logins, users and rights.

mod acls;
mod audit;
mod credentials;
mod http;
mod logins;
mod open_listeners;
mod origins;
mod quotas;
mod rights;
mod roles;
mod tls;
mod tokens;
mod users;
