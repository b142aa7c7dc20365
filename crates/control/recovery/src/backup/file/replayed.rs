//! Carries a [replayed](crate::point_in_time) state to another process. The file is that of a backup,
//! but its certificate has no votes. So no other reader accepts it.

use std::io::{self, BufReader, Read, Write};
use std::path::Path;

use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_records::service::Home;
use smr_replica::Snapshot;
use smr_replica::message::Offer;
use smr_state::Section;

use super::{Backup, BadBackup, Digesting, Writer, decoded_header, read, read_form, unread, wrong};
use crate::backup::program::{Build, restoring_dir};

impl Backup {
    /// # Errors
    /// An IO error.
    pub fn write_replayed(&self, builds: Vec<Build>, file: &mut dyn Write) -> io::Result<()> {
        let state = Snapshot::new(&self.system, Section::of_all(&self.application));
        let checkpoint = Checkpoint { slot: self.system.slot, digest: state.digest() };
        let certificate = CheckpointCertificate { checkpoint, votes: Vec::new() };
        let offer = Offer { certificate, count: state.count(), root: state.root() };
        let mut writer = Writer::begin(file, &self.contents, &self.genesis, &self.keys, &offer, builds)?;
        state.sections().iter().try_for_each(|section| writer.section(section))?;
        writer.finish()
    }

    /// As [`Backup::read_with_program`], for the output of [`Backup::write_replayed`].
    ///
    /// # Errors
    /// The same.
    pub fn read_replayed(
        path: &Path,
        file: impl Read,
        home: &Home,
    ) -> Result<(Backup, Vec<Build>), BadBackup> {
        let (mut file, dir) = (Digesting::new(BufReader::new(file)), restoring_dir(home));
        let form = read_form(path, &mut file)?;
        let read = read(file, form, Some(&dir), u64::MAX, |parts, leaves| {
            if leaves.is_empty() { Err(wrong("it has no state")) } else { decoded_header(parts) }
        });
        read.map_err(|error| unread(path, Some(&dir), error))
    }
}
