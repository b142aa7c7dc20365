//! Where members listen. The genesis, or the order for the current members, contains their first addresses.
//! After a member has moved, the administrator sends each replica the new addresses: over the operator
//! protocol, or in a file in the directory of the replica. An address is only a hint, because every link
//! proves keys.
//!
//! A link that works stays, also if the address of its peer changes: the new one may be wrong. The next
//! connection uses the new address.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{PoisonError, RwLock};
use std::time::Duration;

use smr_os::files::{self, FileError, Secrecy};
use smr_replica::{KnownReplicas, Member};
use smr_transport::address::{Address, BadAddress};
use smr_wire::ReplicaId;
use smr_wire::client::Contact;
use tokio::sync::watch;
use tokio::time::sleep;

/// In the directory of a replica: the addresses of all members, ordered by id.
const ADDRESSES_FILE: &str = "addresses.json";

/// Maximum size of [`ADDRESSES_FILE`] in bytes.
const BYTES_MAX: usize = 64 << 10;

/// How often to read the file while a member is not reached.
const POLL: Duration = Duration::from_millis(200);

/// Writes the addresses of all members, ordered by id, to the directory `dir` of a replica.
///
/// # Errors
/// The file cannot be written.
pub fn write(dir: &Path, addresses: &[String]) -> Result<(), FileError> {
    let json = serde_json::to_vec(addresses).expect("plain data");
    files::write_atomically(&dir.join(ADDRESSES_FILE), &json, Secrecy::Public)
}

/// The current addresses of all members.
#[derive(Debug)]
pub struct Addresses {
    /// Where other machines reach this replica.
    pub(crate) own: String,
    /// The directory of the replica.
    pub(crate) dir: PathBuf,
    /// The first addresses and the channel keys.
    first: RwLock<Vec<Contact>>,
    /// The current ones, as the file last had them.
    now: watch::Sender<Vec<String>>,
    /// The addresses of further replicas that this one only tries. Neither the file nor a client gets them.
    guessed: RwLock<BTreeMap<usize, String>>,
}

impl Addresses {
    pub(crate) fn new(dir: &Path, members: &[Member], own: &str) -> Addresses {
        let addresses = Addresses {
            own: own.to_owned(),
            dir: dir.to_owned(),
            first: RwLock::new(members.iter().map(Member::contact).collect()),
            now: watch::Sender::default(),
            guessed: RwLock::default(),
        };
        addresses.read();
        addresses
    }

    /// The address of a member; empty if the group has become smaller.
    pub(crate) fn of(&self, member: ReplicaId) -> String {
        self.read();
        let guessed =
            self.guessed.read().unwrap_or_else(PoisonError::into_inner).get(&member.index()).cloned();
        guessed.or_else(|| self.now.borrow().get(member.index()).cloned()).unwrap_or_default()
    }

    /// Notes the current members, with their addresses when the order for them was signed.
    pub(crate) fn regroup(&self, known: &KnownReplicas) -> Result<(), FileError> {
        let KnownReplicas { contacts, is_guess, .. } = known;
        let first = self.first();
        let is_new = |id: usize| first.get(id).is_none_or(|first| first.key != contacts[id].key);
        let guessed = (0..contacts.len()).filter(|id| *is_guess && is_new(*id));
        *self.guessed.write().unwrap_or_else(PoisonError::into_inner) =
            guessed.map(|id| (id, contacts[id].address.clone())).collect();
        if *is_guess || first == *contacts {
            return Ok(());
        }
        let now: Vec<String> = contacts.iter().map(|contact| contact.address.clone()).collect();
        self.first.write().unwrap_or_else(PoisonError::into_inner).clone_from(contacts);
        let written = write(&self.dir, &now);
        self.read();
        written
    }

