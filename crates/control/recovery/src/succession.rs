//! Decides what a restored service takes over from its original, and which clients and users it admits.
//!
//! ```text
//!               service key                   API keys, webhooks   timers
//!   copy        a new one                     none                 wait for `resume`
//!   take-over   the old one, if it is there   stay                 run
//! ```
//!
//! A backup may admit a client or an API key that was revoked since. So both kinds get the newest lists among
//! the backup, the records on this machine, and its notes about stopped and erased services. A take-over
//! also replaces an administrator's key that has been rotated since.

use smr_machines::{AdministratorKeys, Tenancy};
use smr_os::files::FileError;
use smr_plan::{Blueprint, Clients, ServiceName};
use smr_records::record::{Record, Rotation};
use smr_records::service::{Home, ServiceDir};
use smr_records::sightings::{Presence, Sighting};
use smr_records::users::{self, Users};
use smr_replica::Right;
use smr_wire::Timestamp;

/// The newest facts about the service of a backup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Original {
    /// As the backup has it.
    backed_up: Sighting,
    /// With the newest clients and the newest users.
    newest: Sighting,
    /// The last one under the service key of the backup.
    rotation: Option<Rotation>,
    is_gone: bool,
    /// Whether no revocation can be missing.
    is_current: bool,
    /// Whether a stranger may have written the backup.
    is_foreign: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    Copy,
    TakeOver,
}

impl Original {
    /// For a backup that was `made` with this record, and is restored under `name`.
    pub fn find(home: &Home, record: &Record, made: Timestamp, name: &ServiceName) -> Original {
        let backed_up = Sighting::of(record, made, Presence::Unknown);
        Original::among(backed_up, Sighting::all(home, name), home.tenancy())
    }

    /// For a caller that has the current record.
    pub fn current(record: &Record, now: Timestamp) -> Original {
        Original { is_current: true, ..Original::backed_up(record, now) }
    }

    /// For a record in a copy of the service's directory. `None` unless this machine has seen later lists.
    pub(crate) fn of_copy(home: &Home, service: &ServiceDir, record: &Record) -> Option<Original> {
        let noted = Sighting::noted(home, record.service?)?;
        let copy = Sighting::in_dir(service, record, Timestamp(0), Presence::Unknown);
        copy.lacks_changes_of(&noted).then(|| Original::among(copy, vec![noted], home.tenancy()))
    }

    /// Gives such a copy, and the `blueprint` with which it continues `now`, the newest lists.
    pub(crate) fn update(&self, copy: &mut Record, blueprint: &mut Blueprint, now: Timestamp) {
        self.adapt(Purpose::TakeOver, &mut copy.blueprint);
        self.adapt(Purpose::TakeOver, blueprint);
        (copy.users, copy.rotation) = (self.users(Purpose::TakeOver, blueprint, now), self.rotation);
    }

    /// Knows only the backup.
    pub(crate) fn backed_up(record: &Record, made: Timestamp) -> Original {
        Original::among(Sighting::of(record, made, Presence::Unknown), Vec::new(), Tenancy::Single)
    }

    fn among(backed_up: Sighting, mut later: Vec<Sighting>, tenancy: Tenancy) -> Original {
        later.retain(|it| continues(it, &backed_up));
        let is_recorded = |it: &Sighting| it.presence == Presence::Recorded;
        let has_record = later.iter().any(is_recorded);
        let own = later.iter().chain([&backed_up]).filter(|it| it.service == backed_up.service);
        let rotation = own.filter_map(|it| it.rotation).max_by_key(|it| it.at);
        // A machine that another one has replaced has old lists, however lately it saw them.
        let is_replaced = |it: &Sighting| it.users.took_over < backed_up.users.took_over;
        later.retain(|it| {
            is_replaced(it) || it.service != backed_up.service || it.revision >= backed_up.revision
        });
        later.iter_mut().filter(|it| is_replaced(it)).for_each(|it| it.presence = Presence::Unknown);
        // A later backup shows that another machine has restored the service.
        let is_erased = |it: &Sighting| {
            (it.service, it.presence) == (backed_up.service, Presence::Erased) && it.at >= backed_up.at
        };
        // Each server of an offer has notes of its own, and misses what the others did.
        let is_gone = tenancy == Tenancy::Single && later.iter().any(is_erased) && !has_record;
        let is_current =
            is_gone || later.iter().any(|it| is_recorded(it) && it.users.changed >= backed_up.users.changed);
        let all = || std::iter::once(&backed_up).chain(&later);
        let newest = all().max_by_key(|it| (it.users.access_changed, it.access_as_of()));
        let mut newest = newest.unwrap_or(&backed_up).clone();
        let users = &all().max_by_key(|it| it.users.changed).unwrap_or(&backed_up).users;
        let (access_changed, access_as_of) = (newest.users.access_changed, Some(newest.access_as_of()));
        newest.users = Users { access_changed, access_as_of, ..users.clone() };
        for (id, revocation) in &mut newest.users.revoked {
            revocation.subject = all().find_map(|it| it.users.revoked.get(id)?.subject.clone());
        }
        Original { backed_up, newest, rotation, is_gone, is_current, is_foreign: false }
    }

