//! Keeps a take-over from undoing a rotation of the administrator's key.
//!
//! The key in an earlier backup may be stolen, and the keys of the owner and of the public gateways follow
//! from it. So the first state names a new one, and no replica ever obeys the old key.

use smr_crypto::IdentityKey;
use smr_node::clock;
use smr_node::identity::fresh_seed;
use smr_replica::system::SystemState;
use smr_replica::{Genesis, NewAdministrator, Order};
use zeroize::Zeroizing;

use super::Unrestored;
use crate::recovery::backup::keys::Keys;
use crate::state::record::{Record, Rotation};
use crate::state::service::ServiceError;

/// What a restore does with the administrator's key of its backup.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AdministratorKey {
    Kept,
    Replaced,
}

/// The key in the backup, and its fate after the `last` rotation that is known.
pub(super) fn of(keys: &Keys, last: Option<Rotation>) -> Result<(IdentityKey, AdministratorKey), Unrestored> {
    let seed = keys.administrator[..].try_into().map_err(|_| Unrestored::OtherAdministrator)?;
    let key = IdentityKey::from_seed(seed);
    let is_current = last.is_none_or(|last| last.key == key.public());
    Ok((key, if is_current { AdministratorKey::Kept } else { AdministratorKey::Replaced }))
}

/// Names a new key in the next configuration and in the record, and returns its seed.
pub(super) fn replace(
    old: &IdentityKey,
    system: &mut SystemState,
    genesis: &Genesis,
    record: &mut Record,
) -> Result<Zeroizing<Vec<u8>>, Unrestored> {
    let seed = fresh_seed().map_err(ServiceError::from)?;
    let new = IdentityKey::from_seed(&seed);
    let order = NewAdministrator::sign(old, &new, genesis.service(), system.configurations.number());
    Order::from(order).apply(system, genesis).ok_or(Unrestored::OtherAdministrator)?;
    record.rotation = Some(Rotation::after(record.rotation, new.public(), clock()));
    record.note_relay(Some(&new));
    Ok(Zeroizing::new(seed.to_vec()))
}
