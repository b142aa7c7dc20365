//! A system that a script drives. Messages wait until the script delivers them, timers expire when the script
//! demands it, and local work takes no time.

use std::collections::VecDeque;

use smr_replica::{Event, Message, Timer};
use smr_wire::View;

use super::{Setting, World};
use crate::adversary::{Adversary, Twist};
use crate::event::{Fault, Letter, Note, Party, SimEvent};
use crate::history::Ask;
use crate::host::Machine;
use crate::observe::Violation;
use crate::trace::Trace;
use crate::words::{self, Words};

/// The additional state of a system that a script drives.
#[derive(Debug)]
pub(crate) struct Stage {
    waiting: VecDeque<Letter>,
    notes: Vec<Note>,
    words: Words,
}

impl World {
    /// A service without scheduled events, for a script.
    pub fn directed(setting: Setting, seed: u64) -> World {
        let mut world = World::still(setting, seed, Trace::off());
        let clients = (0..world.setting.clients).map(|client| world.clients.id(client)).collect();
        let words = Words::naming(clients);
        world.stage = Some(Stage { waiting: VecDeque::new(), notes: Vec::new(), words });
        world
    }

    /// The undelivered messages, the oldest first.
    pub fn waiting(&self) -> &VecDeque<Letter> {
        &self.stage.as_ref().expect("a directed world").waiting
    }

    fn stage(&mut self) -> &mut Stage {
        self.stage.as_mut().expect("a directed world")
    }

    /// Removes an undelivered message.
    pub fn take_letter(&mut self, place: usize) -> Letter {
        self.stage().waiting.remove(place).expect("a letter that waits")
    }

    /// Inserts an undelivered message.
    pub fn put_letter(&mut self, place: usize, letter: Letter) {
        self.stage().waiting.insert(place, letter);
    }

    /// The description of a message.
    pub fn words_of(&mut self, letter: &Letter) -> String {
        self.stage().words.letter(letter)
    }

    /// Stops or resumes the assignment of new names to digests.
    pub fn hush(&mut self, hushed: bool) {
        self.stage().words.hush(hushed);
    }

    /// The entries since the last call.
    pub fn take_notes(&mut self) -> Vec<Note> {
        std::mem::take(&mut self.stage().notes)
    }

    /// The first violation, if there was one.
    pub fn take_violation(&mut self) -> Option<Violation> {
        self.violation.take()
    }

    /// Adds an entry, if a script drives this system.
    pub(super) fn note(&mut self, note: impl FnOnce(&mut Words) -> Note) {
        if let Some(stage) = &mut self.stage {
            let note = note(&mut stage.words);
            stage.notes.push(note);
            stage.notes.extend(stage.words.take_fresh().into_iter().map(Note::Means));
        }
    }

    /// Adds an entry that does not result from an event.
    pub fn remark(&mut self, note: Note) {
        self.note(|_| note);
    }

    /// Sends a message on behalf of the script.
    pub fn send(&mut self, letter: &Letter) {
        self.dispatch(letter);
    }

    /// Stores a message until its delivery, unless the network loses it.
    pub(super) fn hold(&mut self, letter: &Letter, passes: bool) {
        let (from, to) = letter.ends();
        self.note(|words| Note::Sends { from, to, words: words.letter(letter), lost: !passes });
        if passes {
            self.stage().waiting.push_back(letter.clone());
        }
    }

    /// Delivers a message, and processes the resulting local work.
    pub fn arrives(&mut self, letter: Letter) {
        let (from, to) = letter.ends();
        self.note(|words| Note::Arrives { from, to, words: words.letter(&letter) });
        self.happen(SimEvent::Arrival(letter));
        self.settle();
    }

    /// Starts all replicas.
    pub fn start(&mut self) {
        for machine in 0..self.machines.len() {
            self.happen(SimEvent::Event { machine, event: Event::Start });
            self.settle();
        }
    }

    /// Lets a timer of a replica expire without advancing the time. Returns false if it is not armed.
    pub fn run_out(&mut self, machine: usize, timer: Timer) -> bool {
        if self.machines[machine].timers.remove(&timer).is_none() {
            return false;
        }
        self.note(|_| Note::RunsOut { who: Party::Replica(machine), words: words::timer(timer) });
        self.happen(SimEvent::Event { machine, event: Event::Timer(timer) });
        self.settle();
        true
    }

    /// Advances the time to the next timer of a client, without expiring timers of replicas. Returns false if
    /// the client has no timer.
    pub fn run_out_client(&mut self, client: usize) -> bool {
        let Some(due_us) = self.clients.next_wake_us(client) else { return false };
        self.now_us = self.now_us.max(due_us);
        self.note(|_| Note::RunsOut { who: Party::Client(client), words: "looks at its clock".into() });
        self.happen(SimEvent::Client { client });
        self.settle();
        true
    }

