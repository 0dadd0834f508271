//! The encoding of everything that Raft stores: MessagePack with named fields, so that fields can
//! be added.

use std::collections::BTreeMap;
use std::io::{BufRead, Write};
use std::sync::Arc;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::RaftError;
use klamm_engine::metadata::voters::Voters;
use klamm_engine::metadata::{MetadataCommand, ProposalId};

/// The content of a log entry: proposals that were written together.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct LogBatch {
    pub proposals: Vec<LoggedProposal>,
    /// The voters from this entry on, if it changes them. Its command says the same, but is decoded only when applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voters: Option<Arc<Voters>>,
}

impl LogBatch {
    /// The size of all commands.
    pub fn bytes(&self) -> u64 {
        let proposals = self.proposals.iter();
        proposals
            .map(|proposal| proposal.commands.len() as u64)
            .sum()
    }
}

/// A proposal, with its commands already encoded.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct LoggedProposal {
    pub id: ProposalId,
    pub commands: Bytes,
}

/// async-raft's answer to a write.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Applied {
    pub index: u64,
}

impl async_raft::AppData for LogBatch {}
impl async_raft::AppDataResponse for Applied {}

/// Fails only for types that MessagePack can't represent, of which there are none here.
pub(super) fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, RaftError> {
    to_bytes(value)
        .map_err(|error| RaftError::Damaged(format!("a value can't be encoded: {error}")))
}

pub(super) fn to_bytes(value: &impl Serialize) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    write(&mut bytes, value).map(|()| bytes)
}

/// `what` names the value in the error message.
pub(super) fn decode<T: DeserializeOwned>(what: &str, mut bytes: &[u8]) -> Result<T, RaftError> {
    read(&mut bytes)
        .map_err(|error| RaftError::Damaged(format!("{what} can't be decoded: {error}")))
}

/// The writer is a trait object, like the reader of [`read`], so that serde's code for a type is compiled only once.
pub(super) fn write(to: &mut dyn Write, value: &impl Serialize) -> Result<(), String> {
    rmp_serde::encode::write_named(to, value).map_err(|error| error.to_string())
}

pub(super) fn read<T: DeserializeOwned>(from: &mut dyn BufRead) -> Result<T, String> {
    klamm_wire::msgpack::read(from).map_err(|error| error.to_string())
}

/// Decodes the commands of a proposal. Fails if one needs a later metadata version than
/// `metadata_version_max`.
pub(super) fn decode_commands(
    bytes: &[u8],
    metadata_version_max: u16,
) -> Result<Vec<MetadataCommand>, RaftError> {
    let (needed, commands) = match decode::<Vec<MetadataCommand>>("a metadata command", bytes) {
        Ok(commands) => (
            commands.iter().map(MetadataCommand::needs).max(),
            Ok(commands),
        ),
        // A command from a later build comes together with the one that raises the version.
        Err(error) => (raised_to(bytes), Err(error)),
    };
    check_version(needed.unwrap_or(0), metadata_version_max)?;
    commands
}

/// Fails if the cluster uses a later metadata version than this build supports.
pub(super) fn check_version(spoken: u16, known: u16) -> Result<(), RaftError> {
    match spoken <= known {
        true => Ok(()),
        false => Err(RaftError::LaterVersion { spoken, known }),
    }
}

/// The metadata version to which a proposal raises the cluster, even if its other commands are
/// unknown.
fn raised_to(bytes: &[u8]) -> Option<u16> {
    /// The fields of any command; only the version matters.
    #[derive(Deserialize)]
    struct Fields {
        version: Option<u16>,
    }
    let commands: Vec<BTreeMap<String, Fields>> = decode("any command", bytes).ok()?;
    let raises = commands
        .iter()
        .filter_map(|command| command.get("SetMetadataVersion")?.version);
    raises.max()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    /// Commands of a later build.
    #[derive(Serialize)]
    enum Later {
        SetMetadataVersion { version: u16 },
        PaintTheTown { colour: &'static str },
    }

    #[test]
    fn a_proposal_of_a_later_build_is_not_reported_as_damaged() {
        let raise = Later::SetMetadataVersion { version: 6 };
        let paint = Later::PaintTheTown { colour: "red" };
        let proposal = encode(&[&raise, &paint]).unwrap();
        let refused = decode_commands(&proposal, 5).unwrap_err();
        let named = RaftError::LaterVersion {
            spoken: 6,
            known: 5,
        };
        assert_eq!(refused.to_string(), named.to_string());
        // The command is unknown although the version is supported, and without any version.
        let damaged = decode_commands(&proposal, 6).unwrap_err();
        assert_matches!(damaged, RaftError::Damaged(_), "{damaged}");
        let damaged = decode_commands(&encode(&[paint]).unwrap(), 5).unwrap_err();
        assert_matches!(damaged, RaftError::Damaged(_), "{damaged}");
    }

    #[test]
    fn a_command_of_a_later_version_is_not_replayed() {
        let command = MetadataCommand::ReadmitVoter {
            voter: klamm_model::BrokerId(1),
            directory: klamm_model::DirectoryId(uuid::Uuid::from_u128(1)),
        };
        let proposal = encode(&[command]).unwrap();
        assert_eq!(decode_commands(&proposal, 3).unwrap().len(), 1);
        let refused = decode_commands(&proposal, 2).unwrap_err();
        assert_matches!(
            refused,
            RaftError::LaterVersion {
                spoken: 3,
                known: 2
            }
        );
    }
}
