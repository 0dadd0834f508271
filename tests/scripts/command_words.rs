//! How the words of a command are read.

use std::sync::Arc;

use klamm::engine::coordinator::Transaction;
use klamm::engine::group::{GroupId, MemberId};
use klamm::model::{ProducerIdentity, TransactionVersion};

/// The words behind the command's name.
pub struct Words<'a>(pub Vec<&'a str>);

impl<'a> Words<'a> {
    pub fn named(&self, name: &str) -> Option<&'a str> {
        let words = self.0.iter().filter_map(|word| word.split_once('='));
        let mut values = words
            .filter(|(key, _)| *key == name)
            .map(|(_, value)| value);
        values.next()
    }

    pub fn number(&self, name: &str, default: i32) -> i32 {
        self.named(name).map_or(default, |n| n.parse().unwrap())
    }

    pub fn has(&self, word: &str) -> bool {
        self.0.contains(&word)
    }

    pub fn name(&self) -> String {
        self.0.first().copied().unwrap_or_default().to_owned()
    }

    pub fn group(&self) -> GroupId {
        self.named("group").unwrap_or("g").into()
    }

    pub fn member(&self) -> MemberId {
        self.named("member").unwrap_or_default().into()
    }

    pub fn instance(&self) -> Option<Arc<str>> {
        self.named("instance").map(Into::into)
    }

    /// The transaction of `producer=`, if there is that word.
    pub fn transaction(&self) -> Option<Transaction> {
        let id = self.named("producer")?.parse().unwrap();
        Some(Transaction {
            transactional_id: format!("producer-{id}").into(),
            producer: ProducerIdentity { id, epoch: 0 },
            version: TransactionVersion::V2,
        })
    }

    /// `t:0 t:1`
    pub fn places(&self) -> Vec<(Arc<str>, i32)> {
        let words = self.0.iter().filter_map(|word| word.split_once(':'));
        words.map(|(t, p)| (t.into(), p.parse().unwrap())).collect()
    }
}

/// `a:x,b:y`, or with what begins with `@`, `a:@t:0,1;b:@t:2`
pub fn pairs(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let between = match text.contains('@') {
        true => ';',
        false => ',',
    };
    let pairs = text.split(between).filter(|pair| !pair.is_empty());
    pairs.map(|pair| pair.split_once(':').unwrap_or((pair, "")))
}
