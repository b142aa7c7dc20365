//! The state of [imports](crate::import): hidden containers that the program does not declare. So each
//! snapshot, checkpoint and release carries them, and a state without imports has none.
//!
//! ```text
//!   PREFIX              the progress of each open import by its target, and of the closed ones
//!   PREFIX marks        a digest of each row that has run through a verb
//!   PREFIX target part  the problems of an open import, its rows, and each of its indexes
//! ```
//!
//! One key lock orders all their changes.

mod appending;
mod counters;
mod marks;
mod table;

use std::ops::Bound;
use std::sync::Arc;

use borsh::BorshDeserialize;
use smr_crypto::Digest;
use smr_scheduler::Span;
use smr_wire::{Timestamp, encode};

use crate::State;
use crate::import::{Existing, Id, Problem, Progress, Refusal, Target};
use crate::stored::{has_entries, untyped};
use crate::transaction::{Transaction, lock_key};
use crate::tree::Tree;

const PREFIX: &str = "\u{1}import";
const PROBLEMS: &str = "problems";

/// The first byte of the key of a [`Progress`].
const OPEN: u8 = 0;
const CLOSED: u8 = 1;

/// Most open imports. Each checkpoint lists their containers.
const OPEN_MAX: usize = 32;

/// Most problems of a reply.
const PAGE_MAX: usize = 200;

/// Whether the container with this name belongs to imports.
#[must_use]
pub fn is_of_import(container: &str) -> bool {
    container.starts_with(PREFIX)
}

/// The imports of a state, for a task that has locked [`Imports::span`].
#[doc(hidden)]
pub struct Imports<'a> {
    pub state: &'a State,
    pub now: Timestamp,
    /// Names the release, in a request with a grant.
    pub release: &'a [u8],
}

