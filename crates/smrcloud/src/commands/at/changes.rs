//! `rollback`, `replace`, `rejuvenate` and `down` at an offer.

use std::process::ExitCode;

use smr_offer::documents::{Replace, Rollback};
use ureq::http::Method;

use super::super::{down, rejuvenate, replace, rollback};
use super::{At, path, refuse_flags};
use crate::offer::Payload;
use crate::output::Trouble;

const REPLACED: &str = "has new replicas, and the same service key";

impl At<'_> {
    pub(super) fn roll_back(&self, rollback: &rollback::Rollback) -> Result<ExitCode, Trouble> {
        refuse_flags([("--replace-program", rollback.replace_program)])?;
        let asked = Rollback {
            to: rollback.to,
            accept_unknown_collections: rollback.consent.accept_unknown_collections,
            park_timers: rollback.consent.park_timers,
            dry_run: rollback.dry_run,
        };
        let operation =
            self.operate(&Method::POST, &path(&rollback.service, "/rollback")?, &Payload::of(&asked))?;
        self.done(
            &operation,
            if asked.dry_run {
                "can return to the earlier application"
            } else {
                "runs the earlier application"
            },
        )
    }

    pub(super) fn replace(&self, replace: replace::Replace) -> Result<ExitCode, Trouble> {
        let payload = Payload::of(&Replace { replicas: replace.replicas });
        self.done(&self.operate(&Method::POST, &path(&replace.service, "/replace")?, &payload)?, REPLACED)
    }

    pub(super) fn rejuvenate(&self, rejuvenate: &rejuvenate::Rejuvenate) -> Result<ExitCode, Trouble> {
        refuse_flags([("--every", rejuvenate.every.is_some())])?;
        self.done(
            &self.operate(&Method::POST, &path(&rejuvenate.service, "/rejuvenate")?, &Payload::Nothing)?,
            REPLACED,
        )
    }

    pub(super) fn down(&self, down: &down::Down) -> Result<ExitCode, Trouble> {
        let (method, route, words) = match down.erase {
            true => (&Method::DELETE, "", "is removed"),
            false => (
                &Method::POST,
                "/stop",
                "is stopped, and keeps its state and its room; `up` with its name continues it",
            ),
        };
        let route = path(&down.service, &format!("{route}?abandon={}", down.abandon))?;
        self.done(&self.operate(method, &route, &Payload::Nothing)?, words)
    }
}
