//! Finds out whether a stream's results have the keys of its inputs.

use super::{Branch, Flow, Origin};
use crate::continuous::step::Step;
use crate::read::Metadata;

impl Flow {
    /// The topics whose keys pass through unchanged. `selected` is the column `_key`, if the rows have one.
    pub fn key_topics(&self, selected: Option<usize>) -> Vec<String> {
        let topics = self.branches.iter().map(|it| it.key_topic(selected));
        topics.collect::<Option<_>>().unwrap_or_default()
    }
}

impl Branch {
    fn key_topic(&self, selected: Option<usize>) -> Option<String> {
        let Origin::Scan(scan) = &self.origin else {
            return None;
        };
        let source = scan.source.project(scan.columns.as_deref());
        let is_key = |column| {
            let scanned = self.steps.steps.iter().try_rfold(column, column_before);
            let field = scanned.and_then(|index| source.columns().nth(index));
            field.is_some_and(|it| Metadata::named(&it.name) == Some(Metadata::Key))
        };
        selected.is_none_or(is_key).then_some(source.topic)
    }
}

/// `None` if the step computes it.
fn column_before(column: usize, step: &Step) -> Option<usize> {
    match step {
        Step::Project(columns) => columns[column].column,
        _ => Some(column),
    }
}
