//! Finds lost updates and deadlocks of a program that is not atomic. All test kits use it.
//!
//! ```text
//!   state before --commands side by side----> replies, state --\
//!                \-the same, in each order--> replies, state ---+-> equal for no order: a lost update
//! ```
//!
//! The [`Checker`] chooses the commands, and `search` the orders. A kit executes them on a [`Scratch`]
//! replica, so a check changes no reply and no state of a test.

mod anomaly;
mod search;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use smr_exec::{CommandOutcome, CommandResult, HostCommand, HostConfig, LateOutcome, SlotWork};
use smr_replica::config::Config;
use smr_replica::scheduling::Scheduling;
use smr_state::{Chunk, Place};

pub use anomaly::{Anomaly, Kind};
use search::{Search, Verdict};

/// Most commands whose orders are all tried. Of more commands, only the given order is tried, and then pairs.
pub const ORDERED_MAX: usize = 4;

/// Most commands of a slot that are tried in pairs, and most earlier commands that a command is paired with.
pub const PAIRED_MAX: usize = 8;

/// Spawned and delayed commands, by their places.
pub type Started = BTreeMap<Place, HostCommand>;

/// Checks the slots of one test. By default, it checks only slots with several commands.
#[derive(Debug, Default)]
pub struct Checker {
    /// Whether a single command is paired with itself and with the `recent` ones.
    interleaves: bool,
    /// The last distinct commands, at most [`PAIRED_MAX`].
    recent: VecDeque<HostCommand>,
    /// The verbs of such pairs that had an anomaly. They are not tried again.
    failed: BTreeSet<[Vec<u8>; 2]>,
    /// The verbs of such pairs that were reported as undecided.
    undecided: BTreeSet<[Vec<u8>; 2]>,
}

impl Checker {
    /// From now on, also runs each single command side by side with itself and with the last commands.
    pub fn interleave(&mut self) {
        self.interleaves = true;
    }

    /// Whether [`Checker::check`] has something to do for this slot.
    #[must_use]
    pub fn wants(&self, work: &SlotWork, started: &Started) -> bool {
        work.commands.len() > usize::from(!self.interleaves) || started.len() > 1
    }

    /// Checks the commands of `work`, and those that have `started` in its slot. `state` is the checkpoint
    /// before that slot.
    pub fn check(
        &mut self,
        scratch: &mut dyn Scratch,
        state: &[Chunk],
        work: &SlotWork,
        started: &Started,
    ) -> Findings {
        let mut search = Search { scratch, state, work };
        let mut findings = match &work.commands[..] {
            [command] if self.interleaves => self.check_with_recent(&mut search, command),
            [] | [_] => Findings::default(),
            commands => check_together(&mut search, commands),
        };
        work.commands.iter().for_each(|command| self.remember(command));
        if findings.anomalies.is_empty() && started.len() > 1 {
            let commands: Vec<HostCommand> = started.values().cloned().collect();
            match blame_started(&mut search, started, &commands) {
                Ok(anomalies) if anomalies.is_empty() => {}
                Ok(anomalies) => findings = Findings { anomalies, undecided: Vec::new() },
                Err(why) => findings.undecided.push(anomaly::undecided(&commands, &why)),
            }
        }
        findings
    }

    fn check_with_recent(&mut self, search: &mut Search<'_>, command: &HostCommand) -> Findings {
        let others = self.recent.iter().filter(|other| *other != command);
        let pairs = others.flat_map(|other| [[other, command], [command, other]]);
        let mut findings = Findings::default();
        for pair in [[command, command]].into_iter().chain(pairs) {
            let verbs = verbs(pair);
            if self.failed.contains(&verbs) {
                continue;
            }
            match search.judge(&pair.map(HostCommand::clone)) {
                Verdict::Serial => {}
                Verdict::Anomaly(anomaly) => {
                    self.failed.insert(verbs);
                    findings.anomalies.push(anomaly);
                }
                Verdict::Undecided(why) => {
                    findings.undecided.extend(self.undecided.insert(verbs).then_some(why));
                }
            }
        }
        findings
    }

    fn remember(&mut self, command: &HostCommand) {
        self.recent.retain(|other| other != command);
        if self.recent.len() == PAIRED_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back(command.clone());
    }
}

