//! The table of a checkpoint: its files, and the [list](super::list) of every section, in order.
//!
//! ```text
//!   0: sheet | 512: part 0, the header | part 1, files and sections
//!   a part: crc (4) | length (4) | number (4) | bytes
//! ```

use borsh::{BorshDeserialize, BorshSerialize};

use super::chunk_file::{self, FileRef};
use super::flat::FlatTable;
use super::list::StoredSection;
use crate::disk::Disk;
use crate::error::{Damage, Fault, OpenError};
use crate::names;
use crate::sheet::{self, SHEET_BYTES, Sheet, SheetFault, word};

const PART_HEAD_BYTES: usize = 12;

/// The content of part 1.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub(super) struct Table {
    /// The section with which the next checkpoint of this chain continues to verify it.
    pub(super) unverified: u32,
    /// In ascending order.
    pub(super) files: Vec<FileRef>,
    pub(super) sections: Vec<StoredSection>,
}

impl Table {
    /// Of all chunks.
    pub(super) fn bytes(&self) -> u64 {
        self.sections.iter().map(|section| section.bytes).sum()
    }
}

/// A checkpoint whose table is intact.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FoundCheckpoint {
    /// The state after this slot.
    pub slot: u64,
    /// The header that was passed to [`super::CheckpointWriter::keep`].
    pub header: Vec<u8>,
    pub(super) owner: [u8; 32],
    pub(super) form: Form,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Form {
    Sections(Table),
    Flat(FlatTable),
}

/// A checkpoint on the disk, with the numbers of the files that it refers to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Standing {
    pub(crate) slot: u64,
    pub(crate) files: Vec<u64>,
}

impl FoundCheckpoint {
    /// `None` for a table of version 2, which can only be [read](FoundCheckpoint::read) as a whole.
    #[must_use]
    pub fn sections(&self) -> Option<&[StoredSection]> {
        self.table().map(|table| &table.sections[..])
    }

    /// Whether its chunks have more than `bytes`. A table of version 2 never counts as large.
    #[must_use]
    pub fn exceeds(&self, bytes: u64) -> bool {
        self.table().is_some_and(|table| table.bytes() > bytes)
    }

    /// The number and the name of each file that it refers to.
    pub fn files(&self) -> impl Iterator<Item = (u64, String)> {
        self.standing().files.into_iter().map(|number| (number, names::chunk_file(number)))
    }

    /// Checks that the files of its sections are there. It reads no chunk.
    ///
    /// # Errors
    /// A file is missing, too short, or has a damaged header.
    pub fn check_files<D: Disk>(&self, disk: &D) -> Result<(), Damage> {
        let mut files = self.table().into_iter().flat_map(|table| &table.files);
        files.try_for_each(|file| chunk_file::check(disk, self.owner, file))
    }

    /// Reads and verifies all chunks. Returns what `load` makes of each, in the order of the state.
    ///
    /// # Errors
    /// A file is damaged or cannot be read.
    pub fn read<D: Disk, C>(&self, disk: &D, mut load: impl FnMut(&[u8]) -> C) -> Result<Vec<C>, Damage> {
        self.check_files(disk)?;
        match &self.form {
            Form::Flat(table) => table.read(disk, self.owner, load),
            Form::Sections(table) => table.sections.iter().try_fold(Vec::new(), |mut all, section| {
                all.extend(section.read(disk, &mut load)?);
                Ok(all)
            }),
        }
    }

    /// As [`FoundCheckpoint::read`], but keeps no chunk in memory.
    ///
    /// # Errors
    /// The same.
    pub fn verify<D: Disk>(&self, disk: &D) -> Result<(), Damage> {
        self.read(disk, |_| ()).map(drop)
    }

    /// The summary that a [`super::CheckpointWriter`] needs.
    pub(crate) fn standing(&self) -> Standing {
        let files = match &self.form {
            Form::Sections(table) => table.files.iter().map(|file| file.number).collect(),
            Form::Flat(table) => table.files(),
        };
        Standing { slot: self.slot, files }
    }

    fn table(&self) -> Option<&Table> {
        if let Form::Sections(table) = &self.form { Some(table) } else { None }
    }
}

/// The header of a table.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
struct CheckpointSheet<const FORM: u32> {
    owner: [u8; 32],
    slot: u64,
}

const FLAT: u32 = 2;
const SECTIONS: u32 = 3;

impl<const FORM: u32> Sheet for CheckpointSheet<FORM> {
    const MAGIC: [u8; 8] = *b"smr-chkp";
    const VERSION: u32 = FORM;
}

