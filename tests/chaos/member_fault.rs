//! Faults of group members and transactional workers, at the same time as those of the nodes.

use std::time::{Duration, Instant};

use klamm_harness::rng::Rng;
use tokio::time::sleep_until;

use crate::member::SESSION;

/// How much longer than the node's fault it can last: sometimes the member's session ends.
const LONGER_MAX: Duration = Duration::from_millis(2 * SESSION.as_millis() as u64);

/// Clients that each run in a process, by their numbers.
pub trait Members {
    const COUNT: usize;

    fn name(&self, member: usize) -> &str;
    /// Starts a member that has ended.
    fn start_member(&mut self, member: usize);
    /// `kill -9`.
    fn kill(&mut self, member: usize);
    /// Has a member end in good order, and returns when it has.
    fn leave(&mut self, member: usize);
    /// SIGSTOP.
    fn pause(&mut self, member: usize);
    fn resume(&mut self, member: usize);
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    /// `kill -9`, and a restart.
    Kill,
    /// SIGSTOP, and SIGCONT.
    Pause,
    /// It leaves the group in good order, and joins again.
    Leave,
}

#[derive(Clone, Copy, Debug)]
pub struct MemberFault {
    kind: Kind,
    member: usize,
    longer: Duration,
}

impl MemberFault {
    /// `None` half of the time.
    pub fn random<M: Members>(rng: &mut Rng) -> Option<MemberFault> {
        let kind = match rng.below(6) {
            0 => Kind::Kill,
            1 => Kind::Pause,
            2 => Kind::Leave,
            _ => return None,
        };
        Some(MemberFault {
            kind,
            member: rng.below(M::COUNT),
            longer: rng.duration_below(LONGER_MAX),
        })
    }

    /// Prints the fault, and injects it.
    pub fn begin(&self, members: &mut impl Members) {
        let MemberFault { kind, longer, .. } = self;
        let name = members.name(self.member);
        println!("          meanwhile: {name} {kind:?}, {longer:?} longer");
        match self.kind {
            Kind::Kill => members.kill(self.member),
            Kind::Pause => members.pause(self.member),
            Kind::Leave => members.leave(self.member),
        }
    }

    /// `since`: when the cluster had recovered from the node's fault.
    pub async fn end(&self, members: &mut impl Members, since: Instant) {
        sleep_until((since + self.longer).into()).await;
        match self.kind {
            Kind::Kill | Kind::Leave => members.start_member(self.member),
            Kind::Pause => members.resume(self.member),
        }
    }
}
