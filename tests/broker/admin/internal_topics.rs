//! No request breaks the topics in which brokers keep their own state.

use klamm::client::{Admin, Client, ClientError, NewTopic, Resource};
use klamm::model::{ErrorCode, Offset, TopicId};
use klamm::protocol::alter_configs::{self, AlterConfigsResource};
use klamm::protocol::delete_topics::{self, DeleteTopicState};
use klamm::protocol::describe_configs::RESOURCE_TOPIC;
use klamm::protocol::incremental_alter_configs::AlterConfigOp;
use klamm_harness::{Broker, ENCODINGS, Setup};

/// With a word for what each one holds.
const TOPICS: [(&str, &str); 3] = [
    ("__consumer_offsets", "committed offsets"),
    ("__transaction_state", "transactions"),
    ("_schemas", "wrong schema"),
];

async fn start() -> (Broker, Admin) {
    let setup = Setup::new()
        .with("groups.offsets_topic_num_partitions", 2)
        .with("transactions.state_log_num_partitions", 3)
        .with("topics.num_partitions", 4);
    let broker = setup.start();
    let client = Client::connect(&*broker.address.to_string()).await;
    (broker, client.unwrap().admin())
}

/// They are created as a user would, without any settings.
async fn start_with_topics() -> (Broker, Admin) {
    let (broker, admin) = start().await;
    for (name, _) in TOPICS {
        admin.create_topic(&named(name)).await.unwrap();
    }
    (broker, admin)
}

fn named(name: &str) -> NewTopic {
    NewTopic {
        name: name.into(),
        ..NewTopic::default()
    }
}

fn code<T>(result: Result<T, ClientError>) -> Option<ErrorCode> {
    result.err().and_then(|error| error.code())
}

async fn set(admin: &Admin, topic: &str, key: &str, value: &str) -> Result<(), ClientError> {
    let change = (key.into(), AlterConfigOp::Set, Some(value.into()));
    let topic = Resource::Topic(topic.into());
    admin.alter_configs(&topic, &[change]).await
}

#[tokio::test]
async fn they_are_deleted_only_with_a_confirmation_and_the_refusal_says_what_is_lost() {
    let (broker, admin) = start_with_topics().await;
    for (name, loss) in TOPICS {
        let id = admin.describe_topic(name).await.unwrap().id;
        for encoding in ENCODINGS {
            for (name, topic_id) in [(Some(name.into()), TopicId::NONE), (None, id)] {
                let request = delete_topics::Request {
                    topics: vec![DeleteTopicState { name, topic_id }],
                    ..Default::default()
                };
                let mut wire = broker.connect_as(encoding);
                let mut results = wire.call::<delete_topics::Api>(&request).responses;
                let refused = results.remove(0);
                assert_eq!(refused.error_code, ErrorCode::InvalidTopicException);
                let message = refused.error_message.unwrap();
                assert!(
                    message.contains(loss) && message.contains("--force"),
                    "{message}"
                );
            }
        }
        let of_another = admin.delete_internal_topic(name, TopicId::random()).await;
        assert_eq!(code(of_another), Some(ErrorCode::UnknownTopicId));
        admin.delete_internal_topic(name, id).await.unwrap();
        let again = admin.delete_topic(name).await;
        assert_eq!(code(again), Some(ErrorCode::UnknownTopicOrPartition));
    }
}

#[tokio::test]
async fn configs_that_break_them_are_refused_and_others_are_not() {
    let (broker, admin) = start_with_topics().await;
    for (name, _) in TOPICS {
        for (key, value) in [
            ("cleanup.policy", "delete"),
            ("cleanup.policy", "compact,delete"),
            ("max.message.bytes", "100"),
            ("delete.retention.ms", "0"),
            ("message.timestamp.before.max.ms", "0"),
            ("message.timestamp.after.max.ms", "0"),
            ("confluent.value.schema.validation", "true"),
        ] {
            let refused = code(set(&admin, name, key, value).await);
            assert_eq!(refused, Some(ErrorCode::InvalidConfig), "{name}: {key}");
        }
        // It resets all configs that it doesn't name.
        let replace = alter_configs::Request {
            resources: vec![AlterConfigsResource {
                resource_type: RESOURCE_TOPIC,
                resource_name: name.into(),
                configs: Vec::new(),
            }],
            validate_only: false,
        };
        let replaced = broker.connect_kafka().call::<alter_configs::Api>(&replace);
        assert_eq!(replaced.responses[0].error_code, ErrorCode::InvalidConfig);
        for (key, value) in [
            ("segment.bytes", "1048576"),
            ("max.message.bytes", "9000000"),
            ("max.message.bytes", "1048588"),
            ("retention.ms", "1"),
        ] {
            set(&admin, name, key, value).await.unwrap();
        }
    }
}

#[tokio::test]
async fn they_keep_their_partitions_and_their_records() {
    let (_broker, admin) = start_with_topics().await;
    for (name, _) in TOPICS {
        let more = admin.create_partitions(name, 10).await;
        assert_eq!(code(more), Some(ErrorCode::InvalidPartitions), "{name}");
        let deleted = admin.delete_records(name, 0, Offset(0)).await;
        assert_eq!(code(deleted), Some(ErrorCode::InvalidTopicException));
    }
}

#[tokio::test]
async fn users_create_them_only_as_the_brokers_need_them() {
    let (_broker, admin) = start().await;
    let two_partitions = NewTopic {
        partitions: Some(2),
        ..named("_schemas")
    };
    let refused = code(admin.create_topic(&two_partitions).await);
    assert_eq!(refused, Some(ErrorCode::InvalidPartitions));
    for ((name, _), partitions) in TOPICS.into_iter().zip([2, 3, 1]) {
        let in_the_way = admin
            .create_topic(&named(&name.replacen('_', ".", 1)))
            .await;
        assert_eq!(code(in_the_way), Some(ErrorCode::InvalidTopicException));
        let expiring = NewTopic {
            configs: vec![("cleanup.policy".into(), "delete".into())],
            ..named(name)
        };
        let refused = code(admin.create_topic(&expiring).await);
        assert_eq!(refused, Some(ErrorCode::InvalidConfig), "{name}");

        admin.create_topic(&named(name)).await.unwrap();
        let created = admin.describe_topic(name).await.unwrap();
        assert_eq!(created.partitions.len(), partitions, "{name}");
        let topic = Resource::Topic(name.into());
        let configs = admin.describe_configs(&topic).await.unwrap();
        let policy = configs.iter().find(|it| it.name == "cleanup.policy");
        assert_eq!(policy.unwrap().value.as_deref(), Some("compact"), "{name}");
    }
}
