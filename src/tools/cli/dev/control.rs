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
use tokio::time::{Instant, sleep, timeout};

use super::cluster::{Cluster, WAIT_MAX};
use crate::error::CliError;
use crate::output::{print, warn};

const MESSAGE_BYTES_MAX: u64 = 64 << 10;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(20);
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

#[derive(Deserialize, Serialize)]
enum Reply {
    Done,
    /// With `None` the caller asks again, since the partition may be waiting for another action.
    Leader(Option<i32>),
    Failed(String),
}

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
    let unreachable = |error| CliError::io(format!("no `klamm dev` answers at {address}"), error);
    let deadline = Instant::now() + WAIT_MAX;
    while Instant::now() < deadline {
        match exchange(address, action).await.map_err(unreachable)? {
            Reply::Done => return Ok(()),
            Reply::Leader(Some(id)) => return print(&id.to_string()),
            Reply::Leader(None) => sleep(LEADER_POLL_INTERVAL).await,
            Reply::Failed(reason) => return Err(CliError::Failed(reason)),
        }
    }
    Err(CliError::failed(
        "timed out waiting for a running node to lead the partition",
    ))
}

async fn exchange(address: SocketAddr, action: &Action) -> io::Result<Reply> {
    let mut stream = TcpStream::connect(address).await?;
    send(&mut stream, action).await?;
    receive(&mut stream).await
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
    let reply = carry_out(action, cluster)
        .await
        .unwrap_or_else(|error| Reply::Failed(error.to_string()));
    send(&mut stream, &reply).await
}

async fn carry_out(action: Action, cluster: &mut Cluster) -> Result<Reply, CliError> {
    match action {
        Action::Kill(Target { node }) => cluster.node(node)?.kill(),
        Action::Pause(Target { node }) => cluster.node(node)?.pause()?,
        Action::Resume(Target { node }) => cluster.node(node)?.resume()?,
        Action::Restart(Target { node }) => cluster.restart(node).await?,
        Action::Leader { topic, partition } => {
            return cluster.leader(&topic, partition).await.map(Reply::Leader);
        }
    }
    Ok(Reply::Done)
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
