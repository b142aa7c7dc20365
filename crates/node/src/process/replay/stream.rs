//! The program's side of a [conversation](super::conversation).

use std::io::stdin;
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::Arc;

use smr_crypto::{Digest, Verifier};
use smr_replica::ended::EndedSlot;
use smr_replica::programs::{Right, Running};
use smr_replica::system::SystemState;
use smr_replica::{Genesis, Offline, Replica, Snapshot};
use smr_wire::ConfigurationNumber;

use super::conversation::{Call, Conversation, Mandate, Task};
use super::run::{Ending, Run};
use super::{Failure, SIGNATURES_REMEMBERED};
use crate::dir::identity::Identity;
use crate::dir::program;
use crate::run::applications::Applications;

/// The source of a [`Run`] that has no draft.
pub(super) struct Feed {
    administrator: Conversation,
    mandate: Mandate,
    configuration: ConfigurationNumber,
    has_ended: bool,
    /// That of the last checkpoint, with which another program would begin.
    state: Snapshot,
}

impl Feed {
    pub(super) fn supply(&mut self, replica: &mut Replica) -> Result<(), Failure> {
        while !self.has_ended && replica.wants_slots() {
            self.administrator.send(&Call::Slots)?;
            let slots: Vec<EndedSlot> = self.administrator.receive()?;
            self.has_ended = slots.is_empty();
            replica.supply(slots);
        }
        Ok(())
    }

    /// Whether another process has to continue from the checkpoint with this state.
    pub(super) fn stops_with(&self, system: &SystemState) -> bool {
        self.mandate == Mandate::Replacement || system.configurations.number() != self.configuration
    }

    pub(super) fn pass(&mut self, system: &SystemState, state: Snapshot) -> Result<(), Failure> {
        self.state = state;
        Ok(self.administrator.send(&Call::Passed(system.slot, system.time))?)
    }

    pub(super) fn fetch(&mut self, builds: &[Digest]) -> Result<(), Failure> {
        self.administrator.send(&Call::Program(builds.to_vec()))?;
        self.administrator.receive::<Digest>()?;
        Ok(())
    }
}

/// Executes the task on standard input. `dir` gets keys that belong to no member.
pub(super) fn replay(dir: &Path, applications: &Applications) -> Result<(), Failure> {
    let mut administrator = Conversation::new(stdin().as_fd().try_clone_to_owned()?.into());
    let Task { genesis, last, mandate } = administrator.receive()?;
    let (genesis, stored) = (Arc::new(Genesis::read(genesis)?), administrator.receive_state()?);
    let state = smr_migrate::snapshot(stored.clone(), &genesis).map_err(|error| error.to_string())?;
    let configuration = state.read()?.0.configurations.current().clone();
    let running = match mandate {
        Mandate::Named => program::running(dir)?,
        Mandate::Replacement | Mandate::Builtin => Running { program: Digest::default(), right: Right::All },
    };
    let (secrets, verifier) =
        (Identity::create_or_open(dir)?.secrets(), Verifier::new(SIGNATURES_REMEMBERED));
    let replica = Replica::streaming(genesis.clone(), secrets, Arc::new(verifier), &state)?.running(running);
    drop(state);
    let offline = Offline { last, void_from: last.next(), accepts_changes: false };
    let mut feed =
        Feed { administrator, mandate, configuration: configuration.number, has_ended: false, state: stored };
    let run = Run::start(replica, offline, (&genesis, &configuration), applications)?;
    let (next, state) = match run.fed_by(&mut feed).finish(None)? {
        Ending::State(_, state) => (None, state),
        Ending::OtherProgram(builds) => (Some(builds), feed.state),
        Ending::Endless(_) => unreachable!("no slot may be left out"),
    };
    feed.administrator.send(&Call::Stopped(next))?;
    Ok(feed.administrator.send_state(&state)?)
}
