//! Decides whether a caller may run a command, by the rules of etcd. It sees the state on which the command
//! runs, so no change of rights comes between the two. A command without a rule needs the role `root`.

use std::cell::{Cell, OnceCell};
use std::ops::RangeInclusive;

use smr_state::View;

use crate::auth::{Auth, Caller, Denial, Permission, ROOT, Role, User, require};
use crate::command::{Command, Op, Span};
use crate::coverage::{Coverage, End};
use crate::history::History;
use crate::reply::Refusal;
use crate::tokens::Token;
use crate::{Etcd, Step};

/// Most keys of pending deletions that one check skips. Beyond that, the command waits for the deletions.
const HIDDEN_MAX: usize = 1024;

pub(crate) struct Guard {
    pub(crate) users: View<String, User>,
    pub(crate) roles: View<String, Role>,
    tokens: View<[u8; 32], Token>,
    attached: View<(i64, Vec<u8>), ()>,
}

impl Etcd {
    pub(crate) fn guard_at_rest(&self) -> Guard {
        Guard {
            users: self.users.view_at_rest(),
            roles: self.roles.view_at_rest(),
            tokens: self.tokens.view_at_rest(),
            attached: self.attached.view_at_rest(),
        }
    }
}

impl Step<'_> {
    pub(crate) async fn guard(&self) -> Guard {
        Guard {
            users: self.etcd.users.view().await,
            roles: self.etcd.roles.view().await,
            tokens: self.etcd.tokens.view().await,
            attached: self.etcd.attached.view().await,
        }
    }

    pub(crate) async fn authorize(&self, caller: &Caller, command: &Command) -> Result<(), Refusal> {
        if !self.head.extension.auth.is_enabled {
            return Ok(());
        }
        Box::pin(async { self.guard().await.check(&self.history().await, caller, command) }).await
    }
}

impl Guard {
    pub(crate) fn check(&self, history: &History, caller: &Caller, command: &Command) -> Result<(), Refusal> {
        let name = match caller {
            Caller::Gateway => return Ok(()),
            Caller::Anonymous => String::new(),
            Caller::Certified(name) => name.clone(),
            Caller::UnrefreshedToken(digest) => {
                self.tokens.get_unstriped(digest).ok_or(Denial::InvalidToken)?.user
            }
            Caller::Token(digest) => {
                let token = self.tokens.get_unstriped(digest).ok_or(Denial::InvalidToken)?;
                require(!token.is_idle, Denial::IdleToken).map(|()| token.user)?
            }
        };
        let user = self.users.get_unstriped(&name).filter(|_| !name.is_empty());
        if user.as_ref().is_some_and(|user| user.has(ROOT)) {
            return Ok(());
        }
        let rights =
            Rights { guard: self, history, name, user, coverages: Default::default(), hidden: 0.into() };
        let verdict = rights.check(command);
        if rights.hidden.get() > HIDDEN_MAX { Err(Refusal::Deleting) } else { Ok(verdict?) }
    }
}

/// With the number of its [`Permission::kind`].
#[derive(Clone, Copy)]
enum Access {
    Read = 0,
    Write = 1,
}

/// Those of a caller without the role `root`.
struct Rights<'a> {
    guard: &'a Guard,
    history: &'a History,
    /// Empty for an anonymous caller.
    name: String,
    /// A certificate may name a user that does not exist.
    user: Option<User>,
    coverages: [OnceCell<Coverage>; 2],
    /// The keys that the check has skipped because a pending deletion hides them.
    hidden: Cell<usize>,
}

