//! Reads from a socket without waiting.

use std::io;

use bytes::BytesMut;
use tokio::io::Interest;
use tokio::net::TcpStream;

/// Reads into the buffer's free capacity. Fails with `WouldBlock` if there is nothing to read.
///
/// A read that doesn't fill the buffer has emptied the socket, which then doesn't count as readable any more. With
/// [`TcpStream::try_read_buf`] alone, each message would be followed by a system call that finds nothing.
pub fn try_receive(socket: &TcpStream, buffer: &mut BytesMut) -> io::Result<usize> {
    let room = buffer.capacity() - buffer.len();
    let mut short_read = None;
    let read = socket.try_io(Interest::READABLE, || {
        match socket.try_read_buf(buffer)? {
            read if read == 0 || read >= room => Ok(read),
            read => {
                short_read = Some(read);
                Err(io::ErrorKind::WouldBlock.into())
            }
        }
    });
    short_read.map_or(read, Ok)
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    use super::*;

    async fn receive(socket: &TcpStream, room: usize) -> BytesMut {
        let mut buffer = BytesMut::with_capacity(room);
        socket.readable().await.unwrap();
        try_receive(socket, &mut buffer).unwrap();
        buffer
    }

    #[tokio::test]
    async fn a_socket_stays_readable_after_a_full_read_and_at_its_end_only() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut sender = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let (socket, _) = listener.accept().await.unwrap();
        sender.write_all(b"first").await.unwrap();
        assert_eq!(receive(&socket, 3).await, "fir");
        assert_eq!(receive(&socket, 3).await, "st");
        assert!(socket.readable().now_or_never().is_none());

        sender.write_all(b"last").await.unwrap();
        drop(sender);
        assert_eq!(receive(&socket, 100).await, "last");
        assert_eq!(receive(&socket, 100).await, "");
    }
}