    /// A customer's file can name the service of another customer. So that service only takes clients away,
    /// and the restored one never counts as its successor.
    #[must_use]
    pub fn of_stranger(mut self) -> Original {
        let revoked = self.backed_up.users.revoked.clone();
        self.is_current &= revoked == self.newest.users.revoked;
        self.newest.users = Users { revoked, ..Users::default() };
        Original { is_foreign: true, ..self }
    }

    /// The purpose of a restore under `name` that states none. Without keys, a backup cannot take the place
    /// of its service, so it is a copy unless it replaces an erased one.
    ///
    /// # Errors
    /// The backup has keys, and its service may still exist.
    pub fn purpose(&self, keys: BackupKeys, name: &ServiceName) -> Result<Purpose, Undecided> {
        match (keys, self.is_gone) {
            (BackupKeys::Present, true) => Ok(Purpose::TakeOver),
            (BackupKeys::Present, false) => Err(Undecided { name: self.backed_up.name.clone() }),
            (BackupKeys::Absent, true) if *name == self.backed_up.name => Ok(Purpose::TakeOver),
            (BackupKeys::Absent, _) => Ok(Purpose::Copy),
        }
    }

    /// Notes that the service runs again under its key, so a further restore does not take it for gone.
    ///
    /// # Errors
    /// An IO error.
    pub fn note_return(&self, home: &Home) -> Result<(), FileError> {
        self.backed_up.service.map_or(Ok(()), |service| Sighting::revive(home.path(), service))
    }

    pub(crate) fn rotation(&self) -> Option<Rotation> {
        self.rotation
    }

    /// Whether an API key or a user may have been revoked without a trace here.
    pub(crate) fn may_lack_revocations(&self) -> bool {
        !self.is_current && self.backed_up.web.is_some()
    }

    /// Gives the restored service its clients, `[web]` and webhooks. Where the `blueprint` differs from the
    /// backup, it states something new, and only loses the clients that were revoked.
    pub(crate) fn adapt(&self, purpose: Purpose, blueprint: &mut Blueprint) {
        let Original { backed_up, newest, is_foreign, .. } = self;
        if blueprint.clients == backed_up.clients && newest.clients.is_some() && !is_foreign {
            blueprint.clients.clone_from(&newest.clients);
        } else if let Some(clients) = &mut blueprint.clients {
            self.remove_revoked(clients);
        }
        if *is_foreign {
            return;
        }
        if blueprint.web.is_some() && blueprint.web == backed_up.web {
            blueprint.web.clone_from(&newest.web);
        }
        if purpose == Purpose::Copy {
            (blueprint.webhooks, blueprint.webhook_client) = (Vec::new(), None);
        }
    }

    /// The users of the service that is restored `now`, and has this `blueprint`.
    pub(crate) fn users(&self, purpose: Purpose, blueprint: &Blueprint, now: Timestamp) -> Users {
        let mut users = self.newest.users.clone();
        if (&blueprint.clients, &blueprint.web) != (&self.newest.clients, &self.newest.web) {
            users.note_other_access(now);
        }
        let is_successor = purpose == Purpose::TakeOver && !self.is_foreign;
        let earlier = users.took_over.max(self.backed_up.users.took_over);
        users.took_over = is_successor.then(|| users::after(earlier, now));
        users.origin = users.origin.or(self.backed_up.service).filter(|_| is_successor);
        if !is_successor {
            users.api_keys.clear();
        }
        users
    }

    fn remove_revoked(&self, clients: &mut Clients) {
        let [then, now] =
            [&self.backed_up, &self.newest].map(|it| it.clients.as_ref().and_then(Clients::rights));
        let Some(now) = now else { return };
        let stays = |key: &_, may: Right| {
            let then = then.as_ref().map_or(Some(&Right::All), |then| then.get(key));
            now.get(key) >= then.min(Some(&may))
        };
        if let Clients::Listed(keys) = clients {
            keys.retain(|key| stays(key, Right::All));
        } else if let Clients::Named(named) = clients {
            named.retain(|_, client| stays(&client.key, client.may));
        }
    }
}

/// Whether a backup or an archive has the keys of its service.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BackupKeys {
    Present,
    Absent,
}

