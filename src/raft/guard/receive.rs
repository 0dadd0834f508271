//! Checks a leader's message before async-raft receives it.
//!
//! async-raft gets only entries that the log lacks, directly after one that both logs have, and a
//! commit index up to which the log is verified. Otherwise it would answer a term mismatch with its
//! own last index, which the leader takes for a match. It would truncate the log after `prev` even
//! if the entries are the same, so that a late message deletes acknowledged ones. And it would
//! trust the leader's commit index although the logs may differ.

use async_raft::raft::ConflictOpt;

use crate::log::{Log, LogPosition};
use crate::rpc::{Append, Appended};

/// The result of the check.
#[derive(Debug)]
pub(crate) enum Checked {
    /// For async-raft. Once it has accepted the request, everything up to `commit` can be applied.
    Fits { request: Append, commit: u64 },
    /// The logs differ. async-raft gets only the heartbeat, which may depose it. If it accepts
    /// that, the leader is answered with `resume`.
    Differs { heartbeat: Append, resume: Appended },
}

/// Checks a message. Everything up to `applied` is committed, so every leader has the same entries.
pub(crate) fn check(log: &Log, applied: u64, mut request: Append) -> Checked {
    let prev = LogPosition {
        index: request.prev_log_index,
        term: request.prev_log_term,
    };
    if !has(log, prev) {
        let resume = resume_below(log, applied, prev);
        return differs(request, applied, resume);
    }
    let mut entries = std::mem::take(&mut request.entries);
    entries.retain(|entry| entry.index > prev.index);
    let has_hole = (prev.index + 1..)
        .zip(&entries)
        .any(|(expected, entry)| entry.index != expected);
    if has_hole {
        // async-raft drops entries from a message when it is busy.
        return differs(request, applied, prev);
    }
    let last = prev.index + entries.len() as u64;
    let mut verified = prev;
    let mut known = 0;
    for entry in &entries {
        let position = LogPosition::of(entry);
        if !has(log, position) {
            break;
        }
        verified = position;
        known += 1;
    }
    entries.drain(..known);
    if entries.first().is_some_and(|entry| entry.index <= applied) {
        // A former observer has entries from terms that it has never seen, and so doesn't know that this leader is deposed.
        return differs(request, applied, verified);
    }
    // A new leader may not know yet how far its predecessor committed.
    let commit = request.leader_commit.min(last).max(applied);
    let request = if entries.is_empty() {
        heartbeat(request, commit)
    } else {
        Append {
            prev_log_index: verified.index,
            prev_log_term: verified.term,
            entries,
            leader_commit: commit,
            ..request
        }
    };
    Checked::Fits { request, commit }
}

/// An index at which this node and the leader have committed different entries. Only a rollback can cause that.
pub(crate) fn contradiction(log: &Log, applied: u64, request: &Append) -> Option<u64> {
    let entries = request.entries.iter().map(LogPosition::of);
    let mut committed = entries.filter(|it| it.index <= applied.min(request.leader_commit));
    committed.find(|it| !has(log, *it)).map(|it| it.index)
}

/// Entries below the cut were committed, so they are the same on all voters.
fn has(log: &Log, position: LogPosition) -> bool {
    position.index < log.cut_position().index || log.term(position.index) == Some(position.term)
}

/// Where the leader should resume: before the whole conflicting term, but not below `applied`,
/// which can't conflict.
fn resume_below(log: &Log, applied: u64, prev: LogPosition) -> LogPosition {
    let last = log.last().index;
    let term = |index| log.term(index).unwrap_or(0);
    let conflicting = (prev.index <= last).then(|| term(prev.index));
    let mut index = last.min(prev.index.saturating_sub(1));
    while index > applied && (term(index) > prev.term || Some(term(index)) == conflicting) {
        index -= 1;
    }
    LogPosition {
        index,
        term: term(index),
    }
}

fn differs(request: Append, applied: u64, resume: LogPosition) -> Checked {
    let resume = Appended {
        term: request.term,
        success: false,
        conflict_opt: Some(ConflictOpt {
            term: resume.term,
            index: resume.index,
        }),
    };
    Checked::Differs {
        heartbeat: heartbeat(request, applied),
        resume,
    }
}

/// async-raft ignores `prev` without entries.
fn heartbeat(request: Append, commit: u64) -> Append {
    Append {
        prev_log_index: 0,
        prev_log_term: 0,
        entries: Vec::new(),
        leader_commit: commit,
        ..request
    }
}
