//! An open file of a [`FaultyFs`].

use std::io::{self, IoSlice};
use std::ops::Range;

use super::super::{File, sync_failed};
use super::state::{EIO, ENOSPC};
use super::{FaultyFs, Io};
use klamm_model::Timestamp;

#[derive(Debug)]
pub(super) struct FaultyFile {
    pub fs: FaultyFs,
    pub inode: usize,
}

impl File for FaultyFile {
    fn write_vectored_at(&self, parts: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        let mut state = self.fs.state();
        state.count_operation()?;
        let bytes: Vec<u8> = parts
            .iter()
            .map(|part| &part[..])
            .collect::<Vec<_>>()
            .concat();
        let end = position + bytes.len() as u64;
        let len = state.inodes[self.inode].written.len() as u64;
        let grows = end.saturating_sub(len);
        let room = match state.faults.capacity_bytes {
            Some(capacity) => capacity.saturating_sub(state.used_bytes()),
            None => u64::MAX,
        };
        let fits = bytes.len() as u64 - grows.saturating_sub(room).min(bytes.len() as u64);
        let time = state.time;
        let inode = &mut state.inodes[self.inode];
        inode.write(position as usize, &bytes[..fits as usize]);
        inode.modified = time;
        if fits < bytes.len() as u64 {
            return Err(io::Error::from_raw_os_error(ENOSPC));
        }
        state.check_power()
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.fs.run_io_hook(Io::Read);
        let state = self.fs.state();
        state.check_power()?;
        if state.faults.reads_fail {
            return Err(io::Error::from_raw_os_error(EIO));
        }
        let content = &state.inodes[self.inode].written;
        let from = (position as usize).min(content.len());
        let len = buffer.len().min(content.len() - from);
        if state.inodes[self.inode].is_unreadable(from..from + len) {
            return Err(io::Error::from_raw_os_error(EIO));
        }
        buffer[..len].copy_from_slice(&content[from..from + len]);
        Ok(len)
    }

    fn read_at_cached(&self, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
        // Simulates a page cache that has all of the data, some of it, or none.
        let len = {
            let mut state = self.fs.state();
            match state.random.below(4) {
                _ if state.faults.reads_fail => return Ok(None),
                0 => return Ok(None),
                1 => state.random.below(buffer.len() as u64 + 1) as usize,
                _ => buffer.len(),
            }
        };
        self.read_at(&mut buffer[..len], position).map(Some)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.fs.run_io_hook(Io::Sync);
        let mut state = self.fs.state();
        state.sync_operation()?;
        let syncs_fail = state.faults.syncs_fail;
        let inode = &mut state.inodes[self.inode];
        if syncs_fail {
            inode.lose_unsynced();
        }
        if std::mem::take(&mut inode.has_unreported_error) {
            return Err(sync_failed(io::Error::from_raw_os_error(EIO)));
        }
        state.check_power()?;
        state.syncs += 1;
        state.inodes[self.inode].sync();
        Ok(())
    }

    fn drop_cache(&self, position: u64) -> io::Result<()> {
        let mut state = self.fs.state();
        state.check_power()?;
        let syncs_fail = state.faults.syncs_fail;
        let inode = &mut state.inodes[self.inode];
        match syncs_fail {
            true => inode.lose_unsynced(),
            false => inode.sync(),
        }
        inode.has_unreported_error = false;
        inode.drop_cache(position as usize);
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut state = self.fs.state();
        state.count_operation()?;
        let time = state.time;
        let inode = &mut state.inodes[self.inode];
        inode.dirty_from = inode.dirty_from.min(len as usize).min(inode.written.len());
        inode.resize(len as usize);
        inode.bad_pages.retain(|page| *page < len as usize);
        inode.modified = time;
        state.check_power()
    }

    fn evict(&self, _: Range<u64>) {}

    fn len(&self) -> io::Result<u64> {
        let state = self.fs.state();
        state.check_power()?;
        Ok(state.inodes[self.inode].written.len() as u64)
    }

    fn preallocate(&self, _position: u64, _len: u64) -> io::Result<()> {
        self.fs.state().check_power()
    }

    fn modified(&self) -> io::Result<Timestamp> {
        Ok(self.fs.state().inodes[self.inode].modified)
    }

    fn set_modified(&self, at: Timestamp) -> io::Result<()> {
        self.fs.state().inodes[self.inode].modified = at;
        Ok(())
    }
}
