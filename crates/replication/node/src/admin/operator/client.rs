//! The administrator's side of the operator interface.

use std::io;
use std::time::Duration;

use smr_crypto::PublicKey;
use smr_replica::witness::Accepted;
use smr_replica::{ReadmissionCertificate, ZoneGrant};
use smr_text::untrusted::one_line;
use smr_transport::frame::{read_frame, write_frame};
use smr_transport::tls::{ChannelKey, ClientStream};
use smr_wire::Slot;
use tokio::io::{AsyncWriteExt, BufReader, ReadHalf, WriteHalf};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{Answer, Ask, NodeStatus, Order};
use crate::admin::backup::{Part, Question};
use crate::admin::statement::SignedServiceStatement;
use crate::admin::tuned::Tuned;
use crate::dir::local::Local;
use crate::net::channel::{Dialer, Role};
use crate::store::tail::{Excerpt, Query};

const ANSWER_BYTES_MAX: usize = 4 << 20;

/// Has room for the largest batch.
const EXCERPT_BYTES_MAX: usize = 72 << 20;

/// A connection to one replica. It proves the administrator's key, and accepts only the replica's channel
/// key.
pub struct Client {
    reader: BufReader<ReadHalf<ClientStream<TcpStream>>>,
    writer: WriteHalf<ClientStream<TcpStream>>,
    time_limit: Duration,
}

impl Client {
    /// Connects to the replica at `address` with the channel key `replica`. `time_limit` applies to
    /// this call and for each later question.
    ///
    /// # Errors
    /// [`OperatorError::Unreachable`].
    pub async fn connect(
        address: &str,
        replica: PublicKey,
        administrator: &ChannelKey,
        time_limit: Duration,
    ) -> Result<Client, OperatorError> {
        let dialer = Dialer::new(administrator, replica, Role::Operator, address);
        let stream = dialer.dial(time_limit).await.map_err(OperatorError::Unreachable)?;
        let (reader, writer) = tokio::io::split(stream);
        Ok(Client { reader: BufReader::new(reader), writer, time_limit })
    }

    /// As [`Client::connect`], as the supervisor of a zone, whose key has this grant.
    ///
    /// # Errors
    /// No connection, or the replica refuses the grant.
    pub async fn connect_in_zone(
        address: &str,
        replica: PublicKey,
        key: &ChannelKey,
        grant: ZoneGrant,
        time_limit: Duration,
    ) -> Result<Client, OperatorError> {
        let mut client = Client::connect(address, replica, key, time_limit).await?;
        client.send(Ask::Zone(Box::new(grant)), &Answer::Granted).await?;
        Ok(client)
    }

    /// Asks for the status of the replica.
    ///
    /// # Errors
    /// The connection fails, or the replica refuses.
    pub async fn status(&mut self) -> Result<NodeStatus, OperatorError> {
        match self.ask(Ask::Status).await? {
            Answer::Status(status) => Ok(sanitized(*status)),
            other => Err(unexpected(other)),
        }
    }

    /// Asks for the service key as this replica knows it; `None` before key generation has ended. The caller
    /// has to verify the statement.
    ///
    /// # Errors
    /// The connection fails, or the replica refuses.
    pub async fn service(&mut self) -> Result<Option<SignedServiceStatement>, OperatorError> {
        match self.ask(Ask::Service).await? {
            Answer::Service(statement) => Ok(statement),
            other => Err(unexpected(other)),
        }
    }

    /// Sends a readmission certificate for the replica's new incarnation.
    ///
    /// # Errors
    /// The connection fails, or the replica refuses.
    pub async fn readmit(&mut self, readmission: ReadmissionCertificate) -> Result<(), OperatorError> {
        self.send(Ask::Readmit(readmission), &Answer::Readmitted).await
    }

