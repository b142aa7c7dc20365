//! Executes the stored log again with the current program. The pure replica admits the slots, so a repeated
//! or refused request runs as little as it did in the service. Its messages and records go nowhere.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::{Record, Written};
use smr_crypto::Verifier;
use smr_exec::host::HostState;
use smr_replica::programs::{Right, Running};
use smr_replica::{
    Configuration, Effect, Event, Found, Genesis, Input, Offline, Replica, Scheduling, Snapshot,
};
use smr_state::Chunk;
use smr_wire::{ReplicaId, Slot};

use super::Failure;
use super::changes::LogPlace;
use super::player::{Operation, Player, Replies};
use crate::clock::clock;
use crate::dir::identity::{Identity, stored_identity};
use crate::dir::{initial_state, members};
use crate::process::replay::SIGNATURES_REMEMBERED;
use crate::process::serve::{GENESIS_FILE, read_genesis};
use crate::process::survivor::Survivor;
use crate::run::applications::Applications;
use crate::run::node::hosts::event_of;
use crate::store::recovery::converted;

/// A running replica deletes old checkpoints and segments while they are read.
const ATTEMPTS: usize = 3;

/// A state, all that a host was asked for after it, and the replies.
#[derive(BorshSerialize, BorshDeserialize)]
pub(super) struct Recording {
    pub(super) slot: Slot,
    pub(super) scheduling: Scheduling,
    pub(super) state: Vec<Chunk>,
    /// The commands that wait in the state. It does not show their positions, so several commands of one slot
    /// have no text.
    waiting: BTreeMap<Slot, Vec<u8>>,
    pub(super) operations: Vec<Operation>,
    pub(super) replies: Replies,
}

impl Recording {
    /// The commands of the slots, and the earlier ones that have a reply here or in `other`.
    pub(super) fn commands(&self, other: &Replies) -> BTreeMap<LogPlace, &[u8]> {
        let waited = |place: &LogPlace| Some((*place, &self.waiting.get(&place.0)?[..]));
        let mut commands: BTreeMap<_, _> =
            self.replies.keys().chain(other.keys()).filter_map(waited).collect();
        for operation in &self.operations {
            if let Operation::Execute(work) = operation {
                let places = (0..).map(|position| (work.slot, position));
                commands.extend(places.zip(work.commands.iter().map(|it| it.split().1)));
            }
        }
        commands
    }

    fn new(scheduling: Scheduling) -> Recording {
        let (slot, state, waiting, operations, replies) = Default::default();
        Recording { slot, scheduling, state, waiting, operations, replies }
    }

    fn act(&mut self, effect: Effect, player: &mut Player) -> Result<(), Failure> {
        let operation = match effect {
            Effect::Execute(mut work) => {
                // That order was for an earlier program.
                work.rules.reverses = None;
                Operation::Execute(Box::new(work))
            }
            Effect::Checkpoint { slot, .. } => Operation::Checkpoint(slot),
            Effect::Restore { slot, chunks, .. } if self.operations.is_empty() => {
                for waiting in HostState::read(&chunks)?.0.waiting() {
                    let text = self.waiting.entry(waiting.slot).and_modify(Vec::clear);
                    text.or_insert_with(|| waiting.command.to_vec());
                }
                (self.slot, self.state) = (slot, chunks.clone());
                return player.restore(slot, chunks);
            }
            Effect::Restore { slot, .. } => {
                return Err(format!("a command after slot {slot} computes without end").into());
            }
            _ => return Ok(()),
        };
        self.operations.push(operation.clone());
        player.perform(operation)
    }
}

pub(super) struct Recorder<'a> {
    dir: &'a Path,
    me: ReplicaId,
    genesis: Arc<Genesis>,
    identity: Identity,
    store: Survivor,
    applications: &'a Applications,
}

