//! [`Topology`]: where streams and tables begin.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard};

use klamm_model::lock;
use klamm_record::RecordView;

use super::repartition::Placement;
use super::{Data, Outlet, Record, Stream, Table};
use crate::config::TIMESTAMP_MAX;
use crate::format::FormatError;
use crate::task::{Context, Decode, Decoded, DecodedBatch, Lineage, Outcome, Plan, Source};
use crate::{Error, Result, Topic};

/// The description of a computation. The methods of its [streams](Stream) and [tables](Table) add to it.
///
/// Each operator with state takes a name, which is part of the names of its internal topics. As long as it keeps that name,
/// its types and its partitioning, it keeps its state when the rest of the topology changes.
///
/// Mistakes, such as a name that is used twice, are reported when it starts. Adding to it after that panics.
#[derive(Clone, Default)]
pub struct Topology(Arc<Mutex<Draft>>);

#[derive(Default)]
struct Draft {
    plan: Arc<Plan>,
    mistake: Option<String>,
}

impl Topology {
    /// An empty topology.
    pub fn new() -> Topology {
        Topology::default()
    }

    /// Reads each record of a topic as an event.
    pub fn stream<K: Clone + 'static, V: Clone + 'static>(
        &self,
        topic: &Topic<K, V>,
    ) -> Stream<K, V> {
        let formats = topic.clone();
        let stream = self.source(&topic.name, None, move |raw, _| {
            formats.decode(raw).map(Some)
        });
        stream.placed_by_producers(topic)
    }

