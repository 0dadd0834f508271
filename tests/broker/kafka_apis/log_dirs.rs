//! Log directories.

use klamm::model::ErrorCode;
use klamm::protocol::alter_replica_log_dirs::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use klamm::protocol::describe_log_dirs::DescribableLogDirTopic;
use klamm::protocol::{alter_replica_log_dirs, describe_log_dirs};
use klamm_harness::Setup;

use super::ask;

#[test]
fn log_dirs_contain_the_size_of_each_log() {
    let setup = Setup::new();
    let broker = setup.start();
    let mut wire = broker.connect_kafka();
    wire.create_topic("t", 2, &[]);
    wire.append("t", &["a value of some bytes"]);
    let mut sizes = |topics| {
        let request = describe_log_dirs::Request { topics };
        let mut response = wire.call::<describe_log_dirs::Api>(&request);
        let dir = response.results.remove(0);
        assert_eq!(dir.error_code, ErrorCode::None);
        assert!(dir.log_dir.starts_with('/'), "{}", dir.log_dir);
        assert!(dir.total_bytes > dir.usable_bytes && dir.usable_bytes > 0);
        let topics = dir.topics.into_iter();
        let sizes = topics.flat_map(|topic| {
            topic
                .partitions
                .into_iter()
                .map(move |p| (topic.name.clone(), p.partition_index, p.partition_size > 0))
        });
        sizes.collect::<Vec<_>>()
    };
    assert_eq!(
        sizes(None),
        [("t".to_owned(), 0, true), ("t".to_owned(), 1, false)]
    );
    let one = DescribableLogDirTopic {
        topic: "t".into(),
        partitions: vec![1, 7],
    };
    assert_eq!(sizes(Some(vec![one])), [("t".to_owned(), 1, false)]);
}

#[test]
fn a_replica_can_only_be_moved_to_where_it_is() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    wire.create_topic("t", 2, &[]);
    let described = ask::<describe_log_dirs::Api>(&mut wire, 5, &Default::default());
    let path = described.results[0].log_dir.clone();
    assert!(!described.results[0].is_cordoned);
    let to = |path: &str, topic: &str, partitions: &[i32]| AlterReplicaLogDir {
        path: path.into(),
        topics: vec![AlterReplicaLogDirTopic {
            name: topic.into(),
            partitions: partitions.to_vec(),
        }],
    };
    let request = alter_replica_log_dirs::Request {
        dirs: vec![
            to(&path, "t", &[0, 2]),
            to("/elsewhere", "t", &[1]),
            to(&path, "u", &[0]),
        ],
    };
    for version in 1..=2 {
        let moved = ask::<alter_replica_log_dirs::Api>(&mut wire, version, &request);
        let returned = moved.results.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter();
            partitions.map(|p| (&*topic.topic_name, p.partition_index, p.error_code))
        });
        let expected = [
            ("t", 0, ErrorCode::None),
            ("t", 1, ErrorCode::LogDirNotFound),
            ("t", 2, ErrorCode::ReplicaNotAvailable),
            ("u", 0, ErrorCode::ReplicaNotAvailable),
        ];
        assert_eq!(returned.collect::<Vec<_>>(), expected);
    }
}
