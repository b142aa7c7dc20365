//! Reads the entries and timers of a certified state that is not in memory.
//!
//! ```text
//!   system | lists, skipped | host | pages of timers | list of containers | pages of each stripe of each
//! ```
//!
//! The host and the list of containers count the pages. So the place of each stripe is known before any page
//! is read, and its pages are sorted.

mod chunks;
mod scan;

use std::io;
use std::ops::Range;
use std::slice::from_ref;

use smr_exec::host::HostState;
use smr_state::outline::{CheckedPage, Outline, held_timer, scheduled_timer};
use smr_state::{IndexDefinition, Load, Timer, is_index, is_of_import};

pub use self::chunks::{Chunks, Progress, READ_BYTES, Sections, Wanted};
pub use self::scan::Keys;
use self::scan::{Pages, checked, get, page, scan};

/// Of the list of containers: 64 MiB, enough for a terabyte of pages. An own snapshot may begin like a list.
const LIST_CHUNKS_MAX: usize = 1024;

pub struct State<'a> {
    chunks: Chunks<'a>,
    /// Without the timers in pages.
    host: HostState,
    scheduled: Range<usize>,
    held: Range<usize>,
    application: Range<usize>,
    /// Empty for an own snapshot.
    containers: Vec<Container>,
}

/// Gets an encoded key and its value.
pub type Visitor<'a> = &'a mut dyn FnMut(&[u8], &[u8]);

