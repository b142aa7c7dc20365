//! A program is stored as a state with one chunk in each section. The releases of a packed application begin
//! with the same executable, so they share most of their chunks.

use std::collections::BTreeSet;
use std::io::Read;

use smr_crypto::Digest;
use smr_wire::Timestamp;

use super::{Archive, BaseWriter, Reuse};
use crate::error::Error;
use crate::names::{PROGRAMS, Program};

const CHUNK_BYTES: u64 = 256 << 10;

impl Archive {
    /// Stores a program when a service is about to run it, also if it has done so before. Returns the
    /// uploaded bytes.
    ///
    /// # Errors
    /// The store or `source` has failed.
    pub fn store_program(
        &self,
        digest: Digest,
        mut source: impl Read,
        reuse: Reuse,
        now: Timestamp,
    ) -> Result<u64, Error> {
        let parent = self.list(PROGRAMS, Program::parse)?.last().map(Program::name);
        let (mut writer, mut chunk) = (BaseWriter::begin(self, parent, reuse, now)?, Vec::new());
        while source.by_ref().take(CHUNK_BYTES).read_to_end(&mut chunk).map_err(Error::Program)? > 0 {
            writer.add_section(Digest::default(), [&chunk[..]])?;
            chunk.clear();
        }
        writer.publish(&Program::new(digest, now).name())
    }

    /// # Errors
    /// The store has failed.
    pub fn programs(&self) -> Result<BTreeSet<Digest>, Error> {
        Ok(self.list(PROGRAMS, Program::parse)?.iter().map(|program| program.digest).collect())
    }

    /// # Errors
    /// The store has failed, or has no sound copy.
    pub fn program(&self, digest: &Digest) -> Result<Vec<u8>, Error> {
        let mut damage = Error::Missing(format!("{PROGRAMS}{digest}"));
        for copy in self.list(PROGRAMS, Program::parse)?.iter().rev().filter(|copy| copy.digest == *digest) {
            match self.assemble(&copy.name(), &mut |_, _| {}, Vec::from) {
                Err(error) if error.is_damage() => damage = error,
                read => return Ok(Vec::from_iter(read?.into_iter().flatten()).concat()),
            }
        }
        Err(damage)
    }
}
