//! The commands of a group's script. Words with `=` are optional, in any order.
//!
//! | command | |
//! |---|---|
//! | `set max_size=2 consumer_max_size=2 assignors=range,uniform migration=upgrade …` | settings; before anything else |
//! | `topic t=3 racks=a,b` | a topic, more partitions for it, or with `t=0` none any more |
//! | `beat MEMBER epoch= names=t,u regex= owns=t:0,1 instance= rack= assignor= rebalance= member=` | ConsumerGroupHeartbeat; see [`crate::consumer_words`] |
//! | `join NAME member= instance= type= protocols=range:x,sticky session= rebalance= at-once can-skip` | |
//! | `sync NAME member= instance= generation= protocol= assign=a-1:x,b-2:y` | |
//! | `heartbeat member= instance= generation=` | |
//! | `leave member,member instance=` | |
//! | `commit member= instance= generation= t:0=5 t:1=7/metadata old-client copy retention=MS producer=` | of the topics that are there now; with `producer=` in its transaction |
//! | `marker commit producer=`, `marker abort producer=` | |
//! | `fetch member= epoch= stable t:0,1 …`, or without any | |
//! | `describe`, `consumers`, `list`, `delete`, `delete-offsets t:0 …`, `topics` | |
//! | `forget t …` | what was committed for former topics of these names |
//! | `advance MS` | time goes on, and each timer fires when it is due |
//! | `hold`; `release`; `fail CODE` | writes wait; are committed; fail |
//! | `compact` | the log keeps the last record of each key, as far as transactions have ended |
//! | `restart` | the next coordinator, which knows the records |
//!
//! `NAME` is a client, and names whom an answer is for. All have `group=`, which is `g` without it.
//! Writes are committed at once unless they are held. A new member's id is its client's or instance's name
//! and the number of its client's joins so far.

use std::collections::{BTreeMap, VecDeque};

use crate::command_words::{Words, pairs};
use crate::consumer_words::{Topics, assignment, subscription};
use crate::group_log::GroupLog;
use crate::group_words::{show, show_record};
use klamm::engine::coordinator::{Core, Effect, EffectOf};
use klamm::engine::group::*;
use klamm::model::{ErrorCode, LeaderEpoch, Now, Offset, Outcome, TopicId, Uptime};

type Shard = GroupShard<String>;
/// A write, with the producer id if it is in a transaction.
type Held = (Vec<GroupRecord>, Option<i64>, Purpose<String>);

pub struct World {
    shard: Shard,
    settings: GroupSettings,
    topics: Topics,
    now: Uptime,
    /// By client.
    joins: BTreeMap<String, usize>,
    held: Option<VecDeque<Held>>,
    log: GroupLog,
    output: Vec<String>,
}

fn settings() -> GroupSettings {
    GroupSettings {
        min_session_timeout_ms: 6_000,
        max_session_timeout_ms: 1_800_000,
        max_size: 1_000,
        initial_rebalance_delay_ms: 3_000,
        offset_metadata_max_bytes: 16,
        offsets_retention_ms: 100_000,
        offsets_retention_check_interval_ms: 10_000,
        consumer: ConsumerSettings::default(),
    }
}

impl Default for World {
    fn default() -> World {
        let mut shard = Shard::new(settings());
        let started = shard.loaded(Now::at(0));
        assert!(started.is_empty());
        World {
            shard,
            settings: settings(),
            topics: Topics::default(),
            now: Uptime(0),
            joins: BTreeMap::new(),
            held: None,
            log: GroupLog::default(),
            output: Vec::new(),
        }
    }
}

impl World {
    /// Runs a command, and returns its output lines.
    pub fn command(&mut self, command: &str) -> Vec<String> {
        let mut words = command.split_whitespace();
        let verb = words.next().unwrap();
        let words = Words(words.collect());
        match verb {
            "set" => self.set(&words),
            "topic" => {
                let (name, count) = words.0[0].split_once('=').unwrap();
                let racks = words.named("racks");
                self.topics.set(name, count.parse().unwrap(), racks);
            }
            "advance" => self.advance(words.0[0].parse().unwrap()),
            "hold" => self.held = Some(VecDeque::new()),
            "release" => self.settle(Ok(())),
            "fail" => {
                let code = ErrorCode::ALL.iter().find(|c| c.name() == words.0[0]);
                self.settle(Err(*code.unwrap()));
            }
            "marker" => {
                let producer_id = words.number("producer", -1).into();
                let outcome = Outcome::from_committed(words.has("commit"));
                self.log.end(&mut self.shard, producer_id, outcome);
            }
            "compact" => {
                let removed = self.log.compact();
                self.output.push(format!("records removed: {removed}"));
            }
            "restart" => self.restart(),
            _ => {
                let (request, to) = self.request(verb, &words);
                let effects = self.shard.handle(Now::at(self.now.0), request, to);
                self.carry_out(effects);
            }
        }
        std::mem::take(&mut self.output)
    }

