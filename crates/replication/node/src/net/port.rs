//! Chooses the port of a replica. Peers and clients know the port, so a restarted replica takes the same one
//! if possible. Another program may have taken it meanwhile.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::time::Duration;

use smr_transport::tls::ChannelKey;
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::net::channel::{Dialer, Role};

/// The lowest port that a new replica prefers, because well-known services use lower ones.
const LOWEST: u16 = 10_000;

/// The range of ports that Linux assigns to outgoing connections, as two numbers.
const OUTGOING_FILE: &str = "/proc/sys/net/ipv4/ip_local_port_range";

/// The assumed range if [`OUTGOING_FILE`] cannot be read. It covers the defaults of Linux (from 32,768) and
/// of other systems (RFC 6335, section 6).
const OUTGOING: RangeInclusive<u16> = 32_768..=u16::MAX;

/// Number of ports that a new replica tries before it lets the system choose.
const TRIES: usize = 64;

/// How long a replica waits for a known port. The port may belong to a process that is about to end, or to a
/// short connection.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);

const POLL: Duration = Duration::from_millis(100);

/// Listens at an address. With port 0, it takes a free port that few programs would take while this replica
/// is down. If a known port is in use, it waits for `time_limit`. If peers can learn another port, the
/// replica passes its key as `moves`, and then takes another port.
pub(crate) async fn bind(
    at: SocketAddr,
    moves: Option<&ChannelKey>,
    time_limit: Duration,
) -> io::Result<TcpListener> {
    if at.port() == 0 {
        return bind_new(at.ip()).await;
    }
    match TcpListener::bind(at).await {
        Err(error) if is_taken(&error) => warn!(%at, "its address is in use; waiting until it is free"),
        bound => return bound,
    }
    let Some(own) = moves else { return bind_once_free(at, time_limit).await };
    let holder = Dialer::new(own, own.public(), Role::Peer, &at.to_string());
    match tokio::join!(bind_once_free(at, time_limit), holder.dial(time_limit)) {
        // Two processes of one replica would vote against each other.
        (Err(error), Ok(_)) if is_taken(&error) => {
            Err(io::Error::new(error.kind(), "another process of this replica listens there"))
        }
        (Err(error), Err(_)) if is_taken(&error) => {
            warn!(%at, "its address stays in use; listening at another port");
            bind_new(at.ip()).await
        }
        (bound, _) => bound,
    }
}

async fn bind_once_free(at: SocketAddr, time_limit: Duration) -> io::Result<TcpListener> {
    let began = Instant::now();
    loop {
        match TcpListener::bind(at).await {
            Err(error) if is_taken(&error) && began.elapsed() < time_limit => sleep(POLL).await,
            bound => return bound,
        }
    }
}

/// Listens at a free port that few programs would take while this replica is down.
pub(crate) async fn bind_new(ip: IpAddr) -> io::Result<TcpListener> {
    let outgoing = std::fs::read_to_string(OUTGOING_FILE).ok().and_then(|numbers| range(&numbers));
    let ports = apart_from(&outgoing.unwrap_or(OUTGOING));
    let count = u32::from(ports.end() - ports.start()) + 1;
    for _ in 0..TRIES {
        let drawn = getrandom::u32().map_err(io::Error::other)? % count;
        let port = ports.start() + u16::try_from(drawn).expect("drawn below the number of ports");
        match TcpListener::bind(SocketAddr::new(ip, port)).await {
            Err(error) if is_taken(&error) => {}
            bound => return bound,
        }
    }
    TcpListener::bind(SocketAddr::new(ip, 0)).await
}

fn range(numbers: &str) -> Option<RangeInclusive<u16>> {
    let mut numbers = numbers.split_whitespace().map(|number| number.parse::<u16>().ok());
    Some(numbers.next()??..=numbers.next()??)
}

/// The ports that the system does not assign to outgoing connections: those below its range or those above,
/// whichever are more. If there are none, all ports from [`LOWEST`].
fn apart_from(outgoing: &RangeInclusive<u16>) -> RangeInclusive<u16> {
    let below = LOWEST..=outgoing.start().saturating_sub(1);
    let above = outgoing.end().checked_add(1).map(|first| first.max(LOWEST)..=u16::MAX);
    let above = above.unwrap_or(below.clone());
    let apart = if below.len() >= above.len() { below } else { above };
    if apart.is_empty() { LOWEST..=u16::MAX } else { apart }
}

fn is_taken(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::AddrInUse
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::channel::{Acceptor, Arrived};
    use std::net::Ipv4Addr;

    const SOON: Duration = Duration::from_millis(1);

    #[tokio::test]
    async fn a_known_port_is_waited_for_and_given_up_only_where_others_can_learn_of_another() {
        let own = ChannelKey::from_seed(&[1; 32]);
        let first = bind((Ipv4Addr::LOCALHOST, 0).into(), None, TIMEOUT).await.unwrap();
        let address = first.local_addr().unwrap();
        assert!(is_taken(&bind(address, None, SOON).await.unwrap_err()));
        let moved = bind(address, Some(&own), SOON).await.unwrap().local_addr().unwrap();
        assert!(moved.ip() == address.ip() && moved.port() != address.port(), "{moved}");
        let again = tokio::spawn(async move { bind(address, None, TIMEOUT).await });
        tokio::task::yield_now().await;
        assert!(!again.is_finished());
        drop(first);
        assert_eq!(again.await.unwrap().unwrap().local_addr().unwrap(), address);
    }

    #[tokio::test]
    async fn a_replica_does_not_move_away_from_another_process_of_itself() {
        let own = ChannelKey::from_seed(&[1; 32]);
        let itself = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = itself.local_addr().unwrap();
        let answer = async {
            let arrived = Arrived::hear(itself.accept().await.unwrap().0, TIMEOUT).await.unwrap();
            Acceptor::new(&own).accept(arrived, TIMEOUT).await.unwrap()
        };
        let (_, bound) = tokio::join!(answer, bind(address, Some(&own), Duration::from_secs(1)));
        assert!(bound.unwrap_err().to_string().contains("another process of this replica"));
    }

    #[test]
    fn new_ports_are_none_that_the_system_gives_to_connections() {
        let apart = |numbers| apart_from(&range(numbers).unwrap());
        assert_eq!(apart("32768\t60999\n"), 10_000..=32_767);
        assert_eq!(apart("1024 50000"), 50_001..=65_535);
        assert_eq!(apart("15000 65535"), 10_000..=14_999);
        assert_eq!(apart("1024 65535"), 10_000..=65_535, "there are no others");
        assert_eq!(range("many"), None);
    }
}
