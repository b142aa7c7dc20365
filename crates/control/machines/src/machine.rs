//! What the machine of a replica does for the administrator, whether or not the replica runs. All that this
//! program knows of a replica's directory comes from here, so replicas may run anywhere.
//!
//! ```text
//!   Provider::ask(handle, Request) --> here: this process reads and writes the directory
//!                                  --> elsewhere: an agent on that machine does the same
//! ```

pub(crate) mod control_group;
pub mod deposit;
mod log;
pub(crate) mod measuring;

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smr_crypto::boot::Evidence;
use smr_crypto::{Digest, PublicKey};
use smr_node::comparison::Comparison;
use smr_node::local::Local;
use smr_node::sealing::SealingKey;
use smr_node::serve::PublicFile;
use smr_node::{Damages, ExitReport};
use smr_plan::Durability;
use smr_replica::Reconfiguration;
use smr_replica::initial_state::InitialState;
use smr_wire::Slot;

use crate::comparison::{Compare, NotCompared};
use crate::rehearsal::{Rehearsal, Stage};
use crate::{Handle, Provider, ProviderError};

pub use control_group::ContainerUse;
pub use log::{Entry, Position};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// The facts that every look at the service needs.
    Look,
    /// The facts about the store of a replica that has ended.
    Examine,
    /// Where the members of the service are reached, by replica number.
    Addresses(Vec<String>),
    Begin(Box<Beginning>),
    /// Accepts a copied store as the original.
    Adopt,
    /// Has the next start fetch the state from the other replicas.
    #[serde(rename = "begin_anew")]
    DiscardStore,
    /// Has another program try a copy of the state.
    Rehearse {
        program: PathBuf,
        patience_ms: u64,
        #[serde(default)]
        stage: Stage,
    },
    /// How far that has come.
    RehearsalProgress,
    /// Lets the replica follow its log between these programs, whose names are their digests. An agent starts
    /// the first one from now on.
    Deliver(Vec<PathBuf>),
    /// Has two programs run the recent commands on copies of the state.
    Compare(Compare),
    /// The last lines of the log after this position.
    Log {
        after: Position,
        lines_max: usize,
    },
    /// The seeds of the replica, encrypted for the key of a backup.
    Keys(SealingKey),
    /// The text that the administrator has deposited.
    Deposited,
    /// Replaces that text, if it still has this digest.
    Deposit {
        text: String,
        instead_of: Option<Digest>,
    },
    /// Opens a TCP connection to this address, and closes it.
    Connect(String),
    /// Measures the round trip to this address.
    RoundTrip(String),
    /// Runs `smrcloud measure` in the directory of a replica that does not exist.
    Measure(Durability),
    /// What the control group of a confined replica has used.
    ProcessorTime,
    /// What the container of the agent has used, and may use.
    ContainerUse,
    AskToEnd,
    Kill,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    Seen(Box<Seen>),
    Store(Store),
    Rehearsed(Rehearsal),
    RehearsalProgress(Option<String>),
    Compared(Result<Comparison, NotCompared>),
    Keys(Vec<u8>),
    Deposited(Option<String>),
    RoundTrip(Duration),
    ProcessorTime(Option<Duration>),
    ContainerUse(Option<ContainerUse>),
    /// As JSON.
    Measured(String),
    Log {
        entries: Vec<Entry>,
        position: Position,
    },
    Done,
}

/// The facts about a replica that its machine knows.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Seen {
    pub location: Location,
    /// Keys and addresses, as the last process that listened has published them.
    pub public: Option<PublicFile>,
    /// Whether `public` is of the current process.
    pub is_current: bool,
    /// Where the metrics of the replica are, as `host:port`.
    pub metrics: Option<String>,
    /// Why the current process has ended.
    pub exit_report: Option<ExitReport>,
    pub damages: Option<Damages>,
    pub has_genesis: bool,
    /// Free space on the disk of the replica.
    pub free_bytes: u64,
    /// See [`smr_node::store::waits_for_disk`]. Agents of earlier releases do not report it.
    #[serde(default)]
    pub waits_for_disk: bool,
    /// The current process, or the last one.
    pub pid: u32,
    /// The same, distinguished from others with its number. `None` if that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<Handle>,
    /// For messages.
    pub dir: PathBuf,
    /// Why the agent does not answer, according to its cluster. No agent can send this.
    #[serde(skip)]
    pub obstacle: Option<String>,
}

impl Seen {
    /// A replica whose machine does not answer.
    pub fn out_of_reach() -> Seen {
        Seen {
            location: Location::Elsewhere,
            public: None,
            is_current: false,
            metrics: None,
            exit_report: None,
            damages: None,
            has_genesis: true,
            free_bytes: u64::MAX,
            waits_for_disk: false,
            pid: 0,
            process: None,
            dir: PathBuf::new(),
            obstacle: None,
        }
    }

