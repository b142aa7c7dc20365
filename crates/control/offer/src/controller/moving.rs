//! Moves a service off dead and drained places.

use std::time::{Duration, Instant};

use smr_admin::operations::apply::Apply;
use smr_admin::operations::down::Down;
use smr_admin::{Operation, Service as Target};
use smr_offer_state::commands::{ListAccounts, ListPlaces, Submit};
use smr_offer_state::{Outcome, Work};
use smr_plan::Blueprint;
use smr_records::options::{DeployOptions, Losses, ProgramSource};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::sleep;

use super::{Controller, RETRY_AFTER};
use crate::machines::moves::{Candidate, next_pause};
use crate::server::Failure;
use crate::tolerance;

/// The attempts of a service to leave its places.
#[derive(Default)]
pub(super) struct Moving {
    pub(super) obstacle: Option<String>,
    /// When the last move has failed, and the pause after it.
    failed: Option<(Instant, Duration)>,
    /// Held from the submission of a move to its end.
    turn: Option<OwnedSemaphorePermit>,
}

impl Moving {
    pub(super) fn end(&mut self, outcome: &Outcome) {
        let pause = next_pause(self.failed.map_or(Duration::ZERO, |(_, pause)| pause));
        let failed = outcome.error.is_some().then(|| (Instant::now(), pause));
        *self = Moving { obstacle: outcome.error.clone(), failed, turn: None };
    }
}

impl Controller {
    /// Opens a move if one is due, or notes the obstacle.
    pub(super) async fn tick_move(&self) {
        if !self.duties.borrow().must_move {
            self.moving.take();
        } else if let Err(error) = self.begin_move().await {
            let mut moving = self.moving.borrow_mut();
            (moving.obstacle, moving.turn) = (Some(error.to_string()), None);
        }
    }

    /// Only running replicas can change their members. The operation stays open until they have stopped
    /// again, so the next leader also stops them.
    pub(super) async fn move_stopped(&self, to: &Blueprint, on: &Target<'_>) -> Result<Outcome, Failure> {
        let options =
            &DeployOptions { program: ProgramSource::Current, is_closed: true, ..on.options.clone() };
        on.follower.say("the service runs for the time of its move, without clients and timers");
        let moved = Apply { blueprint: to, allows_less: true }.perform(&Target { options, ..*on }).await;
        let ended = Instant::now();
        loop {
            // A record that is behind cannot stop the service, and stopped agents cannot bring it up to date.
            self.report().await;
            // Replicas that are out of reach would run on. But an endless wait would block a rescue.
            let losses =
                if ended.elapsed() < self.server.machines.grace { Losses::Refused } else { Losses::Allowed };
            match self.take_down(Down { losses, ..Down::STOP }, on).await {
                Err(error) if self.runs() => on.follower.say(&format!("it has yet to stop: {error}")),
                stopped => return moved.map_err(Failure::from).and(stopped).map(|_| Outcome::default()),
            }
            sleep(RETRY_AFTER).await;
        }
    }

    async fn begin_move(&self) -> Result<(), Failure> {
        let (ledger, machines) = (&self.server.ledger, &self.server.machines);
        let is_due = self.moving.borrow().failed.is_none_or(|(at, pause)| at.elapsed() >= pause);
        let Some(service) = self.load().await?.filter(|it| is_due && it.open.is_none()) else {
            return Ok(());
        };
        self.moving.borrow_mut().turn = None;
        let Some((record, diagnosis)) = self.look().await? else { return Ok(()) };
        let places = ledger.call(ListPlaces { except: Some(service.id) }).await?;
        // The duty is as old as the last heartbeat.
        if !places.iter().any(|it| it.place.is_vacated() && service.reserved().at(&it.name).replicas > 0) {
            return Ok(());
        }
        let accounts = ledger.call(ListAccounts { customer: Some(service.customer.clone()) }).await?;
        let candidate = Candidate {
            state: service.state(),
            blueprint: &record.blueprint,
            up: diagnosis.up,
            needs_rescue: record.refused.is_some() || self.dir.interrupted_rescue().is_some(),
            is_trusted: accounts.iter().any(|account| account.trusted),
        };
        let work = candidate.work(&places).map_err(Failure::of)?;
        if work == Work::MoveStopped && !machines.are_in_ledger() {
            return Err(Failure::of("a stopped service moves once the provider has upgraded the ledger"));
        }
        let turn = machines.moves.clone().try_acquire_owned().ok();
        if turn.is_none() && !service.is_ledger() {
            return Ok(());
        }
        let (server, wanted) = (&self.server, record.wanted_blueprint().clone());
        let smaller = service.is_ledger().then(|| tolerance::drained(&wanted, places.clone())).flatten();
        let plan = Some(match smaller {
            Some(next) => server.sealed_plan(tolerance::spec(&server.key, next.replicas), &next),
            None => server.plan_move(&service, wanted, candidate.targets(places)).await?,
        });
        // The operation may begin before the ledger's reply arrives.
        self.moving.replace_with(|before| Moving { obstacle: None, turn, failed: before.failed });
        let submit = Submit { service: service.name, version: Some(service.version), work, plan };
        ledger.act(service.customer, submit).await?;
        self.server.news.notify_one();
        Ok(())
    }
}
