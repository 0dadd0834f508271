//! `klamm cluster join`: sets up a new node of a running cluster, and runs it.

mod settings;

use std::env;
use std::path::{Path, PathBuf, absolute};

use klamm_config::{
    BucketUrl, Config, ConfigError, CredentialSource, GENERATED_SECRET_FILE, Host, Listener,
    Remote, Secret, StoreOptions, to_toml,
};
use klamm_model::plural;
use klamm_node::{Invitation, request_invitation};

use crate::connection::block_on;
use crate::error::CliError;
use crate::output::{inform, print, warn};
use crate::{secret_file, server};
use settings::NewNode;

const PEER_PORT: u16 = 7170;
const SECRET_FILE_VARIABLE: &str = "KLAMM__CLUSTER__SECRET_FILE";
const CONFIG_FILE: &str = "klamm.toml";

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The address of any node's peer listener, as HOST or HOST:PORT [default port: 7170]
    address: Host,
    /// The file with the cluster's secret, or a node's .toml config that has it. A node without a secret in its config has generated one in its data
    /// directory [default: the secret in KLAMM__CLUSTER__SECRET or …__SECRET_FILE, or else data/cluster.secret]
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    /// The directory for the node's config and data. If it has a config already, that node is started again
    /// [default: node-ID]
    #[arg(long)]
    dir: Option<PathBuf>,
    /// The name or address at which clients and other nodes reach this machine [default: its address on the way to
    /// ADDRESS, or what that node advertises if it is on the same machine]
    #[arg(long)]
    host: Option<Host>,
    /// The rack or zone of this machine
    #[arg(long)]
    rack: Option<String>,
    /// Only write the config, for `klamm server --config`
    #[arg(long)]
    no_start: bool,
}

pub fn join(args: Args) -> Result<(), CliError> {
    let existing = args.dir.as_ref().map(|dir| dir.join(CONFIG_FILE));
    let file = match existing.filter(|file| file.exists()) {
        Some(file) => {
            inform(&format!(
                "{} exists, so this node has joined already",
                file.display()
            ));
            file
        }
        None => write_config(&args)?,
    };
    match args.no_start {
        true => Ok(()),
        false => server::run_with(file),
    }
}

fn write_config(args: &Args) -> Result<PathBuf, CliError> {
    if args.host.as_ref().is_some_and(|host| host.port.is_some()) {
        return Err(CliError::Usage(
            "--host can't have a port: the node has several".into(),
        ));
    }
    args.dir.as_deref().map_or(Ok(()), check_unused)?;
    let secret = secret(args.secret_file.as_deref())?;
    let address = Host {
        port: args.address.port.or(Some(PEER_PORT)),
        ..args.address.clone()
    };
    let (invitation, [local, remote]) = block_on(async {
        let invited = request_invitation(&address.to_string(), &secret).await;
        invited.map_err(|reason| {
            CliError::failed(format!("can't join the cluster at {address}: {reason}"))
        })
    })?;
    let (id, cluster) = (invitation.node_id, invitation.cluster_id.clone());
    let dir = args
        .dir
        .clone()
        .unwrap_or_else(|| format!("node-{id}").into());
    let file = dir.join(CONFIG_FILE);
    if file.exists() {
        let file = file.display();
        return Err(CliError::failed(format!(
            "{file} belongs to another node: choose a directory with --dir"
        )));
    }
    check_unused(&dir)?;
    let data_dir = absolute(dir.join("data"))
        .map_err(|error| CliError::io(dir.display().to_string(), error))?;
    let node = NewNode {
        host: args.host.as_ref().map(|it| it.name.clone()),
        ip: local.ip().to_canonical(),
        rack: args.rack.clone(),
        data_dir,
        // The variable would contradict a secret in the config.
        secret: match env::var(SECRET_FILE_VARIABLE) {
            Ok(file) => (
                "cluster.secret_file",
                absolute(&file).map_or(file, |it| it.display().to_string()),
            ),
            Err(_) => (
                "cluster.secret",
                String::from_utf8_lossy(secret.as_bytes()).into_owned(),
            ),
        },
        seed: address,
        shares_machine: local.ip() == remote.ip() || remote.ip().to_canonical().is_loopback(),
    };
    warn_of_single_replicas(&invitation);
    let settings = node.settings(invitation)?;
    let text = format!(
        "# Node {id} of the cluster {cluster}. Keep this file private: it gives access to the cluster.\n\n{}",
        to_toml(&settings)
    );
    let config = Config::parse(Some(&text), [])?;
    let is_local = |(_, listener): (_, &Listener)| listener.bind.is_loopback();
    if !node.shares_machine && config.listeners.for_clients().all(is_local) {
        return Err(CliError::failed(
            "that node accepts clients only on loopback, so no client could use both machines: first set bind, advertised \
             and authentication in its [listeners.native] and [listeners.kafka]",
        ));
    }
    secret_file::write(&file, &text)?;
    print(&format!("node {id} has its config in {}", file.display()))?;
    warn_of_bucket(&config.remote);
    if settings.contains_key("tls.certificate_file") && !args.no_start {
        return Err(CliError::failed(format!(
            "the cluster uses TLS, so the node needs a certificate first: run `klamm security certificate --host {} \
             --out {}` or put your own there, and then `klamm server --config {}`",
            config.peer_address(0).0,
            dir.display(),
            file.display()
        )));
    }
    inform(&format!(
        "from now on, `klamm server --config {}` starts it",
        file.display()
    ));
    Ok(file)
}

