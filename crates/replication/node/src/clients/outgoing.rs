//! Holds messages back until their client reads them. The event loop cannot wait for a client, and a slow
//! client keeps its connection as long as it reads. So a reply takes the first of these that has room:
//!
//! 1. the memory of its connection;
//! 2. a reserve that all connections share;
//! 3. none: the client gets `Busy` in place of the reply, and asks again.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use smr_transport::frame::add_frame;
use smr_wire::frames::SentCertificate;
use smr_wire::{FromContact, Hint};
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::ended::Ended;
use super::message::ClientMessage;
use crate::net::limits::Limits;
use crate::net::outbox::{Outbox, OutboxLimits, Put};

/// Size of the reserve: the largest replies to a full window of commands.
pub(crate) const RESERVE_BYTES: usize = 128 << 20;

/// Most waiting messages that answer no request, such as new certificates.
const NEWS_MAX: usize = 64;

/// Bytes that are combined into one write. Low, because each client may have such a buffer.
const WRITE_BYTES: usize = 16 << 10;

/// The messages that wait for one client.
pub(crate) struct Sending {
    outbox: Outbox<Queued>,
    own: OutboxLimits,
    /// A permit is a byte.
    reserve: Arc<Semaphore>,
    stall_max: Duration,
    taken: Notify,
}

struct Queued {
    message: ClientMessage,
    _reserved: Option<OwnedSemaphorePermit>,
}

impl Sending {
    pub(crate) fn new(limits: &Limits, reserve: Arc<Semaphore>) -> Sending {
        // Commands in flight get their replies also while no further request is read.
        let frames_max = limits.client_outbox.frames_max + limits.client_in_flight_max + NEWS_MAX;
        Sending {
            outbox: Outbox::new(OutboxLimits { frames_max, bytes_max: usize::MAX }),
            own: limits.client_outbox,
            reserve,
            stall_max: limits.client_in_flight_for,
            taken: Notify::new(),
        }
    }

    /// Queues a message, or `Busy` in place of a reply without room.
    pub(crate) fn say(&self, message: impl Into<ClientMessage>) -> Put {
        let message: ClientMessage = message.into();
        let bytes = smr_wire::encoded_len(&message.frame);
        let mut reserved = None;
        if let Some((about, _)) = message.outcome()
            && self.outbox.size().bytes + bytes > self.own.bytes_max
        {
            let permits = u32::try_from(bytes).unwrap_or(u32::MAX);
            reserved = self.reserve.clone().try_acquire_many_owned(permits).ok();
            if reserved.is_none() {
                return self.say(FromContact::Hint { about: Some(about), hint: Hint::Busy });
            }
        }
        self.outbox.put_or_close(Queued { message, _reserved: reserved }, bytes)
    }

    /// Queues a push while half of the client's own room is free. The client reads the events that it misses.
    pub(crate) fn offer(&self, push: &ClientMessage) {
        let size = self.outbox.size();
        if size.frames < self.own.frames_max / 2
            && size.bytes + smr_wire::encoded_len(&push.frame) <= self.own.bytes_max / 2
        {
            self.say(push.clone());
        }
    }

    /// Whether a new request should wait, so that the rest of the reserve serves commands that already run.
    pub(crate) fn is_congested(&self) -> bool {
        self.reserve.available_permits() < RESERVE_BYTES / 2 && self.outbox.size().bytes > self.own.bytes_max
    }

    /// Waits until few enough messages wait. Each frame of a client may cause another one.
    pub(crate) async fn room(&self) {
        while self.outbox.size().frames >= self.own.frames_max {
            self.taken.notified().await;
        }
    }

    pub(crate) fn is_written(&self) -> bool {
        self.outbox.is_written()
    }

    pub(crate) fn close(&self) {
        self.outbox.close();
    }

    /// Writes messages until the queue is closed, or the connection breaks or stalls.
    pub(crate) async fn write_all<W: AsyncWrite + Unpin>(&self, mut writer: W) -> Ended {
        let mut sent = SentCertificate::default();
        while let Some(messages) = self.outbox.take(WRITE_BYTES).await {
            self.taken.notify_one();
            let bytes = frames_of(messages, &mut sent);
            let written = tokio::select! {
                biased;
                written = self.write(&mut writer, &bytes) => written,
                // Otherwise a client that does not read would keep a connection that another one replaced.
                () = self.outbox.closed() => break,
            };
            match written {
                Ok(()) => {}
                // Usually the system notices first; see `smr_transport::dial::SILENCE_MAX`.
                Err(error) if error.kind() == io::ErrorKind::TimedOut => break,
                Err(_) => return Ended::Closed,
            }
        }
        Ended::Lagging
    }

    async fn write<W: AsyncWrite + Unpin>(&self, writer: &mut W, mut rest: &[u8]) -> io::Result<()> {
        while !rest.is_empty() {
            if timeout(self.stall_max, writer.write_buf(&mut rest)).await?? == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
        }
        timeout(self.stall_max, writer.flush()).await?
    }
}

