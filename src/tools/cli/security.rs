//! `klamm security`: a certificate authority, and the files with which a secure cluster starts.

mod nodes;

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::client_files::{self, CA_FILE, CERTIFICATE_FILE, KEY_FILE};
use super::error::CliError;
use super::output::print;
use super::profile::{Profile, read_text};
use super::secret_file;
use klamm_config::ClusterNodes;
use klamm_transport::{Authority, Issued};

use nodes::Plan;
pub use nodes::{NODE_CERTIFICATE_FILE, NODE_KEY_FILE};

const CA_KEY_FILE: &str = "ca.key";
/// The name in the first client certificate, and of its directory.
const ADMIN: &str = "admin";
const CONFIG_FILE: &str = "klamm.toml";
const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const AUTHORITY_DAYS: u32 = 20 * 365;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create a CA, a certificate and a config for each node, and an administrator's client files
    Init(InitArgs),
    /// Issue or renew the certificate of a node or a client, with the CA from `klamm security init`
    Certificate(CertificateArgs),
}

#[derive(Debug, clap::Args)]
pub struct InitArgs {
    /// The nodes of the cluster, as in cluster.nodes. Without it there is one node
    #[arg(long, value_name = "ID@HOST:PORT,…", value_parser = |text: &str| ClusterNodes::try_from(text.to_owned()))]
    nodes: Option<ClusterNodes>,
    /// The name or address at which clients reach a single node
    #[arg(long, default_value = "127.0.0.1", conflicts_with = "nodes")]
    host: String,
    /// A new or empty directory for the files
    #[arg(long, default_value = "security", value_name = "DIR")]
    out: PathBuf,
    #[command(flatten)]
    validity: Validity,
}

#[derive(Debug, clap::Args)]
pub struct CertificateArgs {
    /// A name or address of the node; may be repeated
    #[arg(long, required_unless_present = "client", conflicts_with = "client")]
    host: Vec<String>,
    /// The name of a client, whose principal is User:CN=NAME
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    client: Option<String>,
    /// The directory that `klamm security init` created
    #[arg(long, default_value = "security", value_name = "DIR")]
    authority: PathBuf,
    /// The directory of the node or client. A certificate in it is replaced
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    #[command(flatten)]
    validity: Validity,
}

#[derive(Debug, clap::Args)]
struct Validity {
    /// Number of days for which a certificate is valid
    #[arg(long, default_value_t = 730, value_parser = clap::value_parser!(u32).range(1..=i64::from(AUTHORITY_DAYS)))]
    days: u32,
}

pub fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Init(args) => init(args),
        Command::Certificate(args) => certificate(&args),
    }
}

fn init(args: InitArgs) -> Result<(), CliError> {
    let (dir, lifetime) = (&args.out, args.validity.days * DAY);
    if dir
        .read_dir()
        .is_ok_and(|mut entries| entries.next().is_some())
    {
        let dir = dir.display();
        return Err(CliError::failed(format!(
            "the directory {dir} isn't empty: choose another with --out"
        )));
    }
    let plan = Plan::new(args.nodes, &args.host)?;
    let (authority, own) = Authority::create(AUTHORITY_DAYS * DAY)?;
    save(dir, [CA_FILE, CA_KEY_FILE], &own)?;
    let key = dir.join(CA_KEY_FILE);
    print(&format!(
        "{}: signs certificates. Keep it safe; no node needs it",
        key.display()
    ))?;
    for node in &plan.nodes {
        let dir = dir.join(format!("node-{}", node.id));
        let issued =
            authority.server(&with_loopback(std::slice::from_ref(&node.host)), lifetime)?;
        save(&dir, [NODE_CERTIFICATE_FILE, NODE_KEY_FILE], &issued)?;
        secret_file::write(&dir.join(CA_FILE), &own.certificate)?;
        let config = dir.join(CONFIG_FILE);
        secret_file::write(&config, &plan.config(node))?;
        print(&format!(
            "{}: for klamm server --config, on {}",
            config.display(),
            node.host
        ))?;
    }
    write_client(
        &dir.join(ADMIN),
        dir,
        &authority.client(ADMIN, lifetime)?,
        &plan.addresses(),
    )
}

fn certificate(args: &CertificateArgs) -> Result<(), CliError> {
    let (dir, lifetime) = (&args.authority, args.validity.days * DAY);
    let authority = Authority::load(&dir.join(CA_FILE), &dir.join(CA_KEY_FILE))?;
    if let Some(name) = &args.client {
        // Its own addresses if it has a profile, else the administrator's.
        let own = Profile::read(&args.out);
        if !own.as_ref().is_ok_and(|it| !it.logs_in()) {
            client_files::check_free(&args.out)?;
        }
        let known = own.or_else(|_| Profile::read(&dir.join(ADMIN)));
        return write_client(
            &args.out,
            dir,
            &authority.client(name, lifetime)?,
            &known.unwrap_or_default(),
        );
    }
    let issued = authority.server(&with_loopback(&args.host), lifetime)?;
    save(&args.out, [NODE_CERTIFICATE_FILE, NODE_KEY_FILE], &issued)?;
    if !args.out.join(CA_FILE).exists() {
        let ca = read_text(&dir.join(CA_FILE))?;
        secret_file::write(&args.out.join(CA_FILE), &ca)?;
    }
    let file = args.out.join(NODE_CERTIFICATE_FILE);
    print(&format!("{}: for {}", file.display(), args.host.join(", ")))
}

/// The names in a node's certificate. Those of loopback serve tools on its own machine.
fn with_loopback(hosts: &[String]) -> Vec<String> {
    let loopback = ["localhost", "127.0.0.1", "::1"]
        .map(String::from)
        .into_iter();
    let missing = loopback.filter(|name| !hosts.contains(name));
    hosts.iter().cloned().chain(missing).collect()
}

/// Writes the files of a client with a certificate. `addresses` says where the cluster is.
fn write_client(
    dir: &Path,
    authority: &Path,
    issued: &Issued,
    addresses: &Profile,
) -> Result<(), CliError> {
    save(dir, [CERTIFICATE_FILE, KEY_FILE], issued)?;
    let profile = Profile {
        tls: true,
        ca_file: Some(authority.join(CA_FILE)),
        certificate_file: Some(dir.join(CERTIFICATE_FILE)),
        key_file: Some(dir.join(KEY_FILE)),
        ..addresses.without_identity()
    };
    client_files::write(dir, &profile)
}

fn save(dir: &Path, [certificate, key]: [&str; 2], issued: &Issued) -> Result<(), CliError> {
    secret_file::write(&dir.join(certificate), &issued.certificate)?;
    secret_file::write(&dir.join(key), &issued.key)
}
