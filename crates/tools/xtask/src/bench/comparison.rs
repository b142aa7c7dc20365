//! Loads a service and its peers in turn. Ratios are taken within a round, so slow changes of the machine
//! cancel out. The tables give the figures of the peer and the ratios; ours stand in the table of protocols.

use serde_json::json;

use super::Options;
use super::figures::Figures;
use super::peer::{Peer, known};
use super::service::{Case, Load, Records, Service};
use super::table::Table;
use crate::process::Trouble;

/// Returns a table for each peer.
pub(super) fn measure(cases: &[Case], options: &Options) -> Result<Vec<Table>, Trouble> {
    let comparisons = options.peers.iter().map(|name| Comparison::start(name, cases, options));
    let mut comparisons = comparisons.collect::<Result<Vec<_>, _>>()?;
    for case in cases {
        let service = Service::start(*case, "", options)?.filled(Records::USUAL)?;
        for load in [Load::LONE, Load::FULL, Load::SEPARATE] {
            // Not at the start, since the memory for these connections would count under the other loads.
            if load == Load::SEPARATE {
                comparisons.iter_mut().try_for_each(|comparison| comparison.peer.warm(load, options))?;
            }
            for _ in 0..options.rounds {
                let ours = service.round(load, options.seconds)?;
                for Comparison { peer, pairs, .. } in &mut comparisons {
                    pairs.push((ours, peer.round(load, options.seconds)?));
                }
            }
            comparisons.iter_mut().for_each(|comparison| comparison.sum_up(*case, load));
        }
    }
    Ok(comparisons.into_iter().map(|comparison| comparison.table).collect())
}

struct Comparison {
    peer: Peer,
    /// Our figures and the peer's, for each round under the present load.
    pairs: Vec<(Figures, Figures)>,
    table: Table,
}

impl Comparison {
    fn start(name: &str, cases: &[Case], options: &Options) -> Result<Comparison, Trouble> {
        let mut table =
            Table::new(options.method(), &[&Load::HEADS[..], &["system"], &Figures::HEADS].concat());
        table.section = known(name).filter(|_| cases == [Case::PAXOS_DISK]).map(|system| system.name);
        let peer = Peer::start(name, options)?;
        Ok(Comparison { peer, pairs: Vec::new(), table })
    }

    /// Moves the pairs into the table.
    fn sum_up(&mut self, case: Case, load: Load) {
        let ratios: Vec<Figures> = self.pairs.iter().map(|(ours, theirs)| ours.ratio_to(*theirs)).collect();
        let (ours, theirs): (Vec<_>, Vec<_>) = self.pairs.drain(..).unzip();
        for (label, rounds) in
            [(self.peer.name(), &theirs), (format!("**ratio** of {}", case.name()), &ratios)]
        {
            self.table.add_line(&[&load.cells()[..], &[label], &Figures::cells(rounds)].concat());
        }
        let [ours, theirs, ratio] = [&ours, &theirs, &ratios].map(|rounds| Figures::median(rounds));
        self.table.add_json(json!({
            "protocol": case.protocol, "durability": case.durability.name(), "clients": load.clients,
            "connections": load.connections,
            "peer": self.peer.name(), "ours": ours, "theirs": theirs, "ratio": ratio,
        }));
    }
}