fn frames_of(messages: Vec<Queued>, sent: &mut SentCertificate) -> Vec<u8> {
    let length = messages.iter().map(|queued| 4 + smr_wire::encoded_len(&queued.message.frame)).sum();
    let mut bytes = Vec::with_capacity(length);
    for Queued { message, .. } in messages {
        let certificate = message.certificate.and_then(|certificate| sent.update(&certificate));
        for frame in certificate.iter().chain([&message.frame]) {
            add_frame(&mut bytes, |bytes| smr_wire::encode_onto(bytes, frame));
        }
    }
    bytes
}

#[cfg(test)]
pub(crate) mod tests {
    use std::pin::pin;

    use smr_transport::frame::read_frame;
    use smr_wire::client::CommandId;
    use smr_wire::frames::ContactFrame;
    use smr_wire::{Outcome, Reply, ReplyProof, RequestNumber, SessionId, Slot};
    use tokio::io::duplex;

    use super::*;

    const LARGE: usize = 200_000;

    const LONG: Duration = Duration::from_secs(30);

    fn limits() -> Limits {
        Limits::for_config(&smr_replica::Config::default(), 4)
    }

    fn sending(limits: &Limits) -> Sending {
        Sending::new(limits, Arc::new(Semaphore::new(RESERVE_BYTES)))
    }

    fn reply(number: u64, bytes: usize) -> FromContact {
        let about = CommandId { session: SessionId(1), number: RequestNumber(number) };
        let proof = ReplyProof::Channel { slot: Slot(1) };
        FromContact::Reply(Reply { about, outcome: Outcome::Answer(vec![7; bytes]), proof })
    }

    /// The waiting messages, which count as being written until the next call; `None` if the queue is closed.
    pub(crate) async fn take(sending: &Sending) -> Option<Vec<ContactFrame>> {
        let taken = timeout(Duration::ZERO, sending.outbox.take(usize::MAX)).await.unwrap_or(Some(vec![]))?;
        Some(taken.into_iter().map(|queued| queued.message.frame).collect())
    }

    #[tokio::test]
    async fn a_burst_of_large_replies_reaches_a_client_that_reads_later() {
        let sending = sending(&limits());
        (0..64).for_each(|number| assert_eq!(sending.say(reply(number, LARGE)), Put::Queued));
        let (contact, mut client) = duplex(16 << 10);
        let read = async {
            for number in 0..64 {
                let bytes = read_frame(&mut client, 1 << 20).await.unwrap().unwrap();
                assert!(bytes == smr_wire::encode(&reply(number, LARGE)), "reply {number}");
            }
        };
        tokio::select! {
            ended = sending.write_all(contact) => panic!("{ended:?}"),
            () = read => assert_eq!(sending.reserve.available_permits(), RESERVE_BYTES),
        }
    }

    #[tokio::test]
    async fn a_client_that_uses_up_the_reserve_gets_hints_and_takes_no_memory_of_other_connections() {
        let reserve = Arc::new(Semaphore::new(5 * LARGE + LARGE / 2));
        let [slow, other] = [(); 2].map(|()| Sending::new(&limits(), reserve.clone()));
        (0..20).for_each(|number| assert_eq!(slow.say(reply(number, LARGE)), Put::Queued));
        assert_eq!(other.say(reply(0, LARGE)), Put::Queued);
        assert!(slow.is_congested() && !other.is_congested());
        assert!(take(&other).await == Some(vec![reply(0, LARGE).into()]));
        let said = take(&slow).await.unwrap();
        // Ten replies fit into the memory of the connection.
        assert!(
            said[..15].iter().all(|message| matches!(message, ContactFrame::Basic(FromContact::Reply(_))))
        );
        let about = Some(CommandId { session: SessionId(1), number: RequestNumber(15) });
        assert_eq!((said.len(), &said[15]), (20, &FromContact::Hint { about, hint: Hint::Busy }.into()));
    }

    #[tokio::test]
    async fn requests_wait_while_too_many_messages_do() {
        let limits = limits();
        let sending = sending(&limits);
        for _ in 0..limits.client_outbox.frames_max + limits.client_in_flight_max {
            assert_eq!(sending.say(reply(1, 0)), Put::Queued);
        }
        let mut room = pin!(sending.room());
        assert!(timeout(Duration::ZERO, &mut room).await.is_err());
        tokio::select! {
            ended = sending.write_all(tokio::io::sink()) => panic!("{ended:?}"),
            room = timeout(LONG, room) => room.expect("the client has read"),
        }
    }

    #[tokio::test]
    async fn a_client_that_reads_nothing_loses_its_connection() {
        let sending = sending(&Limits { client_in_flight_for: Duration::from_millis(1), ..limits() });
        let (contact, _client) = duplex(1);
        assert_eq!(sending.say(reply(1, 0)), Put::Queued);
        assert_eq!(timeout(LONG, sending.write_all(contact)).await, Ok(Ended::Lagging));
    }

    #[tokio::test]
    async fn a_client_that_reads_nothing_does_not_keep_its_connection_once_it_gave_way() {
        let sending = sending(&limits());
        let (contact, _client) = duplex(1);
        assert_eq!(sending.say(reply(1, 0)), Put::Queued);
        let mut writing = pin!(sending.write_all(contact));
        assert!(timeout(Duration::ZERO, &mut writing).await.is_err(), "no byte more is taken");
        sending.close();
        assert_eq!(timeout(LONG, writing).await, Ok(Ended::Lagging));
    }
}
