//! [`Acceptor`]: binds the address, and accepts connections within a limit.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use actix::ArbiterHandle;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::sleep;

use crate::PAGES;
use crate::connection::{HttpConnection, Shared};
use klamm_config::HttpListener;
use klamm_platform::descriptors::Holder;

/// The address may be another broker's, which may end.
const BIND_RETRY_DELAY: Duration = Duration::from_secs(5);
/// After an error that lasts, such as too many open files.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Its state outlives a restart of its service, so the port stays open and the open connections still count.
pub struct Acceptor {
    address: SocketAddr,
    listener: Option<TcpListener>,
    places: Arc<Semaphore>,
    shared: Arc<Shared>,
    threads: Vec<ArbiterHandle>,
}

impl Acceptor {
    pub fn new(config: &HttpListener, shared: Shared, threads: Vec<ArbiterHandle>) -> Acceptor {
        Acceptor {
            address: config.bind.address,
            listener: None,
            places: Arc::new(Semaphore::new(config.connections_max)),
            shared: Arc::new(shared),
            threads,
        }
    }

    /// Never returns.
    pub async fn run(&mut self) {
        let listener = match &mut self.listener {
            Some(listener) => listener,
            unbound => unbound.insert(bind(self.address, &self.shared).await),
        };
        for arbiter in self.threads.iter().cycle() {
            let (socket, peer) = accept(listener).await;
            let Ok(place) = self.places.clone().try_acquire_owned() else {
                log::debug!("{peer}: refused, too many HTTP connections");
                continue;
            };
            let socket = match socket.set_nodelay(true).and_then(|()| socket.into_std()) {
                Ok(socket) => socket,
                Err(error) => {
                    log::debug!("{peer}: {error}");
                    continue;
                }
            };
            let shared = self.shared.clone();
            arbiter.spawn_fn(move || match TcpStream::from_std(socket) {
                Ok(socket) => HttpConnection::start(socket, peer, shared, place),
                Err(error) => log::error!("{peer}: {error}"),
            });
        }
    }
}

async fn bind(address: SocketAddr, shared: &Shared) -> TcpListener {
    let scheme = shared.encryption.scheme();
    let mut has_failed = false;
    loop {
        let bound = TcpListener::bind(address).await;
        match bound.and_then(|listener| Ok((listener.local_addr()?, listener))) {
            Ok((address, listener)) => {
                log::info!(
                    "metrics and health at {scheme}://{address}/metrics and /health; the schema registry uses the same port"
                );
                if shared.dispatcher.routes.has_console() {
                    log::info!(
                        "the console is at {scheme}://{}{PAGES}/",
                        reachable(address)
                    );
                }
                return listener;
            }
            Err(error) if !has_failed => {
                log::warn!(
                    "no metrics and schema registry yet, can't listen on {address}: {error}. Retrying. Set \
                     listeners.http.bind to another address, or listeners.http.enabled to false"
                );
                has_failed = true;
            }
            Err(_) => {}
        }
        sleep(BIND_RETRY_DELAY).await;
    }
}

/// Browsers refuse to open 0.0.0.0.
fn reachable(address: SocketAddr) -> String {
    match address.ip().is_unspecified() {
        true => format!("localhost:{}", address.port()),
        false => address.to_string(),
    }
}

async fn accept(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    loop {
        match listener.accept().await {
            Ok((socket, peer)) if Holder::Http.may_keep(&socket) => return (socket, peer),
            Ok((_, peer)) => log::debug!("{peer}: too few file descriptors are left"),
            Err(error) => {
                log::debug!("can't accept an HTTP connection: {error}");
                sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}