    /// The keys and addresses of the current process; `None` until it listens.
    pub fn current(&self) -> Option<&PublicFile> {
        self.public.as_ref().filter(|_| self.is_current)
    }

    /// Whether the replica may answer. Before a restarted one listens, another program may use its port. A
    /// replica whose file is lost may well answer.
    pub fn listens(&self) -> bool {
        self.location.runs() && (self.is_current || self.public.is_none())
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Location {
    /// The replica can be ended from here.
    Here,
    /// The replica runs in another container, or on another machine that shares its directory.
    Elsewhere,
    /// No lock shows whether the replica runs. Replicas of the first release with their state in memory hold
    /// none.
    Unlocked,
    Ended,
}

impl Location {
    pub fn runs(self) -> bool {
        self != Location::Ended
    }

    /// Whether the replica runs, but cannot be ended from here.
    pub fn is_away(self) -> bool {
        matches!(self, Location::Elsewhere | Location::Unlocked)
    }
}

/// The facts about the store of a replica that has ended. By default nothing is known.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Store {
    /// See [`smr_node::store::is_copy`].
    pub is_copy: Option<bool>,
    /// See [`smr_node::node::finished::finished`].
    pub finished: Option<Slot>,
    pub bytes: u64,
}

/// With these a replica joins a new service.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Beginning {
    pub genesis: Vec<u8>,
    pub local: Local,
    /// Certificates of all trusted cores, if the service counts on TPMs.
    pub boots: Option<Vec<Evidence>>,
    /// With this order the replica becomes a member. `None` if the genesis names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub order: Option<Box<Reconfiguration>>,
    /// The administrator's current key. `None` if the genesis names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub administrator: Option<PublicKey>,
    /// The state of a backup. It is too large for a question, so an agent gets it as a file beforehand.
    #[serde(skip)]
    pub initial: Option<InitialState>,
}

impl dyn Provider + '_ {
    /// # Errors
    /// As for [`Provider::ask`].
    pub async fn look(&self, handle: &Handle) -> Result<Seen, ProviderError> {
        match self.ask(handle, Request::Look).await? {
            Reply::Seen(seen) => Ok(*seen),
            _ => Err(ProviderError::OtherReply),
        }
    }

    /// Whether a replica runs, or cannot be asked for that.
    pub async fn runs(&self, handle: &Handle) -> bool {
        self.look(handle)
            .await
            .is_ok_and(|seen| matches!(seen.location, Location::Here | Location::Elsewhere))
    }

    /// # Errors
    /// As for [`Provider::ask`].
    pub async fn examine(&self, handle: &Handle) -> Result<Store, ProviderError> {
        match self.ask(handle, Request::Examine).await? {
            Reply::Store(store) => Ok(store),
            _ => Err(ProviderError::OtherReply),
        }
    }

    /// # Errors
    /// As for [`Provider::ask`].
    pub async fn rehearse(
        &self,
        handle: &Handle,
        program: &Path,
        stage: Stage,
        time_limit: Duration,
    ) -> Result<Rehearsal, ProviderError> {
        let patience_ms = u64::try_from(time_limit.as_millis()).unwrap_or(u64::MAX);
        match self.ask(handle, Request::Rehearse { program: program.to_owned(), patience_ms, stage }).await? {
            Reply::Rehearsed(rehearsal) => Ok(rehearsal),
            _ => Err(ProviderError::OtherReply),
        }
    }

    /// The last `lines_max` lines of a replica's log after a position, and the position behind them.
    ///
    /// # Errors
    /// As for [`Provider::ask`].
    pub async fn log(
        &self,
        handle: &Handle,
        after: Position,
        lines_max: usize,
    ) -> Result<(Vec<Entry>, Position), ProviderError> {
        match self.ask(handle, Request::Log { after, lines_max }).await? {
            Reply::Log { entries, position } => Ok((entries, position)),
            _ => Err(ProviderError::OtherReply),
        }
    }

    /// # Errors
    /// As for [`Provider::ask`].
    pub async fn deposited(&self, handle: &Handle) -> Result<Option<String>, ProviderError> {
        match self.ask(handle, Request::Deposited).await? {
            Reply::Deposited(text) => Ok(text),
            _ => Err(ProviderError::OtherReply),
        }
    }

    /// Has the machine perform a request that it only confirms.
    ///
    /// # Errors
    /// As for [`Provider::ask`].
    pub async fn request(&self, handle: &Handle, request: Request) -> Result<(), ProviderError> {
        match self.ask(handle, request).await? {
            Reply::Done => Ok(()),
            _ => Err(ProviderError::OtherReply),
        }
    }
}
