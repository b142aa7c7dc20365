//! The processor time of commands and checkpoints, with ten to a million pending timers.
//!
//! `cargo bench -p smr-builtins --bench timers`. An atomic program runs on one thread. Each round has a slot
//! with [`COMMANDS`] commands, and then a checkpoint. Each command replaces a random one of the timers.

#[path = "common/allocator.rs"]
mod allocator;

use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use smr_crypto::{Digest, PublicKey};
use smr_exec::{
    AnyHost, Application, Context, Host, HostCommand, HostConfig, HostEvent, SlotRules, SlotWork, Strategy,
};
use smr_scheduler::{Seeded, preset};
use smr_state::{Section, State, Taken};
use smr_wire::{ClientId, Slot, Timestamp};

const COMMANDS: u32 = 64;

const ROUNDS: u32 = 256;

/// The command `fill` sets all timers, and any other one replaces one.
struct Holds {
    state: State,
    timers: u64,
}

impl Application for Holds {
    async fn execute(&self, ctx: &Context, command: &[u8]) -> Vec<u8> {
        let mut rng = ctx.rng();
        let one = rng.below(self.timers);
        for number in if command == b"fill" { 0..self.timers } else { one..one + 1 } {
            let (name, command) = (format!("hold/{number:07}"), format!("expire {number:07}"));
            ctx.set_timer(&name, 1_000_000, command.into()).await.expect("a valid timer");
        }
        Vec::new()
    }

    fn atomic(&self) -> bool {
        true
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}

struct Service {
    host: Host<Holds>,
    events: Receiver<HostEvent>,
    slot: Slot,
}

impl Service {
    fn new(timers: u64) -> Service {
        let (sender, events) = channel();
        let sink = Arc::new(move |event| drop(sender.send(event)));
        let host = Host::new(Holds { state: State::new(), timers }, HostConfig::new(preset::auto()), sink);
        Service { host: host.expect("valid settings"), events, slot: Slot(0) }
    }

    fn execute(&mut self, command: &str, count: u32) {
        self.slot = self.slot.next();
        let command = HostCommand { caller: ClientId(PublicKey([0; 32])), command: command.into() };
        let (slot, commands) = (self.slot, vec![command; count as usize]);
        let (time, seed, rules) = (Timestamp(slot.0), Digest::default(), SlotRules::default());
        let work = SlotWork { slot, time, seed, commands, timers: true, fill: true, rules };
        self.host.execute(work).expect("the next slot");
        self.event();
    }

    fn snapshot(&self) -> Taken {
        self.host.checkpoint(self.slot, Strategy::Rolling).expect("the last slot");
        let HostEvent::Checkpointed { state, .. } = self.event() else { panic!("no snapshot") };
        state
    }

    fn event(&self) -> HostEvent {
        Seeded::new(1).run(self.host.scheduler());
        self.events.try_recv().expect("the host reports")
    }
}

/// Adds the processor time of `work` to `sum`.
fn timed<T>(sum: &mut Duration, work: impl FnOnce() -> T) -> T {
    let now = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).expect("not negative");
    let (began, result) = (now(), work());
    *sum += now() - began;
    result
}

fn main() {
    println!(
        "| timers | state, MB | command, us | snapshot, us | its chunks, us |\n| --- | --- | --- | --- | --- |"
    );
    for timers in [10, 10_000, 1_000_000] {
        let mut service = Service::new(timers);
        service.execute("fill", 1);
        // A replica keeps its last checkpoint, so the first write to a page copies it.
        let mut kept = service.snapshot().sections().expect("memory is sound");
        let [mut commands, mut snapshots, mut chunks] = [Duration::ZERO; 3];
        for _ in 0..ROUNDS {
            timed(&mut commands, || service.execute("one", COMMANDS));
            let snapshot = timed(&mut snapshots, || service.snapshot());
            timed(&mut chunks, || kept = snapshot.sections().expect("memory is sound"));
        }
        let [command, snapshot, chunks] =
            [commands / COMMANDS, snapshots, chunks].map(|sum| (sum / ROUNDS).as_secs_f64() * 1e6);
        let megabytes = kept.iter().map(Section::bytes).sum::<u64>() as f64 / 1e6;
        println!("| {timers} | {megabytes:.1} | {command:.1} | {snapshot:.1} | {chunks:.0} |");
    }
}