impl Rights<'_> {
    fn check(&self, command: &Command) -> Result<(), Denial> {
        match command {
            // The timers with these commands name no caller.
            Command::Abandon { .. } | Command::Sweep | Command::Expire(_) | Command::Tick => Ok(()),
            Command::Upgraded | Command::Auth(Auth::Status) => Ok(()),
            Command::Auth(Auth::RolesOf(user)) if *user == self.name => Ok(()),
            Command::Txn(ops) => self.permit(ops.iter().all(|op| self.may_run(op))),
            _ if self.name.is_empty() => Err(Denial::NoUserName),
            Command::Revision | Command::Size | Command::Upload { .. } | Command::Join { .. } => Ok(()),
            Command::Grant(_) | Command::Lease { keys_from: None, .. } => Ok(()),
            Command::Range(range)
            | Command::Rest { range, .. }
            | Command::Count { range, .. }
            | Command::List { range, .. } => self.permit(self.may(Access::Read, &range.span)),
            Command::Auth(Auth::MayRead(span)) => self.permit(self.may(Access::Read, span)),
            Command::Renew { id, .. } | Command::Revoke(id) => self.permit(self.may_use(*id)),
            Command::RenewAll { ids, .. } => self.permit(ids.iter().all(|id| self.may_use(*id))),
            Command::Lease { id, .. } => self.permit(self.covers_leases(Access::Read, *id..=*id)),
            Command::Leases { from } => self.permit(self.covers_leases(Access::Read, *from..=i64::MAX)),
            _ => {
                let user = self.user.as_ref().ok_or(Denial::UserNotFound)?;
                self.permit(matches!(command, Command::Auth(Auth::PermissionsOf(role)) if user.has(role)))
            }
        }
    }

    fn permit(&self, is_permitted: bool) -> Result<(), Denial> {
        require(is_permitted, if self.name.is_empty() { Denial::NoUserName } else { Denial::Forbidden })
    }

    /// The steps of all branches count, whether they will run or not.
    fn may_run(&self, op: &Op) -> bool {
        match op {
            Op::If(compares, _) => compares.iter().all(|compare| self.may(Access::Read, &compare.span)),
            Op::Skip(_) => true,
            Op::Range(range) => self.may(Access::Read, &range.span),
            Op::Delete(range) => {
                self.may(Access::Write, &range.span)
                    && (range.limit == 0 || self.may(Access::Read, &range.span))
            }
            Op::Put(put) => {
                let may = |access| self.coverage(access).reach(&put.key).is_some();
                may(Access::Write)
                    && (!put.lists_previous || may(Access::Read))
                    && put.lease.is_none_or(|id| id == 0 || self.may_use(id))
            }
        }
    }

    fn may(&self, access: Access, span: &Span) -> bool {
        self.coverage(access).includes(span)
    }

    fn may_use(&self, lease: i64) -> bool {
        self.covers_leases(Access::Write, lease..=lease)
    }

    /// It skips the keys of each covered range, so a lease with many keys costs no more than one with few.
    fn covers_leases(&self, access: Access, ids: RangeInclusive<i64>) -> bool {
        let mut next = Some((*ids.start(), Vec::new()));
        while let Some(((id, key), ())) = next.and_then(|from| self.guard.attached.range(from..).next())
            && ids.contains(&id)
        {
            next = match self.coverage(access).reach(&key) {
                Some(End::Before(gap)) => Some((id, gap.clone())),
                Some(End::Open) => id.checked_add(1).map(|id| (id, Vec::new())),
                None if self.hidden.get() > HIDDEN_MAX || self.history.is_attached(id, &key) => return false,
                None => {
                    self.hidden.update(|count| count + 1);
                    Some((id, [&key[..], &[0]].concat()))
                }
            };
        }
        true
    }

    fn coverage(&self, access: Access) -> &Coverage {
        self.coverages[access as usize].get_or_init(|| {
            let names = self.user.iter().flat_map(|user| &user.roles);
            let roles = names.filter_map(|name| self.guard.roles.get_unstriped(name));
            let grants = |it: &Permission| [access as i32, Permission::BOTH].contains(&it.kind);
            Coverage::of(roles.flat_map(|role| role.permissions).filter(grants).map(|it| it.span))
        })
    }
}
