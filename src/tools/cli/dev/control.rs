//! `klamm dev kill` and the other actions, which a running `klamm dev` carries out.
//!
//! Each takes one connection on loopback, with a JSON document in each direction.

use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use std::{env, io};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::cluster::Cluster;
use crate::error::CliError;
use crate::output::{print, warn};

const MESSAGE_BYTES_MAX: u64 = 64 << 10;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const EXIT_CHECK_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, clap::Subcommand, Deserialize, Serialize)]
pub enum Action {
    /// End a node with SIGKILL; it keeps its data and its ports
    Kill(Target),
    /// Freeze a node; its connections stay open, but it answers nothing
    Pause(Target),
    /// Let a paused node continue
    Resume(Target),
    /// Start a node again, and wait until it is in sync
    ///
    /// A running node is shut down first, and a paused one is killed. While no majority runs, this doesn't wait.
    Restart(Target),
    /// Wait until a running node leads a partition, and print its ID
    Leader {
        /// The topic's name
        topic: String,
        /// The partition's number
        #[arg(default_value_t = 0)]
        partition: i32,
    },
}

#[derive(Debug, clap::Args, Deserialize, Serialize)]
pub struct Target {
    /// The node's ID, from 1
    node: i32,
}

/// A node's ID to print, or an error message.
type Reply = Result<Option<i32>, String>;

/// Sends the action to the cluster in `KLAMM_DEV`.
pub async fn request(action: &Action) -> Result<(), CliError> {
    let address = env::var("KLAMM_DEV")
        .ok()
        .and_then(|it| it.parse::<SocketAddr>().ok());
    let Some(address) = address else {
        return Err(CliError::Usage(
            "set KLAMM_DEV to the address that `klamm dev` has printed".into(),
        ));
    };
    let exchange = async {
        let mut stream = TcpStream::connect(address).await?;
        send(&mut stream, action).await?;
        receive::<Reply>(&mut stream).await
    };
    let reply = exchange
        .await
        .map_err(|error| CliError::io(format!("no `klamm dev` answers at {address}"), error))?;
    reply
        .map_err(CliError::Failed)?
        .map_or(Ok(()), |id| print(&id.to_string()))
}

pub struct Control {
    pub address: SocketAddr,
    listener: TcpListener,
}

impl Control {
    pub async fn bind() -> io::Result<Control> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        Ok(Control {
            address: listener.local_addr()?,
            listener,
        })
    }

    /// Carries out one action at a time, and reports nodes that end by themselves.
    pub async fn serve(&self, cluster: &mut Cluster) -> Infallible {
        loop {
            let caller = tokio::select! {
                Ok((stream, _)) = self.listener.accept() => Some(stream),
                () = sleep(EXIT_CHECK_INTERVAL) => None,
            };
            while let Some(exit) = cluster.take_exit() {
                warn(&exit);
            }
            if let Some(stream) = caller {
                // The caller reports a broken connection.
                _ = answer(stream, cluster).await;
            }
        }
    }
}

async fn answer(mut stream: TcpStream, cluster: &mut Cluster) -> io::Result<()> {
    let action = timeout(REQUEST_TIMEOUT, receive(&mut stream)).await??;
    let reply: Reply = carry_out(action, cluster)
        .await
        .map_err(|error| error.to_string());
    send(&mut stream, &reply).await
}

async fn carry_out(action: Action, cluster: &mut Cluster) -> Result<Option<i32>, CliError> {
    match action {
        Action::Kill(Target { node }) => cluster.node(node)?.kill(),
        Action::Pause(Target { node }) => cluster.node(node)?.pause()?,
        Action::Resume(Target { node }) => cluster.node(node)?.resume()?,
        Action::Restart(Target { node }) => cluster.restart(node).await?,
        Action::Leader { topic, partition } => {
            return cluster.leader(&topic, partition).await.map(Some)
        }
    }
    Ok(None)
}

async fn send(stream: &mut TcpStream, message: &impl Serialize) -> io::Result<()> {
    stream.write_all(&serde_json::to_vec(message)?).await?;
    stream.shutdown().await
}

async fn receive<T: DeserializeOwned>(stream: &mut TcpStream) -> io::Result<T> {
    let mut bytes = Vec::new();
    stream
        .take(MESSAGE_BYTES_MAX)
        .read_to_end(&mut bytes)
        .await?;
    Ok(serde_json::from_slice(&bytes)?)
}
