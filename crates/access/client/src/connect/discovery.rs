//! Asks the URL of a service for its current addresses, while the client has no contact.
//!
//! The URL is an entry of [`Descriptor::endpoints`]. The answer is only a hint: each contact still has to
//! show a certificate of the service key, and the known addresses stay.

use std::thread;
use std::time::Duration;

use smr_transport::address::Address;
use smr_transport::outbound::{Guard, Limits, Outbound, Url};
use smr_wire::client::Descriptor;
use tokio::sync::oneshot;
use tokio::time::Instant;

const LIMITS: Limits = Limits { time: Duration::from_secs(5), bytes: 64 << 10 };

/// Between the end of a request and the next one.
const PAUSE: Duration = Duration::from_secs(2);

/// The most replicas of any service.
const HINTS_MAX: usize = 16;

pub(super) struct Discovery {
    descriptor: Descriptor,
    url: Option<Url>,
    pending: Option<oneshot::Receiver<Vec<u8>>>,
    not_before: Instant,
    has_failed: bool,
}

impl Discovery {
    /// Takes the URL out of the endpoints.
    pub(super) fn take_from(descriptor: &mut Descriptor) -> Discovery {
        let route = |endpoint: &str| format!("{}/v1/descriptor", endpoint.trim_end_matches('/')).parse().ok();
        let urls = descriptor.endpoints.iter().enumerate().filter(|(_, endpoint)| endpoint.contains("://"));
        let (index, url) = urls.filter_map(|(index, url)| Some((index, route(url)?))).next_back().unzip();
        // A client needs a contact whose failure makes it ask.
        if let Some(index) = index.filter(|_| descriptor.endpoints.len() > 1) {
            descriptor.endpoints.remove(index);
        }
        let descriptor = descriptor.clone();
        Discovery { descriptor, url, pending: None, not_before: Instant::now(), has_failed: false }
    }

    /// Begins a request, unless one is under way or has just ended.
    pub(super) fn ask(&mut self) {
        let is_due = self.pending.is_none() && Instant::now() >= self.not_before;
        let Some(url) = self.url.clone().filter(|_| is_due) else { return };
        let (sender, answer) = oneshot::channel();
        self.pending = Some(answer);
        // The end of a runtime would wait for a blocking task. Each failure drops the sender.
        let _detached = thread::Builder::new().spawn(move || {
            if let Ok(body) = Outbound::new(Guard::unrestricted(), LIMITS).get(&url) {
                let _gone = sender.send(body);
            }
        });
    }

    /// Waits for the end of a request, and returns its addresses. It may be cancelled.
    pub(super) async fn answer(&mut self) -> Vec<String> {
        let Some(pending) = &mut self.pending else { return std::future::pending().await };
        let hints = hints(&self.descriptor, &pending.await.unwrap_or_default());
        (self.pending, self.not_before, self.has_failed) = (None, Instant::now() + PAUSE, hints.is_empty());
        hints
    }

    /// Whether the service may be elsewhere. Other services at its addresses prove nothing then.
    pub(super) fn may_help(&self) -> bool {
        self.url.is_some() && !self.has_failed
    }
}

/// There are none if the URL belongs to another service now, as after a restore under a new key.
fn hints(known: &Descriptor, body: &[u8]) -> Vec<String> {
    let current = serde_json::from_slice::<Descriptor>(body).ok();
    let current = current.filter(|it| (it.service, it.service_key) == (known.service, known.service_key));
    let endpoints = current.into_iter().flat_map(|current| current.endpoints);
    endpoints.filter(|endpoint| endpoint.parse::<Address>().is_ok()).take(HINTS_MAX).collect()
}
