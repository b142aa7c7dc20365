//! Runs services through every kind of change; see [`smr_sim::changes`].
//!
//! ```text
//! cargo run -p smr-sim --example changes -- disk 1 1000     # the seeds 1 to 1000; or `memory`
//! cargo run -p smr-sim --example changes -- disk 7          # one run, step by step
//! ```

use std::ops::RangeInclusive;
use std::process::ExitCode;

use smr_sim::Summary;
use smr_sim::changes::Changes;
use smr_sim::trace::Trace;

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let Some((changes, seeds)) = read(&words) else {
        eprintln!("usage: changes memory|disk FIRST_SEED [LAST_SEED]");
        return ExitCode::from(2);
    };
    let (mut all, mut failures) = (Summary::default(), 0);
    for seed in seeds.clone() {
        let trace = if seeds.start() == seeds.end() { Trace::on() } else { Trace::off() };
        let (result, trace) = changes.run(seed, trace);
        trace.lines().iter().for_each(|line| println!("{line}"));
        match result {
            Ok(summary) => all += summary,
            Err(failure) => {
                failures += 1;
                println!("{failure}\n  replay with: changes {} {seed}", words[0]);
            }
        }
    }
    let Summary { happened, commands, unknown, .. } = all;
    println!("{} seeds, {failures} failures.", seeds.count());
    println!("{happened} steps, {commands} commands, {unknown} with an unknown outcome.");
    if failures == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn read(words: &[String]) -> Option<(Changes, RangeInclusive<u64>)> {
    let (durability, seeds) = words.split_first()?;
    let changes = match durability.as_str() {
        "memory" => Changes::in_memory(),
        "disk" => Changes::on_disk(),
        _ => return None,
    };
    Some((changes, seeds.first()?.parse().ok()?..=seeds.last()?.parse().ok()?))
}
