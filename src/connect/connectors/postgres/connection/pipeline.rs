//! [`Pipeline`]: statements with parameters that are sent together.

use bytes::BytesMut;
use postgres_protocol::IsNull;
use postgres_protocol::message::frontend::{self, BindError};

use super::SqlError;

/// Statements for [`Connection::run`](super::Connection::run). A call that fails adds nothing.
#[derive(Default)]
pub struct Pipeline {
    messages: BytesMut,
}

impl Pipeline {
    /// Prepares a statement for the rest of the session, in place of any other of this name. The server infers the types of
    /// its parameters. The statement with the empty name lasts only until the next query.
    pub fn prepare(&mut self, name: &str, sql: &str) -> Result<(), SqlError> {
        self.add(|messages| {
            frontend::close(b'S', name, messages).map_err(SqlError::unsendable)?;
            frontend::parse(name, sql, [], messages).map_err(SqlError::unsendable)
        })
    }

    /// Runs a prepared statement with at most 65,535 parameters. `None` is NULL.
    pub fn execute(
        &mut self,
        name: &str,
        parameters: impl IntoIterator<Item = Option<impl AsRef<[u8]>>>,
    ) -> Result<(), SqlError> {
        self.add(|messages| {
            let write = |parameter: Option<_>, out: &mut BytesMut| {
                let Some(text) = parameter else {
                    return Ok(IsNull::Yes);
                };
                out.extend_from_slice(AsRef::as_ref(&text));
                Ok(IsNull::No)
            };
            frontend::bind("", name, [], parameters, write, [], messages).map_err(|error| {
                match error {
                    BindError::Conversion(cause) => SqlError::unsendable(cause),
                    BindError::Serialization(cause) => SqlError::unsendable(cause),
                }
            })?;
            frontend::execute("", 0, messages).map_err(SqlError::unsendable)
        })
    }

    fn add(
        &mut self,
        write: impl FnOnce(&mut BytesMut) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        let length = self.messages.len();
        write(&mut self.messages).inspect_err(|_| self.messages.truncate(length))
    }

    pub(super) fn finish(mut self) -> BytesMut {
        frontend::sync(&mut self.messages);
        self.messages
    }
}
