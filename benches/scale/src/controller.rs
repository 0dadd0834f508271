//! The active controller. A proposal is committed as soon as it is decided.

use std::collections::BTreeSet;
use std::sync::Arc;

use klamm_engine::controller::{BrokerSessions, LeaderBalancer, Liveness};
use klamm_engine::metadata::change::{Change, ChangeSettings, Decided};
use klamm_engine::metadata::create_topics::{NewTopic, NewTopicDefaults};
use klamm_engine::metadata::register_broker::{BrokerRegistration, PreviousRun, bootstrap_cluster};
use klamm_engine::metadata::{
    BrokerDefaults, Endpoint, METADATA_VERSION, MetadataCommand, MetadataImage, MetadataLimits,
};
use klamm_model::{BrokerId, ClusterId, Incarnation, TopicId, Uptime};
use uuid::Uuid;

pub const TOPIC_PARTITIONS: usize = 100;
pub const RACKS: usize = 10;
const SESSION_MS: i64 = 1_000;

pub fn broker_id(node: usize) -> BrokerId {
    BrokerId(node as i32)
}

pub fn incarnation(run: u64) -> Incarnation {
    Incarnation(Uuid::from_u128(run.into()))
}

pub fn topic_id(number: usize) -> TopicId {
    TopicId(Uuid::from_u128(1_000 + number as u128))
}

pub fn defaults() -> BrokerDefaults {
    BrokerDefaults::new([("min.insync.replicas", "2".to_string())]).expect("it is valid")
}

/// Gets the commands of each proposal.
pub type Log<'a> = dyn FnMut(&[MetadataCommand]) + 'a;

pub struct Controller {
    pub image: Arc<MetadataImage>,
    settings: ChangeSettings,
    sessions: BrokerSessions,
    leaders: LeaderBalancer,
}

impl Controller {
    pub fn new() -> Controller {
        let mut controller = Controller {
            image: Arc::default(),
            settings: ChangeSettings {
                new_topics: NewTopicDefaults {
                    partitions: TOPIC_PARTITIONS as i32,
                    replication_factor: 3,
                },
                defaults: defaults(),
                limits: MetadataLimits {
                    partitions_per_cluster_max: usize::MAX,
                    ..MetadataLimits::default()
                },
                quorum: Default::default(),
                unreachable: Vec::new(),
            },
            // The voters have no partitions.
            sessions: BrokerSessions::new(BrokerId::NONE, incarnation(0), SESSION_MS, Uptime(0)),
            leaders: LeaderBalancer::new(Uptime(0)),
        };
        let commands = bootstrap_cluster(
            &controller.image,
            ClusterId("simulated".into()),
            METADATA_VERSION,
        );
        controller.commit(&commands);
        controller
    }

    fn commit(&mut self, commands: &[MetadataCommand]) {
        let mut image = MetadataImage::clone(&self.image);
        commands.iter().for_each(|command| image.replay(command));
        self.image = Arc::new(image);
    }

    /// Returns the decisions of the change's last step.
    pub fn decide(&mut self, change: &Change, log: &mut Log<'_>) -> Vec<Decided> {
        loop {
            let decided = change.decide(&self.image, &self.settings);
            let commands = Vec::from_iter(decided.iter().flatten().flatten().cloned());
            if !commands.is_empty() {
                self.commit(&commands);
                log(&commands);
            }
            if !change.is_unfinished(&decided) {
                return decided;
            }
        }
    }

    /// A node has started, with all that its last run had.
    pub fn register(&mut self, node: usize, run: u64) {
        let id = broker_id(node);
        let registration = BrokerRegistration {
            cluster_id: None,
            id,
            incarnation: incarnation(run),
            endpoints: vec![Endpoint {
                listener: "native".into(),
                host: format!("node-{node}"),
                port: 7070,
            }],
            rack: Some(format!("rack-{}", node % RACKS)),
            past: (self.image.broker(id))
                .map_or(PreviousRun::Unknown, |it| PreviousRun::Kept(it.epoch)),
            lost: BTreeSet::new(),
            runs: Vec::new(),
            metadata_version_max: Some(METADATA_VERSION),
        };
        let decided = self.decide(&Change::RegisterBroker(registration), &mut |_| ());
        assert!(decided[0].is_ok(), "{decided:?}");
        self.sessions
            .observe(id, Liveness::Alive(incarnation(run)), Uptime(0));
    }

    pub fn lose(&mut self, node: usize, now: Uptime) {
        self.sessions.observe(broker_id(node), Liveness::Gone, now);
    }

    pub fn create_topics(&mut self, partitions: usize, log: &mut Log<'_>) {
        let topic = |number| NewTopic {
            name: format!("topic-{number}"),
            id: topic_id(number),
            partitions: -1,
            replication_factor: -1,
            assignments: Vec::new(),
            configs: Vec::new(),
        };
        let topics = Vec::from_iter((0..partitions / TOPIC_PARTITIONS).map(topic));
        for request in
            topics.chunks(self.settings.limits.partitions_per_request_max / TOPIC_PARTITIONS)
        {
            let decided = self.decide(&Change::CreateTopics(request.to_vec()), log);
            assert!(decided.iter().all(Result::is_ok), "{decided:?}");
        }
    }

    /// Fences and unfences brokers, and elects preferred leaders.
    pub fn step(&mut self, now: Uptime, log: &mut Log<'_>) {
        for change in self.sessions.due(&self.image, now) {
            self.decide(&change, log);
        }
        if let Some(change) = self.leaders.due(&self.image, now) {
            let decided = self.decide(&change, log);
            self.leaders.decided(&decided, now);
        }
    }
}
