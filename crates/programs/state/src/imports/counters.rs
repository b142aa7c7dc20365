//! The counters and sequences that may number the keys of a table. One that is behind the imported keys would
//! make a later command overwrite a row.

use smr_scheduler::Span;
use smr_wire::encode;

use super::Imports;
use crate::import::{Count, Existing, Id, Progress, Refusal};
use crate::transaction::lock_key;
use crate::{Cell, State};

impl State {
    /// Adds the cell of a counter or a sequence.
    #[doc(hidden)]
    pub fn counting_cell(&mut self, name: &str) -> Cell<u64> {
        self.counters.insert(name.to_owned());
        self.cell(name, || 0)
    }
}

/// The caller also holds the lock of commits, since no key lock protects a sequence.
#[doc(hidden)]
impl Imports<'_> {
    /// The key locks that [`Imports::counters`] and [`Imports::raise`] need.
    pub fn spans_of_counters(&self) -> Vec<Span> {
        self.state.counters.iter().map(|name| Span::Key(lock_key(name, &[]))).collect()
    }

    pub fn counters(&self) -> Vec<Count> {
        self.state
            .counters
            .iter()
            .map(|name| Count { name: name.clone(), number: self.number(name) })
            .collect()
    }

    pub fn raise(&self, id: &Id, counter: &Count, existing: Existing) -> Result<Progress, Refusal> {
        let (open, table) = self.current(id)?;
        if !self.state.counters.contains(&counter.name) {
            return Err(Refusal::Malformed);
        } else if !open.is_complete && self.number(&counter.name) < counter.number {
            self.outcome(&open, table, existing)?;
            let stripe = self.state.tables[&counter.name].of(&[]);
            stripe.tree.unordered(|tree| tree.set(&[], &encode(&counter.number)));
        }
        Ok(open)
    }

    /// Zero also if the replicas differed on it.
    fn number(&self, name: &str) -> u64 {
        let stripe = self.state.tables[name].of(&[]);
        stripe.tree.unordered(|tree| borsh::from_slice(&tree.get(&[])?).ok()).unwrap_or(0)
    }
}