impl BackupKeys {
    pub(crate) fn of<T>(keys: Option<&T>) -> BackupKeys {
        keys.map_or(BackupKeys::Absent, |_| BackupKeys::Present)
    }
}

#[derive(PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "the backup has the keys of `{name}`, and that service may still exist. A second one under its key would \
     take the writes of its clients. Add `--new-key` for a copy, or `--take-over` if `{name}` never runs again"
)]
pub struct Undecided {
    name: ServiceName,
}

/// Whether `later` is the service of a backup, or has taken its place. A copy has users of its own.
fn continues(later: &Sighting, backed_up: &Sighting) -> bool {
    // A rescue under a new key keeps the name. Copies of earlier releases have the origin, too.
    later.service == backed_up.service
        || (later.users.origin == backed_up.users.origin.or(backed_up.service)
            && (later.users.took_over.is_some() || later.name == backed_up.name))
}

#[cfg(test)]
mod tests {
    use smr_crypto::Digest;
    use smr_fixtures::{blueprint, key};
    use smr_plan::Web;
    use smr_records::users::UserChange;
    use smr_replica::web::ApiKey;
    use smr_wire::ServiceId;

    use super::BackupKeys::{Absent, Present};
    use super::Presence::{Erased, Recorded, Unknown};
    use super::Purpose::{Copy, TakeOver};
    use super::*;

    fn listed(keys: &[usize]) -> Option<Clients> {
        Some(Clients::Listed(keys.iter().copied().map(key).collect()))
    }

    /// Its one client and its one API key have the number of its time.
    fn seen(name: &str, [service, origin]: [u8; 2], at: u8, presence: Presence) -> Sighting {
        let [service, origin] = [service, origin].map(|id| Some(ServiceId(Digest([id; 32]))));
        let users = Users { origin, ..Users::default() }.after(issue(at), Timestamp(at.into())).unwrap();
        let mut record = Record { service, users, ..Record::new(blueprint(name, 1)) };
        (record.blueprint.clients, record.blueprint.web) = (listed(&[at.into()]), Some(Web::default()));
        Sighting::of(&record, Timestamp(at.into()), presence)
    }

    /// For a backup of the time 5.
    fn original(later: &[Sighting]) -> Original {
        Original::among(seen("shop", [1, 1], 5, Unknown), later.to_vec(), Tenancy::Single)
    }

    fn restored(original: &Original, purpose: Purpose, stated: &[usize]) -> (Blueprint, Users) {
        let mut blueprint = blueprint("shop", 1);
        (blueprint.clients, blueprint.web) = (listed(stated), Some(Web::default()));
        original.adapt(purpose, &mut blueprint);
        let users = original.users(purpose, &blueprint, Timestamp(10));
        (blueprint, users)
    }

    fn issue(number: u8) -> UserChange {
        UserChange::Issue(
            key(number.into()),
            ApiKey { name: "billing".into(), roles: ["clerk".into()].into() },
        )
    }

    #[test]
    fn the_late_erasure_of_an_earlier_revision_says_nothing_about_a_backup() {
        let revised = |revision, sighting| Sighting { revision: Some(revision), ..sighting };
        let (backed_up, stale) = (seen("shop", [1, 1], 5, Unknown), seen("shop", [1, 1], 6, Erased));
        let original = Original::among(revised(9, backed_up), vec![revised(2, stale)], Tenancy::Single);
        assert!(!original.is_gone);
        assert_eq!(restored(&original, TakeOver, &[5]).0.clients, listed(&[5]));
    }

    #[test]
    fn the_lists_of_a_replaced_service_count_by_their_last_change_and_not_by_its_erasure() {
        // It was changed at 2, replaced at 3, and erased at 9. The backup of its successor is from 5.
        for (changed, newest) in [(4, 5), (1, 9)] {
            let mut backed_up = seen("shop", [1, 1], 5, Unknown);
            (backed_up.users.took_over, backed_up.revision) = (Some(Timestamp(3)), Some(1));
            let mut replaced = seen("shop", [1, 1], 9, Erased);
            (backed_up.users.access_changed, replaced.users.access_changed) =
                (Some(Timestamp(changed)), Some(Timestamp(2)));
            let original = Original::among(backed_up, vec![replaced], Tenancy::Single);
            assert!(!original.is_gone && original.may_lack_revocations());
            assert_eq!(restored(&original, TakeOver, &[5]).0.clients, listed(&[newest]));
        }
    }

    #[test]
    fn an_original_or_an_old_copy_that_was_seen_last_does_not_hide_a_later_change() {
        let mut changed = seen("shop", [1, 1], 7, Unknown);
        changed.users.access_changed = Some(Timestamp(6));
        for presence in [Erased, Recorded] {
            let original = original(&[changed.clone(), seen("shop", [1, 1], 9, presence)]);
            assert_eq!(restored(&original, TakeOver, &[5]).0.clients, listed(&[7]));
        }
    }

