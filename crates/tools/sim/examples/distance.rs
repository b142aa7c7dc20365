//! Every protocol over long distances, with many slots at a time and with one: commands a second, and how
//! long they take. Computation takes a few milliseconds here, so the result shows how many long-distance
//! messages a command needs.
//!
//! ```text
//! cargo run --release -p smr-sim --example distance -- OPTIONS
//! ```
//!
//! Options: `--faults F`, `--clients N`, `--commands N`, `--pipeline SLOTS`.

use std::process::ExitCode;

use smr_consensus::ProtocolName;
use smr_consensus::registry::PROTOCOLS;
use smr_replica::{Config, Scheduling, Settings};
use smr_sim::observe::Violation;
use smr_sim::regions::Regions;
use smr_sim::times::Times;
use smr_sim::trace::Trace;
use smr_sim::world::prepared::{Awakening, Rest};
use smr_sim::world::{Setting, World};
use smr_wire::View;

/// Slots at a time.
const WINDOWS: [u64; 2] = [32, 1];

fn main() -> ExitCode {
    let (mut faults, mut clients, mut commands, mut pipeline_slots) = (1, 30, 40, 8);
    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        let number = arguments.next().and_then(|number| number.parse::<usize>().ok()).filter(|n| *n > 0);
        match (argument.as_str(), number) {
            ("--faults", Some(number)) => faults = u16::try_from(number).unwrap_or(1),
            ("--clients", Some(number)) => clients = number,
            ("--commands", Some(number)) => commands = number,
            ("--pipeline", Some(number)) => pipeline_slots = number as u64,
            _ => {
                eprintln!(
                    "error: {argument} is none of --faults, --clients, --commands, --pipeline, or wants a number above 0"
                );
                return ExitCode::from(2);
            }
        }
    }
    println!("f = {faults}, {clients} clients in five regions, {commands} commands each\n");
    println!(
        "| protocol | replicas | slots at a time | commands/s | p50, ms | p99, ms | commands in a slot |"
    );
    println!("| --- | --- | --- | --- | --- | --- | --- |");
    for protocol in PROTOCOLS.iter().copied().filter(|protocol| *protocol != ProtocolName::Solo) {
        for window_slots in WINDOWS {
            let regions = Regions::five();
            let distance =
                Distance { protocol, faults, window_slots, pipeline_slots, clients, commands, regions };
            match distance.measure(1) {
                Ok(measured) if measured.times.count() == 0 => {
                    eprintln!(
                        "{protocol}: the first client was done before the last had begun; use more --commands"
                    );
                    return ExitCode::FAILURE;
                }
                Ok(measured) => println!("{}", row(&distance, &measured)),
                Err(violation) => {
                    eprintln!("{protocol}, {window_slots}: {violation}");
                    return ExitCode::FAILURE;
                }
            }
        }
    }
    ExitCode::SUCCESS
}

#[expect(clippy::cast_precision_loss, reason = "figures for people")]
fn row(distance: &Distance, measured: &Measured) -> String {
    let ms = |per_mille| measured.times.quantile(per_mille).unwrap_or_default() / 1000;
    format!(
        "| `{}` | {} | {} | {:.0} | {} | {} | {:.1} |",
        distance.protocol,
        distance.protocol.profile().replicas(distance.faults),
        distance.window_slots,
        measured.per_second,
        ms(500),
        ms(990),
        measured.answered as f64 / measured.slots.max(1) as f64,
    )
}

/// The first commands of each client do not count, because it looks for its contact and opens a session.
const FIRST: usize = 3;

/// Maximum simulated time of a measurement, in microseconds.
const DEADLINE_US: u64 = 3_600_000_000;

/// Interval of the check for completion, in microseconds.
const LOOK_US: u64 = 100_000;

#[derive(Clone, Debug)]
struct Distance {
    protocol: ProtocolName,
    faults: u16,
    window_slots: u64,
    /// Maximum number of own proposals before the first of them is decided. Over long distances, a larger
    /// value than in a local network pays off; there, larger batches are better.
    pipeline_slots: u64,
    /// Number of clients, distributed over the regions in turn. Each one uses its nearest replica as contact,
    /// and has one to three commands open.
    clients: usize,
    commands: usize,
    regions: Regions,
}

