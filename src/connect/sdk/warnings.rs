//! [`Warnings`]: where transforms and converters report what they lose.
//!
//! Their records have to equal those of Kafka Connect, which skips some data without an error. So they skip it too, and
//! say so once for each topic and field.

use std::hash::BuildHasher;
use std::sync::{Arc, Mutex, PoisonError};

use foldhash::HashSet;
use foldhash::quality::RandomState;

/// The names of fields come from records, so they may be endless in number and length.
const WARNINGS_MAX: usize = 1000;
const NAME_CHARS_MAX: usize = 100;

/// Logs each warning once. Clones share what has been logged.
#[derive(Clone)]
pub struct Warnings(Arc<Log>);

struct Log {
    write: Box<dyn Fn(&str) + Send + Sync>,
    hasher: RandomState,
    /// The hashes of the warnings so far, so that a repeated one needs no allocation.
    written: Mutex<HashSet<u64>>,
}

impl Warnings {
    /// `write` receives each new message.
    pub fn new(write: impl Fn(&str) + Send + Sync + 'static) -> Warnings {
        Warnings(Arc::new(Log {
            write: Box::new(write),
            hasher: RandomState::default(),
            written: Mutex::default(),
        }))
    }

    /// For a record of this topic.
    pub fn about<'a>(&'a self, topic: &'a str) -> Losses<'a> {
        Losses(Some((&self.0, topic)))
    }
}

/// Writes to the process's log.
impl Default for Warnings {
    fn default() -> Warnings {
        Warnings::new(|message| log::warn!("{}", message.escape_debug()))
    }
}

/// Reports what is lost in one record.
#[derive(Clone, Copy)]
pub struct Losses<'a>(Option<(&'a Log, &'a str)>);

impl Losses<'_> {
    /// For data that isn't a record's, such as the default in a schema.
    pub const IGNORED: Losses<'static> = Losses(None);

    /// Reports a loss that belongs to no single field.
    pub fn report(self, loss: &str) {
        self.write_once(None, loss);
    }

    /// Reports a loss in the field with this name.
    pub fn report_in(self, field: &str, loss: &str) {
        self.write_once(Some(field), loss);
    }

    fn write_once(self, field: Option<&str>, loss: &str) {
        let Some((log, topic)) = self.0 else { return };
        let mut written = log.written.lock().unwrap_or_else(PoisonError::into_inner);
        if written.len() == WARNINGS_MAX
            || !written.insert(log.hasher.hash_one((topic, field, loss)))
        {
            return;
        }
        let field = field.map(|name| format!(", field {name:.NAME_CHARS_MAX$}"));
        (log.write)(&format!(
            "topic {topic}{}: {loss}",
            field.unwrap_or_default()
        ));
        if written.len() == WARNINGS_MAX {
            (log.write)("further warnings about fields are left out");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_warning_is_written_once_and_their_number_is_bounded() {
        let (sender, lines) = std::sync::mpsc::channel();
        let warnings = Warnings::new(move |line| sender.send(line.to_owned()).unwrap());
        for topic in ["a", "a", "b"] {
            warnings.about(topic).report_in("id", "lost");
        }
        let first = Vec::from_iter(lines.try_iter());
        assert_eq!(
            first,
            ["topic a, field id: lost", "topic b, field id: lost"]
        );
        for number in 0..10 * WARNINGS_MAX {
            warnings.about("a").report_in(&number.to_string(), "lost");
        }
        let rest = Vec::from_iter(lines.try_iter());
        assert_eq!(first.len() + rest.len(), WARNINGS_MAX + 1);
        assert!(rest.last().unwrap().starts_with("further warnings"));
    }
}
