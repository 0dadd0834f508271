//! What is true: the transactions in the coordinator's committed log, and what producers have asked and were told.

use std::collections::{BTreeMap, BTreeSet};

use klamm::engine::transaction::{EPOCH_MAX, TransactionRecord, TransactionState, TransactionalId};
use klamm::model::{Outcome, ProducerIdentity, TransactionVersion};

use super::rules::Invariant;

/// A transaction as the coordinator's log has it.
#[derive(Debug)]
pub struct Transaction {
    pub producer: ProducerIdentity,
    pub partitions: BTreeSet<usize>,
    pub outcome: Option<Outcome>,
    /// The index of its first record.
    position: usize,
    /// Those that its batches come from.
    attempts: BTreeSet<usize>,
}

/// A transaction as its producer sees it.
#[derive(Debug, Default)]
struct Attempt {
    has_asked_to_commit: bool,
    told: Option<Outcome>,
    /// Those that its batches are in.
    transactions: BTreeSet<usize>,
}

#[derive(Default)]
pub struct History {
    pub transactions: Vec<Transaction>,
    /// The first violation.
    pub violation: Option<String>,
    /// How often things have happened.
    pub counts: BTreeMap<&'static str, u64>,
    /// The undecided transaction of each id.
    open: BTreeMap<TransactionalId, usize>,
    attempts: Vec<Attempt>,
    /// The outcomes that producers were told in version 2.
    told: BTreeMap<ProducerIdentity, Outcome>,
    /// Only this invariant is reported.
    only: Option<Invariant>,
}

impl History {
    pub fn new(only: Option<Invariant>) -> History {
        History {
            only,
            ..History::default()
        }
    }

    pub fn violated(&mut self, invariant: Invariant, how: String) {
        if self.only.is_none_or(|only| only == invariant) {
            (self.violation).get_or_insert(format!("{invariant:?}: {how}"));
        }
    }

    pub fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    /// The producer's last transaction that began before this position of the coordinator's log.
    pub fn transaction_before(&self, producer_id: i64, position: usize) -> Option<usize> {
        let mut all = self.transactions.iter();
        all.rposition(|it| it.producer.id == producer_id && it.position < position)
    }

    pub fn outcome(&self, transaction: Option<usize>) -> Option<Outcome> {
        self.transactions[transaction?].outcome
    }

    /// A record of the coordinator is committed.
    pub fn committed(&mut self, position: usize, record: &TransactionRecord) {
        let id = &record.transactional_id;
        let state = record.metadata.as_ref().map(|it| (it.state, it));
        match (state, self.open.get(id).copied()) {
            (Some((TransactionState::Ongoing, metadata)), open) => {
                let open = open.unwrap_or_else(|| self.begin(id, metadata.producer, position));
                let partitions = metadata.partitions.iter().map(|it| it.partition as usize);
                self.transactions[open].partitions.extend(partitions);
            }
            (Some((TransactionState::Prepare(outcome), metadata)), Some(open)) => {
                self.open.remove(id);
                self.transactions[open].outcome = Some(outcome);
                for attempt in self.transactions[open].attempts.clone() {
                    self.check_attempt(attempt);
                }
                if metadata.has_timed_out() {
                    self.count("timeouts");
                }
                if metadata.producer.epoch > EPOCH_MAX {
                    self.count("epochs used up");
                }
            }
            (_, Some(open)) => {
                let how = format!("transaction {open} is replaced without a decision: {record:?}");
                self.violated(Invariant::MarkersAgree, how);
            }
            (None, None) => self.count("ids expired"),
            (Some(_), None) => {}
        }
    }

    fn begin(
        &mut self,
        id: &TransactionalId,
        producer: ProducerIdentity,
        position: usize,
    ) -> usize {
        let number = self.transactions.len();
        self.open.insert(id.clone(), number);
        self.transactions.push(Transaction {
            producer,
            partitions: BTreeSet::new(),
            outcome: None,
            position,
            attempts: BTreeSet::new(),
        });
        number
    }

    pub fn begin_attempt(&mut self) -> usize {
        self.attempts.push(Attempt::default());
        self.attempts.len() - 1
    }

    /// A batch of the attempt was appended in this transaction.
    pub fn appended(&mut self, attempt: usize, transaction: usize) {
        self.attempts[attempt].transactions.insert(transaction);
        self.transactions[transaction].attempts.insert(attempt);
        self.check_attempt(attempt);
    }

    pub fn asked_to_commit(&mut self, attempt: usize) {
        self.attempts[attempt].has_asked_to_commit = true;
    }

    /// An EndTxn of the attempt has succeeded. Its producer may not be waiting for that any more.
    pub fn told(
        &mut self,
        attempt: usize,
        (producer, version): (ProducerIdentity, TransactionVersion),
        outcome: Outcome,
    ) {
        if version == TransactionVersion::V2 {
            let before = self.told.insert(producer, outcome);
            if before.is_some_and(|before| before != outcome) {
                let how = format!("{producer} is told {outcome:?} after {before:?}");
                self.violated(Invariant::AnswersAreTrue, how);
            }
        }
        self.attempts[attempt].told = Some(outcome);
        self.check_attempt(attempt);
    }

    fn check_attempt(&mut self, number: usize) {
        let attempt = &self.attempts[number];
        let is_wrong = |transaction: &&Transaction| match transaction.outcome {
            Some(Outcome::Commit) => {
                !attempt.has_asked_to_commit || attempt.told == Some(Outcome::Abort)
            }
            _ => attempt.told == Some(Outcome::Commit),
        };
        let mut transactions = (attempt.transactions.iter()).map(|it| &self.transactions[*it]);
        if let Some(wrong) = transactions.find(is_wrong) {
            let how = format!("attempt {number}, {attempt:?}, has a batch in {wrong:?}");
            self.violated(Invariant::AnswersAreTrue, how);
        }
    }
}
