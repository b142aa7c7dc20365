//! The service Auth. The store decides all; the gateway only hashes [`passwords`] and draws tokens.

use axum::body::Bytes;
use base64::prelude::{BASE64_STANDARD, Engine};
use borsh::BorshDeserialize;
use prost::Message;
use smr_etcd_store::{
    Accounts, Auth, AuthStatus, Caller, Command, Denial, NAME_BYTES_MAX, Page, Permission, Refusal, Role,
    RoleChange, Span, User, UserChange,
};
use smr_proto::etcd as pb;
use tonic::Status;

use crate::room::Claim;
use crate::store::{Answer, Store};
use crate::{callers, failure, passwords};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum AuthMethod {
    AuthEnable,
    AuthDisable,
    AuthStatus,
    Authenticate,
    UserAdd,
    UserGet,
    UserList,
    UserDelete,
    UserChangePassword,
    UserGrantRole,
    UserRevokeRole,
    RoleAdd,
    RoleGet,
    RoleList,
    RoleDelete,
    RoleGrantPermission,
    RoleRevokePermission,
}

impl AuthMethod {
    pub(crate) async fn call(
        self,
        store: &Store,
        claim: &mut Claim,
        request: Bytes,
    ) -> Result<Vec<u8>, Status> {
        if matches!(self, Self::UserList | Self::RoleList) {
            claim.wait_as_medium().await?;
        }
        let name = || decode(&request).map(|pb::Name { name }| name);
        let role = || decode(&request).map(|pb::RoleName { role }| role);
        let change = match self {
            Self::AuthStatus => return Ok(status(store).await?.encode_to_vec()),
            Self::Authenticate => {
                return Ok(log_in(&store.as_gateway(), decode(&request)?).await?.encode_to_vec());
            }
            Self::UserGet => {
                let (roles, header) = call(store, Auth::RolesOf(name()?)).await?;
                return Ok(pb::RoleNames { header, roles }.encode_to_vec());
            }
            Self::RoleGet => return Ok(permissions(store, role()?).await?.encode_to_vec()),
            Self::UserList => {
                let (all, header) = users(store).await?;
                return Ok(pb::UserNames { header, users: all.into_iter().map(|it| it.name).collect() }
                    .encode_to_vec());
            }
            Self::RoleList => {
                let (all, header) = roles(store).await?;
                return Ok(pb::RoleNames { header, roles: all.into_iter().map(|it| it.name).collect() }
                    .encode_to_vec());
            }
            Self::AuthEnable => Auth::Enable,
            Self::AuthDisable => Auth::Disable,
            Self::UserAdd => new_user(decode(&request)?).await?,
            Self::UserDelete => Auth::User(name()?, UserChange::Delete),
            Self::UserChangePassword => new_password(decode(&request)?).await?,
            Self::UserGrantRole => {
                let pb::UserGrantRoleRequest { user, role } = decode(&request)?;
                Auth::User(user, UserChange::Grant(role))
            }
            Self::UserRevokeRole => {
                let pb::UserRevokeRoleRequest { name, role } = decode(&request)?;
                Auth::User(name, UserChange::Revoke(role))
            }
            Self::RoleAdd => Auth::Role(name()?, RoleChange::Add),
            Self::RoleDelete => Auth::Role(role()?, RoleChange::Delete),
            Self::RoleGrantPermission => new_permission(store, decode(&request)?).await?,
            Self::RoleRevokePermission => {
                let pb::RoleRevokePermissionRequest { role, key, range_end } = decode(&request)?;
                Auth::Role(role, RoleChange::Revoke(Span { key, end: range_end }))
            }
        };
        let ((), header) = call(store, change).await?;
        Ok(pb::Done { header }.encode_to_vec())
    }
}

/// The state of the store when a watcher begins.
pub(crate) struct Admission {
    pub(crate) revision: i64,
    pub(crate) compacted: i64,
    /// The reason with which the watcher is cancelled.
    pub(crate) denial: Option<String>,
}

/// As in etcd, a watcher is checked only at its creation.
pub(crate) async fn admit_watcher(
    store: &Store,
    create: &pb::WatchCreateRequest,
) -> Result<Admission, Status> {
    let key = if create.key.is_empty() { vec![0] } else { create.key.clone() };
    let Answer { revision, compacted, result } =
        store.demand(Auth::MayRead(Span { key, end: create.range_end.clone() })).await?;
    let denial = match result {
        Err(Refusal::Denied(_)) if create.start_revision < 0 => Some(failure::COMPACTED.to_owned()),
        Err(Refusal::Denied(denial)) => {
            let status = failure::denied(denial);
            Some(format!("rpc error: code = {:?} desc = {}", status.code(), status.message()))
        }
        other => other.map(|()| None).map_err(failure::refused)?,
    };
    Ok(Admission { revision, compacted, denial })
}