    #[test]
    fn the_last_rotation_under_the_key_of_the_backup_counts_whichever_machine_has_seen_it() {
        let rotated = |service, at: u8, revision| Sighting {
            rotation: Some(Rotation { at: Timestamp(at.into()), key: key(at.into()) }),
            revision: Some(revision),
            ..seen("shop", [service, 1], 9, Erased)
        };
        for (later, last) in [(rotated(1, 6, 1), 6), (rotated(1, 3, 9), 4), (rotated(2, 6, 9), 4)] {
            let original = Original::among(rotated(1, 4, 5), vec![later], Tenancy::Single);
            assert_eq!(original.rotation().map(|it| it.key), Some(key(last)));
        }
    }

    #[test]
    fn a_restore_takes_over_unasked_only_if_this_machine_has_erased_the_original() {
        let [shop, trial] = ["shop", "trial"].map(|name| ServiceName::new(name).unwrap());
        let own = |at, presence| seen("shop", [1, 1], at, presence);
        for (what, later, is_gone) in [
            ("unknown here", vec![], false),
            ("stopped", vec![own(6, Recorded)], false),
            ("erased", vec![own(6, Erased)], true),
            ("erased in part", vec![own(6, Unknown)], false),
            ("erased before the backup", vec![own(4, Erased)], false),
            ("restored since", vec![own(6, Erased), seen("shop", [2, 1], 7, Recorded)], false),
            ("a namesake is erased", vec![seen("shop", [2, 2], 6, Erased)], false),
        ] {
            let purposes = [(Present, &shop), (Absent, &shop), (Absent, &trial)]
                .map(|(keys, name)| original(&later).purpose(keys, name).ok());
            let expected = if is_gone { [Some(TakeOver), Some(TakeOver)] } else { [None, Some(Copy)] };
            assert_eq!((&purposes[..2], purposes[2]), (&expected[..], Some(Copy)), "{what}");
        }
        let at_offer = Original::among(own(5, Unknown), vec![own(6, Erased)], Tenancy::Shared);
        assert!(at_offer.may_lack_revocations() && !original(&[own(6, Erased)]).may_lack_revocations());
    }

    #[test]
    fn only_later_lists_of_the_same_service_replace_those_of_its_backup() {
        let mut successor = seen("other", [2, 1], 6, Recorded);
        successor.users.took_over = Some(Timestamp(6));
        for (what, other, newest) in [
            ("restored with keys", seen("moved", [1, 1], 6, Recorded), 6),
            ("erased", seen("shop", [1, 1], 6, Erased), 6),
            ("rescued", seen("shop", [2, 1], 6, Recorded), 6),
            ("taken over", successor, 6),
            ("earlier", seen("shop", [1, 1], 4, Recorded), 5),
            ("a copy", seen("trial", [2, 1], 6, Recorded), 5),
            ("a namesake", seen("shop", [2, 2], 6, Recorded), 5),
        ] {
            let (blueprint, users) = restored(&original(&[other]), TakeOver, &[5]);
            assert_eq!(blueprint.clients, listed(&[newest]), "{what}");
            assert!(users.api_keys.into_keys().eq([key(newest)]), "{what}");
        }
    }

    #[test]
    fn the_list_of_a_service_from_an_earlier_backup_does_not_count_as_newer() {
        let mut from_earlier = seen("shop", [1, 1], 9, Erased);
        from_earlier.users.access_as_of = Some(Timestamp(3));
        let (blueprint, users) = restored(&original(&[from_earlier]), TakeOver, &[5]);
        assert_eq!((blueprint.clients, users.access_as_of), (listed(&[5]), Some(Timestamp(5))));
    }

    #[test]
    fn a_stated_list_loses_its_revoked_clients_and_a_stranger_gains_none() {
        let original = original(&[Sighting { web: None, ..seen("shop", [1, 1], 6, Recorded) }]);
        let (stated, users) = restored(&original, TakeOver, &[5, 7]);
        assert_eq!((stated.clients, stated.web, users.access_as_of), (listed(&[7]), None, None));
        let (foreign, users) = restored(&original.of_stranger(), TakeOver, &[5]);
        assert_eq!(
            (foreign.clients, Users { access_changed: None, ..users }),
            (listed(&[]), Users::default())
        );
    }

    #[test]
    fn a_copy_has_no_api_keys_and_is_no_successor() {
        let users = restored(&original(&[]), Copy, &[5]).1;
        assert!(users.api_keys.is_empty() && users.origin.is_none() && users.took_over.is_none());
    }
}
