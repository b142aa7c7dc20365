//! The API keys and revoked users of a restored service. A backup may have a key that was revoked since, so a
//! surviving record of its service takes precedence.

use smr_plan::Web;

use crate::state::options::DeployOptions;
use crate::state::record::Record;
use crate::state::record_store::RecordStore;
use crate::state::service::Home;
use crate::state::users::{Users, UsersFull};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RestoredUsers {
    pub users: Users,
    /// Whether they may lack revocations, because no record of the service has survived.
    pub may_be_outdated: bool,
    /// The `[web]` of the surviving record, if it differs from that of the backup.
    pub later_web: Option<Option<Web>>,
}

impl RestoredUsers {
    /// For a backup with the record `old`.
    ///
    /// # Errors
    /// The file has longer lists than a service can have.
    pub fn find(home: &Home, old: &Record, options: &DeployOptions) -> Result<RestoredUsers, UsersFull> {
        let names = home.services().unwrap_or_default();
        let records = names.iter().filter_map(|name| home.service(name).record().ok()?);
        let restored = RestoredUsers::among(records, old);
        let restored = if options.is_foreign { restored.within(&old.users) } else { restored };
        restored.users.check().map(|()| restored)
    }

    fn among(records: impl IntoIterator<Item = Record>, old: &Record) -> RestoredUsers {
        let origin = old.users.origin.or(old.service);
        // A rescue under a new key keeps the name. A copy under another name has users of its own.
        let continues = |it: &Record| {
            it.service == old.service
                || (&it.blueprint.name, it.users.origin) == (&old.blueprint.name, origin)
        };
        let later = records.into_iter().filter(continues);
        let last = later.filter(|it| it.users.changed >= old.users.changed).max_by_key(|it| it.users.changed);
        RestoredUsers {
            may_be_outdated: last.is_none() && old.blueprint.web.is_some(),
            later_web: last
                .as_ref()
                .map(|it| it.blueprint.web.clone())
                .filter(|web| *web != old.blueprint.web),
            users: last.map_or_else(|| old.users.clone(), |it| it.users),
        }
    }

    /// A customer's file can name the service of another customer. So that record only takes keys away, and
    /// the new service is never taken for its successor.
    fn within(self, own: &Users) -> RestoredUsers {
        let mut users =
            Users { api_keys: own.api_keys.clone(), revoked: own.revoked.clone(), ..Users::default() };
        users.api_keys.retain(|key, _| self.users.api_keys.contains_key(key));
        RestoredUsers {
            may_be_outdated: self.may_be_outdated || users.revoked != self.users.revoked,
            users,
            later_web: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::Digest;
    use smr_wire::{ServiceId, Timestamp};

    use super::*;
    use crate::state::service::tests::blueprint;
    use crate::state::users::tests::issue;

    /// Its one API key was issued at the time `number`.
    fn record(name: &str, [service, origin]: [u8; 2], number: u8) -> Record {
        let [service, origin] = [service, origin].map(|id| Some(ServiceId(Digest([id; 32]))));
        let users =
            Users { origin, ..Users::default() }.after(issue(number.into()), Timestamp(number.into()));
        let mut record = Record { service, users: users.unwrap(), ..Record::new(blueprint(name, 1)) };
        record.blueprint.web = Some(Web::default());
        record
    }

    #[test]
    fn a_later_removal_of_the_web_is_noticed() {
        let [old, mut later] = [5, 5].map(|number| record("shop", [1, 1], number));
        later.blueprint.web = None;
        assert_eq!(RestoredUsers::among([later], &old).later_web, Some(None));
    }

    #[test]
    fn only_a_later_record_of_the_same_service_replaces_the_users_of_its_backup() {
        let old = record("shop", [1, 1], 5);
        for (what, other, counts) in [
            ("restored with keys", record("moved", [1, 1], 6), true),
            ("rescued", record("shop", [2, 1], 6), true),
            ("earlier", record("shop", [1, 1], 4), false),
            ("a copy", record("trial", [2, 1], 6), false),
            ("a namesake", record("shop", [2, 2], 6), false),
        ] {
            let users = if counts { &other } else { &old }.users.clone();
            let restored = RestoredUsers::among([other], &old);
            assert_eq!(
                restored,
                RestoredUsers { users, may_be_outdated: !counts, later_web: None },
                "{what}"
            );
            assert_eq!(restored.within(&old.users).users.api_keys.is_empty(), counts, "{what}");
        }
    }
}