    /// Sends an order to the replica.
    ///
    /// # Errors
    /// The connection fails, or the replica refuses.
    pub async fn order(&mut self, order: Order) -> Result<(), OperatorError> {
        self.send(Ask::Order(order), &Answer::Ordered).await
    }

    /// Sends a signed order, which the replica offers to the log until it has taken effect.
    ///
    /// # Errors
    /// The connection fails, or the replica refuses.
    pub async fn submit(&mut self, order: impl Into<smr_replica::Order>) -> Result<(), OperatorError> {
        self.order(Order::Signed(order.into())).await
    }

    /// Orders a replica whose replay differs in `slot` to give up the history that it witnessed.
    ///
    /// # Errors
    /// The connection fails, or the replica refuses.
    pub async fn accept_replay(&mut self, slot: Slot, accepted: Accepted) -> Result<(), OperatorError> {
        self.send(Ask::AcceptReplay { slot, accepted }, &Answer::Ordered).await
    }

    /// Orders a replica in memory to write its state and its log to disk, within `time_limit`. If that
    /// succeeds, it never votes or answers a client again.
    ///
    /// # Errors
    /// The connection fails, or the replica cannot write them.
    pub async fn dump(mut self, time_limit: Duration) -> Result<(), OperatorError> {
        self.time_limit = time_limit;
        self.send(Ask::Dump, &Answer::Ordered).await
    }

    /// Links the replica to the other one of a planned replacement.
    ///
    /// # Errors
    /// The connection fails, or the replica refuses.
    pub async fn pair(&mut self, pairing: smr_replica::Pairing) -> Result<(), OperatorError> {
        self.send(Ask::Pair(Box::new(pairing)), &Answer::Ordered).await
    }

    /// Configures the clients that the replica accepts, and its local settings.
    ///
    /// # Errors
    /// The connection fails, or the replica refuses.
    pub async fn adapt(&mut self, local: Local) -> Result<(), OperatorError> {
        let access = if local.is_closed { Ask::Close } else { Ask::Access(local.clients) };
        self.send(access, &Answer::Ordered).await?;
        self.send(Ask::Settings(local.settings), &Answer::Ordered).await?;
        let Some(checkpoints) = local.checkpoints else { return Ok(()) };
        self.send(Ask::Checkpoints(checkpoints), &Answer::Ordered).await
    }

    /// Sends the replica the current addresses of all members, ordered by id, each as `host:port`. It holds
    /// at once and after a restart, and clients of the replica learn it.
    ///
    /// # Errors
    /// The connection fails, or the replica refuses.
    pub async fn addresses(&mut self, addresses: Vec<String>) -> Result<(), OperatorError> {
        self.send(Ask::Addresses(addresses), &Answer::Ordered).await
    }

    /// Stops the replica.
    ///
    /// # Errors
    /// The connection fails, or the replica refuses.
    pub async fn stop(&mut self) -> Result<(), OperatorError> {
        self.send(Ask::Stop, &Answer::Stopping).await
    }

    /// Sends an order, and waits for its confirmation.
    async fn send(&mut self, ask: Ask, confirmation: &Answer) -> Result<(), OperatorError> {
        let answer = self.ask(ask).await?;
        if answer == *confirmation { Ok(()) } else { Err(unexpected(answer)) }
    }

    /// The data that follows the answer to a question for a backup.
    pub(crate) async fn data(&mut self, question: Question) -> Result<Vec<u8>, OperatorError> {
        match self.ask(Ask::Backup(question)).await? {
            Answer::Data => self.frame(ANSWER_BYTES_MAX).await,
            other => Err(unexpected(other)),
        }
    }

    /// Asks for ended slots. The replica keeps them from the first such question on.
    ///
    /// # Errors
    /// The connection fails, or the replica refuses.
    pub async fn tail(&mut self, query: Query) -> Result<Excerpt, OperatorError> {
        self.send(Ask::Tail(query), &Answer::Data).await?;
        Excerpt::decode(&self.frame(EXCERPT_BYTES_MAX).await?).map_err(OperatorError::Unexpected)
    }

