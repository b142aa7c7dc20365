//! What parallel execution gives: each shape of load under `auto` and under fixed schedulers. The services of
//! one program take turns in each round, so that they meet the same machine.

use std::process::{Command, Stdio};

use serde_json::json;

use crate::bench::Options;
use crate::bench::figures::median;
use crate::bench::numbers::number;
use crate::bench::plot::{Bar, Plot};
use crate::bench::service::Service;
use crate::bench::table::Table;
use crate::process::{Scratch, Trouble, cargo, output};
use crate::{root, target};

/// Commands a second of one client, if a command took only its 40 ms of work.
const ALONE: f64 = 25.0;

/// A shape that the processor limits is noisier than the others, so it gets this many times the rounds.
const BOUND_ROUNDS: u32 = 3;

#[derive(Clone, Copy)]
struct Shape {
    name: &'static str,
    clients: u32,
    command: &'static str,
    /// The rate if only work took time. `None` if the processor sets the limit.
    ideal: Option<f64>,
}

impl Shape {
    /// Each client works on a key of its own.
    const fn apart(name: &'static str, clients: u32, command: &'static str) -> Shape {
        Shape { name, clients, command, ideal: Some(ALONE * clients as f64) }
    }
}

const OWN_KEYS: [Shape; 2] = [
    Shape::apart("lock, work, unlock", 8, "inside {client}"),
    Shape::apart("lock, work, unlock", 32, "inside {client}"),
];

const OTHERS: [Shape; 5] = [
    Shape::apart("lock, work, unlock", 1, "inside {client}"),
    Shape::apart("work, lock", 32, "before {client}"),
    Shape::apart("lock, unlock, work, lock", 32, "between {client}"),
    Shape { name: "work inside one lock", clients: 8, command: "inside hot", ideal: Some(ALONE) },
    // The 4 long commands hold up the replies of their slot.
    Shape::apart("28 short, 4 long", 32, "mixed {client}"),
];

const LOCKED: Shape = Shape { name: "lock, no work", clients: 32, command: "locked {client}", ideal: None };
const PLAIN: Shape = Shape { name: "get, put", command: "plain {client}", ..LOCKED };
const COMPUTING: Shape = Shape { name: "1 ms of computing", command: "key-{client}", ..LOCKED };

/// The presets with their primaries and steps. The first one is measured against all others.
const SCHEDULERS: [(&str, Option<(u32, u32)>); 6] = [
    ("auto", None),
    ("sequential", None),
    ("mat", None),
    ("rounds", Some((8, 1))),
    ("rounds", Some((32, 1))),
    ("rounds", Some((256, 2))),
];

/// Services that differ only in their scheduler.
struct Group {
    name: &'static str,
    /// Their description, without name and scheduler.
    description: String,
    shapes: Vec<Shape>,
}

pub(super) fn shapes(options: &Options) -> Result<Table, Trouble> {
    let heads = ["service", "shape", "clients", "`sequential`", "`mat`", "best fixed", "`auto`", "ideal"];
    let mut table = Table::new(options.method(), &[&heads[..], &["`auto` : best"]].concat());
    let (mut plot, folder) = (Plot::new("Commands per second of an atomic program"), Scratch::new("shapes")?);
    for (index, Group { name, description, shapes }) in groups(&folder)?.into_iter().enumerate() {
        let start = |(preset, size): (&str, Option<(u32, u32)>)| {
            let size = size.map(|(n, s)| format!("scheduler.primaries = {n}\nscheduler.steps = {s}\n"));
            let scheduler = format!("scheduler.preset = '{preset}'\n{}", size.unwrap_or_default());
            Service::described(&(description.clone() + &scheduler), options)
        };
        let services = SCHEDULERS.into_iter().map(start).collect::<Result<Vec<_>, _>>()?;
        for shape in shapes {
            let [sequential, mat, best, auto] = rates(&services, shape, options)?;
            let columns = [Some(sequential), Some(mat), Some(best), Some(auto), shape.ideal];
            let labels = [name.to_owned(), shape.name.to_owned(), shape.clients.to_string()];
            table.add_line(&[&labels[..], &columns.map(number), &[number(auto / best)]].concat());
            table.add_json(json!({
                "service": name, "shape": shape.name, "clients": shape.clients, "sequential": sequential,
                "mat": mat, "best_fixed": best, "auto": auto, "ideal": shape.ideal,
            }));
            if index == 0 && shape.ideal.is_some() {
                for (head, value) in heads[3..].iter().zip(columns.into_iter().flatten()) {
                    let bar = Bar { label: head.replace('`', ""), value };
                    plot.add(format!("{}; {}", shape.name, shape.clients), bar);
                }
            }
        }
    }
    Ok(table.with_plot(plot))
}

/// The median rates under `sequential`, `mat`, the best fixed scheduler, and `auto`.
fn rates(services: &[Service], shape: Shape, options: &Options) -> Result<[f64; 4], Trouble> {
    let rate = |service: &Service| service.rate(shape.command, shape.clients, options.seconds);
    let rounds = 0..options.rounds * if shape.ideal.is_some() { 1 } else { BOUND_ROUNDS };
    let rounds = rounds.map(|_| services.iter().map(rate).collect());
    let rounds: Vec<Vec<f64>> = rounds.collect::<Result<_, _>>()?;
    let of = |scheduler: usize| median(rounds.iter().map(|round| round[scheduler]).collect());
    Ok([of(1), of(2), (1..SCHEDULERS.len()).map(of).fold(0.0, f64::max), of(0)])
}

/// Builds the programs, the one in Go into `folder`.
fn groups(folder: &Scratch) -> Result<Vec<Group>, Trouble> {
    let (go, rust) = (folder.0.join("shapes"), target().join("release/examples/computing"));
    let mut build = Command::new("go");
    output(
        build
            .args(["build", "-buildvcs=false", "-o"])
            .arg(&go)
            .current_dir(root().join("sdk/go/tools/shapes")),
    )?;
    // With `smrcloud`, the crates have the features with which they are built already.
    let both = ["-p", "smrcloud", "--bin", "smrcloud", "-p", "smr", "--example", "computing"];
    output(cargo().args(["build", "--release", "--locked"]).args(both).stderr(Stdio::inherit()))?;
    let wish = |faults, against| {
        format!("wish = {{ faults = {faults}, against = '{against}', durability = 'memory' }}\n")
    };
    let in_go =
        |kind, against| format!("application.command = ['{}', '{kind}']\n{}", go.display(), wish(1, against));
    let in_rust = format!("application.program = '{}'\n{}", rust.display(), wish(0, "crash"));
    let all = |last| [&OTHERS[..1], &OWN_KEYS, &OTHERS[1..], &[last]].concat();
    Ok(vec![
        Group { name: "atomic", description: in_go("atomic", "crash"), shapes: all(PLAIN) },
        Group { name: "not atomic", description: in_go("locks", "crash"), shapes: all(LOCKED) },
        Group { name: "atomic, `pbft`", description: in_go("atomic", "byzantine"), shapes: OWN_KEYS.into() },
        Group {
            name: "atomic, Rust, `paxos`",
            description: format!("protocol.name = 'paxos'\n{in_rust}"),
            shapes: vec![COMPUTING],
        },
        Group {
            name: "atomic, Rust, `solo`",
            description: in_rust,
            shapes: vec![COMPUTING, Shape { clients: 256, ..COMPUTING }],
        },
    ])
}
