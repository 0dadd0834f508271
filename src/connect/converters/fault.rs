//! [`Fault`]: why a value can't be converted, and where it is in the record.

use std::fmt::{self, Display};

use klamm_connect::{Error, Schema, Value};
use klamm_schema::SchemaError;
pub use klamm_value::json::DEPTH_MAX;
use klamm_value::json::Problem;

/// The most characters of a name, and the most steps of a path, that a message has.
const QUOTE_MAX: usize = 100;
const STEPS_MAX: usize = 20;

/// The result of a conversion.
pub type Converted<T> = Result<T, Fault>;

/// Collects its path while the recursion unwinds, so that a path costs nothing until there is an error. Its message
/// never quotes a value, which might be confidential.
#[derive(Debug)]
pub struct Fault(Box<Details>);

#[derive(Debug)]
struct Details {
    message: String,
    /// The innermost step first.
    steps: Vec<String>,
}

impl Fault {
    /// One without a path yet.
    #[cold]
    pub fn new(message: impl Display) -> Fault {
        let (message, steps) = (message.to_string(), Vec::new());
        Fault(Box::new(Details { message, steps }))
    }

    /// `found` is a phrase such as "a string".
    #[cold]
    pub(crate) fn expected(schema: &Schema, found: &str) -> Fault {
        let kind = schema.kind().name();
        Fault::new(format!("the schema says {kind}, but the value is {found}"))
    }

    #[cold]
    pub(crate) fn mismatch(schema: &Schema, value: &Value) -> Fault {
        match value {
            Value::Null => Fault::new("a required value is null or missing"),
            Value::Struct(_) if !schema.fields().is_empty() => {
                Fault::new("the struct has other fields than its schema")
            }
            _ => Fault::expected(schema, value.description()),
        }
    }

    pub(crate) fn too_deep() -> Fault {
        Fault::new(Problem::TooDeep)
    }

    /// Puts a field before its path.
    #[cold]
    pub fn in_field(mut self, name: &str) -> Fault {
        self.0.steps.push(format!(".{}", shorten(name)));
        self
    }

    /// Puts an array's item before its path.
    #[cold]
    pub fn in_item(mut self, index: usize) -> Fault {
        self.0.steps.push(format!("[{index}]"));
        self
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Fault {
        Fault::new(error)
    }
}

impl From<Box<Problem>> for Fault {
    fn from(problem: Box<Problem>) -> Fault {
        Fault::new(problem)
    }
}

impl From<SchemaError> for Fault {
    fn from(error: SchemaError) -> Fault {
        Fault::new(error.message)
    }
}

impl From<Fault> for Error {
    fn from(fault: Fault) -> Error {
        Error::data(fault)
    }
}

impl Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Details { message, steps } = &*self.0;
        if steps.is_empty() {
            return f.write_str(message);
        }
        let path = String::from_iter(steps.iter().rev().take(STEPS_MAX).map(String::as_str));
        let path = path.strip_prefix('.').unwrap_or(&path);
        let more = if steps.len() > STEPS_MAX { "…" } else { "" };
        write!(f, "field {path}{more}: {message}")
    }
}

/// A name from a record or a schema, as a message quotes it.
pub fn shorten(name: &str) -> String {
    match name.char_indices().nth(QUOTE_MAX) {
        Some((end, _)) => format!("{}…", &name[..end]),
        None => name.to_owned(),
    }
}
