//! A queue of frames that is written with few system calls and without copying.

use std::collections::VecDeque;
use std::io::{self, IoSlice};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncWrite, AsyncWriteExt};

use super::Segments;

/// Maximum number of buffers in one system call (Linux's limit, `UIO_MAXIOV`, is 1024).
const PIECES_PER_WRITE_MAX: usize = 256;

/// The buffers to be written, in order.
#[derive(Debug, Default)]
pub struct Pieces(VecDeque<Bytes>);

impl Pieces {
    /// Appends a frame.
    pub fn push(&mut self, frame: Segments) {
        self.0.extend(frame);
    }

    /// Appends bytes, which may be part of a frame.
    pub(super) fn push_bytes(&mut self, bytes: Bytes) {
        if !bytes.is_empty() {
            self.0.push_back(bytes);
        }
    }

    /// Moves everything to the end of `bytes`, for tests and tools.
    pub fn take_into(&mut self, bytes: &mut Vec<u8>) {
        for piece in self.0.drain(..) {
            bytes.extend_from_slice(&piece);
        }
    }

    #[cfg(test)]
    pub(super) fn bytes(&self) -> Vec<Bytes> {
        self.0.iter().cloned().collect()
    }

    /// Writes everything. After an error, the unwritten bytes remain.
    pub async fn write_all<W: AsyncWrite + Unpin>(&mut self, socket: &mut W) -> io::Result<()> {
        while !self.0.is_empty() {
            let (slices, filled) = self.slices();
            let written = socket.write_vectored(&slices[..filled]).await?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            self.advance(written);
        }
        Ok(())
    }

    /// Whether everything is written.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Writes as much as `writer` takes in one call.
    pub fn write_some(&mut self, writer: &mut impl io::Write) -> io::Result<()> {
        let (slices, filled) = self.slices();
        let written = writer.write_vectored(&slices[..filled])?;
        self.advance(written);
        Ok(())
    }

    /// The first buffers, and their number.
    fn slices(&self) -> ([IoSlice<'_>; PIECES_PER_WRITE_MAX], usize) {
        let mut slices = [IoSlice::new(&[]); PIECES_PER_WRITE_MAX];
        for (slice, piece) in slices.iter_mut().zip(&self.0) {
            *slice = IoSlice::new(piece);
        }
        (slices, self.0.len().min(PIECES_PER_WRITE_MAX))
    }

    fn advance(&mut self, mut written: usize) {
        while let Some(piece) = self.0.front_mut() {
            if written < piece.len() {
                piece.advance(written);
                return;
            }
            written -= piece.len();
            self.0.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::task::{Context, Poll};

    use super::*;

    /// A socket that accepts at most `width` bytes in each call.
    struct Narrow {
        width: usize,
        taken: Vec<u8>,
        calls: usize,
    }

    impl AsyncWrite for Narrow {
        fn poll_write(
            self: Pin<&mut Self>,
            context: &mut Context<'_>,
            bytes: &[u8],
        ) -> Poll<io::Result<usize>> {
            self.poll_write_vectored(context, &[IoSlice::new(bytes)])
        }

        fn poll_write_vectored(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
            slices: &[IoSlice<'_>],
        ) -> Poll<io::Result<usize>> {
            let all = slices.iter().flat_map(|slice| slice.iter());
            let taken: Vec<u8> = all.take(self.width).copied().collect();
            self.taken.extend(&taken);
            self.calls += 1;
            Poll::Ready(Ok(taken.len()))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    /// 600 pieces of 0 to 6 bytes, and the same bytes in one buffer.
    fn pieces() -> (Pieces, Vec<u8>) {
        let pieces = (0..600u32).map(|n| Bytes::from(vec![n as u8; n as usize % 7]));
        let pieces: VecDeque<Bytes> = pieces.collect();
        let together = pieces.iter().flatten().copied().collect();
        (Pieces(pieces), together)
    }

    #[tokio::test]
    async fn partial_writes_are_continued() {
        for width in [1, 2, 5, 6, 7, 100, usize::MAX] {
            let (mut pieces, together) = pieces();
            let mut socket = Narrow {
                width,
                taken: Vec::new(),
                calls: 0,
            };
            pieces.write_all(&mut socket).await.unwrap();
            assert_eq!(socket.taken, together, "{width} at once");
            assert!(pieces.0.is_empty());
            assert!(width < usize::MAX || socket.calls == 3, "{}", socket.calls);
        }
    }

    #[tokio::test]
    async fn a_socket_that_accepts_no_bytes_is_an_error() {
        let (mut pieces, _) = pieces();
        let mut socket = Narrow {
            width: 0,
            taken: Vec::new(),
            calls: 0,
        };
        let error = pieces.write_all(&mut socket).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::WriteZero);
    }
}
