//! TCP connections to an [`Address`]. Its name is looked up for each connection, so a machine may change its
//! IP addresses, and no answer of a name server outlives the connection that it was asked for.
//!
//! A name may have several IP addresses, of which some do not answer, often all of one family. As in RFC 8305
//! ("happy eyeballs"), the families take turns, and the next address begins soon if the last one is silent.

mod stopwatch;

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::address::Address;

/// Pause before the next of several attempts begins. Source: RFC 8305, section 8.
const NEXT_AFTER: Duration = Duration::from_millis(250);

/// Time for a machine to answer the first packet. Linux repeats it after 1 s and then waits 2 s more. A new
/// attempt finds a machine that is back sooner.
const ANSWER_MAX: Duration = Duration::from_secs(2);

/// Most IP addresses of a name that are tried.
const IPS_MAX: usize = 16;

/// A connection ends if the other machine acknowledges no byte for this time, or if its program takes none
/// from a full buffer. So a shorter time would end connections to programs that are merely busy.
pub const SILENCE_MAX: Duration = Duration::from_secs(5);

/// Connects to `address` within `time_limit`. `greet` proves that the right program answers. If it fails, as
/// where two programs have the same port on different IP addresses of a machine, the next IP address follows.
///
/// # Errors
/// The text is no address, the name is unknown, or the last error of its IP addresses.
pub async fn dial<T, E, F>(
    address: &str,
    time_limit: Duration,
    greet: impl Fn(TcpStream) -> F,
) -> Result<T, E>
where
    E: From<io::Error>,
    F: Future<Output = Result<T, E>>,
{
    Ok(dial_by(address, time_limit, plain, greet).await?.0)
}

/// As [`dial`], and returns the round trip to the other machine in ms, if the TCP handshake shows it.
///
/// # Errors
/// As [`dial`].
pub async fn dial_timed<T, E, F>(
    address: &str,
    time_limit: Duration,
    greet: impl Fn(TcpStream) -> F,
) -> Result<(T, Option<u64>), E>
where
    E: From<io::Error>,
    F: Future<Output = Result<T, E>>,
{
    dial_by(address, time_limit, |ip| Box::pin(stopwatch::connect(ip)), greet).await
}

/// Gives a connection, and perhaps its round trip in ms.
type Handshake = Pin<Box<dyn Future<Output = io::Result<(TcpStream, Option<u64>)>> + Send>>;

fn plain(ip: SocketAddr) -> Handshake {
    Box::pin(async move { Ok((TcpStream::connect(ip).await?, None)) })
}

async fn dial_by<T, E, F>(
    address: &str,
    time_limit: Duration,
    handshake: fn(SocketAddr) -> Handshake,
    greet: impl Fn(TcpStream) -> F,
) -> Result<(T, Option<u64>), E>
where
    E: From<io::Error>,
    F: Future<Output = Result<T, E>>,
{
    let until = Instant::now() + time_limit;
    let ips = timeout_at(until, look_up(address)).await.map_err(|_| late())??;
    reach(ips, until, handshake, greet).await
}

fn late() -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, "no answer in time")
}

async fn reach<T, E, F>(
    mut left: Vec<SocketAddr>,
    until: Instant,
    handshake: fn(SocketAddr) -> Handshake,
    greet: impl Fn(TcpStream) -> F,
) -> Result<(T, Option<u64>), E>
where
    E: From<io::Error>,
    F: Future<Output = Result<T, E>>,
{
    loop {
        let (stream, ip, round_trip_ms) =
            timeout_at(until, connect(&left, handshake)).await.map_err(|_| late())??;
        left.retain(|other| *other != ip);
        // A program that accepts connections and says nothing must not use up the time of the others.
        let share = (until - Instant::now()) / u32::try_from(left.len() + 1).unwrap_or(1);
        let greeted = timeout(share, greet(stream)).await.unwrap_or_else(|_| Err(late().into()));
        if greeted.is_ok() || left.is_empty() {
            return Ok((greeted?, round_trip_ms));
        }
    }
}

/// Prepares a new connection of either side: small messages leave at once, and the system ends it soon after
/// the other machine has vanished. By default, Linux would retry for 15 minutes (tcp(7), `tcp_retries2`), and
/// wait for ever on an idle connection.
///
/// # Errors
/// The connection has ended already.
pub fn prepare(stream: &TcpStream) -> io::Result<()> {
    prepare_for(stream, SILENCE_MAX)
}

/// As [`prepare`], with `silence` in place of [`SILENCE_MAX`].
///
/// # Errors
/// As [`prepare`].
pub fn prepare_for(stream: &TcpStream, silence: Duration) -> io::Result<()> {
    stream.set_nodelay(true)?;
    // An idle connection has nothing to acknowledge, so it needs probes.
    let second = Duration::from_secs(1);
    let probes = TcpKeepalive::new().with_time((silence / 2).max(second)).with_interval(second);
    let socket = SockRef::from(stream);
    socket.set_tcp_keepalive(&probes)?;
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(silence))?;
    Ok(())
}

