//! The methods of the API, from encoded requests to encoded responses. Both protocols share them.

use std::sync::Arc;

use axum::body::Bytes;
use futures_util::stream::BoxStream;
use prost::Message;
use smr_etcd_store::Command;
use smr_proto::etcd::request_op::Request;
use smr_proto::etcd::{
    AlarmMember, CompactionRequest, Done, HashRequest, HashResponse, LeaseId, LeaseTimeToLiveRequest,
    StatusResponse, UnlockRequest,
};
use tonic::Status;

use crate::auth::AuthMethod;
use crate::room::Claim;
use crate::store::Store;
use crate::{alarms, elections, failure, hashes, kv, leases, members, queue};

/// The release of etcd whose API is served. Clients choose their calls by it.
pub(crate) const VERSION: &str = "3.6.0";

pub(crate) type Messages<T> = BoxStream<'static, Result<T, Status>>;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Method {
    Range,
    Put,
    DeleteRange,
    Txn,
    Compact,
    Watch,
    LeaseGrant,
    LeaseRevoke,
    LeaseKeepAlive,
    LeaseTimeToLive,
    LeaseLeases,
    MemberList,
    Status,
    Alarm,
    Hash,
    HashKV,
    Defragment,
    Snapshot,
    Lock,
    Unlock,
    Campaign,
    Proclaim,
    Leader,
    Observe,
    Resign,
    Auth(AuthMethod),
}

/// Each method with its service, and with its paths in the JSON form below `/v3/`.
pub(crate) const METHODS: &[(Method, &str, &[&str])] = &[
    (Method::Range, "KV", &["kv/range"]),
    (Method::Put, "KV", &["kv/put"]),
    (Method::DeleteRange, "KV", &["kv/deleterange"]),
    (Method::Txn, "KV", &["kv/txn"]),
    (Method::Compact, "KV", &["kv/compaction"]),
    (Method::Watch, "Watch", &["watch"]),
    (Method::LeaseGrant, "Lease", &["lease/grant"]),
    (Method::LeaseRevoke, "Lease", &["lease/revoke", "kv/lease/revoke"]),
    (Method::LeaseKeepAlive, "Lease", &["lease/keepalive"]),
    (Method::LeaseTimeToLive, "Lease", &["lease/timetolive", "kv/lease/timetolive"]),
    (Method::LeaseLeases, "Lease", &["lease/leases", "kv/lease/leases"]),
    (Method::MemberList, "Cluster", &["cluster/member/list"]),
    (Method::Status, "Maintenance", &["maintenance/status"]),
    (Method::Alarm, "Maintenance", &["maintenance/alarm"]),
    (Method::Hash, "Maintenance", &["maintenance/hash"]),
    (Method::HashKV, "Maintenance", &["maintenance/hashkv"]),
    (Method::Defragment, "Maintenance", &["maintenance/defragment"]),
    (Method::Snapshot, "Maintenance", &["maintenance/snapshot"]),
    (Method::Lock, "Lock", &["lock/lock"]),
    (Method::Unlock, "Lock", &["lock/unlock"]),
    (Method::Campaign, "Election", &["election/campaign"]),
    (Method::Proclaim, "Election", &["election/proclaim"]),
    (Method::Leader, "Election", &["election/leader"]),
    (Method::Observe, "Election", &["election/observe"]),
    (Method::Resign, "Election", &["election/resign"]),
    (Method::Auth(AuthMethod::AuthEnable), "Auth", &["auth/enable"]),
    (Method::Auth(AuthMethod::AuthDisable), "Auth", &["auth/disable"]),
    (Method::Auth(AuthMethod::AuthStatus), "Auth", &["auth/status"]),
    (Method::Auth(AuthMethod::Authenticate), "Auth", &["auth/authenticate"]),
    (Method::Auth(AuthMethod::UserAdd), "Auth", &["auth/user/add"]),
    (Method::Auth(AuthMethod::UserGet), "Auth", &["auth/user/get"]),
    (Method::Auth(AuthMethod::UserList), "Auth", &["auth/user/list"]),
    (Method::Auth(AuthMethod::UserDelete), "Auth", &["auth/user/delete"]),
    (Method::Auth(AuthMethod::UserChangePassword), "Auth", &["auth/user/changepw"]),
    (Method::Auth(AuthMethod::UserGrantRole), "Auth", &["auth/user/grant"]),
    (Method::Auth(AuthMethod::UserRevokeRole), "Auth", &["auth/user/revoke"]),
    (Method::Auth(AuthMethod::RoleAdd), "Auth", &["auth/role/add"]),
    (Method::Auth(AuthMethod::RoleGet), "Auth", &["auth/role/get"]),
    (Method::Auth(AuthMethod::RoleList), "Auth", &["auth/role/list"]),
    (Method::Auth(AuthMethod::RoleDelete), "Auth", &["auth/role/delete"]),
    (Method::Auth(AuthMethod::RoleGrantPermission), "Auth", &["auth/role/grant"]),
    (Method::Auth(AuthMethod::RoleRevokePermission), "Auth", &["auth/role/revoke"]),
];

impl Method {
    pub(crate) fn name(self) -> String {
        if let Method::Auth(method) = self { format!("{method:?}") } else { format!("{self:?}") }
    }

