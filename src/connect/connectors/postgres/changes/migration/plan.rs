//! [`Plan`]: what it takes for a topic to equal its table again.

use serde::{Deserialize, Serialize};

/// The cause that a `TRUNCATE` shares with a new value for a column.
pub const REWRITTEN: &str = "it was rewritten or truncated";
/// A scan for more conditions than fit in here reads all rows.
const CONDITION_BYTES_MAX: usize = 16 * 1024;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// Completes "the topic may differ from the table, because …".
    pub cause: String,
    /// Whether rows may be gone.
    pub sweeps: bool,
    pub rows: Rows,
}

/// The rows that are written again. Each variant includes the earlier ones.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Rows {
    None,
    /// Any row, which shows consumers a new column that is still empty.
    One,
    /// With a condition in SQL.
    Matching(String),
    All,
}

impl Plan {
    pub fn full(cause: &str) -> Plan {
        Plan {
            rows: Rows::All,
            ..Plan::sweep(cause)
        }
    }

    pub fn sweep(cause: &str) -> Plan {
        Plan {
            sweeps: true,
            ..Plan::scan(cause, Rows::None)
        }
    }

    pub fn scan(cause: &str, rows: Rows) -> Plan {
        Plan {
            cause: cause.into(),
            sweeps: false,
            rows,
        }
    }

    pub fn is_full(&self) -> bool {
        self.sweeps && self.rows == Rows::All
    }

    /// Whether the topic is right without it.
    pub fn is_optional(&self) -> bool {
        !self.sweeps && self.rows <= Rows::One
    }

    /// A plan that does what both do. It keeps the cause that says more.
    pub fn and(self, other: Plan) -> Plan {
        let says_little = self.cause == REWRITTEN || self.is_optional();
        Plan {
            cause: if says_little && !other.is_optional() {
                other.cause
            } else {
                self.cause
            },
            sweeps: self.sweeps || other.sweeps,
            rows: match (self.rows, other.rows) {
                (Rows::Matching(own), Rows::Matching(other)) => Rows::matching(&[own, other]),
                (own, other) => own.max(other),
            },
        }
    }
}

impl Rows {
    /// The rows that meet any of the conditions.
    pub fn matching(conditions: &[String]) -> Rows {
        match format!("({})", conditions.join(") OR (")) {
            condition if condition.len() <= CONDITION_BYTES_MAX => Rows::Matching(condition),
            _ => Rows::All,
        }
    }
}
