//! Runs [reads on snapshots](smr_exec::host::snapshot_reads) beside the event loop and the log.

mod crash_mark;
mod ended;
mod memory;
mod threads;
mod turns;

use std::sync::Arc;
use std::time::Duration;

use smr_exec::host::processes::{Processes, Wanted};
use smr_exec::host::snapshot_reads::{Abandoned, Ranges, Read, ReadOutcome, ReadPoint};
use smr_exec::{AnyHost, HostCommand};
use smr_replica::Config;
use smr_replica::sessions::Key;
use smr_state::call::verb_of;
use tokio::time::Instant;
use tracing::warn;

use self::crash_mark::CrashMark;
pub(super) use self::crash_mark::FILE as READING_FILE;
use self::ended::Ended;
use self::threads::Threads;
use self::turns::Turns;
use super::watchdog::read_limit;
use crate::runtime::Runtime;

/// Time for which a look at the memory holds.
const ROOM_AGE_MAX: Duration = Duration::from_secs(10);

pub(super) struct Readers {
    runtime: Arc<Runtime>,
    ended: Arc<Ended>,
    threads: Threads,
    turns: Turns<Key, Read>,
    mark: CrashMark,
    /// Whether memory had room for another process, and when.
    room: Option<(bool, Instant)>,
}

impl Readers {
    pub(super) fn new(runtime: Arc<Runtime>) -> Readers {
        let ended = Arc::new(Ended::new(runtime.sources.results.clone()));
        let (mark, own) = (CrashMark::open(&runtime.addresses.dir, Instant::now()), ended.clone());
        let threads = Threads::new(Arc::new(move |key, outcome| own.put(key, outcome)));
        Readers { runtime, ended, threads, turns: Turns::new(), mark, room: None }
    }

    pub(super) fn start(
        &mut self,
        host: &dyn AnyHost,
        config: &Config,
        point: &ReadPoint,
        commands: Vec<(Key, HostCommand)>,
    ) {
        let verbs =
            Vec::from_iter(commands.iter().map(|(_, command)| verb_of(command.split().1).into_owned()));
        let (keys, commands): (Vec<Key>, _) = commands.into_iter().unzip();
        let reads = host.read();
        if !(reads.has_snapshots() && self.prepare(host, config)) {
            return keys.into_iter().for_each(|key| self.ended.put(key, Err(Abandoned::NeedsLog)));
        }
        let reads = keys.into_iter().zip(reads.on_snapshot(
            point,
            commands,
            Ranges::Ignored,
            Some(self.runtime.metrics.commands.clone()),
        ));
        verbs.into_iter().zip(reads).for_each(|(verb, (key, read))| self.turns.add(verb, key, read));
        self.begin(host, config);
    }

    /// Begins the reads whose turn has come. Long ones of a verb leave half of the cores to others.
    fn begin(&mut self, host: &dyn AnyHost, config: &Config) {
        let reads =
            self.turns.begin(Instant::now(), (config.processes as usize).max(self.threads.cores / 2).max(1));
        if reads.is_empty() {
            return;
        }
        let Some(processes) = pool_of(host) else { return self.threads.run(reads.into_iter()) };
        let ended = self.ended.clone();
        // One task starts them all, so that their first turns share a message.
        processes.spawn_read(Box::pin(async move {
            for (key, read) in reads {
                let ended = ended.clone();
                tokio::spawn(async move { ended.put(key, read.await.outcome) });
            }
        }));
    }

    pub(super) fn take_ended(&mut self, host: &dyn AnyHost, config: &Config) -> Vec<(Key, ReadOutcome)> {
        let (outcomes, now) = (self.ended.take(), Instant::now());
        for (key, outcome) in &outcomes {
            if let Err(why @ (Abandoned::Hangs | Abandoned::Lingers | Abandoned::Exits)) = outcome {
                warn!(?why, "the program does not finish a read");
                // Their verb may get into quarantine.
                let behind = self.turns.drop_behind(key);
                behind.into_iter().for_each(|key| self.ended.put(key, Err(Abandoned::Interrupted)));
            }
            self.turns.end(key, now);
        }
        self.begin(host, config);
        outcomes
    }

    pub(super) fn tick(&mut self, host: &dyn AnyHost, config: &Config, now: Instant) {
        self.configure(host, config);
        self.threads.give_up(now, read_limit(config));
        if self.threads.are_idle() {
            self.mark.clear(now);
        }
    }

    /// Number of threads in a read that was given up.
    pub(super) fn endless(&self) -> u32 {
        self.threads.endless()
    }

    /// Returns whether reads can begin.
    fn prepare(&mut self, host: &dyn AnyHost, config: &Config) -> bool {
        let now = Instant::now();
        if pool_of(host).is_none() {
            return self.mark.set(now) && self.threads.start();
        }
        if self.room.is_none_or(|(_, at)| now > at + ROOM_AGE_MAX) {
            self.room = Some((
                host.process().and_then(|it| it.report().id).is_none_or(memory::has_room_for_copy),
                now,
            ));
        }
        self.configure(host, config);
        true
    }

    fn configure(&self, host: &dyn AnyHost, config: &Config) {
        let (count, has_room) = (config.processes as usize, self.room.is_some_and(|(has_room, _)| has_room));
        if let Some(processes) = pool_of(host) {
            processes.configure(Wanted { count, has_room, read_limit: read_limit(config) });
        }
    }
}

fn pool_of(host: &dyn AnyHost) -> Option<&dyn Processes> {
    host.process()?.pool()
}
