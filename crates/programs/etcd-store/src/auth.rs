//! etcd's users and roles, and the commands for them. No command has a password or a token: a gateway turns
//! them into hashes. The store trusts each client of the service to name its [`Caller`] correctly.

use borsh::{BorshDeserialize, BorshSerialize};

use crate::span::Span;

/// Longest name of a user or role, in bytes.
pub const NAME_BYTES_MAX: usize = 1 << 10;

/// The role that may do all, and the user that must have it. The role need not exist.
pub(crate) const ROOT: &str = "root";

/// The party for which a gateway sends a command. It matters only while authentication is enabled.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Caller {
    /// That of a command that names none.
    Anonymous,
    /// The gateway itself, or a timer. It may do all.
    Gateway,
    /// The holder of a token with this digest.
    Token([u8; 32]),
    /// The user that a client certificate names.
    Certified(String),
    /// Like [`Caller::Token`], but the token may be idle. Without a quorum, a gateway cannot refresh it.
    UnrefreshedToken([u8; 32]),
}

/// A command about users and roles. Its result is named here, or else `()`.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Auth {
    /// Gives the [`AuthStatus`].
    Status,
    /// Fails unless the caller has the role `root`.
    IsRoot,
    /// Fails unless the caller may read these keys.
    MayRead(Span),
    /// Gives the hash of this user's password, as `Vec<u8>`.
    HashOf(String),
    /// Gives the roles of this user, as `Vec<String>`.
    RolesOf(String),
    /// Gives the [`Permission`]s of this role.
    PermissionsOf(String),
    /// Gives a [`Page`](super::Page) of [`User`]s, from this name on.
    Users(String),
    /// Gives a [`Page`](super::Page) of [`Role`]s, from this name on.
    Roles(String),
    /// Begins to check callers.
    Enable,
    /// Stops that, and ends all tokens.
    Disable,
    /// Changes the user of this name.
    User(String, UserChange),
    /// Changes the role of this name.
    Role(String, RoleChange),
    /// Makes a token valid.
    LogIn {
        /// The name of its user.
        user: String,
        /// The gateway has verified a password against it, so the user must still have it.
        hash: Vec<u8>,
        /// The digest of the token.
        token: [u8; 32],
    },
    /// Records a use of the token with this digest, after [`Denial::IdleToken`].
    Refresh([u8; 32]),
    /// A timer: deletes idle tokens, and makes the others idle.
    Age,
    /// Stores the accounts of another store, during an import.
    Load(Accounts),
}

impl Auth {
    pub(crate) fn only_reads(&self) -> bool {
        matches!(self, Auth::Status | Auth::IsRoot | Auth::MayRead(_) | Auth::HashOf(_))
            || matches!(self, Auth::RolesOf(_) | Auth::PermissionsOf(_) | Auth::Users(_) | Auth::Roles(_))
    }

    /// A full store takes the others: a caller has to log in before it can delete keys.
    pub(crate) fn adds_accounts(&self) -> bool {
        matches!(self, Auth::User(_, UserChange::Add(_)) | Auth::Role(_, RoleChange::Add) | Auth::Load(_))
    }
}

/// A change of a [`User`].
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum UserChange {
    /// With its [`User::hash`].
    Add(Option<Vec<u8>>),
    /// It ends the user's tokens.
    Delete,
    /// With the new hash. It ends the user's tokens.
    Password(Vec<u8>),
    /// Adds a role.
    Grant(String),
    /// Removes a role.
    Revoke(String),
}

/// A change of a [`Role`].
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum RoleChange {
    /// Without permissions.
    Add,
    /// All users lose it.
    Delete,
    /// Adds a permission, or changes its kind.
    Grant(Permission),
    /// Removes the permissions for exactly this span.
    Revoke(Span),
}

/// All that moves between stores. Tokens do not.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Accounts {
    /// Whether they are enforced.
    pub status: AuthStatus,
    /// In the order of their names.
    pub users: Vec<User>,
    /// In the order of their names.
    pub roles: Vec<Role>,
}

/// The state of authentication.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct AuthStatus {
    /// Whether the store checks callers.
    pub is_enabled: bool,
    /// The number of changes of users and roles. etcd's revision of them is one more.
    pub changes: u64,
}

/// A user of etcd's API.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct User {
    /// Not empty.
    pub name: String,
    /// Of its password, in the text form of bcrypt. Without one, it needs a certificate.
    pub hash: Option<Vec<u8>>,
    /// Sorted.
    pub roles: Vec<String>,
}

impl User {
    pub(crate) fn has(&self, role: &str) -> bool {
        self.roles.iter().any(|own| own == role)
    }
}

/// A set of permissions.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Role {
    /// Not empty.
    pub name: String,
    /// In the order of their first keys.
    pub permissions: Vec<Permission>,
}

/// Access to keys.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Permission {
    /// 0 to read, 1 to write, 2 for both. etcd stores other numbers too, which permit nothing.
    pub kind: i32,
    /// The keys.
    pub span: Span,
}

impl Permission {
    pub(crate) const BOTH: i32 = 2;
}

/// A refusal that concerns the caller, a user or a role.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Denial {
    /// The caller is anonymous, or a new user has no name.
    NoUserName,
    /// The token has ended, or has never existed.
    InvalidToken,
    /// The command may be repeated after [`Auth::Refresh`].
    IdleToken,
    /// The roles of the caller do not permit the command.
    Forbidden,
    /// A login needs authentication to be enabled.
    NotEnabled,
    /// The user of a login does not exist, or has another password.
    LoginFailed,
    /// The user of a login has no password.
    NoPassword,
    /// The user `root` does not exist.
    NoRootUser,
    /// That user lacks the role `root`.
    NoRootRole,
    /// A user has the name.
    UserExists,
    /// No user has the name.
    UserNotFound,
    /// A new role has no name.
    NoRoleName,
    /// A role has the name.
    RoleExists,
    /// No role has the name.
    RoleNotFound,
    /// The user does not have the role.
    RoleNotGranted,
    /// The role does not have the permission.
    PermissionNotGranted,
    /// The change would lock `root` out, or a permission has no keys.
    InvalidChange,
}

pub(crate) fn require(condition: bool, denial: Denial) -> Result<(), Denial> {
    if condition { Ok(()) } else { Err(denial) }
}