/// All users and roles, as they were at one moment.
pub(crate) async fn accounts(store: &Store) -> Result<Accounts, Status> {
    const ATTEMPTS_MAX: usize = 16;
    for _ in 0..ATTEMPTS_MAX {
        let (status, _) = call(store, Auth::Status).await?;
        let accounts = Accounts { status, users: users(store).await?.0, roles: roles(store).await?.0 };
        if call::<AuthStatus>(store, Auth::Status).await?.0 == status {
            return Ok(accounts);
        }
    }
    Err(Status::unavailable("users or roles have changed during each attempt to read them; try again"))
}

impl Store {
    pub(crate) async fn demand_root(&self) -> Result<(), Status> {
        self.demand(Auth::IsRoot).await?.result.map_err(failure::refused)
    }

    pub(crate) async fn demand_user(&self) -> Result<(), Status> {
        self.call(Command::Revision).await.map(|((), _)| ())
    }

    /// Only a store without authentication answers an anonymous caller.
    async fn demand(&self, right: Auth) -> Result<Answer<()>, Status> {
        let answer = self.as_caller(Caller::Anonymous).ask(Command::Revision).await?;
        if matches!(answer.result, Err(Refusal::Denied(_))) {
            self.ask(Command::Auth(right)).await
        } else {
            Ok(answer)
        }
    }
}

async fn status(store: &Store) -> Result<pb::AuthStatusResponse, Status> {
    let (AuthStatus { is_enabled, changes }, header) = call(store, Auth::Status).await?;
    Ok(pb::AuthStatusResponse { header, enabled: is_enabled, auth_revision: changes.wrapping_add(1) })
}

/// A wrong password takes no slot, and leaves no trace in the log.
async fn log_in(store: &Store, request: pb::AuthenticateRequest) -> Result<pb::AuthenticateResponse, Status> {
    let pb::AuthenticateRequest { name, password } = request;
    if name.len() > NAME_BYTES_MAX {
        return Err(failure::too_large());
    }
    let (hash, _): (Vec<u8>, _) = call(store, Auth::HashOf(name.clone())).await?;
    if !passwords::verify(password, hash.clone()).await? {
        return Err(failure::denied(Denial::LoginFailed));
    }
    let token = callers::new_token()?;
    let ((), header) =
        call(store, Auth::LogIn { user: name, hash, token: callers::digest(token.as_bytes()) }).await?;
    Ok(pb::AuthenticateResponse { header, token })
}

async fn new_user(
    pb::UserAddRequest { name, password, options }: pb::UserAddRequest,
) -> Result<Auth, Status> {
    let has_password = options.is_none_or(|options| !options.no_password);
    let hash = if has_password { Some(passwords::hash(password).await?) } else { None };
    Ok(Auth::User(name, UserChange::Add(hash)))
}

/// A request with neither a password nor a hash leaves a user that no password fits.
async fn new_password(request: pb::UserChangePasswordRequest) -> Result<Auth, Status> {
    let hash = if request.password.is_empty() {
        BASE64_STANDARD.decode(request.hashed_password).map_err(|_| failure::denied(Denial::NoPassword))?
    } else {
        passwords::hash(request.password).await?
    };
    Ok(Auth::User(request.name, UserChange::Password(hash)))
}

async fn new_permission(store: &Store, request: pb::RoleGrantPermissionRequest) -> Result<Auth, Status> {
    let Some(pb::Permission { perm_type: kind, key, range_end: end }) = request.perm else {
        return store.demand_root().await.and(Err(failure::invalid("permission not given")));
    };
    Ok(Auth::Role(request.name, RoleChange::Grant(Permission { kind, span: Span { key, end } })))
}

async fn permissions(store: &Store, role: String) -> Result<pb::RoleGetResponse, Status> {
    let (all, header): (Vec<_>, _) = call(store, Auth::PermissionsOf(role)).await?;
    let shown =
        |Permission { kind, span }| pb::Permission { perm_type: kind, key: span.key, range_end: span.end };
    Ok(pb::RoleGetResponse { header, perm: all.into_iter().map(shown).collect() })
}

type WithHeader<T> = Result<(T, Option<pb::Header>), Status>;

async fn users(store: &Store) -> WithHeader<Vec<User>> {
    pages(store, Auth::Users, |user: &User| &user.name).await
}

async fn roles(store: &Store) -> WithHeader<Vec<Role>> {
    pages(store, Auth::Roles, |role: &Role| &role.name).await
}

async fn pages<T: BorshDeserialize>(
    store: &Store,
    from: fn(String) -> Auth,
    name: fn(&T) -> &str,
) -> WithHeader<Vec<T>> {
    let mut all = Vec::new();
    loop {
        let next = all.last().map(|last| format!("{}\0", name(last))).unwrap_or_default();
        let (Page::<T> { items, is_cut }, header) = call(store, from(next)).await?;
        all.extend(items);
        if !is_cut {
            return Ok((all, header));
        }
    }
}

async fn call<T: BorshDeserialize>(store: &Store, command: Auth) -> WithHeader<T> {
    store.call(Command::Auth(command)).await.map(|(result, revision)| (result, store.header(revision)))
}

fn decode<M: Message + Default>(bytes: &[u8]) -> Result<M, Status> {
    M::decode(bytes).map_err(|error| Status::invalid_argument(error.to_string()))
}