    /// Advances the time, and lets the timers expire that are due, in their order.
    pub fn pass(&mut self, span_us: u64) {
        let until_us = self.now_us + span_us;
        while let Some(((due_us, _), _)) = self.queue.first_key_value()
            && *due_us <= until_us
        {
            let ((due_us, _), sim_event) = self.queue.pop_first().expect("looked at just now");
            self.now_us = self.now_us.max(due_us);
            match *sim_event {
                SimEvent::Timer { machine, timer, due_us } => {
                    if self.machines[machine].timers.get(&timer) == Some(&due_us) {
                        self.run_out(machine, timer);
                    }
                }
                other => self.happen(other),
            }
            self.settle();
        }
        self.now_us = until_us;
    }

    /// Processes the pending local work of all machines.
    fn settle(&mut self) {
        let own = |sim_event: &SimEvent| matches!(sim_event, SimEvent::Event { .. } | SimEvent::Chunk { .. });
        while let Some(key) = self.queue.iter().find(|(_, h)| own(h)).map(|(key, _)| *key) {
            let sim_event = self.queue.remove(&key).expect("found just now");
            self.happen(*sim_event);
        }
    }

    /// Sets the contacts of a client.
    pub fn connect(&mut self, client: usize, contacts: &[usize]) {
        self.clients.connect(client, contacts, self.now_us);
        self.serve_client(client);
    }

    /// Sends a command of a client.
    pub fn ask(&mut self, client: usize, ask: Ask) {
        self.clients.ask(client, ask, self.now_us);
        self.serve_client(client);
    }

    /// Lets a client repeat a call of the one before it; see [`Setting::keyed`](super::Setting::keyed).
    pub fn repeat(&mut self, client: usize) {
        self.clients.repeat(client, self.now_us);
        self.serve_client(client);
    }

    /// Separates `island` from all other hosts, and drops undelivered messages across the boundary. Returns
    /// their number.
    pub fn isolate(&mut self, island: &[Party]) -> usize {
        let hosts = island.iter().map(|party| self.host(*party)).collect();
        self.network.cut(hosts);
        let before = self.waiting().len();
        self.stage().waiting.retain(|letter| {
            let (from, to) = letter.ends();
            island.contains(&from) == island.contains(&to)
        });
        before - self.waiting().len()
    }

    /// Removes all partitions.
    pub fn reconnect(&mut self) {
        self.network.heal();
    }

    pub fn size(&self) -> usize {
        self.machines.len()
    }

    /// The highest view that has begun at a correct replica.
    pub fn view(&self) -> View {
        let correct = (0..self.size()).filter(|machine| self.is_correct(*machine));
        let begun = correct.map(|machine| self.status(machine)).filter(|status| {
            let changing = status.phase == smr_replica::status::Phase::ChangingView;
            !changing
        });
        begun.map(|status| status.view).max().unwrap_or_default()
    }

    /// The next proposer, according to the most advanced correct replica.
    pub fn proposes_next(&self) -> usize {
        let correct = (0..self.size()).filter(|machine| self.is_correct(*machine));
        let stands = correct.map(|machine| self.status(machine)).filter(|status| status.view == self.view());
        stands.max_by_key(|status| status.decided).map_or(0, |status| status.primary.index())
    }

    /// The coordinator of a view.
    pub fn begins(&self, view: View) -> usize {
        self.group.primary_of(view).index()
    }

    /// The armed timers of a replica, with their remaining time in ms.
    pub fn armed(&self, machine: usize) -> Vec<(Timer, u64)> {
        let timers = &self.machines[machine].timers;
        timers.iter().map(|(timer, due_us)| (*timer, due_us.saturating_sub(self.now_us) / 1000)).collect()
    }

    pub fn adversary(&self, machine: usize) -> Option<&Adversary> {
        self.machines[machine].adversary.as_ref()
    }

    /// The changed version of `message` from a replica that follows the script. `None` if there is none.
    pub fn twist(&mut self, machine: usize, message: Message) -> Option<Message> {
        let Machine { adversary, core, .. } = &mut self.machines[machine];
        let Twist { message, refusal } = adversary.as_ref()?.twist(message, core.as_mut())?;
        if let Some(why) = refusal {
            let words = format!("is refused another vote by its core: {why}");
            self.remark(Note::says(Party::Replica(machine), words));
        }
        Some(message)
    }

    /// Makes all later outcomes of a replica wrong.
    pub fn miscompute(&mut self, machine: usize) {
        if let Some(adversary) = &mut self.machines[machine].adversary {
            adversary.miscompute();
        }
    }

    /// Flips the first bit in the memory of a replica's application. Returns false if this replica has no
    /// memory errors.
    pub fn spoil(&mut self, machine: usize) -> bool {
        let fails = self.with_failing_memory().contains(&machine);
        if fails {
            self.happen(SimEvent::Fault(Fault::Flip(machine, 0)));
        }
        fails
    }
}
