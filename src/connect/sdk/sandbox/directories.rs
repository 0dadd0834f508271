//! The directories in which connectors may read and write.
//!
//! A path is resolved first, to find its directory. It is then opened relative to that directory's handle, which refuses
//! to leave it, so a symbolic link that is swapped in meanwhile doesn't lead out either.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::{fmt, io};

use cap_std::fs::{Dir, OpenOptions, OpenOptionsExt};
use rustix::fs::OFlags;

use crate::{Error, Result};

/// What a connector may do in a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    /// Only read.
    Read,
    /// Read, create, change and remove.
    Write,
}

/// The allowed directories.
#[derive(Clone, Debug)]
pub struct Directories {
    home: PathBuf,
    others: Vec<(PathBuf, Access)>,
}

impl Directories {
    /// Allows one directory, in which relative paths begin. It is created at its first use.
    pub fn new(home: impl Into<PathBuf>) -> Directories {
        Directories {
            home: home.into(),
            others: Vec::new(),
        }
    }

    /// Allows another directory, with everything below it.
    pub fn with(mut self, directory: impl Into<PathBuf>, access: Access) -> Directories {
        self.others.push((directory.into(), access));
        self
    }

    /// The path as the sandbox sees it: absolute, and with the links and `..` resolved in as much of it as exists.
    pub fn resolve(path: &Path) -> PathBuf {
        let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
        let resolved = path.ancestors().find_map(|ancestor| {
            let mut resolved = ancestor.canonicalize().ok()?;
            resolved.extend(path.strip_prefix(ancestor).ok()?);
            Some(resolved)
        });
        resolved.unwrap_or(path)
    }

    pub(super) fn locate(&self, path: &Path, access: Access) -> Result<Place> {
        if path.starts_with("~") {
            return Err(Error::fatal(format!(
                "{}: ~ isn't expanded; write the full path",
                path.display()
            )));
        }
        let resolved = Directories::resolve(&self.home.join(path));
        let Some((root, relative)) = self.split(&resolved, access) else {
            return Err(outside(path, access));
        };
        let failed = |error| Error::retriable(format!("can't open {}: {error}", root.display()));
        match Dir::open_ambient_dir(&root, cap_std::ambient_authority()) {
            Ok(root) => Ok(Place {
                root,
                relative: Path::new(".").join(relative),
                path: resolved,
            }),
            Err(_) if !self.home.exists() => {
                std::fs::create_dir_all(&self.home).map_err(failed)?;
                self.locate(path, access)
            }
            Err(error) => Err(failed(error)),
        }
    }

    /// Splits a resolved path into the outermost allowed directory that contains it, and the rest.
    fn split<'a>(&self, resolved: &'a Path, access: Access) -> Option<(PathBuf, &'a Path)> {
        let others = self.others.iter().filter(|(_, allowed)| *allowed >= access);
        let roots = others.map(|(root, _)| root).chain([&self.home]);
        let find = |prepare: fn(&Path) -> PathBuf| {
            let roots = roots.clone().map(|root| prepare(root));
            let splits =
                roots.filter_map(|root| resolved.strip_prefix(&root).ok().map(|rest| (root, rest)));
            splits.min_by_key(|(root, _)| root.as_os_str().len())
        };
        // Most directories are configured without links, and need no system calls. The others aren't cached, since a link
        // such as `current` may change.
        find(Path::to_path_buf).or_else(|| find(Directories::resolve))
    }
}

fn outside(path: &Path, access: Access) -> Error {
    let (verb, setting) = match access {
        Access::Read => ("read", "connect.read_directories"),
        Access::Write => ("write to", "connect.write_directories"),
    };
    Error::fatal(format!(
        "{} is outside the directories that connectors may {verb}; see {setting} in the node's config",
        path.display()
    ))
}

/// A file or directory within an allowed directory, which may not exist yet. It displays as its path.
#[derive(Debug)]
pub struct Place {
    root: Dir,
    relative: PathBuf,
    path: PathBuf,
}

impl Place {
    /// The absolute path, for messages. Opening it directly would bypass the sandbox.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Opens a regular file for reading.
    pub fn open(&self) -> io::Result<File> {
        self.open_with(OpenOptions::new().read(true))
    }

    /// Opens a regular file for reading and appending, and creates it and its directories if they are missing.
    pub fn append(&self) -> io::Result<File> {
        let parent = self.relative.parent();
        match parent.map(|parent| self.root.create_dir_all(parent)) {
            // That is also the error for a directory that can't be examined, so opening has to tell the cause.
            Some(Err(error)) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
            _ => self.open_with(OpenOptions::new().read(true).append(true).create(true)),
        }
    }

    /// Opens a directory. Nothing that is opened through it can lie outside of it.
    pub fn open_directory(&self) -> io::Result<Dir> {
        self.root.open_dir(&self.relative)
    }

    /// Opens a regular file. It doesn't block, since opening a pipe would wait for its other end.
    fn open_with(&self, options: &mut OpenOptions) -> io::Result<File> {
        options.custom_flags(OFlags::NONBLOCK.bits() as i32);
        let file = self.root.open_with(&self.relative, options)?.into_std();
        match file.metadata()?.is_file() {
            true => Ok(file),
            false => Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "it isn't a regular file",
            )),
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.display().fmt(f)
    }
}
