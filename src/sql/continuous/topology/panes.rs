//! [`Panes`]: a hopping window adds up the steps that it consists of, so that each row is aggregated once.

use klamm_sql_data::{Row, Value};

/// The steps that a hopping window consists of.
#[derive(Clone, Copy)]
pub struct Panes {
    /// Where the key has the start.
    pub column: usize,
    /// The window's length, which is a whole number of steps.
    pub size_micros: i64,
    /// The length of one pane.
    pub step_micros: i64,
}

impl Panes {
    /// The keys of the windows that a pane belongs to.
    pub(crate) fn windows(self, key: Row, start: Option<i64>) -> impl Iterator<Item = Row> {
        (0..start.map_or(1, |_| self.size_micros / self.step_micros)).map(move |steps| {
            let mut key = key.clone();
            key[self.column] = start.map_or(Value::Null, |it| {
                Value::Integer(it.saturating_sub(steps * self.step_micros))
            });
            key
        })
    }
}
