//! The methods of the API, from encoded requests to encoded responses. Both protocols share them.

use std::sync::Arc;

use axum::body::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, TryStreamExt};
use prost::Message;
use smr_etcd_store::Command;
use smr_proto::etcd::alarm_request::Action;
use smr_proto::etcd::request_op::Request;
use smr_proto::etcd::{
    AlarmRequest, CompactionRequest, Done, LeaseId, Member, MemberListResponse, StatusResponse,
};
use tonic::Status;

use crate::store::Store;
use crate::{failure, kv, leases};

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
];

impl Method {
    pub(crate) fn is_streamed(self) -> bool {
        matches!(self, Method::Watch | Method::LeaseKeepAlive)
    }

    /// `url` gives the one under which the caller knows the gateway.
    pub(crate) async fn call(
        self,
        store: &Store,
        request: Bytes,
        url: impl FnOnce() -> String,
    ) -> Result<Vec<u8>, Status> {
        let done = async |command| {
            let ((), revision) = store.call(command).await?;
            Ok(Done { header: store.header(revision) }.encode_to_vec())
        };
        match self {
            Method::Range => Ok(kv::range(store, decode(request)?).await?.encode_to_vec()),
            Method::Put => kv::write(store, Request::RequestPut(decode(request)?)).await,
            Method::DeleteRange => kv::write(store, Request::RequestDeleteRange(decode(request)?)).await,
            Method::Txn => kv::write(store, Request::RequestTxn(decode(request)?)).await,
            Method::Compact => done(Command::Compact(decode::<CompactionRequest>(request)?.revision)).await,
            Method::LeaseGrant => Ok(leases::grant(store, decode(request)?).await?.encode_to_vec()),
            Method::LeaseRevoke => done(Command::Revoke(decode::<LeaseId>(request)?.id)).await,
            Method::LeaseTimeToLive => {
                Ok(leases::time_to_live(store, decode(request)?).await?.encode_to_vec())
            }
            Method::LeaseLeases => Ok(leases::list(store).await?.encode_to_vec()),
            Method::MemberList => Ok(members(store, url()).encode_to_vec()),
            Method::Status => Ok(status(store).await?.encode_to_vec()),
            Method::Alarm if decode::<AlarmRequest>(request)?.action() == Action::Activate => {
                Err(failure::unimplemented("alarms"))
            }
            Method::Alarm | Method::Defragment => done(Command::Revision).await,
            Method::Watch | Method::LeaseKeepAlive => unreachable!("{self:?} is streamed"),
        }
    }
}

pub(crate) fn keep_alive(store: Arc<Store>, requests: Messages<Bytes>) -> Messages<Vec<u8>> {
    /// A client renews all its leases on one stream, and each renewal takes a slot's time.
    const AT_ONCE: usize = 64;
    let renew = move |request| {
        let store = Arc::clone(&store);
        async move { Ok(leases::keep_alive(&store, decode(request)?).await?.encode_to_vec()) }
    };
    requests.map_ok(renew).try_buffered(AT_ONCE).boxed()
}

pub(crate) fn decode<M: Message + Default>(bytes: Bytes) -> Result<M, Status> {
    M::decode(bytes).map_err(|error| Status::invalid_argument(error.to_string()))
}

/// Clients connect to the members that they find here, so the gateway names itself.
fn members(store: &Store, url: String) -> MemberListResponse {
    let name = store.gateway.descriptor().name.clone();
    MemberListResponse {
        header: store.header(0),
        members: vec![Member { id: store.id, name, client_ur_ls: vec![url] }],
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
