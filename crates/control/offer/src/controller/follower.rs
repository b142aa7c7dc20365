//! Keeps the progress of an open operation in the ledger, and finds its cancellation there.

use std::cell::RefCell;
use std::future::pending;

use futures_util::future::LocalBoxFuture;
use smr_admin::Follower;
use smr_offer_state::commands::{Advance, Duty};
use smr_offer_state::{Open, Work};
use smr_orchestrator::Progress;
use tracing::warn;

use super::Controller;

pub(super) struct InLedger<'a> {
    controller: &'a Controller,
    open: &'a Open,
    /// The last line.
    said: RefCell<String>,
    pub(super) warnings: RefCell<Vec<String>>,
}

impl<'a> InLedger<'a> {
    pub(super) fn new(controller: &'a Controller, open: &'a Open) -> InLedger<'a> {
        InLedger { controller, open, said: RefCell::default(), warnings: RefCell::default() }
    }

    /// Only the attempt that stops the replicas for a release knows that it has to start them again.
    fn may_resume_a_release(&self) -> bool {
        let at_start = &self.controller.service;
        at_start.is_created
            && at_start.open.as_ref().is_some_and(|open| open.operation == self.open.operation)
            && !matches!(self.open.work, Work::Replace(_) | Work::Request { .. })
    }
}

impl Follower for InLedger<'_> {
    fn say(&self, line: &str) {
        let Controller { server, service, writer, .. } = self.controller;
        if self.said.replace(line.to_owned()) != line {
            writer.send(Advance {
                service: service.id,
                lines: vec![server.for_customer(service, line)],
                memo: None,
            });
        }
    }

    fn progress(&self, progress: Progress) {
        if let Err(error) = self.controller.store() {
            warn!(%error, service = self.controller.service.id, "cannot store the files");
        }
        match progress {
            // No replica has started yet. The next leader needs the key in order to erase those that do.
            Progress::Prepared { .. } => self.controller.writer.flush(),
            Progress::Found { .. } => {}
            Progress::NoStartAtBoot { .. } => warn!("{}", progress.words()),
            Progress::Warning { text } => self.warnings.borrow_mut().push(text),
            _ => self.say(&progress.words()),
        }
    }

    fn count(&self, done: u64, of: Option<u64>, what: &'static str) {
        match of {
            Some(of) if done.is_multiple_of(of / 10 + 1) => self.say(&format!("{what}: {done} of {of}")),
            Some(_) => {}
            None => self.say(what),
        }
    }

    fn cancelled(&self) -> LocalBoxFuture<'_, ()> {
        let is_cancelled = |duty: &Duty| duty.operation == Some(self.open.operation) && duty.is_cancelled;
        Box::pin(async move {
            // At the end of a term, the operation stays as it is for the next leader.
            if self.controller.duties.clone().wait_for(is_cancelled).await.is_err() {
                pending::<()>().await;
            }
            if self.may_resume_a_release() {
                self.say("it is not cancelled: an earlier leader may have begun a release, which has to be completed");
                pending::<()>().await;
            }
            self.say("cancelling; if the program is being changed, that is completed first");
        })
    }

    fn note(&self, memo: String) -> LocalBoxFuture<'_, ()> {
        let Controller { service, writer, .. } = self.controller;
        Box::pin(writer.write(Advance { service: service.id, lines: Vec::new(), memo: Some(memo) }))
    }

    fn memo(&self) -> Option<&str> {
        self.open.memo.as_deref()
    }
}
