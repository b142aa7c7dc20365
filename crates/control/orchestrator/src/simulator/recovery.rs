//! The files and stores of a restore or rescue in the model. A state is the number of its commands.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use smr_crypto::IdentityKey;
use smr_crypto::dkg::{DecryptionKey, EncryptionKey};
use smr_crypto::threshold::ServiceKey;
use smr_node::statement::{ServiceStatement, SignedServiceStatement};
use smr_records::blueprint::is_away;
use smr_records::error::DeployError;
use smr_records::placement;
use smr_records::record::Record;
use smr_records::record::recovery::{Key, OpenRecovery, OpenRescue, Predecessor};
use smr_replica::initial_state::InitialState;
use smr_replica::{Genesis, Voters};
use smr_state::Chunk;
use smr_wire::{ConfigurationNumber, Epoch, ReplicaId, Slot};

use super::beginnings::Beginning;
use super::executor::out_of_reach;
use super::world::{Log, Machine, World};

const TRUE_KEY: ServiceKey = ServiceKey([1; 48]);

/// By replica number. A genesis needs different ones.
static ENCRYPTION: LazyLock<[EncryptionKey; 7]> =
    LazyLock::new(|| [1, 2, 3, 4, 5, 6, 7].map(|seed| DecryptionKey::from_seed(&[seed; 32]).public()));

#[derive(Default)]
pub(super) struct Recovery {
    /// Whether the name of the service has no record.
    pub(super) is_vacant: bool,
    /// Whether the last of the `previous` services may still return.
    pub(super) is_revocable: bool,
    pub(super) is_signed: bool,
    /// The services that rescues have set aside.
    pub(super) previous: Vec<Previous>,
    /// The commands whose answers clients have got.
    acknowledged: u32,
    /// The state of the backup, or of the last examination.
    found: u32,
    has_backup: bool,
}

pub(super) struct Previous {
    record: Record,
    genesis: Genesis,
    first: Voters,
    log: Log,
    machines: Vec<Machine>,
}

impl World {
    /// Stops the service, and destroys as much of it as calls for this beginning.
    pub(super) fn suffer_loss(&mut self, beginning: Beginning) {
        let commands = if beginning == Beginning::FirstStart { 0 } else { 100 };
        (self.recovery.acknowledged, self.record.stopped) = (commands, true);
        self.machines.iter_mut().for_each(|machine| (machine.runs, machine.commands) = (false, commands));
        if let Beginning::Rescue(_) = beginning {
            let (size, faults) = (self.machines.len(), usize::from(self.log.voters.faults));
            let (first, lost) = (self.random.below(size), faults + 1 + self.random.below(size - faults - 1));
            (first..first + lost).for_each(|index| self.machines[index % size].wipe());
        } else {
            self.machines.iter_mut().for_each(Machine::wipe);
            (self.recovery.is_vacant, self.recovery.has_backup, self.recovery.found) = (true, true, commands);
        }
        self.store_in_ledger();
    }

    pub(super) fn has_begun(&self) -> bool {
        let Record { descriptor, recovery, stopped, .. } = &self.record;
        !self.recovery.is_vacant && descriptor.is_some() && recovery.is_none() && !stopped
    }

    /// Clients write as soon as they can have a descriptor.
    pub(super) fn serve_clients(&mut self) {
        let record =
            if self.is_offer { self.ledger.as_ref().map(|it| &it.record) } else { Some(&self.record) };
        let known = record.and_then(|record| record.descriptor.as_ref()).map(|it| it.service);
        // An offer shows a new service only after its operation.
        let is_hidden = self.recovery.is_vacant || (self.is_offer && self.recovery.has_backup);
        if is_hidden || known != Some(self.genesis.service()) || self.voting() < self.needed() {
            return;
        }
        let voters = Vec::from_iter((0..self.machines.len()).filter(|index| self.votes(*index)));
        let state = voters.iter().map(|index| self.machines[*index].commands).max();
        assert_eq!(state, Some(self.recovery.acknowledged), "the service lacks an acknowledged command");
        self.recovery.acknowledged += 1;
        voters.into_iter().for_each(|index| self.machines[index].commands = self.recovery.acknowledged);
    }

