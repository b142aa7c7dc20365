//! Copies blobs between servers, over TLS in which both sides prove the key of the offer.
//!
//! ```text
//!   a verb, a SHA-256 in digits  -->
//!                                <--  the number of bytes, and for GET the bytes; or nothing
//! ```

use std::io::{self, Write};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use smr_offer_state::Sha256;
use smr_transport::tls::{self, ChannelKey, ClientStream, Expect};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::warn;

use crate::blobs::Blobs;

const ALPN: &str = "smrcloud-offer/1";

/// Asks for the bytes.
const GET: u8 = 0;

/// Asks the other server to fetch the blob.
const KEEP: u8 = 1;

/// For a connection, its handshake and each part of a blob.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

const TRANSFER_TIMEOUT: Duration = Duration::from_secs(600);

const CONNECTIONS_MAX: usize = 256;

const PART_BYTES: usize = 256 << 10;

pub(crate) struct Peers {
    key: ChannelKey,
    blobs: Arc<Blobs>,
    /// Of the other servers that run.
    addresses: Mutex<Vec<String>>,
}

impl Peers {
    pub(crate) fn new(key: ChannelKey, blobs: Arc<Blobs>) -> Peers {
        Peers { key, blobs, addresses: Mutex::default() }
    }

    pub(crate) fn set(&self, addresses: Vec<String>) {
        *self.addresses.lock().expect("no holder panics") = addresses;
    }

    /// Fetches a blob, unless this server has it. Returns whether it has it now.
    pub(crate) async fn fetch(&self, name: &Sha256) -> bool {
        let has_it = || self.blobs.path(name).exists();
        for address in self.addresses() {
            if !has_it() {
                // The next server may have it.
                let _ = timeout(TRANSFER_TIMEOUT, self.get(&address, name)).await;
            }
        }
        has_it()
    }

    /// Waits until a second server has these blobs, if another one runs. The others fetch them later.
    pub(crate) async fn spread(&self, names: &[Sha256]) {
        let (addresses, until) = (self.addresses(), Instant::now() + TRANSFER_TIMEOUT);
        for address in &addresses {
            let kept = async {
                for name in names {
                    self.ask(address, KEEP, name).await?.read_u64().await?;
                }
                io::Result::Ok(())
            };
            match timeout_at(until, kept).await.unwrap_or_else(|late| Err(late.into())) {
                Ok(()) => return,
                Err(error) => warn!(%error, server = address, "another server has not taken a file"),
            }
        }
    }

    pub(crate) fn are_none(&self) -> bool {
        self.addresses().is_empty()
    }

    pub(crate) async fn serve(self: Arc<Self>, listener: TcpListener) {
        let slots = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        while let Ok(slot) = slots.clone().acquire_owned().await {
            let peers = self.clone();
            match listener.accept().await {
                Ok((stream, _)) => drop(tokio::spawn(async move {
                    // The other side sees the error.
                    let _ = timeout(TRANSFER_TIMEOUT, peers.answer(stream)).await;
                    drop(slot);
                })),
                Err(_) => sleep(STEP_TIMEOUT).await,
            }
        }
    }

    async fn answer(&self, stream: TcpStream) -> io::Result<()> {
        let config = tls::server_config(&self.key, &[ALPN]);
        let (mut stream, peer) = timeout(STEP_TIMEOUT, tls::accept(&config, stream)).await??;
        if peer.key != Some(self.key.public()) {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        let (verb, mut digits) = (stream.read_u8().await?, [0; 64]);
        stream.read_exact(&mut digits).await?;
        let name: Sha256 = String::from_utf8_lossy(&digits).parse().map_err(io::Error::other)?;
        if verb == KEEP {
            self.fetch(&name).await;
        }
        let file = tokio::fs::File::open(self.blobs.path(&name)).await?;
        stream.write_u64(file.metadata().await?.len()).await?;
        if verb == GET {
            tokio::io::copy_buf(&mut tokio::io::BufReader::with_capacity(PART_BYTES, file), &mut stream)
                .await?;
        }
        stream.shutdown().await
    }

    async fn get(&self, address: &str, name: &Sha256) -> io::Result<()> {
        let mut stream = self.ask(address, GET, name).await?;
        let bytes = timeout(STEP_TIMEOUT, stream.read_u64()).await??;
        let (mut draft, mut part) = (self.blobs.draft()?, vec![0; PART_BYTES]);
        while draft.bytes() < bytes {
            match timeout(STEP_TIMEOUT, stream.read(&mut part)).await?? {
                0 => break,
                read => draft.write_all(&part[..read])?,
            }
        }
        if draft.name() != *name {
            return Err(io::ErrorKind::InvalidData.into());
        }
        self.blobs.finish(draft).await.map(drop)
    }

    async fn ask(&self, address: &str, verb: u8, name: &Sha256) -> io::Result<ClientStream<TcpStream>> {
        let config = tls::client_config(Some(&self.key), Expect::Pinned(self.key.public()), ALPN);
        let connected = async { tls::connect(&config, TcpStream::connect(address).await?).await };
        let (mut stream, _) = timeout(STEP_TIMEOUT, connected).await??;
        stream.write_all(&[&[verb], name.to_string().as_bytes()].concat()).await?;
        stream.flush().await?;
        Ok(stream)
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        self.addresses.lock().expect("no holder panics").clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn server(seed: u8) -> (Arc<Peers>, String, tempfile::TempDir) {
        let (dir, listener) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap());
        let blobs = Arc::new(Blobs::open(dir.path().to_owned()).unwrap());
        let peers = Arc::new(Peers::new(ChannelKey::from_seed(&[seed; 32]), blobs));
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(peers.clone().serve(listener));
        (peers, address, dir)
    }

    #[tokio::test]
    async fn a_blob_reaches_a_second_server_whole_or_not_at_all_and_no_stranger() {
        let ((first, at_first, _a), (second, at_second, _b)) = (server(1).await, server(1).await);
        first.set(vec![at_second]);
        second.set(vec![at_first.clone()]);
        let mut draft = first.blobs.draft().unwrap();
        draft.write_all(&vec![7; 3 * PART_BYTES]).unwrap();
        let (name, _) = first.blobs.finish(draft).await.unwrap();
        first.spread(std::slice::from_ref(&name)).await;
        assert_eq!(std::fs::read(second.blobs.path(&name)).unwrap().len(), 3 * PART_BYTES);

        let config = tls::client_config(Some(&ChannelKey::from_seed(&[2; 32])), Expect::Any, ALPN);
        let (mut stranger, _) =
            tls::connect(&config, TcpStream::connect(at_first).await.unwrap()).await.unwrap();
        let _ = stranger.write_all(&[&[GET], name.to_string().as_bytes()].concat()).await;
        assert!(stranger.read_u64().await.is_err());

        std::fs::remove_file(second.blobs.path(&name)).unwrap();
        std::fs::write(first.blobs.path(&name), "damaged").unwrap();
        assert!(!second.fetch(&name).await);
    }
}
