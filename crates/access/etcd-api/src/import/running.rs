//! A running etcd as a source. It gives the keys of one revision in their order.

use axum::http::Uri;
use futures_util::{StreamExt, TryStreamExt, stream};
use prost::Message;
use rustls::ClientConfig;
use smr_crypto::Digest;
use smr_etcd_store::{Entry, Origin, Position, Terms};
use smr_proto::etcd::{
    LeaseLeasesResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, Nothing, RangeRequest,
    RangeResponse, UserNames,
};
use tonic::Code;

use super::connection::{Connection, Failure};
use super::entries::{PAGE_BYTES, entry};

/// Most calls in progress.
const CALLS_MAX: usize = 16;

/// The first keys are part of the fingerprint, since clusters with equal flags have the same id.
const FINGERPRINT_KEYS: usize = 16;

/// An etcd that serves clients.
pub struct Running {
    connection: Connection,
    /// Of the next page.
    limit: usize,
}

impl Running {
    /// Connects to a URL with a host and a port.
    ///
    /// # Errors
    /// The reason why there is no connection.
    pub async fn connect(url: Uri, tls: Option<ClientConfig>) -> Result<Running, Failure> {
        Ok(Running { connection: Connection::open(url, tls).await?, limit: 1 })
    }

    /// Whether an import would leave users behind. etcd 3.4 has no call for the status of its login.
    pub async fn has_users(&self) -> bool {
        match self.connection.call("/etcdserverpb.Auth/UserList", &Nothing {}).await {
            Ok(UserNames { users, .. }) => !users.is_empty(),
            Err(status) => status.code() == Code::PermissionDenied,
        }
    }

    /// At the revision `wanted`, if etcd has reached it, or else at its current one.
    pub(super) async fn origin(&self, wanted: Option<i64>) -> Result<Origin, String> {
        let header = self.range(&[], 0, 1).await?.header.unwrap_or_default();
        let revision = header.revision.min(wanted.unwrap_or(i64::MAX));
        let RangeResponse { kvs, count, .. } = self.range(&[], revision, FINGERPRINT_KEYS).await?;
        let first = Vec::from_iter(kvs.iter().map(Message::encode_to_vec));
        let fingerprint = Digest::of_value("SMRCLOUD-ETCD-SOURCE", &(header.cluster_id, first)).0;
        Ok(Origin { fingerprint, revision, keys: count.unsigned_abs() })
    }

    pub(super) async fn leases(&self) -> Result<Vec<Terms>, String> {
        let listed: LeaseLeasesResponse = self.call("/etcdserverpb.Lease/LeaseLeases", &Nothing {}).await?;
        stream::iter(listed.leases).map(|lease| self.terms(lease.id)).buffered(CALLS_MAX).try_collect().await
    }

    pub(super) async fn page(&mut self, revision: i64, from: &Position) -> Result<Vec<Entry>, String> {
        let read = self.range(&from.last_key, revision, self.limit).await?;
        self.limit = (read.kvs.len() * PAGE_BYTES / read.encoded_len().max(1)).clamp(1, 4 * self.limit);
        read.kvs.into_iter().map(entry).collect()
    }

    /// A lease that has ended meanwhile has the time 0.
    async fn terms(&self, id: i64) -> Result<Terms, String> {
        let request = LeaseTimeToLiveRequest { id, keys: false };
        let lease: LeaseTimeToLiveResponse =
            self.call("/etcdserverpb.Lease/LeaseTimeToLive", &request).await?;
        Ok(Terms { id, ttl_s: lease.granted_ttl, margin_ms: 0 })
    }

    async fn range(&self, after: &[u8], revision: i64, limit: usize) -> Result<RangeResponse, String> {
        let (key, limit) = ([after, &[0]].concat(), i64::try_from(limit).unwrap_or(i64::MAX));
        let request = RangeRequest { key, range_end: vec![0], revision, limit, ..RangeRequest::default() };
        self.call("/etcdserverpb.KV/Range", &request).await
    }

    async fn call<R: Message + Default>(
        &self,
        path: &'static str,
        request: &impl Message,
    ) -> Result<R, String> {
        let response = self.connection.call(path, request).await;
        response.map_err(|it| format!("etcd cannot be read: {}", smr_text::untrusted::one_line(it.message())))
    }
}
