//! [`Disk`]: all that a [`Tail`](super::tail::Tail) knows of files. Tests replace it with a simulation.

use std::fs::File;
use std::io;
use std::os::unix::fs::{DirEntryExt, FileExt};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use cap_std::fs::{Metadata, MetadataExt};
use klamm_connect::{Access, Place, Sandbox};

use super::names::join;

/// A file's metadata. Times are nanoseconds since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stat {
    pub device: u64,
    pub inode: u64,
    /// Tells the files apart that have had an inode. Not all file systems record it.
    pub created: Option<i64>,
    pub modified: i64,
    pub size: u64,
}

impl Stat {
    /// All names of a file have the same identity. It may change when the machine restarts.
    pub fn identity(&self) -> Identity {
        (self.device, self.inode, self.created)
    }
}

pub type Identity = (u64, u64, Option<i64>);

/// What a name stands for.
pub enum Node {
    File(Stat),
    /// A link to a file: the target's path, and its metadata if it exists.
    Link(String, Option<Stat>),
    /// A directory, or a link to one.
    Directory(Stat),
    /// A pipe, a socket or a device.
    Special,
}

/// Paths with what they stand for.
pub type Nodes = Vec<(String, io::Result<Node>)>;

pub trait Disk: Send {
    /// The entries of a directory that `is_wanted` accepts by their path and inode.
    fn list(&self, directory: &str, is_wanted: &dyn Fn(&str, u64) -> bool) -> io::Result<Nodes>;

    fn open(&self, path: &str) -> io::Result<Arc<dyn OpenFile>>;
}

/// Stays readable when the file is renamed or deleted.
pub trait OpenFile: Send + Sync {
    fn stat(&self) -> io::Result<Stat>;

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize>;
}

impl Disk for Sandbox {
    fn list(&self, directory: &str, is_wanted: &dyn Fn(&str, u64) -> bool) -> io::Result<Nodes> {
        let mut nodes = Vec::new();
        for entry in locate(self, directory)?.open_directory()?.entries()? {
            let entry = entry?;
            let name = entry.file_name();
            let path = join(directory, &name.to_string_lossy());
            if !is_wanted(&path, entry.ino()) {
                continue;
            }
            let node = match entry.metadata() {
                _ if name.to_str().is_none() => Err(io::Error::other("its name isn't UTF-8")),
                Ok(metadata) if metadata.is_symlink() => follow_link(self, &path),
                other => other.map(|metadata| node(&metadata)),
            };
            nodes.push((path, node));
        }
        Ok(nodes)
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn OpenFile>> {
        Ok(Arc::new(locate(self, path)?.open()?))
    }
}

impl OpenFile for File {
    fn stat(&self) -> io::Result<Stat> {
        Ok(stat(&Metadata::from_file(self)?))
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        FileExt::read_at(self, buffer, position)
    }
}

fn locate(sandbox: &Sandbox, path: impl AsRef<std::path::Path>) -> io::Result<Place> {
    sandbox.locate(path, Access::Read).map_err(io::Error::other)
}

/// Doesn't open the target, which the writer of a pipe would notice.
fn follow_link(sandbox: &Sandbox, path: &str) -> io::Result<Node> {
    let target = locate(sandbox, path)?;
    if let Ok(directory) = target.open_directory() {
        return Ok(node(&directory.dir_metadata()?));
    }
    let parts = target.path().parent().zip(target.path().file_name());
    let (parent, name) = parts.ok_or(io::ErrorKind::NotFound)?;
    let directory = locate(sandbox, parent)?.open_directory()?;
    let metadata = directory.symlink_metadata(name)?;
    let link = |target: &Place, stat| Node::Link(target.to_string(), stat);
    if metadata.is_symlink() {
        // Its target is missing, but may have rotations.
        let missing = locate(sandbox, parent.join(directory.read_link_contents(name)?));
        return Ok(link(&missing.map_err(|_| io::ErrorKind::NotFound)?, None));
    }
    Ok(match node(&metadata) {
        Node::File(stat) => link(&target, Some(stat)),
        other => other,
    })
}

fn node(metadata: &Metadata) -> Node {
    match metadata {
        _ if metadata.is_file() => Node::File(stat(metadata)),
        _ if metadata.is_dir() => Node::Directory(stat(metadata)),
        _ => Node::Special,
    }
}

fn stat(metadata: &Metadata) -> Stat {
    let nanoseconds = |time: io::Result<cap_std::time::SystemTime>| {
        let age = time.ok()?.into_std().duration_since(UNIX_EPOCH).ok()?;
        i64::try_from(age.as_nanos()).ok().filter(|&age| age > 0)
    };
    Stat {
        device: metadata.dev(),
        inode: metadata.ino(),
        created: nanoseconds(metadata.created()),
        modified: nanoseconds(metadata.modified()).unwrap_or(0),
        size: metadata.len(),
    }
}
