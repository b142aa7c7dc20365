//! The agent itself: accepts connections, and performs what the administrator asks for.

mod transfers;
mod zone;

use std::fs::File;
use std::io;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smr_crypto::{Digest, PublicKey};
use smr_node::delivered;
use smr_node::identity::{IdentityError, seed_file};
use smr_node::local::Local;
use smr_node::monitoring::MonitoringAddress;
use smr_node::node::finished::finished;
use smr_node::serve::GENESIS_FILE;
use smr_node::trusted::tpm::Device;
use smr_node::{ExitReport, running};
use smr_os::files::{self, FileError, Secrecy, write_atomically};
use smr_plan::Place;
use smr_transport::dial::prepare;
use smr_transport::frame::{read_frame, write_frame};
use smr_transport::tls::{ChannelKey, ServerConfig, ServerStream, accept, server_config};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use super::programs::Programs;
use super::protocol::{ALPN, Answer, Ask, FRAME_BYTES_MAX, Start};
use super::restarts::{Exit, Restarts};
use super::token::Token;
use crate::comparison::Compare;
use crate::machine::{Reply, Request};
use crate::process::here::perform;
use crate::process::{Processes, no_process};
use crate::{Handle, Launch, Lifetime, ProviderError, any, stop_all};

/// Most connections that have not proven a key yet. Those of the administrator are not limited.
const HANDSHAKES_MAX: usize = 256;

/// Most connections with other keys than the administrator's, so that they leave room to it.
const OTHERS_MAX: usize = 32;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// After this time without a question, a connection ends.
const IDLE: Duration = Duration::from_secs(120);

/// How long the replica may take to end with its agent.
const END_TIMEOUT: Duration = Duration::from_secs(8);

/// Between two looks at the process of the replica.
const LOOK_AGAIN: Duration = Duration::from_millis(500);

/// The process of the agent, for the place that ends it.
const PID_FILE: &str = "pid";

/// This file shows that the token was used.
const ENROLLED_FILE: &str = "enrolled";

/// What an agent prints when it listens.
pub const LISTENS: &str = "listening\n";

/// Exit code of an agent whose port is in use.
pub const PORT_TAKEN: u8 = 98;

/// The administrator's current keys, unless the command line names it.
const ADMINISTRATORS_FILE: &str = "administrators.json";

const LAST_FILE: &str = "replica.json";

const LAST_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Debug)]
pub struct AgentOptions {
    /// For all files of the agent and its replica. Created if it is missing.
    pub dir: PathBuf,
    pub port: u16,
    pub administrator: PublicKey,
    /// Needed at the first start only.
    pub token: Option<Token>,
}

pub struct Agent {
    /// Shows that the agent runs.
    _lock: File,
    options: AgentOptions,
    key: ChannelKey,
    listener: TcpListener,
    shared: Arc<Shared>,
}

struct Shared {
    dir: PathBuf,
    /// The first of the agent's ports. A container may publish it as another one.
    port: u16,
    programs: Programs,
    processes: Processes,
    last: Mutex<Option<Last>>,
    /// Locked after `last`.
    restarts: Mutex<Restarts>,
    began: Instant,
    others: Semaphore,
    /// The administrator's keys, the present one last.
    administrators: RwLock<Vec<PublicKey>>,
}

/// The last start of the replica.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Last {
    start: Start,
    handle: Handle,
    /// Whether the replica starts again, after an exit and with the agent.
    #[serde(rename = "goes_on")]
    resumes: bool,
}

impl Agent {
    /// Opens or creates the directory and the channel key, and listens.
    ///
    /// # Errors
    /// The directory or the port cannot be used.
    pub async fn begin(options: AgentOptions) -> Result<Agent, ServeError> {
        let lock = running::begin(&options.dir)?;
        let lock = lock.ok_or_else(|| ServeError::Runs { dir: options.dir.clone() })?;
        write_atomically(
            &options.dir.join(PID_FILE),
            std::process::id().to_string().as_bytes(),
            Secrecy::Public,
        )?;
        let key = ChannelKey::from_seed(&*seed_file(&options.dir.join("agent.seed"))?);
        // This port comes first, so that only one of two new agents tries the others.
        let listener = bind(options.port).await?;
        // The replica has run at the others before, or finds them free.
        for port in
            (options.port + 1..options.port + Place::PORTS_PER_REPLICA).filter(|_| options.token.is_some())
        {
            bind(port).await?;
        }
        let later = files::read_json(&options.dir.join(ADMINISTRATORS_FILE), LAST_BYTES_MAX)?;
        let administrators = later.unwrap_or_else(|| vec![options.administrator]);
        let last: Option<Last> = files::read_json(&options.dir.join(LAST_FILE), LAST_BYTES_MAX)?;
        let shared = Shared {
            dir: options.dir.clone(),
            port: options.port,
            programs: Programs::in_dir(options.dir.join(smr_pack::PROGRAMS_DIR))?,
            processes: Processes::default(),
            last: Mutex::new(last),
            restarts: Mutex::default(),
            began: Instant::now(),
            others: Semaphore::new(OTHERS_MAX),
            administrators: RwLock::new(administrators),
        };
        Ok(Agent { _lock: lock, options, key, listener, shared: Arc::new(shared) })
    }

