//! A server for PostgreSQL's clients. `docs/guides/postgresql-clients.md` is its manual.
//!
//! | Module | Contents |
//! |---|---|
//! | `wire`, `login`, `connection`, `interrupts`, `errors` | the protocol |
//! | `command`, `backend`, `variables`, `limits` | statements, including those that only drivers send |
//! | `dialect`, `catalog` | PostgreSQL's functions and system tables |
//! | `parameters`, `rows` | values in and out, in the formats of `klamm-sql-postgres-values` |

mod backend;
mod catalog;
mod command;
mod connection;
mod copy;
mod dialect;
mod errors;
mod interrupts;
mod limits;
mod login;
mod parameters;
mod rows;
mod variables;
mod wire;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use klamm_command::connection::Bootstrap;
use klamm_command::profile::Profile;
use klamm_command::registry::RegistryAddress;
use klamm_inspect::units::memory_size;
use klamm_model::{Operation, Resource};
use klamm_sql_session::Session;
use klamm_sql_tables::TableCache;
use klamm_transport::{ServerFiles, ServerTls};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::{interval, sleep};

use connection::Connection;
use interrupts::CancelKeys;

const DEFAULT_PORT: &str = "5432";
/// For renewed certificates and unused tables.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(10);
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Further connections wait until one of these has logged in or failed.
const LOGINS_MAX: usize = 256;
/// For planning deep expressions. Only the part in use takes memory.
const STACK_BYTES: usize = 64 << 20;

/// The options of `klamm sql serve` for PostgreSQL's clients.
#[derive(clap::Args)]
#[command(next_help_heading = "PostgreSQL's clients")]
pub struct ServerArgs {
    /// Listen for PostgreSQL's clients, on 127.0.0.1:5432 unless you give a port or an address
    #[arg(long, value_name = "[HOST:]PORT", num_args = 0..=1, default_missing_value = DEFAULT_PORT)]
    postgres: Option<String>,
    /// Require TLS, with the certificate in this file
    #[arg(long, value_name = "FILE", requires = "postgres")]
    postgres_cert: Option<PathBuf>,
    /// That certificate's private key, if it isn't in the same file
    #[arg(long, value_name = "FILE", requires = "postgres_cert")]
    postgres_key: Option<PathBuf>,
    /// How many clients can be connected
    #[arg(long, value_name = "N", default_value = "100")]
    max_connections: u16,
    /// Memory for the continuous tables that clients query. A table that doesn't fit is read from its topic each time
    #[arg(long, value_name = "SIZE", default_value = "1GiB", value_parser = memory_size)]
    table_memory: usize,
}

/// Accepts PostgreSQL's clients, and runs their statements with their own rights.
pub struct Server {
    /// Each client gets a clone, with its own connection to the cluster.
    session: Session,
    /// How to reach the cluster, without the worker's identity.
    profile: Profile,
    brokers: String,
    registry: RegistryAddress,
    asks_for_passwords: bool,
    tls: Option<(ServerTls, ServerFiles)>,
    places: Arc<Semaphore>,
    cancel_keys: CancelKeys,
}

impl Server {
    /// If the arguments ask for a server, it runs until the process ends.
    pub async fn start(
        args: ServerArgs,
        session: &Session,
        bootstrap: &Bootstrap,
        registry: RegistryAddress,
    ) -> Result<()> {
        let Some(address) = args.postgres.as_deref().map(complete_address) else {
            return Ok(());
        };
        let files = args.postgres_cert.map(|certificate| ServerFiles {
            key: args.postgres_key.unwrap_or_else(|| certificate.clone()),
            certificate,
            client_authorities: None,
        });
        let (profile, admin) = (bootstrap.profile()?, session.cluster.client.admin());
        let has_acls = admin
            .explain_access(None, None, Operation::Describe, Resource::CLUSTER)
            .await?
            .enforced;
        let server = Server {
            session: Session {
                cache: Some(TableCache::new(args.table_memory).into()),
                ..session.clone()
            },
            profile: profile.without_identity(),
            brokers: bootstrap.addresses()?.into(),
            registry,
            asks_for_passwords: has_acls || profile.logs_in() || profile.certificate_file.is_some(),
            tls: files
                .map(|it| anyhow::Ok((ServerTls::load(&it)?, it)))
                .transpose()?,
            places: Semaphore::new(args.max_connections.into()).into(),
            cancel_keys: CancelKeys::default(),
        };
        let listener = TcpListener::bind(&address)
            .await
            .with_context(|| format!("can't listen on {address} (see --postgres)"))?;
        let address = listener.local_addr()?;
        if !address.ip().is_loopback() {
            ensure!(
                server.tls.is_some() || !server.asks_for_passwords,
                "clients send their passwords, so listening on {address} needs --postgres-cert"
            );
            if !server.asks_for_passwords {
                log::warn!(
                    "the cluster needs no login, so anyone who reaches {address} can read its topics and change its queries"
                );
            }
        }
        log::info!("listening for PostgreSQL's clients on {address}");
        let server = Arc::new(server);
        tokio::spawn(server.clone().keep_up());
        tokio::spawn(server.accept(listener));
        Ok(())
    }

    async fn accept(self: Arc<Self>, listener: TcpListener) {
        let logins = Arc::new(Semaphore::new(LOGINS_MAX));
        while let Ok(login) = logins.clone().acquire_owned().await {
            let Ok((socket, peer)) = listener.accept().await else {
                sleep(ACCEPT_RETRY_INTERVAL).await;
                continue;
            };
            let server = self.clone();
            tokio::spawn(async move {
                let admitted = server.admit(socket).await;
                drop(login);
                match admitted {
                    Ok(Some(connection)) => serve_on_own_thread(connection),
                    Ok(None) => {}
                    Err(error) => log::info!("refused {peer}: {:?}", error.to_string()),
                }
            });
        }
    }

    async fn keep_up(self: Arc<Self>) {
        let mut ticks = interval(UPKEEP_INTERVAL);
        loop {
            ticks.tick().await;
            self.session.cache.iter().for_each(|it| it.drop_unused());
            if let Some(Err(error)) = self.tls.as_ref().map(|(tls, files)| tls.reload(files, &[])) {
                log::warn!("the previous certificate stays in use: {error}");
            }
        }
    }
}

/// Planning never yields, so on the runtime's threads it would hold up other clients and the continuous queries.
fn serve_on_own_thread(connection: Connection) {
    let (runtime, thread) = (
        tokio::runtime::Handle::current(),
        std::thread::Builder::new().stack_size(STACK_BYTES),
    );
    if let Err(error) = thread.spawn(move || runtime.block_on(connection.serve())) {
        log::warn!("can't start a thread for a client: {error}");
    }
}

fn complete_address(written: &str) -> String {
    match written.trim_start_matches(':').parse::<u16>() {
        Ok(port) => format!("127.0.0.1:{port}"),
        Err(_) if written.ends_with(']') || !written.contains(':') => {
            format!("{written}:{DEFAULT_PORT}")
        }
        Err(_) => written.into(),
    }
}
