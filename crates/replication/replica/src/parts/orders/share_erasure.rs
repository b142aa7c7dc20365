//! This replica announces its next decryption key, and erases the earlier one; see [`crate::erasure`].

use smr_crypto::dkg::EncryptionKey;
use smr_genesis::membership::reconfiguration::Reconfiguration;
use smr_wire::ReplicaId;

use crate::parts::context::Context;
use crate::state::system::erasure::OldShares;

/// The next decryption key, if the current share is encrypted to it.
pub(crate) fn superseding_key(cx: &Context) -> Option<EncryptionKey> {
    cx.secrets.next_key().filter(|next| cx.system.receiver(cx.local.me) == Some(*next))
}

/// Whether each member that stays with `order` has announced a key.
pub(super) fn have_all_announced(order: &Reconfiguration, cx: &Context) -> bool {
    let members = (0..).map(ReplicaId::at).zip(&order.before.keys);
    let mut staying = members.filter(|(member, identity)| order.names(*member, identity));
    staying.all(|(member, _)| cx.system.erasure.announced.contains_key(&member))
}

pub(crate) fn old_shares(cx: &Context) -> OldShares {
    let is_present = cx.system.receiver(cx.local.me) == Some(cx.secrets.decryption.public());
    let is_reused = cx.system.erasure.reused.contains(&cx.local.me);
    if superseding_key(cx).is_some() {
        OldShares::Erasing
    } else if is_present && !is_reused {
        OldShares::Erased
    } else {
        OldShares::Kept
    }
}
