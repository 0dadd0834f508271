//! Decides whether recovery may cut the end of a log, and saves that end in the quarantine.

use std::io;

use super::super::LogError;
use super::super::salvage::{Reads, Salvager};
use super::super::segment::{LOG_SUFFIX, OffsetPosition, segment_path};
use super::super::torn::{Invalid, classify};
use super::{Recovery, Tail};
use crate::checkpoint::CHECKPOINT_FILE;
use crate::fs::is_failed_sync;
use crate::quarantine::Piece;
use klamm_model::Offset;

impl Recovery {
    /// Must succeed before `segment` is cut at the invalid batch `bad`, and the `later` ones are removed.
    pub(super) fn prepare_cut(
        &self,
        segment: Offset,
        bad: OffsetPosition,
        later: &[Offset],
        reason: &str,
    ) -> Result<(), LogError> {
        let path = segment_path(&self.dir, segment, LOG_SUFFIX);
        let corrupt = |why: &str| LogError::corrupt(path.clone(), bad, format!("{reason}. {why}"));
        if let Tail::MustBeWhole(why) = &self.tail {
            return Err(corrupt(&format!(
                "Nothing is cut, since {CHECKPOINT_FILE} {why}"
            )));
        }
        let examined = self.examine(segment, bad, later);
        let (invalid, pieces) = examined.map_err(LogError::storage("read", &path))?;
        if invalid == Invalid::Damage {
            return Err(corrupt("A crash can't have caused this"));
        }
        if invalid == Invalid::Hole && self.expected.has_replicas {
            return Err(corrupt(
                "Valid batches follow, so the other replicas are asked before anything is cut",
            ));
        }
        let quarantine = self.marker.quarantine(&*self.fs, &self.dir);
        match quarantine.save(&self.dir, &pieces, self.now) {
            Ok(_) => Ok(()),
            // A full disk must not keep a log offline for the sake of bytes that nobody can read.
            Err(error) if invalid == Invalid::Tail && !is_failed_sync(&error) => {
                let path = path.display();
                log::warn!("can't quarantine the incomplete batch at the end of {path}: {error}");
                Ok(())
            }
            Err(error) => Err(LogError::storage("quarantine the end of", &path)(error)),
        }
    }

    /// Classifies the invalid batch, and lists the bytes that a cut would remove.
    fn examine(
        &self,
        segment: Offset,
        bad: OffsetPosition,
        later: &[Offset],
    ) -> io::Result<(Invalid, Vec<Piece>)> {
        let (mut invalid, mut pieces) = (Invalid::Tail, Vec::new());
        // Segments that start before it are left over from a compaction.
        let later = later.iter().filter(|base| **base >= bad.offset);
        let later = later.map(|base| (*base, OffsetPosition::of_segment(*base)));
        for (base, from) in [(segment, bad)].into_iter().chain(later) {
            let path = segment_path(&self.dir, base, LOG_SUFFIX);
            let file = self.fs.open_read_only(&path)?;
            let mut file = Salvager::new(&*file, Reads::Strict)?;
            if base == segment {
                invalid = classify(&mut file, bad)?;
            } else if invalid == Invalid::Tail
                && (file.batch(from)?.is_some() || file.next_valid(from)?.is_some())
            {
                invalid = Invalid::Hole;
            }
            pieces.push(Piece {
                file: path,
                bytes: from.position..file.len,
                offset: from.offset,
            });
        }
        Ok((invalid, pieces))
    }
}
