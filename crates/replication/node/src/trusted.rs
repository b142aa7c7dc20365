//! The runtime of the trusted core: where the registers of [`smr_consensus::trusted_core`] are kept, and how
//! a replica asks for signatures. `docs/concepts/threat-model.md` says which attacks each backing stops.
//!
//! ```text
//!   replica's process                                core's process
//!   start  ---- spawn, Begin ----------------------> gives up all rights, makes a key
//!          <--- Born: public key, precautions ------
//!   join   ---- Join: service, window, replica ----> registers, all empty, for this place only
//!   ask    ---- Attest: operation -----------------> register file, then a signature
//!          <--- Attested ---------------------------
//!   deal   ---- Deal: attempt, its rules -----------> once for each attempt: a dealing, and a signature
//!          <--- Dealt ------------------------------
//! ```
//!
//! - `exchange`: the packets between the two processes;
//! - `inside`: the core's process: a pure value that decides, and the loop around it;
//! - `precautions`: the rights that the process gives up, and those that it could not give up;
//! - `process`: the replica's end of the connection;
//! - `boots`, `tpm`: TPM evidence for the boot in which the core's key was made.

#[cfg(feature = "misbehave")]
pub mod attempt;
pub mod boots;
pub mod exchange;
pub mod inside;
pub mod precautions;
mod process;
pub mod stall;
pub mod tpm;

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smr_consensus::trusted_core::{Attempt, AttestedDealing, Operation, Refusal, SoftwareCore};
use smr_crypto::boot::Evidence;
use smr_crypto::{PublicKey, Signature};
use tokio::sync::oneshot;

pub use exchange::CoreContext;
pub use precautions::{Precaution, Precautions};

use crate::dir::identity::IdentityError;
use crate::dir::program;
use exchange::{Ask, CoreSecrets};
use process::{Process, Unjoined};

/// Where the trusted core runs.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Backing {
    /// In the replica's process: for tests, and for protocols without a trusted core.
    #[default]
    InProcess,
    /// In a process of its own, which can only answer on its socket.
    Process(Program),
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CoreOptions {
    pub backing: Backing,
    /// The TPM that certifies the boot in which the core's key is made; `None` without such evidence.
    pub tpm: Option<tpm::Device>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Program {
    pub path: PathBuf,
    /// The arguments that make the program a trusted core.
    pub arguments: Vec<String>,
}

impl Program {
    /// The running program, called as `trusted-core`. The path leads to the running executable, even if
    /// another file has replaced it meanwhile.
    #[must_use]
    pub fn this() -> Program {
        let words = program::command_line(&program::this());
        let arguments = words[1..].iter().map(|word| word.to_string_lossy().into_owned());
        Program {
            path: words[0].clone().into(),
            arguments: arguments.chain([inside::VERB.to_owned()]).collect(),
        }
    }
}

/// The name of a backing in JSON and on the command line.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BackingName {
    InProcess,
    Process,
}

impl BackingName {
    /// The word on the command line.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            BackingName::InProcess => "in-process",
            BackingName::Process => "process",
        }
    }
}

impl std::fmt::Display for BackingName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            BackingName::InProcess => "in the replica's process",
            BackingName::Process => "separate process",
        })
    }
}

/// Status of a trusted core.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CoreStatus {
    pub backing: BackingName,
    /// `None` if the core runs in the replica's process.
    pub pid: Option<u32>,
    /// The rights that the process has given up.
    pub precautions: Precautions,
    /// TPM evidence for the boot in which the core's key was made.
    #[serde(default)]
    pub boot: Option<Evidence>,
}

impl CoreStatus {
    /// Processor time of the core's process in microseconds, to the system's tick of 10 ms. Returns 0 if the
    /// core has no process of its own, or the time is unknown.
    #[must_use]
    pub fn cpu_us(&self) -> u64 {
        self.pid.and_then(crate::metrics::proc::cpu_us).unwrap_or_default()
    }
}

/// A trusted core that has its key, but no place yet. The key is new in each run and never stored.
pub struct Born {
    key: PublicKey,
    status: CoreStatus,
    unjoined: Behind<CoreSecrets, Unjoined>,
}

/// A value for each kind of backing.
enum Behind<I, P> {
    InProcess(I),
    Process(P),
}

impl Born {
    /// Starts a trusted core, which makes its key. Blocks until the process has answered, so it must not be
    /// called in an async task that others depend on.
    ///
    /// # Errors
    /// The core does not start, or its answer is wrong.
    pub fn start(backing: &Backing) -> Result<Born, CoreError> {
        match backing {
            Backing::InProcess => {
                let secrets = CoreSecrets::draw()?;
                let status = CoreStatus {
                    backing: BackingName::InProcess,
                    pid: None,
                    precautions: Precautions::default(),
                    boot: None,
                };
                Ok(Born { key: secrets.key.public(), status, unjoined: Behind::InProcess(secrets) })
            }
            Backing::Process(program) => {
                let (unjoined, key, precautions) = Unjoined::start(program)?;
                let pid = Some(unjoined.pid());
                let status = CoreStatus { backing: BackingName::Process, pid, precautions, boot: None };
                Ok(Born { key, status, unjoined: Behind::Process(unjoined) })
            }
        }
    }

    /// Lets the TPM at `device` certify the boot in which the core's key was made, for the replica with the
    /// identity key `replica`.
    ///
    /// # Errors
    /// The TPM cannot be reached, or refuses.
    pub fn certify(&mut self, device: &tpm::Device, replica: &PublicKey) -> Result<(), CoreError> {
        self.status.boot = Some(tpm::certify(device, &tpm::statement(replica, &self.key))?);
        Ok(())
    }

