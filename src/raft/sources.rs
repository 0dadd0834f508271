//! Selects the voter that an observer follows: the leader, which knows first what is committed, or
//! any other one that answers. If none does, the voters may have changed, which a seed may know.

use std::collections::BTreeMap;
use std::time::Duration;

use async_raft::NodeId;
use tokio::time::Instant;

/// How long a leader that has failed is avoided, even if other voters still name it.
const AVOIDED: Duration = Duration::from_secs(1);

/// When to try the next voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Retry {
    /// At once.
    Next,
    /// After a pause, because all voters have failed in a row.
    AfterDelay,
}

#[derive(Debug)]
pub(super) struct Sources {
    /// The voters, followed by the other seeds.
    nodes: Vec<NodeId>,
    voters: usize,
    current: usize,
    /// Failures in a row.
    failures: usize,
    failed_at: BTreeMap<NodeId, Instant>,
}

impl Sources {
    pub fn new(voters: impl IntoIterator<Item = NodeId>, seeds: &[NodeId]) -> Sources {
        let voters = Vec::from_iter(voters);
        let seeds = seeds.iter().filter(|seed| !voters.contains(seed));
        Sources {
            nodes: voters.iter().chain(seeds).copied().collect(),
            voters: voters.len(),
            current: 0,
            failures: 0,
            failed_at: BTreeMap::new(),
        }
    }

    /// The node to ask. `None` if there is none at all.
    pub fn current(&self) -> Option<NodeId> {
        self.nodes.get(self.current).copied()
    }

    /// The current node has answered. If it knows no leader, it may be cut off, so another one is
    /// next.
    pub fn answered(&mut self, leader: Option<NodeId>, now: Instant) {
        self.failures = 0;
        self.failed_at.remove(&self.nodes[self.current]);
        let Some(leader) = leader else {
            // Others may still name it as the leader.
            self.failed_at.insert(self.nodes[self.current], now);
            return self.advance();
        };
        if !self.nodes[..self.voters].contains(&leader) {
            let current = self.nodes[self.current];
            self.nodes.retain(|node| *node != leader);
            self.nodes.insert(self.voters, leader);
            self.voters += 1;
            self.select(current);
        }
        let failed_at = self.failed_at.get(&leader);
        if failed_at.is_none_or(|at| now.duration_since(*at) >= AVOIDED) {
            self.select(leader);
        }
    }

    /// The current node has failed to answer.
    pub fn failed(&mut self, now: Instant) -> Retry {
        self.failed_at.insert(self.nodes[self.current], now);
        self.failures += 1;
        self.advance();
        match self.failures.is_multiple_of(self.nodes.len()) {
            true => Retry::AfterDelay,
            false => Retry::Next,
        }
    }

    fn select(&mut self, node: NodeId) {
        self.current = self.nodes.iter().position(|it| *it == node).unwrap_or(0);
    }

    /// Seeds name no leader and answer late, so they have their turn only after as many failures as there are voters.
    fn advance(&mut self) {
        let is_seeds_turn = self.failures >= self.voters || self.current >= self.voters;
        let count = if is_seeds_turn {
            self.nodes.len()
        } else {
            self.voters
        };
        self.current = (self.current + 1) % count;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_is_followed_unless_it_has_just_failed() {
        let mut sources = Sources::new([1, 2, 3], &[]);
        let begin = Instant::now();
        assert_eq!(sources.current(), Some(1));
        sources.answered(Some(3), begin);
        assert_eq!(sources.current(), Some(3));
        sources.answered(Some(3), begin);
        assert_eq!(sources.current(), Some(3));
        assert_eq!(sources.failed(begin), Retry::Next);
        assert_eq!(sources.current(), Some(1));
        // This voter doesn't know yet that the leader is gone.
        sources.answered(Some(3), begin);
        assert_eq!(sources.current(), Some(1));
        sources.answered(Some(3), begin + AVOIDED);
        assert_eq!(sources.current(), Some(3));
        // This leader isn't configured.
        sources.answered(Some(9), begin);
        assert_eq!(sources.current(), Some(9));
    }

    #[test]
    fn seeds_are_asked_only_when_the_voters_fail() {
        let (mut sources, now) = (Sources::new([1, 2], &[2, 7]), Instant::now());
        sources.answered(None, now);
        sources.answered(None, now);
        assert_eq!(sources.current(), Some(1));
        sources.failed(now);
        sources.failed(now);
        assert_eq!(sources.current(), Some(7));
    }

    #[test]
    fn a_voter_without_a_leader_is_left_for_the_next_one() {
        let mut sources = Sources::new([1, 2, 3], &[]);
        sources.answered(None, Instant::now());
        assert_eq!(sources.current(), Some(2));
        sources.answered(Some(1), Instant::now());
        assert_eq!(
            sources.current(),
            Some(2),
            "it would ask both in turns, without a pause"
        );
    }

    #[test]
    fn a_pause_follows_when_all_voters_have_failed() {
        let mut sources = Sources::new([1, 2], &[]);
        let now = Instant::now();
        let rests = [(); 4].map(|()| sources.failed(now));
        assert_eq!(
            rests,
            [
                Retry::Next,
                Retry::AfterDelay,
                Retry::Next,
                Retry::AfterDelay
            ]
        );
        sources.failed(now);
        sources.answered(Some(2), now);
        assert_eq!(sources.failed(now), Retry::Next);
    }
}