    /// Serves the administrator until `stopped`. The replica ends with the agent, and starts again with it.
    ///
    /// # Errors
    /// The replica cannot be ended.
    pub async fn serve(self, stopped: impl Future<Output = ()>) -> Result<(), ServeError> {
        self.shared.resume().await;
        let config = server_config(&self.key, &[ALPN]);
        let handshakes = Arc::new(Semaphore::new(HANDSHAKES_MAX));
        let accepting = async {
            loop {
                match self.listener.accept().await {
                    Ok((stream, _)) => {
                        // Without a place, the connection ends here.
                        let Ok(place) = handshakes.clone().try_acquire_owned() else { continue };
                        // If this fails, the connection has ended.
                        let _ = prepare(&stream);
                        tokio::spawn(self.session(stream, config.clone(), place));
                    }
                    // For example too many open files.
                    Err(error) => {
                        warn!(%error, "cannot accept a connection");
                        sleep(Duration::from_millis(100)).await;
                    }
                }
            }
        };
        tokio::select! {
            () = accepting => {}
            () = self.shared.restart_after_exits() => {}
            () = stopped => {}
        }
        let last = self.shared.last.lock().await.clone();
        let handles: Vec<Handle> = last.into_iter().map(|last| last.handle).collect();
        stop_all(&self.shared.processes, &handles, END_TIMEOUT).await?;
        Ok(())
    }

    /// A connection, from its handshake to its end.
    fn session(
        &self,
        stream: TcpStream,
        config: Arc<ServerConfig>,
        handshake: OwnedSemaphorePermit,
    ) -> impl Future<Output = ()> + use<> {
        let (administrator, shared) = (self.options.administrator, self.shared.clone());
        let token = self.options.token.clone();
        let proof = token.map(|token| token.proof(&self.key.public(), &administrator));
        async move {
            let Ok(Ok((mut stream, peer))) = timeout(HANDSHAKE_TIMEOUT, accept(&config, stream)).await else {
                return;
            };
            drop(handshake);
            let is_obeyed = || peer.key.is_some_and(|key| shared.administrators().contains(&key));
            if !is_obeyed() {
                let Ok(_place) = shared.others.try_acquire() else { return };
                return zone::serve(&shared, &administrator, peer.key, &mut stream).await;
            }
            while let Ok(Ok(Some(bytes))) = timeout(IDLE, read_frame(&mut stream, FRAME_BYTES_MAX)).await {
                // The key may have been replaced since the connection began.
                if !is_obeyed() {
                    return;
                }
                let answer = match serde_json::from_slice(&bytes) {
                    Ok(ask) => shared.answer(ask, proof, &mut stream).await,
                    Err(error) => Err(error.into()),
                };
                let answer = answer.unwrap_or_else(|error| Answer::Refused(error.to_string()));
                if send(&mut stream, &answer).await.is_err() {
                    return;
                }
            }
        }
    }
}

async fn send(stream: &mut ServerStream<TcpStream>, answer: &Answer) -> io::Result<()> {
    write_frame(stream, &serde_json::to_vec(answer).expect("an answer has text keys only")).await?;
    stream.flush().await
}

/// Any reason why the agent cannot do what it was asked for. The administrator gets it as text.
type Failure = Box<dyn std::error::Error + Send + Sync>;

