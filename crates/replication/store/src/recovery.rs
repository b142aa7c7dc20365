//! Opens a store, and checks whether any synced data is missing.
//!
//! ```text
//!   headers, newest first -> chains, oldest first -> end: torn or damaged?
//!   -> last segment rewritten -> old files removed
//! ```
//!
//! Files are changed only after everything was read, so a damaged directory stays as it is. The last segment
//! is then rewritten under the next number, with its complete records. So the log never continues behind a
//! torn tail. Also, after a failed sync the operating system may return records that are not on the disk;
//! rewriting syncs them before they are used.

mod salvage;

use std::collections::BTreeMap;
use std::io;

use crate::checkpoint::{self, FoundCheckpoint};
use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::{Damage, Fault, OpenError, Proof, StoreError, Torn};
use crate::names;
use crate::record::{self, Chain, Head, RECORDS_AT};
use crate::segment::{self, Header, Owner, SEAL_AT, Seal};
use crate::sheet::{self, SHEET_BYTES, Sheet, SheetFault, VERSION};
use crate::store::{Current, Found, Full, Recovered, Store};

pub use self::salvage::{Salvaged, salvage};

impl<D: Disk> Store<D> {
    /// Opens the store in the directory, or creates one if the directory is
    /// empty. `owner` identifies its owner.
    ///
    /// # Errors
    /// Synced data is lost, the directory belongs to another owner, or the disk fails.
    pub fn open(disk: D, config: StoreConfig, owner: &[u8; 32]) -> Result<(Store<D>, Found), OpenError> {
        open(disk, config, *owner, true, |disk, found| found.read(disk, <[u8]>::to_vec))
    }

    /// Like [`Store::open`], for a caller that knows that the directory had a log. If there is none, it was
    /// lost, and no new one is made. `load` reads a checkpoint, or a part. If it fails, it gets the next one.
    ///
    /// # Errors
    /// As for [`Store::open`].
    pub fn reopen<C>(
        disk: D,
        config: StoreConfig,
        owner: &[u8; 32],
        load: impl FnMut(&D, &FoundCheckpoint) -> Result<Vec<C>, Damage>,
    ) -> Result<(Store<D>, Found<C>), OpenError> {
        open(disk, config, *owner, false, load)
    }
}

/// `begins` allows to create a log where there is none.
fn open<D: Disk, C>(
    disk: D,
    config: StoreConfig,
    owner: [u8; 32],
    begins: bool,
    load: impl FnMut(&D, &FoundCheckpoint) -> Result<Vec<C>, Damage>,
) -> Result<(Store<D>, Found<C>), OpenError> {
    if let Some(why) = config.fault() {
        return Err(OpenError::Config(why));
    }
    let files = segment::list(&disk)?.into_iter().map(|file| (file.name, file.bytes)).collect();
    let mut opening = Opening { disk, config, owner, files };
    let owned = opening.check_owner()?;
    let (mut found_checkpoints, mut skipped) = opening.find_checkpoints()?;
    let chunks = read_newest(&opening.disk, &mut found_checkpoints, &mut skipped, load);
    let (headers, log) = opening.read_log(found_checkpoints.first().map_or(0, |newest| newest.slot))?;
    let Some((newest, last)) = headers.last().zip(log.last()) else {
        if !begins || owned || opening.files.keys().any(|name| names::checkpoint_slot(name).is_some()) {
            let damage = Damage::new(&names::segment(1), 0, Fault::Missing);
            return Err(OpenError::Damaged(damage));
        }
        return opening.begin();
    };
    // A checkpoint below a lost record must never be used again: the record may be a vote.
    let gaps = log.iter().flat_map(|segment| &segment.records).filter(|(_, record)| record.is_none());
    let pruned = gaps.map(|(head, _)| head.slot).fold(newest.pruned, u64::max);
    let checkpoints: Vec<FoundCheckpoint> =
        found_checkpoints.into_iter().filter(|found| found.slot >= pruned).collect();
    if pruned > 0 && checkpoints.is_empty() {
        // Only a loss is final. A file that cannot be read now may be readable later.
        if let Some((file, error)) = skipped.iter().find_map(Damage::unreadable) {
            return Err(StoreError::io(file, "reading", io::Error::other(error)).into());
        }
        let file = names::segment(newest.number);
        return Err(OpenError::Damaged(Damage::new(&file, 0, Fault::NoCheckpoint { pruned })));
    }
    let torn = last.torn.clone();
    opening.remove_temporary()?;
    let current = opening.renew(&Header { pruned, ..newest.clone() }, last)?;
    opening.clean_up(owned, &headers, newest.number)?;
    let full = headers.iter().zip(&log).take(headers.len() - 1);
    let full = full.map(|(header, segment)| Full {
        number: header.number,
        covers_from: header.covers_from,
        slot_max: segment.slot_max(),
    });
    let Opening { disk, config, owner, .. } = opening;
    let unverified = checkpoints.iter().skip(1).filter(|older| !older.exceeds(config.verified_bytes_max));
    let unverified = unverified.cloned().collect();
    let recovered = Recovered {
        disk,
        config,
        owner,
        full: full.collect(),
        current,
        next: last.next,
        pruned,
        checkpoints: checkpoints.iter().map(FoundCheckpoint::standing).collect(),
        unverified,
    };
    let lost = log.iter().flat_map(|segment| segment.lost.clone()).collect();
    let records =
        log.into_iter().flat_map(|segment| segment.records).filter_map(|(_, record)| record).collect();
    Ok((recovered.into(), Found { checkpoints, chunks, skipped, records, lost, pruned, torn }))
}

