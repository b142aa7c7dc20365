//! The administrator's side of an agent.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use smr_crypto::{Digest, PublicKey};
use smr_node::program::digest;
use smr_os::files::FileError;
use smr_replica::ZoneGrant;
use smr_text::untrusted::one_line;
use smr_transport::dial::dial;
use smr_transport::frame::{read_frame, write_frame};
use smr_transport::tls::{ChannelKey, ClientStream, Expect, client_config, connect};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::protocol::{ALPN, Answer, Ask, FRAME_BYTES_MAX, InZone, PROGRAM_BYTES_MAX, Start};
use super::token::Token;
use super::transfer::{AboutFiles, FILES_MAX, Incoming, OnPart, Outgoing, PART_TIMEOUT, TransferError, list};
use crate::Handle;
use crate::comparison::COMPARISON_TIMEOUT;
use crate::machine::measuring::{MEASURE_TIMEOUT, ROUND_TRIP_TIMEOUT};
use crate::machine::{Reply, Request, Seen};
use crate::rehearsal::PROGRESSING_TIMEOUT;

/// How long an agent may take to connect, and to answer most questions.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(3);

/// Disk space that a file takes beside its bytes, at most.
const FILE_OVERHEAD_BYTES: u64 = 4 << 10;

/// Gets the bytes that have passed so far, and the bytes of all files.
type OnBytes<'a> = &'a mut (dyn FnMut(u64, u64) + Send);

/// A connection to an agent.
pub struct Client {
    stream: ClientStream<TcpStream>,
    /// The channel key of the agent.
    pub key: PublicKey,
}

impl Client {
    /// Connects to the agent at `address` that has the channel key `agent`.
    ///
    /// # Errors
    /// The agent does not answer, or has another key.
    pub async fn connect(
        address: &str,
        agent: PublicKey,
        administrator: &ChannelKey,
    ) -> Result<Client, AgentError> {
        Client::connect_to(address, Expect::Pinned(agent), administrator).await
    }

    /// Connects to a new agent, and learns its channel key. Only an agent that knows the token can prove it.
    pub(crate) async fn enrol(
        address: &str,
        token: &Token,
        administrator: &ChannelKey,
    ) -> Result<Client, AgentError> {
        let mut client = Client::connect_to(address, Expect::Any, administrator).await?;
        match client.ask(&Ask::Prove, TIMEOUT).await? {
            Answer::Proof(proof) if proof == token.proof(&client.key, &administrator.public()) => Ok(client),
            Answer::Proof(_) => Err(AgentError::Stranger),
            other => Err(unexpected(other)),
        }
    }

    pub(super) async fn connect_to(
        address: &str,
        expect: Expect,
        administrator: &ChannelKey,
    ) -> Result<Client, AgentError> {
        let config = client_config(Some(administrator), expect, ALPN);
        let is_accepted = AtomicBool::new(false);
        let greet = |stream| {
            is_accepted.store(true, Ordering::Relaxed);
            connect(&config, stream)
        };
        let (stream, peer) = dial(address, TIMEOUT, greet).await.map_err(|error| match error.kind() {
            io::ErrorKind::TimedOut if is_accepted.load(Ordering::Relaxed) => AgentError::Mute,
            _ => AgentError::Unreachable(error),
        })?;
        let key = peer.key.ok_or(AgentError::Stranger)?;
        Ok(Client { stream, key })
    }

    /// Whether this is the program of the agent. Agents of some releases do not know the question.
    pub async fn runs(&mut self, program: Digest) -> bool {
        self.ask(&Ask::Runs(program), TIMEOUT).await.is_ok_and(|answer| answer == Answer::Is(true))
    }

    /// Sends a program and its engine, unless the agent has them.
    pub(crate) async fn send_program(&mut self, program: &Path, digest: Digest) -> Result<(), AgentError> {
        if let Some(engine) = smr_pack::named_engine(program) {
            self.send_executable(&program.with_file_name(engine.to_string()), engine).await?;
        }
        self.send_executable(program, digest).await
    }

    async fn send_executable(&mut self, program: &Path, digest: Digest) -> Result<(), AgentError> {
        if self.ask(&Ask::Has(digest), TIMEOUT).await? == Answer::Is(true) {
            return Ok(());
        }
        let file = Outgoing::open(program.to_owned()).await?;
        self.send(&Ask::Program { digest, bytes: file.bytes }).await.map_err(AgentError::Broken)?;
        file.send(&mut self.stream, &mut |_| ()).await?;
        self.done().await
    }

