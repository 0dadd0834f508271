//! The task of a connection, which writes requests and reads responses.

use std::io;
use std::sync::Arc;

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;

use super::encoding::correlation_id;
use super::progress::Counted;
use super::{Outgoing, Shared};
use crate::node::NodeSocket;
use klamm_protocol::{ANSWER_BYTES_MAX, Encoding, Pieces, split_frame};
use klamm_transport::{Stream, explain};

/// How many requests are written at once.
const REQUESTS_AT_ONCE_MAX: usize = 64;
/// The buffer space for each read.
const READ_BYTES_MIN: usize = 64 * 1024;
/// A large response gets its buffer space at once, up to this size.
const READ_BYTES_MAX: usize = 16 * 1024 * 1024;

/// What a connection runs on.
pub(super) enum Socket {
    Dialed(Stream),
    OfNode(Box<dyn NodeSocket>),
}

/// Reads and writes until either ends or the connection fails.
pub(super) async fn run(
    socket: Socket,
    encoding: Encoding,
    requests: mpsc::UnboundedReceiver<Outgoing>,
    shared: Arc<Shared>,
    address: String,
) {
    let ended = match socket {
        Socket::Dialed(Stream::Plain(mut socket)) => {
            transfer(socket.split(), encoding, requests, &shared).await
        }
        Socket::Dialed(Stream::Tls(stream)) => {
            transfer(tokio::io::split(stream), encoding, requests, &shared).await
        }
        Socket::OfNode(socket) => {
            transfer(tokio::io::split(socket), encoding, requests, &shared).await
        }
    };
    let reason = match ended {
        Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => explain(&error),
        _ => "it was closed".to_string(),
    };
    log::debug!("connection to {address} ended: {reason}");
    shared.fail(&address, &reason);
}

async fn transfer(
    (reading, writing): (impl AsyncRead + Unpin, impl AsyncWrite + Unpin),
    encoding: Encoding,
    requests: mpsc::UnboundedReceiver<Outgoing>,
    shared: &Shared,
) -> io::Result<()> {
    tokio::select! {
        read = read_responses(reading, encoding, shared) => read,
        written = write_requests(Counted(writing, &shared.writes), requests) => written,
        overdue = shared.overdue() => Err(overdue),
        () = shared.failed.notified() => Ok(()),
    }
}

async fn write_requests(
    mut stream: impl AsyncWrite + Unpin,
    mut requests: mpsc::UnboundedReceiver<Outgoing>,
) -> io::Result<()> {
    let mut taken = Vec::new();
    let mut pieces = Pieces::default();
    while requests.recv_many(&mut taken, REQUESTS_AT_ONCE_MAX).await > 0 {
        for request in taken.drain(..) {
            pieces.push(request.segments);
            // If it waited for later requests, it could time out although it was sent, and be sent again.
            if let Some(written) = request.written {
                pieces.write_all(&mut stream).await?;
                stream.flush().await?;
                let _ = written.send(());
            }
        }
        pieces.write_all(&mut stream).await?;
        stream.flush().await?;
    }
    Ok(())
}

async fn read_responses(
    mut stream: impl AsyncRead + Unpin,
    encoding: Encoding,
    shared: &Shared,
) -> io::Result<()> {
    let invalid = |error: String| io::Error::new(io::ErrorKind::InvalidData, error);
    let mut buffer = BytesMut::new();
    loop {
        while let Some(frame) = split_frame(&mut buffer, ANSWER_BYTES_MAX)
            .map_err(|error| invalid(error.to_string()))?
        {
            let id = correlation_id(encoding, &frame).map_err(invalid)?;
            let call = shared.pending().calls.remove(&id);
            let call = call.ok_or_else(|| {
                invalid(format!("response {id} doesn't match any pending request"))
            })?;
            let _ = call.reply.send(Ok(frame));
        }
        let missing = match buffer.first_chunk() {
            Some(length) => 4 + u32::from_be_bytes(*length) as usize - buffer.len(),
            None => READ_BYTES_MIN,
        };
        // Asking for the minimum near the end of a large response would copy all of it.
        if buffer.capacity() - buffer.len() < missing {
            buffer.reserve(missing.clamp(READ_BYTES_MIN, READ_BYTES_MAX));
        }
        if stream.read_buf(&mut buffer).await? == 0 {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;
    use tokio::sync::oneshot;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn a_request_counts_as_written_although_the_next_one_does_not_fit() {
        let (stream, _broker) = tokio::io::duplex(150);
        let (outgoing, requests) = mpsc::unbounded_channel();
        let [first, mut second] = [(); 2].map(|()| {
            let (written, is_written) = oneshot::channel();
            let request = Outgoing {
                segments: Bytes::from(vec![0; 100]).into(),
                written: Some(written),
            };
            outgoing.send(request).unwrap();
            is_written
        });
        tokio::spawn(write_requests(stream, requests));
        assert_eq!(timeout(Duration::from_secs(60), first).await, Ok(Ok(())));
        assert!(second.try_recv().is_err());
    }
}