/// Runs `attempts` until one succeeds. Each begins when the ones before have failed, or after a short pause.
///
/// # Errors
/// The error of the last one in order; `None` without attempts.
pub async fn first<T, E, F>(attempts: impl IntoIterator<Item = F>) -> Result<T, Option<E>>
where
    T: Send + 'static,
    E: Send + 'static,
    F: Future<Output = Result<T, E>> + Send + 'static,
{
    let mut waiting: VecDeque<F> = attempts.into_iter().collect();
    let mut running = JoinSet::new();
    let mut last = None;
    let mut begun = 0;
    loop {
        if let Some(next) = waiting.pop_front() {
            begun += 1;
            let place = begun;
            running.spawn(async move { (place, next.await) });
        }
        let ended = tokio::select! {
            ended = running.join_next() => ended,
            () = sleep(NEXT_AFTER), if !waiting.is_empty() => continue,
        };
        match ended {
            None => return Err(last.map(|(_, error)| error)),
            Some(Ok((_, Ok(done)))) => return Ok(done),
            Some(Ok((place, Err(error)))) => {
                if last.as_ref().is_none_or(|(at, _)| *at < place) {
                    last = Some((place, error));
                }
            }
            Some(Err(panicked)) => std::panic::resume_unwind(panicked.into_panic()),
        }
    }
}

async fn look_up(address: &str) -> io::Result<Vec<SocketAddr>> {
    let address: Address =
        address.parse().map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    let found = lookup_host(address.to_string()).await;
    let found = found.map_err(|error| io::Error::new(error.kind(), format!("cannot look it up: {error}")))?;
    let found = in_turns(&found.collect::<Vec<_>>());
    if found.is_empty() {
        return Err(io::Error::new(io::ErrorKind::NotFound, "the name has no IP address"));
    }
    Ok(found)
}

/// The order of the resolver, but with both families in turns.
fn in_turns(found: &[SocketAddr]) -> Vec<SocketAddr> {
    let is_first = |ip: &SocketAddr| found.first().is_some_and(|first| first.is_ipv4() == ip.is_ipv4());
    let (one, other): (Vec<SocketAddr>, Vec<SocketAddr>) = found.iter().partition(|ip| is_first(ip));
    let mut ordered = Vec::new();
    for place in 0..found.len() {
        ordered.extend(one.get(place).into_iter().chain(other.get(place)));
    }
    ordered.truncate(IPS_MAX);
    ordered
}

async fn connect(
    ips: &[SocketAddr],
    handshake: fn(SocketAddr) -> Handshake,
) -> io::Result<(TcpStream, SocketAddr, Option<u64>)> {
    let attempt = |ip: SocketAddr| async move {
        let late = |_| io::Error::new(io::ErrorKind::TimedOut, "the machine does not answer");
        let (stream, round_trip_ms) = timeout(ANSWER_MAX, handshake(ip)).await.map_err(late)??;
        prepare(&stream)?;
        Ok((stream, ip, round_trip_ms))
    };
    first(ips.iter().copied().map(attempt)).await.map_err(|error| error.expect("there is an address"))
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::net::Ipv4Addr;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    const LOCALHOST: Ipv4Addr = Ipv4Addr::LOCALHOST;

    const TIMEOUT: Duration = Duration::from_secs(30);

    #[tokio::test]
    async fn a_connection_through_which_nothing_comes_ends_soon() {
        let listener = TcpListener::bind((LOCALHOST, 0)).await.unwrap();
        let mut stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (_reads_nothing, _) = listener.accept().await.unwrap();
        prepare_for(&stream, Duration::from_millis(300)).unwrap();
        let write = async { while stream.write_all(&[0; 1 << 16]).await.is_ok() {} };
        timeout(TIMEOUT, write).await.unwrap();
    }

    #[tokio::test]
    async fn of_several_ip_addresses_the_one_of_the_right_program_is_used() {
        let listen = async |ip| TcpListener::bind((ip, 0)).await.unwrap();
        let (wrong, silent, right) =
            (listen(LOCALHOST).await, listen(LOCALHOST).await, listen(LOCALHOST).await);
        let ips = [&wrong, &silent, &right].map(|listener| listener.local_addr().unwrap());
        tokio::spawn(async move { while wrong.accept().await.is_ok() {} });
        tokio::spawn(async move { right.accept().await.unwrap().0.write_all(b"k").await });
        let greet = |mut stream: TcpStream| async move { stream.read_u8().await };
        let until = Instant::now() + Duration::from_secs(3);
        assert_eq!(reach(ips.to_vec(), until, plain, greet).await.unwrap().0, b'k');
    }

    #[tokio::test]
    async fn what_cannot_be_reached_is_named_with_the_reason() {
        let error = async |address: &str| {
            let greet = |stream| async { Ok::<TcpStream, io::Error>(stream) };
            dial(address, TIMEOUT, greet).await.unwrap_err().to_string()
        };
        assert!(error("here").await.contains("no port"));
        let free = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
        assert!(error(&free.to_string()).await.contains("refused"));
    }

    #[tokio::test]
    async fn a_silent_attempt_does_not_hold_up_the_next_and_the_last_error_counts() {
        type Attempt = std::pin::Pin<Box<dyn Future<Output = Result<u8, u8>> + Send>>;
        let silent = || Box::pin(pending()) as Attempt;
        let ends = |with: Result<u8, u8>| Box::pin(async move { with }) as Attempt;
        assert_eq!(first([silent(), ends(Err(1)), ends(Ok(2))]).await, Ok(2));
        assert_eq!(first([ends(Err(1)), ends(Err(2))]).await, Err(Some(2)));
        assert_eq!(first(Vec::<Attempt>::new()).await, Err(None));
    }

    #[test]
    fn the_families_take_turns_beginning_with_the_one_that_the_system_prefers() {
        let ips = |ports: &[&str]| ports.iter().map(|ip| ip.parse().unwrap()).collect::<Vec<SocketAddr>>();
        let found = ips(&["[::1]:1", "[::2]:1", "[::3]:1", "10.0.0.1:1"]);
        assert_eq!(in_turns(&found), ips(&["[::1]:1", "10.0.0.1:1", "[::2]:1", "[::3]:1"]));
        assert_eq!(in_turns(&[]), []);
    }
}