    fn set(&mut self, words: &Words<'_>) {
        let settings = &mut self.settings;
        settings.max_size = words.number("max_size", 1_000) as usize;
        let delay = words.number("initial_rebalance_delay_ms", 3_000);
        settings.initial_rebalance_delay_ms = delay.into();
        let consumer = &mut settings.consumer;
        consumer.max_size = words.number("consumer_max_size", 1_000) as usize;
        if let Some(names) = words.named("assignors") {
            let assignors = names.split(',').map(Assignor::from_name);
            consumer.assignors = assignors.collect::<Option<_>>().unwrap();
        }
        consumer.migration = match words.named("migration") {
            None => MigrationPolicy::default(),
            Some("bidirectional") => MigrationPolicy::Bidirectional,
            Some("upgrade") => MigrationPolicy::Upgrade,
            Some("downgrade") => MigrationPolicy::Downgrade,
            Some("disabled") => MigrationPolicy::Disabled,
            Some(other) => panic!("no such policy: {other}"),
        };
        self.shard = Shard::new(settings.clone());
        let started = self.shard.loaded(Now::at(self.now.0));
        assert!(started.is_empty());
    }

    fn request(&mut self, verb: &str, words: &Words<'_>) -> (Request, String) {
        let group = words.group();
        let named = |request| (request, words.name());
        let plain = |request| (request, String::new());
        match verb {
            "join" => named(Request::Join(self.join(words))),
            "sync" => named(Request::Sync(self.sync(words))),
            "beat" => named(Request::ConsumerHeartbeat(self.beat(words))),
            "consumers" => plain(Request::DescribeConsumers(group)),
            "heartbeat" => plain(Request::Heartbeat(HeartbeatRequest {
                group,
                generation: words.number("generation", -1),
                member: words.member(),
                instance: words.instance(),
            })),
            "leave" => plain(Request::Leave(leave(words))),
            "commit" => plain(Request::Commit(self.commit(words))),
            "fetch" => plain(Request::Fetch(self.fetch(words))),
            "describe" => plain(Request::Describe(group)),
            "list" => plain(Request::List),
            "delete" => plain(Request::Delete(group)),
            "delete-offsets" => plain(Request::DeleteOffsets(OffsetDeletion {
                group,
                partitions: words.places(),
            })),
            "forget" => {
                let former = words.0.iter().flat_map(|name| self.topics.former(name));
                plain(Request::ForgetTopics(former.collect()))
            }
            "topics" => plain(Request::Topics),
            other => panic!("no such command: {other}"),
        }
    }

    fn join(&mut self, words: &Words<'_>) -> JoinRequest {
        let joins = self.joins.entry(words.name()).or_default();
        *joins += 1;
        let nonce = joins.to_string();
        let protocols = pairs(words.named("protocols").unwrap_or("range:x"));
        JoinRequest {
            group: words.group(),
            member: words.member(),
            instance: words.instance(),
            client_id: words.name().into(),
            client_host: "/127.0.0.1".into(),
            session_timeout_ms: words.number("session", 10_000),
            rebalance_timeout_ms: words.number("rebalance", 60_000),
            protocol_type: words.named("type").unwrap_or("consumer").into(),
            protocols: protocols
                .map(|(name, spec)| (name.into(), subscription(spec)))
                .collect(),
            nonce,
            new_members: match words.has("at-once") {
                true => NewMembers::JoinAtOnce,
                false => NewMembers::NeedMemberId,
            },
            skip_assignment: match words.has("can-skip") {
                true => SkipAssignment::Supported,
                false => SkipAssignment::Unsupported,
            },
            image: self.topics.image.clone(),
        }
    }

    fn sync(&self, words: &Words<'_>) -> SyncRequest {
        let assignments = pairs(words.named("assign").unwrap_or_default());
        SyncRequest {
            group: words.group(),
            generation: words.number("generation", -1),
            member: words.member(),
            instance: words.instance(),
            protocol_type: words.named("type").map(Into::into),
            protocol: words.named("protocol").map(Into::into),
            assignments: assignments
                .map(|(id, assigned)| (id.into(), assignment(assigned)))
                .collect(),
            image: self.topics.image.clone(),
        }
    }

    /// Builds a heartbeat. For a joining member, the rebalance timeout and the owned partitions have defaults.
    fn beat(&self, words: &Words<'_>) -> ConsumerHeartbeatRequest {
        let epoch = words.number("epoch", 0);
        let member = words.named("member").map_or(words.name(), Into::into);
        let (rebalance, owns) = match epoch {
            0 => (60_000, Some("")),
            _ => (-1, None),
        };
        let names = words.named("names").map(|names| {
            let names = names.split(',').filter(|name| !name.is_empty());
            names.map(Into::into).collect()
        });
        ConsumerHeartbeatRequest {
            group: words.group(),
            member: member.into(),
            epoch,
            instance: words.instance(),
            rack: words.named("rack").map(Into::into),
            rebalance_timeout_ms: words.number("rebalance", rebalance),
            topic_names: names,
            topic_regex: words.named("regex").map(Into::into),
            assignor: words.named("assignor").map(Into::into),
            owned: (words.named("owns").or(owns)).map(|owns| self.topics.partitions(owns)),
            client_id: words.name().into(),
            client_host: "/127.0.0.1".into(),
            image: self.topics.image.clone(),
            viewer: None,
        }
    }

