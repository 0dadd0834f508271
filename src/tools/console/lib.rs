//! The web console: the files of its page (`ui/`), and the JSON API that the page uses (`api/`).
//!
//! The API is a client of the cluster, with connections that have the rights of its caller. So the brokers apply the same
//! ACLs, quotas and audit as for that user's programs. It runs on a thread of its own, where a search delays no partition.

mod api;
mod assets;
mod call;
mod endpoint;
mod error;
mod openapi;
mod rest;
mod server;

use axum::http::StatusCode;
use axum::routing::any;

use klamm_services::Setup;
use klamm_web::HttpError;

/// Mounts the console, or the reason why it is off. To be called after the registry and the connectors are installed.
pub fn install(setup: &mut Setup<'_>) {
    if setup.config.listeners.http().is_some() && setup.config.has_console() {
        let router = assets::router().merge(server::router(setup));
        return setup.routes.mount_console(router);
    }
    let refuse = || async {
        let message = "The console is off on this node; see listeners.http.console in its config";
        HttpError::new(StatusCode::NOT_FOUND, message)
    };
    setup
        .routes
        .mount_subtrees(&["api", "console"], any(refuse));
}
