//! What a bad disk or a careless restore does to a file, for tests.

use std::io::IoSlice;
use std::path::Path;

use super::{FaultyFs, FileSystem, Random, parent_of, read_all, remove_if_there};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Damage {
    FlippedBit,
    ZeroedBlock,
    LostTail,
    Missing,
    EarlierCopy,
}

impl Damage {
    pub const ALL: [Damage; 5] = [
        Damage::FlippedBit,
        Damage::ZeroedBlock,
        Damage::LostTail,
        Damage::Missing,
        Damage::EarlierCopy,
    ];

    /// Damages a file durably. `earlier` is an earlier state of the disk.
    pub fn apply(self, fs: &FaultyFs, path: &Path, earlier: &FaultyFs, random: &mut Random) {
        let mut bytes = read_all(fs, path).unwrap_or_default();
        let data = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
        let at = random.below(data as u64 + 1) as usize;
        match self {
            Damage::FlippedBit => return fs.flip_bit(path, at as u64, random.draw() as u8),
            Damage::ZeroedBlock => bytes
                .iter_mut()
                .skip(at / 512 * 512)
                .take(512)
                .for_each(|it| *it = 0),
            // Often between two entries of an index.
            Damage::LostTail if random.one_in(2) => bytes.truncate(at / 24 * 24),
            Damage::LostTail => bytes.truncate(at),
            Damage::Missing => {
                remove_if_there(fs, path).unwrap();
                return fs.sync_dir(parent_of(path)).unwrap();
            }
            Damage::EarlierCopy => bytes = read_all(earlier, path).unwrap_or_default(),
        }
        let file = fs.create(path).unwrap();
        file.write_vectored_at(&[IoSlice::new(&bytes)], 0).unwrap();
        file.sync_data().unwrap();
    }
}
