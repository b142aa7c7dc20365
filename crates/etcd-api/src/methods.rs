//! The methods of the API, from encoded requests to encoded responses. Both protocols share them.

use axum::body::Bytes;
use futures_util::stream::BoxStream;
use prost::Message;
use smr_etcd_store::Command;
use smr_proto::etcd::alarm_request::Action;
use smr_proto::etcd::request_op::Request;
use smr_proto::etcd::{
    AlarmRequest, CompactionRequest, Done, LeaseId, LeaseTimeToLiveRequest, Member, MemberListResponse,
    StatusResponse, UnlockRequest,
};
use tonic::Status;

use crate::room::Claim;
use crate::store::Store;
use crate::{elections, failure, kv, leases, queue};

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
    Defragment,
    Lock,
    Unlock,
    Campaign,
    Proclaim,
    Leader,
    Observe,
    Resign,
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
    (Method::Defragment, "Maintenance", &["maintenance/defragment"]),
    (Method::Lock, "Lock", &["lock/lock"]),
    (Method::Unlock, "Lock", &["lock/unlock"]),
    (Method::Campaign, "Election", &["election/campaign"]),
    (Method::Proclaim, "Election", &["election/proclaim"]),
    (Method::Leader, "Election", &["election/leader"]),
    (Method::Observe, "Election", &["election/observe"]),
    (Method::Resign, "Election", &["election/resign"]),
];

impl Method {
    pub(crate) fn is_streamed(self) -> bool {
        matches!(self, Method::Watch | Method::LeaseKeepAlive | Method::Observe)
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
            Method::Put => kv::write(store, Some(claim), Request::RequestPut(decode(request)?)).await,
            Method::DeleteRange => {
                kv::write(store, Some(claim), Request::RequestDeleteRange(decode(request)?)).await
            }
            Method::Txn => kv::write(store, Some(claim), Request::RequestTxn(decode(request)?)).await,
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
            Method::MemberList => Ok(members(store, url()).encode_to_vec()),
            Method::Status => Ok(status(store).await?.encode_to_vec()),
            Method::Alarm if decode::<AlarmRequest>(request.clone())?.action() == Action::Activate => {
                Err(failure::unimplemented("alarms"))
            }
            Method::Alarm | Method::Defragment => done(Command::Revision).await,
            Method::Unlock => of_queue(queue::remove(store, decode::<UnlockRequest>(request)?.key).await),
            Method::Proclaim => of_queue(elections::proclaim(store, decode(request)?).await),
            Method::Leader => of_queue(elections::leader(store, claim, decode(request)?).await),
            Method::Resign => of_queue(elections::resign(store, decode(request)?).await),
            Method::Lock | Method::Campaign => unreachable!("{self:?} waits without a claim"),
            Method::Watch | Method::LeaseKeepAlive | Method::Observe => unreachable!("{self:?} is streamed"),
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

/// Clients connect to the members that they find here, so the gateway names itself.
fn members(store: &Store, url: String) -> MemberListResponse {
    let name = store.gateway.descriptor().name.clone();
    MemberListResponse {
        header: store.header(0),
        members: vec![Member { id: store.id, name, peer_ur_ls: vec![url.clone()], client_ur_ls: vec![url] }],
    }
}

async fn status(store: &Store) -> Result<StatusResponse, Status> {
    let (bytes, revision): (u64, _) = store.call(Command::Size).await?;
    Ok(StatusResponse {
        header: store.header(revision),
        version: VERSION.to_owned(),
        storage_version: VERSION.to_owned(),
        db_size: bytes.cast_signed(),
        db_size_in_use: bytes.cast_signed(),
        leader: store.id,
        raft_term: 1,
        raft_index: revision.cast_unsigned(),
        raft_applied_index: revision.cast_unsigned(),
    })
}
