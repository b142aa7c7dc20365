//! This replica's [reply key](smr_wire::reply_keys), and the certificate of all of them.
//!
//! ```text
//!   new share -> announcement in the log -> n-f keys listed -> shares on the list -> certificate
//!                                           a late key      -> shares on the list -> certificate
//! ```
//!
//! Until a replica has the certificate of an epoch, it proves replies with the service key.

use smr_wire::Epoch;
use smr_wire::reply_keys::ReplyKeys;

use super::Replies;
use crate::parts::context::Context;
use crate::parts::keys::Keys;
use crate::parts::view::View;
use crate::replies::Statement;
use crate::state::reply_keys::Announcement;
use crate::state::system::SystemCommand;

impl Replies {
    pub(crate) fn certify_reply_keys(&mut self, view: &View, cx: &mut Context) {
        if let Some(statement) = reply_keys_statement(cx) {
            self.shares.prune_certificates(Statement::ReplyKeys(Epoch(0), 0)..statement);
            self.sign(statement, view, cx);
        }
    }

    /// Exchanges shares on the certificate, unless this replica has it.
    pub(crate) fn ask_for_reply_keys(&mut self, view: &View, cx: &mut Context) {
        if let Some(statement) = reply_keys_statement(cx).filter(|_| has_uncertified_keys(view.keys, cx)) {
            self.exchange_shares(statement, view, cx);
        }
    }
}

/// Offers the reply key to the log, unless it is there. A replay may still find it.
pub(crate) fn announce_reply_key(view: &View, cx: &mut Context) {
    let is_listed = cx.system.reply_keys.as_ref().is_some_and(|keys| keys.of(cx.local.me).is_some());
    let waits = view.health.is_silent() || view.takes_no_commands(cx) || view.replaying.is_under_way();
    if !is_listed
        && !waits
        && cx.local.votes
        && cx.uses_reply_keys()
        && let (Some(key), Some(holder)) = (view.keys.reply_key(cx), cx.system.holder(cx.local.me))
    {
        let announcement = Announcement::new(key, holder);
        view.slots.offer_system(&SystemCommand::ReplyKey(announcement), cx);
    }
}

/// The statement about the announced keys, once at most f are missing.
pub(super) fn reply_keys_statement(cx: &Context) -> Option<Statement> {
    let list = cx.system.reply_keys.as_ref()?;
    let (count, missing) = (u16::try_from(list.count()).ok()?, list.keys.len() - list.count());
    (missing < list.write_threshold.into()).then_some(Statement::ReplyKeys(list.epoch, count))
}

/// Whether the log has keys that this replica's certificate lacks.
pub(super) fn has_uncertified_keys(keys: &Keys, cx: &Context) -> bool {
    let certified = keys.reply_key_certificate(cx).map(|certificate| certificate.keys.count());
    certified < cx.system.reply_keys.as_ref().map(ReplyKeys::count)
}
