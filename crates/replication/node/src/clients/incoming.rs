//! Receives frames of clients. An incomplete frame must arrive at a minimum rate, or its connection ends. All
//! incomplete frames share a limited amount of memory, which they take as their bytes arrive. If it is used
//! up, a frame of the address with the most memory gives way: the one that was silent for longest.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::ended::Ended;
use crate::net::fair_share::{Holder, gives_way};
use crate::net::limits::FrameLimits;

/// First memory of a frame in bytes. It doubles as the frame grows.
const BYTES_AT_FIRST: usize = 4 << 10;

/// The incomplete frames of all clients.
#[derive(Debug)]
pub(crate) struct Receiving {
    limits: FrameLimits,
    table: Mutex<Table>,
}

#[derive(Debug, Default)]
struct Table {
    frames: BTreeMap<u64, Begun>,
    /// Number of the newest frame.
    begun: u64,
    bytes: usize,
}

#[derive(Debug)]
struct Begun {
    address: IpAddr,
    bytes: usize,
    /// Time of its last bytes.
    heard: Instant,
    gives_way: Arc<Notify>,
}

impl Receiving {
    pub(crate) fn new(limits: FrameLimits) -> Receiving {
        Receiving { limits, table: Mutex::default() }
    }

    /// Reads a frame of a client at `address`, in the format of [`smr_transport::frame`].
    pub(crate) async fn frame<R: AsyncRead + Unpin>(
        &self,
        reader: &mut R,
        address: IpAddr,
    ) -> Result<Vec<u8>, Ended> {
        let (place, began, limits) = (self.begin(address), Instant::now(), self.limits);
        let mut length = [0; 4];
        let read = timeout_at(began + limits.grace, reader.read_exact(&mut length)).await;
        read.map_err(|_| Ended::Slow)?.map_err(|_| Ended::Closed)?;
        let length = usize::try_from(u32::from_le_bytes(length)).unwrap_or(usize::MAX);
        if length > limits.bytes_max {
            return Err(Ended::TooLong);
        }
        let mut bytes = Vec::new();
        while bytes.len() < length {
            let missing = length - bytes.len();
            if bytes.len() == bytes.capacity() {
                let more = missing.min(bytes.len().max(BYTES_AT_FIRST));
                place.grow(more);
                bytes.reserve_exact(more);
            }
            let until = began + limits.timeout(bytes.len());
            let mut rest = (&mut *reader).take(missing as u64);
            let read = tokio::select! {
                biased;
                () = place.gives_way.notified() => return Err(Ended::GaveWay),
                read = timeout_at(until, rest.read_buf(&mut bytes)) => read.map_err(|_| Ended::Slow)?,
            };
            if !matches!(read, Ok(1..)) {
                return Err(Ended::Closed);
            }
            place.heard();
        }
        Ok(bytes)
    }

    fn begin(&self, address: IpAddr) -> FrameRoom<'_> {
        let (mut table, gives_way) = (self.table(), Arc::new(Notify::new()));
        table.begun += 1;
        let number = table.begun;
        let frame = Begun { address, bytes: 0, heard: Instant::now(), gives_way: gives_way.clone() };
        table.frames.insert(number, frame);
        FrameRoom { receiving: self, number, gives_way }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table {
    fn remove(&mut self, number: u64) -> Option<Begun> {
        let gone = self.frames.remove(&number)?;
        self.bytes -= gone.bytes;
        Some(gone)
    }
}

/// The memory of an incomplete frame.
struct FrameRoom<'a> {
    receiving: &'a Receiving,
    number: u64,
    gives_way: Arc<Notify>,
}

impl FrameRoom<'_> {
    fn heard(&self) {
        if let Some(frame) = self.receiving.table().frames.get_mut(&self.number) {
            frame.heard = Instant::now();
        }
    }

    /// Takes more memory. If there is too little, a frame gives way, possibly this one.
    fn grow(&self, bytes: usize) {
        let mut table = self.receiving.table();
        let Some(frame) = table.frames.get_mut(&self.number) else { return };
        frame.bytes += bytes;
        table.bytes += bytes;
        while table.bytes > self.receiving.limits.under_way_bytes_max
            && let Some(number) = gives_way(table.frames.iter().map(|(id, frame)| Holder {
                id: *id,
                address: frame.address,
                room: frame.bytes,
                order: (frame.bytes > 0).then_some(frame.heard),
            }))
            && let Some(gone) = table.remove(number)
        {
            gone.gives_way.notify_one();
        }
    }
}