/// An invitation carries neither the store's secret nor any files.
fn warn_of_bucket(remote: &Remote) {
    if remote.credentials == Some(CredentialSource::Static) {
        warn(
            "the config lacks remote.secret_access_key: add it, or set KLAMM__REMOTE__SECRET_ACCESS_KEY",
        );
    }
    for (name, _) in remote
        .options
        .shown()
        .filter(|(_, value)| *value == StoreOptions::HIDDEN)
    {
        warn(&format!(
            "the config lacks the value of remote.options.{name}: copy it from another node"
        ));
    }
    let files = [
        &remote.backup_key_file,
        &remote.credentials_file,
        &remote.ca_file,
    ];
    let mut paths = Vec::from_iter(files.into_iter().filter_map(Option::as_deref));
    if let Ok(Some(BucketUrl::Directory(path))) = remote.bucket_url() {
        paths.push(path);
    }
    for path in paths.iter().filter(|it| it.is_relative() || !it.exists()) {
        warn(&format!(
            "[remote] names {}, which must be the same here as on the other nodes",
            path.display()
        ));
    }
}

/// More nodes don't make a topic safer by themselves.
fn warn_of_single_replicas(invitation: &Invitation) {
    if invitation.creates_unreplicated_topics {
        warn(
            "new topics still get one replica; once three nodes run, change that with \
             `klamm config set default.replication.factor=3`",
        );
    }
    if invitation.unreplicated_topics > 0 {
        warn(&format!(
            "there is only one replica of {}; once the new nodes run, add more with `klamm topic replicate`",
            plural(invitation.unreplicated_topics, "topic")
        ));
    }
}

fn check_unused(dir: &Path) -> Result<(), CliError> {
    let candidates = [dir.join("data"), dir.to_owned()];
    match candidates
        .iter()
        .find(|it| it.join("meta.properties").exists())
    {
        Some(used) => Err(CliError::failed(format!(
            "{} has the data of another node: choose a new directory with --dir",
            used.display()
        ))),
        None => Ok(()),
    }
}

fn secret(file: Option<&Path>) -> Result<Secret, CliError> {
    let is_config = |file: &Path| {
        file.extension()
            .is_some_and(|it| it.eq_ignore_ascii_case("toml"))
    };
    if let Some(file) = file.filter(|file| !is_config(file)) {
        return Secret::read(file).map_err(|error| match error {
            ConfigError::Value { reason, .. } => {
                CliError::failed(format!("--secret-file {reason}"))
            }
            error => error.into(),
        });
    }
    let config = Config::load(file)?;
    let generated = config.node.data_dir.join(GENERATED_SECRET_FILE);
    match config.cluster.secret {
        Some(secret) => Ok(secret),
        None if generated.exists() => Ok(Secret::read(&generated)?),
        None => Err(CliError::Usage(format!(
            "--secret-file is missing. The secret is cluster.secret in the nodes' configs, or else in the file \
             {GENERATED_SECRET_FILE} in the first node's data directory"
        ))),
    }
}
