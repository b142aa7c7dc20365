//! Shows that a deployed service answers clients. A client opens a session and closes it. The replicas
//! order the opening and prove its reply like that of a command, but the application sees none of it.

use std::fmt;
use std::time::Duration;

use smr_client::Config;
use smr_plan::Clients;
use smr_records::record_store::RecordStore;
use smr_records::service::ServiceDir;
use smr_wire::Descriptor;
use smr_wire::client::ProofKind;
use tokio::time::{sleep, timeout};

use crate::client_key::ClientKey;
use crate::services;
use crate::stop::Stop;

/// Time limit for the answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Pause between two looks at the client's counters.
const POLL: Duration = Duration::from_millis(5);

/// The result of the test. None is an error: the replicas have reported that they are ready.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum SelfTest {
    /// The service key has signed the answer.
    Certified,
    /// The answer came from a replica that the service key has certified.
    OverChannel,
    /// Not tried, because the service lists its clients.
    Unlisted,
    Interrupted,
    Unanswered,
}

impl SelfTest {
    pub(super) async fn run(service: &ServiceDir, descriptor: &Descriptor, stop: &Stop) -> SelfTest {
        // A description without `[access]` keeps the list of the record.
        let clients = service.record().ok().flatten().and_then(|record| record.blueprint.clients);
        if matches!(clients, Some(Clients::Listed(_) | Clients::Named(_))) {
            return SelfTest::Unlisted;
        }
        let connect = |key| services::client(descriptor.clone(), &key, Config::default());
        let Ok(client) = ClientKey::to_call(descriptor, None).and_then(connect) else {
            return SelfTest::Unanswered;
        };
        // A client opens its session at once, and counts it when it has verified the reply.
        let is_open = || client.stats().opened > 0;
        let visit = async {
            while !is_open() && !stop.is_asked() {
                sleep(POLL).await;
            }
            client.close().await;
        };
        let _late = timeout(TIMEOUT, visit).await;
        match (is_open(), descriptor.proofs.contains(&ProofKind::Channel)) {
            (true, false) => SelfTest::Certified,
            (true, true) => SelfTest::OverChannel,
            (false, _) if stop.is_asked() => SelfTest::Interrupted,
            (false, _) => SelfTest::Unanswered,
        }
    }

    pub(super) fn is_verified(self) -> bool {
        matches!(self, SelfTest::Certified | SelfTest::OverChannel)
    }
}

impl fmt::Display for SelfTest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            SelfTest::Certified => "got a certified answer, and verified it with the service key",
            SelfTest::OverChannel => "got an answer from a replica that the service key certifies",
            SelfTest::Unlisted => "skipped: the service lets in only the clients of its list",
            SelfTest::Interrupted => "skipped: this command was asked to end",
            SelfTest::Unanswered => "got no answer in time; `status` shows the state of the replicas",
        })
    }
}