    fn first(&self) -> Vec<Contact> {
        self.first.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns once the address of a member differs from `address`.
    pub(crate) async fn moved(&self, member: ReplicaId, address: &str) {
        let mut news = self.now.subscribe();
        while self.of(member) == address {
            tokio::select! {
                () = sleep(POLL) => {}
                _ = news.changed() => {}
            }
        }
    }

    /// Uses these addresses from now on, also after a restart. They replace those of an unconfirmed order.
    pub(crate) fn change(&self, addresses: &[String]) -> Result<(), BadAddresses> {
        let members = self.first().len();
        if addresses.len() != members {
            return Err(BadAddresses::Count { told: addresses.len(), members });
        }
        let checked = addresses.iter().map(|address| Ok(address.parse::<Address>()?.to_string()));
        write(&self.dir, &checked.collect::<Result<Vec<String>, BadAddress>>()?)?;
        self.guessed.write().unwrap_or_else(PoisonError::into_inner).clear();
        self.read();
        Ok(())
    }

    /// Calls `send` with the current addresses, unless they are those of the genesis, and after each change.
    /// Ends with the error of `send`.
    pub(crate) async fn follow<E>(&self, me: ReplicaId, send: impl Fn(Vec<Contact>) -> Result<(), E>) -> E {
        let mut sent = self.first();
        let mut news = self.now.subscribe();
        loop {
            let mut now = self.first();
            now.iter_mut()
                .zip(&*news.borrow_and_update())
                .for_each(|(contact, now)| contact.address.clone_from(now));
            now.get_mut(me.index()).iter_mut().for_each(|own| own.address.clone_from(&self.own));
            if sent != now {
                if let Err(ended) = send(now.clone()) {
                    return ended;
                }
                sent = now;
            }
            // The sender lives as long as `self`.
            let _ = news.changed().await;
        }
    }

    fn read(&self) {
        // Reads within the lock, so that an older content never replaces a newer one.
        self.now.send_if_modified(|now| {
            let file = self.dir.join(ADDRESSES_FILE);
            let given = files::read_json::<Vec<String>>(&file, BYTES_MAX).ok().flatten();
            let first = self.first();
            // The group may have grown without this replica. Members that stay keep their numbers.
            let given = given.and_then(|given| Some(given.get(..first.len())?.to_vec()));
            let given = given.unwrap_or_else(|| first.into_iter().map(|first| first.address).collect());
            let is_new = *now != given;
            *now = given;
            is_new
        });
    }
}

/// Why a replica does not take the addresses of the administrator.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BadAddresses {
    #[error("{told} addresses for {members} members; name one for each, ordered by id")]
    Count { told: usize, members: usize },
    #[error(transparent)]
    Address(#[from] BadAddress),
    #[error("the addresses stay as they are: {0}")]
    File(#[from] FileError),
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    #[tokio::test]
    async fn a_member_is_looked_for_where_it_was_last_said_to_be() {
        let (dir, genesis) = (tempfile::tempdir().unwrap(), crate::fuzzers::genesis());
        let addresses = Addresses::new(dir.path(), &genesis.members, "10.0.0.1:7000");
        let second = ReplicaId(1);
        assert_eq!(addresses.of(second), genesis.members[1].address);
        std::fs::write(dir.path().join(ADDRESSES_FILE), "[\"a:1\"]").unwrap();
        assert_eq!(addresses.of(second), genesis.members[1].address, "of another group");
        write(dir.path(), &["v:1", "w:1", "x:1", "y:1", "z:1"].map(str::to_owned)).unwrap();
        assert_eq!(addresses.of(second), "w:1", "of a group that has grown");
        write(dir.path(), &["a:1", "b:1", "c:1", "d:1"].map(str::to_owned)).unwrap();
        addresses.moved(second, &genesis.members[1].address).await;
        assert_eq!(addresses.of(second), "b:1");
    }

    #[test]
    fn the_addresses_from_the_administrator_outlast_a_guess() {
        let (dir, genesis) = (tempfile::tempdir().unwrap(), crate::fuzzers::genesis());
        let open = || Addresses::new(dir.path(), &genesis.members, "10.0.0.1:7000");
        let (addresses, second, own) = (open(), ReplicaId(1), KnownReplicas::first(&genesis, None));
        addresses.change(&["a:1", "b:1", "c:1", "d:1"].map(str::to_owned)).unwrap();
        let mut next = KnownReplicas { is_guess: true, ..own.clone() };
        next.contacts[1].address = "successor:1".to_owned();
        next.contacts[1].key = genesis.administrator;
        addresses.regroup(&next).unwrap();
        assert_eq!(addresses.of(second), "successor:1");
        assert_eq!(addresses.of(ReplicaId(2)), "c:1", "this member stays");
        assert_eq!(open().of(second), "b:1", "after a restart");
        addresses.regroup(&own).unwrap();
        assert_eq!(addresses.of(second), "b:1");
        addresses.regroup(&next).unwrap();
        addresses.change(&["a:1", "successor:2", "c:1", "d:1"].map(str::to_owned)).unwrap();
        assert_eq!(addresses.of(second), "successor:2", "it has moved since the order was signed");
        addresses.regroup(&KnownReplicas { is_guess: false, ..next }).unwrap();
        assert_eq!(open().of(second), "successor:1");
    }

    #[tokio::test]
    async fn clients_hear_of_changes_only() {
        let (dir, genesis) = (tempfile::tempdir().unwrap(), crate::fuzzers::genesis());
        let addresses = Addresses::new(dir.path(), &genesis.members, &genesis.members[0].address);
        let heard = RefCell::new(Vec::new());
        let send = |contacts: Vec<Contact>| {
            heard.borrow_mut().push(contacts[1].address.clone());
            if heard.borrow().len() < 2 { Ok(()) } else { Err(()) }
        };
        let change = async {
            for second in ["b:1", "b:1", "c:1"] {
                tokio::task::yield_now().await;
                addresses.change(&["a:1", second, "c:1", "d:1"].map(str::to_owned)).unwrap();
            }
        };
        tokio::join!(addresses.follow(ReplicaId(0), send), change);
        assert_eq!(heard.into_inner(), ["b:1", "c:1"]);
    }

    #[test]
    fn wrong_addresses_are_refused_and_change_nothing() {
        let (dir, genesis) = (tempfile::tempdir().unwrap(), crate::fuzzers::genesis());
        let addresses = Addresses::new(dir.path(), &genesis.members, "10.0.0.1:7000");
        let refused = |given: &[&str]| {
            let given: Vec<String> = given.iter().map(|&address| address.to_owned()).collect();
            addresses.change(&given).unwrap_err().to_string()
        };
        assert!(refused(&["a:1"]).contains("1 addresses for 4 members"));
        assert!(refused(&["a:1", "b", "c:1", "d:1"]).contains("`b` has no port"));
        assert_eq!(addresses.of(ReplicaId(1)), genesis.members[1].address);
    }
}