impl Drop for FrameRoom<'_> {
    fn drop(&mut self) {
        self.receiving.table().remove(self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    use smr_transport::frame::write_frame;
    use tokio::io::{AsyncWriteExt, DuplexStream, duplex};
    use tokio::time::timeout;

    const LIMITS: FrameLimits = FrameLimits {
        bytes_max: 1 << 20,
        under_way_bytes_max: 1 << 20,
        grace: Duration::from_secs(60),
        bytes_per_second_min: 1 << 10,
    };

    /// Sends the beginning of a frame. Returns the peer's end, and the result of receiving.
    async fn half(receiving: &Arc<Receiving>, last: u8) -> (DuplexStream, impl Future<Output = Ended>) {
        let (mut ours, mut theirs) = duplex(1 << 20);
        ours.write_all(&(1u32 << 20).to_le_bytes()).await.unwrap();
        ours.write_all(&[7; 300 << 10]).await.unwrap();
        let (of, before) = (receiving.clone(), receiving.table().bytes);
        let address = IpAddr::from([10, 0, 0, last]);
        let read = tokio::spawn(async move { of.frame(&mut theirs, address).await.unwrap_err() });
        while receiving.table().bytes < before + (300 << 10) {
            tokio::task::yield_now().await;
        }
        (ours, async { read.await.unwrap() })
    }

    #[tokio::test]
    async fn where_memory_is_used_up_the_longest_silent_frame_of_the_address_with_most_gives_way() {
        let receiving = Arc::new(Receiving::new(LIMITS));
        let one = half(&receiving, 1).await;
        let _two = half(&receiving, 2).await;
        assert!(receiving.table().bytes <= 2 * (512 << 10), "as much again as has come at most");
        let (mut ours, mut theirs) = duplex(1 << 20);
        let whole = vec![7; 200 << 10];
        write_frame(&mut ours, &whole).await.unwrap();
        let read = receiving.frame(&mut theirs, IpAddr::from([10, 0, 0, 1])).await;
        assert_eq!(read, Ok(whole));
        assert_eq!(one.1.await, Ended::GaveWay);
        assert_eq!(receiving.table().frames.len(), 1);
    }

    #[tokio::test]
    async fn a_slow_frame_that_still_comes_outlasts_one_that_has_stopped() {
        let receiving = Arc::new(Receiving::new(LIMITS));
        let (mut slow, slow_ends) = half(&receiving, 1).await;
        let (_stopped, stopped_ends) = half(&receiving, 1).await;
        let last_heard = || {
            let table = receiving.table();
            table.frames.iter().max_by_key(|(_, frame)| frame.heard).map(|(number, _)| *number)
        };
        // Few bytes, for which the frame has memory already.
        slow.write_all(&[7; 10]).await.unwrap();
        let heard = async {
            while last_heard() != Some(1) {
                tokio::task::yield_now().await;
            }
        };
        timeout(Duration::from_secs(10), heard).await.expect("each read counts");
        let (mut ours, mut theirs) = duplex(1 << 20);
        write_frame(&mut ours, &[7; 100]).await.unwrap();
        receiving.frame(&mut theirs, IpAddr::from([10, 0, 0, 1])).await.unwrap();
        assert_eq!(stopped_ends.await, Ended::GaveWay);
        assert!(timeout(Duration::ZERO, slow_ends).await.is_err(), "it continues");
    }

    #[tokio::test]
    async fn a_frame_that_does_not_continue_is_given_up_however_long_the_connection_may_be_quiet() {
        let grace = Duration::from_millis(1);
        let receiving = Receiving::new(FrameLimits { grace, bytes_per_second_min: 1 << 30, ..LIMITS });
        for begun in [&[0][..], &[8, 0, 0, 0, 1, 2, 3]] {
            let (mut ours, mut theirs) = duplex(64);
            ours.write_all(begun).await.unwrap();
            let read = receiving.frame(&mut theirs, IpAddr::from([10, 0, 0, 1])).await;
            assert_eq!(read, Err(Ended::Slow));
        }
        assert_eq!(receiving.table().bytes, 0);
    }
}
