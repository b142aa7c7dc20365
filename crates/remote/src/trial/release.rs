//! Continues a trial with another version of its program, by the steps of a service's release.

use smr_app::host::JsonNumbers;
use smr_app::host::release::{self, StateCopy};
use smr_app::state::Chunk;
use smr_crypto::Digest;

use super::replica::Replica;
use super::{Trial, TrialError, Tried, replicas_of};
use crate::host::Remote;
use crate::note::Note;
use crate::process::{GRACE, Launch, StartError};

/// A program that has passed the trial of its release.
struct Next {
    remotes: [Remote; 2],
    replicas: [Replica; 2],
    /// The state with which it begins.
    chunks: Vec<Chunk>,
}

impl Trial {
    /// Takes a checkpoint, and continues with the program of `launch` in new processes. The inner error says
    /// why the release is refused; the current program stays then.
    ///
    /// # Errors
    /// [`TrialError`].
    pub fn release(
        &mut self,
        launch: Launch,
        on_note: fn(Note<'_>),
    ) -> Result<Result<Tried, String>, TrialError> {
        let differences = self.compare_states()?.into_iter().collect();
        let Next { remotes, replicas, chunks } = match self.rehearse(launch, on_note) {
            Ok(next) => next,
            Err(why) => {
                // The second replica may have reversed migrations, or tried to.
                if self.replicas[1].host.link.given_up().is_some() {
                    self.begin_again()?;
                } else {
                    self.replay()?;
                }
                return Ok(Err(why));
            }
        };
        self.close(GRACE);
        self.spares.close();
        (self.remotes, self.replicas, self.checkpoint.1) = (remotes, replicas, chunks);
        self.replayed = self.checkpoint.clone();
        self.replay()?;
        self.begins_release = true;
        Ok(Ok(Tried { differences, ..Tried::default() }.then(self.execute_timed()?)))
    }

    fn rehearse(&self, launch: Launch, on_note: fn(Note<'_>)) -> Result<Next, String> {
        // Its output was shown as it came.
        let not_started = |error| StartError { output: Vec::new(), ..error }.to_string();
        let first = Remote::with_notes(launch.clone(), on_note).map_err(not_started)?;
        if first.name() != self.remotes[0].name() {
            return Err(format!("the application is `{}`, not `{}`", self.remotes[0].name(), first.name()));
        }
        let remotes = [first, Remote::with_notes(launch, |_| ()).map_err(not_started)?];
        let replicas = replicas_of(&remotes).map_err(|error| error.to_string())?;
        let (slot, chunks) = self.checkpoint.clone();
        let copy = StateCopy {
            slot,
            chunks,
            time: self.now,
            seed: Digest::default(),
            json_numbers: JsonNumbers::Exact,
        };
        let chunks = release::trial(&mut &self.replicas[1], &mut &replicas[1], copy);
        let chunks = remotes[1].check_rehearsal().and(chunks)?;
        Ok(Next { remotes, replicas, chunks })
    }
}
