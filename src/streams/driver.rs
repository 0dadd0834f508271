//! [`TestDriver`]: runs a topology without a broker.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use klamm_client::ProducerRecord;
use klamm_model::{Offset, Timestamp};
use klamm_record::{Batch, BatchBuilder, BatchRecords, Codec, ProducerStamp, RecordView};

use crate::config::millis;
use crate::format::FormatError;
use crate::state::{Cache, Store};
use crate::task::{Delivery, Layout, Outbox, SourceId, Stage, StoreId, Task};
use crate::{Config, Counters, Data, Error, Record, Result, Topic, Topology, View};

/// Runs a topology in memory, with one partition of each topic. Each call returns when all its results are there.
///
/// ```
/// use klamm_streams::format::{Json, Text};
/// use klamm_streams::{Record, TestDriver, Topic, Topology};
///
/// # fn main() -> Result<(), klamm_streams::Error> {
/// let (sales, totals) = (Topic::new("sales", Text, Json), Topic::new("totals", Text, Json));
/// let topology = Topology::new();
/// topology.stream(&sales).reduce("sum", |sum: u32, price| sum + price).to(&totals);
///
/// let mut driver = TestDriver::new(&topology, "test")?;
/// driver.send(&sales, "tea", 3, 1000)?;
/// driver.send(&sales, "tea", 4, 2000)?;
/// assert_eq!(driver.read(&totals)?[1], Record::new("tea".into(), 7, 2000));
/// # Ok(())
/// # }
/// ```
pub struct TestDriver {
    layout: Arc<Layout>,
    tasks: BTreeMap<Stage, Task>,
    outbox: Outbox,
    /// Each record is a batch of its own.
    unprocessed: VecDeque<(SourceId, BatchRecords)>,
    unread: HashMap<String, Vec<BatchRecords>>,
    next_offsets: Vec<Offset>,
    now: i64,
    is_gathering: bool,
}

impl TestDriver {
    /// Its wall clock begins at the real time, and only moves by [`TestDriver::wait`].
    pub fn new(topology: &Topology, config: impl Into<Config>) -> Result<TestDriver> {
        let layout = Arc::new(Layout::new(topology.plan()?, config.into()));
        let task = |stage| {
            Ok((
                stage,
                Task::new(layout.clone(), (stage, 0), Delivery::Immediate, |_| {
                    Cache::default()
                })?,
            ))
        };
        Ok(TestDriver {
            tasks: layout.plan.stages().map(task).collect::<Result<_>>()?,
            outbox: Outbox::default(),
            unprocessed: VecDeque::new(),
            unread: HashMap::new(),
            next_offsets: vec![Offset::ZERO; layout.topics.len()],
            now: Timestamp::now().0,
            is_gathering: false,
            layout,
        })
    }

    /// Processes a record. The timestamp is in milliseconds since 1970.
    pub fn send<K: 'static, V: 'static>(
        &mut self,
        topic: &Topic<K, V>,
        key: impl Into<K>,
        value: V,
        timestamp: i64,
    ) -> Result {
        self.send_change(topic, key, Some(value), timestamp)
    }

    /// The same for a table's topic, in which `None` deletes the key.
    pub fn send_change<K: 'static, V: 'static>(
        &mut self,
        topic: &Topic<K, V>,
        key: impl Into<K>,
        value: Option<V>,
        timestamp: i64,
    ) -> Result {
        let mut bytes = Outbox::default();
        let key = bytes.add_formatted(&*topic.key, Some(&key.into()))?;
        let value = bytes.add_formatted(&*topic.value, value.as_ref())?;
        let record = ProducerRecord {
            key: bytes.slice(&key),
            value: bytes.slice(&value),
            ..ProducerRecord::to(&topic.name)
        };
        let source = self.layout.source(&topic.name);
        let source = source
            .ok_or_else(|| Error::Invalid(format!("the topology doesn't read {}", topic.name)))?;
        self.unprocessed
            .push_back((source, batch_of(record.timestamp(Timestamp(timestamp)))));
        self.settle()
    }

    /// Processes the records that the function sends in one commit. Otherwise each has its own.
    pub fn in_one_commit(&mut self, send: impl FnOnce(&mut Self) -> Result) -> Result {
        let was_gathering = std::mem::replace(&mut self.is_gathering, true);
        let sent = send(self);
        self.is_gathering = was_gathering;
        sent.and_then(|()| self.settle())
    }

    /// Advances the wall clock without any input. Timers fire, and windows close after the [idle timeout](Config::idle_timeout).
    pub fn wait(&mut self, duration: Duration) -> Result {
        self.now += millis(duration);
        for (stage, task) in &mut self.tasks {
            for source in self.layout.plan.sources_of(*stage) {
                task.stayed_quiet(source, millis(duration), self.now);
            }
            task.state.needs_tick = true;
        }
        self.settle()
    }

