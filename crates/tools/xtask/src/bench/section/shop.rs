//! The shop of `crates/tools/xtask/peers/shop` in each language, beside a web framework on PostgreSQL. Two
//! servers take turns in each round, so that they meet the same machine.

mod callers;
mod postgres;
mod server;
pub(super) mod web;

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;

use crate::bench::Options;
use crate::bench::figures::median;
use crate::bench::numbers::whole;
use crate::bench::service::Service;
use crate::bench::table::Table;
use crate::process::{Trouble, output};
use crate::root;
use postgres::Installation;
use server::{Calls, Server};

/// In lower case, these are the names of the folders.
const LANGUAGES: [&str; 3] = ["Python", "TypeScript", "Go"];

/// As many as `schema.sql` inserts.
const ITEMS: u32 = 10_000;

/// A new server runs the mix for so long before it is measured. Its first seconds are much slower.
const WARM_SECONDS: u32 = 6;

const MIX: Calls = Calls { verb: "mix", clients: 64, items: ITEMS };
const ORDER: Calls = Calls { verb: "order", ..MIX };

/// Our calls, and those of the shop on PostgreSQL.
const LOADS: [[Calls; 2]; 6] = [
    [MIX; 2],
    [Calls { verb: "browse", ..MIX }; 2],
    [Calls { verb: "deposit", ..MIX }; 2],
    [ORDER; 2],
    [Calls { clients: 1, ..ORDER }; 2],
    [Calls { verb: "quick_order", ..ORDER }, ORDER],
];

pub(super) fn shop(options: &Options) -> Result<Table, Trouble> {
    // It has no option that ends with success.
    Command::new("wrk").output().map_err(|_| Trouble::not_installed("wrk", "wrk"))?;
    let postgres = Installation::newest()?;
    let builds = LANGUAGES.into_iter().map(build).collect::<Result<Vec<_>, _>>()?;
    let (large, mut columns) = (Calls { items: options.records, ..MIX }, Vec::new());
    for (language, build) in LANGUAGES.iter().zip(&builds) {
        eprintln!("the shop in {language}");
        let mut column = beside_postgres(build, &postgres, options)?;
        column.push(beside_small_shop(build, large, options)?);
        columns.push(column);
    }
    let rows = LOADS.map(|[ours, _]| (ours, postgres.release())).into_iter();
    Ok(table(rows.chain([(large, format!("ours with {} items", whole(ITEMS)))]), &columns, options))
}

fn sources() -> PathBuf {
    root().join("crates/tools/xtask/peers/shop")
}

/// Returns the folder with the executables.
fn build(language: &str) -> Result<PathBuf, Trouble> {
    let folder = language.to_lowercase();
    output(Command::new(sources().join("build")).arg(&folder))?;
    Ok(sources().join(folder).join(".build"))
}

fn beside_postgres(build: &Path, postgres: &Installation, options: &Options) -> Result<Vec<Rates>, Trouble> {
    let database = postgres.start()?;
    let peer = Server::start(Command::new(build.join("postgres")).env("DATABASE_URL", &database.url))?;
    peer.rate(MIX, WARM_SECONDS)?;
    let shop = Shop::start(build, ITEMS, options)?;
    let measure =
        |[ours, theirs]: [Calls; 2]| Rates::measure([(&shop.gateway, ours), (&peer, theirs)], options);
    LOADS.into_iter().map(measure).collect()
}

/// The small shop is a new one, because earlier loads have added many orders.
fn beside_small_shop(build: &Path, calls: Calls, options: &Options) -> Result<Rates, Trouble> {
    let (large, small) = (Shop::start(build, calls.items, options)?, Shop::start(build, ITEMS, options)?);
    Rates::measure([(&large.gateway, calls), (&small.gateway, MIX)], options)
}

fn table(rows: impl Iterator<Item = (Calls, String)>, columns: &[Vec<Rates>], options: &Options) -> Table {
    let mut table =
        Table::new(options.method(), &[&["load", "clients", "items", "beside"][..], &LANGUAGES].concat());
    for (row, (Calls { verb, clients, items }, peer)) in rows.enumerate() {
        let mut cells = vec![format!("`{verb}`"), clients.to_string(), whole(items), peer.clone()];
        for (language, column) in LANGUAGES.iter().zip(columns) {
            let rates = &column[row];
            cells.push(rates.to_string());
            table.add_json(json!({
                "language": language, "load": verb, "clients": clients, "items": items, "peer": peer,
                "ours": rates.ours, "theirs": rates.theirs, "ratio": rates.ratio,
            }));
        }
        table.add_line(&cells);
    }
    table
}

/// The shop on SMRCloud, with all defaults.
struct Shop {
    gateway: Server,
    _service: Service,
}

impl Shop {
    fn start(build: &Path, items: u32, options: &Options) -> Result<Shop, Trouble> {
        let application = format!("application.command = ['{}']\n", build.join("shop").display());
        let service =
            Service::described(&(application + "wish = { faults = 1, against = 'crash' }\n"), options)?;
        let gateway = Server::start(&mut service.gateway())?;
        gateway.fill(items)?;
        gateway.rate(Calls { items, ..MIX }, WARM_SECONDS)?;
        Ok(Shop { gateway, _service: service })
    }
}

/// Medians of the calls a second of two servers, and of their ratio within a round.
struct Rates {
    ours: f64,
    theirs: f64,
    ratio: f64,
}

impl Rates {
    fn measure(sides: [(&Server, Calls); 2], options: &Options) -> Result<Rates, Trouble> {
        let [(ours, our_calls), (theirs, their_calls)] = sides;
        let round = |seconds| Ok([ours.rate(our_calls, seconds)?, theirs.rate(their_calls, seconds)?]);
        // In this unmeasured round, both sides adapt to the load.
        round(1)?;
        let rates = Rates::median(&options.each_round(|| round(options.seconds))?);
        eprintln!("  {}  {}  {rates}", our_calls.verb, our_calls.clients);
        Ok(rates)
    }

    fn median(rounds: &[[f64; 2]]) -> Rates {
        let median = |figure: fn(&[f64; 2]) -> f64| median(rounds.iter().map(figure).collect());
        Rates {
            ours: median(|[ours, _]| *ours),
            theirs: median(|[_, theirs]| *theirs),
            ratio: median(|[ours, theirs]| ours / theirs),
        }
    }
}

impl fmt::Display for Rates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "**{:.2}** ({} : {})", self.ratio, whole(self.ours), whole(self.theirs))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_is_taken_within_a_round() {
        let rounds = [[1000.0, 500.0], [2000.0, 4000.0], [6000.0, 2000.0]];
        assert_eq!(Rates::median(&rounds).to_string(), "**2.00** (2,000 : 2,000)");
    }
}
