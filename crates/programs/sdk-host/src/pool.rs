//! The links of one host, and the choice among them. A run stays with its link.
//!
//! Reads have processes and a thread of their own, so a long one delays no command of the log. These
//! processes start on demand.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use smr_exec::host::processes::{Processes, Wanted};
use smr_exec::host::snapshot_reads::Abandoned;
use smr_exec::host::tentative::SlotMode;

use crate::limits::ALONE_MAX;
use crate::link::{Link, Load, Poller, Purpose, Recipe};
use crate::process::Process;
use crate::threads::Threads;

/// New reads avoid a process with this delay. They get one more process than is wanted, if they have to.
const DELAY_MAX: Duration = Duration::from_millis(500);

/// Time after which a further process that did not start is tried again.
const RETRY_AFTER: Duration = Duration::from_secs(60);

pub(crate) struct Pool {
    pub(crate) first: Arc<Link>,
    recipe: Recipe,
    threads: &'static Threads,
    links: Mutex<Links>,
}

struct Links {
    /// They begin with the first link.
    commands: Vec<Arc<Link>>,
    reads: Vec<Arc<Link>>,
    wanted: Wanted,
    /// What the links were last sent. A message for each slot would wake their thread.
    mode: SlotMode,
    poller: Poller,
    is_closed: bool,
}

impl Pool {
    /// Its first link begins with `process`, or starts one.
    pub(crate) fn start(threads: &'static Threads, recipe: Recipe, process: Option<Process>) -> Pool {
        let first = Arc::new(Link::start(threads.commands.handle(), recipe.clone(), process));
        let links = Links {
            commands: vec![Arc::clone(&first)],
            reads: Vec::new(),
            wanted: Wanted { count: 1, has_room: true, read_limit: ALONE_MAX },
            mode: SlotMode::default(),
            poller: Poller::Workers,
            is_closed: false,
        };
        Pool { first, recipe, threads, links: Mutex::new(links) }
    }

    pub(crate) fn for_command(&self) -> Arc<Link> {
        let links = self.links();
        let wanted = links.commands.iter().take(links.wanted.count).map(|link| (link.load(), link));
        let idlest = wanted.filter(|(load, _)| load.is_up).min_by_key(|(load, _)| load.open_runs);
        Arc::clone(idlest.map_or(&self.first, |(_, link)| link))
    }

    pub(crate) fn for_read(&self) -> Result<Arc<Link>, Abandoned> {
        let mut links = self.links();
        if links.is_closed {
            return Err(Abandoned::Interrupted);
        }
        if lacks_reader(&Vec::from_iter(links.reads.iter().map(|link| link.load())), links.wanted) {
            let link = Link::start(self.threads.reads.handle(), self.recipe_for(Purpose::Reads), None);
            link.limit_reads(links.wanted.read_limit);
            links.reads.push(Arc::new(link));
        }
        let open = links.reads.iter().filter(|link| link.closed_for().is_none());
        open.min_by_key(|link| rank(link.load())).cloned().ok_or(Abandoned::NeedsLog)
    }

    pub(crate) fn read_limit(&self) -> Duration {
        self.links().wanted.read_limit
    }

    /// The links that execute commands of the log.
    pub(crate) fn of_commands(&self) -> Vec<Arc<Link>> {
        self.links().commands.clone()
    }

    pub(crate) fn set_mode(&self, mode: SlotMode) {
        let mut links = self.links();
        if std::mem::replace(&mut links.mode, mode) != mode {
            links.commands.iter().for_each(|link| link.set_mode(mode));
        }
    }

    /// Ends all processes for good.
    pub(crate) fn close(&self, time_limit: Duration) {
        let mut links = self.links();
        links.is_closed = true;
        links.commands.iter().chain(&links.reads).for_each(|link| drop(link.close(time_limit)));
    }

    fn recipe_for(&self, purpose: Purpose) -> Recipe {
        Recipe { purpose, ..self.recipe.clone() }
    }

    fn links(&self) -> MutexGuard<'_, Links> {
        self.links.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Processes for Pool {
    fn configure(&self, wanted: Wanted) {
        let links = &mut *self.links();
        if links.is_closed {
            return;
        }
        if std::mem::replace(&mut links.wanted, wanted).read_limit != wanted.read_limit {
            links.reads.iter().for_each(|link| link.limit_reads(wanted.read_limit));
        }
        let poller = if wanted.count == 1 { Poller::Link } else { Poller::Workers };
        if std::mem::replace(&mut links.poller, poller) != poller {
            self.first.set_poller(poller);
        }
        for (all, most) in [(&mut links.commands, wanted.count), (&mut links.reads, wanted.count + 1)] {
            all.retain(|link| link.closed_for().is_none_or(|time| time < RETRY_AFTER));
            // Each run holds its link, which ends its process when it is dropped.
            while all.len() > most && all.pop_if(|link| Arc::strong_count(link) == 1).is_some() {}
        }
        while links.commands.len() < wanted.count {
            let link = Link::start(self.threads.commands.handle(), self.recipe_for(Purpose::Commands), None);
            link.set_mode(links.mode);
            links.commands.push(Arc::new(link));
        }
    }

    fn spawn_read(&self, read: Pin<Box<dyn Future<Output = ()> + Send>>) {
        self.threads.reads.spawn(read);
    }

    fn can_hand_over_reads(&self) -> bool {
        let links = self.links();
        !links.reads.is_empty() && links.wanted.has_room
    }

    fn prepare_reads(&self) -> bool {
        self.for_read().ok().is_none_or(|link| link.load().is_up)
    }
}

/// Whether a further process starts for the next read. They start one at a time.
fn lacks_reader(loads: &[Load], wanted: Wanted) -> bool {
    let all = |fits: fn(&Load) -> bool| loads.iter().all(|load| load.is_up && fits(load));
    let are_busy = loads.len() < wanted.count && all(|load| load.open_runs > 0);
    let are_stuck = loads.len() <= wanted.count && all(|load| load.delay >= DELAY_MAX);
    wanted.has_room && (are_busy || are_stuck)
}

/// The link with the lowest gets the next read.
fn rank(load: Load) -> impl Ord {
    (load.delay >= DELAY_MAX, !load.is_up, load.open_runs)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: Wanted = Wanted { count: 1, has_room: true, read_limit: ALONE_MAX };
    const BUSY: Load = Load { is_up: true, open_runs: 9, delay: Duration::ZERO };
    const STUCK: Load = Load { open_runs: 1, delay: DELAY_MAX, ..BUSY };

    #[test]
    fn processes_for_reads_start_on_demand_and_within_the_memory() {
        let two = Wanted { count: 2, ..ONE };
        assert!(lacks_reader(&[], ONE) && !lacks_reader(&[], Wanted { has_room: false, ..ONE }));
        assert!(lacks_reader(&[BUSY], two) && !lacks_reader(&[BUSY], ONE));
        assert!(!lacks_reader(&[Load { open_runs: 0, ..BUSY }], two));
        assert!(!lacks_reader(&[Load { is_up: false, ..BUSY }], two));
    }

    #[test]
    fn reads_leave_a_stuck_process_for_one_more() {
        assert!(lacks_reader(&[STUCK], ONE) && !lacks_reader(&[STUCK, STUCK], ONE));
        assert!([BUSY, Load::default(), STUCK].map(rank).is_sorted());
    }
}
