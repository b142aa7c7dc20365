//! Reads and changes users and roles. Refusals have the order that they have in etcd.

use borsh::BorshSerialize;

use crate::auth::{
    Accounts, Auth, AuthStatus, Denial, NAME_BYTES_MAX, Permission, ROOT, Role, RoleChange, User, UserChange,
    require,
};
use crate::command::Span;
use crate::guard::Guard;
use crate::reply::{Page, Refusal};
use crate::{Encoded, READ_BYTES, Step, encoded};

/// Most bytes of a user with the names of its roles, or of a role with its permissions. A reply holds it.
const ACCOUNT_BYTES_MAX: usize = 256 << 10;

impl Guard {
    /// Answers the commands that only read, after their check.
    pub(crate) fn answer(&self, status: AuthStatus, command: &Auth) -> Encoded {
        let (user, mut room) = (|name: &str| self.users.get_unstriped(name), READ_BYTES);
        match command {
            Auth::Status => encoded(Ok(status)),
            Auth::IsRoot | Auth::MayRead(_) => Ok(Vec::new()),
            Auth::HashOf(_) if !status.is_enabled => Err(Denial::NotEnabled.into()),
            Auth::HashOf(name) => {
                encoded(Ok(user(name).ok_or(Denial::LoginFailed)?.hash.ok_or(Denial::NoPassword)?))
            }
            Auth::RolesOf(name) => encoded(Ok(user(name).ok_or(Denial::UserNotFound)?.roles)),
            Auth::PermissionsOf(name) => {
                let role = self.roles.get_unstriped(name).ok_or(Denial::RoleNotFound)?;
                let all = Permission { kind: Permission::BOTH, span: Span { key: Vec::new(), end: vec![0] } };
                encoded(Ok(if name == ROOT { vec![all] } else { role.permissions }))
            }
            Auth::Users(from) => {
                encoded(Ok(Page::of(self.users.range(from.clone()..).map(|(_, user)| user), &mut room)))
            }
            Auth::Roles(from) => {
                encoded(Ok(Page::of(self.roles.range(from.clone()..).map(|(_, role)| role), &mut room)))
            }
            _ => Err(Refusal::Malformed),
        }
    }
}

