//! Decisions about the pointers into the bucket.

use super::*;
use crate::metadata::change::Change;
use crate::metadata::remote::RemoteCommand;
use klamm_model::{ErrorCode, LeaderEpoch};

#[test]
fn a_job_that_began_before_a_suspicion_cannot_end_it() {
    let mut image = cluster(1);
    image.replay(&create("t", 1, &[&[1]]));
    let partition = image.topic_by_name("t").unwrap().partition_id(0);
    let commit = |sequence| RemoteCommand::Commit {
        partition,
        epoch: LeaderEpoch(0),
        sequence,
        manifest: None,
    };
    let suspect = RemoteCommand::Suspect {
        partition: Some(partition),
    };
    image.replay(&MetadataCommand::Remote(commit(1)));
    image.replay(&MetadataCommand::Remote(suspect));
    let refusal = |sequence| {
        let decided = Change::Remote(commit(sequence)).decide(&image, &decisions::settings());
        decided[0].as_ref().err().map(|refusal| refusal.code)
    };
    let reconciling = image.remote().log(partition).next_sequence();
    assert_eq!(
        [2, reconciling].map(refusal),
        [Some(ErrorCode::InvalidUpdateVersion), None]
    );
}
