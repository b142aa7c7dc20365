//! Loads a service and its peers in turn. Ratios are taken within a round, so slow changes of the machine
//! cancel out.

use serde_json::json;

use super::Options;
use super::figures::Figures;
use super::peer::{Peer, known};
use super::plot::{Bar, Plot};
use super::service::{Case, Load, Records, Service};
use super::table::{Table, number};
use crate::process::Trouble;

/// Returns a table for each peer.
pub(super) fn measure(cases: &[Case], options: &Options) -> Result<Vec<Table>, Trouble> {
    let comparisons = options.peers.iter().map(|name| Comparison::start(name, cases, options));
    let mut comparisons = comparisons.collect::<Result<Vec<_>, _>>()?;
    for case in cases {
        let service = Service::start(*case, "", options)?.filled(Records::USUAL)?;
        for load in [Load::LONE, Load::BUSY, Load::FULL] {
            for _ in 0..options.rounds {
                let ours = service.round(load, options.seconds)?;
                for Comparison { peer, pairs, .. } in &mut comparisons {
                    pairs.push((ours, peer.round(load, options.seconds)?));
                }
            }
            comparisons.iter_mut().for_each(|comparison| comparison.sum_up(*case, load));
        }
    }
    Ok(comparisons.into_iter().map(|comparison| comparison.table.with_plot(comparison.plot)).collect())
}

struct Comparison {
    peer: Peer,
    /// Our figures and the peer's, for each round under the present load.
    pairs: Vec<(Figures, Figures)>,
    table: Table,
    plot: Plot,
}

impl Comparison {
    fn start(name: &str, cases: &[Case], options: &Options) -> Result<Comparison, Trouble> {
        let mut table = Table::new(options.method(), &[&["clients", "system"][..], &Figures::HEADS].concat());
        table.section = known(name).filter(|_| cases == [Case::PAXOS_DISK]).map(|system| system.name);
        let peer = Peer::start(name, options)?;
        Ok(Comparison { peer, pairs: Vec::new(), table, plot: Plot::new("Writes per second") })
    }

    /// Moves the pairs into the table and the plot.
    fn sum_up(&mut self, case: Case, load: Load) {
        let ratios: Vec<Figures> = self.pairs.iter().map(|(ours, theirs)| ours.ratio_to(*theirs)).collect();
        let (ours, theirs): (Vec<_>, Vec<_>) = self.pairs.drain(..).unzip();
        let [ours, theirs, ratio] = [&ours, &theirs, &ratios].map(|rounds| Figures::median(rounds));
        for (label, figures) in [(case.name(), ours), (self.peer.name(), theirs)] {
            self.table.add_line(&[vec![load.to_string(), label.clone()], figures.cells()].concat());
            self.plot.add(format!("clients: {load}"), Bar { label, value: figures.operations_per_second });
        }
        let rates = || ratios.iter().map(|ratio| ratio.operations_per_second);
        let mut cells = ratio.cells();
        cells[0] +=
            &format!(" ({} to {})", number(rates().reduce(f64::min)), number(rates().reduce(f64::max)));
        self.table.add_line(&[vec![load.to_string(), "**ratio**".to_owned()], cells].concat());
        self.table.add_json(json!({
            "protocol": case.protocol, "durability": case.durability.name(), "clients": load.clients,
            "peer": self.peer.name(), "ours": ours, "theirs": theirs, "ratio": ratio,
        }));
    }
}