    /// As [`Client::chunks`], within so many sections. A replica that does not know the limit sends more.
    ///
    /// # Errors
    /// The connection fails, or the replica refuses.
    pub async fn chunks_within(
        &mut self,
        section: u32,
        chunk: u8,
        sections_max: usize,
    ) -> Result<Vec<Part>, OperatorError> {
        match self.send(Ask::Chunks { section, chunk, sections_max }, &Answer::Data).await {
            Err(error) if error.is_unknown() => return self.chunks(section, chunk).await,
            sent => sent?,
        }
        let data = self.frame(ANSWER_BYTES_MAX).await?;
        smr_wire::decode(&data, data.len()).map_err(|error| OperatorError::Unexpected(error.to_string()))
    }

    /// Asks for the number of chunks of each section of the kept snapshot.
    ///
    /// # Errors
    /// The connection fails, or the replica refuses.
    pub async fn lengths(&mut self) -> Result<Vec<u8>, OperatorError> {
        self.send(Ask::Lengths, &Answer::Data).await?;
        self.frame(ANSWER_BYTES_MAX).await
    }

    async fn ask(&mut self, ask: Ask) -> Result<Answer, OperatorError> {
        let sending = async {
            write_frame(&mut self.writer, &serde_json::to_vec(&ask)?).await?;
            self.writer.flush().await
        };
        let sent = timeout(self.time_limit, sending).await;
        sent.map_err(|_| OperatorError::Silent(self.time_limit))?.map_err(OperatorError::Broken)?;
        let answer = self.frame(ANSWER_BYTES_MAX).await?;
        serde_json::from_slice(&answer).map_err(|error| OperatorError::Unexpected(error.to_string()))
    }

    async fn frame(&mut self, bytes_max: usize) -> Result<Vec<u8>, OperatorError> {
        let bytes = timeout(self.time_limit, read_frame(&mut self.reader, bytes_max)).await;
        let bytes =
            bytes.map_err(|_| OperatorError::Silent(self.time_limit))?.map_err(OperatorError::Broken)?;
        bytes.ok_or_else(|| OperatorError::Broken(closed()))
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("operator::Client")
    }
}

impl OperatorError {
    /// Whether the program of the replica does not know the question.
    #[must_use]
    pub fn is_unknown(&self) -> bool {
        // The words of serde for a name that its enum does not have.
        matches!(self, OperatorError::Refused(why) if why.starts_with("unknown variant"))
    }
}

/// `status` with all its texts as single lines: a faulty replica may send any text.
fn sanitized(status: NodeStatus) -> NodeStatus {
    let sanitized = |text: Option<String>| text.map(|text| one_line(&text));
    NodeStatus {
        ceremony: one_line(&status.ceremony),
        not_restarted: sanitized(status.not_restarted),
        healing: sanitized(status.healing),
        halted: sanitized(status.halted),
        tuned: Tuned::sanitized(&status.tuned),
        ..status
    }
}

fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "the replica closed it")
}

fn unexpected(answer: Answer) -> OperatorError {
    match answer {
        Answer::Refused(why) => OperatorError::Refused(why),
        _ => OperatorError::Unexpected("the answer to another question".to_owned()),
    }
}

/// Why a question to a replica failed.
#[derive(Debug, thiserror::Error)]
pub enum OperatorError {
    /// No connection, or the other side has another key.
    #[error("cannot reach the replica: {0}")]
    Unreachable(#[source] io::Error),
    #[error("the connection to the replica broke: {0}")]
    Broken(#[source] io::Error),
    #[error("the replica did not answer within {0:?}")]
    Silent(Duration),
    #[error("the replica refuses: {}", one_line(.0))]
    Refused(String),
    #[error("the replica sent a wrong answer, so it may run another version of this program: {}", one_line(.0))]
    Unexpected(String),
}
