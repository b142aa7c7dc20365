//! Keeps a backup, or a copy of the directory, from undoing a rotation of the administrator's key.
//!
//! An earlier key may be stolen, and the keys of the owner and of the public gateways follow from it. So the
//! first state names a new one, and no replica ever obeys the old key.

use smr_crypto::IdentityKey;
use smr_node::clock;
use smr_node::identity::{IdentityError, fresh_seed};
use smr_records::record::{Record, Rotation};
use smr_replica::system::SystemState;
use smr_replica::{Genesis, NewAdministrator, Order};
use zeroize::Zeroizing;

/// The warning for [`AdministratorKey::Replaced`].
pub const REPLACED: &str = "the administrator's key was rotated after this state was stored, so the service has \
    a new one. Replace the copies of admin.key and owner.key, and the grants of zones";

/// What has become of the stored key of the administrator.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AdministratorKey {
    Kept,
    Replaced,
}

impl AdministratorKey {
    /// The fate of the key with this seed, after the `last` rotation that is known.
    pub(super) fn of(seed: &[u8; 32], last: Option<Rotation>) -> AdministratorKey {
        let is_current = last.is_none_or(|last| last.key == IdentityKey::from_seed(seed).public());
        if is_current { AdministratorKey::Kept } else { AdministratorKey::Replaced }
    }
}

/// Names a new key in the next configuration and in the record, and returns its seed.
pub(super) fn replace(
    old: &[u8; 32],
    system: &mut SystemState,
    genesis: &Genesis,
    record: &mut Record,
) -> Result<Zeroizing<[u8; 32]>, NotReplaced> {
    let seed = fresh_seed()?;
    let [old, new] = [old, &seed].map(IdentityKey::from_seed);
    let order = NewAdministrator::sign(&old, &new, genesis.service(), system.configurations.number());
    Order::from(order).apply(system, genesis).ok_or(NotReplaced::Disobeyed)?;
    record.rotation = Some(Rotation::after(record.rotation, new.public(), clock()));
    record.note_relay(Some(&new));
    Ok(seed)
}

#[derive(Debug, thiserror::Error)]
pub enum NotReplaced {
    #[error("the state does not obey the stored key of the administrator; continue with `--new-key`")]
    Disobeyed,
    #[error(transparent)]
    Identity(#[from] IdentityError),
}
