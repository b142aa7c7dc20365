//! `smrcloud call --question`: the command travels in an envelope, so its proof names it.

use smr_client::{Client, Failure};
use smr_gateway::{Exchange, Proof, client_question};
use smr_wire::{Descriptor, Slot};
use tokio::time::Instant;

use super::declared::{Marked, reaches_no_handler};

/// An outcome of any kind, with its proof.
pub(super) struct Named {
    pub(super) answer: Result<Vec<u8>, Failure>,
    pub(super) proof: Proof,
    pub(super) slot: Slot,
}

/// `None` if the reply does not name the envelope.
pub(super) async fn ask(
    client: &Client,
    descriptor: &Descriptor,
    marked: Option<&Marked>,
    command: Vec<u8>,
    until: Instant,
) -> Result<Option<Named>, Failure> {
    let left = || until.saturating_duration_since(Instant::now());
    let send = async |command| {
        let sealed = client_question(descriptor.service, command).unsigned();
        let bound = client.relay(&sealed, left()).await?;
        let (slot, exchange) = (bound.proof.slot(), Exchange::new(sealed.envelope, bound));
        let proof = exchange.proof(descriptor.service_key);
        Ok::<_, Failure>(proof.map(|proof| Named { answer: exchange.answer(), proof, slot }))
    };
    if let Some(Marked::Words(words)) = marked {
        match send(words.clone()).await? {
            Some(Named { answer: Ok(reply), .. }) if reaches_no_handler(&reply) => {}
            named => return Ok(named),
        }
    }
    send(command).await
}
