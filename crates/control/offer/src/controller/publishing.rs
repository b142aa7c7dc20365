//! Keeps the site of a service, its webhooks and its outbound rules in line with its record.

use smr_crypto::Digest;
use smr_offer_state::Caller;
use smr_offer_state::commands::{ListTokens, Publish};
use smr_plan::Blueprint;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_wire::Descriptor;

use super::Controller;
use super::webhooks::Wanted;
use crate::owners;
use crate::server::Failure;
use crate::web::{SignIn, Site};

impl Controller {
    /// Adds to a plan what no description can state, or override.
    pub(super) async fn impose(&self, blueprint: &mut Blueprint) -> Result<(), Failure> {
        let client = self.server.key.webhook_client(self.service.id).public();
        blueprint.webhook_client = (!blueprint.webhooks.is_empty()).then_some(client);
        blueprint.private_hosts = match blueprint.web.is_some() || blueprint.webhook_client.is_some() {
            true => Some(self.rules().await?),
            false => None,
        };
        Ok(())
    }

    /// The provider's machines, its list and the tokens change without an operation. The supervisor orders
    /// the rest.
    pub(super) async fn impose_on_record(&self) -> Result<(), Failure> {
        let Some(before) = self.record()?.filter(|record| record.change.is_none()) else { return Ok(()) };
        let mut record = before.clone();
        self.impose(&mut record.blueprint).await?;
        if record.blueprint.web.is_some() {
            // A server that lacks the flag must not bring back a stolen key.
            record.relay_generation = record.relay_generation.max(self.server.relay_generation);
        }
        if !record.users.of_tokens.is_empty() {
            let (server, customer) = (&self.server, &self.service.customer);
            let list = ListTokens { caller: Caller::Server(customer.clone()), customer: customer.clone() };
            let tokens = server.ledger.call(list).await?.into_iter().map(|token| token.id).collect();
            owners::follow_tokens(
                &mut record,
                server.key.owner_client(customer).public(),
                &tokens,
                smr_node::clock(),
            );
        }
        // While a repair has the lock, this waits for the next round.
        if record != before
            && let Ok(_lock) = self.dir.lock()
            && self.record()? == Some(before)
        {
            self.dir.keep(&record).map_err(Failure::of)?;
        }
        Ok(())
    }

    pub(super) async fn publish(&self, record: &Record) -> Result<(), Failure> {
        // During a rescue, the previous site stays.
        let Some(descriptor) = record.descriptor.clone() else { return Ok(()) };
        let descriptor = Descriptor { name: self.service.name.to_string(), ..descriptor };
        let site = self.site(&record.blueprint, &descriptor).await?;
        if self.site.replace(site.clone()) != site {
            self.writer.send(Publish(self.service.id, site.map(|site| self.server.key.seal(&site))));
        }
        Ok(())
    }

    /// Only between operations. During one, a stopped or unfinished service may run for a while.
    pub(super) async fn update_webhooks(&self) -> Result<(), Failure> {
        self.webhooks.set(match self.record()? {
            Some(Record { stopped: false, descriptor: Some(descriptor), blueprint, .. })
                if !blueprint.webhooks.is_empty() =>
            {
                let (label, rules) = (self.label().await?, self.rules().await?);
                Some(Wanted { label, descriptor, webhooks: blueprint.webhooks, rules })
            }
            _ => None,
        });
        Ok(())
    }

    async fn rules(&self) -> Result<Vec<String>, Failure> {
        let previous = self.record()?.and_then(|record| record.blueprint.private_hosts);
        Ok(self.server.outbound_rules(&previous.unwrap_or_default()).await?)
    }

    async fn site(&self, blueprint: &Blueprint, descriptor: &Descriptor) -> Result<Option<Site>, Failure> {
        let Some(web) = &blueprint.web else { return Ok(None) };
        Ok(Some(Site {
            label: self.label().await?,
            descriptor: descriptor.clone(),
            command_bytes_max: blueprint.command_bytes_max(),
            origins: web.origins.clone(),
            sign_in: web.provider.as_ref().and_then(|it| {
                Some(SignIn { issuer: it.issuer.clone(), client_id: it.client_ids.first()?.clone() })
            }),
            relay_key: Digest(*self.dir.relay_seed().map_err(Failure::of)?),
        }))
    }

    async fn label(&self) -> Result<String, Failure> {
        Ok(self.label.get_or_try_init(|| crate::sites::label(&self.server, &self.service)).await?.clone())
    }
}
