//! Deleted topics.

use super::*;
use crate::metadata::delete_topics::{TopicRef, delete_topics};
use klamm_model::ErrorCode as E;

#[test]
fn topics_are_deleted_by_name_or_id_but_not_one_that_is_named_twice() {
    let created = [
        create("a", 1, &[&[1]]),
        create("b", 2, &[&[1]]),
        create("c", 3, &[&[1]]),
    ];
    let image = image(&created);
    let request = [
        TopicRef::Name("a".into()),
        TopicRef::Id(topic_id(2)),
        TopicRef::Name("c".into()),
        TopicRef::Id(topic_id(1)),
        TopicRef::Name("no such".into()),
        TopicRef::Id(topic_id(9)),
    ];
    let delete = |id| Ok(vec![MetadataCommand::DeleteTopic { id: topic_id(id) }]);
    let decided = delete_topics(&image, &request);
    let decided: Vec<_> = decided.into_iter().map(|d| d.map_err(|e| e.code)).collect();
    let expected = [
        Err(E::InvalidRequest),
        delete(2),
        delete(3),
        Err(E::InvalidRequest),
        Err(E::UnknownTopicOrPartition),
        Err(E::UnknownTopicId),
    ];
    assert_eq!(decided, expected);
}
