//! The operations of a [`FaultyFs`].

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::super::{File, FileSystem, Lock, RemovedFile, Space, Volume};
use super::FaultyFs;
use super::file::FaultyFile;
use super::inode::Inode;
use super::lock::FaultyLock;
use super::names::{NameChange, Node};

impl FaultyFs {
    fn file(&self, inode: usize) -> Arc<dyn File> {
        Arc::new(FaultyFile {
            fs: self.clone(),
            inode,
        })
    }
}

impl FileSystem for FaultyFs {
    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let state = self.state();
        state.check_can_open()?;
        match state.names.file(path) {
            Some(inode) => Ok(self.file(inode)),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    fn open_direct(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.open(path)
    }

    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.open(path)
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let mut state = self.state();
        state.check_can_open()?;
        state.count_operation()?;
        if !path.parent().is_some_and(|dir| state.names.is_dir(dir)) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let inode = match state.names.file(path) {
            Some(inode) => {
                state.inodes[inode].dirty_from = 0;
                state.inodes[inode].written.clear();
                state.inodes[inode].bad_pages.clear();
                inode
            }
            None => {
                let time = state.time;
                state.inodes.push(Inode::new(time));
                let inode = state.inodes.len() - 1;
                state.change_name(NameChange::Link(path.to_owned(), Node::File(inode)));
                inode
            }
        };
        state.check_power()?;
        Ok(self.file(inode))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.count_operation()?;
        state.change_name(NameChange::Rename(from.to_owned(), to.to_owned()));
        state.check_power()
    }

    fn replace(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.count_operation()?;
        state.change_name(NameChange::Exchange(from.to_owned(), to.to_owned()));
        state.check_power()
    }

    fn remove(&self, path: &Path) -> io::Result<RemovedFile> {
        let mut state = self.state();
        state.count_operation()?;
        if state.names.file(path).is_none() {
            return Err(io::ErrorKind::NotFound.into());
        }
        state.change_name(NameChange::Unlink(path.to_owned()));
        state.check_power().map(|()| RemovedFile::default())
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.count_operation()?;
        let inside = state.names.within(path);
        for name in inside {
            state.change_name(NameChange::Unlink(name));
        }
        state.check_power()
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let state = self.state();
        state.check_power()?;
        if !state.names.is_dir(dir) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let children = state.names.paths().filter(|p| p.parent() == Some(dir));
        let name = |path: &PathBuf| path.file_name()?.to_str().map(str::to_owned);
        Ok(children.filter_map(name).collect())
    }

    fn is_dir(&self, path: &Path) -> io::Result<bool> {
        let state = self.state();
        state.check_power()?;
        Ok(state.names.is_dir(path))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.check_power()?;
        let ancestors: Vec<&Path> = path.ancestors().collect();
        for dir in ancestors.into_iter().rev() {
            if !state.names.is_dir(dir) {
                state.count_operation()?;
                state.change_name(NameChange::Link(dir.to_owned(), Node::Dir));
            }
        }
        state.check_power()
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.check_can_open()?;
        state.sync_operation()?;
        state.check_power()?;
        state.sync_names(|change| change.parent() == Some(dir));
        Ok(())
    }

    fn volume(&self, _dir: &Path) -> Option<Box<dyn Volume>> {
        Some(Box::new(self.clone()))
    }

    fn space(&self, _path: &Path) -> io::Result<Space> {
        let state = self.state();
        let total_bytes = state.faults.capacity_bytes.unwrap_or(u64::MAX);
        Ok(Space {
            total_bytes,
            usable_bytes: total_bytes.saturating_sub(state.used_bytes()),
            used_bytes: state.used_bytes(),
        })
    }

    /// As before Linux 5.8, data that can't be written causes no error here.
    fn write_back(&self, _path: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.check_can_open()?;
        state.count_operation()?;
        state.check_power()?;
        if state.faults.syncs_fail {
            state.inodes.iter_mut().for_each(Inode::lose_unsynced);
            return Ok(());
        }
        state.syncs += 1;
        state.sync_names(|_| true);
        state.inodes.iter_mut().for_each(Inode::sync);
        Ok(())
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        let mut state = self.state();
        state.check_power()?;
        if !state.locks.insert(path.to_owned()) {
            return Ok(None);
        }
        Ok(Some(Box::new(FaultyLock {
            fs: self.clone(),
            path: path.to_owned(),
        })))
    }
}

impl Volume for FaultyFs {
    fn contains(&self, _dir: &Path) -> bool {
        true
    }

    fn sync(&self) -> io::Result<()> {
        self.run_io_hook(super::Io::Sync);
        self.write_back(Path::new("/"))?;
        match self.state().faults.syncs_fail {
            true => Err(io::Error::other("a write has failed")),
            false => Ok(()),
        }
    }
}
