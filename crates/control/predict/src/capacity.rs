//! Commands a second, from processor time.
//!
//! Under full load, a command takes `(command_ms + application_ms) / cores + serial_ms`, as in Amdahl's law.
//! Both costs come from a [`Sample`]: one of the user's machine, or a row of the table of protocols in
//! `docs/reference/benchmarks.md`. Full load means [`CLIENTS`] clients on [`CONNECTIONS`] connections.

use serde::{Deserialize, Serialize};
use smr_consensus::profile::Profile;
use smr_wire::client::FaultModel;

use crate::Estimate;

/// Clients of a full load. Each waits for an answer before it sends its next command.
pub const CLIENTS: u32 = 256;

pub const CONNECTIONS: u32 = 16;

/// The commands of a slot under full load: one half of the clients waits for the slot of the other half.
const BATCH: f64 = CLIENTS as f64 / 2.0;

/// The syncs that a command waits for in sequence: of the proposal, and of a vote.
const SYNCS: f64 = 2.0;

/// The least [`Costs::serial_ms`], as a share of [`Costs::command_ms`]. One thread orders all commands, which
/// a sample from few cores cannot show.
const SERIAL_SHARE_MIN: f64 = 0.25;

/// The share by which a command becomes dearer for each further replica that it is sent to.
const SENDING_SHARE: f64 = 0.05;

/// What a protocol costs on one kind of machine, without the application.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Costs {
    /// Processor time of the busiest replica for a command under full load, with its share of a slot.
    pub command_ms: f64,
    /// Time for a command under full load that more cores do not shorten, such as the wait for disks.
    pub serial_ms: f64,
    /// The answer to a lone command between replicas without distance.
    pub alone_ms: f64,
}

/// The work of one replica.
#[derive(Clone, Copy, Debug)]
pub struct Work {
    pub costs: Costs,
    /// Processor time of the application for a command.
    pub application_ms: f64,
    /// The most cores that the application can use.
    pub application_cores: f64,
}

/// The measurements of one machine.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Machine {
    pub cores: u32,
    pub memory_bytes: u64,
    /// The median time to append to a file and sync it.
    pub sync_ms: f64,
    /// Of both samples.
    pub durability: Storage,
    pub paxos: Sample,
    pub pbft: Sample,
}

/// Writes to `kv` with f = 1, while one machine runs all replicas and clients.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sample {
    /// The median answer to a lone client.
    pub alone_ms: f64,
    /// Processor time of the busiest replica for a command of that client, which has a slot to itself.
    pub slot_ms: f64,
    /// The same for a command under full load.
    pub command_ms: f64,
    /// Under full load.
    pub commands_per_s: f64,
}

/// Where replicas keep their log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Storage {
    Disk,
    Memory,
}

impl Costs {
    /// For a machine that was not measured.
    #[must_use]
    pub fn assumed(protocol: &Profile, faults: u16, storage: Storage) -> Costs {
        let costs = Row::of(protocol).parts(storage).costs(protocol, faults);
        Costs { command_ms: costs.command_ms * SLOWER, serial_ms: costs.serial_ms * SLOWER, ..costs }
    }
}

impl Work {
    /// The most commands a second with so many cores for the replica. More cores never give fewer.
    #[must_use]
    pub fn rate_per_s(&self, cores: f64) -> Estimate {
        let Costs { command_ms, serial_ms, .. } = self.costs;
        let in_sequence_ms = self.application_ms / self.application_cores;
        let computing_ms = ((command_ms + self.application_ms) / cores).max(in_sequence_ms);
        Estimate::within(1000.0 / (computing_ms + serial_ms), 1.5)
    }
}

