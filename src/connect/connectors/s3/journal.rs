//! [`Journal`]: the object through which a partition's files are committed.
//!
//! Where a file ends may depend on the clock, on memory and on the config, and its records may have been compacted away
//! since. So a successor can't write the same files again, and names alone don't tell it which records they hold. A
//! commit therefore takes three steps:
//!
//! 1. The journal is replaced by one with the next offset *and the contents of the files*, on the condition that it
//!    hasn't changed since this task read or wrote it. This request decides. Of two tasks that started at the same
//!    offset only one gets past it, and the other starts again.
//! 2. Each file is written under its name, on the condition that the name is free. This can be repeated by anybody.
//! 3. The journal is replaced by one without the files.
//!
//! A task that finds files in the journal continues at step 2.
//!
//! So each file is uploaded twice. With only names in the journal, a replaced task's upload could arrive after its
//! successor has written the same records. With the ids of multipart uploads, the usual lifecycle rule that aborts those
//! could remove committed files, and `object_store` can't complete one on the condition that its name is free.
//!
//! The object is `<klamm.journal.dir>/<connector>/<topic>/<partition>.journal`: one line of JSON ([`State`]), followed
//! by the contents of the files in their order.

use bytes::Bytes;
use klamm_connect::{ConfigError, Error, ErrorKind, Result, Settings, TaskContext, TopicPartition};
use object_store::path::Path;
use serde::{Deserialize, Serialize};

use super::concurrently;
use super::layout::{self, Name, escape};
use super::store::{Store, Version};

/// A later format that this code would misread gets a higher number.
const FORMAT: u32 = 1;
const EXTENSION: &str = "journal";
/// For how many topics of the same name a journal remembers the offset.
const TOPICS_MAX: usize = 16;

/// A complete file.
#[derive(Serialize, Deserialize)]
pub struct File {
    #[serde(flatten)]
    name: Name,
    /// The same for two files only if they have the same records.
    id: String,
    size: usize,
    #[serde(skip)]
    contents: Bytes,
}

impl File {
    pub fn new(name: Name, id: String, contents: Vec<u8>) -> File {
        File {
            name,
            id,
            size: contents.len(),
            contents: contents.into(),
        }
    }

    /// Writes the file unless it is there. If another file has its name, from an earlier topic of the same name or
    /// from before a reset of the offsets, the id becomes part of the name.
    async fn publish(&self, store: &Store) -> Result<()> {
        for path in [self.name.path()?, self.name.path_with(&self.id)?] {
            let contents = self.contents.clone();
            if (store.write(&path, None, contents, Some(&self.id)).await?).is_some() {
                return Ok(());
            }
            match store.head(&path).await? {
                Some(head) if head.id.as_ref() == Some(&self.id) => return Ok(()),
                Some(_) => {}
                None => return Err(contended(&path)),
            }
        }
        // The name with the id is taken, so it is this file, which has lost its metadata.
        Ok(())
    }

    /// Like [`File::publish`], but the other file that had the name may have been deleted since the first attempt.
    async fn publish_again(&self, store: &Store) -> Result<()> {
        match store.head(&self.name.path_with(&self.id)?).await? {
            Some(_) => Ok(()),
            None => self.publish(store).await,
        }
    }
}

#[derive(Default, Serialize, Deserialize)]
struct State {
    format: u32,
    /// Counts the writes. An ETag is a hash of the contents, so without this an old one could become valid again.
    sequence: u64,
    /// The most recently committed is last.
    positions: Vec<Position>,
    files: Vec<File>,
}

#[derive(Serialize, Deserialize)]
struct Position {
    topic_id: String,
    next_offset: i64,
}

impl State {
    fn parse(mut bytes: Bytes) -> Result<State, String> {
        let line = bytes.split_to(memchr::memchr(b'\n', &bytes).map_or(0, |end| end + 1));
        let mut state: State = serde_json::from_slice(&line).map_err(|it| it.to_string())?;
        if state.format > FORMAT {
            return Err("it was written by a later release".into());
        }
        for file in &mut state.files {
            if file.size > bytes.len() {
                return Err("it is incomplete".into());
            }
            file.contents = bytes.split_to(file.size);
        }
        Ok(state)
    }

    /// The files share the result's memory afterwards.
    fn encode(&mut self) -> Bytes {
        let mut bytes = serde_json::to_vec(self).expect("the state is plain data");
        bytes.push(b'\n');
        let mut start = bytes.len();
        bytes.reserve_exact(self.files.iter().map(|file| file.size).sum());
        for file in &mut self.files {
            bytes.extend_from_slice(&std::mem::take(&mut file.contents));
        }
        let bytes = Bytes::from(bytes);
        for file in &mut self.files {
            file.contents = bytes.slice(start..start + file.size);
            start += file.size;
        }
        bytes
    }
}

/// The journals of one connector.
pub struct Journals {
    store: Store,
    directory: String,
}

impl Journals {
    pub fn new(settings: &Settings, store: Store, connector: &str) -> Result<Self, ConfigError> {
        let root = layout::configured_directory(settings, "klamm.journal.dir")?;
        if root.is_empty() {
            return Err(ConfigError::new("klamm.journal.dir", "must not be empty"));
        }
        let directory = format!("{root}/{}", escape(connector));
        Ok(Journals { store, directory })
    }