    /// Writes the stores' changes to their changelogs. A test can [read](TestDriver::read) internal topics, to notice if a new
    /// version of the application would store other bytes.
    pub fn log_changes(&mut self) -> Result {
        self.outbox.clear();
        for task in self.tasks.values_mut() {
            task.log_changes(self.now, &mut self.outbox)?;
        }
        self.deliver();
        Ok(())
    }

    /// The time of its wall clock.
    pub fn wall_clock(&self) -> Timestamp {
        Timestamp(self.now)
    }

    /// Takes the records that have been written to the topic since the last call.
    pub fn read<K: 'static, V: 'static>(
        &mut self,
        topic: &Topic<K, V>,
    ) -> Result<Vec<Record<K, V>>> {
        self.take(&topic.name, |raw| topic.decode(raw))
    }

    /// The same for a table's topic, with `None` for a deletion.
    pub fn read_changes<K: 'static, V: 'static>(
        &mut self,
        topic: &Topic<K, V>,
    ) -> Result<Vec<Record<K, Option<V>>>> {
        self.take(&topic.name, |raw| topic.decode_change(raw))
    }

    /// The key's value in a store.
    pub fn get<K: Data, V: Data>(
        &mut self,
        view: &View<K, V>,
        key: impl Into<K>,
    ) -> Result<Option<V>> {
        view.get(self.store(view.store), &key.into())
    }

    /// All keys and values of a store.
    pub fn entries<K: Data, V: Data>(&mut self, view: &View<K, V>) -> Result<Vec<(K, V)>> {
        view.entries(self.store(view.store))
    }

    /// What has become of the input so far.
    pub fn counters(&self) -> Counters {
        let mut total = Counters::default();
        self.tasks
            .values()
            .for_each(|task| total += task.state.counters);
        total
    }

    fn store(&mut self, id: StoreId) -> &mut Store {
        let stage = self
            .layout
            .plan
            .stage_of(&self.layout.plan.stores[id].lineage);
        &mut self
            .tasks
            .get_mut(&stage)
            .expect("each stage has a task")
            .state
            .stores[id]
    }

    fn take<T>(
        &mut self,
        topic: &str,
        decode: impl Fn(&RecordView<'_>) -> Result<T, FormatError>,
    ) -> Result<Vec<T>> {
        let batches = self.unread.remove(topic).unwrap_or_default();
        batches
            .iter()
            .flatten()
            .flatten()
            .map(|raw| Ok(decode(&raw)?))
            .collect()
    }

    fn settle(&mut self) -> Result {
        while !self.is_gathering {
            self.outbox.clear();
            if let Some(task) = self.tasks.values_mut().find(|task| task.state.needs_tick) {
                task.tick(self.now, &mut self.outbox)?;
            } else if let Some((source, batch)) = self.unprocessed.pop_front() {
                self.process(source, &batch)?;
            } else if let Some(task) = self.tasks.values_mut().find(|task| task.state.has_buffered)
            {
                task.flush(self.now, &mut self.outbox)?;
            } else {
                break;
            }
            self.deliver();
        }
        Ok(())
    }

    fn process(&mut self, source: SourceId, batch: &BatchRecords) -> Result {
        let task = self
            .tasks
            .get_mut(&self.layout.plan.sources[source].stage)
            .expect("each stage has a task");
        batch.iter().flatten().try_for_each(|mut raw| {
            raw.offset = self.next_offsets[source];
            self.next_offsets[source].0 += 1;
            let following = self
                .unprocessed
                .iter()
                .filter(|it| it.0 == source)
                .flat_map(|it| &it.1)
                .flatten();
            let following = following.zip(1..).map(|(next, distance)| RecordView {
                offset: raw.offset + distance,
                ..next
            });
            let input = task.decode(source, &raw, following)?;
            task.process(source, &raw, input, self.now, &mut self.outbox)
        })
    }

    fn deliver(&mut self) {
        let headers = self.outbox.headers();
        for outgoing in &self.outbox.records {
            let record = self.outbox.view(outgoing, &headers, &self.layout);
            let batch = batch_of(record);
            self.unprocessed.extend(
                self.layout
                    .source(record.topic)
                    .map(|source| (source, batch.clone())),
            );
            let unread = self.unread.entry(record.topic.into()).or_default();
            unread.push(batch);
        }
    }
}

fn batch_of(record: ProducerRecord<'_>) -> BatchRecords {
    let mut builder = BatchBuilder::with_capacity(0);
    builder.append(
        record.timestamp.unwrap_or_default(),
        record.key,
        record.value,
        record.headers,
    );
    let batch = builder
        .build(Codec::None, ProducerStamp::NONE)
        .and_then(Batch::parse);
    batch
        .and_then(|it| it.records(usize::MAX))
        .expect("the record fits into a batch")
}
