//! Writes the state of a running service into one file.

use std::cell::Cell;
use std::io::Write;
use std::path::Path;

use smr_offer_state::Answer;
use smr_recovery::backup::{BackedUp, Protection, Step, backup};
use smr_text::replicas::listed;

use crate::error::Error;
use crate::operation::Operation;
use crate::service::Service;

pub struct Backup<'a> {
    /// For messages.
    path: &'a Path,
    /// A second attempt needs a new file.
    file: Cell<Option<&'a mut dyn Write>>,
    protection: Protection<'a>,
}

impl<'a> Backup<'a> {
    pub fn new(path: &'a Path, file: &'a mut dyn Write, protection: Protection<'a>) -> Backup<'a> {
        Backup { path, file: Cell::new(Some(file)), protection }
    }
}

impl Operation for Backup<'_> {
    type Report = BackedUp;

    async fn perform(&self, service: &Service<'_>) -> Result<BackedUp, Error> {
        let (&Service { dir, provider, follower, .. }, record) = (service, service.record()?);
        let on_step = |step| match step {
            Step::Checkpoint => follower.count(0, None, "the service takes a checkpoint"),
            Step::Written { sections, of } => {
                follower.count(sections.into(), Some(of.into()), "parts of the state");
            }
        };
        let file = self.file.take().expect("it is performed once");
        Box::pin(backup(dir, &record, provider, (self.path, file), self.protection, on_step))
            .await
            .map_err(Error::failed)
    }

    fn answer(&self, service: &Service<'_>, made: &BackedUp) -> Answer {
        let BackedUp { name, slot, bytes, .. } = made;
        let keys = match (made.with_keys, made.encrypted) {
            (true, _) => "It is encrypted, and has the keys of the service: keep the passphrase elsewhere.",
            (false, true) => "It is encrypted. It has no keys, so a restored service gets a new service key.",
            (false, false) => "It has no keys, so a restored service gets a new service key.",
        };
        let without = match &made.without_keys[..] {
            [] => String::new(),
            replicas => {
                format!("\nThe keys of replica {} are missing, because it did not answer.", listed(replicas))
            }
        };
        let text =
            format!("The backup has the state of {name} up to slot {slot}, {bytes} bytes.\n{keys}{without}");
        let lacks = |why| format!("the backup lacks the program, so `restore` needs `--program`: {why}");
        Answer { warnings: made.without_program.iter().map(lacks).collect(), ..service.answer(made, &text) }
    }
}
