//! Raft with a single voter, on a real disk; `cluster` and the modules that use it have several.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_raft::raft::{Entry, EntryNormal, EntryPayload};
use bytes::Bytes;
use tempfile::TempDir;
use uuid::Uuid;

use crate::codec::{LogBatch, LoggedProposal, encode};
use crate::storage::Storage;
use crate::{Leadership, NoPeers, Raft, RaftSettings};
use klamm_engine::metadata::{
    Endpoint, METADATA_VERSION, MetadataCommand, MetadataImage, ProposalId, SessionId,
};
use klamm_model::{BrokerId, Incarnation, TopicId};
use klamm_storage::meta::MetaStore;

mod away;
mod changes;
mod chaos;
mod cluster;
mod damage;
mod faults;
mod guard;
mod log;
mod observers;
mod oracle;
mod pre_vote;
mod proposals;
mod restarts;
mod snapshots;
mod succession;
mod upgrade;
mod voters;
mod wiped;

const NODE: BrokerId = BrokerId(1);

fn settings() -> RaftSettings {
    RaftSettings::new(NODE, vec![NODE])
}

fn start_with(dir: &Path, settings: RaftSettings) -> Raft {
    Raft::start(settings, MetaStore::open(dir).unwrap(), Arc::new(NoPeers)).unwrap()
}

async fn lead(raft: &Raft) -> u64 {
    let mut leadership = raft.leadership();
    let leader = |now: &Leadership| matches!(now, Leadership::Leader { .. });
    let led = tokio::time::timeout(Duration::from_secs(20), leadership.wait_for(leader));
    let now = *led.await.expect("it should lead by now").unwrap();
    match now {
        Leadership::Leader { term } => term,
        Leadership::Follower { .. } => unreachable!("it was waited for"),
    }
}

async fn start(dir: &Path) -> Raft {
    let raft = start_with(dir, settings());
    lead(&raft).await;
    raft
}

fn register() -> MetadataCommand {
    MetadataCommand::RegisterBroker {
        id: NODE,
        incarnation: Incarnation(Uuid::from_u128(7)),
        endpoints: vec![Endpoint {
            listener: "native".into(),
            host: "127.0.0.1".into(),
            port: 7070,
        }],
        rack: None,
        state: Default::default(),
        metadata_version_max: None,
    }
}

fn create(number: u128) -> MetadataCommand {
    MetadataCommand::CreateTopic {
        name: format!("topic-{number}").parse().unwrap(),
        id: TopicId(Uuid::from_u128(number + 1)),
        partitions: vec![vec![NODE]],
        configs: BTreeMap::new(),
    }
}

fn image(raft: &Raft) -> Arc<MetadataImage> {
    raft.image().borrow().clone()
}

/// Copies the directory, which is at least as hard as a crash: files are copied one after the other
/// while they are written. The file `mark` comes first, because it must not be newer than the rest.
fn copy(from: &Path) -> TempDir {
    let to = TempDir::new().unwrap();
    let mark = std::fs::read(from.join("mark")).unwrap();
    copy_into(from, to.path());
    std::fs::write(to.path().join("mark"), mark).unwrap();
    to
}

fn copy_into(from: &Path, to: &Path) {
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            std::fs::create_dir(&target).unwrap();
            copy_into(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}

fn open_storage(dir: &Path) -> Storage {
    let store = MetaStore::open(dir).unwrap();
    Storage::open(&store, 1 << 20, METADATA_VERSION).unwrap()
}

fn entry(index: u64, term: u64, sequence: u64, commands: &[MetadataCommand]) -> Entry<LogBatch> {
    let id = ProposalId {
        proposer: NODE,
        session: SessionId(Uuid::from_u128(1)),
        sequence,
    };
    let commands = Bytes::from(encode(&commands).unwrap());
    let proposals = vec![LoggedProposal { id, commands }];
    Entry {
        term,
        index,
        payload: EntryPayload::Normal(EntryNormal {
            data: LogBatch {
                proposals,
                voters: None,
            },
        }),
    }
}
