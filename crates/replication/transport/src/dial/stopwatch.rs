//! Times the TCP handshake of a connection, so that no busy processor looks like a distance.
//!
//! The kernels make that handshake, whatever their programs do. But a busy program learns late that it is
//! done. So the result is the last time at which the handshake was seen to be incomplete: load can only
//! shorten it.

#![allow(clippy::disallowed_methods, reason = "it measures real time")]

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use socket2::{SockRef, Socket};
use tokio::net::{TcpSocket, TcpStream};

/// A lost first packet is repeated after a second (RFC 6298), so longer times do not show a distance.
const ROUND_TRIP_MS_MAX: u64 = 900;

/// The pause between two looks grows to this part of the time so far.
const PRECISION: u64 = 32;

/// Connects to `ip`, and returns the round trip in ms if the handshake shows it.
pub(super) async fn connect(ip: SocketAddr) -> io::Result<(TcpStream, Option<u64>)> {
    let socket = if ip.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    let watched = SockRef::from(&socket).try_clone()?;
    let mut connecting = pin!(socket.connect(ip));
    // The first poll sends the first packet.
    tokio::select! {
        biased;
        stream = &mut connecting => return Ok((stream?, Some(0))),
        () = std::future::ready(()) => {}
    }
    let waited_ms = watch(watched);
    let stream = connecting.await?;
    Ok((stream, Some(waited_ms.load(Relaxed)).filter(|ms| *ms <= ROUND_TRIP_MS_MAX)))
}

/// Counts until `socket` is connected or the count is dropped. A thread does so, since a busy runtime could
/// miss the whole handshake.
fn watch(socket: Socket) -> Arc<AtomicU64> {
    let (began, waited_ms) = (Instant::now(), Arc::new(AtomicU64::new(0)));
    let count = Arc::downgrade(&waited_ms);
    if socket.peer_addr().is_err() {
        tokio::task::spawn_blocking(move || {
            while let Some(count) = count.upgrade()
                && let Ok(ms) = u64::try_from(began.elapsed().as_millis())
                && socket.peer_addr().is_err()
            {
                count.store(ms, Relaxed);
                std::thread::sleep(Duration::from_millis((ms / PRECISION).max(1)));
            }
        });
    }
    waited_ms
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn busy_programs_at_both_ends_do_not_look_like_a_distance() {
        let never_accepts = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let busy = async { std::thread::sleep(Duration::from_millis(200)) };
        let (connected, ()) = tokio::join!(connect(never_accepts.local_addr().unwrap()), busy);
        assert!(connected.unwrap().1.unwrap() < 200);
    }
}
