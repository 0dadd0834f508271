//! The decisions about topics that a connection remembers, so that Produce and Fetch needn't search the ACLs.

use std::cell::RefCell;
use std::sync::{Arc, Weak};

use foldhash::HashMap;

use klamm_engine::access::Access;
use klamm_model::{Operation, TopicName};

/// The most topics that a connection remembers. Others are decided each time.
const TOPICS_MAX: usize = 1_000;

/// The decisions about one caller. They are forgotten when a user, a role or an ACL changes.
#[derive(Default)]
pub struct Decisions(RefCell<Remembered>);

#[derive(Default)]
struct Remembered {
    /// What they were made by. It keeps the address from being reused, but not the ACLs from being freed.
    access: Weak<Access>,
    /// A fast hash is safe here: it has a random seed, and the map is small.
    topics: HashMap<Box<str>, Operations>,
}

/// Sets of operations, with a bit for each number.
#[derive(Clone, Copy, Default)]
struct Operations {
    decided: u32,
    allowed: u32,
}

impl Operations {
    fn get(&mut self, operation: Operation, decide: impl FnOnce() -> bool) -> bool {
        let bit = 1 << operation.code();
        if self.decided & bit == 0 {
            self.decided |= bit;
            self.allowed |= if decide() { bit } else { 0 };
        }
        self.allowed & bit != 0
    }
}

impl Decisions {
    /// The remembered decision, or else the result of `decide`.
    pub fn get(
        &self,
        access: &Arc<Access>,
        operation: Operation,
        topic: &str,
        decide: impl FnOnce() -> bool,
    ) -> bool {
        if topic.len() > TopicName::LEN_MAX {
            return decide();
        }
        let mut remembered = self.0.borrow_mut();
        if !std::ptr::eq(remembered.access.as_ptr(), Arc::as_ptr(access)) {
            remembered.access = Arc::downgrade(access);
            remembered.topics.clear();
        }
        if let Some(operations) = remembered.topics.get_mut(topic) {
            return operations.get(operation, decide);
        }
        let mut operations = Operations::default();
        let is_allowed = operations.get(operation, decide);
        if remembered.topics.len() < TOPICS_MAX {
            remembered.topics.insert(topic.into(), operations);
        }
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Operation::{Read, Write};

    #[test]
    fn a_decision_lasts_as_long_as_the_acls() {
        let (decisions, mut access) = (Decisions::default(), Arc::<Access>::default());
        assert!(decisions.get(&access, Read, "a", || true));
        assert!(!decisions.get(&access, Write, "a", || false));
        assert!(!decisions.get(&access, Read, "b", || false));
        assert!(decisions.get(&access, Read, "a", || unreachable!()));
        assert!(!decisions.get(&access, Write, "a", || unreachable!()));
        // As the metadata change them when no earlier image is left.
        Arc::make_mut(&mut access);
        assert!(!decisions.get(&access, Read, "a", || false));
        assert!(decisions.get(&access, Write, "a", || true));
    }

    #[test]
    fn what_does_not_fit_is_decided_each_time() {
        let (decisions, access) = (Decisions::default(), Arc::<Access>::default());
        let overlong = "t".repeat(TopicName::LEN_MAX + 1);
        assert!(decisions.get(&access, Read, &overlong, || true));
        assert!(!decisions.get(&access, Read, &overlong, || false));
        for topic in 0..=TOPICS_MAX {
            assert!(decisions.get(&access, Read, &topic.to_string(), || true));
        }
        assert!(decisions.get(&access, Read, "0", || unreachable!()));
        assert!(!decisions.get(&access, Read, &TOPICS_MAX.to_string(), || false));
    }
}
