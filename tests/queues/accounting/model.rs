//! What must be true of a group that has no unfinished records and no dead letters left.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

#[derive(Default)]
pub struct Model {
    /// The size of each job's padding, by its id.
    sizes: Vec<usize>,
}

/// The numbers are the ids of jobs.
#[derive(Debug, PartialEq)]
pub enum Violation {
    NeverSucceeded(usize),
    WrongInput(usize),
    /// It came at more offsets than its own and one for each of its dead letters.
    Duplicated(usize),
    /// Done and failed records, or lost records, and what they should be.
    WrongTotal(Option<i64>, i64),
}

impl Model {
    /// Returns the job's id.
    pub fn add_job(&mut self, size: usize) -> usize {
        self.sizes.push(size);
        self.sizes.len() - 1
    }

    /// `letters` has a line with the headers of each record in the group's dead-letter topic.
    pub fn check(
        &self,
        group: &str,
        journal: &str,
        letters: &str,
        described: &Value,
    ) -> Result<(), Violation> {
        let (mut places, mut succeeded) =
            (BTreeMap::<usize, BTreeSet<&str>>::new(), BTreeSet::new());
        for line in journal.lines() {
            let [own, id, place, size, code] = line.split(' ').collect::<Vec<_>>()[..] else {
                panic!("{line}")
            };
            let id = id.parse().unwrap();
            if size.parse() != Ok(self.sizes[id]) {
                return Err(Violation::WrongInput(id));
            }
            if own == group {
                places.entry(id).or_default().insert(place);
                succeeded.extend((code == "0").then_some(id));
            }
        }
        if let Some(id) = (0..self.sizes.len()).find(|id| !succeeded.contains(id)) {
            return Err(Violation::NeverSucceeded(id));
        }
        let dead = Vec::from_iter(letters.lines().filter_map(place_of));
        let letters_of = |places: &BTreeSet<&str>| {
            dead.iter()
                .filter(|place| places.contains(place.as_str()))
                .count()
        };
        // A record may have used up its attempts in workers that were killed before it wrote to the journal.
        let unseen = dead.len() - places.values().map(letters_of).sum::<usize>();
        if let Some((id, _)) = places
            .iter()
            .find(|(_, places)| places.len() > 1 + letters_of(places) + unseen)
        {
            return Err(Violation::Duplicated(*id));
        }
        let finished = described["done"]
            .as_i64()
            .zip(described["failed"].as_i64())
            .map(|(done, failed)| done + failed);
        for (total, expected) in [
            (finished, (self.sizes.len() + dead.len()) as i64),
            (described["lost"].as_i64(), 0),
        ] {
            if total != Some(expected) {
                return Err(Violation::WrongTotal(total, expected));
            }
        }
        Ok(())
    }
}

/// `None` for a receipt.
fn place_of(headers: &str) -> Option<String> {
    let number = |name: &str| {
        let (_, rest) = headers.split_once(&format!("__dlq.errors.{name}="))?;
        rest.split(|letter: char| !letter.is_ascii_digit()).next()
    };
    Some(format!("{}-{}", number("partition")?, number("offset")?))
}

#[test]
fn each_violation_is_found() {
    let model = Model { sizes: vec![3] };
    let letter = "__dlq.errors.partition=0,__dlq.errors.offset=0";
    let totals = serde_json::json!({"done": 1, "failed": 1, "lost": 0});
    for (journal, letters, expected) in [
        ("g 0 0-0 3 65\ng 0 0-1 3 0", letter, Ok(())),
        (
            "g 0 0-0 3 65\nh 0 0-0 3 0",
            letter,
            Err(Violation::NeverSucceeded(0)),
        ),
        (
            "g 0 0-0 3 65\ng 0 0-1 2 0",
            letter,
            Err(Violation::WrongInput(0)),
        ),
        (
            "g 0 0-0 3 0\ng 0 0-1 3 0",
            "",
            Err(Violation::Duplicated(0)),
        ),
        ("g 0 0-0 3 0", "", Err(Violation::WrongTotal(Some(2), 1))),
    ] {
        assert_eq!(model.check("g", journal, letters, &totals), expected);
    }
}
