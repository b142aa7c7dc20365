//! The services behind one listener. Each has its own sessions, memory and limits.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use smr_client::connect::BadClient;
use smr_crypto::IdentityKey;
use smr_schema::{Catalog, form};
use smr_wire::Descriptor;
use smr_wire::answer::decode;
use tokio::time::{Instant, sleep, timeout_at};

use super::callers::Logins;
use super::limits::Limits;
use super::meter::Meter;
use super::signatures::Signatures;
use crate::commands::{accepted, catalog_in};
use crate::envelopes::left;
use crate::error::{Code, Error};
use crate::gateway::{Config, Gateway};
use crate::keys::KeyLimits;
use crate::refusal_statuses::RefusalStatuses;

/// Time for which the catalog may lag behind a release.
const CATALOG_KEPT: Duration = Duration::from_secs(5);

/// Time between two looks at replaced sessions that still have calls.
const RETIRING_PAUSE: Duration = Duration::from_millis(100);

/// The services by their host names. Clones share them.
#[derive(Clone)]
pub struct Sites {
    pub(super) limits: Limits,
    by_host: Arc<Mutex<ByHost>>,
}

type ByHost = BTreeMap<Option<String>, Arc<Site>>;

impl Sites {
    /// Without any service.
    #[must_use]
    pub fn new(limits: Limits) -> Sites {
        Sites { limits, by_host: Arc::default() }
    }

    /// Serves these services from now on. Calls in progress finish as they have begun.
    ///
    /// # Errors
    /// A descriptor is invalid. The other services are served.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn set(&self, services: Vec<Service>) -> Result<(), BadClient> {
        let (mut by_host, mut result) = (self.by_host(), Ok(()));
        let previous = std::mem::take(&mut *by_host);
        for service in services {
            let host = service.host.as_deref().map(normal);
            match Site::new(service, previous.get(&host).map(Arc::as_ref), self.limits) {
                Ok(site) => drop(by_host.insert(host, Arc::new(site))),
                Err(error) => result = Err(error),
            }
        }
        for (host, old) in previous {
            if !by_host.get(&host).is_some_and(|new| Arc::ptr_eq(&new.gateway, &old.gateway)) {
                tokio::spawn(retire(Arc::clone(&old.gateway)));
            }
        }
        result
    }

    pub(super) fn find(&self, host: &str) -> Option<Arc<Site>> {
        let by_host = self.by_host();
        by_host.get(&Some(normal(host))).or_else(|| by_host.get(&None)).cloned()
    }

    pub(super) fn stop_streams(&self) {
        self.by_host().values().for_each(|site| site.gateway.feeds.stop());
    }

    pub(super) async fn close(&self) {
        let all = Vec::from_iter(self.by_host().values().cloned());
        join_all(Vec::from_iter(all.iter().map(|site| site.gateway.close()))).await;
    }

    fn by_host(&self) -> MutexGuard<'_, ByHost> {
        self.by_host.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A service as a public gateway needs to know it.
#[derive(Clone)]
pub struct Service {
    /// Without a port. With `None`, it gets the requests for all other names.
    pub host: Option<String>,
    /// With the current endpoints.
    pub descriptor: Descriptor,
    /// Returns a client key with the right `Relay`.
    pub key: Arc<dyn Fn() -> IdentityKey + Send + Sync>,
    /// The size of the largest command that the service takes.
    pub command_bytes_max: u32,
    /// The origins of its pages, exactly as browsers send them.
    pub origins: Vec<String>,
    /// The HTTP statuses of refusals.
    pub refusal_statuses: RefusalStatuses,
}

pub(super) struct Site {
    pub(super) service: Service,
    pub(super) gateway: Arc<Gateway>,
    pub(super) meter: Meter,
    pub(super) logins: Arc<Logins>,
    pub(super) signatures: Arc<Signatures>,
    catalog: Arc<tokio::sync::Mutex<Option<Cached>>>,
}

struct Cached {
    at: Instant,
    catalog: Arc<Catalog>,
}

impl Site {
    fn new(service: Service, previous: Option<&Site>, limits: Limits) -> Result<Site, BadClient> {
        let Service { descriptor, key, command_bytes_max, refusal_statuses, .. } = service.clone();
        let fits = |gateway: &&Arc<Gateway>| {
            gateway.client.0 == key().public() && reaches(gateway.descriptor(), &descriptor)
        };
        let gateway = match previous.map(|site| &site.gateway).filter(fits) {
            Some(gateway) => Arc::clone(gateway),
            None => {
                let keys = KeyLimits { kept: Duration::ZERO, bytes_max: 0 };
                Arc::new(Gateway::connect(
                    Config { descriptor, command_bytes_max, usages: None, keys, refusal_statuses },
                    &*key,
                )?)
            }
        };
        gateway.limit.store(command_bytes_max, Ordering::Relaxed);
        Ok(Site {
            service,
            gateway,
            meter: previous.map_or_else(|| Meter::new(limits), |site| site.meter.clone()),
            logins: previous.map_or_else(Arc::default, |site| Arc::clone(&site.logins)),
            signatures: previous
                .map_or_else(|| Signatures::start().into(), |site| Arc::clone(&site.signatures)),
            catalog: previous.map_or_else(Arc::default, |site| Arc::clone(&site.catalog)),
        })
    }

    /// The exposed verbs. Concurrent callers share one question to the service.
    pub(super) async fn catalog(&self, until: Instant) -> Result<Arc<Catalog>, Error> {
        let late = |_| Code::Busy.because("the service has not listed its commands in time");
        let mut cached = timeout_at(until, self.catalog.lock()).await.map_err(late)?;
        if let Some(cached) = cached.as_ref().filter(|cached| cached.at.elapsed() < CATALOG_KEPT) {
            return Ok(Arc::clone(&cached.catalog));
        }
        let reply =
            self.gateway.streams().without_proofs().call_within(form::CATALOG.to_vec(), left(until)).await;
        let reply = reply.map_err(|failure| Error::from(&failure).without_effect())?;
        let catalog =
            Arc::new(catalog_in(&accepted(decode(reply.outcome), &self.gateway.config.refusal_statuses)?)?);
        *cached = Some(Cached { at: Instant::now(), catalog: Arc::clone(&catalog) });
        Ok(catalog)
    }
}

/// Whether sessions that open with the `old` descriptor still find the service, and learn its other members.
fn reaches(old: &Descriptor, new: &Descriptor) -> bool {
    let remaining = old.endpoints.iter().filter(|endpoint| new.endpoints.contains(endpoint)).count();
    (old.service, old.service_key, &old.proofs) == (new.service, new.service_key, &new.proofs)
        && 2 * remaining > old.endpoints.len()
}

/// Gives the sessions back after their last request.
async fn retire(gateway: Arc<Gateway>) {
    while Arc::strong_count(&gateway) > 1 {
        gateway.feeds.stop();
        sleep(RETIRING_PAUSE).await;
    }
    gateway.close().await;
}

fn normal(host: &str) -> String {
    host.trim_end_matches('.').to_ascii_lowercase()
}