#[derive(Clone, PartialEq, Debug)]
struct Measured {
    /// Answered commands per second of simulated time, while all clients were busy.
    per_second: f64,
    /// Latencies. Empty if the first client finished before the last one started.
    times: Times,
    slots: u64,
    answered: u64,
    /// The last view; above 0 if replicas replaced a primary.
    view: View,
}

impl Distance {
    /// Executes one measurement.
    ///
    /// # Errors
    /// The violated property. Without faults, all commands must be answered.
    fn measure(&self, seed: u64) -> Result<Measured, Violation> {
        let rest: Rest =
            World::new(Setting { clients: 0, ..self.setting() }, seed, Trace::off()).into_rest()?;
        let mut world = rest.wake(Awakening { setting: self.setting(), seed, rounds: None }, Trace::off());
        // As on a node, the local settings start the measurement of distances.
        world.survivors().into_iter().for_each(|machine| world.adapt(machine, Settings::new()));
        let before = world.observer().slots();
        while !world.clients().are_done() {
            if world.now_us() >= DEADLINE_US {
                return Err(Violation::Liveness(world.clients().unanswered().join("; ")));
            }
            world.run(world.now_us() + LOOK_US, u64::MAX)?;
        }
        Ok(self.judge(&world, before))
    }

    fn setting(&self) -> Setting {
        let mut config = Config::default();
        config.consensus.window_slots = self.window_slots;
        config.consensus.pipeline_slots = self.pipeline_slots.min(self.window_slots);
        Setting {
            faults: self.faults,
            regions: Some(self.regions.clone()),
            scheduling: Scheduling { preset: "mat".into(), primaries: 1, steps: 1 },
            config,
            clients: self.clients,
            commands: self.commands,
            pause_us_max: 0,
            near: true,
            client_config: smr_client::Config::default(),
            execution_us_max: 100,
            ..Setting::calm(self.protocol)
        }
    }

    /// Evaluates the time between the first counted command of the last client and the last command of the
    /// first one.
    fn judge(&self, world: &World, slots_before: u64) -> Measured {
        let history = world.clients().history();
        let records = |client: usize| history.iter().filter(move |record| record.client == client);
        let begun = (0..self.clients)
            .filter_map(|client| records(client).nth(FIRST).map(|record| record.asked_us))
            .max();
        let over = (0..self.clients)
            .filter_map(|client| records(client).next_back().map(|record| record.asked_us))
            .min();
        let (begun_us, over_us) = (begun.unwrap_or_default(), over.unwrap_or_default());
        let (mut times, mut in_time) = (Times::default(), 0u32);
        for record in history {
            let Some((answered_us, _)) = &record.answer else { continue };
            if record.asked_us >= begun_us && record.asked_us <= over_us {
                times.add(answered_us - record.asked_us);
            }
            in_time += u32::from(*answered_us >= begun_us && *answered_us <= over_us);
        }
        let span_us = u32::try_from(over_us.saturating_sub(begun_us)).unwrap_or(u32::MAX);
        Measured {
            per_second: f64::from(in_time) * 1e6 / f64::from(span_us.max(1)),
            times,
            slots: world.observer().slots() - slots_before,
            view: world.status(0).view,
            answered: history.iter().filter(|record| record.answer.is_some()).count() as u64,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A small load gains nothing from further slots.
    #[test]
    #[ignore = "takes seconds; .ci/run runs it"]
    fn slots_side_by_side_are_answered_sooner_than_one_after_the_other() {
        let (faults, clients) = (2, 25);
        let median = |window_slots| {
            let distance = Distance {
                protocol: ProtocolName::Ebawa,
                faults,
                window_slots,
                pipeline_slots: 8,
                clients,
                commands: 40,
                regions: Regions::five(),
            };
            let measured = distance.measure(7).expect("nothing goes wrong");
            assert_eq!((measured.answered, measured.view), (40 * clients as u64, View(0)));
            measured.times.quantile(500).expect("some")
        };
        let (many, one) = (median(32), median(1));
        assert!(many < one, "{many} and {one} microseconds");
    }
}
