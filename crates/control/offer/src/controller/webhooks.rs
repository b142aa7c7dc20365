//! Delivers the webhooks of a service while this server leads. The service keeps the cursor and the lease of
//! each, so the next leader continues where this one has stopped.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::pending;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use smr_client::{Client, Config};
use smr_gateway::webhooks::{Delivery, Interruption, Receiver, Retries};
use smr_offer_state::Risk;
use smr_plan::Webhook;
use smr_transport::outbound::Guard;
use smr_wire::Descriptor;
use tokio::sync::watch;
use tokio::time::sleep;

use super::Controller;
use crate::documents::Consumer;
use crate::server::Failure;
use crate::views;
use crate::web::WEBHOOK_RISK;

/// After a failure that only a change of the service ends, such as a missing stream.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// An older failure counts only while events wait.
const RECENT: Duration = Duration::from_secs(15);

#[derive(Default)]
pub(super) struct Webhooks {
    wanted: watch::Sender<Option<Wanted>>,
    /// The last one of each webhook since its last delivery.
    failures: RefCell<BTreeMap<String, (Instant, String)>>,
    /// Their receivers have answered 410.
    gone: RefCell<Vec<Webhook>>,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Wanted {
    pub(super) label: String,
    pub(super) descriptor: Descriptor,
    pub(super) webhooks: Vec<Webhook>,
    pub(super) rules: Vec<String>,
}

impl Webhooks {
    pub(super) fn set(&self, wanted: Option<Wanted>) {
        if *self.wanted.borrow() != wanted {
            let listed = wanted.as_ref().map_or(&[][..], |wanted| &wanted.webhooks);
            self.gone.borrow_mut().retain(|webhook| listed.contains(webhook));
            self.failures.borrow_mut().retain(|name, _| listed.iter().any(|webhook| webhook.name == *name));
            self.wanted.send_replace(wanted);
        }
    }

    pub(super) fn risks(&self, consumers: &[Consumer]) -> Vec<Risk> {
        let is_behind = |name: &str| consumers.iter().any(|it| it.name == name && it.behind > 0);
        let failures = self.failures.borrow();
        let lasting = failures.iter().filter(|(name, (time, _))| time.elapsed() < RECENT || is_behind(name));
        Vec::from_iter(lasting.map(|(name, (_, why))| Risk {
            kind: WEBHOOK_RISK.to_owned(),
            cause: format!("The webhook `{name}` fails: {why}."),
            cure: "Its events wait. Repair the receiver, or change its [[webhook]].".to_owned(),
        }))
    }
}

impl Controller {
    pub(super) async fn run_webhooks(&self) -> Result<!, Failure> {
        let mut changes = self.webhooks.wanted.subscribe();
        loop {
            let wanted = changes.borrow_and_update().clone();
            tokio::select! {
                _ = changes.changed() => {}
                Err(failure) = self.deliver_all(wanted) => return Err(failure),
            }
        }
    }

    async fn deliver_all(&self, wanted: Option<Wanted>) -> Result<(), Failure> {
        let Some(wanted) = &wanted else { return pending().await };
        let key = self.server.key.webhook_client(self.service.id);
        let client =
            &Client::connect(wanted.descriptor.clone(), key, Config::default()).map_err(Failure::of)?;
        let open = wanted.webhooks.iter().filter(|webhook| !self.webhooks.gone.borrow().contains(webhook));
        join_all(open.map(async |webhook| {
            let Err(failure) = self.deliver(client, wanted, webhook).await;
            self.note_failure(webhook, &failure.to_string());
        }))
        .await;
        Ok(())
    }

    async fn deliver(&self, client: &Client, wanted: &Wanted, webhook: &Webhook) -> Result<!, Failure> {
        let secret = self.server.key.webhook_secret(&wanted.label, webhook);
        let guard = Guard::public_and(&wanted.rules).map_err(Failure::of)?;
        let receiver = Receiver::new(webhook.url.parse().map_err(Failure::of)?, &[secret], guard);
        let mut delivery = Delivery::new(&webhook.stream, receiver, Retries::default());
        let mut worker = client.worker(&webhook.stream, &webhook.name).map_err(Failure::of)?;
        loop {
            match delivery.next(&mut worker, &|why| self.note_failure(webhook, why)).await {
                Ok(_) => drop(self.webhooks.failures.borrow_mut().remove(&webhook.name)),
                Err(gone @ Interruption::Gone) => {
                    self.webhooks.gone.borrow_mut().push(webhook.clone());
                    return Err(Failure::of(gone));
                }
                Err(interruption) => {
                    self.note_failure(webhook, &interruption.to_string());
                    sleep(RETRY_AFTER).await;
                }
            }
        }
    }

    fn note_failure(&self, webhook: &Webhook, why: &str) {
        let failure = (Instant::now(), views::line(why));
        if self.webhooks.failures.borrow_mut().insert(webhook.name.clone(), failure).is_none() {
            self.news.notify_one();
        }
    }
}