    /// Reads a topic with a function of each record and its partition, instead of formats. `None` skips the record.
    pub fn stream_with<K: Clone + 'static, V: Clone + 'static>(
        &self,
        topic: &str,
        decode: impl Fn(&RecordView<'_>, i32) -> Result<Option<Record<K, V>>, FormatError>
        + Send
        + Sync
        + 'static,
    ) -> Stream<K, V> {
        self.source(topic, None, decode)
    }

    /// The same for a function that is faster with many records at once. It returns an outcome for each of them, or for as
    /// many of the first as it likes, but at least for one.
    ///
    /// Each outcome comes with the number of records that it stands for, which is usually 1. Several are committed together, and
    /// their results get the first one's headers. An error stands for one record, and so must a timestamp that is out of range.
    pub fn stream_with_batches<K: Clone + Send + 'static, V: Clone + Send + 'static, I>(
        &self,
        topic: &str,
        decode: impl Fn(&[RecordView<'_>], i32) -> I + Send + Sync + 'static,
    ) -> Stream<K, V>
    where
        I: Iterator<Item = (usize, Result<Option<Record<K, V>>, FormatError>)> + Send + 'static,
    {
        let outlet = Outlet::new();
        let readers = outlet.clone();
        let decode = Decode::InBatches(Box::new(move |batch, partition| {
            Box::new(Outcomes {
                rest: decode(batch, partition),
                records_left: batch.len(),
                shared: None,
                readers: readers.clone(),
            })
        }));
        self.add_source(topic, None, decode, outlet)
    }

    /// Reads a topic as the latest value of each key. A null value deletes its key.
    pub fn table<K: Data, V: Clone + 'static>(&self, topic: &Topic<K, V>) -> Table<K, V> {
        let formats = topic.clone();
        let changes = self.source(&topic.name, None, move |raw, _| {
            formats.decode_change(raw).map(Some)
        });
        self.edit(|plan| plan.sources[changes.lineage.sources[0]].is_table = true);
        changes.placed_by_producers(topic).changes_to_table()
    }

    pub(super) fn source<K: Clone + 'static, V: Clone + 'static>(
        &self,
        name: &str,
        upstream: Option<Lineage>,
        decode: impl Fn(&RecordView<'_>, i32) -> Result<Option<Record<K, V>>, FormatError>
        + Send
        + Sync
        + 'static,
    ) -> Stream<K, V> {
        let outlet = Outlet::new();
        let readers = outlet.clone();
        let decode = Box::new(move |raw: &RecordView<'_>, partition| {
            Ok(decode(raw, partition)?.map(|record| decoded(record, readers.clone())))
        });
        self.add_source(name, upstream, Decode::Each(decode), outlet)
    }

    fn add_source<K, V>(
        &self,
        name: &str,
        upstream: Option<Lineage>,
        decode: Decode,
        outlet: Outlet<K, V>,
    ) -> Stream<K, V> {
        let id = self.edit(|plan| {
            let id = plan.sources.len();
            plan.sources.push(Source {
                name: name.into(),
                upstream,
                stage: id,
                is_joined: false,
                is_table: false,
                decode,
            });
            id
        });
        Stream {
            topology: self.clone(),
            outlet,
            lineage: Lineage {
                sources: vec![id],
                waits_in: Vec::new(),
            },
            placement: Placement::Unknown,
        }
    }

    pub(super) fn edit<T>(&self, edit: impl FnOnce(&mut Plan) -> T) -> T {
        edit(
            Arc::get_mut(&mut self.draft().plan)
                .expect("a topology can't be changed while it runs"),
        )
    }

    pub(super) fn refuse(&self, mistake: String) {
        self.draft().mistake.get_or_insert(mistake);
    }

    pub(super) fn is(&self, other: &Topology) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    fn draft(&self) -> MutexGuard<'_, Draft> {
        lock(&self.0)
    }

    pub(crate) fn plan(&self) -> Result<Arc<Plan>> {
        let draft = self.draft();
        match draft.mistake.clone().or_else(|| find_mistake(&draft.plan)) {
            Some(mistake) => Err(Error::Invalid(mistake)),
            None => Ok(draft.plan.clone()),
        }
    }
}

struct Outcomes<K, V, I> {
    rest: I,
    records_left: usize,
    /// The last one, if it stands for several records.
    shared: Option<Option<Record<K, V>>>,
    readers: Outlet<K, V>,
}

impl<K: Clone + Send + 'static, V: Clone + Send + 'static, I> DecodedBatch for Outcomes<K, V, I>
where
    I: Iterator<Item = (usize, Result<Option<Record<K, V>>, FormatError>)> + Send,
{
    fn next(&mut self) -> Option<(usize, Outcome)> {
        let (records, outcome) = self.rest.next()?;
        assert!(
            (1..=self.records_left).contains(&records),
            "an outcome must stand for records of its batch"
        );
        self.records_left -= records;
        let is_valid = |it: &Record<K, V>| (0..=TIMESTAMP_MAX).contains(&it.timestamp.0);
        self.shared = match &outcome {
            _ if records == 1 => None,
            Ok(record) if record.iter().all(is_valid) => Some(record.clone()),
            _ => panic!("only a single record can be malformed"),
        };
        Some((
            records,
            outcome.map(|it| Some(decoded(it?, self.readers.clone()))),
        ))
    }

    fn repeat(&self) -> Option<Outcome> {
        let record = self.shared.clone()?;
        Some(Ok(record.map(|it| decoded(it, self.readers.clone()))))
    }
}

fn decoded<K: Clone + 'static, V: Clone + 'static>(
    record: Record<K, V>,
    readers: Outlet<K, V>,
) -> Decoded {
    Decoded {
        timestamp: record.timestamp.0,
        deliver: Box::new(move |context: &mut Context<'_>| readers.emit(record, context)),
    }
}

fn find_mistake(plan: &Plan) -> Option<String> {
    let sources = |are_internal: bool| {
        let chosen = plan
            .sources
            .iter()
            .filter(move |it| it.upstream.is_some() == are_internal);
        chosen.map(|it| &it.name)
    };
    let stores = plan.stores.iter().map(|it| &it.name);
    if let Some(topic) = repeated(sources(false)) {
        Some(format!(
            "the topology reads {topic} twice: use the same stream or table in both places"
        ))
    } else if let Some(name) = repeated(stores).or_else(|| repeated(sources(true))) {
        Some(format!("two operators have the name {name}"))
    } else {
        plan.sources
            .is_empty()
            .then(|| "the topology reads no topic".into())
    }
}

fn repeated<'a>(mut names: impl Iterator<Item = &'a String>) -> Option<&'a String> {
    let mut seen = HashSet::new();
    names.find(|name| !seen.insert(*name))
}