    /// Writes the program with this digest to `to`. After an error, there is no such file.
    pub(crate) async fn fetch_program(&mut self, program: Digest, to: &Path) -> Result<(), AgentError> {
        let part = to.with_added_extension("part");
        let fetched = async {
            self.fetch(AboutFiles::FetchProgram(program), part.clone(), PROGRAM_BYTES_MAX, &mut |_| ())
                .await?;
            if digest(&part)? != program {
                return Err(AgentError::OtherProgram);
            }
            Ok(fs::rename(&part, to).map_err(|error| FileError::io(to, error))?)
        };
        fetched.await.inspect_err(|_| drop(fs::remove_file(&part)))
    }

    /// Copies the stores of the replica into the directory `to`, where they may take `bytes_max`.
    pub(crate) async fn fetch_stores(
        &mut self,
        to: &Path,
        bytes_max: u64,
        on_bytes: OnBytes<'_>,
    ) -> Result<(), AgentError> {
        let files = match self.ask(&Ask::Files(AboutFiles::ListStores), PART_TIMEOUT).await? {
            Answer::Files(files) => files,
            other => return Err(unexpected(other)),
        };
        if files.len() > FILES_MAX || !files.iter().all(|(name, _)| name.is_in_store()) {
            return Err(AgentError::Unexpected("other files than those of a store".to_owned()));
        }
        let of = files.iter().fold(0, |sum: u64, (_, bytes)| sum.saturating_add(*bytes));
        let bytes = of.saturating_add(files.len() as u64 * FILE_OVERHEAD_BYTES);
        if bytes > bytes_max {
            return Err(AgentError::TooLarge { bytes, bytes_max });
        }
        let mut on_part = summing(of, on_bytes);
        for (name, bytes) in files {
            let path = name.within(to);
            self.fetch(AboutFiles::Fetch(name), path, bytes, &mut on_part).await?;
        }
        Ok(())
    }

    /// Copies the files in `from` and in its store to the directory of a replica that has no genesis yet.
    pub(crate) async fn put_files(&mut self, from: &Path, on_bytes: OnBytes<'_>) -> Result<(), AgentError> {
        let files = list(from, &["", "store"])?;
        let mut on_part = summing(files.iter().map(|(_, bytes)| bytes).sum(), on_bytes);
        for (name, _) in files {
            let file = Outgoing::open(name.within(from)).await?;
            self.send(&Ask::Files(AboutFiles::Put(name, file.bytes))).await.map_err(AgentError::Broken)?;
            self.done().await?;
            file.send(&mut self.stream, &mut on_part).await?;
            self.done().await?;
        }
        Ok(())
    }

    /// Asks for one file of at most `bytes_max`, and writes it to `to`.
    pub(super) async fn fetch(
        &mut self,
        file: AboutFiles,
        to: PathBuf,
        bytes_max: u64,
        on_part: OnPart<'_>,
    ) -> Result<(), AgentError> {
        let mode = if matches!(file, AboutFiles::FetchProgram(_)) { 0o700 } else { 0o600 };
        let bytes = match self.ask(&Ask::Files(file), PART_TIMEOUT).await? {
            Answer::Bytes(bytes) if bytes > bytes_max => {
                return Err(AgentError::TooLarge { bytes, bytes_max });
            }
            Answer::Bytes(bytes) => bytes,
            other => return Err(unexpected(other)),
        };
        Incoming::create(to, mode).await?.receive(bytes, &mut self.stream, on_part).await?;
        self.done().await
    }

    /// Waits until the agent confirms a step of a transfer.
    async fn done(&mut self) -> Result<(), AgentError> {
        match self.answer(PART_TIMEOUT).await? {
            Answer::Done => Ok(()),
            other => Err(unexpected(other)),
        }
    }

    /// Starts the replica, unless it runs. Returns its process there.
    ///
    /// # Errors
    /// The agent does not answer, or refuses.
    pub async fn start(&mut self, start: Start) -> Result<Handle, AgentError> {
        match self.ask(&Ask::Start(Box::new(start)), TIMEOUT).await? {
            Answer::Started(process) => Ok(process),
            other => Err(unexpected(other)),
        }
    }

    /// Has the agent obey these keys of the administrator.
    ///
    /// # Errors
    /// The agent does not answer, or refuses.
    pub async fn obey(&mut self, administrators: &[PublicKey]) -> Result<(), AgentError> {
        match self.ask(&Ask::Obey(administrators.to_vec()), TIMEOUT).await? {
            Answer::Done => Ok(()),
            other => Err(unexpected(other)),
        }
    }

    /// # Errors
    /// The agent does not answer, or refuses.
    pub async fn perform(&mut self, request: Request) -> Result<Reply, AgentError> {
        let time_limit = match &request {
            Request::Rehearse { patience_ms, .. } => {
                Duration::from_millis(*patience_ms) + PROGRESSING_TIMEOUT + PART_TIMEOUT
            }
            Request::Compare(_) => COMPARISON_TIMEOUT + PART_TIMEOUT,
            Request::Measure(_) => MEASURE_TIMEOUT + TIMEOUT,
            Request::RoundTrip(_) => ROUND_TRIP_TIMEOUT + TIMEOUT,
            _ => TIMEOUT,
        };
        match self.ask(&Ask::Machine(request), time_limit).await? {
            Answer::Machine(reply) => Ok(*reply),
            other => Err(unexpected(other)),
        }
    }