impl Step<'_> {
    pub(crate) async fn auth(&mut self, command: Auth) -> Encoded {
        if !matches!(command, Auth::Load(_) | Auth::Age) {
            self.head.is_open()?;
        }
        match command {
            Auth::Enable => self.enable().await?,
            Auth::Disable => self.disable().await,
            Auth::User(name, change) => self.change_user(name, change).await?,
            Auth::Role(name, change) => self.change_role(name, change).await?,
            Auth::LogIn { user, hash, token } => self.log_in(user, hash, token).await?,
            Auth::Refresh(token) => self.refresh_token(token).await,
            Auth::Age => self.age_tokens().await,
            Auth::Load(accounts) => self.load_accounts(accounts).await?,
            read => return self.guard().await.answer(self.head.extension.auth, &read),
        }
        Ok(Vec::new())
    }

    async fn enable(&mut self) -> Result<(), Refusal> {
        let root = self.etcd.users.get(ROOT).await.ok_or(Denial::NoRootUser)?;
        require(root.has(ROOT), Denial::NoRootRole)?;
        self.head.extension.auth.is_enabled = true;
        Ok(())
    }

    async fn disable(&mut self) {
        if std::mem::take(&mut self.head.extension.auth.is_enabled) {
            self.end_tokens(|_| true).await;
            self.count_change();
        }
    }

    async fn change_user(&mut self, name: String, change: UserChange) -> Result<(), Refusal> {
        let is_needed = self.head.extension.auth.is_enabled && name == ROOT;
        let ends_tokens = matches!(change, UserChange::Delete | UserChange::Password(_));
        let user = match (change, self.etcd.users.get(&name).await) {
            (UserChange::Add(hash), previous) => {
                require(!name.is_empty(), Denial::NoUserName)?;
                require(previous.is_none(), Denial::UserExists)?;
                Some(User { name: name.clone(), hash, roles: Vec::new() })
            }
            (_, None) => return Err(Denial::UserNotFound.into()),
            (UserChange::Delete, _) => require(!is_needed, Denial::InvalidChange).map(|()| None)?,
            (UserChange::Password(hash), Some(user)) => {
                Some(User { hash: user.hash.and(Some(hash)), ..user })
            }
            (UserChange::Grant(role), Some(mut user)) => {
                require(role == ROOT || self.etcd.roles.contains(&role).await, Denial::RoleNotFound)?;
                if user.has(&role) {
                    return Ok(());
                }
                user.roles.push(role);
                user.roles.sort();
                Some(user)
            }
            (UserChange::Revoke(role), Some(mut user)) => {
                require(!is_needed || role != ROOT, Denial::InvalidChange)?;
                require(user.has(&role), Denial::RoleNotGranted)?;
                user.roles.retain(|own| *own != role);
                Some(user)
            }
        };
        if let Some(user) = user {
            check_size(&name, &user)?;
            self.etcd.users.insert(&name, &user).await;
        } else {
            self.etcd.users.remove(&name).await;
        }
        if ends_tokens {
            self.end_tokens(|user| user == name).await;
        }
        self.count_change();
        Ok(())
    }

    async fn change_role(&mut self, name: String, change: RoleChange) -> Result<(), Refusal> {
        let previous = self.etcd.roles.get(&name).await.ok_or(Denial::RoleNotFound);
        let permissions = match change {
            RoleChange::Add => {
                require(!name.is_empty(), Denial::NoRoleName)?;
                require(previous.is_err(), Denial::RoleExists)?;
                Vec::new()
            }
            RoleChange::Delete => return self.delete_role(&name).await,
            RoleChange::Grant(new) => {
                require(!new.span.key.is_empty() && new.span.contains(&new.span.key), Denial::InvalidChange)?;
                granted(previous?.permissions, new)
            }
            RoleChange::Revoke(span) => {
                let (gone, kept): (Vec<_>, _) =
                    previous?.permissions.into_iter().partition(|it| it.span == span);
                require(!gone.is_empty(), Denial::PermissionNotGranted)?;
                kept
            }
        };
        let role = Role { name, permissions };
        check_size(&role.name, &role)?;
        self.etcd.roles.insert(&role.name, &role).await;
        self.count_change();
        Ok(())
    }

    async fn delete_role(&mut self, role: &str) -> Result<(), Refusal> {
        require(!self.head.extension.auth.is_enabled || role != ROOT, Denial::InvalidChange)?;
        require(self.etcd.roles.remove(role).await, Denial::RoleNotFound)?;
        let mut users = self.etcd.users.lock_all().await;
        for (name, mut user) in Vec::from_iter(users.iter().filter(|(_, user)| user.has(role))) {
            user.roles.retain(|own| own != role);
            users.insert(&name, &user);
        }
        self.count_change();
        Ok(())
    }

    async fn load_accounts(&mut self, accounts: Accounts) -> Result<(), Refusal> {
        self.head.imported.ok_or(Refusal::Malformed)?;
        if accounts.oversized().is_some() {
            return Err(Refusal::TooLarge);
        }
        let Accounts { status, users, roles } = accounts;
        let mut tables = (self.etcd.users.lock_all().await, self.etcd.roles.lock_all().await);
        for user in users {
            tables.0.insert(&user.name, &user);
        }
        for role in roles {
            tables.1.insert(&role.name, &role);
        }
        self.head.extension.auth = status;
        Ok(())
    }

    fn count_change(&mut self) {
        let changes = &mut self.head.extension.auth.changes;
        *changes = changes.wrapping_add(1);
    }
}

impl Accounts {
    /// The name of a user or role that is too large for the store.
    #[must_use]
    pub fn oversized(&self) -> Option<&str> {
        let user = self.users.iter().find(|it| check_size(&it.name, it).is_err()).map(|it| &*it.name);
        user.or(self.roles.iter().find(|it| check_size(&it.name, it).is_err()).map(|it| &*it.name))
    }
}

/// As in etcd, only the first permission with the same key can be replaced.
fn granted(mut permissions: Vec<Permission>, new: Permission) -> Vec<Permission> {
    match permissions.iter_mut().find(|it| it.span.key == new.span.key) {
        Some(first) if first.span == new.span => first.kind = new.kind,
        _ => permissions.push(new),
    }
    permissions.sort_by(|one, other| one.span.key.cmp(&other.span.key));
    permissions
}

fn check_size(name: &str, account: &impl BorshSerialize) -> Result<(), Refusal> {
    let fits = name.len() <= NAME_BYTES_MAX && smr_wire::encoded_len(account) <= ACCOUNT_BYTES_MAX;
    if fits { Ok(()) } else { Err(Refusal::TooLarge) }
}
