//! Finds out what a restored partition can borrow from its original, and what it would lack.

use std::fmt;
use std::ops::Range;

use klamm_engine::tier::{Loan, Manifest, ManifestSummary, ObjectKind, ObjectName, Purpose};
use klamm_model::{LeaderEpoch, Offset, PartitionId, Timestamp};

use crate::{Backup, BucketError, Depth, Listing, Reader, RemotePartition, Result, new_name};

/// What is to be restored of one partition.
pub struct Wish<'a> {
    /// The original.
    pub partition: PartitionId,
    /// Of the new partition's manifest.
    pub purpose: Purpose,
    /// It doesn't count for a restore point, which has the offsets itself.
    pub offsets: Wanted,
    /// The partition ends before its first batch with a later timestamp.
    pub until: Option<Timestamp>,
    /// Whether it also gets the records that were removed from its start.
    pub includes_removed: bool,
    /// Decides by the size of the objects.
    pub depth: &'a dyn Fn(u64) -> Depth,
}

/// Which offsets make a restore complete.
#[derive(Clone)]
pub enum Wanted {
    /// Whatever is uploaded.
    Uploaded,
    /// Those that the original has or had.
    Exactly(Range<Offset>),
    /// Those that the original had, and nobody knows where they ended.
    Unknown,
}

/// What a partition can be restored from.
pub struct Offer {
    /// For the metadata.
    pub loan: Loan,
    /// The pointer to the loan's manifest. `None` if the partition has never had records.
    pub summary: Option<ManifestSummary>,
    /// What is wanted, and can't be had.
    pub gaps: Vec<Gap>,
    /// Whether the bucket has a manifest of the original.
    pub has_original: bool,
    /// Whether it has records with later timestamps than were wished for.
    pub is_cut: bool,
}

/// Offsets that a restored partition lacks.
pub struct Gap {
    start: Offset,
    /// `None` if it is unknown.
    end: Option<Offset>,
    reason: String,
}

const NOT_UPLOADED: &str =
    "an outage of the store or an open transaction has kept them from being uploaded";

struct Lender<'a> {
    reader: &'a Reader,
    partition: i32,
    loan: Loan,
    /// Those that the loan names.
    originals: Vec<Manifest>,
}

impl Backup {
    /// Fails only if the store does. Damage makes gaps.
    pub async fn offer(&self, reader: &Reader, wish: Wish<'_>) -> Result<Offer> {
        let (id, log) = (wish.partition, self.image.remote().log(wish.partition));
        let listing = reader.archive.partition(&self.cluster, id).list().await?;
        // The manifest may come from the cache.
        let original = (self.partition(reader, id, &listing).await).and_then(|original| {
            let lists = original
                .iter()
                .map(|found| found.check_listing(Offset(i64::MAX), &listing));
            lists.collect::<Result<()>>().map(|()| original)
        });
        let (original, reason) = match original {
            Ok(original) => (original, None),
            Err(error @ BucketError::Unavailable(_)) => return Err(error),
            Err(error) => (self.earlier(reader, id, &listing).await?, Some(error)),
        };
        let has_original = original.is_some();
        let mut loan = self.loan(&wish, original.as_ref());
        let uploaded = loan.offsets.clone();
        let extent = (self.point.as_ref()).and_then(|(_, extents)| extents.get(&id));
        let wanted = match (extent, wish.offsets) {
            (Some(extent), _) => Some(extent.offsets.clone()),
            (None, Wanted::Exactly(offsets)) => {
                // Retention may have gone on since.
                Some(uploaded.start.clamp(offsets.start, offsets.end)..offsets.end)
            }
            (None, Wanted::Uploaded) if reason.is_none() => {
                Some(uploaded.start.max(log.deleted_to)..uploaded.end.max(log.deleted_to))
            }
            (None, _) => None,
        };
        if let Some(wanted) = &wanted {
            loan.offsets = wanted.start..uploaded.end.clamp(wanted.start, wanted.end);
        }
        let open = extent.iter().flat_map(|extent| &extent.open_transactions);
        loan.open_transactions.extend(open);
        let mut lender = Lender::of(loan, reader, id.partition).await?;
        if wish.includes_removed && original.is_none_or(|original| original.is_stored) {
            lender.add_removed(&listing).await?;
        }
        let mut gaps = lender.leave_out_damage(wish.depth, listing).await?;
        let is_cut = lender.cut(wish.until).await?;
        let (end, wanted_end) = (lender.loan.offsets.end, wanted.map(|wanted| wanted.end));
        gaps.retain(|gap| gap.start < end);
        if !is_cut && wanted_end.is_none_or(|wanted_end| end < wanted_end) {
            gaps.push(Gap {
                start: end,
                end: wanted_end,
                reason: match (reason, wanted_end) {
                    (Some(error), _) => error.to_string(),
                    (None, Some(_)) => NOT_UPLOADED.into(),
                    (None, None) => "it was deleted without a last upload".into(),
                },
            });
        }
        // It must not depend on the original for longer than it has borrowed objects.
        if lender.loan.offsets.is_empty() {
            (lender.loan.manifests, lender.originals) = (Vec::new(), Vec::new());
        }
        let summary = lender.partition().manifest.summary(lender.loan.name);
        Ok(Offer {
            loan: lender.loan,
            summary: (end > Offset::ZERO).then_some(summary),
            gaps,
            has_original,
            is_cut,
        })
    }

