//! [`Server`]: accepts connections within a limit, and speaks HTTP/1.1 on them.

use std::convert::Infallible;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use klamm_transport::{Stream, begins_with_tls};
use tokio::io::{AsyncWriteExt, copy, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::Refusal;
use super::endpoint::{Endpoint, HEAD_BYTES_MAX};
use crate::listener::ListenerTls;

/// This many connections over the limit are told why they are refused. Further ones are just closed.
const EXCESS_CONNECTIONS_MAX: usize = 64;
/// How long the rest of a refused request is read. Closing with unread data could make the sender lose the answer.
const LINGER_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause after an error that lasts, such as too many open files.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

pub struct Server {
    pub endpoint: Endpoint,
    pub tls: Option<ListenerTls>,
    pub stopping: watch::Receiver<bool>,
}

impl Server {
    /// Returns when it has been stopped, and the requests that had begun are answered.
    pub async fn run(self: Arc<Self>, listener: TcpListener) {
        let limit = self.endpoint.limits.connections;
        let (places, mut connections) = (Arc::new(Semaphore::new(limit)), JoinSet::new());
        loop {
            let accepted = tokio::select! {
                biased;
                () = self.stopped() => break,
                Some(_) = connections.join_next() => continue,
                accepted = listener.accept() => accepted,
            };
            match accepted {
                Ok((socket, peer)) if connections.len() < limit + EXCESS_CONNECTIONS_MAX => {
                    let (server, place) = (self.clone(), places.clone().try_acquire_owned());
                    connections.spawn(async move {
                        let excess = Refusal::unavailable(
                            "there are too many connections (max.connections); send it again",
                        );
                        if let Err(error) =
                            server.serve(socket, place.is_err().then_some(excess)).await
                        {
                            log::debug!("{peer}: {error}");
                        }
                        drop(place);
                    });
                }
                Ok(_) => {}
                Err(_) => sleep(ACCEPT_RETRY_DELAY).await,
            }
        }
        drop(listener);
        while connections.join_next().await.is_some() {}
    }

    async fn stopped(&self) {
        let _ = self
            .stopping
            .clone()
            .wait_for(|is_stopping| *is_stopping)
            .await;
    }

    /// If there is a refusal, the first request gets it, and the connection ends.
    async fn serve(&self, socket: TcpStream, mut refusal: Option<Refusal>) -> io::Result<()> {
        socket.set_nodelay(true)?;
        let mut stream = tokio::select! {
            () = self.stopped() => return Ok(()),
            stream = timeout(self.endpoint.limits.request_timeout, self.open(socket, &mut refusal)) => stream??,
        };
        let served = self.converse(&mut stream, refusal).await;
        let linger = async {
            stream.shutdown().await?;
            copy(&mut stream, &mut sink()).await
        };
        tokio::select! {
            () = self.stopped() => {}
            _ = timeout(LINGER_TIMEOUT, linger) => {}
        }
        served
    }

    async fn open(&self, socket: TcpStream, refusal: &mut Option<Refusal>) -> io::Result<Stream> {
        match &self.tls {
            Some(tls) if begins_with_tls(&socket).await? => return tls.accept(socket).await,
            Some(_) => *refusal = Some(Refusal::invalid("this port requires TLS; use https://")),
            None => {}
        }
        Ok(Stream::Plain(socket))
    }

    async fn converse(&self, stream: &mut Stream, refusal: Option<Refusal>) -> io::Result<()> {
        let (limits, requested) = (self.endpoint.limits, Notify::new());
        let service = service_fn(|request| async {
            requested.notify_one();
            Ok::<_, Infallible>(match &refusal {
                Some(refusal) => self.endpoint.refuse(refusal.clone()),
                None => self.endpoint.answer(request).await,
            })
        });
        let mut connection = pin!(
            http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(limits.request_timeout)
                .max_buf_size(HEAD_BYTES_MAX)
                .keep_alive(refusal.is_none())
                .half_close(true)
                .serve_connection(TokioIo::new(stream), service)
        );
        // Only a sender that doesn't read its answer takes longer from one request to the next.
        let cycle_max = 3 * limits.request_timeout + limits.commit_timeout;
        let mut is_closing = false;
        loop {
            tokio::select! {
                served = connection.as_mut() => return served.map_err(io::Error::other),
                notified = timeout(cycle_max, requested.notified()) => notified?,
                () = self.stopped(), if !is_closing => {
                    is_closing = true;
                    connection.as_mut().graceful_shutdown();
                }
            }
        }
    }
}
