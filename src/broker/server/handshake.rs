//! The TLS handshakes of a listener. They have a thread of their own, so that a flood of them delays no request.

use std::io;
use std::sync::Arc;

use actix::ArbiterHandle;
use bytes::BytesMut;
use thiserror::Error;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::listener::{Accepted, ListenerState};
use super::reader::UNAUTHENTICATED_FRAME_BYTES_MAX;
use super::socket::TcpSocket;
use klamm_model::{ErrorCode, Refusal};
use klamm_protocol::{Encoding, split_frame};
use klamm_security::authentication::TlsSession;
use klamm_transport::{ServerTls, Stream, begins_with_tls, explain};

/// A listener's TLS.
#[derive(Clone)]
pub struct ListenerTls {
    /// The certificate.
    pub server: Arc<ServerTls>,
    /// Whether plaintext is refused.
    pub is_required: bool,
    /// The thread for handshakes.
    pub thread: ArbiterHandle,
}

#[derive(Debug, Error)]
enum Failure {
    /// Such as a check whether the port is open.
    #[error("the client sent nothing")]
    Silent,
    #[error("the TLS handshake took longer than greeting_timeout_ms")]
    Slow,
    #[error("the TLS handshake failed: {}", explain(.0))]
    Handshake(io::Error),
    #[error(
        "the client sent plaintext, but listener {0} requires TLS (security.protocol=SSL or SASL_SSL; klamm --tls-ca)"
    )]
    Plaintext(&'static str),
}

impl ListenerTls {
    /// Starts the connection after its handshake. Until then it counts as silent, and makes room for others if needed.
    pub(super) fn accept(&self, mut accepted: Accepted) {
        let tls = self.clone();
        self.thread.spawn(async move {
            let (state, peer) = (accepted.listener.clone(), accepted.peer);
            let opened = tokio::select! {
                opened = tls.open(accepted.socket.tcp, &state) => opened,
                _ = &mut accepted.silent.1 => return,
                () = accepted.context.stopping.cancelled() => return,
            };
            match opened {
                Ok((socket, tls)) => Accepted {
                    socket,
                    tls,
                    ..accepted
                }
                .start(),
                Err(Failure::Silent) => log::debug!("{peer}: {}", Failure::Silent),
                Err(failure) => state.warnings.closed(peer, failure),
            }
        });
    }

    async fn open(
        &self,
        socket: std::net::TcpStream,
        listener: &ListenerState,
    ) -> Result<(TcpSocket, Option<TlsSession>), Failure> {
        let socket = TcpStream::from_std(socket).map_err(Failure::Handshake)?;
        let limits = &listener.limits;
        let silence_max = match self.is_required {
            true => limits.greeting_timeout,
            false => limits.idle_timeout,
        };
        let Ok(Ok(is_tls)) = timeout(silence_max, begins_with_tls(&socket)).await else {
            return Err(Failure::Silent);
        };
        let stream = match (is_tls, self.is_required) {
            (true, _) => {
                let handshake = Box::pin(
                    self.server
                        .accept_asking(socket, listener.settings.authentication.certificate),
                );
                let stream = timeout(limits.greeting_timeout, handshake).await;
                stream
                    .map_err(|_| Failure::Slow)?
                    .map_err(Failure::Handshake)?
            }
            (false, false) => Stream::Plain(socket),
            (false, true) => {
                let failure = Failure::Plaintext(listener.settings.name);
                let refused =
                    refuse_plaintext(socket, listener.settings.encoding, failure.to_string());
                let _ = timeout(limits.greeting_timeout, refused).await;
                return Err(failure);
            }
        };
        let session = stream.channel_binding().map(|binding| TlsSession {
            binding,
            subject: stream.peer_subject(),
        });
        let (tcp, tls) = stream.into_parts();
        let tcp = tcp.into_std().map_err(Failure::Handshake)?;
        Ok((
            TcpSocket {
                tcp,
                tls: tls.map(Box::new),
            },
            session,
        ))
    }
}

/// Refuses the first request in plaintext, if the encoding can. A TLS alert would look like a frame of 350 MiB.
async fn refuse_plaintext(mut socket: TcpStream, encoding: Encoding, reason: String) -> Option<()> {
    let mut received = BytesMut::new();
    let frame = loop {
        if let Some(frame) = split_frame(&mut received, UNAUTHENTICATED_FRAME_BYTES_MAX).ok()? {
            break frame;
        }
        socket
            .read_buf(&mut received)
            .await
            .ok()
            .filter(|read| *read > 0)?;
    };
    let answer = encoding.refuse(&frame, &Refusal::new(ErrorCode::InvalidRequest, reason))?;
    socket.write_all(&answer.to_bytes()).await.ok()
}
