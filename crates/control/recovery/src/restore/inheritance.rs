//! Applies the decisions of [`Original`] to a backup.

use smr_exec::host::with_timers_parked;
use smr_node::clock;
use smr_plan::{Blueprint, ServiceName};
use smr_records::recovery::HELD_REASON;
use smr_records::service::Home;
use smr_records::users::{Users, UsersFull};
use smr_replica::initial_state::InitialState;

use super::Backup;
use crate::succession::{BackupKeys, Original, Purpose};

impl Backup {
    /// For a restore under `name`.
    pub fn find_original(&self, home: &Home, name: &ServiceName) -> Original {
        Original::find(home, self.record(), self.contents.made, name)
    }

    pub fn keys(&self) -> BackupKeys {
        BackupKeys::of(self.keys.as_ref())
    }

    /// Without this call, a restore makes a copy with the clients of the backup.
    pub fn intend(&mut self, purpose: Purpose, original: Original) {
        (self.purpose, self.original) = (purpose, original);
    }

    pub fn purpose(&self) -> Purpose {
        self.purpose
    }

    /// The `blueprint` with the newest clients and `[web]`. That of a copy has no webhooks.
    #[must_use]
    pub fn adapted(&self, mut blueprint: Blueprint) -> Blueprint {
        self.original.adapt(self.purpose, &mut blueprint);
        blueprint
    }

    /// The API keys and revoked users of the service with this [adapted](Backup::adapted) blueprint.
    ///
    /// # Errors
    /// The file has longer lists than a service can have.
    pub fn users(&self, blueprint: &Blueprint) -> Result<Users, UsersFull> {
        let users = self.original.users(self.purpose, blueprint, clock());
        users.check().map(|()| users)
    }

    /// Whether [`Backup::users`] may admit an API key or a user that was revoked after the backup.
    pub fn may_lack_revocations(&self) -> bool {
        self.original.may_lack_revocations()
    }

    /// The state for a service under a new key. All timers of a copy wait. A pause ends with the old key, so
    /// the timers of a paused verb wait after a take-over, too. Also returns the number of those that wait.
    pub fn held_state(&self) -> (InitialState, u64) {
        let (state, paused) = (self.initial_state(), Vec::from_iter(self.paused_verbs()));
        let is_held = |verb: &str| self.purpose == Purpose::Copy || paused.iter().any(|it| it == verb);
        let parked = with_timers_parked(state.chunks(), HELD_REASON, &is_held);
        let (chunks, count) = parked.expect("it was decoded when the backup was read");
        (if count == 0 { state } else { InitialState::of_chunks(chunks) }, count)
    }
}
