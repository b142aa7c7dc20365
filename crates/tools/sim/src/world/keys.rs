//! The decryption keys on the disks of the machines, and the checks of their erasure.

use std::sync::Arc;

use smr_crypto::dkg::{DealingSeed, DecryptionKey};
use smr_replica::{KeyChange, OldShares, Secrets};

use super::World;
use crate::host::Machine;
use crate::observe::Violation;

impl World {
    /// The keys of all machines, also of those that are no members any more.
    pub fn stored_keys(&self) -> impl Iterator<Item = &Secrets> {
        self.machines.iter().map(|machine| &machine.secrets)
    }

    /// Changes the keys of a machine, and returns its new ones.
    pub(super) fn change_keys(&mut self, machine: usize, change: KeyChange) -> Secrets {
        let seed = self.rng.bytes32();
        let secrets = &mut self.machines[machine].secrets;
        match change {
            KeyChange::MakeNext => {
                secrets.next_decryption.get_or_insert_with(|| Arc::new(DecryptionKey::from_seed(&seed)));
            }
            KeyChange::EraseBefore(key) => {
                if let Some(next) = secrets.next_decryption.take_if(|next| next.public() == key) {
                    (secrets.decryption, secrets.dealing_seed) = (next, DealingSeed(seed));
                    self.fail(self.keeps_present_key(machine));
                }
            }
        }
        self.machines[machine].secrets.clone()
    }

    /// Checks that a replica erases a key only after a state with the later shares is certified.
    fn keeps_present_key(&self, machine: usize) -> Result<(), Violation> {
        let Machine { replica, secrets, local, .. } = &self.machines[machine];
        let system = replica.system();
        let has_key = system.receiver(local.me) == Some(secrets.decryption.public());
        let is_certified =
            self.machines.iter().any(|host| host.replica.status().stable >= system.resharing.since);
        let wrong = Violation::Wronged { replica: machine, wrong: "erases a key that it may still need" };
        if (has_key && is_certified) || !self.is_correct(machine) { Ok(()) } else { Err(wrong) }
    }

    /// Whether a correct replica is about to erase a key.
    pub fn is_erasing(&self) -> bool {
        self.survivors().into_iter().any(|machine| self.status(machine).old_shares == OldShares::Erasing)
    }
}
