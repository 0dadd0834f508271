//! `klamm health`: the readiness of the broker on this machine, for images without an HTTP client.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use serde::Deserialize;

use klamm_config::TlsMode;
use klamm_rest::{Endpoint, Request};
use klamm_transport::ClientTls;

use super::config_file::ConfigFile;
use super::error::CliError;
use super::output::print;

/// Exit with 0 if the broker on this machine is ready
///
/// Asks /health/ready at the address in the broker's config, so it needs the same file and environment as the broker.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    file: ConfigFile,
}

#[derive(Deserialize)]
struct NotReady {
    reason: String,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let config = args.file.load()?;
    let http = config.listeners.http();
    let Some(http) = http.filter(|it| it.bind.address.port() != 0) else {
        let reason = "health checks need listeners.http to be enabled, on a fixed port of its own";
        return Err(CliError::failed(reason));
    };
    let endpoint = Endpoint {
        addresses: on_this_machine(http.bind.address).to_string(),
        // The request has no secret, and the certificate may not name this address.
        tls: (http.tls == TlsMode::Required).then(ClientTls::unverified),
        ..Endpoint::default()
    };
    check(&endpoint).await?;
    print("ready")
}

/// Fails with the reason unless the broker is ready.
pub async fn check(endpoint: &Endpoint) -> Result<(), CliError> {
    let response = endpoint.send(Request::get(&["health", "ready"], "")).await;
    let response = response.map_err(|error| CliError::failed(error.to_string()))?;
    match (response.success(), serde_json::from_str(response.text())) {
        (Ok(()), _) => Ok(()),
        (Err(_), Ok(NotReady { reason })) => Err(CliError::failed(format!("not ready: {reason}"))),
        (Err(error), Err(_)) => Err(CliError::failed(error.to_string())),
    }
}

fn on_this_machine(bound: SocketAddr) -> SocketAddr {
    match bound {
        _ if !bound.ip().is_unspecified() => bound,
        SocketAddr::V4(_) => (Ipv4Addr::LOCALHOST, bound.port()).into(),
        SocketAddr::V6(_) => (Ipv6Addr::LOCALHOST, bound.port()).into(),
    }
}