/// The result of a check.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Findings {
    /// The lost updates and deadlocks.
    pub anomalies: Vec<Anomaly>,
    /// A sentence for each group of commands that the check can neither clear nor blame.
    pub undecided: Vec<String>,
}

/// A replica whose state a check may replace.
pub trait Scratch {
    /// Restores `state` as the one before the slot of `work`, executes that slot, and takes a checkpoint.
    ///
    /// # Errors
    /// The reason why there is no result, such as a command that does not end.
    fn run(&mut self, schedule: Schedule, state: &[Chunk], work: &SlotWork) -> Result<Ran, String>;
}

/// The scheduler of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Schedule {
    /// Commands run side by side.
    Auto,
    /// Commands run one after the other.
    Sequential,
}

impl Schedule {
    /// With the limits of a new service.
    pub(crate) fn host_config(self) -> HostConfig {
        Config::default().host_config(&match self {
            Schedule::Auto => Scheduling::auto(),
            Schedule::Sequential => Scheduling::sequential(),
        })
    }
}

/// The result of a slot on a [`Scratch`] replica.
#[derive(Clone, Debug)]
pub struct Ran {
    /// As the host reported them.
    pub outcomes: Vec<Option<CommandOutcome>>,
    /// As the host reported them.
    pub late: Vec<LateOutcome>,
    /// Of all commands in the block of the slot.
    pub results: Vec<CommandResult>,
    /// The checkpoint after the slot.
    pub state: Vec<Chunk>,
}

/// Checks the commands of a slot. If that does not clear them, it looks for the pairs that are to blame.
fn check_together(search: &mut Search<'_>, commands: &[HostCommand]) -> Findings {
    let mut whole = Findings::default();
    match search.judge(commands) {
        Verdict::Serial => return whole,
        Verdict::Anomaly(anomaly) => whole.anomalies.push(anomaly),
        Verdict::Undecided(why) => whole.undecided.push(why),
    }
    let (mut anomalies, mut failed) = (Vec::new(), BTreeSet::new());
    let sample = if commands.len() > 2 { sample(commands) } else { Vec::new() };
    for (index, first) in sample.iter().enumerate() {
        for pair in sample[index + 1..].iter().map(|second| [*first, *second]) {
            if !failed.contains(&verbs(pair))
                && let Verdict::Anomaly(anomaly) = search.judge(&pair.map(HostCommand::clone))
            {
                failed.insert(verbs(pair));
                anomalies.push(anomaly);
            }
        }
    }
    // A pair is easier to understand than the slot, so it replaces an anomaly of its kind.
    whole.anomalies.retain(|all| anomalies.iter().all(|pair: &Anomaly| pair.kind != all.kind));
    if !anomalies.is_empty() {
        whole.undecided.clear();
    }
    whole.anomalies.extend(anomalies);
    whole
}

/// Checks spawned and delayed commands, unless the slot has the result of the sequential scheduler. Their
/// order in the slot cannot be chosen, so they run as commands of clients, on the state that their parents
/// leave.
fn blame_started(
    search: &mut Search<'_>,
    started: &Started,
    commands: &[HostCommand],
) -> Result<Vec<Anomaly>, String> {
    if search.slot_is_sequential()? {
        return Ok(Vec::new());
    }
    let state = search.state_without(started.keys())?;
    let findings =
        check_together(&mut Search { scratch: search.scratch, state: &state, work: search.work }, commands);
    if findings.anomalies.is_empty() {
        return Err(
            "the given order has another result, and not all orders of started commands are tried".to_owned()
        );
    }
    Ok(findings.anomalies)
}

/// The first [`PAIRED_MAX`] commands, with at most two that have the same bytes.
fn sample(commands: &[HostCommand]) -> Vec<&HostCommand> {
    let mut sample: Vec<&HostCommand> = Vec::new();
    for command in commands {
        let copies = sample.iter().filter(|other| other.split().1 == command.split().1).count();
        if copies < 2 && sample.len() < PAIRED_MAX {
            sample.push(command);
        }
    }
    sample
}

/// The first words of two commands, sorted.
fn verbs(pair: [&HostCommand; 2]) -> [Vec<u8>; 2] {
    let verb = |one: &HostCommand| one.split().1.split(u8::is_ascii_whitespace).next().map(<[u8]>::to_vec);
    let mut verbs = pair.map(|one| verb(one).unwrap_or_default());
    verbs.sort();
    verbs
}