/// The chunks of the first intact checkpoint. Those before it are removed, and their damage is noted.
fn read_newest<D: Disk, C>(
    disk: &D,
    found: &mut Vec<FoundCheckpoint>,
    skipped: &mut Vec<Damage>,
    mut load: impl FnMut(&D, &FoundCheckpoint) -> Result<Vec<C>, Damage>,
) -> Vec<C> {
    while let Some(newest) = found.first() {
        match load(disk, newest) {
            Ok(chunks) => return chunks,
            Err(damage) => skipped.push(damage),
        }
        found.remove(0);
    }
    Vec::new()
}

/// The sequence of the last record on `disk`. Reads the newest segment only, and changes nothing.
///
/// # Errors
/// There is no log, the newest segment is damaged, or the disk fails.
pub fn last_record<D: Disk>(disk: D) -> Result<u64, OpenError> {
    let opening = reading(disk)?;
    let number = opening.files.keys().filter_map(|name| names::segment_number(name)).max().unwrap_or(1);
    let newest = opening.read_header(number)?;
    Ok(opening.read_segment(&newest, None, u64::MAX)?.next - 1)
}

/// The checkpoints on `disk` with intact tables, newest first. Changes nothing, so the store may be in use.
/// Then damage may mean that a checkpoint was replaced meanwhile.
///
/// # Errors
/// There is no store, or the disk fails.
pub fn checkpoints<D: Disk>(disk: D) -> Result<Vec<FoundCheckpoint>, OpenError> {
    Ok(reading(disk)?.find_checkpoints()?.0)
}

/// Whether the log on `disk` is damaged, so that no checkpoint lets the store open. Reads all segments, and
/// changes nothing.
pub fn is_damaged<D: Disk>(disk: D) -> bool {
    reading(disk).is_ok_and(|opening| matches!(opening.read_log(u64::MAX), Err(OpenError::Damaged(_))))
}

/// Prepares to read a store, whichever owner it has.
fn reading<D: Disk>(disk: D) -> Result<Opening<D>, OpenError> {
    let files = segment::list(&disk)?.into_iter().map(|file| (file.name, file.bytes)).collect();
    let mut opening = Opening { disk, config: StoreConfig::with_salt(0), owner: [0; 32], files };
    opening.owner = opening.read_sheet::<Owner>(names::OWNER)?.owner;
    Ok(opening)
}

struct Opening<D> {
    disk: D,
    config: StoreConfig,
    owner: [u8; 32],
    /// All files, with their lengths.
    files: BTreeMap<String, u64>,
}

/// The content of a segment.
struct Segment {
    /// `None` for a lost record that a checkpoint replaces.
    records: Vec<(Head, Option<Vec<u8>>)>,
    lost: Vec<Damage>,
    next: u64,
    torn: Option<Torn>,
}

impl Segment {
    fn slot_max(&self) -> u64 {
        self.records.iter().map(|(head, _)| head.slot).max().unwrap_or(0)
    }
}

impl<D: Disk> Opening<D> {
    fn read(&self, file: &str, bytes: usize) -> Result<Vec<u8>, StoreError> {
        self.disk.read(file, 0, bytes).map_err(|e| StoreError::io(file, "reading", e))
    }

    fn read_sheet<S: Sheet>(&self, file: &str) -> Result<S, OpenError> {
        sheet::decode(&self.read(file, SHEET_BYTES)?).map_err(|fault| match fault {
            SheetFault::Destroyed => OpenError::Damaged(Damage::new(file, 0, Fault::Header)),
            SheetFault::Version(found) => OpenError::Version { file: file.to_string(), found, ours: VERSION },
        })
    }