    /// The files of the administrator lead to a copy of each acknowledged command.
    pub(super) fn check_copies(&self) {
        let Recovery { previous, is_revocable, has_backup, found, acknowledged, .. } = &self.recovery;
        let previous = previous.last().filter(|_| *is_revocable).map(|it| newest_state(&it.machines));
        let copies = [Some(newest_state(&self.machines)), previous, has_backup.then_some(*found)];
        assert!(
            copies.contains(&Some(*acknowledged)),
            "the last copy of an acknowledged command is given up"
        );
    }

    pub(super) fn check_beginning(&self, beginning: Beginning) {
        assert_eq!(newest_state(&self.machines), self.recovery.acknowledged, "it has another state");
        assert!(!self.recovery.is_revocable, "the previous files may still return");
        assert_eq!(self.recovery.is_signed, beginning == Beginning::Rescue(Key::New), "the succession");
        assert!(
            self.is_offer || self.recovery.previous.len() <= 1,
            "the repeated rescue has begun another one"
        );
        let is_kept = matches!(beginning, Beginning::Restore(Key::Kept) | Beginning::Rescue(Key::Kept));
        let key = self.record.descriptor.as_ref().unwrap().service_key;
        assert!(is_kept || key == TRUE_KEY, "clients get the key of a liar");
    }

    /// At an offer, the disk of the server is lost with the command.
    pub(super) fn kill_command(&mut self) {
        if self.is_traced {
            eprintln!("the command is killed");
        }
        if !self.is_offer {
            return;
        }
        if self.recovery.has_backup {
            // The next leader erases an unfinished service.
            return self.erase_attempt();
        }
        while self.recovery.previous.len() > self.ledger.as_ref().unwrap().rescues {
            self.return_to_previous();
        }
        if self.change_leader() {
            self.recovery.is_revocable = false;
            let all = self.machines.iter_mut().zip(&self.record.replicas);
            all.filter(|(_, kept)| kept.handle.is_unstarted()).for_each(|(machine, _)| machine.wipe());
        }
    }

    /// Stops and examines the service, and moves its files aside.
    pub(super) fn set_aside(&mut self, key: Key) -> OpenRescue {
        self.machines.iter_mut().for_each(|machine| machine.runs = false);
        self.recovery.found = newest_state(&self.machines);
        self.recovery.previous.push(Previous {
            record: self.record.clone(),
            genesis: self.genesis.clone(),
            first: self.first.clone(),
            log: self.log.clone(),
            machines: self.machines.clone(),
        });
        (self.recovery.is_vacant, self.recovery.is_revocable) = (true, true);
        let predecessor = (key == Key::New).then(|| Predecessor {
            descriptor: self.record.descriptor.clone().unwrap(),
            slot: Slot(0),
            reason: String::new(),
            abandoned: Vec::new(),
            drained: BTreeSet::new(),
        });
        let lost = self.record.replica_ids().filter(|it| !self.machines[it.index()].has_directory).collect();
        OpenRescue { lost, predecessor, ..OpenRescue::default() }
    }

    pub(super) fn put_back(&mut self) {
        assert!(self.recovery.is_vacant, "the previous files replace a service");
        assert!(self.recovery.is_revocable, "the previous files return after the rescue was final");
        self.return_to_previous();
    }

    fn return_to_previous(&mut self) {
        let Previous { record, genesis, first, log, machines } = self.recovery.previous.pop().unwrap();
        (self.record, self.genesis, self.first, self.log, self.machines) =
            (record, genesis, first, log, machines);
        (self.recovery.is_vacant, self.recovery.is_revocable, self.recovery.is_signed) =
            (false, false, false);
    }

    pub(super) fn erase_attempt(&mut self) {
        self.machines.iter_mut().for_each(Machine::wipe);
        self.recovery.is_vacant = true;
    }

