//! Adjusts a candidate's request before async-raft receives it.
//!
//! Raft compares the last terms first, and the indexes only if those are equal. async-raft requires
//! both to be at least its own. With logs that end at (index 25, term 1) and (index 20, term 2),
//! and the third voter down, neither would vote for the other.

use async_raft::raft::VoteRequest;

use crate::log::{Log, LogPosition};

/// Whether this vote is on disk already. async-raft would deny it for a while after each of its starts.
pub(crate) fn is_granted(log: &Log, request: &VoteRequest) -> bool {
    let saved = log.hard_state();
    saved.current_term == request.term && saved.voted_for == Some(request.candidate_id)
}

/// Changes the request so that async-raft's comparison gives the result that Raft prescribes.
pub(crate) fn check(ours: LogPosition, mut request: VoteRequest) -> VoteRequest {
    if request.last_log_term > ours.term {
        request.last_log_index = request.last_log_index.max(ours.index);
    }
    request
}