    pub(crate) fn is_streamed(self) -> bool {
        matches!(self, Method::Watch | Method::LeaseKeepAlive | Method::Observe | Method::Snapshot)
    }

    /// `url` gives the one under which the caller knows the gateway.
    pub(crate) async fn call(
        self,
        store: &Store,
        claim: &mut Claim,
        request: Bytes,
        url: impl FnOnce() -> String,
    ) -> Result<Vec<u8>, Status> {
        let done = async |command| {
            let ((), revision) = store.call(command).await?;
            Ok(Done { header: store.header(revision) }.encode_to_vec())
        };
        match self {
            Method::Range => kv::range(store, Some(claim), decode(request)?).await,
            Method::Put => {
                Box::pin(kv::write(store, Some(claim), Request::RequestPut(decode(request)?))).await
            }
            Method::DeleteRange => {
                Box::pin(kv::write(store, Some(claim), Request::RequestDeleteRange(decode(request)?))).await
            }
            Method::Txn => {
                Box::pin(kv::write(store, Some(claim), Request::RequestTxn(decode(request)?))).await
            }
            Method::Compact => done(Command::Compact(decode::<CompactionRequest>(request)?.revision)).await,
            Method::LeaseGrant => Ok(leases::grant(store, decode(request)?).await?.encode_to_vec()),
            Method::LeaseRevoke => done(Command::Revoke(decode::<LeaseId>(request)?.id)).await,
            Method::LeaseTimeToLive => {
                let request: LeaseTimeToLiveRequest = decode(request)?;
                if request.keys {
                    claim.wait_as_medium().await?;
                }
                Ok(leases::time_to_live(store, request).await?.encode_to_vec())
            }
            Method::LeaseLeases => {
                claim.wait_as_medium().await?;
                Ok(leases::list(store).await?.encode_to_vec())
            }
            Method::MemberList => Ok(Box::pin(members::list(store, url())).await.encode_to_vec()),
            Method::Status => Ok(Box::pin(status(store, url())).await?.encode_to_vec()),
            Method::Alarm => Ok(Box::pin(alarms::answer(store, decode(request)?)).await?.encode_to_vec()),
            Method::Hash => {
                let HashResponse { header, hash, .. } = Box::pin(hashes::up_to(store, 0)).await?;
                Ok(HashResponse { header, hash, ..HashResponse::default() }.encode_to_vec())
            }
            Method::HashKV => {
                let HashRequest { revision } = decode(request)?;
                Ok(Box::pin(hashes::up_to(store, revision)).await?.encode_to_vec())
            }
            Method::Defragment => {
                store.demand_root().await?;
                done(Command::Revision).await
            }
            Method::Auth(method) => Box::pin(method.call(store, claim, request)).await,
            Method::Unlock => {
                of_queue(Box::pin(queue::remove(store, decode::<UnlockRequest>(request)?.key)).await)
            }
            Method::Proclaim => of_queue(Box::pin(elections::proclaim(store, decode(request)?)).await),
            Method::Leader => of_queue(Box::pin(elections::leader(store, claim, decode(request)?)).await),
            Method::Resign => of_queue(Box::pin(elections::resign(store, decode(request)?)).await),
            Method::Lock | Method::Campaign => unreachable!("{self:?} waits without a claim"),
            Method::Watch | Method::LeaseKeepAlive | Method::Observe | Method::Snapshot => {
                unreachable!("{self:?} is streamed")
            }
        }
    }
}

pub(crate) fn decode<M: Message + Default>(bytes: Bytes) -> Result<M, Status> {
    M::decode(bytes).map_err(|error| Status::invalid_argument(error.to_string()))
}

/// The package of a service in the paths of gRPC.
pub(crate) fn package(service: &str) -> &'static str {
    match service {
        "Lock" => "v3lockpb",
        "Election" => "v3electionpb",
        _ => "etcdserverpb",
    }
}

fn of_queue(result: Result<impl Message, Status>) -> Result<Vec<u8>, Status> {
    result.map(|response| response.encode_to_vec()).map_err(failure::of_queue)
}

async fn status(store: &Store, url: String) -> Result<StatusResponse, Status> {
    let (bytes, revision): (u64, _) = store.call(Command::Size).await?;
    // `etcdctl endpoint status` divides by it.
    let bytes = bytes.max(1);
    let (alarms, _) = alarms::active(store, |_| true).await?;
    let error = |it: &AlarmMember| format!("memberID:{} alarm:{}", it.member_id, it.alarm().as_str_name());
    let quota_bytes = Arc::clone(&store.membership.options.quota_bytes);
    let quota_bytes = tokio::task::spawn_blocking(move || quota_bytes()).await.unwrap_or(0);
    Ok(StatusResponse {
        header: store.header(revision),
        version: VERSION.to_owned(),
        storage_version: VERSION.to_owned(),
        db_size: bytes.cast_signed(),
        db_size_in_use: bytes.cast_signed(),
        db_size_quota: quota_bytes.cast_signed(),
        leader: store.membership.seen_from(url)[0].id,
        raft_term: 1,
        raft_index: revision.cast_unsigned(),
        raft_applied_index: revision.cast_unsigned(),
        errors: alarms.iter().map(error).collect(),
    })
}
