//! The time to start a service, and the effects of a large state.

use std::time::Instant;

use serde_json::json;

use crate::bench::Options;
use crate::bench::figures::median;
use crate::bench::numbers::{number, whole};
use crate::bench::service::{Case, Durability, Load, Records, Service};
use crate::bench::table::Table;
use crate::process::Trouble;

/// Few enough that a short round contains checkpoints.
const CHECKPOINT_SLOTS: u32 = 128;

pub(super) fn start_up(options: &Options) -> Result<Table, Trouble> {
    let heads = ["protocol", "first answer, s", "memory, MiB"];
    let mut table = Table::new(format!("Medians of {} starts", options.rounds), &heads);
    for case in Case::all().filter(|case| case.durability == Durability::Disk) {
        let starts = options.each_round(|| {
            let began = Instant::now();
            let service = Service::start(case, "", options)?;
            service.write_once()?;
            Ok((began.elapsed().as_secs_f64(), service.peak_mib()?))
        })?;
        let (seconds, peaks): (Vec<_>, Vec<_>) = starts.into_iter().unzip();
        let (seconds, peak_mib) = (median(seconds), Option::from_iter(peaks).map(median));
        table.add_line(&[format!("`{}`", case.protocol), number(seconds), number(peak_mib)]);
        table.add_json(json!({ "protocol": case.protocol, "seconds": seconds, "peak_mib": peak_mib }));
    }
    Ok(table)
}

pub(super) fn checkpoints(options: &Options) -> Result<Table, Trouble> {
    let heads = ["checkpoints", "state, MB", "due in all rounds", "p50, ms", "p99, ms", "longest, ms"];
    let mut table = Table::new(options.method(), &heads);
    let [small, large] = states(options);
    for (strategy, records) in [("rolling", small), ("rolling", large), ("quiescent", large)] {
        let more = format!("wish.checkpoints = '{strategy}'\nsettings.checkpoint_slots = {CHECKPOINT_SLOTS}");
        let service = Service::start(Case::PAXOS_DISK, &more, options)?.filled(records)?;
        let first = service.slot()?;
        let ours = service.median(Load { clients: 4, connections: 4 }, options)?;
        let (due, state_mb) = (service.slot()?.saturating_sub(first) / CHECKPOINT_SLOTS, records.megabytes());
        let latencies = [number(ours.p50_ms), number(ours.p99_ms), number(ours.max_ms)];
        table.add_line(&[[format!("`{strategy}`"), number(state_mb), whole(due)], latencies].concat());
        table.add_json(json!({ "checkpoints": strategy, "state_mb": state_mb, "due": due, "ours": ours }));
    }
    Ok(table)
}

pub(super) fn transfer(options: &Options) -> Result<Table, Trouble> {
    let heads = ["state, MB", "new replica is ready, s"];
    let mut table = Table::new(format!("Medians of {} replacements", options.rounds), &heads);
    for records in states(options) {
        let service = Service::start(Case::PAXOS_DISK, "", options)?.filled(records)?;
        let seconds = median(options.each_round(|| Ok(service.replace_backup()?.as_secs_f64()))?);
        table.add_line(&[records.megabytes(), seconds].map(number));
        table.add_json(json!({ "state_mb": records.megabytes(), "seconds": seconds }));
    }
    Ok(table)
}

pub(super) fn growth(options: &Options) -> Result<Table, Trouble> {
    let heads = [
        "records",
        "run, s",
        "ratio of rate",
        "p99, ms",
        "memory, MiB",
        "restart, s",
        "memory after it, MiB",
    ];
    let mut table = Table::new("One run of a new service for each row".to_owned(), &heads);
    let mut first_rate = None;
    let (few, short) = (options.records.div_ceil(10), 2 * options.seconds);
    for (count, seconds) in [(few, short), (options.records, short), (few, 10 * short)] {
        let service =
            Service::start(Case::PAXOS_DISK, "", options)?.filled(Records { count, ..Records::USUAL })?;
        let ours = service.round(Load::FULL, seconds)?;
        let (restart, after_mib) = (service.restart()?.as_secs_f64(), service.peak_mib()?);
        let labels = [count, seconds].map(whole);
        let ratio = ours.operations_per_second / *first_rate.get_or_insert(ours.operations_per_second);
        let cells = [Some(ratio), Some(ours.p99_ms), ours.peak_mib, Some(restart), after_mib].map(number);
        table.add_line(&[&labels[..], &cells].concat());
        table.add_json(json!({
            "records": count, "seconds": seconds, "ours": ours,
            "restart_seconds": restart, "restarted_mib": after_mib,
        }));
    }
    Ok(table)
}

/// A small state, and one with as many bytes as the largest. Long values make it quick to insert.
fn states(options: &Options) -> [Records; 2] {
    const LONGER: u32 = 40;
    let counts = [100 * LONGER, LONGER].map(|fewer| options.records.div_ceil(fewer));
    counts.map(|count| Records { count, bytes: LONGER * Records::USUAL.bytes, ..Records::USUAL })
}
