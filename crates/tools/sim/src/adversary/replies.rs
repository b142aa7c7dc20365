//! Wrong results: outcomes, replies, signature shares and states.

use smr_wire::stream::Push;

use super::*;

pub(super) const BAD_SHARE: SignatureShare = SignatureShare([7; 96]);

impl Adversary {
    /// The outcomes that its application reports.
    pub fn outcomes(&mut self, outcomes: Vec<Option<CommandOutcome>>) -> Vec<Option<CommandOutcome>> {
        let truthful = match self.misdeed {
            Misdeed::LieInReplies => self.rng.chance(300),
            _ => !self.miscomputes,
        };
        if truthful {
            return outcomes;
        }
        // A waiting command has no outcome yet.
        let lie = |outcome: Option<_>| outcome.map(|_| CommandOutcome::Answer(b"a lie".to_vec()));
        outcomes.into_iter().map(lie).collect()
    }

    fn reply(&mut self, mut reply: AnyReply, now: Timestamp) -> AnyReply {
        match self.misdeed {
            Misdeed::LieInReplies => {}
            Misdeed::Mutate | Misdeed::MutateForSome => return self.mutation.reply(reply, now),
            _ => return reply,
        }
        let session = reply.about().session;
        let earlier = self.last_replies.insert(session, reply.clone());
        if self.rng.chance(500) {
            lie(&mut reply);
        } else if let Some(mut earlier) = earlier.filter(|_| self.rng.chance(500)) {
            // The proof of another command in the session.
            earlier.set_about(reply.about());
            return earlier;
        }
        reply
    }

    /// The replies and pushes that it sends in place of this one.
    pub fn replies(&mut self, reply: AnyReply, now: Timestamp) -> Vec<AnyReply> {
        match (self.misdeed, reply.about().session == Push::SESSION) {
            (Misdeed::WithholdPushes, true) => Vec::new(),
            (Misdeed::MeddleWithPushes, true) => self.meddle(reply),
            (Misdeed::MeddleWithPushes, false) => [&self.pushes[..], &[reply], &self.pushes].concat(),
            _ => vec![self.reply(reply, now)],
        }
    }

    fn meddle(&mut self, reply: AnyReply) -> Vec<AnyReply> {
        if !self.pushes.contains(&reply) {
            self.pushes.push(reply.clone());
        }
        let mut forged = reply.clone();
        if let Outcome::Answer(push) = forged.outcome_mut()
            && let Some(quote) = push.iter().rposition(|byte| *byte == b'"').filter(|at| *at > 0)
        {
            push[quote - 1] ^= 1;
        }
        self.rng.pick(&[vec![], vec![forged], vec![reply; 2]]).clone()
    }

    /// Makes all later outcomes wrong.
    pub fn miscompute(&mut self) {
        self.miscomputes = true;
    }

    pub(super) fn lie_in_share(&mut self, mut message: Message) -> Message {
        if let Message::Peer(
            PeerMessage::ShareOn { share, .. } | PeerMessage::Cosigned { share: Some(share), .. },
        ) = &mut message
        {
            // A share on another statement. Only the combined signature shows that it is wrong.
            let earlier = self.signed.replace(*share).filter(|_| self.rng.chance(300));
            *share = earlier.unwrap_or(*share);
        }
        message
    }
}

/// Replaces the outcome, so that it does not match the proof.
pub fn lie(reply: &mut AnyReply) {
    *reply.outcome_mut() = Outcome::Answer(b"another lie".to_vec());
}

pub(super) fn bad_chunks(slot: Slot, chunks: Vec<(u32, Chunk)>) -> PeerMessage {
    let spoiled = |chunk: Chunk| Chunk::new(chunk.bytes().iter().map(|byte| byte ^ 1).collect());
    let chunks = chunks.into_iter().map(|(place, chunk)| (place, spoiled(chunk))).collect();
    PeerMessage::Chunks { slot, chunks }
}

pub(super) fn bad_leaves(slot: Slot, mut leaves: Vec<Digest>, path: merkle::Path) -> PeerMessage {
    leaves.reverse();
    leaves.push(Digest::default());
    PeerMessage::Leaves { slot, leaves, path }
}
