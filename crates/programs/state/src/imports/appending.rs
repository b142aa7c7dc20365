//! Joins the imported rows and those of a table. Clients write the table until the commit, so only the commit
//! can find all conflicts.

use std::ops::Bound;

use super::PAGE_MAX;
use super::table::{Hidden, rival};
use crate::import::{Conflict, Refusal, key_digest};

impl<'a> Hidden<'a> {
    /// Commands wait for the table meanwhile, so the side with fewer rows is added to the other.
    pub(super) fn appended_to(self, live: Hidden<'a>) -> Result<Hidden<'a>, Refusal> {
        let (added, mut all, side) = if self.count() <= live.count() {
            (self, live, Side::Imported)
        } else {
            (live, self, Side::Live)
        };
        let (mut count, mut first) = (0, Vec::new());
        for row in added.rows.iter().flat_map(|tree| tree.from(Bound::Unbounded)) {
            if let Err(conflict) = all.join(row.key(), row.value(), side) {
                count += 1;
                first.extend((first.len() < PAGE_MAX).then_some(conflict));
            }
        }
        if count == 0 { Ok(all) } else { Err(Refusal::Conflicts { count, first }) }
    }

    fn count(&self) -> u64 {
        self.rows.iter().map(|tree| tree.load().entries).sum()
    }

    fn join(&mut self, key: &[u8], value: &[u8], side: Side) -> Result<(), Conflict> {
        let rows = &mut self.rows[self.table.place_of(key)];
        if let Some(existing) = rows.get(key) {
            let reason = "the table has another row with this key";
            let conflict = || Conflict { key: key_digest(key), reason: reason.into() };
            return if *existing == *value { Ok(()) } else { Err(conflict()) };
        }
        for (index, trees) in &mut self.indexes {
            if let Err(why) = index.add(&mut trees[0], key, value) {
                let imported = rival(index, &trees[0], key, value).filter(|_| side == Side::Live);
                let reason = format!("{why} (a row of the table)");
                return Err(Conflict { key: imported.unwrap_or_else(|| key_digest(key)), reason });
            }
        }
        rows.set(key, value);
        Ok(())
    }
}

/// The origin of the rows that are added.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Imported,
    Live,
}