impl Machine {
    /// Another protocol or storage differs from the nearest sample by the same ratios as in the table.
    #[must_use]
    pub fn costs(&self, protocol: &Profile, faults: u16, storage: Storage) -> Costs {
        let (sample, row) = match protocol.model {
            FaultModel::Crash => (self.paxos, PAXOS),
            FaultModel::Byzantine | FaultModel::Hybrid => (self.pbft, PBFT),
        };
        let measured = Parts::of(sample, f64::from(self.cores) / row.replicas);
        let (from, to) = (row.parts(self.durability), Row::of(protocol).parts(storage));
        let lacks_syncs = (self.durability, storage) == (Storage::Memory, Storage::Disk);
        let syncs_ms = if lacks_syncs { SYNCS * self.sync_ms } else { 0.0 };
        let scaled = |part: fn(&Parts) -> f64| part(&measured) * part(&to) / part(&from);
        let parts = Parts {
            command_ms: scaled(|parts| parts.command_ms),
            slot_ms: scaled(|parts| parts.slot_ms),
            serial_ms: scaled(|parts| parts.serial_ms) + syncs_ms / BATCH,
            alone_ms: scaled(|parts| parts.alone_ms) + syncs_ms,
        };
        parts.costs(protocol, faults)
    }
}

/// [`Costs`] for f = 1, and the processor time of a slot.
struct Parts {
    command_ms: f64,
    slot_ms: f64,
    serial_ms: f64,
    alone_ms: f64,
}

impl Parts {
    /// Each replica of the sample had `cores`. The time that its work does not explain counts as serial.
    fn of(Sample { alone_ms, slot_ms, command_ms, commands_per_s }: Sample, cores: f64) -> Parts {
        let serial_ms = (1000.0 / commands_per_s - command_ms / cores).max(SERIAL_SHARE_MIN * command_ms);
        Parts { command_ms, slot_ms, serial_ms, alone_ms }
    }

    /// A slot has a vote of each replica, so its cost grows with their number.
    fn costs(&self, protocol: &Profile, faults: u16) -> Costs {
        let further = f64::from(protocol.replicas(faults).saturating_sub(protocol.replicas(1)));
        let slot_growth = further / f64::from(protocol.replicas(1));
        let of_slot_ms = (self.slot_ms / BATCH).min(self.command_ms);
        let growth_ms = of_slot_ms * slot_growth + (self.command_ms - of_slot_ms) * SENDING_SHARE * further;
        Costs {
            command_ms: self.command_ms + growth_ms,
            serial_ms: self.serial_ms,
            alone_ms: self.alone_ms + self.slot_ms * slot_growth,
        }
    }
}

/// A protocol in `docs/reference/benchmarks.md`. The figures are those of a [`Sample`] in its order, but
/// with the processor time of all replicas together.
struct Row {
    replicas: f64,
    disk: [f64; 4],
    memory: [f64; 4],
}

/// The machine of the table.
const TABLE_CORES: f64 = 2.0;

/// Under full load, a machine that was not measured is assumed to take so many times as long. The machine
/// of the table has fast cores, and a plan that expects too much breaks its promise.
const SLOWER: f64 = 2.0;

/// The processor time of the busiest replica, divided by the mean of all.
const BUSIEST: f64 = 1.1;

const PAXOS: Row =
    Row { replicas: 3.0, disk: [0.530, 0.682, 0.018, 73_032.0], memory: [0.200, 0.253, 0.013, 103_796.0] };
const MENCIUS: Row =
    Row { replicas: 3.0, disk: [0.907, 1.04, 0.020, 69_711.0], memory: [0.265, 0.402, 0.014, 108_124.0] };
const PBFT: Row =
    Row { replicas: 4.0, disk: [1.90, 2.17, 0.035, 37_960.0], memory: [0.961, 1.44, 0.032, 45_835.0] };
const MINBFT: Row =
    Row { replicas: 3.0, disk: [1.02, 1.22, 0.025, 52_207.0], memory: [0.653, 0.849, 0.020, 67_752.0] };
const EBAWA: Row =
    Row { replicas: 3.0, disk: [1.45, 1.82, 0.030, 47_067.0], memory: [1.03, 1.37, 0.025, 60_321.0] };

impl Row {
    /// A protocol without a row counts as the usual one of its fault model.
    fn of(protocol: &Profile) -> Row {
        match (protocol.name, protocol.model) {
            ("mencius", _) => MENCIUS,
            ("ebawa", _) => EBAWA,
            (_, FaultModel::Crash) => PAXOS,
            (_, FaultModel::Hybrid) => MINBFT,
            (_, FaultModel::Byzantine) => PBFT,
        }
    }

