//! The mirror's reports for people.

use std::time::Duration;

use klamm_mirror::{GroupReport, Report, TopicState, Verdict};

use crate::output::{Table, Text, counted, thousands};

const MEGABYTE: f64 = 1e6;

/// One line. `bytes` were copied in the time `elapsed`.
pub fn progress(report: &Report, bytes: u64, elapsed: Duration) -> String {
    format!(
        "{}, {}: lag {}, {:.1} MB/s, {:.1} MB copied",
        topics_in(report, TopicState::Mirror),
        counted(report.groups.len() as u64, "group"),
        thousands(report.lag as u64),
        bytes as f64 / MEGABYTE / elapsed.as_secs_f64(),
        report.copied_bytes as f64 / MEGABYTE,
    )
}

pub fn notes(report: &Report) -> impl Iterator<Item = String> + '_ {
    report.notes.iter().map(|note| format!("note: {note}"))
}

pub fn status(report: &Report) -> Text {
    let state = |state| match state {
        TopicState::New => "new",
        TopicState::Mirror => "mirror",
        TopicState::CutOver => "cut over",
        TopicState::Failed => "failed",
    };
    let mut text = Table::new(&report.topics)
        .left("TOPIC", |it| it.name.clone())
        .left("STATE", |it| state(it.state))
        .right("PARTITIONS", |it| it.partitions.len())
        .right("LAG", |it| thousands(it.lag as u64))
        .text();
    let at_source = |group: &GroupReport| match group.is_active_at_source {
        true if group.members.is_empty() => "active".into(),
        true => counted(group.members.len() as u64, "member"),
        false => "idle".into(),
    };
    let groups = Table::new(&report.groups)
        .left("GROUP", |it| it.name.clone())
        .left("AT THE SOURCE", at_source)
        .left("AT THE TARGET", at_target);
    text.push_paragraph(groups.text_unless_empty());
    let problems = report.problems.iter().map(|it| format!("problem: {it}"));
    text.push_paragraph(Text::from_iter(problems.chain(notes(report))));
    text
}

fn at_target(group: &GroupReport) -> String {
    let offsets = Some(group.difference()).filter(|it| !it.is_empty());
    let offsets = offsets.unwrap_or_else(|| "same offsets".into());
    match (group.has_moved, group.partitions_kept) {
        (true, _) => format!("moved, {offsets}"),
        (false, 1..) => format!("own offsets, {offsets}"),
        (false, 0) => offsets,
    }
}

pub fn verified(report: &Report) -> Text {
    let topics = topics_in(report, TopicState::Mirror);
    let lag = thousands(report.lag as u64);
    let cut_over = topics_in(report, TopicState::CutOver);
    let mirrors = format!("The copied records of {topics} equal the source's. The lag is {lag}.");
    let others = format!("The source of {cut_over} has no records from after the cut-over.");
    let has = |state| report.topics.iter().any(|topic| topic.state == state);
    let lines = [(TopicState::Mirror, mirrors), (TopicState::CutOver, others)];
    lines
        .into_iter()
        .filter(|it| has(it.0))
        .map(|it| it.1)
        .collect()
}

pub fn verdict(Verdict { blockers, report }: &Verdict) -> Text {
    let mut text = Text::from_iter(notes(report));
    text.push(Text::from_iter(
        blockers.iter().map(|it| it.message.clone()),
    ));
    if blockers.is_empty() {
        text.push(match report.is_cut_over() {
            true => format!(
                "Cut over: {}. Start the clients with Klamm's address.",
                topics_in(report, TopicState::CutOver)
            ),
            false => format!(
                "It is safe to cut over {}.",
                topics_in(report, TopicState::Mirror)
            ),
        });
    }
    text
}

fn topics_in(report: &Report, state: TopicState) -> String {
    let topics = report.topics.iter().filter(|topic| topic.state == state);
    counted(topics.count() as u64, "topic")
}
