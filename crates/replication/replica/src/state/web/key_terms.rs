//! The owner, the time and the room of the idempotency key in an envelope.
//!
//! Anyone can be an anonymous visitor, and often a user. So these leave a quarter of the room to clients and
//! API keys, and their lasting keys leave another quarter to the brief ones.

use smr_genesis::parameters::config::Config;
use smr_wire::idempotency::IdempotencyKey;
use smr_wire::web::{BRIEF_MS_MAX, Denial, Identity, LIFE_MS_MAX, Once, Reason};
use smr_wire::{ClientId, Timestamp, encode};

use crate::state::idempotency::Share;

const USER_BYTES_MAX: u64 = 1 << 20;

pub(crate) struct KeyTerms {
    pub(crate) owner: ClientId,
    pub(crate) key: IdempotencyKey,
    pub(crate) kept_ms: u64,
    pub(crate) share: Option<Share>,
}

impl KeyTerms {
    pub(crate) fn of_client(owner: ClientId, once: &Once, now: Timestamp, config: &Config) -> KeyTerms {
        let kept_ms = once.kept_until.map_or(config.idempotency_ms, |until| until.since(now).max(1));
        KeyTerms { owner, key: once.key, kept_ms, share: None }
    }

    /// The key outlasts this envelope and each repeat that [`Once::kept_until`] calls safe. Otherwise a
    /// gateway could run the command again.
    pub(crate) fn of_visitor(
        visitor: &Identity,
        (once, not_after): (&Once, Timestamp),
        now: Timestamp,
        config: &Config,
    ) -> Result<KeyTerms, Denial> {
        let asked_ms = once.kept_until.map(|until| until.max(not_after).since(now));
        let kept_ms = asked_ms.unwrap_or(config.idempotency_ms + LIFE_MS_MAX);
        let (owner, quarter) = (visitor.id().party(), config.idempotency_bytes_max / 4);
        let terms = |key, kept_ms, own_bytes_max| {
            let total_bytes_max = quarter * if kept_ms <= BRIEF_MS_MAX { 3 } else { 2 };
            Ok(KeyTerms { owner, key, kept_ms, share: Some(Share { own_bytes_max, total_bytes_max }) })
        };
        match visitor {
            Identity::Anonymous(_) if asked_ms > Some(BRIEF_MS_MAX) => {
                Err(Reason::Invalid.because("without a login, an idempotency key lasts at most 15 minutes"))
            }
            Identity::Anonymous(browser) => terms(
                IdempotencyKey::of(&encode(&(browser, once.key))),
                kept_ms.min(BRIEF_MS_MAX),
                quarter / 2,
            ),
            Identity::ApiKey(_) => Ok(KeyTerms { owner, key: once.key, kept_ms, share: None }),
            _ => terms(once.key, kept_ms, USER_BYTES_MAX),
        }
    }
}
