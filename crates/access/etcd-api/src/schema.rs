//! The rows that etcd keeps in its [file](crate::bolt).
//!
//! ```text
//!   key        revision, `_`, index, and `t` for a deletion -> KeyValue
//!   lease      id ---------------------------------------> Lease
//!   authUsers  name -------------------------------------> User
//!   authRoles  name -------------------------------------> Role
//!   auth, meta single values
//! ```

use std::io::{self, Read, Seek};

use prost::Message;
use smr_etcd_store::{self as store, Accounts, Point, Span, Terms};
use smr_proto::etcd::{Permission, UserAddOptions};

use crate::bolt::reader::{Reader, damaged};
use crate::bolt::writer::{Buckets, Row, Rows};

pub(crate) const CHANGES: &str = "key";

const COMPACTIONS: [&[u8]; 2] = [b"finishedCompactRev", b"scheduledCompactRev"];
const AUTH_ENABLED: &[u8] = b"authEnabled";
const AUTH_REVISION: &[u8] = b"authRevision";

/// All of a file but its changes.
#[derive(Default)]
pub(crate) struct Metadata {
    /// The store is at this revision, if no change has a higher one.
    pub(crate) compacted: i64,
    pub(crate) leases: Vec<Terms>,
    pub(crate) accounts: Accounts,
}

impl Metadata {
    /// They name no version of etcd, so each release takes them.
    pub(crate) fn buckets<'a>(&self, changes: Rows<'a>) -> Buckets<'a> {
        let Accounts { status, users, roles } = &self.accounts;
        let auth = [
            (AUTH_ENABLED.into(), vec![status.is_enabled.into()]),
            (AUTH_REVISION.into(), status.changes.saturating_add(1).to_be_bytes().into()),
        ];
        let compacted = ChangeKey { point: Point::before(self.compacted), is_deletion: false };
        let compactions = COMPACTIONS.map(|name| (name.into(), compacted.encode()));
        vec![
            ("alarm", sorted([])),
            ("auth", sorted(auth)),
            ("authRoles", sorted(roles.iter().map(Role::row))),
            ("authUsers", sorted(users.iter().map(User::row))),
            ("cluster", sorted([])),
            (CHANGES, changes),
            ("lease", sorted(self.leases.iter().map(Lease::row))),
            ("members", sorted([])),
            ("members_removed", sorted([])),
            ("meta", sorted(compactions.into_iter().filter(|_| self.compacted > 0))),
        ]
    }

    pub(crate) fn read(file: &mut Reader<impl Read + Seek>) -> io::Result<Metadata> {
        let Metadata { mut compacted, mut accounts, .. } = Metadata::default();
        file.each("meta", &mut |name, value, _| {
            if COMPACTIONS.contains(&name) {
                compacted = compacted.max(ChangeKey::decode(value)?.point.revision);
            }
            Ok(())
        })?;
        file.each("auth", &mut |name, value, _| {
            match (name, value, value.try_into().map(u64::from_be_bytes)) {
                (AUTH_ENABLED, [flag @ (0 | 1)], _) => accounts.status.is_enabled = *flag == 1,
                (AUTH_REVISION, _, Ok(revision)) => accounts.status.changes = revision.saturating_sub(1),
                _ => return Err(damaged("a row of the bucket `auth` is invalid")),
            }
            Ok(())
        })?;
        accounts.users = all(file, "authUsers", User::stored)?;
        accounts.roles = all(file, "authRoles", Role::stored)?;
        if accounts.status.is_enabled && !accounts.users.iter().any(|user| user.name == "root") {
            return Err(damaged("it requires a login, but has no user `root`"));
        }
        Ok(Metadata { compacted, leases: all(file, "lease", Lease::stored)?, accounts })
    }
}

/// The key of a row of [`CHANGES`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ChangeKey {
    pub(crate) point: Point,
    pub(crate) is_deletion: bool,
}

impl ChangeKey {
    pub(crate) fn encode(self) -> Vec<u8> {
        let (Point { revision, index }, mark) = (self.point, if self.is_deletion { "t" } else { "" });
        [&revision.to_be_bytes()[..], b"_", &u64::from(index).to_be_bytes(), mark.as_bytes()].concat()
    }

    pub(crate) fn decode(bytes: &[u8]) -> io::Result<ChangeKey> {
        let parse = || {
            let (revision, rest) = bytes.split_first_chunk()?;
            let (index, mark) = rest.strip_prefix(b"_\0\0\0\0")?.split_first_chunk()?;
            let point = Point { revision: i64::from_be_bytes(*revision), index: u32::from_be_bytes(*index) };
            matches!(mark, b"" | b"t").then_some(ChangeKey { point, is_deletion: !mark.is_empty() })
        };
        parse().ok_or_else(|| damaged("a revision is invalid"))
    }
}

#[derive(Clone, Copy, Message)]
struct Lease {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(int64, tag = "2")]
    ttl_s: i64,
}

impl Lease {
    fn row(&Terms { id, ttl_s, .. }: &Terms) -> Row {
        (id.to_be_bytes().into(), Lease { id, ttl_s }.encode_to_vec())
    }

    fn stored(self) -> Terms {
        Terms { id: self.id, ttl_s: self.ttl_s, margin_ms: 0 }
    }
}

#[derive(Message)]
struct User {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(bytes = "vec", tag = "2")]
    hash: Vec<u8>,
    #[prost(string, repeated, tag = "3")]
    roles: Vec<String>,
    #[prost(message, optional, tag = "4")]
    options: Option<UserAddOptions>,
}

impl User {
    fn row(user: &store::User) -> Row {
        let store::User { name, hash, roles } = user.clone();
        let options = Some(UserAddOptions { no_password: hash.is_none() });
        (name.clone().into(), User { name, hash: hash.unwrap_or_default(), roles, options }.encode_to_vec())
    }

    fn stored(self) -> store::User {
        let has_password = self.options.is_none_or(|it| !it.no_password);
        store::User { name: self.name, hash: has_password.then_some(self.hash), roles: self.roles }
    }
}

#[derive(Message)]
struct Role {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, repeated, tag = "2")]
    permissions: Vec<Permission>,
}

impl Role {
    fn row(role: &store::Role) -> Row {
        let permission = |store::Permission { kind, span }| Permission {
            perm_type: kind,
            key: span.key,
            range_end: span.end,
        };
        let permissions = role.permissions.iter().cloned().map(permission).collect();
        (role.name.clone().into(), Role { name: role.name.clone(), permissions }.encode_to_vec())
    }

    fn stored(self) -> store::Role {
        let permission = |Permission { perm_type, key, range_end }| store::Permission {
            kind: perm_type,
            span: Span { key, end: range_end },
        };
        store::Role { name: self.name, permissions: self.permissions.into_iter().map(permission).collect() }
    }
}

pub(crate) fn decode<M: Message + Default>(bucket: &str, value: &[u8]) -> io::Result<M> {
    M::decode(value).map_err(|_| damaged(&format!("a row of the bucket `{bucket}` is invalid")))
}

fn all<M: Message + Default, T>(
    file: &mut Reader<impl Read + Seek>,
    bucket: &str,
    convert: fn(M) -> T,
) -> io::Result<Vec<T>> {
    let mut all = Vec::new();
    file.each(bucket, &mut |_, value, _| decode(bucket, value).map(|row| all.push(convert(row))))?;
    Ok(all)
}

fn sorted(rows: impl IntoIterator<Item = Row>) -> Rows<'static> {
    let mut rows = Vec::from_iter(rows);
    rows.sort();
    Box::new(rows.into_iter().map(Ok))
}
