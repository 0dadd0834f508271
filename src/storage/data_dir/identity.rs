//! The identity file: the node and the cluster that the data belongs to.
//!
//! It has no checksum, since earlier releases change it. A backup has one, and each is restored from the other.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::UNIX_EPOCH;

use super::LOGS_DIR;
use super::{DataDir, DataDirError, IDENTITY_FILE, Layout, checked, read_text, storage, value_of};
use crate::fs::{FileSystem, parent_of, read_all, replace_file};
use klamm_model::{BrokerId, ClusterId};
use klamm_record::checksum::crc32c;

/// The backup overrules the identity file, so a future layout must change the version in both.
const BACKUP_FILE: &str = "meta.backup";
/// This key shows that the directory was created by a build with authentication.
const AUTHENTICATION_KEY: &str = "knows.authentication";
const BRANCH_KEY: &str = "cluster.branch";

/// The node and the cluster that a data directory belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The node's id, unique in the cluster.
    pub node_id: BrokerId,
    /// The cluster's id, made when the cluster was.
    pub cluster_id: ClusterId,
}

impl DataDir {
    /// Whether a build without authentication has created the directory at `path`. It needn't be open.
    pub fn predates_authentication(fs: &dyn FileSystem, path: &Path) -> bool {
        read_all(fs, &path.join(IDENTITY_FILE))
            .is_ok_and(|it| value_of(&String::from_utf8_lossy(&it), AUTHENTICATION_KEY).is_none())
    }

    /// Whether the directory at `path` belongs to a node. It needn't be open.
    pub fn is_claimed(fs: &dyn FileSystem, path: &Path) -> bool {
        [IDENTITY_FILE, BACKUP_FILE]
            .iter()
            .any(|name| !matches!(read_text(fs, &path.join(name)), Ok(None)))
    }

    /// `None` for a new directory.
    pub fn identity(&self) -> Option<&Identity> {
        self.identity.as_ref()
    }

    /// Tells a cluster that was relocated or recovered from the one that it descends from. `None` for any other.
    pub fn branch(&self) -> Option<&str> {
        self.branch.as_deref()
    }

    /// A short form of [`Self::branch`].
    pub fn branch_checksum(&self) -> u32 {
        crc32c(self.branch().unwrap_or_default().as_bytes())
    }

    /// A number that stays the same for as long as the directory exists, and that a copy of its files doesn't have: when its
    /// folder of logs was created, or that folder's inode if the file system doesn't tell.
    pub fn place(&self) -> u64 {
        let Ok(folder) = std::fs::metadata(self.path.join(LOGS_DIR)) else {
            return 0;
        };
        let created = folder
            .created()
            .ok()
            .and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        match created.map(|age| age.as_nanos() as u64) {
            Some(nanos @ 1..) => nanos,
            _ => folder.ino(),
        }
    }

    /// Changes the branch. A new directory stores it when it is claimed.
    pub fn set_branch(&mut self, branch: &str) -> Result<(), DataDirError> {
        if let Some(text) = read_text(&*self.fs, &self.path.join(IDENTITY_FILE))? {
            self.write_identity(&with_value(&text, BRANCH_KEY, branch))?;
        }
        self.branch = Some(branch.to_owned());
        Ok(())
    }

    /// Fails if the directory belongs to another node.
    pub fn check_node(&self, node_id: BrokerId) -> Result<(), DataDirError> {
        match &self.identity {
            Some(mine) if mine.node_id != node_id => Err(DataDirError::Identity {
                file: self.path.join(IDENTITY_FILE),
                reason: format!(
                    "the data belongs to node {} of cluster {}, but this is node {node_id}",
                    mine.node_id, mine.cluster_id
                ),
            }),
            _ => Ok(()),
        }
    }

    /// Writes `identity` to a new directory. Fails if the directory has another one.
    pub fn claim(&mut self, identity: &Identity) -> Result<(), DataDirError> {
        match &self.identity {
            Some(mine) if mine == identity => Ok(()),
            Some(mine) => Err(DataDirError::Identity {
                file: self.path.join(IDENTITY_FILE),
                reason: format!(
                    "the data belongs to node {} of cluster {}, but this is node {} of cluster {}",
                    mine.node_id, mine.cluster_id, identity.node_id, identity.cluster_id
                ),
            }),
            None => {
                let mut text = format!(
                    "version={}\nnode.id={}\ncluster.id={}\n{AUTHENTICATION_KEY}=true\n",
                    Layout::Plain.version(),
                    identity.node_id,
                    identity.cluster_id
                );
                if let Some(branch) = &self.branch {
                    text = with_value(&text, BRANCH_KEY, branch);
                }
                // An earlier run may have created the directory and been killed before the sync.
                self.sync(parent_of(&self.path))?;
                self.write_identity(&text)?;
                self.identity = Some(identity.clone());
                Ok(())
            }
        }
    }

    fn write_identity(&self, text: &str) -> Result<(), DataDirError> {
        checked::write(&*self.fs, &self.path.join(BACKUP_FILE), text)?;
        let file = self.path.join(IDENTITY_FILE);
        replace_file(&*self.fs, &file, text.as_bytes()).map_err(storage("write", &file))
    }
}

/// Reads the identity and the branch, and repairs their files. `None` for a new directory.
pub(super) fn read(
    fs: &dyn FileSystem,
    data_dir: &Path,
) -> Result<Option<(Identity, Option<String>)>, DataDirError> {
    let (file, backup_file) = (data_dir.join(IDENTITY_FILE), data_dir.join(BACKUP_FILE));
    let (text, backup) = (read_text(fs, &file)?, checked::read(fs, &backup_file)?);
    let Some(trusted) = backup.as_deref().or(text.as_deref()) else {
        return Ok(None);
    };
    let parsed = parse(trusted).map_err(|reason| DataDirError::Identity {
        file: file.clone(),
        reason,
    })?;
    if backup.is_none() {
        if let Err(error) = checked::write(fs, &backup_file, trusted) {
            log::warn!("{error}; the next start tries again");
        }
    } else if parse(text.as_deref().unwrap_or_default()).as_ref() != Ok(&parsed) {
        log::warn!(
            "{} is missing or damaged: restoring it from {BACKUP_FILE}",
            file.display()
        );
        // The last run may have used the journal.
        let restored = with_value(trusted, "version", Layout::WithJournal.version());
        replace_file(fs, &file, restored.as_bytes()).map_err(storage("write", &file))?;
    }
    Ok(Some(parsed))
}

fn parse(text: &str) -> Result<(Identity, Option<String>), String> {
    let node_id = value_of(text, "node.id").and_then(|v| v.parse().ok());
    let cluster_id = value_of(text, "cluster.id").filter(|v| !v.is_empty());
    match (value_of(text, "version"), node_id, cluster_id) {
        (Some(version), ..) if !Layout::is_supported(version) => Err(format!(
            "this build doesn't support layout version {version}"
        )),
        (Some(_), Some(node_id), Some(cluster_id)) => {
            let identity = Identity {
                node_id: BrokerId(node_id),
                cluster_id: ClusterId(cluster_id.to_owned()),
            };
            Ok((identity, value_of(text, BRANCH_KEY).map(str::to_owned)))
        }
        _ => Err("version, node.id or cluster.id is missing or invalid".into()),
    }
}

/// The text with this `key=value` as its first line.
pub(super) fn with_value(text: &str, key: &str, value: &str) -> String {
    let prefix = format!("{key}=");
    let others = text
        .split_inclusive('\n')
        .filter(|line| !line.starts_with(&prefix));
    format!("{prefix}{value}\n{}", String::from_iter(others))
}
