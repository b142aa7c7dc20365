//! How simulated clients receive and verify the proofs of replies.

use std::sync::{Arc, OnceLock};

use smr_client::{Event, ProofCheck};
use smr_crypto::threshold::{ServiceKey, ServiceSignature};
use smr_crypto::{Claim, Digest, Verifier};

use super::{Clients, contact_id};
use crate::reply::AnyReply;
use crate::setting::Kind;
use crate::threshold::Scheme;
use crate::trace::{Said, Trace};

/// The service key, once a correct replica knows it.
pub(crate) type KnownKey = Arc<OnceLock<ServiceKey>>;

/// Verifies signatures of the simulated scheme.
pub(super) struct Proofs {
    pub(super) scheme: Scheme,
    pub(super) key: KnownKey,
    pub(super) verifier: Arc<Verifier>,
}

impl ProofCheck for Proofs {
    fn verify(&self, statement: &Digest, signature: &ServiceSignature) -> bool {
        self.key.get().is_some_and(|key| self.scheme.verify(key, statement, signature))
    }

    fn verify_claims(&self, claims: &[Claim]) -> bool {
        self.verifier.verify_all(claims)
    }
}

impl Clients {
    /// Number of frames that clients have refused as lies.
    pub fn lies(&self) -> u64 {
        self.clients.iter().map(|client| client.lies).sum()
    }

    pub(crate) fn kind(&self, client: usize) -> Kind {
        self.clients[client].kind
    }

    /// Informs a client that a contact speaks `smr-client/5`. Its welcome follows.
    pub(crate) fn cosigns(&mut self, client: usize, contact: usize, now_us: u64) {
        let own = &mut self.clients[client];
        own.certificates.remove(&contact);
        own.step(Event::Cosigns(contact_id(contact)), now_us, &mut self.history);
    }

    /// Delivers a reply, after each certificate that differs from the last one on its connection.
    pub(crate) fn reply(
        &mut self,
        client: usize,
        contact: usize,
        reply: &AnyReply,
        now_us: u64,
        trace: &mut Trace,
    ) {
        let (own, mut frames) = (&mut self.clients[client], Vec::new());
        if let AnyReply::Cosigned { certificates, .. } = reply {
            let sent = own.certificates.entry(contact).or_default();
            frames.extend(certificates.iter().filter_map(|certificate| sent.update(certificate)));
            frames.iter().for_each(|frame| trace.hear(|| Said::FromContact(frame.clone())));
        }
        for frame in frames.into_iter().chain([reply.frame()]) {
            own.step(Event::Frame { contact: contact_id(contact), frame }, now_us, &mut self.history);
        }
    }
}
