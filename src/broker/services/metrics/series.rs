//! Writes metrics in Prometheus' text format: a name with a help text, and values by labels.
//!
//! A broker has a dozen values for each partition. Building the `prometheus` crate's objects for them would take most of
//! a scrape's time.

use std::fmt::{Display, Write};

/// A metric with all its values.
pub struct Series {
    name: String,
    help: &'static str,
    kind: &'static str,
    /// A line for each value.
    lines: String,
}

/// The labels of a value, as text. Several metrics can use them.
pub struct Labels(String);

impl Labels {
    /// No labels.
    pub const NONE: Labels = Labels(String::new());

    /// Takes pairs of name and value, which may be any text.
    pub fn new(pairs: &[(&str, &str)]) -> Labels {
        let mut text = String::with_capacity(64);
        for (name, value) in pairs {
            text.extend([if text.is_empty() { "{" } else { "," }, name, "=\""]);
            for character in value.chars() {
                match character {
                    '\\' | '"' => text.extend(['\\', character]),
                    '\n' => text.push_str("\\n"),
                    _ => text.push(character),
                }
            }
            text.push('"');
        }
        if !text.is_empty() {
            text.push('}');
        }
        Labels(text)
    }

    /// The labels `partition` and `topic`.
    pub fn of_partition(topic: &str, partition: i32) -> Labels {
        Labels::new(&[("partition", &partition.to_string()), ("topic", topic)])
    }
}

impl Series {
    /// Goes up and down.
    pub fn gauge(name: &str, help: &'static str) -> Series {
        Series::new(name, help, "gauge")
    }

    /// Only grows, or starts again with the process. The name ends in `_total`.
    pub fn counter(name: &str, help: &'static str) -> Series {
        Series::new(name, help, "counter")
    }

    /// A gauge with one value and no labels.
    pub fn single(name: &str, help: &'static str, number: impl Display) -> Series {
        let mut series = Series::gauge(name, help);
        series.add(&Labels::NONE, number);
        series
    }

    /// A counter with one value and no labels.
    pub fn total(name: &str, help: &'static str, count: u64) -> Series {
        let mut series = Series::counter(name, help);
        series.add(&Labels::NONE, count);
        series
    }

    fn new(name: &str, help: &'static str, kind: &'static str) -> Series {
        Series {
            name: name.to_owned(),
            help,
            kind,
            lines: String::new(),
        }
    }

    /// Adds a value.
    pub fn add(&mut self, labels: &Labels, number: impl Display) {
        self.lines.extend([&*self.name, &*labels.0]);
        // Writing to a string never fails.
        let _ = writeln!(self.lines, " {number}");
    }

    /// Adds 1 or 0.
    pub fn add_flag(&mut self, labels: &Labels, is_set: bool) {
        self.add(labels, u8::from(is_set));
    }

    /// Writes nothing for a metric without values.
    pub fn write_to(self, text: &mut String) {
        let Series {
            name,
            help,
            kind,
            lines,
        } = self;
        if !lines.is_empty() {
            let _ = write!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n{lines}");
        }
    }
}