    /// Whether the directory has a file that names its owner. Fails if that is another one.
    fn check_owner(&self) -> Result<bool, OpenError> {
        if !self.files.contains_key(names::OWNER) {
            return Ok(false);
        }
        let Owner { owner } = self.read_sheet(names::OWNER)?;
        self.check_is_ours(owner, names::OWNER).map(|()| true)
    }

    fn check_is_ours(&self, owner: [u8; 32], file: &str) -> Result<(), OpenError> {
        if owner == self.owner { Ok(()) } else { Err(OpenError::OtherOwner { file: file.to_string() }) }
    }

    /// The segments that make up the log, oldest first. Records up to the slot `covered` may be damaged.
    fn read_log(&self, covered: u64) -> Result<(Vec<Header>, Vec<Segment>), OpenError> {
        let headers = self.read_headers()?;
        let covered = headers.last().map_or(covered, |newest| covered.max(newest.pruned));
        let mut log = Vec::new();
        for (place, header) in headers.iter().enumerate() {
            log.push(self.read_segment(header, headers.get(place + 1), covered)?);
        }
        Ok((headers, log))
    }

    fn read_headers(&self) -> Result<Vec<Header>, OpenError> {
        let mut headers: Vec<Header> = Vec::new();
        let mut number = self.files.keys().filter_map(|name| names::segment_number(name)).max();
        while let Some(wanted) = number {
            let header = self.read_header(wanted)?;
            let oldest = headers.first().map_or(header.oldest, |newest| newest.oldest);
            // The predecessor of a segment is the one before all segments that it covers.
            number = header.covers_from.checked_sub(1).filter(|before| *before >= oldest);
            headers.push(header);
        }
        headers.reverse();
        Ok(headers)
    }

    fn read_header(&self, number: u64) -> Result<Header, OpenError> {
        let file = names::segment(number);
        let damaged = |fault| Err(OpenError::Damaged(Damage::new(&file, 0, fault)));
        let Some(found) = self.files.get(&file) else {
            return damaged(Fault::Missing);
        };
        let header: Header = self.read_sheet(&file)?;
        self.check_is_ours(header.owner, &file)?;
        if header.number != number || header.covers_from > number {
            return damaged(Fault::Header);
        }
        if header.bytes != *found {
            return damaged(Fault::Length { found: *found, made: header.bytes });
        }
        Ok(header)
    }

    fn read_segment(
        &self,
        header: &Header,
        follower: Option<&Header>,
        covered: u64,
    ) -> Result<Segment, OpenError> {
        let file = names::segment(header.number);
        let bytes = self.read(&file, usize::try_from(header.bytes).unwrap_or(usize::MAX))?;
        let (mut records, mut lost) = (Vec::new(), Vec::new());
        let mut chain = Chain::read(&bytes, RECORDS_AT, header.first, header.seed());
        let torn = loop {
            records.extend(chain.records.drain(..).map(|(head, at)| (head, Some(bytes[at].to_vec()))));
            let damage = match end_of(&chain, &bytes, header, follower) {
                Ok(torn) => break torn,
                Err(proof) => {
                    Damage::new(&file, chain.end as u64, Fault::Record { sequence: chain.next, proof })
                }
            };
            // No checkpoint replaces a record of slot 0.
            let replaced =
                chain.damaged(&bytes, header.seed()).filter(|(head, _)| (1..=covered).contains(&head.slot));
            let Some((head, place)) = replaced else { return Err(OpenError::Damaged(damage)) };
            records.push((head, None));
            // An earlier opening has reported the damage behind a placeholder.
            lost.extend((!place.is_empty()).then_some(damage));
            chain = Chain::read(&bytes, record::padded(place.end), chain.next + 1, header.seed());
        };
        if follower.is_none() {
            self.check_is_last(&bytes, header.number)?;
        }
        Ok(Segment { records, lost, next: chain.next, torn })
    }

    fn check_is_last(&self, bytes: &[u8], number: u64) -> Result<(), OpenError> {
        let seal = bytes.get(SEAL_AT..).unwrap_or_default();
        let sealed = sheet::decode::<Seal>(seal).is_ok_and(|seal| seal.number == number);
        if !sealed {
            return Ok(());
        }
        let file = names::segment(number + 1);
        Err(OpenError::Damaged(Damage::new(&file, 0, Fault::Missing)))
    }

    /// All checkpoints with intact tables, newest first, and the damage of the others.
    fn find_checkpoints(&self) -> Result<(Vec<FoundCheckpoint>, Vec<Damage>), OpenError> {
        let (mut whole, mut skipped) = (Vec::new(), Vec::new());
        let slots: Vec<u64> = self.files.keys().filter_map(|name| names::checkpoint_slot(name)).collect();
        for slot in slots.into_iter().rev() {
            match checkpoint::find(&self.disk, self.owner, slot)? {
                Ok(found) => whole.push(found),
                Err(damage) => skipped.push(damage),
            }
        }
        whole.sort_by_key(|found| std::cmp::Reverse(found.slot));
        Ok((whole, skipped))
    }

