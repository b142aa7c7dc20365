//! The administrator's side of an agent.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use smr_crypto::{Digest, PublicKey};
use smr_replica::ZoneGrant;
use smr_transport::dial::dial;
use smr_transport::frame::{read_frame, write_frame};
use smr_transport::tls::{ChannelKey, ClientStream, Expect, client_config, connect};
use smr_transport::untrusted::one_line;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::protocol::{ALPN, Answer, Ask, FRAME_BYTES_MAX, InZone, PROGRAM_PART_BYTES, Start};
use super::token::Token;
use crate::provider::Handle;
use crate::provider::machine::{Reply, Request, Seen};

/// How long an agent may take to connect, and to answer most questions.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(3);

/// How long a part of a program may take, also over a slow line.
const PART_TIMEOUT: Duration = Duration::from_secs(60);

/// A connection to an agent.
pub(crate) struct Client {
    stream: ClientStream<TcpStream>,
    /// The channel key of the agent.
    pub(crate) key: PublicKey,
}

impl Client {
    /// Connects to the agent at `address` that has the channel key `agent`.
    pub(crate) async fn connect(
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

    async fn connect_to(
        address: &str,
        expect: Expect,
        administrator: &ChannelKey,
    ) -> Result<Client, AgentError> {
        let config = client_config(Some(administrator), expect, ALPN);
        let connected = dial(address, TIMEOUT, |stream| connect(&config, stream)).await;
        let (stream, peer) = connected.map_err(AgentError::Unreachable)?;
        let key = peer.key.ok_or(AgentError::Stranger)?;
        Ok(Client { stream, key })
    }

    /// Whether this is the program of the agent. Agents of some releases do not know the question.
    pub(crate) async fn runs(&mut self, program: Digest) -> bool {
        self.ask(&Ask::Runs(program), TIMEOUT).await.is_ok_and(|answer| answer == Answer::Is(true))
    }

    /// Sends a program, unless the agent has it.
    pub(crate) async fn send_program(&mut self, program: &Path, digest: Digest) -> Result<(), AgentError> {
        if self.ask(&Ask::Has(digest), TIMEOUT).await? == Answer::Is(true) {
            return Ok(());
        }
        let mut file = File::open(program).map_err(AgentError::Broken)?;
        let bytes = file.metadata().map_err(AgentError::Broken)?.len();
        let sending = async {
            self.send(&Ask::Program { digest, bytes }).await?;
            let mut part = vec![0; PROGRAM_PART_BYTES];
            loop {
                let read = file.read(&mut part)?;
                if read == 0 {
                    return Ok(());
                }
                timeout(PART_TIMEOUT, write_frame(&mut self.stream, &part[..read])).await??;
            }
        };
        sending.await.map_err(AgentError::Broken)?;
        self.stream.flush().await.map_err(AgentError::Broken)?;
        match self.answer(PART_TIMEOUT).await? {
            Answer::Done => Ok(()),
            other => Err(unexpected(other)),
        }
    }

    /// Starts the replica, unless it runs. Returns its process there.
    pub(crate) async fn start(&mut self, start: Start) -> Result<Handle, AgentError> {
        match self.ask(&Ask::Start(Box::new(start)), TIMEOUT).await? {
            Answer::Started(process) => Ok(process),
            other => Err(unexpected(other)),
        }
    }

    /// Has the agent obey these keys of the administrator.
    pub(crate) async fn obey(&mut self, administrators: &[PublicKey]) -> Result<(), AgentError> {
        match self.ask(&Ask::Obey(administrators.to_vec()), TIMEOUT).await? {
            Answer::Done => Ok(()),
            other => Err(unexpected(other)),
        }
    }

    pub(crate) async fn perform(&mut self, request: Request) -> Result<Reply, AgentError> {
        let time_limit = match &request {
            Request::Rehearse { patience_ms, .. } => Duration::from_millis(*patience_ms) + PART_TIMEOUT,
            _ => TIMEOUT,
        };
        match self.ask(&Ask::Machine(request), time_limit).await? {
            Answer::Machine(reply) => Ok(*reply),
            other => Err(unexpected(other)),
        }
    }

    /// Looks at the replica as the supervisor of its zone.
    pub(crate) async fn look_in_zone(&mut self, grant: &ZoneGrant) -> Result<Seen, AgentError> {
        let ask = Ask::Zone { grant: Box::new(grant.clone()), asks: InZone::Look };
        let answer = self.ask(&ask, TIMEOUT).await?;
        let Answer::Machine(reply) = answer else { return Err(unexpected(answer)) };
        let Reply::Seen(seen) = *reply else { return Err(unexpected(Answer::Machine(reply))) };
        Ok(*seen)
    }

    /// Starts the replica again as the supervisor of its zone.
    pub(crate) async fn start_in_zone(&mut self, grant: &ZoneGrant) -> Result<(), AgentError> {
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

fn unexpected(answer: Answer) -> AgentError {
    match answer {
        Answer::Refused(why) => AgentError::Refused(one_line(&why)),
        _ => AgentError::Unexpected("the answer to another question".to_owned()),
    }
}

impl AgentError {
    /// Whether the agent may only not listen yet.
    pub(crate) fn may_pass(&self) -> bool {
        matches!(self, AgentError::Unreachable(_) | AgentError::Broken(_)) && !self.is_other_agent()
    }

    pub(crate) fn is_timeout(&self) -> bool {
        matches!(self, AgentError::Unreachable(error) if error.kind() == io::ErrorKind::TimedOut)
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
    #[error("the connection to the agent broke: {0}")]
    Broken(io::Error),
    #[error("another program answers there, which does not know the token of the agent")]
    Stranger,
    #[error("the agent refuses: {0}")]
    Refused(String),
    #[error("the agent sent a wrong answer, so it may run another version of this program: {}", one_line(.0))]
    Unexpected(String),
}
