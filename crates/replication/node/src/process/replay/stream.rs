//! The program's side of a [conversation](super::conversation).

use std::io::stdin;
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::Arc;

use smr_crypto::{Digest, Verifier};
use smr_replica::programs::{Right, Running};
use smr_replica::{Genesis, Offline, Replica};

use super::conversation::{Call, Conversation, Mandate, Task};
use super::feed::Feed;
use super::run::{Ending, Run};
use super::{Failure, SIGNATURES_REMEMBERED};
use crate::dir::identity::Identity;
use crate::dir::program;
use crate::run::applications::Applications;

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
