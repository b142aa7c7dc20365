//! What all kinds of place share: the agent that they start, and what they report about it.

use std::sync::OnceLock;
use std::time::Duration;

use smr_crypto::{Digest, PublicKey};
use smr_node::monitoring::MonitoringAddress;
use smr_node::program::{self, digest};
use smr_plan::ServiceName;
use smr_wire::ReplicaId;

use crate::ProviderError;
use crate::agent::Token;

/// An agent that has to be started.
#[derive(Clone, Debug)]
pub(super) struct NewAgent {
    pub(super) service: ServiceName,
    pub(super) replica: ReplicaId,
    pub(super) is_interim: bool,
    /// The key of the administrator that the genesis names.
    pub(super) first: PublicKey,
    pub(super) administrator: PublicKey,
    /// The first of its ports.
    pub(super) port: u16,
    /// `None` if the agent has run before.
    pub(super) token: Option<Token>,
}

impl NewAgent {
    /// Names the agent where services of several users run.
    pub(super) fn name(&self) -> String {
        let administrator = self.first.to_string();
        format!("smrcloud-{}-{}-{}", self.service, self.number(), &administrator[..8])
    }

    /// Distinguishes the agents of one service.
    pub(super) fn number(&self) -> String {
        format!("{}{}", self.replica, if self.is_interim { "i" } else { "" })
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum AgentState {
    Runs,
    Ended,
    /// Its directory is gone, and the keys of the replica with it.
    Lost,
    /// The machine or the engine does not answer, or the pod is pending.
    Unknown,
}

/// Whether a place starts its agents when its machine has restarted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AfterReboot {
    Starts,
    NeedsSupervisor,
}

/// What remains of an agent that is no longer needed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Remains {
    /// All that its replica has stored.
    Data,
    Nothing,
}

/// How long a new agent may take until it answers.
pub(super) const BEGIN_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) const POLL: Duration = Duration::from_millis(50);

/// The digest of this program.
///
/// # Errors
/// Its file cannot be read.
pub fn own_digest() -> Result<Digest, ProviderError> {
    static OWN: OnceLock<Digest> = OnceLock::new();
    let own = OWN.get().map_or_else(|| digest(&program::this()), |own| Ok(*own))?;
    Ok(*OWN.get_or_init(|| own))
}

/// Whether the user lets replicas offer their metrics.
pub(super) fn has_metrics() -> bool {
    MonitoringAddress::from_env() != Ok(MonitoringAddress::Off)
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Probe {
    Works,
    /// The place answers, but a new replica would fail there.
    Unfit(String),
    Silent(String),
}
