//! A state that an earlier release has stored. A conversion needs all of it, so it is read into memory.

use smr_replica::{Genesis, Snapshot};
use smr_rows::state::{Chunks, Sections, StateError, Wanted};
use smr_state::Section;

use super::ReadError;
use crate::sections::Converted;

impl Converted {
    /// `None` if `stored` has the current format.
    pub(super) fn of(stored: &mut dyn Sections, genesis: &Genesis) -> Result<Option<Converted>, ReadError> {
        if !smr_migrate::begins_outdated(&Chunks::new(stored, &|_| {}).value()?) {
            return Ok(None);
        }
        let (lengths, mut sections) = (stored.lengths().to_vec(), Vec::new());
        for (section, length) in lengths.into_iter().map(usize::from).enumerate() {
            let mut chunks = Vec::new();
            while chunks.len() < length {
                let read = stored.read(Wanted { section, chunk: chunks.len(), sections_max: 1 });
                let read = read.map_err(StateError::Source)?;
                if read.is_empty() {
                    return Err(StateError::Unreadable("it ends too soon").into());
                }
                chunks.extend(read);
            }
            chunks.truncate(length);
            sections.push(Section::new(&chunks));
        }
        let state = smr_migrate::snapshot(Snapshot::of_sections(sections), genesis);
        let state = state.map_err(|why| ReadError::System(why.to_string()))?;
        Ok(Some(Converted { lengths: state.lengths(), state }))
    }
}
