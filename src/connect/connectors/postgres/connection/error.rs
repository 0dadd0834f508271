//! [`SqlError`], and which errors are worth another attempt.

use std::fmt::{self, Display};

use bytes::Bytes;
use klamm_connect::Error;

const CONNECTION_FAILURE: &str = "08006";
const PROTOCOL_VIOLATION: &str = "08P01";
const INVALID_PARAMETER_VALUE: &str = "22023";

/// The classes and states of conditions that pass by themselves.
const RETRIABLE: &[&str] = &[
    "08",    // the connection has failed
    "25006", // a standby that hasn't been promoted yet
    "25P03", // idle in a transaction for too long
    "25P04", // a transaction has taken too long
    "40",    // a deadlock or a serialization failure
    "53",    // out of memory, disk space or connections
    "55006", // the object is in use
    "55P03", // a lock isn't available
    "57",    // cancelled, or the server is stopping or starting
    "58",    // an I/O error on the server
    "72",    // a snapshot is too old
];
/// These pass too if they end the session: a database that accepts no connections for now, and the internal error with
/// which proxies report that they can't reach it.
const OUTAGES: &[&str] = &["55000", "XX000"];

const MALFORMED: &str = "the server has sent";
/// Poolers have one state for all their errors, so only the text shows the few that another attempt won't cure.
const LASTING: &[&str] = &[
    MALFORMED,
    "authentication failed",
    "login rejected",
    "no such database",
    "no such user",
    "SSL required",
    "unsupported startup parameter",
];

/// Why a request has failed. As an [`Error`] it is retriable or fatal, depending on its state.
#[derive(Clone, Debug)]
pub struct SqlError {
    /// The SQLSTATE, such as `23505`.
    pub state: String,
    /// The server's message with its detail and hint.
    pub message: String,
    /// How many statements of the request had completed.
    pub completed: usize,
}

impl SqlError {
    fn new(state: &str, message: impl Display) -> SqlError {
        SqlError {
            state: state.into(),
            message: message.to_string(),
            completed: 0,
        }
    }

    pub(super) fn disconnected(message: impl Display) -> SqlError {
        SqlError::new(CONNECTION_FAILURE, message)
    }

    /// The server has sent something that its protocol doesn't allow.
    pub fn malformed(what: impl Display) -> SqlError {
        SqlError::new(PROTOCOL_VIOLATION, format_args!("{MALFORMED} {what}"))
    }

    pub(super) fn unsendable(cause: impl Display) -> SqlError {
        SqlError::new(
            INVALID_PARAMETER_VALUE,
            format_args!("the request can't be sent: {cause}"),
        )
    }

    /// Reads an ErrorResponse. Before the login its text may be in any encoding.
    pub(super) fn parse(body: Bytes) -> SqlError {
        let field = |code: u8| {
            let mut fields = body.split(|&byte| byte == 0);
            fields
                .find_map(|field| field.strip_prefix(&[code]))
                .map(String::from_utf8_lossy)
        };
        let parts: Vec<_> = b"MDH".iter().copied().filter_map(field).collect();
        let state = field(b'C').unwrap_or(CONNECTION_FAILURE.into());
        let error = SqlError::new(&state, parts.join("; "));
        let ends_session = field(b'V').or(field(b'S')).is_some_and(|it| it != "ERROR");
        match ends_session && OUTAGES.contains(&&*state) && !error.is_lasting() {
            true => SqlError::disconnected(format_args!(
                "the server has ended the session with {state}: {}",
                error.message
            )),
            false => error,
        }
    }

    fn is_lasting(&self) -> bool {
        LASTING.iter().any(|it| self.message.contains(it))
    }

    /// The message without its detail and hint.
    pub fn summary(&self) -> &str {
        self.message.split("; ").next().unwrap_or_default()
    }

    /// Whether the same request may succeed later.
    pub fn is_retriable(&self) -> bool {
        match &*self.state {
            PROTOCOL_VIOLATION => !self.is_lasting(),
            state => RETRIABLE.iter().any(|it| state.starts_with(it)),
        }
    }

    /// Whether a value is invalid or violates a constraint.
    pub fn is_data(&self) -> bool {
        self.state.starts_with("22") || self.state.starts_with("23")
    }
}

impl Display for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PostgreSQL: {} (SQLSTATE {})", self.message, self.state)
    }
}

impl From<SqlError> for Error {
    fn from(error: SqlError) -> Error {
        match error.is_retriable() {
            true => Error::retriable(error),
            false => Error::fatal(error),
        }
    }
}