    /// The public key that verifies the core's signatures.
    #[must_use]
    pub fn key(&self) -> PublicKey {
        self.key
    }

    #[must_use]
    pub fn status(&self) -> &CoreStatus {
        &self.status
    }

    /// Checks that the process still runs.
    ///
    /// # Errors
    /// The process has ended.
    pub fn check(&mut self) -> Result<(), CoreError> {
        match &mut self.unjoined {
            Behind::InProcess(_) => Ok(()),
            Behind::Process(process) => process.check(),
        }
    }

    /// Assigns the core its place, which is final. Answers arrive through `deliver`, in the order of the
    /// requests. [`Lost`] reports if the core is lost.
    ///
    /// # Errors
    /// The core does not accept the place.
    pub fn join(self, place: CoreContext, deliver: Deliver) -> Result<(TrustedCore, Lost), CoreError> {
        let (loses, lost) = oneshot::channel();
        let core = match self.unjoined {
            Behind::InProcess(secrets) => {
                let core = Software { core: place.core(secrets), deliver, _loses: loses };
                Behind::InProcess(Box::new(core))
            }
            Behind::Process(process) => Behind::Process(process.join(place, deliver, loses)?),
        };
        Ok((TrustedCore { core, waiting: VecDeque::new(), under_way: 0 }, lost))
    }
}

impl std::fmt::Debug for Born {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Born(key {:?}, {:?})", self.key, self.status)
    }
}

/// Answers of a trusted core, in the order of the requests.
#[derive(Debug)]
pub enum Answer {
    /// To [`TrustedCore::ask`].
    Attested(Result<Signature, Refusal>),
    /// To [`TrustedCore::deal`].
    Dealt(Result<Box<AttestedDealing>, Refusal>),
}

pub type Deliver = Arc<dyn Fn(Answer) + Send + Sync>;

/// Resolves when a trusted core ends without having been dropped.
pub type Lost = oneshot::Receiver<CoreError>;

/// A trusted core in its place.
pub struct TrustedCore {
    core: Behind<Box<Software>, Process>,
    /// Requests beyond [`UNDER_WAY_MAX`]. This queue is limited: the protocol asks for at most one window of
    /// votes without an answer, and key generation for one dealing in each attempt.
    waiting: VecDeque<Ask>,
    /// Number of requests without an answer; at most [`UNDER_WAY_MAX`].
    under_way: usize,
}

/// Maximum number of packets in the socket. With default settings, a socket pair holds more than twice as
/// many of the largest ones, so sending never blocks.
const UNDER_WAY_MAX: usize = 64;

/// A trusted core in the replica's process.
struct Software {
    core: SoftwareCore,
    deliver: Deliver,
    /// Keeps the channel open, since this core is never lost.
    _loses: oneshot::Sender<CoreError>,
}

impl TrustedCore {
    /// Requests an operation. Does not wait for the answer.
    pub fn ask(&mut self, operation: Operation) {
        match &mut self.core {
            Behind::InProcess(software) => {
                let answer = software.core.attest(&operation);
                (software.deliver)(Answer::Attested(answer));
            }
            Behind::Process(_) => self.put(Ask::Attest(operation)),
        }
    }

    /// Requests a dealing. Does not wait for the answer.
    pub fn deal(&mut self, attempt: Box<Attempt>) {
        match &mut self.core {
            Behind::InProcess(software) => {
                let answer = software.core.deal(&attempt).map(Box::new);
                (software.deliver)(Answer::Dealt(answer));
            }
            Behind::Process(_) => self.put(Ask::Deal(attempt)),
        }
    }

    /// Notes that an answer has arrived, and sends the next waiting requests.
    pub fn answered(&mut self) {
        self.under_way = self.under_way.saturating_sub(1);
        self.proceed();
    }

    fn put(&mut self, ask: Ask) {
        self.waiting.push_back(ask);
        self.proceed();
    }

    fn proceed(&mut self) {
        let Behind::Process(process) = &self.core else { return };
        while self.under_way < UNDER_WAY_MAX
            && let Some(ask) = self.waiting.pop_front()
        {
            self.under_way += 1;
            process.send(&ask);
        }
    }
}

/// The whole environment of the core's process. The process locks its address space in memory. Without this
/// variable, its allocator would reserve a gigabyte of that.
pub const ENVIRONMENT: [(&str, &str); 1] = [("MIMALLOC_DISALLOW_ARENA_ALLOC", "1")];

/// How long the process may take to start, and to accept its place. It locks its memory, which may have to be
/// read from disk first.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Why a trusted core does not start, or has ended.
#[derive(Debug, thiserror::Error)]
pub enum CoreError {
    #[error("cannot start the process of the trusted core: {0}")]
    Start(#[source] io::Error),
    /// A system call for the connection fails.
    #[error("cannot communicate with the trusted core: {0}")]
    Talk(#[source] io::Error),
    /// The core sends an unexpected answer.
    #[error(
        "the trusted core (process {pid}) sent a wrong answer, so it may have another version than the replica: {what}"
    )]
    Strange { pid: u32, what: String },
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The TPM does not certify the boot.
    #[error(transparent)]
    Tpm(#[from] tpm::TpmError),
    #[error(
        "the trusted core (process {pid}) is gone: {how}. The replica cannot vote without it, and ends as well. After a \
         restart it has a new core, with which `smrcloud up` readmits it"
    )]
    Gone { pid: u32, how: String },
}

#[cfg(test)]
mod tests;
