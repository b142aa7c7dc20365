//! The host name of a service, and whether the offer takes its `[web]` and its webhooks.

use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use smr_offer_state::commands::TakeSuffix;
use smr_offer_state::{Reason, Refusal, Service};
use smr_plan::Blueprint;
use tokio::time::sleep;

use crate::key::random;
use crate::server::Server;
use crate::sweep::is_ledger_current;
use crate::web::{Site, own_network};

/// A server learns that a new ledger is current from the leader's first probes, seconds after its start.
const FIRST_PROBES: Duration = Duration::from_secs(15);
const ASK_EVERY: Duration = Duration::from_millis(500);

/// It depends only on the customer and the name, so it outlasts the key of the service, and the service.
pub(crate) async fn label(server: &Server, service: &Service) -> Result<String, Refusal> {
    check_ledger(server).await?;
    let salt = u32::from_le_bytes(*random().0.first_chunk().expect("a digest is longer"));
    let suffix = server.ledger.call(TakeSuffix { customer: service.customer.clone(), salt }).await?;
    Ok(format!("{}-{suffix}", service.name))
}

pub(crate) fn of(server: &Server, service: &Service) -> Result<Option<Site>, Refusal> {
    service.site.as_ref().map(|site| server.key.open(&site.sealed)).transpose()
}

pub(crate) fn url(server: &Server, site: Option<&Site>) -> Option<String> {
    Some(server.domain.as_ref()?.url_of(&site?.label))
}

pub(crate) async fn admit(server: &Server, blueprint: &Blueprint) -> Result<(), Refusal> {
    if blueprint.web.is_none() && blueprint.webhooks.is_empty() {
        return Ok(());
    }
    check_ledger(server).await?;
    let (rules, urls) = (server.outbound_rules(&[]).await?, own_network::urls_in(blueprint));
    try_join_all(urls.iter().map(|url| own_network::admit(&rules, url))).await.map(drop)
}

pub(crate) async fn check_ledger(server: &Server) -> Result<(), Refusal> {
    let outdated = "URLs and webhooks need an upgraded ledger: the provider types `smrcloud fleet upgrade`";
    let began = Instant::now();
    while !is_ledger_current(server).await? {
        if began.elapsed() > FIRST_PROBES {
            return Err(Reason::Conflict.because(outdated));
        }
        sleep(ASK_EVERY).await;
    }
    Ok(())
}
