//! The route of the public gateways, and that for the secrets of webhooks.

use smr_crypto::Digest;
use smr_offer_state::Reason;
use smr_offer_state::commands::{Acting, ListSites, Note, NoteGateway};

use super::call::Call;
use super::reply::Json;
use crate::documents::Error;
use crate::sites;
use crate::web::{GatewayReport, Sites, Webhook};

/// The version is read first. So a site that changes between two pages comes again with the next request.
pub(super) async fn fetch_sites(
    call: Call,
    Json(report): Json<GatewayReport>,
) -> Result<Json<Option<Sites>>, Error> {
    let no_domain = || Reason::Conflict.because("this offer has no domain; start its servers with --domain");
    let domain = call.server.domain.as_ref().ok_or_else(no_domain)?.name().to_owned();
    sites::check_ledger(&call.server).await?;
    let revisions = call.ask(NoteGateway(report.zone.to_string())).await?;
    let version = Digest::of_value("SMRCLOUD-OFFER-SITES-V1", &(&domain, revisions)).to_string();
    if report.version.as_ref() == Some(&version) {
        return Ok(Json(None));
    }
    let (mut sites, mut after) = (Vec::new(), 0);
    while let page @ [.., (last, _)] = &call.ask(ListSites(after)).await?[..] {
        for (_, sealed) in page {
            sites.push(call.server.key.open(sealed)?);
        }
        after = *last;
    }
    Ok(Json(Some(Sites { version, domain, sites })))
}

pub(super) async fn list_webhooks(call: Call, (): ()) -> Result<Json<Vec<Webhook>>, Error> {
    let service = call.service().await?;
    let webhooks = call.server.files_of(&service)?.map(|files| files.record.blueprint.webhooks);
    let Some(webhooks) = webhooks.filter(|all| !all.is_empty()) else { return Ok(Json(Vec::new())) };
    let action = Note(format!("read the secrets of the webhooks of {}", service.name));
    call.ask(Acting { caller: call.caller(), repeatable: None, action }).await?;
    let label = sites::label(&call.server, &service).await?;
    Ok(Json(Vec::from_iter(webhooks.into_iter().map(|webhook| Webhook {
        secret: call.server.key.webhook_secret(&label, &webhook).text(),
        name: webhook.name,
        stream: webhook.stream,
        url: webhook.url,
    }))))
}