    /// The latest manifest that can be read, in place of a damaged one. That of a point is replaced only by an earlier manifest,
    /// since a later one may lack what was compacted since.
    async fn earlier<'a>(
        &self,
        reader: &'a Reader,
        id: PartitionId,
        listing: &Listing,
    ) -> Result<Option<RemotePartition<'a>>> {
        let damaged = (self.point.as_ref()).and_then(|(_, extents)| extents.get(&id)?.manifest);
        let is_earlier = |name: &ObjectName| damaged.is_none_or(|damaged| *name < damaged);
        for name in listing.manifests().rev().filter(is_earlier) {
            if listing.check(name, None).is_err() {
                continue;
            }
            if let Some(found) = unless_damaged(reader.open(&self.cluster, id, name).await)? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The loan of all that a manifest has. Its name has a later sequence number and leader epoch than any of the original.
    fn loan(&self, wish: &Wish<'_>, original: Option<&RemotePartition<'_>>) -> Loan {
        let (id, name) = (wish.partition, original.map(|original| original.name));
        let epoch = self
            .image
            .partition(id)
            .map(|partition| partition.leader_epoch);
        let epoch = epoch.max(name.map(|name| name.epoch));
        let loan = Loan {
            name: new_name(
                name.map_or(0, |name| name.sequence) + 1,
                epoch.unwrap_or(LeaderEpoch(0)).next(),
                ObjectKind::Manifest,
            ),
            purpose: wish.purpose,
            cluster: self.cluster.clone(),
            topic: id.topic_id,
            restore: None,
            manifests: Vec::from_iter(name),
            offsets: original.map_or(Offset::ZERO..Offset::ZERO, |original| {
                original.manifest.start..original.manifest.end
            }),
            open_transactions: Vec::new(),
            lost: Vec::new(),
            last_timestamp: None,
            gaps: Vec::new(),
        };
        // The original may itself have nothing but a loan.
        match name.and_then(|name| self.image.remote().log(id).loan_for(name)) {
            Some(earlier) => Loan {
                name: loan.name,
                purpose: loan.purpose,
                ..Loan::clone(earlier)
            },
            None => loan,
        }
    }
}

impl<'a> Lender<'a> {
    async fn of(loan: Loan, reader: &'a Reader, partition: i32) -> Result<Lender<'a>> {
        let mut lender = Lender {
            reader,
            partition,
            loan,
            originals: Vec::new(),
        };
        for name in lender.loan.manifests.clone() {
            lender.originals.push(lender.read(name).await?);
        }
        Ok(lender)
    }

    fn original(&self) -> PartitionId {
        PartitionId {
            topic_id: self.loan.topic,
            partition: self.partition,
        }
    }

    async fn read(&self, name: ObjectName) -> Result<Manifest> {
        let opened = self.reader.open(&self.loan.cluster, self.original(), name);
        Ok(Manifest::clone(&opened.await?.manifest))
    }

    /// The new partition as of the loan so far.
    fn partition(&self) -> RemotePartition<'a> {
        let manifest = self.loan.manifest(self.originals.iter().cloned());
        let folder = (self.reader.archive).partition(&self.loan.cluster, self.original());
        (self.reader).assume(folder, self.partition, self.loan.name, manifest.into())
    }

    /// Adds as few earlier manifests as reach back to the oldest record in the folder.
    async fn add_removed(&mut self, listing: &Listing) -> Result<()> {
        let newest = self.loan.manifests.first().copied();
        let is_earlier = |name: &ObjectName| newest.is_none_or(|newest| *name < newest);
        let mut earlier = Vec::from_iter(listing.manifests().filter(is_earlier));
        let mut start =
            (self.originals.first()).map_or(self.loan.offsets.start, |first| first.start);
        while let Some((name, manifest)) = self.take_reaching(start, &mut earlier).await? {
            if manifest.start < manifest.end.min(start) {
                start = manifest.start;
                self.loan.manifests.push(name);
                self.originals.push(manifest);
            }
        }
        self.loan.offsets.start = self.loan.offsets.start.min(start);
        Ok(())
    }