/// The whole content of a checkpoint's file.
pub(super) fn encode(owner: [u8; 32], slot: u64, header: &[u8], table: &Table) -> Vec<u8> {
    let mut bytes = sheet::encode(&CheckpointSheet::<SECTIONS> { owner, slot });
    add_part(&mut bytes, slot, 0, |bytes| bytes.extend_from_slice(header));
    add_part(&mut bytes, slot, 1, |bytes| borsh::to_writer(bytes, table).expect("memory takes every byte"));
    bytes
}

fn add_part(bytes: &mut Vec<u8>, slot: u64, number: u32, add: impl FnOnce(&mut Vec<u8>)) {
    let at = bytes.len();
    bytes.resize(at + PART_HEAD_BYTES, 0);
    add(bytes);
    let length = bytes.len() - at - PART_HEAD_BYTES;
    let length = u32::try_from(length).expect("the configuration limits parts");
    bytes[at + 4..at + 8].copy_from_slice(&length.to_le_bytes());
    bytes[at + 8..at + 12].copy_from_slice(&number.to_le_bytes());
    let crc = checksum(slot, &bytes[at + 4..]);
    bytes[at..at + 4].copy_from_slice(&crc.to_le_bytes());
}

/// Reads the table of the checkpoint after `slot`, and none of its chunks. Damage to it does not prevent the
/// store from opening, so it is returned as a value.
pub(crate) fn find<D: Disk>(
    disk: &D,
    owner: [u8; 32],
    slot: u64,
) -> Result<Result<FoundCheckpoint, Damage>, OpenError> {
    let file = names::checkpoint(slot);
    let bytes = match chunk_file::read(disk, &file, 0, SHEET_BYTES) {
        Ok(bytes) => bytes,
        Err(damage) => return Ok(Err(damage)),
    };
    let sheet = match sheet::decode::<CheckpointSheet<SECTIONS>>(&bytes) {
        Err(SheetFault::Version(FLAT)) => {
            sheet::decode::<CheckpointSheet<FLAT>>(&bytes).map(|sheet| (sheet.owner, sheet.slot, FLAT))
        }
        sheet => sheet.map(|sheet| (sheet.owner, sheet.slot, SECTIONS)),
    };
    let version = match sheet {
        Ok((its_owner, its_slot, version)) if (its_owner, its_slot) == (owner, slot) => version,
        Ok((_, its_slot, _)) if its_slot == slot => return Err(OpenError::OtherOwner { file }),
        Err(SheetFault::Version(found)) => return Err(OpenError::Version { file, found, ours: SECTIONS }),
        Ok(_) | Err(SheetFault::Destroyed) => return Ok(Err(Damage::new(&file, 0, Fault::Header))),
    };
    Ok(read_parts(disk, slot, &file, version).map(|(header, form)| FoundCheckpoint {
        slot,
        header,
        owner,
        form,
    }))
}

fn read_parts<D: Disk>(disk: &D, slot: u64, file: &str, version: u32) -> Result<(Vec<u8>, Form), Damage> {
    let at = SHEET_BYTES as u64;
    let header = read_part(disk, file, slot, 0, at)?;
    let at = at + (PART_HEAD_BYTES + header.len()) as u64;
    let body = read_part(disk, file, slot, 1, at)?;
    let form = match version {
        FLAT => FlatTable::decode(&body).map(Form::Flat),
        _ => Table::try_from_slice(&body).ok().map(Form::Sections),
    };
    Ok((header, form.ok_or_else(|| Damage::new(file, at, Fault::Part { part: 1 }))?))
}

fn read_part<D: Disk>(disk: &D, file: &str, slot: u64, number: u32, at: u64) -> Result<Vec<u8>, Damage> {
    let wrong = || Damage::new(file, at, Fault::Part { part: number });
    let head = chunk_file::read(disk, file, at, PART_HEAD_BYTES)?;
    let head = head.get(..PART_HEAD_BYTES).ok_or_else(wrong)?;
    let length = word(head, 4) as usize;
    let part = chunk_file::read(disk, file, at + PART_HEAD_BYTES as u64, length)?;
    let crc = crc32c::crc32c_append(checksum(slot, &head[4..]), &part);
    if part.len() != length || word(head, 8) != number || word(head, 0) != crc {
        return Err(wrong());
    }
    Ok(part)
}

fn checksum(slot: u64, covered: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&slot.to_le_bytes()), covered)
}
