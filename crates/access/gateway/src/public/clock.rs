//! The time of the envelopes that a public gateway seals itself. After `set-time`, it is ahead of all clocks;
//! see [`Standing::time`]. The gateway learns by how much when the service denies an envelope for its time.

use std::sync::atomic::Ordering;
use std::time::Duration;

use smr_wire::Timestamp;
use smr_wire::web::{Content, Envelope, Reason, Sender, Standing};
use tokio::time::Instant;

use crate::envelopes::{Exchange, from_now, question};
use crate::gateway::Gateway;

impl Gateway {
    /// A new envelope of a visitor, for a call that ends at `until`.
    pub(super) fn visitor_question(&self, sender: Sender, content: Content, until: Instant) -> Envelope {
        let envelope = question(self.descriptor().service, sender, content, until);
        let not_after = envelope.not_after.0.saturating_add_signed(self.lead_ms.load(Ordering::Relaxed));
        Envelope { not_after: Timestamp(not_after), ..envelope }
    }

    /// The envelope with the time of the service, if only its time has kept it from running.
    pub(super) async fn retimed(&self, denied: &Exchange, until: Instant) -> Option<Envelope> {
        if denied.denial() != Some(Reason::Clock) || denied.is_repeat {
            return None;
        }
        let status = question(self.descriptor().service, Sender::Client, Content::Status, until);
        let reply = self.relay(status.unsigned(), until).await.ok()?.answer().ok()?;
        let Standing { time, .. } = borsh::from_slice(&reply).ok()?;
        self.lead_ms.store(time.0.checked_signed_diff(from_now(Duration::ZERO).0)?, Ordering::Relaxed);
        let Envelope { sender, content, wants_proof, .. } = denied.envelope.clone();
        let mut envelope = Envelope { wants_proof, ..self.visitor_question(sender, content, until) };
        if let Content::Call { once: Some(once), .. } = &mut envelope.content {
            once.kept_until = once.kept_until.and(Some(envelope.not_after));
        }
        Some(envelope)
    }
}
