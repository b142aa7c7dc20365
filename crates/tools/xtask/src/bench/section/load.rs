//! Throughput, latency and cost of services with a small state. Only the table of protocols has rates. The
//! others compare a variant with the usual service, so that no case has two rates.

use serde_json::json;

use crate::bench::Options;
use crate::bench::figures::Figures;
use crate::bench::numbers::{number, whole};
use crate::bench::plot::{Bar, Plot};
use crate::bench::service::{Case, Durability, Load, Records, Service};
use crate::bench::table::Table;
use crate::process::Trouble;

pub(super) fn protocols(options: &Options) -> Result<Table, Trouble> {
    of_services(&Case::all().collect::<Vec<_>>(), options)
}

pub(in crate::bench) fn of_services(cases: &[Case], options: &Options) -> Result<Table, Trouble> {
    let heads = [&["protocol", "durability"][..], &Load::HEADS, &Figures::HEADS, &["messages", "bytes"]];
    let mut table = Table::new(options.method(), &heads.concat());
    let mut plot = Plot::new("Writes per second on disk");
    for case in cases {
        let service = Service::start(*case, "", options)?.filled(Records::USUAL)?;
        let (protocol, durability) = (case.protocol, case.durability.name());
        for load in loads(case.durability) {
            let rounds = service.rounds(*load, options)?;
            let (ours, Load { clients, connections }) = (Figures::median(&rounds), *load);
            let labels = [format!("`{protocol}`"), durability.to_owned()];
            let traffic = [ours.messages, ours.bytes].map(number);
            table.add_line(&[&labels[..], &load.cells(), &Figures::cells(&rounds), &traffic].concat());
            table.add_json(json!({
                "protocol": protocol, "durability": durability, "clients": clients,
                "connections": connections, "ours": ours,
            }));
            if case.durability == Durability::Disk {
                let bar = Bar { label: protocol.to_owned(), value: ours.operations_per_second };
                plot.add(format!("clients: {clients}, connections: {connections}"), bar);
            }
        }
    }
    Ok(table.with_plot(plot))
}

pub(super) fn payloads(options: &Options) -> Result<Table, Trouble> {
    let mut table = of_variants(&["service", "value, bytes"], options);
    for case in [Case::PAXOS_DISK, Case::PBFT_MEMORY] {
        let measure =
            |records| Service::start(case, "", options)?.filled(records)?.median(Load::FULL, options);
        let usual = measure(Records::USUAL)?;
        for bytes in [0, 1000] {
            let ours = measure(Records { bytes, ..Records::USUAL })?;
            table.add_line(&ratios(&[case.name(), whole(bytes)], ours.ratio_to(usual)));
            table.add_json(
                json!({ "service": case.name(), "value_bytes": bytes, "ours": ours, "usual": usual }),
            );
        }
    }
    Ok(table)
}

/// Each round loads the services with all shares of reads in turn, so that they meet the same machine.
pub(super) fn reads(options: &Options) -> Result<Table, Trouble> {
    const SHARES: [u32; 3] = [0, 95, 100];
    let mut table = of_variants(&["service", "clients", "reads, %"], options);
    for case in [Case::PAXOS_DISK, Case::PBFT_MEMORY] {
        let start = |reads| Service::start(case, "", options)?.filled(Records { reads, ..Records::USUAL });
        let services = SHARES.into_iter().map(start).collect::<Result<Vec<_>, _>>()?;
        for load in [Load::LONE, Load::FULL] {
            let round = |service: &Service| service.round(load, options.seconds);
            let rounds = options.each_round(|| services.iter().map(round).collect::<Result<Vec<_>, _>>())?;
            let median =
                |nth: usize| Figures::median(&rounds.iter().map(|round| round[nth]).collect::<Vec<_>>());
            for (nth, reads) in SHARES.into_iter().enumerate().skip(1) {
                let (ours, usual) = (median(nth), median(0));
                let labels = [case.name(), load.clients.to_string(), reads.to_string()];
                table.add_line(&ratios(&labels, ours.ratio_to(usual)));
                table.add_json(json!({
                    "service": case.name(), "clients": load.clients, "reads_percent": reads, "ours": ours,
                    "usual": usual,
                }));
            }
        }
    }
    Ok(table)
}

pub(super) fn scheduler(options: &Options) -> Result<Table, Trouble> {
    let mut table = of_variants(&["preset"], options);
    let measure = |preset: &str, more: &str| {
        let more = format!("scheduler.preset = '{preset}'\n{more}");
        Service::start(Case::PAXOS_DISK, &more, options)?.filled(Records::USUAL)?.median(Load::FULL, options)
    };
    let usual = measure("mat", "")?;
    for (preset, more) in [("auto", ""), ("sequential", ""), ("rounds", "scheduler.primaries = 8")] {
        let ours = measure(preset, more)?;
        table.add_line(&ratios(&[format!("`{preset}`")], ours.ratio_to(usual)));
        table.add_json(json!({ "preset": preset, "ours": ours, "usual": usual }));
    }
    Ok(table)
}

/// Two loads are enough to show what the disk costs.
fn loads(durability: Durability) -> &'static [Load] {
    match durability {
        Durability::Disk => &[Load::LONE, Load::FULL, Load::SEPARATE],
        Durability::Memory => &[Load::LONE, Load::FULL],
    }
}

/// A table for lines of [`ratios`].
fn of_variants(labels: &[&str], options: &Options) -> Table {
    let heads = ["ratio of rate", "of p50", "of p99", "of replicas' time", "of memory", "of bytes"];
    Table::new(options.method(), &[labels, &heads].concat())
}

fn ratios(labels: &[String], ratio: Figures) -> Vec<String> {
    let always = [ratio.operations_per_second, ratio.p50_ms, ratio.p99_ms, ratio.cpu_ms].map(number);
    [labels, &always, &[ratio.peak_mib, ratio.bytes].map(number)].concat()
}