    /// Fails if the store ignores conditions, as some do without an error.
    pub async fn check_store(&self) -> Result<()> {
        let path = layout::path(&format!("{}/%probe", self.directory))?;
        let write = |replaced| self.store.write(&path, replaced, "probe\n".into(), None);
        let other_version = format!("\"{:032}\"", 0);
        write(None).await?;
        if write(None).await?.is_some() || write(Some(&other_version)).await?.is_some() {
            return Err(Error::fatal(
                "the store ignores If-None-Match or If-Match; to use it without the protection \
                 against replaced tasks, set enable.conditional.writes to false",
            ));
        }
        Ok(())
    }

    /// Reads a partition's journal, and completes its last commit.
    pub async fn open(&self, partition: &TopicPartition) -> Result<Journal> {
        let mut journal = Journal::read(&self.store, self.path(partition)?).await?;
        journal.topic_id = format!("{:032x}", partition.topic_id);
        if !journal.state.files.is_empty() {
            journal.publish_again().await?;
            journal.write().await?;
        }
        Ok(journal)
    }

    /// Removes the offsets of these partitions, or of all. That includes committed files which the store refuses, since
    /// a wrong `topics.dir` would otherwise hold up the partition for ever. The group's offset hasn't passed them.
    pub async fn forget(
        &self,
        partitions: Option<&[TopicPartition]>,
        context: &TaskContext,
    ) -> Result<()> {
        let mut paths: Vec<Path> = match partitions {
            Some(partitions) => {
                (partitions.iter().map(|it| self.path(it))).collect::<Result<_>>()?
            }
            None => self.store.list(&layout::path(&self.directory)?).await?,
        };
        paths.retain(|path| path.extension() == Some(EXTENSION));
        let jobs = paths.into_iter().map(|path| async move {
            let mut journal = Journal::read(&self.store, path).await?;
            match journal.publish_again().await {
                Err(error) if error.kind() == ErrorKind::Fatal => {
                    context.warn(&format!("giving up the files of {}: {error}", journal.path));
                }
                result => result?,
            }
            journal.state.positions.clear();
            journal.write().await
        });
        concurrently(jobs.collect()).await.map(drop)
    }

    fn path(&self, partition: &TopicPartition) -> Result<Path> {
        let (topic, number) = (escape(&partition.topic), partition.partition);
        layout::path(&format!("{}/{topic}/{number}.{EXTENSION}", self.directory))
    }
}

/// One partition's journal, as this task last saw it. It can't be used after an error.
pub struct Journal {
    store: Store,
    path: Path,
    topic_id: String,
    /// `None` until it exists.
    version: Option<Version>,
    state: State,
}

impl Journal {
    async fn read(store: &Store, path: Path) -> Result<Journal> {
        let (version, bytes) = store.read(&path).await?.unzip();
        let state = bytes.map(State::parse).transpose();
        let state = state.map_err(|cause| Error::fatal(format!("can't read {path}: {cause}")))?;
        Ok(Journal {
            store: store.clone(),
            path,
            topic_id: String::new(),
            version,
            state: state.unwrap_or_default(),
        })
    }

    /// The offset of the first record that isn't committed, if the journal knows this topic.
    pub fn position(&self) -> Option<i64> {
        let mut positions = self.state.positions.iter();
        let position = positions.find(|it| it.topic_id == self.topic_id)?;
        Some(position.next_offset)
    }

    /// Commits and publishes the files, which hold all records from [`Journal::position`] up to `next_offset`.
    pub async fn commit(&mut self, next_offset: i64, files: Vec<File>) -> Result<()> {
        let (positions, topic_id) = (&mut self.state.positions, self.topic_id.clone());
        positions.retain(|it| it.topic_id != topic_id);
        positions.drain(..positions.len().saturating_sub(TOPICS_MAX - 1));
        positions.push(Position {
            topic_id,
            next_offset,
        });
        self.state.files = files;
        self.write().await?;
        if self.state.files.is_empty() {
            return Ok(());
        }
        let files = std::mem::take(&mut self.state.files);
        concurrently(files.iter().map(|it| it.publish(&self.store)).collect()).await?;
        self.write().await
    }

    /// Takes the files out of the state, and publishes those that are missing.
    async fn publish_again(&mut self) -> Result<()> {
        let files = std::mem::take(&mut self.state.files);
        let jobs = files.iter().map(|it| it.publish_again(&self.store));
        concurrently(jobs.collect()).await.map(drop)
    }

    async fn write(&mut self) -> Result<()> {
        self.state.format = FORMAT;
        self.state.sequence += 1;
        let (contents, replaced) = (self.state.encode(), self.version.as_ref());
        let version = (self.store.write(&self.path, replaced, contents, None)).await?;
        self.version = Some(version.ok_or_else(|| contended(&self.path))?);
        Ok(())
    }
}

fn contended(path: &Path) -> Error {
    Error::retriable(format!("another task has written {path}"))
}
