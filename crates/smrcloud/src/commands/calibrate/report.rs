//! The result of `smrcloud calibrate`.

use std::path::Path;

use serde::Serialize;
use smr_plan::{Application, Calibration, Description, ProgramCost};
use smr_predict::capacity::{CLIENTS, CONNECTIONS, Machine};
use smr_text::layout::fitted;

use crate::arguments::own_name;
use crate::commands::measure::WRITE;

#[derive(Serialize)]
pub(super) struct Report {
    /// The file that stores the measurements.
    pub(super) file: String,
    #[serde(flatten)]
    pub(super) calibration: Calibration,
    /// A sentence for each thing that was not measured.
    pub(super) failures: Vec<String>,
}

impl Report {
    pub(super) fn render(&self, description: &Description, path: &Path) -> String {
        let mut parts = vec![self.machines(), self.round_trips()];
        let application =
            |ms| format!("The application takes {ms:.3} ms more for a lone command than `kv` for a write.");
        parts.extend(self.calibration.command_ms().map(application));
        parts.extend(self.calibration.cost().map(verbs));
        let (smrcloud, name) = (own_name(), &description.name);
        let (file, path) = (&self.file, path.display());
        parts.push(format!("Stored in {file}. This uses it:\n  {smrcloud} plan {path}"));
        parts.retain(|part| !part.is_empty());
        let mut text = fitted(&parts.join("\n\n"));
        if description.application == Application::Builtin("kv".to_owned()) {
            text += &format!(
                "\nWhile the service runs, this checks the predicted throughput:\n  echo '{WRITE}' |\n    \
                 {smrcloud} bench {name} \\\n    --commands - --clients {CLIENTS} --connections {CONNECTIONS}"
            );
        }
        format!("\n{text}")
    }

    fn machines(&self) -> String {
        let Calibration { here, places, .. } = &self.calibration;
        let places = places.iter().map(|(name, place)| (name.as_str(), &place.machine));
        let machines: Vec<_> = here.iter().map(|here| ("this machine", here)).chain(places).collect();
        let width = machines.iter().map(|(name, _)| name.len()).fold("place".len(), usize::max);
        let line = |name: &str, [cores, memory, sync, paxos, pbft]: [&str; 5]| {
            format!("{name:width$}{cores:>6}{memory:>8}{sync:>9}{paxos:>9}{pbft:>8}")
        };
        let mut lines = vec![line("place", ["cores", "GiB", "sync, ms", "paxos/s", "pbft/s"])];
        for (name, Machine { cores, memory_bytes, sync_ms, paxos, pbft, .. }) in machines {
            let memory = format!("{:.1}", *memory_bytes as f64 / f64::from(1 << 30));
            let [paxos, pbft] = [paxos, pbft].map(|sample| format!("{:.0}", sample.commands_per_s));
            lines.push(line(name, [&cores.to_string(), &memory, &format!("{sync_ms:.2}"), &paxos, &pbft]));
        }
        lines.push(
            "\nThe rates are writes to `kv` while all replicas and clients share that machine.".to_owned(),
        );
        lines.join("\n")
    }

    fn round_trips(&self) -> String {
        let lines = self.calibration.places.iter().flat_map(|(one, place)| {
            place
                .round_trips_ms
                .iter()
                .map(move |(other, ms)| format!("round trip{ms:>8.2} ms  {one} - {other}"))
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

fn verbs(cost: &ProgramCost) -> String {
    let rows = cost.verbs.iter().map(|(name, verb)| {
        let (ms, reads) = (verb.processor_ns as f64 / 1e6, if verb.reads_only { "  only reads" } else { "" });
        format!("\n{name:<20.20}{:>8}{ms:>16.3}{reads}", verb.weight)
    });
    [format!("{:<20}{:>8}{:>16}", "verb", "weight", "under load, ms")].into_iter().chain(rows).collect()
}
