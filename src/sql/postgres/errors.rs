//! Gives errors the codes by which drivers tell them apart.

use std::error::Error;
use std::panic::AssertUnwindSafe;

use datafusion::arrow::error::ArrowError;
use datafusion::error::DataFusionError;
use datafusion::sql::sqlparser::parser::ParserError;
use datafusion::sql::sqlparser::tokenizer::TokenizerError;
use futures_util::FutureExt;
use klamm_client::ClientError;
use klamm_command::output::escape;
use klamm_model::ErrorCode;
use klamm_sql_output::explain;
use klamm_sql_tables::{Changed, Denied, UnknownTopic};

/// libpq takes a much longer message for another protocol.
const MESSAGE_CHARS_MAX: usize = 5000;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Code {
    Success,
    ProtocolViolation,
    NotSupported,
    ColumnsChanged,
    InvalidData,
    DivisionByZero,
    InTransaction,
    NoTransaction,
    ReadOnly,
    UnknownStatement,
    LoginRefused,
    WrongPassword,
    UnknownPortal,
    UnknownSavepoint,
    Changed,
    InvalidStatement,
    NotAuthorized,
    Syntax,
    UnknownColumn,
    UnknownObject,
    UnknownTable,
    DuplicateCursor,
    OutOfMemory,
    TooManyConnections,
    LimitExceeded,
    Cancelled,
    ClusterFailure,
    Internal,
}

#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    pub code: Code,
    pub message: String,
}

impl Code {
    pub fn with(self, message: impl ToString) -> Failure {
        Failure {
            code: self,
            message: message.to_string(),
        }
    }

    fn sqlstate(self) -> &'static str {
        match self {
            Code::Success => "00000",
            Code::ProtocolViolation => "08P01",
            Code::NotSupported | Code::ColumnsChanged => "0A000",
            Code::InvalidData => "22000",
            Code::DivisionByZero => "22012",
            Code::InTransaction => "25001",
            Code::NoTransaction => "25P01",
            Code::ReadOnly => "25006",
            Code::UnknownStatement => "26000",
            Code::LoginRefused => "28000",
            Code::WrongPassword => "28P01",
            Code::UnknownPortal => "34000",
            Code::UnknownSavepoint => "3B001",
            Code::Changed => "40001",
            Code::InvalidStatement => "42000",
            Code::NotAuthorized => "42501",
            Code::Syntax => "42601",
            Code::UnknownColumn => "42703",
            Code::UnknownObject => "42704",
            Code::UnknownTable => "42P01",
            Code::DuplicateCursor => "42P03",
            Code::OutOfMemory => "53200",
            Code::TooManyConnections => "53300",
            Code::LimitExceeded => "54000",
            Code::Cancelled => "57014",
            Code::ClusterFailure => "58000",
            Code::Internal => "XX000",
        }
    }

    pub fn of(error: &anyhow::Error) -> Code {
        error
            .chain()
            .find_map(Code::of_cause)
            .unwrap_or(Code::InvalidStatement)
    }

    fn of_cause(cause: &(dyn Error + 'static)) -> Option<Code> {
        if let Some(Failure { code, .. }) = cause.downcast_ref() {
            return Some(*code);
        }
        if let Some(error) = cause.downcast_ref::<ClientError>() {
            return Some(match error.code() {
                Some(ErrorCode::TopicAuthorizationFailed) => Code::NotAuthorized,
                Some(ErrorCode::SaslAuthenticationFailed) => Code::WrongPassword,
                _ => Code::ClusterFailure,
            });
        }
        if cause.is::<ParserError>() || cause.is::<TokenizerError>() {
            return Some(Code::Syntax);
        }
        if cause.is::<Changed>() {
            return Some(Code::Changed);
        }
        if cause.is::<Denied>() {
            return Some(Code::NotAuthorized);
        }
        if cause.is::<UnknownTopic>() {
            return Some(Code::UnknownTable);
        }
        Some(match cause.downcast_ref::<DataFusionError>()?.find_root() {
            DataFusionError::ArrowError(it, _) if matches!(**it, ArrowError::DivideByZero) => {
                Code::DivisionByZero
            }
            DataFusionError::ArrowError(..)
            | DataFusionError::Execution(_)
            | DataFusionError::External(_) => Code::InvalidData,
            DataFusionError::NotImplemented(_) => Code::NotSupported,
            DataFusionError::ResourcesExhausted(_) => Code::OutOfMemory,
            DataFusionError::SchemaError(..) => Code::UnknownColumn,
            _ => return None,
        })
    }
}

/// Makes a panic, such as DataFusion's on some extreme values, fail the statement instead of ending the connection.
pub async fn catch_panic<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    let message = "internal error: this is a bug in Klamm, and the worker's log has the details";
    let outcome = AssertUnwindSafe(work).catch_unwind().await;
    outcome.map_err(|_| Code::Internal.with(message))?
}

pub fn classify(error: anyhow::Error) -> Failure {
    Code::of(&error).with(explain(error))
}

/// Those of an error or a notice.
pub fn fields(severity: &str, code: Code, message: &str) -> Vec<(u8, String)> {
    // It may quote a record, and psql prints it as it is.
    let message = escape::line(message)
        .chars()
        .take(MESSAGE_CHARS_MAX)
        .collect();
    let mut fields = vec![
        (b'S', severity.into()),
        (b'V', severity.into()),
        (b'C', code.sqlstate().into()),
        (b'M', message),
    ];
    // By this routine's name, drivers know that they must prepare the statement again.
    fields.extend((code == Code::ColumnsChanged).then(|| (b'R', "RevalidateCachedQuery".into())));
    fields
}