    fn parts(&self, storage: Storage) -> Parts {
        let [alone_ms, slot_ms, command_ms, commands_per_s] = match storage {
            Storage::Disk => self.disk,
            Storage::Memory => self.memory,
        };
        let [slot_ms, command_ms] = [slot_ms, command_ms].map(|all_ms| all_ms * BUSIEST / self.replicas);
        Parts::of(Sample { alone_ms, slot_ms, command_ms, commands_per_s }, TABLE_CORES / self.replicas)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use smr_consensus::registry::{PROTOCOLS, ProtocolName};

    use super::*;

    fn rate(costs: Costs, cores: f64) -> f64 {
        Work { costs, application_ms: 0.0, application_cores: 1.0 }.rate_per_s(cores).expected
    }

    fn machine(sample: Sample, durability: Storage) -> Machine {
        Machine { cores: 8, memory_bytes: 1 << 30, sync_ms: 10.0, durability, paxos: sample, pbft: sample }
    }

    const SAMPLE: Sample = Sample { alone_ms: 2.0, slot_ms: 1.0, command_ms: 0.1, commands_per_s: 5_000.0 };

    #[test]
    fn a_machine_is_predicted_to_repeat_its_sample() {
        for protocol in [ProtocolName::Paxos, ProtocolName::Pbft].map(ProtocolName::profile) {
            let costs = machine(SAMPLE, Storage::Disk).costs(&protocol, 1, Storage::Disk);
            let rate = rate(costs, 8.0 / f64::from(protocol.replicas(1)));
            assert!((rate - 5_000.0).abs() < 1.0 && (costs.alone_ms - 2.0).abs() < 1e-9, "{rate}, {costs:?}");
        }
    }

    #[test]
    fn a_sample_in_memory_gets_the_syncs_of_its_disk() {
        let (machine, paxos) = (machine(SAMPLE, Storage::Memory), ProtocolName::Paxos.profile());
        let [disk, memory] =
            [Storage::Disk, Storage::Memory].map(|storage| machine.costs(&paxos, 1, storage));
        assert!(disk.alone_ms > memory.alone_ms + 20.0, "{disk:?}");
        // A slot takes 20 ms, and has 128 commands.
        assert!(rate(disk, 1000.0) < 6_400.0, "{disk:?}");
    }

    #[test]
    fn only_a_parallel_application_gains_from_more_than_one_core() {
        let costs = Costs::assumed(&ProtocolName::Paxos.profile(), 1, Storage::Disk);
        let rate = |application_cores| {
            Work { costs, application_ms: 10.0, application_cores }.rate_per_s(4.0).expected
        };
        assert!((99.0..100.0).contains(&rate(1.0)) && (395.0..400.0).contains(&rate(f64::INFINITY)));
    }

    proptest! {
        #[test]
        fn more_cores_never_give_less_and_more_faults_never_give_more(
            protocol in prop::sample::select(PROTOCOLS),
            storage in prop::sample::select(&[Storage::Disk, Storage::Memory][..]),
            sample in prop::option::of((0.01..50.0, 0.01..50.0, 0.001..1.0, 1.0..1e6)),
            (faults, cores, more) in (0..5u16, 0.1..64.0, 0.0..64.0),
            (application_ms, application_cores) in (0.0..10.0, 1.0..100.0),
        ) {
            let costs = |faults| match sample {
                None => Costs::assumed(&protocol.profile(), faults, storage),
                Some((alone_ms, slot_ms, command_ms, commands_per_s)) => {
                    let sample = Sample { alone_ms, slot_ms, command_ms, commands_per_s };
                    machine(sample, Storage::Memory).costs(&protocol.profile(), faults, storage)
                }
            };
            let rate = |faults, cores: f64| {
                Work { costs: costs(faults), application_ms, application_cores }.rate_per_s(cores).expected
            };
            let usual = rate(faults, cores);
            prop_assert!(usual.is_finite() && usual > 0.0);
            prop_assert!(rate(faults, cores + more) >= usual && rate(faults + 1, cores) <= usual);
            prop_assert!(costs(faults + 1).alone_ms >= costs(faults).alone_ms);
        }
    }
}
