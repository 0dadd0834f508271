//! Readmits a voter that has permanently lost its copy of the metadata, with a new copy.
//!
//! The voter itself is absent. So when this command is committed, a majority of the other voters has everything that
//! was committed before, and nothing depends on the lost copy any more (`docs/internals/adr/0012-voter-identity.md`).

use super::change::Decided;
use super::{MetadataCommand, MetadataImage, Refusal};
use klamm_model::{BrokerId, DirectoryId, ErrorCode};

/// Readmits a voter with this copy, even if its broker was unregistered. Refused while the broker is registered and not
/// fenced, because then its known copy isn't lost. Only for founders: once the voters have changed, the lost copy is
/// removed and the new one added.
pub fn readmit_voter(image: &MetadataImage, voter: BrokerId, directory: DirectoryId) -> Decided {
    if image.voters().is_some() {
        let message = format!(
            "This cluster replaces a lost copy of the metadata by itself: start node {voter} with its empty disk."
        );
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    if image
        .broker(voter)
        .is_some_and(|broker| !broker.is_fenced())
    {
        let message = format!("Broker {voter} is running, so its copy of the metadata isn't lost.");
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    if image.readmitted(voter) == Some(directory) {
        return Ok(Vec::new());
    }
    Ok(vec![MetadataCommand::ReadmitVoter { voter, directory }])
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::metadata::BrokerState;
    use klamm_model::Incarnation;

    fn image(state: BrokerState) -> MetadataImage {
        let mut image = MetadataImage::default();
        image.replay(&MetadataCommand::RegisterBroker {
            id: BrokerId(2),
            incarnation: Incarnation(Uuid::from_u128(1)),
            endpoints: Vec::new(),
            rack: None,
            state,
            metadata_version_max: None,
        });
        image
    }

    #[test]
    fn only_an_absent_voter_is_readmitted_and_with_one_copy() {
        let copy = DirectoryId(Uuid::from_u128(7));
        let readmit = |image: &MetadataImage, voter| readmit_voter(image, BrokerId(voter), copy);
        let gone = image(BrokerState::Fenced);
        assert_eq!(readmit(&gone, 1).unwrap().len(), 1, "it was unregistered");
        let there = readmit(&image(BrokerState::Unfenced), 2).unwrap_err();
        assert_eq!(there.code, ErrorCode::InvalidRequest);
        let mut gone = gone;
        for command in readmit(&gone, 2).unwrap() {
            gone.replay(&command);
        }
        assert_eq!(gone.readmitted(BrokerId(2)), Some(copy));
        assert_eq!(readmit(&gone, 2), Ok(Vec::new()));
    }
}
