//! Throughput, latency and cost of services with a small state.

use serde_json::json;

use crate::bench::Options;
use crate::bench::figures::Figures;
use crate::bench::plot::{Bar, Plot};
use crate::bench::service::{Case, Durability, Load, Records, Service};
use crate::bench::table::{Table, number, whole};
use crate::process::Trouble;

pub(super) fn protocols(options: &Options) -> Result<Table, Trouble> {
    of_services(&Case::all().collect::<Vec<_>>(), options)
}

pub(in crate::bench) fn of_services(cases: &[Case], options: &Options) -> Result<Table, Trouble> {
    let mut table = table(&["protocol", "durability", "clients"], options);
    let mut plot = Plot::new("Writes per second on disk");
    for case in cases {
        let service = Service::start(*case, "", options)?.filled(Records::USUAL)?;
        let (protocol, durability) = (case.protocol, case.durability.name());
        for load in loads(case.durability) {
            let ours = service.median(*load, options)?;
            table.add_line(&line(&[format!("`{protocol}`"), durability.to_owned(), load.to_string()], &ours));
            table.add_json(json!({
                "protocol": protocol, "durability": durability, "clients": load.clients, "ours": ours,
            }));
            if case.durability == Durability::Disk {
                let bar = Bar { label: protocol.to_owned(), value: ours.operations_per_second };
                plot.add(format!("clients: {load}"), bar);
            }
        }
    }
    Ok(table.with_plot(plot))
}

pub(super) fn payloads(options: &Options) -> Result<Table, Trouble> {
    let mut table = table(&["service", "value, bytes"], options);
    let mut plot = Plot::new("Writes per second by the size of the value");
    for case in [Case::PAXOS_DISK, Case::PBFT_MEMORY] {
        for bytes in [0, 100, 1000] {
            let service = Service::start(case, "", options)?.filled(Records { bytes, ..Records::USUAL })?;
            let ours = service.median(Load::FULL, options)?;
            table.add_line(&line(&[case.name(), whole(bytes)], &ours));
            table.add_json(json!({ "service": case.name(), "value_bytes": bytes, "ours": ours }));
            let label = format!("{} bytes", whole(bytes));
            plot.add(case.name(), Bar { label, value: ours.operations_per_second });
        }
    }
    Ok(table.with_plot(plot))
}

/// Each round loads the services with all shares of reads in turn, so that they meet the same machine.
pub(super) fn reads(options: &Options) -> Result<Table, Trouble> {
    const SHARES: [u32; 3] = [0, 95, 100];
    let heads = ["service", "clients", "reads, %", "operations/s"];
    let mut table =
        Table::new(options.method(), &[&heads, &Figures::HEADS[1..], &["messages", "bytes"]].concat());
    for case in [Case::PAXOS_DISK, Case::PBFT_MEMORY] {
        let start = |reads| Service::start(case, "", options)?.filled(Records { reads, ..Records::USUAL });
        let services = SHARES.into_iter().map(start).collect::<Result<Vec<_>, _>>()?;
        for load in [Load::LONE, Load::FULL] {
            let round = |service: &Service| service.round(load, options.seconds);
            let rounds = options.each_round(|| services.iter().map(round).collect::<Result<Vec<_>, _>>())?;
            for (nth, reads) in SHARES.into_iter().enumerate() {
                let ours = Figures::median(&rounds.iter().map(|round| round[nth]).collect::<Vec<_>>());
                table.add_line(&line(&[case.name(), load.to_string(), reads.to_string()], &ours));
                table.add_json(json!({
                    "service": case.name(), "clients": load.clients, "reads_percent": reads, "ours": ours,
                }));
            }
        }
    }
    Ok(table)
}

pub(super) fn scheduler(options: &Options) -> Result<Table, Trouble> {
    let mut table = table(&["preset"], options);
    for (preset, more) in [("sequential", ""), ("mat", ""), ("rounds", "scheduler.primaries = 8")] {
        let more = format!("scheduler.preset = '{preset}'\n{more}");
        let service = Service::start(Case::PAXOS_DISK, &more, options)?.filled(Records::USUAL)?;
        let ours = service.median(Load::FULL, options)?;
        table.add_line(&line(&[format!("`{preset}`")], &ours));
        table.add_json(json!({ "preset": preset, "ours": ours }));
    }
    Ok(table)
}

/// The lightest and the heaviest load are enough to show what the disk costs.
fn loads(durability: Durability) -> &'static [Load] {
    match durability {
        Durability::Disk => &[Load::LONE, Load::BUSY, Load::FULL, Load::PIPELINED],
        Durability::Memory => &[Load::LONE, Load::FULL],
    }
}

fn table(labels: &[&str], options: &Options) -> Table {
    Table::new(options.method(), &[labels, &Figures::HEADS, &["messages", "bytes"]].concat())
}

fn line(labels: &[String], figures: &Figures) -> Vec<String> {
    [labels, &figures.cells(), &[figures.messages, figures.bytes].map(number)].concat()
}
