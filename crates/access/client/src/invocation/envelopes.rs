//! Commands that carry an [envelope](smr_wire::web). The proof of their reply names the question. A fault
//! needs its proof too, so the call's answer is the encoded [`Outcome`].

use smr_crypto::Digest;
use smr_wire::frames::Accepts;
use smr_wire::web::{Bound, Sealed};
use smr_wire::{Outcome, Reply, ReplyProof};

use super::{Asked, Caller, Invocation};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Question {
    digest: Digest,
    is_signed: bool,
}

impl Caller {
    /// This caller, with the question and the need of the envelope that `command` may carry.
    pub(super) fn sending(self, command: &[u8]) -> Caller {
        let Some(Sealed { envelope, .. }) = Sealed::of(command) else { return self };
        let question = Question { digest: envelope.digest(), is_signed: envelope.sender.key().is_some() };
        let accepts = if envelope.wants_proof { Accepts::ServiceKey } else { self.accepts };
        Caller { question: Some(question), accepts, ..self }
    }
}

impl Asked {
    /// Whether the window stays at this command. A signed envelope is safe to send again under another
    /// number, and one that waits must not hold up those of other users.
    pub(super) fn holds_window(&self) -> bool {
        !self.is_repeated && !self.caller.and_then(|caller| caller.question).is_some_and(|it| it.is_signed)
    }

    /// The question that the proof of `outcome` has to name.
    pub(super) fn question_for(&self, outcome: &Outcome) -> Option<Digest> {
        self.caller?.question.filter(|_| Bound::covers(outcome)).map(|question| question.digest)
    }
}

impl Invocation {
    /// Whether the service has signed the reply for its question.
    pub(super) fn is_bound(&mut self, reply: &Reply, asked: Asked) -> bool {
        let (Some(question), ReplyProof::Certified { slot, path, signature }) =
            (asked.question_for(&reply.outcome), &reply.proof)
        else {
            return false;
        };
        self.climber.root_from(path, Bound::leaf(&question, &reply.outcome)).is_some_and(|root| {
            self.proofs.verify(&Reply::block_statement(&self.service, *slot, &root, path.count), signature)
        })
    }
}