    /// Takes the oldest of these manifests that reaches the offset, or else the newest, and drops the later ones.
    async fn take_reaching(
        &self,
        offset: Offset,
        names: &mut Vec<ObjectName>,
    ) -> Result<Option<(ObjectName, Manifest)>> {
        // A bisection, since ends rise with the sequence numbers.
        let (mut range, mut found) = (0..names.len(), None);
        while !range.is_empty() {
            let middle = range.start.midpoint(range.end);
            let Some(manifest) = unless_damaged(self.read(names[middle]).await)? else {
                names.remove(middle);
                range.end -= 1;
                continue;
            };
            let reaches = manifest.end >= offset;
            if reaches || range.end == names.len() {
                found = Some((names[middle], manifest));
            }
            match reaches {
                true => range.end = middle,
                false => range.start = middle + 1,
            }
        }
        names.retain(|name| found.as_ref().is_some_and(|(found, _)| name < found));
        Ok(found)
    }

    async fn leave_out_damage(
        &mut self,
        depth: &dyn Fn(u64) -> Depth,
        listing: Listing,
    ) -> Result<Vec<Gap>> {
        let (partition, start) = (self.partition(), self.loan.offsets.start);
        let gap = |offsets: &Range<Offset>, reason| Gap {
            start: offsets.start.max(start),
            end: Some(offsets.end),
            reason,
        };
        // The gaps of an earlier partial restore are a part of the original's log.
        let is_known = |offset: Offset| {
            (self.originals.iter()).any(|original| (original.start..original.end).contains(&offset))
        };
        let missing = (partition.manifest.objects.iter())
            .filter(|object| object.is_gap() && !is_known(object.offsets.end + -1));
        let mut gaps =
            Vec::from_iter(missing.map(|object| gap(&object.offsets, NOT_UPLOADED.into())));
        let depth = depth(partition.manifest.bytes());
        for (object, error) in partition.find_damage(depth, Some(listing), &drop).await? {
            self.loan.lost.push(object.name);
            gaps.push(gap(&object.offsets, error.to_string()));
        }
        gaps.sort_by_key(|gap| gap.start);
        Ok(gaps)
    }

    /// Ends the loan before the first batch with a later timestamp. Returns whether there is such a batch.
    async fn cut(&mut self, until: Option<Timestamp>) -> Result<bool> {
        let (partition, offsets) = (self.partition(), self.loan.offsets.clone());
        let later = match until.map(|until| Timestamp(until.0.saturating_add(1))) {
            Some(time) => partition.find_time(time, offsets.clone()).await?,
            None => None,
        };
        if let Some(later) = later {
            let batches = partition.peek(later.offset).await?.parse()?;
            let first = batches.first().map(|batch| batch.header().base_offset);
            self.loan.offsets.end = first.unwrap_or(later.offset).max(offsets.start);
        }
        // Retention and look-ups go by this timestamp for as long as a tier has the object.
        let (end, original) = (self.loan.offsets.end, self.originals.first());
        let split = original.and_then(|original| original.objects_from(end).first());
        let split = split.filter(|object| object.offsets.start.max(offsets.start) < end);
        if let Some(object) =
            split.filter(|_| later.is_some() || self.loan.purpose == Purpose::Tier)
        {
            let rest = object.offsets.start.max(offsets.start)..end;
            let folder = partition.folder.clone();
            let whole = Loan {
                offsets: object.offsets.clone(),
                ..self.loan.clone()
            };
            let whole = whole.manifest(self.originals.first().cloned()).into();
            let whole = (self.reader).assume(folder, self.partition, self.loan.name, whole);
            self.loan.last_timestamp = unless_damaged(whole.max_timestamp(rest).await)?;
        }
        Ok(later.is_some())
    }
}

fn unless_damaged<T>(outcome: Result<T>) -> Result<Option<T>> {
    match outcome {
        Ok(value) => Ok(Some(value)),
        Err(error @ BucketError::Unavailable(_)) => Err(error),
        Err(_) => Ok(None),
    }
}

/// It follows the partition's name.
impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Gap { start, end, reason } = self;
        match end {
            Some(end) => write!(f, "lacks offsets {start} to {}: {reason}", *end + -1),
            None => write!(f, "may lack offsets from {start} on: {reason}"),
        }
    }
}