#[doc(hidden)]
impl Imports<'_> {
    pub fn span() -> Span {
        Span::Key(lock_key(PREFIX, &[]))
    }

    /// Locks [`Imports::span`] for the transaction of the running command.
    pub async fn lock_in_transaction() {
        let transaction = Transaction::current().expect("only an atomic program takes imports");
        transaction.lock(&untyped(PREFIX, 1).expect("one stripe is allowed"), &[[]]).await;
    }

    /// The open imports, each with the position at which it would continue.
    pub fn list(&self) -> Vec<Progress> {
        let continued = |open: Progress| {
            let is_outdated = open.id.target.table().is_some() && self.current(&open.id).is_err();
            if is_outdated && !open.is_complete {
                Progress { position: 0, problems: 0, ..open }
            } else {
                open
            }
        };
        self.all_open().into_iter().map(continued).collect()
    }

    fn all_open(&self) -> Vec<Progress> {
        let all = self.tree(PREFIX);
        all.from(Bound::Unbounded)
            .take_while(|row| row.key().starts_with(&[OPEN]))
            .filter_map(|row| decoded(row.value()))
            .collect()
    }

    pub fn open(&self, id: &Id) -> Result<Progress, Refusal> {
        self.get(&open_key(&id.target)).filter(|open| open.id == *id).ok_or(Refusal::NotOpen)
    }

    pub fn begin(&self, id: &Id, rows: u64, existing: Existing) -> Result<Progress, Refusal> {
        let table = id.target.table().map(|name| self.table(name)).transpose()?;
        let program = table.map(|table| self.program(table)).unwrap_or_default();
        let may_fill =
            table.is_some_and(|table| existing == Existing::Replace || !has_entries(&table.unordered()));
        let is_occupied = table.is_some() && !may_fill && existing == Existing::Refuse;
        // Another input takes the place of an import that has nothing to lose.
        let is_needed = |open: &Progress| {
            open.position > 0 && (table.is_none() || (!open.is_complete && open.program == program))
        };
        match self.get(&open_key(&id.target)).filter(|open| open.id == *id || is_needed(open)) {
            Some(open) if (&open.id, open.rows) != (id, rows) => {
                return Err(Refusal::OtherInput { position: open.position, rows: open.rows });
            }
            Some(open) if open.is_complete => return Ok(open),
            Some(_) if is_occupied => return Err(Refusal::NotEmpty),
            Some(open) if open.program == program => return Ok(open),
            // The current program has not decoded its rows.
            Some(_) => {}
            None => match self.closed(id) {
                // The rows of an earlier append may be gone.
                Some(closed) if is_occupied || table.is_none() => return Ok(closed),
                _ if self.all_open().len() >= OPEN_MAX => return Err(Refusal::TooMany),
                _ => {}
            },
        }
        if is_occupied {
            return Err(Refusal::NotEmpty);
        }
        self.cancel(&id.target);
        Ok(self.store(Progress {
            id: id.clone(),
            rows,
            position: 0,
            problems: 0,
            is_complete: false,
            is_closed: false,
            changed: self.now,
            program,
            contents: Digest::default(),
        }))
    }

    /// Counts the row of a verb, if it is the next one.
    pub fn pass(&self, id: &Id, position: u64, problems: &[Problem]) -> Result<Progress, Refusal> {
        let mut open = self.open(id)?;
        if !open.expects(position) {
            return Ok(open);
        }
        open.is_complete = position + 1 == open.rows;
        Ok(self.advance(open, 1, problems))
    }

    pub fn problems(&self, id: &Id, after_line: u64) -> Result<Vec<Problem>, Refusal> {
        self.open(id)?;
        let all = self.tree(&part_of(&id.target, PROBLEMS));
        Ok(all
            .from(Bound::Excluded(&after_line.to_be_bytes()))
            .take(PAGE_MAX)
            .filter_map(|row| decoded(row.value()))
            .collect())
    }

    pub fn close(&self, id: &Id) -> Result<Progress, Refusal> {
        let Ok(open) = self.open(id) else { return self.closed(id).ok_or(Refusal::NotOpen) };
        if !open.is_complete {
            return Err(Refusal::Malformed);
        }
        let closed = Progress { is_closed: true, ..open };
        self.cancel(&id.target);
        self.set(&closed_key(id), Some(&closed));
        Ok(closed)
    }

    pub fn cancel(&self, target: &Target) -> Option<Progress> {
        let open = self.get(&open_key(target))?;
        self.set(&open_key(target), None);
        self.remove_parts(target);
        Some(open)
    }

    pub fn forget(&self, id: &Id) -> Option<Progress> {
        match self.open(id) {
            Ok(_) => self.cancel(&id.target),
            Err(_) => self.closed(id).inspect(|_| self.set(&closed_key(id), None)),
        }
    }

    fn advance(&self, mut open: Progress, rows: u64, problems: &[Problem]) -> Progress {
        if !problems.is_empty() {
            let name = part_of(&open.id.target, PROBLEMS);
            let mut all = self.tree(&name);
            problems.iter().for_each(|problem| all.set(&problem.line.to_be_bytes(), &encode(problem)));
            self.put(&name, vec![all]);
            open.note(&encode(&problems));
        }
        open.position += rows;
        open.problems += problems.len() as u64;
        self.store(open)
    }

    fn closed(&self, id: &Id) -> Option<Progress> {
        self.get(&closed_key(id)).filter(|closed| closed.id == *id)
    }

    fn store(&self, open: Progress) -> Progress {
        let open = Progress { changed: self.now, ..open };
        self.set(&open_key(&open.id.target), Some(&open));
        open
    }

    fn get(&self, key: &[u8]) -> Option<Progress> {
        decoded(&self.tree(PREFIX).get(key)?)
    }

    fn set(&self, key: &[u8], progress: Option<&Progress>) {
        let mut all = self.tree(PREFIX);
        all.store(key, progress.map(encode).as_deref());
        self.put(PREFIX, vec![all]);
    }

    fn remove_parts(&self, target: &Target) {
        let prefix = part_of(target, "");
        self.state.carried().tables.retain(|name, _| !name.starts_with(&prefix));
    }

    /// A copy, so that a panic of the program leaves no half of a batch.
    fn trees(&self, name: &str) -> Option<Vec<Tree>> {
        self.state.carried().tables.get(name).cloned()
    }

    fn tree(&self, name: &str) -> Tree {
        self.trees(name).and_then(|mut trees| trees.pop()).unwrap_or_default()
    }

    fn put(&self, name: &str, trees: Vec<Tree>) {
        let all = &mut self.state.carried().tables;
        if has_entries(&trees) {
            all.insert(Arc::from(name), trees);
        } else {
            all.remove(name);
        }
    }
}

impl Progress {
    /// Whether the row at `position` is the next one.
    #[doc(hidden)]
    pub fn expects(&self, position: u64) -> bool {
        position == self.position && position < self.rows
    }

    fn note(&mut self, change: &[u8]) {
        self.contents = Digest::of_bulk(b"SMRCLOUD-IMPORT-STEPS-V1", &[&self.contents.0, change].concat());
    }
}

fn decoded<T: BorshDeserialize>(value: &[u8]) -> Option<T> {
    borsh::from_slice(value).ok()
}

fn open_key(target: &Target) -> Vec<u8> {
    encode(&(OPEN, target))
}

/// A table remembers its last input, and a verb all of them.
fn closed_key(Id { target, input }: &Id) -> Vec<u8> {
    encode(&(CLOSED, target, target.table().is_none().then_some(input)))
}

/// With the length, no name begins with that of another target.
fn part_of(target: &Target, part: &str) -> String {
    let (kind, name) = (if target.table().is_some() { "table" } else { "verb" }, target.name());
    format!("{PREFIX} {kind} {}:{name} {part}", name.len())
}
