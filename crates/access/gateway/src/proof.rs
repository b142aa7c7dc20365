//! The proof of a reply as JSON, in the form that `examples/verify_reply.py` defines.

use serde::{Serialize, Serializer};
use smr_client::Proven;
use smr_crypto::merkle;
use smr_crypto::threshold::{ServiceKey, ServiceSignature};
use smr_wire::web::{Bound, Envelope};
use smr_wire::{ClientId, Outcome, ReplyProof, RequestNumber, ServiceId, SessionId, Slot, encode};

/// The input of a verifier: the facts that the client knows by itself, and the reply with its Merkle path.
#[derive(Serialize)]
pub struct Proof {
    service: ServiceId,
    service_key: ServiceKey,
    #[serde(flatten)]
    question: Question,
    #[serde(serialize_with = "hexadecimal")]
    outcome: Vec<u8>,
    slot: Slot,
    #[serde(flatten)]
    path: merkle::Path,
    signature: ServiceSignature,
}

/// The name of the question in the leaf.
#[derive(Serialize)]
#[serde(untagged)]
enum Question {
    Numbered { client: ClientId, session: SessionId, number: RequestNumber },
    Whole { envelope: String },
}

impl Proof {
    /// The proof of a reply that `client` got.
    ///
    /// # Panics
    /// If the descriptor of the service accepts [`ReplyProof::Channel`].
    #[must_use]
    pub fn new(service: ServiceId, service_key: ServiceKey, client: ClientId, reply: Proven) -> Proof {
        let ReplyProof::Certified { slot, path, signature } = reply.proof else {
            panic!("the client accepts signed replies only: {:?}", reply.proof);
        };
        let outcome = encode(&Outcome::Answer(reply.outcome));
        let question = Question::Numbered { client, session: reply.session, number: reply.number };
        Proof { service, service_key, question, outcome, slot, path, signature }
    }

    /// The proof that names its question. `None` if the service has not signed the outcome.
    pub(crate) fn bound(service_key: ServiceKey, envelope: &Envelope, bound: &Bound) -> Option<Proof> {
        let ReplyProof::Certified { slot, path, signature } = bound.proof.clone() else { return None };
        let question = Question::Whole { envelope: hex::encode(encode(envelope)) };
        let (service, outcome) = (envelope.service, encode(&bound.outcome));
        Some(Proof { service, service_key, question, outcome, slot, path, signature })
    }

    /// The document, as the content of a file.
    #[must_use]
    pub fn json(&self) -> String {
        serde_json::to_string_pretty(self).expect("a proof is plain data") + "\n"
    }
}

fn hexadecimal<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&hex::encode(bytes))
}