    /// Returns the state that the genesis has to name.
    pub(super) fn store_first_record(
        &mut self,
        beginning: Beginning,
        open: OpenRecovery,
    ) -> Option<InitialState> {
        assert!(std::mem::take(&mut self.recovery.is_vacant), "the repeated command finds its name taken");
        self.proposals.clear();
        self.restarts.clear();
        let (blueprint, recovery) = (self.record.blueprint.clone(), Some(Box::new(open)));
        if let Beginning::Restore(Key::Kept) | Beginning::Rescue(Key::Kept) = beginning {
            let (first, machine) = (self.genesis.administrator, self.home.to_string());
            self.record = Record {
                recovery,
                ..placement::record(&self.record, &blueprint, Vec::new(), first, &machine)
            };
            self.log.configuration = self.log.configuration.next();
            for machine in &mut self.machines {
                (machine.has_directory, machine.has_genesis, machine.deposit) = (true, true, None);
                (machine.known, machine.commands) = (Some(self.log.clone()), self.recovery.found);
            }
            return None;
        }
        self.machines.clear();
        self.record =
            Record { recovery: recovery.filter(|_| self.recovery.found > 0), ..Record::new(blueprint) };
        self.initial_state()
    }

    fn initial_state(&self) -> Option<InitialState> {
        let found = self.recovery.found;
        (found > 0).then(|| InitialState::of_chunks(vec![Chunk::new(found.to_le_bytes().to_vec())]))
    }

    /// The first half of an installation: the place loses the previous store.
    pub(super) fn clear_place(&mut self, replica: ReplicaId) {
        if !self.machines[replica.index()].is_cut_off {
            self.recovery.previous.iter_mut().for_each(|previous| previous.machines[replica.index()].wipe());
        }
    }

    /// Whether the directory of a replica waits on the administrator's machine.
    pub(super) fn is_uninstalled(replica: ReplicaId, record: &Record) -> bool {
        is_away(&record.blueprint, replica) && record.replicas[replica.index()].handle.is_unstarted()
    }

    /// Gives a replica of a new service keys that the planner can verify.
    pub(super) fn make_keys(&mut self, replica: ReplicaId) {
        let public = &mut self.machines[replica.index()].public;
        public.identity = IdentityKey::from_seed(&public.channel.0).public();
        public.encryption = ENCRYPTION[replica.index()];
    }

    pub(super) fn begin(&mut self, genesis: &Genesis, record: &mut Record) -> Result<(), DeployError> {
        let state = self.initial_state().map(|state| state.digest());
        assert_eq!(genesis.initial_state(), state.as_ref(), "the genesis names another state");
        self.log.voters.keys = genesis.members.iter().map(|member| member.identity).collect();
        self.log.incarnations = genesis.members.iter().map(|member| member.incarnation).collect();
        self.log.configuration = ConfigurationNumber(0);
        (self.genesis, self.first) = (genesis.clone(), self.log.voters.clone());
        for machine in &mut self.machines {
            assert!(!machine.has_genesis, "a replica gets a second genesis");
            (!machine.is_cut_off).then_some(()).ok_or_else(out_of_reach)?;
            (machine.has_genesis, machine.commands) = (true, self.recovery.found);
        }
        record.service = Some(genesis.service());
        Ok(())
    }

    /// The service key according to a replica. Liars agree on another one.
    pub(super) fn statement(&self, replica: ReplicaId) -> (ReplicaId, SignedServiceStatement) {
        let service_key = if self.liars.contains(&replica) { ServiceKey([66; 48]) } else { TRUE_KEY };
        let statement = ServiceStatement { service: self.genesis.service(), epoch: Epoch(1), service_key };
        (replica, statement.sign(&IdentityKey::from_seed(&self.machines[replica.index()].public.channel.0)))
    }
}

impl Machine {
    fn wipe(&mut self) {
        (self.runs, self.has_directory, self.has_genesis, self.deposit) = (false, false, false, None);
    }
}

fn newest_state(machines: &[Machine]) -> u32 {
    machines.iter().filter(|machine| machine.has_directory).map(|machine| machine.commands).max().unwrap_or(0)
}