impl Shared {
    async fn answer(
        &self,
        ask: Ask,
        proof: Option<Digest>,
        stream: &mut ServerStream<TcpStream>,
    ) -> Result<Answer, Failure> {
        let enrolled = self.dir.join(ENROLLED_FILE);
        // After any other question the administrator has pinned the key, so the token must not serve again.
        if ask != Ask::Prove && !enrolled.exists() {
            write_atomically(&enrolled, b"", Secrecy::Public)?;
        }
        Ok(match ask {
            Ask::Prove => match proof.filter(|_| !enrolled.exists()) {
                Some(proof) => Answer::Proof(proof),
                None => return Err("this agent has proven its key before".into()),
            },
            Ask::Runs(program) => Answer::Is(self.programs.is_own(program)),
            Ask::Has(program) => Answer::Is(self.programs.claim(program)),
            Ask::Program { digest, bytes } => {
                self.programs.receive(digest, bytes, stream).await?;
                Answer::Done
            }
            Ask::Start(start) => Answer::Started(self.start(*start).await?),
            Ask::Obey(administrators) if administrators.is_empty() => return Err("no key is left".into()),
            Ask::Obey(administrators) => {
                let json = serde_json::to_vec(&administrators)?;
                write_atomically(&self.dir.join(ADMINISTRATORS_FILE), &json, Secrecy::Public)?;
                *self.administrators.write().unwrap_or_else(PoisonError::into_inner) = administrators;
                Answer::Done
            }
            Ask::Machine(request) => Answer::Machine(Box::new(self.perform(request).await?)),
            Ask::Files(ask) => transfers::answer(ask, &self.replica(), &self.programs, stream).await?,
            Ask::Zone { .. } => return Err("the administrator needs no grant".into()),
        })
    }

