//! The places of requests, which last until the response is written. A connection has only a part of them, so
//! a caller that does not read keeps out no other one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use smr_gateway::Connection;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// This also bounds the small responses.
const PLACES_MAX: usize = 8192;

/// Further requests of a connection wait for its own earlier ones.
const OF_CONNECTION_MAX: usize = PLACES_MAX / 4;

pub(crate) struct Places {
    all: Permits,
    shares: Mutex<BTreeMap<Connection, Weak<Share>>>,
}

impl Places {
    pub(crate) fn new() -> Arc<Places> {
        Arc::new(Places { all: Permits::new(PLACES_MAX), shares: Mutex::default() })
    }

    /// `None` if the gateway is full.
    pub(crate) async fn take(self: &Arc<Self>, connection: Connection) -> Option<Place> {
        let share = self.share(connection);
        let permits = [share.own.take().await, Arc::clone(&self.all.places).try_acquire_owned().ok()?];
        Some(Place { share, _permits: permits })
    }

    /// Waits if the gateway is full.
    pub(crate) async fn take_in_turn(self: &Arc<Self>, connection: Connection) -> Place {
        let share = self.share(connection);
        Place { _permits: [share.own.take().await, self.all.take().await], share }
    }

    fn share(self: &Arc<Self>, connection: Connection) -> Arc<Share> {
        let mut shares = self.shares();
        let known = shares.entry(connection).or_default();
        known.upgrade().unwrap_or_else(|| {
            let share = Arc::new(Share {
                places: Arc::clone(self),
                connection,
                own: Permits::new(OF_CONNECTION_MAX),
            });
            *known = Arc::downgrade(&share);
            share
        })
    }

    fn shares(&self) -> MutexGuard<'_, BTreeMap<Connection, Weak<Share>>> {
        self.shares.lock().expect("nothing panics under this lock")
    }
}

pub(crate) struct Place {
    share: Arc<Share>,
    _permits: [OwnedSemaphorePermit; 2],
}

impl Place {
    /// The permits to wait for room. Half of the places have none, and so remain for small requests.
    pub(crate) fn for_waiting(&self) -> Option<[SemaphorePermit<'_>; 2]> {
        Some([self.share.own.waiting.try_acquire().ok()?, self.share.places.all.waiting.try_acquire().ok()?])
    }
}

/// It exists while its connection has requests.
struct Share {
    places: Arc<Places>,
    connection: Connection,
    own: Permits,
}

impl Drop for Share {
    fn drop(&mut self) {
        let mut shares = self.places.shares();
        // A new request may have replaced it already.
        if shares.get(&self.connection).is_some_and(|share| share.strong_count() == 0) {
            shares.remove(&self.connection);
        }
    }
}

struct Permits {
    places: Arc<Semaphore>,
    waiting: Semaphore,
}

impl Permits {
    fn new(places: usize) -> Permits {
        Permits { places: Arc::new(Semaphore::new(places)), waiting: Semaphore::new(places / 2) }
    }

    async fn take(&self) -> OwnedSemaphorePermit {
        Arc::clone(&self.places).acquire_owned().await.expect("it is never closed")
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn neither_one_connection_nor_waiting_lists_take_all_places() {
        let places = Places::new();
        let fill =
            |number| Vec::from_iter(std::iter::from_fn(|| places.take(Connection(number)).now_or_never()?));
        let taken = [0, 1, 2, 3, 4].map(fill);
        assert_eq!(taken.each_ref().map(Vec::len), [2048, 2048, 2048, 2048, 0]);
        let waiting = taken.each_ref().map(|own| Vec::from_iter(own.iter().filter_map(Place::for_waiting)));
        assert_eq!(waiting.map(|own| own.len()), [1024, 1024, 1024, 1024, 0]);
        drop(taken);
        assert!(places.shares().is_empty());
    }
}
