//! Sends the requests of one scenario, and summarises their answers without ids, epochs and error messages.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use klamm::model::{ErrorCode, Offset, TopicId};
use klamm::protocol::consumer_group_heartbeat::TopicPartitions;
use klamm::protocol::share_acknowledge::{AcknowledgePartition, AcknowledgeTopic};
use klamm::protocol::{
    alter_share_group_offsets as alter, delete_groups, delete_share_group_offsets as delete,
    describe_share_group_offsets as offsets, find_coordinator,
    incremental_alter_configs as configs, share_acknowledge, share_fetch, share_group_describe,
    share_group_heartbeat,
};
use klamm_harness::eventually;
use klamm_harness::wire::Wire;

use super::Step;

const GROUP_RESOURCE: i8 = 32;

/// A topic with one partition, and a group that starts at its first record.
pub struct Scenario {
    /// Also that of both.
    pub name: String,
    address: SocketAddr,
    topic_id: TopicId,
    senders: BTreeMap<String, Sender>,
}

struct Sender {
    wire: Wire,
    member_epoch: i32,
    session_epoch: i32,
}

/// A step with its defaults filled in.
struct Call<'a> {
    step: Step<'a>,
    sender: &'a mut Sender,
    group: String,
    topic: Option<String>,
    topic_id: TopicId,
    partition: i32,
}

impl Scenario {
    pub fn new(address: SocketAddr, name: &str) -> Scenario {
        let mut wire = Wire::kafka(address).unwrap();
        wire.create_topic(name, 1, &[]);
        eventually("the topic exists", || wire.topic(name).error_code.is_ok());
        wire.call::<find_coordinator::Api>(&find_coordinator::Request {
            coordinator_keys: vec![name.into()],
            ..Default::default()
        });
        let mut scenario = Scenario {
            name: name.into(),
            address,
            topic_id: wire.topic(name).topic_id,
            senders: BTreeMap::new(),
        };
        scenario.ask(Step("admin configure share.auto.offset.reset=earliest"), 0);
        scenario
    }

    pub fn ask(&mut self, step: Step, wait_ms: i32) -> String {
        let connect = || Sender {
            wire: Wire::kafka(self.address).unwrap(),
            member_epoch: 0,
            session_epoch: 0,
        };
        let topic = step.text("topic", &self.name);
        let mut call = Call {
            step,
            sender: self
                .senders
                .entry(step.sender().into())
                .or_insert_with(connect),
            group: step.get("group", self.name.clone()),
            topic_id: if topic.as_ref() == Some(&self.name) {
                self.topic_id
            } else {
                TopicId::random()
            },
            topic,
            partition: step.get("partition", 0),
        };
        match step.verb() {
            "append" => format!(
                "at {}",
                call.sender
                    .wire
                    .append(&self.name, &vec!["job"; step.get("records", 1)])
            ),
            "configure" => call.configure(),
            "join" => {
                eventually("it has joined", || call.heartbeat().contains("[0]"));
                "ok".into()
            }
            "disconnect" => {
                self.senders.remove(step.sender());
                "ok".into()
            }
            "heartbeat" => call.heartbeat(),
            "fetch" => call.fetch(wait_ms),
            "acknowledge" => call.acknowledge(),
            "describe" => call.describe(),
            "describe-offsets" => call.describe_offsets(),
            "alter-offsets" => call.alter_offsets(),
            "delete-offsets" => call.delete_offsets(),
            "delete-group" => call.delete_group(),
            other => panic!("unknown verb {other}"),
        }
    }
}