    fn administrators(&self) -> Vec<PublicKey> {
        self.administrators.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Starts the replica again if it ran when the agent ended.
    async fn resume(&self) {
        let resumes = self.last.lock().await.as_ref().is_some_and(|last| last.resumes);
        if resumes && let Err(error) = self.start_again().await {
            warn!(%error, "cannot start the replica");
        }
    }

    async fn restart_after_exits(&self) {
        loop {
            sleep(LOOK_AGAIN).await;
            // The lock lasts until the start, so no order to stop comes in between.
            let mut last = self.last.lock().await;
            let Some(exit) =
                last.as_ref().filter(|last| last.resumes).and_then(|last| self.exit(&last.handle))
            else {
                continue;
            };
            let is_due = self.restarts.lock().await.is_due(exit, self.began.elapsed());
            if is_due {
                info!(cause = exit.cause.map(tracing::field::display), "the replica has exited");
                if let Err(error) = self.start_as_before(&mut last).await {
                    warn!(%error, "cannot start the replica");
                }
            }
        }
    }

    /// `None` while the process runs.
    fn exit(&self, handle: &Handle) -> Option<Exit> {
        let dir = self.replica();
        (!self.processes.is_alive(handle)).then(|| Exit {
            cause: ExitReport::read(&dir, handle.pid()).map(|report| report.cause),
            has_genesis: dir.join(GENESIS_FILE).exists(),
            has_finished: finished(&dir).is_some(),
        })
    }

    /// Starts the replica as the last time, unless it runs. Returns its process.
    pub(super) async fn start_again(&self) -> Result<Handle, Failure> {
        self.start_as_before(&mut *self.last.lock().await).await
    }

    async fn start_as_before(&self, last: &mut Option<Last>) -> Result<Handle, Failure> {
        let before = last.as_ref().ok_or("the administrator has not started the replica yet")?;
        if !before.resumes {
            return Err("the administrator has stopped the replica".into());
        }
        if let Some(running) = self.before_start(last.as_ref()).await {
            return Ok(running);
        }
        // The administrator may have sent the replica other clients and settings since.
        let start = Start { local: Local::read(&self.replica())?, ..before.start.clone() };
        self.start_as(last, start)
    }

    /// Starts the replica, unless it runs. Returns its process.
    async fn start(&self, start: Start) -> Result<Handle, Failure> {
        let mut last = self.last.lock().await;
        if let Some(running) = self.before_start(last.as_ref()).await {
            return Ok(running);
        }
        let program = start.program;
        let handle = self.start_as(&mut last, start)?;
        // A program that stays only takes up space. A restart keeps them all: one may be rehearsing.
        let _ = self.programs.keep_only(&[vec![program], delivered::programs(&self.replica())].concat());
        Ok(handle)
    }

    /// The process of the replica, if it runs. Otherwise notes the attempt to start it.
    async fn before_start(&self, last: Option<&Last>) -> Option<Handle> {
        let running = last.map(|last| last.handle.clone()).filter(|handle| self.processes.is_alive(handle));
        if running.is_none() {
            self.restarts.lock().await.attempted(self.began.elapsed());
        }
        running
    }

    fn start_as(&self, last: &mut Option<Last>, start: Start) -> Result<Handle, Failure> {
        let workers = start.workers.unwrap_or_else(cores);
        let launch = Launch {
            program: self.programs.path(start.program),
            dir: self.replica(),
            listen: any(self.port + 1),
            advertised: Some(start.address.clone()),
            metrics: Some(if start.has_metrics {
                MonitoringAddress::At(any(self.port + 2))
            } else {
                MonitoringAddress::Off
            }),
            workers,
            command_threads: workers,
            limits: start.limits,
            lifetime: Lifetime::WithParent,
            core: start.core,
            tpm: start.tpm.as_deref().map(Device::from_str).transpose()?,
            local: start.local.clone(),
            right: start.right,
            spot: None,
        };
        let handle = self.processes.start_now(&launch)?;
        info!(pid = handle.pid(), "the replica starts");
        self.keep(last.insert(Last { start, handle: handle.clone(), resumes: true }))?;
        Ok(handle)
    }

    pub(super) async fn perform(&self, request: Request) -> Result<Reply, Failure> {
        let mut last = self.last.lock().await;
        if matches!(request, Request::AskToEnd | Request::Kill)
            && let Some(last) = last.as_mut().filter(|last| last.resumes)
        {
            last.resumes = false;
            *self.restarts.lock().await = Restarts::default();
            self.keep(last)?;
        }
        let handle = last.as_ref().map_or_else(no_process, |last| last.handle.clone());
        if let Request::Deliver(_) = request {
            perform(&self.processes, &handle, &self.replica(), request).await?;
            let programs = delivered::programs(&self.replica());
            if let Some((last, first)) = last.as_mut().zip(programs.first()) {
                last.start.program = *first;
                self.keep(last)?;
                let _ = self.programs.keep_only(&programs);
            }
            return Ok(Reply::Done);
        }
        // A request may take long, and others continue meanwhile.
        drop(last);
        let request = match request {
            Request::Rehearse { program, patience_ms, stage } => {
                let program = self.programs.named(&program).ok_or("the program has no digest for a name")?;
                Request::Rehearse { program, patience_ms, stage }
            }
            Request::Compare(compare) => return self.compare(compare).await,
            request => request,
        };
        Ok(perform(&self.processes, &handle, &self.replica(), request).await?)
    }

    /// Deletes the programs afterwards, except those of the replica. A comparison outlasts an interrupted
    /// command, so a later command may need them by then.
    async fn compare(&self, mut compare: Compare) -> Result<Reply, Failure> {
        for program in &mut compare.programs {
            *program = self.programs.named(program).ok_or("the program has no digest for a name")?;
        }
        let loans = compare.programs.each_ref().map(|program| self.programs.lend(program));
        let compared = compare.perform(&self.replica()).await;
        let last = self.last.lock().await;
        let runs = last.iter().map(|last| last.start.program).chain(delivered::programs(&self.replica()));
        let runs: Vec<PathBuf> = runs.map(|program| self.programs.path(program)).collect();
        for loan in loans.iter().filter(|loan| !runs.contains(&loan.path)) {
            self.programs.remove(loan);
        }
        Ok(Reply::Compared(compared))
    }

    pub(super) fn replica(&self) -> PathBuf {
        self.dir.join("replica")
    }

    fn keep(&self, last: &Last) -> Result<(), FileError> {
        let json = serde_json::to_vec(last).expect("plain data with text keys");
        write_atomically(&self.dir.join(LAST_FILE), &json, Secrecy::Secret)
    }
}

/// The processor cores that this machine or its container has.
fn cores() -> NonZeroUsize {
    std::thread::available_parallelism().unwrap_or(NonZeroUsize::MIN)
}

async fn bind(port: u16) -> Result<TcpListener, ServeError> {
    TcpListener::bind(any(port)).await.map_err(|error| match error.kind() {
        io::ErrorKind::AddrInUse => ServeError::Taken { port },
        _ => ServeError::Bind { port, error },
    })
}

#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    #[error("another agent runs in {dir}")]
    Runs { dir: PathBuf },
    #[error("port {port} is in use")]
    Taken { port: u16 },
    #[error("cannot listen at port {port}: {error}")]
    Bind { port: u16, error: io::Error },
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Key(#[from] IdentityError),
    #[error(transparent)]
    Provider(#[from] ProviderError),
}