impl<'a> State<'a> {
    /// The next value of `chunks` is that of the host.
    ///
    /// # Errors
    /// [`StateError`].
    pub fn open(mut chunks: Chunks<'a>) -> Result<State<'a>, StateError> {
        let (host, pages) =
            HostState::of_header(&chunks.value()?).ok_or(StateError::Unreadable("it has no host"))?;
        let (scheduled, _by_name, held) =
            (chunks.skip(pages[0])?, chunks.skip(pages[1])?, chunks.skip(pages[2])?);
        let application = chunks.rest();
        let outlines = chunks.header(LIST_CHUNKS_MAX)?.and_then(|header| Outline::all(&header));
        let is_whole =
            |all: &Vec<Outline>| all.iter().flat_map(|it| &it.pages).sum::<usize>() == chunks.rest().len();
        let mut containers = Vec::new();
        for outline in outlines.filter(is_whole).unwrap_or_default() {
            let stripes = outline.pages.iter().map(|pages| chunks.skip(*pages)).collect::<Result<_, _>>()?;
            containers.push(Container { outline, stripes });
        }
        Ok(State { chunks, host, scheduled, held, application, containers })
    }

    /// It has the waiting commands, but not all timers.
    pub fn host(&self) -> &HostState {
        &self.host
    }

    pub fn is_own_snapshot(&self) -> bool {
        self.containers.is_empty()
    }

    /// Those of the application, by name.
    pub fn containers(&self) -> Vec<Container> {
        self.containers.iter().filter(|it| !it.is_hidden()).cloned().collect()
    }

    /// # Errors
    /// The state has no such container.
    pub fn container(&self, name: &str) -> Result<Container, StateError> {
        if self.is_own_snapshot() {
            return Err(StateError::OwnSnapshot);
        }
        let all = self.containers();
        all.iter().find(|it| it.name() == name).cloned().ok_or_else(|| StateError::NoContainer {
            name: name.to_owned(),
            known: all.iter().map(|it| it.name().to_owned()).collect(),
        })
    }

    /// # Errors
    /// The table has no such index.
    pub fn index(&self, table: &Container, name: &str) -> Result<(IndexDefinition, Container), StateError> {
        let mut known = Vec::new();
        for container in &self.containers {
            match IndexDefinition::of_container(container.name()).filter(|it| *it.table == *table.name()) {
                Some(index) if *index.name == *name => return Ok((index, container.clone())),
                other => known.extend(other.map(|it| it.name)),
            }
        }
        Err(StateError::NoIndex { table: table.name().to_owned(), name: name.to_owned(), known })
    }

    /// Begins to count the progress towards so many pages.
    pub fn expect(&mut self, pages: usize) {
        self.chunks.progress = Progress { done: 0, of: pages as u64 };
    }

    pub fn timer_pages(&self) -> usize {
        self.scheduled.len() + self.held.len()
    }

    /// Of the containers, or of the own snapshot.
    pub fn application_pages(&self) -> usize {
        if self.is_own_snapshot() {
            self.application.len()
        } else {
            self.containers().iter().map(Container::pages).sum()
        }
    }

    /// # Errors
    /// [`StateError`].
    pub fn get(&mut self, container: &Container, key: &[u8]) -> Result<Option<Vec<u8>>, StateError> {
        get(&mut self.chunks, &container.stripes[container.outline.stripe_of(key)], key)
    }

    /// Visits entries in the order of their keys.
    ///
    /// # Errors
    /// [`StateError`].
    pub fn scan(&mut self, container: &Container, keys: &Keys, visit: Visitor<'_>) -> Result<(), StateError> {
        self.try_scan(container, keys, |key, value| {
            visit(key, value);
            Ok(())
        })
    }

    /// Visits all timers, one queue after the other. Each queue is sorted by time.
    ///
    /// # Errors
    /// [`StateError`].
    pub fn timers(&mut self, visit: &mut dyn FnMut(Timer)) -> Result<(), StateError> {
        self.try_timers(|timer| {
            visit(timer);
            Ok(())
        })
    }

    /// The number of entries, and the bytes of their pages.
    ///
    /// # Errors
    /// [`StateError`].
    pub fn load(&mut self, container: &Container) -> Result<Load, StateError> {
        let (mut load, mut pages) = (Load::default(), Pages::new(container.range(), 1));
        while let Some(chunk) = pages.next(&mut self.chunks)? {
            load.bytes += chunk.size() as u64;
            load.entries += checked(&chunk)?.count() as u64;
        }
        Ok(load)
    }

    /// Visits the pieces of an own snapshot.
    ///
    /// # Errors
    /// [`StateError`], or that of the visitor.
    pub fn snapshot<E: From<StateError>>(
        &mut self,
        mut visit: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut pieces = Pages::new(self.application.clone(), 1);
        while let Some(piece) = pieces.next(&mut self.chunks)? {
            visit(&piece.bytes())?;
        }
        Ok(())
    }

    pub(crate) fn try_scan<E: From<StateError>>(
        &mut self,
        container: &Container,
        keys: &Keys,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        scan(&mut self.chunks, &container.stripes, keys, |_, key, value| visit(key, value))
    }

    pub(crate) fn try_timers<E: From<StateError>>(
        &mut self,
        mut visit: impl FnMut(Timer) -> Result<(), E>,
    ) -> Result<(), E> {
        self.host.all_timers().try_for_each(&mut visit)?;
        scan(&mut self.chunks, from_ref(&self.scheduled), &Keys::default(), |_, key, value| {
            visit(scheduled_timer(key, value).ok_or(StateError::Unreadable("an entry is no timer"))?)
        })?;
        scan(&mut self.chunks, from_ref(&self.held), &Keys::default(), |chunks, key, value| {
            let Some((mut timer, further)) = held_timer(key, value) else { return Ok(()) };
            for key in further {
                let Some(piece) = get(chunks, &self.held, &key)? else { break };
                timer.command.extend(piece);
            }
            visit(timer)
        })
    }

    /// The first page of a container that has only one stripe, as cells and streams do.
    pub(crate) fn first_unstriped(
        &mut self,
        container: &Container,
    ) -> Result<Option<CheckedPage>, StateError> {
        match &container.stripes[..] {
            [only] if !only.is_empty() => page(&mut self.chunks, only.start).map(Some),
            _ => Ok(None),
        }
    }
}

#[derive(Clone, Debug)]
pub struct Container {
    outline: Outline,
    /// The numbers of their pages.
    stripes: Vec<Range<usize>>,
}

impl Container {
    pub fn name(&self) -> &str {
        &self.outline.name
    }

    pub fn pages(&self) -> usize {
        self.range().len()
    }

    fn range(&self) -> Range<usize> {
        self.stripes[0].start..self.stripes[self.stripes.len() - 1].end
    }

    /// Indexes, and the rows of an unfinished import.
    fn is_hidden(&self) -> bool {
        is_index(self.name()) || is_of_import(self.name())
    }
}

#[derive(Debug, thiserror::Error)]
pub enum StateError {
    #[error(transparent)]
    Source(io::Error),
    #[error("this program cannot read the certified state: {0}")]
    Unreadable(&'static str),
    #[error("the state has no container {name:?}; it has {known:?}")]
    NoContainer { name: String, known: Vec<String> },
    #[error("{table:?} has no index {name:?}; it has {known:?}")]
    NoIndex { table: String, name: String, known: Vec<String> },
    #[error("the state has no containers, because the application writes its own snapshot")]
    OwnSnapshot,
}

#[cfg(test)]
pub(crate) mod tests;
