//! Where a connection's actor leaves its responses.

use std::cell::Cell;
use std::io::IoSlice;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use tokio::sync::Semaphore;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::{Outgoing, SMALL_BUFFER_BYTES};
use crate::socket::SocketWriter;

/// The writer's socket, which the outbox uses too.
pub struct SharedSocket {
    pub(super) socket: SocketWriter,
    has_responded: Cell<bool>,
}

impl SharedSocket {
    pub fn new(socket: SocketWriter) -> Rc<SharedSocket> {
        let has_responded = Cell::new(false);
        Rc::new(SharedSocket {
            socket,
            has_responded,
        })
    }

    /// `None` if there never was a response.
    pub(super) fn into_used(self: Rc<Self>) -> Option<SocketWriter> {
        let shared = Rc::into_inner(self)?;
        shared.has_responded.get().then_some(shared.socket)
    }
}

/// Queues responses for the writer. The shares of requests and responses limit the queue, so the channel doesn't have to.
pub struct Outbox {
    queue: UnboundedSender<Outgoing>,
    socket: Weak<SharedSocket>,
    in_flight: Arc<Semaphore>,
    in_flight_bytes_max: usize,
}

impl Outbox {
    /// Also returns the writer's end of the queue. Nothing may be in flight yet.
    pub fn new(
        socket: &Rc<SharedSocket>,
        in_flight: Arc<Semaphore>,
    ) -> (Outbox, UnboundedReceiver<Outgoing>) {
        let (queue, responses) = unbounded_channel();
        let outbox = Outbox {
            queue,
            socket: Rc::downgrade(socket),
            in_flight_bytes_max: in_flight.available_permits(),
            in_flight,
        };
        (outbox, responses)
    }

    /// Drops the response if the client has disconnected. The reader notices that too, and ends the actor.
    pub fn send(&self, mut response: Outgoing) {
        let Some(shared) = self.socket.upgrade() else {
            return;
        };
        shared.has_responded.set(true);
        // TLS may keep bytes that only the writer would flush.
        if let (SocketWriter::Plain(_), [bytes]) = (&shared.socket, response.segments.pieces())
            && bytes.len() <= SMALL_BUFFER_BYTES
            && response.hold.placeholders.is_empty()
            && self.is_alone(&response)
            && let Ok(written) = shared.socket.try_write(&[IoSlice::new(bytes)])
        {
            if written == bytes.len() {
                return self.in_flight.add_permits(response.charge as usize);
            }
            response.segments = bytes.slice(written..).into();
        }
        let _ = self.queue.send(response);
    }

    /// Whether no other request is in flight. Then the writer is idle, and would have nothing to add to this response.
    fn is_alone(&self, response: &Outgoing) -> bool {
        self.in_flight.available_permits() + response.charge as usize == self.in_flight_bytes_max
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::Read;

    use bytes::Bytes;

    use super::*;
    use crate::socket::tests::connect;

    const CHARGE: u32 = 10;

    fn response_to_a_request(in_flight: &Semaphore, bytes: Vec<u8>) -> Outgoing {
        in_flight.try_acquire_many(CHARGE).unwrap().forget();
        Outgoing {
            segments: Bytes::from(bytes).into(),
            charge: CHARGE,
            hold: Default::default(),
        }
    }

    #[actix_rt::test]
    async fn responses_bypass_the_writer_until_the_socket_is_full_and_then_none_overtakes() {
        let (mut client, _reader, socket) = connect();
        socket.writable().await.unwrap();
        let (shared, in_flight) = (SharedSocket::new(socket), Arc::new(Semaphore::new(100)));
        let (outbox, mut queue) = Outbox::new(&shared, in_flight.clone());
        let mut sent = Vec::new();
        while queue.is_empty() {
            let bytes = Vec::from_iter((0..50_021).map(|number| (number % 251) as u8));
            sent.extend_from_slice(&bytes);
            outbox.send(response_to_a_request(&in_flight, bytes));
        }
        let rest = queue.try_recv().unwrap().segments.to_bytes();
        let mut received = vec![0; sent.len() - rest.len()];
        client.read_exact(&mut received).unwrap();
        assert!(!received.is_empty() && [&received[..], &rest].concat() == sent);

        // The socket has room again, but the writer hasn't sent that rest.
        shared.socket.writable().await.unwrap();
        outbox.send(response_to_a_request(&in_flight, b"next".into()));
        assert_eq!(queue.try_recv().unwrap().segments.to_bytes(), "next");
        drop(shared.into_used().unwrap());
        assert_eq!(client.read(&mut [0]).unwrap(), 0);
    }
}