impl Call<'_> {
    fn configure(self) -> String {
        let set = self
            .step
            .options()
            .map(|(name, value)| configs::AlterableConfig {
                name: name.into(),
                config_operation: configs::AlterConfigOp::Set as i8,
                value: Some(value.into()),
            });
        let request = configs::Request {
            resources: vec![configs::AlterConfigsResource {
                resource_type: GROUP_RESOURCE,
                resource_name: self.group,
                configs: set.collect(),
            }],
            validate_only: false,
        };
        let response = self.sender.wire.call::<configs::Api>(&request);
        summary(response.responses[0].error_code, [])
    }

    fn heartbeat(&mut self) -> String {
        let request = share_group_heartbeat::Request {
            group_id: self.group.clone(),
            member_id: self.member().unwrap(),
            member_epoch: self.step.get("epoch", self.sender.member_epoch),
            rack_id: self.step.text("rack", "null"),
            subscribed_topic_names: self
                .topic
                .as_ref()
                .map(|it| it.split_terminator(',').map(String::from).collect()),
        };
        let response = self
            .sender
            .wire
            .call::<share_group_heartbeat::Api>(&request);
        if response.error_code.is_ok() {
            self.sender.member_epoch = response.member_epoch.max(0);
        }
        let assigned = response.assignment.iter().map(|it| {
            let partitions = it.topic_partitions.iter().flat_map(|it| &it.partitions);
            format!("assigned {:?}", Vec::from_iter(partitions))
        });
        summary(
            response.error_code,
            assigned.chain((response.member_epoch < 0).then(|| "left".into())),
        )
    }

    fn fetch(mut self, wait_ms: i32) -> String {
        let max_records = self.step.get("max", 100);
        let forgotten = self.step.text("forget", "null").map(|it| TopicPartitions {
            topic_id: self.topic_id,
            partitions: vec![it.parse().unwrap()],
        });
        let request = share_fetch::Request {
            group_id: self.step.text("group", &self.group),
            member_id: self.member(),
            share_session_epoch: self.session_epoch(),
            max_wait_ms: if max_records == 0 { 0 } else { wait_ms },
            min_bytes: max_records.min(1),
            max_bytes: self.step.get("bytes", max_records << 16),
            max_records,
            batch_size: max_records,
            share_acquire_mode: self.step.get("mode", share_fetch::RECORD_LIMIT),
            is_renew_ack: self.step.get("renew", false),
            topics: self.topics(),
            forgotten_topics_data: Vec::from_iter(forgotten),
        };
        let response = self.sender.wire.call::<share_fetch::Api>(&request);
        self.advance_session(response.error_code);
        let partitions = response.responses.iter().flat_map(|it| &it.partitions);
        summary(response.error_code, partitions.map(fetched))
    }

    fn acknowledge(mut self) -> String {
        let request = share_acknowledge::Request {
            group_id: self.step.text("group", &self.group),
            member_id: self.member(),
            share_session_epoch: self.session_epoch(),
            is_renew_ack: self.step.get("renew", false),
            topics: self.topics(),
        };
        let response = self.sender.wire.call::<share_acknowledge::Api>(&request);
        self.advance_session(response.error_code);
        let partitions = response.responses.iter().flat_map(|it| &it.partitions);
        summary(
            response.error_code,
            partitions.map(|it| summary(it.error_code, [])),
        )
    }

    fn describe(self) -> String {
        let request = share_group_describe::Request {
            group_ids: vec![self.group],
            ..Default::default()
        };
        let group = &self
            .sender
            .wire
            .call::<share_group_describe::Api>(&request)
            .groups[0];
        let members = group.members.iter().map(|it| {
            format!(
                "{} reads {}",
                it.member_id,
                it.subscribed_topic_names.join("+")
            )
        });
        let state = group.error_code.is_ok().then(|| {
            format!(
                "{} with the assignor {}",
                group.group_state, group.assignor_name
            )
        });
        summary(group.error_code, members.chain(state))
    }

    fn describe_offsets(self) -> String {
        let topics = self.topic.map(|topic_name| {
            vec![offsets::RequestTopic {
                topic_name,
                partitions: vec![self.partition],
            }]
        });
        let request = offsets::Request {
            groups: vec![offsets::RequestGroup {
                group_id: self.group,
                topics,
            }],
        };
        let group = &self.sender.wire.call::<offsets::Api>(&request).groups[0];
        let partitions = group.topics.iter().flat_map(|it| &it.partitions);
        summary(
            group.error_code,
            partitions.map(|it| {
                format!(
                    "{} start {} lag {}",
                    summary(it.error_code, []),
                    it.start_offset,
                    it.lag
                )
            }),
        )
    }

    fn alter_offsets(self) -> String {
        let topic = self.topic.map(|topic_name| alter::RequestTopic {
            topic_name,
            partitions: vec![alter::RequestPartition {
                partition_index: self.partition,
                start_offset: Offset(self.step.get("start", 0)),
            }],
        });
        let response = self.sender.wire.call::<alter::Api>(&alter::Request {
            group_id: self.group,
            topics: Vec::from_iter(topic),
        });
        let partitions = response.responses.iter().flat_map(|it| &it.partitions);
        summary(
            response.error_code,
            partitions.map(|it| summary(it.error_code, [])),
        )
    }

    fn delete_offsets(self) -> String {
        let topic = self
            .topic
            .map(|topic_name| delete::RequestTopic { topic_name });
        let response = self.sender.wire.call::<delete::Api>(&delete::Request {
            group_id: self.group,
            topics: Vec::from_iter(topic),
        });
        summary(
            response.error_code,
            response
                .responses
                .iter()
                .map(|it| summary(it.error_code, [])),
        )
    }

    fn delete_group(self) -> String {
        let request = delete_groups::Request {
            groups_names: vec![self.group],
        };
        let response = self.sender.wire.call::<delete_groups::Api>(&request);
        summary(response.results[0].error_code, [])
    }

    fn member(&self) -> Option<String> {
        self.step.text("member", self.step.sender())
    }

    fn session_epoch(&self) -> i32 {
        self.step.get("epoch", self.sender.session_epoch)
    }

    fn advance_session(&mut self, code: ErrorCode) {
        if code.is_ok() {
            self.sender.session_epoch = self.session_epoch() + 1;
        }
    }

    fn topics(&self) -> Vec<AcknowledgeTopic> {
        Vec::from_iter(self.topic.iter().map(|_| AcknowledgeTopic {
            topic_id: self.topic_id,
            partitions: vec![AcknowledgePartition {
                partition_index: self.partition,
                acknowledgement_batches: self.step.acknowledgements(),
            }],
        }))
    }
}

/// Lists single offsets, each with its delivery count after the first, since brokers may cut the ranges anywhere.
fn fetched(data: &share_fetch::PartitionData) -> String {
    let mut text = summary(data.error_code, []);
    if !data.acknowledge_error_code.is_ok() {
        text += &format!(" acknowledgement {}", data.acknowledge_error_code);
    }
    if !data.acquired_records.is_empty() {
        text += " acquired";
    }
    for range in &data.acquired_records {
        for offset in range.first_offset.0..=range.last_offset.0 {
            text += &match range.delivery_count {
                1 => format!(" {offset}"),
                count => format!(" {offset}#{count}"),
            };
        }
    }
    text
}

fn summary(code: ErrorCode, parts: impl IntoIterator<Item = String>) -> String {
    let mut parts = Vec::from_iter(parts);
    parts.sort();
    parts.insert(
        0,
        if code.is_ok() {
            "ok".into()
        } else {
            code.to_string()
        },
    );
    parts.join(", ")
}
