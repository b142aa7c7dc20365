//! The routes by which a server calls a service for a browser, and the clients that a service lets in.

use std::time::{Duration, Instant};

use smr_client::{Client, Config, Failure, IdempotencyKey, KEY_REUSED, Proven};
use smr_gateway::Proof;
use smr_offer_state::{Reason, Refusal};
use smr_plan::Clients;
use smr_schema::{Catalog, form};
use smr_wire::answer::{Decoded, decode};
use smr_wire::client::{ProofKind, STATE_FULL};
use smr_wire::{ClientId, Descriptor};

use super::backend::{Backend, Opened};
use super::call::Call;
use super::reply::{Json, internal};
use crate::documents::{ClientList, Declared, Error, TrialAnswer, TrialCall};

const CALL_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn get_clients(call: Call, (): ()) -> Result<Json<ClientList>, Error> {
    let files = call.server.files_of(&call.service().await?)?;
    let owner = call.server.key.owner_client(&call.customer()).public();
    Ok(Json(match files.and_then(|files| files.record.blueprint.clients) {
        Some(Clients::Listed(keys)) => ClientList {
            admits_owners: keys.contains(&owner),
            keys: Some(keys.iter().map(ToString::to_string).collect()),
        },
        _ => ClientList { keys: None, admits_owners: false },
    }))
}

pub(super) async fn get_commands<B: Backend>(call: Call<B>, (): ()) -> Result<Json<Declared>, Error> {
    let session = Session::open(&call, "list the commands of").await?;
    let reply = String::from_utf8(session.call(form::CATALOG.to_vec(), None).await?.outcome).ok();
    Ok(Json(Declared { catalog: reply.filter(|text| serde_json::from_str::<Catalog>(text).is_ok()) }))
}

/// The service itself keeps the idempotency key.
pub(super) async fn call<B: Backend>(
    call: Call<B>,
    Json(trial): Json<TrialCall>,
) -> Result<Json<TrialAnswer>, Error> {
    let session = Session::open(&call, "call").await?;
    let command = match trial.arguments {
        None => trial.command.into_bytes(),
        Some(object) => form::named(&trial.command, &object),
    };
    let once = call.repeatable()?.map(|request| IdempotencyKey::of(request.key.as_bytes()));
    let began = Instant::now();
    let answer = session.call(command, once).await?;
    let took_us = u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
    let Decoded { bytes, is_refusal: refused, code: refusal_code, .. } = decode(answer.outcome.clone());
    let (reply, slot) = (String::from_utf8_lossy(&bytes).into_owned(), answer.slot.0);
    let descriptor = &session.descriptor;
    let proof = (!descriptor.proofs.contains(&ProofKind::Channel))
        .then(|| Proof::new(descriptor.service, descriptor.service_key, session.id, answer).json());
    Ok(Json(TrialAnswer { reply, refused, refusal_code, slot, took_us, proof }))
}

/// A client for one request.
struct Session {
    client: Client,
    id: ClientId,
    descriptor: Descriptor,
}

impl Session {
    async fn open<B: Backend>(call: &Call<B>, purpose: &str) -> Result<Session, Error> {
        let Opened { record, .. } = B::open(call, purpose).await?;
        let key = B::trial_client(call, &record);
        let keyless = || Reason::Conflict.because(format!("{} is stopped, or has no key yet", call.subject));
        let mut descriptor = record.descriptor.filter(|_| !record.stopped).ok_or_else(keyless)?;
        if record.blueprint.settings.is_some_and(|settings| settings.get("certified_replies") == Some(&1)) {
            descriptor.proofs.retain(|kind| *kind != ProofKind::Channel);
        }
        let id = ClientId(key.public());
        let client = Client::connect(descriptor.clone(), key, Config::default()).map_err(internal)?;
        Ok(Session { client, id, descriptor })
    }

    async fn call(&self, command: Vec<u8>, once: Option<IdempotencyKey>) -> Result<Proven, Refusal> {
        let refused = |failure| refusal(&failure, self.id);
        let Some(key) = once else {
            return self.client.call_within(command, CALL_TIMEOUT).await.map_err(refused);
        };
        self.client.call_once_within(key, None, command, CALL_TIMEOUT).await.map_err(refused)
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let client = self.client.clone();
        tokio::spawn(async move { client.close().await });
    }
}

fn refusal(failure: &Failure, ClientId(key): ClientId) -> Refusal {
    match failure {
        Failure::Forbidden { why: KEY_REUSED } => Reason::KeyReused.because(failure.to_string()),
        Failure::Forbidden { why: STATE_FULL | smr_client::UNAVAILABLE } => {
            Reason::Conflict.because(failure.to_string())
        }
        Failure::Forbidden { .. } | Failure::Unwelcome { .. } => Reason::Conflict.because(format!(
            "the service does not allow this to the client of trial calls. Its key is {key}"
        )),
        Failure::Unknown(_) => {
            Reason::Conflict.because("no answer came in time, and the command may have run")
        }
        _ => Reason::Conflict.because(failure.to_string()),
    }
}