    fn commit(&self, words: &Words<'_>) -> CommitRequest {
        let offsets = words.0.iter().filter_map(|word| {
            let (topic, rest) = word.split_once(':')?;
            let (partition, offset) = rest.split_once('=')?;
            let (offset, metadata) = offset.split_once('/').unwrap_or((offset, ""));
            let known = self.topics.image.topic_by_name(topic);
            Some(NewOffset {
                topic: topic.into(),
                topic_id: known.map_or(TopicId::NONE, |topic| topic.id),
                partition: partition.parse().unwrap(),
                offset: Offset(offset.parse().unwrap()),
                leader_epoch: match words.has("copy") {
                    true => LeaderEpoch::MIRRORED,
                    false => LeaderEpoch(1),
                },
                metadata: metadata.into(),
            })
        });
        CommitRequest {
            group: words.group(),
            generation: words.number("generation", -1),
            member: words.member(),
            instance: words.instance(),
            predates_member_epochs: words.has("old-client"),
            retention_ms: words.named("retention").map(|ms| ms.parse().unwrap()),
            offsets: offsets.collect(),
            transaction: words.transaction(),
        }
    }

    fn fetch(&self, words: &Words<'_>) -> FetchRequest {
        let asked = words.0.iter().filter_map(|word| word.split_once(':'));
        let asked = asked.map(|(topic, partitions)| {
            let partitions = partitions.split(',').map(|p| p.parse().unwrap());
            (topic.into(), partitions.collect())
        });
        let asked: TopicPartitions = asked.collect();
        FetchRequest {
            group: words.group(),
            member: words.named("member").map(Into::into),
            epoch: words.number("epoch", -1),
            partitions: (!asked.is_empty()).then_some(asked),
            stability: match words.has("stable") {
                true => Stability::Required,
                false => Stability::Any,
            },
            image: self.topics.image.clone(),
        }
    }

    fn advance(&mut self, ms: i64) {
        let end = self.now + ms;
        while let Some(at) = self.shard.next_tick().filter(|at| *at <= end) {
            self.now = at.max(self.now);
            let before = self.output.len();
            let effects = self.shard.tick(Now::at(self.now.0));
            self.carry_out(effects);
            if self.output.len() > before {
                self.output.insert(before, format!("at {}:", self.now));
            }
        }
        self.now = end;
    }

    fn restart(&mut self) {
        self.shard = Shard::new(self.settings.clone());
        self.log.load(&mut self.shard);
        let effects = self.shard.loaded(Now::at(self.now.0));
        self.carry_out(effects);
    }

    fn settle(&mut self, written: Result<(), ErrorCode>) {
        for write in self.held.take().into_iter().flatten() {
            self.write(write, written);
        }
    }

    fn carry_out(&mut self, effects: Vec<EffectOf<Shard>>) {
        for effect in effects {
            match effect {
                Effect::WriteMarkers { .. } => panic!("groups write no markers"),
                Effect::Answer { to, answer } => self.tell(&to, &answer),
                Effect::Write { records, purpose } => self.begin_write((records, None, purpose)),
                Effect::WriteInTransaction {
                    records,
                    transaction,
                    purpose,
                } => self.begin_write((records, Some(transaction.producer.id), purpose)),
            }
        }
    }

    fn begin_write(&mut self, write: Held) {
        let of = write.1.map(|id| format!(" for producer {id}"));
        let of = of.unwrap_or_default();
        for record in &write.0 {
            let shown = show_record(record, &self.topics);
            self.output.push(format!("write {shown}{of}"));
        }
        match &mut self.held {
            Some(held) => held.push_back(write),
            None => self.write(write, Ok(())),
        }
    }

    fn write(&mut self, (records, producer_id, purpose): Held, written: Result<(), ErrorCode>) {
        if written.is_ok() {
            for record in &records {
                self.log.append(&mut self.shard, producer_id, record);
            }
        }
        let effects = self.shard.written(Now::at(self.now.0), purpose, written);
        self.carry_out(effects);
    }

    fn tell(&mut self, to: &str, answer: &Answer) {
        let to = match to {
            "" => String::new(),
            to => format!("{to}: "),
        };
        self.output
            .push(format!("{to}{}", show(answer, &self.topics)));
    }
}

fn leave(words: &Words<'_>) -> LeaveRequest {
    let instance = words.instance();
    let members = match words.0.first().filter(|word| !word.contains('=')) {
        Some(members) => members.split(',').collect(),
        None => vec![""],
    };
    let members = members.into_iter().map(|member| LeavingMember {
        member: member.into(),
        instance: instance.clone(),
    });
    LeaveRequest {
        group: words.group(),
        members: members.collect(),
    }
}