    /// Looks at the replica as the supervisor of its zone.
    ///
    /// # Errors
    /// The agent does not answer, or refuses.
    pub async fn look_in_zone(&mut self, grant: &ZoneGrant) -> Result<Seen, AgentError> {
        let ask = Ask::Zone { grant: Box::new(grant.clone()), asks: InZone::Look };
        let answer = self.ask(&ask, TIMEOUT).await?;
        let Answer::Machine(reply) = answer else { return Err(unexpected(answer)) };
        let Reply::Seen(seen) = *reply else { return Err(unexpected(Answer::Machine(reply))) };
        Ok(*seen)
    }

    /// Starts the replica again as the supervisor of its zone.
    ///
    /// # Errors
    /// The agent does not answer, or refuses.
    pub async fn start_in_zone(&mut self, grant: &ZoneGrant) -> Result<(), AgentError> {
        let ask = Ask::Zone { grant: Box::new(grant.clone()), asks: InZone::Start };
        match self.ask(&ask, TIMEOUT).await? {
            Answer::Started(_) => Ok(()),
            other => Err(unexpected(other)),
        }
    }

    async fn ask(&mut self, ask: &Ask, time_limit: Duration) -> Result<Answer, AgentError> {
        let sent = timeout(time_limit, self.send(ask)).await.unwrap_or_else(|late| Err(late.into()));
        sent.map_err(AgentError::Broken)?;
        self.answer(time_limit).await
    }

    async fn send(&mut self, ask: &Ask) -> io::Result<()> {
        write_frame(&mut self.stream, &serde_json::to_vec(ask)?).await?;
        self.stream.flush().await
    }

    async fn answer(&mut self, time_limit: Duration) -> Result<Answer, AgentError> {
        let reading = timeout(time_limit, read_frame(&mut self.stream, FRAME_BYTES_MAX)).await;
        let bytes = reading.unwrap_or_else(|late| Err(late.into())).map_err(AgentError::Broken)?;
        let bytes = bytes.ok_or_else(|| AgentError::Broken(io::ErrorKind::UnexpectedEof.into()))?;
        serde_json::from_slice(&bytes).map_err(|error| AgentError::Unexpected(error.to_string()))
    }
}

/// Reports the sum of the parts so far.
fn summing(of: u64, on_bytes: OnBytes<'_>) -> impl FnMut(u64) + Send {
    let mut passed = 0;
    move |bytes| {
        passed += bytes;
        on_bytes(passed, of);
    }
}

fn unexpected(answer: Answer) -> AgentError {
    match answer {
        Answer::Refused(why) => AgentError::Refused(one_line(&why)),
        _ => AgentError::Unexpected("the answer to another question".to_owned()),
    }
}

impl AgentError {
    /// Whether the agent may only not listen yet.
    pub(crate) fn may_pass(&self) -> bool {
        matches!(self, AgentError::Unreachable(_) | AgentError::Mute | AgentError::Broken(_))
            && !self.is_other_agent()
    }

    pub(crate) fn is_timeout(&self) -> bool {
        matches!(self, AgentError::Unreachable(error) if error.kind() == io::ErrorKind::TimedOut)
            || matches!(self, AgentError::Mute)
    }

    /// Whether an agent with another key answers.
    pub(crate) fn is_other_agent(&self) -> bool {
        matches!(self, AgentError::Unreachable(error) if error.kind() == io::ErrorKind::PermissionDenied)
    }
}

#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    #[error("cannot reach the agent: {0}")]
    Unreachable(io::Error),
    /// The port accepts a connection. The agent may be frozen, or another program may listen there.
    #[error("cannot reach the agent: no answer in time")]
    Mute,
    #[error("the connection to the agent broke: {0}")]
    Broken(io::Error),
    #[error("another program answers there, which does not know the token of the agent")]
    Stranger,
    #[error("the agent refuses: {0}")]
    Refused(String),
    #[error("the agent sent a wrong answer, so it may run another version of this program: {}", one_line(.0))]
    Unexpected(String),
    #[error("the agent sent another program than the one with this digest")]
    OtherProgram,
    #[error("the agent has {bytes} bytes to send, and there is room for {bytes_max}")]
    TooLarge { bytes: u64, bytes_max: u64 },
    /// A file on this machine.
    #[error(transparent)]
    File(#[from] FileError),
}

impl From<TransferError> for AgentError {
    fn from(error: TransferError) -> AgentError {
        match error {
            TransferError::Broken(error) => AgentError::Broken(error),
            TransferError::File(error) => AgentError::File(error),
        }
    }
}