impl<'a> Recorder<'a> {
    pub(super) fn open(
        dir: &'a Path,
        me: ReplicaId,
        applications: &'a Applications,
    ) -> Result<Self, Failure> {
        let genesis =
            read_genesis(&dir.join(GENESIS_FILE))?.ok_or("the replica belongs to no service yet")?;
        // Missing keys would be created.
        stored_identity(dir).ok_or("the keys of the replica are gone")?;
        let (identity, store) = (Identity::create_or_open(dir)?, Survivor::read(dir, &genesis, me)?);
        Ok(Recorder { dir, me, genesis: Arc::new(genesis), identity, store, applications })
    }

    pub(super) fn genesis(&self) -> &Genesis {
        &self.genesis
    }

    /// The number of checkpoints, and one for the state with which the service began.
    pub(super) fn states(&self) -> usize {
        self.store.slots().count() + 1
    }

    /// Executes from the state that has `age` newer ones, up to the end of the log or of its configuration.
    pub(super) fn record(&mut self, age: usize) -> Result<Recording, Failure> {
        let checkpoint = self.checkpoint(age)?;
        let (mut replica, scheduling) = self.resume(checkpoint)?;
        let mut player = Player::start(&self.genesis, &scheduling, self.applications)?;
        let (mut recording, mut next) = (Recording::new(scheduling), Some(Event::Start));
        while let Some(event) = next {
            let mut effects = Vec::new();
            replica.step(Input { clock: clock(), event }, &mut effects);
            effects.into_iter().try_for_each(|effect| recording.act(effect, &mut player))?;
            next = player.event()?.map(event_of);
        }
        let status = replica.status();
        match status.halted {
            Some(why) => Err(format!("after slot {}: {why}", status.executed).into()),
            None => Ok(Recording { replies: player.finish()?, ..recording }),
        }
    }

    fn checkpoint(&mut self, age: usize) -> Result<Option<(CheckpointCertificate, Snapshot)>, Failure> {
        let mut attempt = 1;
        loop {
            let slot = self.store.slots().nth(age);
            match slot.map(|slot| self.store.state(slot)) {
                None => return Ok(None),
                Some(Err(_)) if attempt < ATTEMPTS => attempt += 1,
                Some(read) => {
                    let (certificate, stored) = read?;
                    return Ok(Some((certificate, converted(stored, &self.genesis, self.dir)?)));
                }
            }
            self.store = Survivor::read(self.dir, &self.genesis, self.me)?;
        }
    }

    fn resume(
        &self,
        checkpoint: Option<(CheckpointCertificate, Snapshot)>,
    ) -> Result<(Replica, Scheduling), Failure> {
        let Recorder { dir, me, genesis, identity, store, .. } = self;
        let (configuration, initial) = match &checkpoint {
            Some((_, state)) => (state.read()?.0.configurations.current().clone(), Vec::new()),
            None => (Configuration::first(genesis), initial_state::read(dir, genesis)?),
        };
        let key = identity.identity().public();
        if !configuration.names(*me, &key) {
            return Err("the replica has no state of which it is a member".into());
        }
        // The stored results may be those of an earlier program.
        let counts = |written: &&Written| {
            written.configuration == configuration.number && !matches!(written.record, Record::Executed(_))
        };
        let records = store.records.iter().filter(counts).cloned().collect();
        let order = members::read(dir, genesis)?.filter(|_| checkpoint.is_some());
        let found = Found { checkpoint, records, initial, order, ..Found::default() };
        let verifier = Arc::new(Verifier::new(SIGNATURES_REMEMBERED));
        // No configuration has this key as an incarnation, so the replica does not vote.
        let replica = Replica::resume(genesis.clone(), *me, identity.secrets(), key, verifier, found)?;
        let never = Slot(u64::MAX);
        let replica = replica.offline(Offline { last: never, void_from: never, accepts_changes: true });
        Ok((replica.running(Running { right: Right::All, ..Running::default() }), configuration.scheduling))
    }
}