    /// Creates a log.
    fn begin<C>(mut self) -> Result<(Store<D>, Found<C>), OpenError> {
        let header = Header {
            owner: self.owner,
            number: 1,
            covers_from: 1,
            oldest: 1,
            first: 1,
            settled: 0,
            pruned: 0,
            salt: self.config.salt,
            bytes: 0,
        };
        self.remove_temporary()?;
        let header = segment::make(&mut self.disk, &self.config, &header, &[])?;
        self.write_owner()?;
        let Opening { disk, config, owner, .. } = self;
        let recovered = Recovered {
            disk,
            config,
            owner,
            full: Vec::new(),
            current: Current::new(&header, RECORDS_AT as u64, 0),
            next: 1,
            pruned: 0,
            checkpoints: Vec::new(),
            unverified: Vec::new(),
        };
        let found = Found {
            checkpoints: Vec::new(),
            chunks: Vec::new(),
            skipped: Vec::new(),
            records: Vec::new(),
            lost: Vec::new(),
            pruned: 0,
            torn: None,
        };
        Ok((recovered.into(), found))
    }

    /// Rewrites the last segment.
    fn renew(&mut self, newest: &Header, last: &Segment) -> Result<Current, StoreError> {
        let number = newest.number + 1;
        let salt = self.config.salt;
        let header = Header { number, settled: last.next - 1, salt, ..newest.clone() };
        let mut records = Vec::new();
        for (head, record) in &last.records {
            match record {
                Some(record) => record::encode(&mut records, header.seed(), *head, record),
                None => record::encode_lost(&mut records, header.seed(), *head),
            }
        }
        let header = segment::make(&mut self.disk, &self.config, &header, &records)?;
        Ok(Current::new(&header, (RECORDS_AT + records.len()) as u64, last.slot_max()))
    }

    /// Removes files that are no longer part of the log, and completes steps that a crash has interrupted.
    fn clean_up(&mut self, owned: bool, headers: &[Header], renewed: u64) -> Result<(), StoreError> {
        if !owned {
            self.write_owner()?;
        }
        if let [.., before, _] = headers {
            segment::seal(&mut self.disk, before.number)?;
        }
        let ours = |number: &u64| headers.iter().any(|header| header.number == *number);
        let all = self.files.keys().filter_map(|name| names::segment_number(name));
        let old: Vec<u64> = all.filter(|number| !ours(number) || *number == renewed).collect();
        segment::recycle(&mut self.disk, &self.config, &old)
    }

    fn remove_temporary(&mut self) -> Result<(), StoreError> {
        for name in self.files.keys().filter(|name| name.starts_with(names::TEMPORARY)) {
            segment::remove(&mut self.disk, name)?;
        }
        // Spares of another length are of no use.
        let unfit =
            |(name, bytes): &(&String, &u64)| names::is_spare(name) && **bytes != self.config.segment_bytes;
        for (name, _) in self.files.iter().filter(unfit) {
            segment::remove(&mut self.disk, name)?;
        }
        Ok(())
    }

    fn write_owner(&mut self) -> Result<(), StoreError> {
        let made = names::temporary(names::OWNER);
        let bytes = sheet::encode(&Owner { owner: self.owner });
        self.disk.create(&made, 0).map_err(|e| StoreError::io(&made, "making", e))?;
        self.disk.write(&made, 0, &bytes).map_err(|e| StoreError::io(&made, "writing", e))?;
        segment::publish(&mut self.disk, &made, names::OWNER)
    }
}

/// The torn tail at the end of a chain, if there is one. `Err` proves that the next record was durable.
fn end_of(
    chain: &Chain,
    bytes: &[u8],
    header: &Header,
    follower: Option<&Header>,
) -> Result<Option<Torn>, Proof> {
    if let Some(follower) = follower {
        return if chain.next == follower.first { Ok(None) } else { Err(Proof::NextSegment) };
    }
    if chain.next <= header.settled {
        return Err(Proof::Header);
    }
    let beyond = chain.beyond(bytes, header.seed());
    if let Some(at) = beyond.proof {
        return Err(Proof::Later(at));
    }
    Ok((beyond.begun || beyond.behind > 0).then(|| Torn {
        file: names::segment(header.number),
        offset: chain.end as u64,
        sequence: chain.next,
        behind: beyond.behind,
    }))
}
