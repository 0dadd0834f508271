//! [`Cursor`]: a batch, and the place in it at which a task continues with its next turn.

use klamm_client::{FetchedBatch, FetchedRecords};
use klamm_record::RecordView;

struct Place<'a> {
    record: Option<RecordView<'a>>,
    rest: FetchedRecords<'a>,
}

self_cell::self_cell! {
    pub struct Cursor {
        owner: FetchedBatch,
        #[covariant]
        dependent: Place,
    }
}

impl Cursor {
    pub fn at_start(batch: FetchedBatch) -> Cursor {
        Cursor::new(batch, |batch| {
            let mut rest = batch.records();
            Place {
                record: rest.next(),
                rest,
            }
        })
    }

    /// `None` after the last one.
    pub fn record(&self) -> Option<&RecordView<'_>> {
        self.borrow_dependent().record.as_ref()
    }

    /// The current record, and those after it.
    pub fn remaining(&self) -> impl Iterator<Item = RecordView<'_>> {
        let place = self.borrow_dependent();
        place.record.into_iter().chain(place.rest.clone())
    }

    pub fn advance(&mut self) {
        self.with_dependent_mut(|_, place| place.record = place.rest.next());
    }

    /// The size of the whole batch.
    pub fn bytes(&self) -> usize {
        self.borrow_owner().size()
    }
}
