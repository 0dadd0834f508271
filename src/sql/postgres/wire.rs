//! The two directions of a connection, with the messages of the crate `pgwire`.
//!
//! That crate's own server isn't used, since it holds a prepared statement's whole result in memory.

use anyhow::{Result, ensure};
use bytes::{Buf, BytesMut};
use klamm_transport::Stream;
use pgwire::messages::response::{ErrorResponse, NoticeResponse};
use pgwire::messages::{DecodeContext, Message, PgWireFrontendMessage, ProtocolVersion};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};

use super::errors::{self, Code};
use super::limits::MESSAGE_BYTES_MAX;

const BUFFER_BYTES: usize = 64 << 10;

pub struct Reader {
    stream: ReadHalf<Stream>,
    buffer: BytesMut,
    pub context: DecodeContext,
}

pub struct Writer {
    stream: WriteHalf<Stream>,
    buffer: BytesMut,
}

/// `received` is what has already been read of the first message.
pub fn split(stream: Stream, received: &[u8]) -> (Reader, Writer) {
    let (reading, writing) = tokio::io::split(stream);
    let mut context = DecodeContext::new(ProtocolVersion::PROTOCOL3_0);
    (
        context.awaiting_frontend_ssl,
        context.authentication_in_progress,
    ) = (false, true);
    (
        Reader {
            stream: reading,
            buffer: received.into(),
            context,
        },
        Writer {
            stream: writing,
            buffer: BytesMut::new(),
        },
    )
}

impl Reader {
    /// `None` if the client has left.
    pub async fn next(&mut self) -> Result<Option<PgWireFrontendMessage>> {
        loop {
            if let Some(mut length) = self
                .buffer
                .get(1..5)
                .filter(|_| !self.context.awaiting_frontend_startup)
            {
                ensure!(
                    length.get_u32() as usize <= MESSAGE_BYTES_MAX,
                    Code::LimitExceeded.with(format!(
                        "a statement or its parameters may take {} MiB",
                        MESSAGE_BYTES_MAX >> 20
                    ))
                );
            }
            let decoded = PgWireFrontendMessage::decode(&mut self.buffer, &self.context);
            let message = decoded.map_err(|it| Code::ProtocolViolation.with(it))?;
            if message.is_some() || !self.read_more().await {
                return Ok(message);
            }
        }
    }

    /// Returns when the client has left, unless it has sent a lot before that.
    pub async fn closed(&mut self) {
        while self.buffer.len() < BUFFER_BYTES {
            if !self.read_more().await {
                return;
            }
        }
        std::future::pending().await
    }

    async fn read_more(&mut self) -> bool {
        self.buffer.reserve(BUFFER_BYTES / 8);
        matches!(self.stream.read_buf(&mut self.buffer).await, Ok(1..))
    }
}

impl Writer {
    /// It is sent with the next flush.
    pub fn add(&mut self, message: impl Message) -> Result<()> {
        let start = self.buffer.len();
        Ok(message
            .encode(&mut self.buffer)
            .inspect_err(|_| self.buffer.truncate(start))?)
    }

    /// Adds a message of this type, whose body the function appends to the buffer.
    pub fn add_with(
        &mut self,
        tag: u8,
        write: impl FnOnce(&mut BytesMut) -> Result<()>,
    ) -> Result<()> {
        let start = self.buffer.len();
        self.buffer.extend_from_slice(&[tag, 0, 0, 0, 0]);
        let length = write(&mut self.buffer)
            .and_then(|()| Ok(i32::try_from(self.buffer.len() - start - 1)?));
        let length = length.inspect_err(|_| self.buffer.truncate(start))?;
        self.buffer[start + 1..start + 5].copy_from_slice(&length.to_be_bytes());
        Ok(())
    }

    pub fn add_notice(&mut self, text: &str) -> Result<()> {
        self.add(NoticeResponse::new(errors::fields(
            "NOTICE",
            Code::Success,
            text,
        )))
    }

    pub fn add_error(&mut self, error: anyhow::Error) -> Result<()> {
        let failure = errors::classify(error);
        self.add(ErrorResponse::new(errors::fields(
            "ERROR",
            failure.code,
            &failure.message,
        )))
    }

    /// Tells the client, if it is still there, why the connection ends.
    pub async fn close(mut self, error: anyhow::Error) -> anyhow::Error {
        let failure = errors::classify(error);
        _ = self.add(ErrorResponse::new(errors::fields(
            "FATAL",
            failure.code,
            &failure.message,
        )));
        _ = self.flush().await;
        _ = self.stream.shutdown().await;
        failure.into()
    }

    pub fn is_full(&self) -> bool {
        self.buffer.len() >= BUFFER_BYTES
    }

    pub async fn flush_if_full(&mut self) -> Result<()> {
        if self.is_full() {
            self.flush().await?;
        }
        Ok(())
    }

    /// If it is cancelled, the next call sends the rest.
    pub async fn flush(&mut self) -> Result<()> {
        self.stream.write_all_buf(&mut self.buffer).await?;
        Ok(self.stream.flush().await?)
    }
}
