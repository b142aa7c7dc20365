//! Leases, and their clock.
//!
//! The agreed time jumps over an outage, which would end all leases at once. So a timer ticks while leases
//! exist, and their clock skips the time without ticks. A new leader of etcd also renews all leases, and so
//! does an outage here. It does so once between two renewals by the holder, so that a primary that keeps
//! stalling cannot keep a lease for ever.
//!
//! A lease has a timer only for its last tick, and a [deadline](crate::deadlines) before that.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::Timestamp;

use crate::command::{Command, Terms};
use crate::reply::{Leased, Page, Refusal};
use crate::{READ_BYTES, RENEWED_MAX, Step};

const TICK_MS: u64 = 500;

/// Most deadlines that one tick checks. If there are more, the next tick follows at once.
const TICK_LEASES: usize = 512;

/// A longer time without a tick is an outage.
const GAP_MS_MAX: u64 = 1000;

/// Shorter times to live are raised to this one, as in etcd with its default timeouts.
const TTL_S_MIN: i64 = 2;

/// As in etcd.
const TTL_S_MAX: i64 = 9_000_000_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub(crate) struct Clock {
    now_ms: u64,
    /// The agreed time of `now_ms`.
    seen: Timestamp,
    /// The value of `now_ms` after the last outage.
    resumed_ms: u64,
}

impl Clock {
    fn at(self, agreed: Timestamp) -> Clock {
        let gap_ms = agreed.since(self.seen);
        let now_ms = self.now_ms + gap_ms.min(GAP_MS_MAX);
        let resumed_ms = if gap_ms > GAP_MS_MAX { now_ms } else { self.resumed_ms };
        Clock { now_ms, seen: self.seen.max(agreed), resumed_ms }
    }
}

#[derive(Clone, Copy, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Lease {
    terms: Terms,
    /// On the [`Clock`].
    renewed_ms: u64,
    /// Whether the last renewal was that of an outage.
    is_spared: bool,
}

impl Lease {
    fn new(terms: Terms, clock: Clock) -> Lease {
        Lease { terms, renewed_ms: clock.now_ms, is_spared: false }
    }

    fn after_outages(self, clock: Clock) -> Lease {
        let is_due = !self.is_spared && clock.resumed_ms > self.renewed_ms;
        if is_due { Lease { renewed_ms: clock.resumed_ms, is_spared: true, ..self } } else { self }
    }

    /// Without the margin.
    fn ends_ms(self) -> u64 {
        self.renewed_ms + self.terms.ttl_s.unsigned_abs() * 1000
    }

    fn left_ms(self, clock: Clock) -> u64 {
        (self.ends_ms() + u64::from(self.terms.margin_ms)).saturating_sub(clock.now_ms)
    }
}

impl Step<'_> {
    pub(crate) async fn grant(&mut self, mut terms: Terms) -> Result<Terms, Refusal> {
        if terms.ttl_s > TTL_S_MAX {
            return Err(Refusal::TtlTooLarge);
        }
        if terms.id == 0 {
            terms.id = 1 + self.ctx.rng().below(i64::MAX.cast_unsigned()).cast_signed();
        }
        if self.etcd.leases.contains(&terms.id).await {
            return Err(Refusal::LeaseExists);
        }
        if self.is_revoking(terms.id).await {
            return Err(Refusal::Deleting);
        }
        let is_first = !self.has_leases().await;
        let terms = self.begin_lease(terms).await;
        if is_first || self.is_time_set_back() {
            self.tick().await;
        }
        Ok(terms)
    }

    pub(crate) async fn begin_lease(&mut self, terms: Terms) -> Terms {
        let terms = Terms { ttl_s: terms.ttl_s.clamp(TTL_S_MIN, TTL_S_MAX), ..terms };
        let lease = Lease::new(terms, self.clock());
        self.keep(lease).await;
        terms
    }

    /// The deadline or timer stays. When it is due, the store finds the later end.
    pub(crate) async fn renew(&mut self, id: i64, margin_ms: u32) -> Result<Terms, Refusal> {
        let terms = Terms { margin_ms, ..self.find(id).await?.terms };
        let lease = Lease::new(terms, self.clock());
        self.etcd.leases.insert(&id, &lease).await;
        if self.is_time_set_back() {
            self.tick().await;
        }
        Ok(terms)
    }

    pub(crate) async fn renew_all(&mut self, ids: Vec<i64>, margin_ms: u32) -> Result<Vec<i64>, Refusal> {
        if ids.len() > RENEWED_MAX {
            return Err(Refusal::TooLarge);
        }
        // It saves a lock for each lease.
        self.etcd.leases.view().await;
        let mut ttls_s = Vec::with_capacity(ids.len());
        for id in ids {
            ttls_s.push(self.renew(id, margin_ms).await.map_or(0, |terms| terms.ttl_s));
        }
        Ok(ttls_s)
    }

    pub(crate) async fn revoke(&mut self, id: i64) -> Result<(), Refusal> {
        self.find(id).await?;
        if self.has_backlog().await {
            Self::check_backlog(self.etcd.attached.prefix(&(id,)).await.iter())?;
        }
        self.etcd.leases.remove(&id).await;
        self.ctx.cancel_timer(&timer_of(id)).await.expect("the same name was set");
        self.etcd.deadlines.set(id, None).await;
        self.delete_attached(id).await;
        Ok(())
    }

    pub(crate) async fn expire(&mut self, id: i64) -> Result<(), Refusal> {
        let (lease, clock) = (self.find(id).await?, self.clock());
        let lease = if lease.left_ms(clock) == 0 { lease.after_outages(clock) } else { lease };
        if lease.left_ms(clock) > 0 {
            self.keep(lease).await;
        } else if self.revoke(id).await == Err(Refusal::Deleting) {
            self.after(&timer_of(id), TICK_MS, &Command::Expire(id)).await;
        }
        Ok(())
    }

    pub(crate) async fn tick(&mut self) {
        if self.is_time_set_back() {
            self.head.clock.seen = self.ctx.now();
            // A stored timer that lacks the time at which it was set has not moved with the time.
            let leases = Vec::from_iter(self.etcd.leases.view().await.iter());
            for (_, lease) in leases {
                self.keep(lease).await;
            }
        }
        self.clock();
        if self.has_leases().await {
            let is_behind = self.check_deadlines().await == TICK_LEASES;
            self.after("tick", if is_behind { 0 } else { TICK_MS }, &Command::Tick).await;
        }
    }

    pub(crate) async fn lease(&self, id: i64, keys_from: Option<Vec<u8>>) -> Result<Leased, Refusal> {
        let clock = self.head.clock.at(self.ctx.now());
        let lease = self.find(id).await?.after_outages(clock);
        let mut keys = Page::default();
        if let Some(from) = keys_from {
            let attached = self.etcd.attached.range((id, from)..).await;
            let history =
                if self.head.extension.deleting.is_some() { Some(self.history().await) } else { None };
            let own = attached.iter().map_while(|((lease, key), ())| (lease == id).then_some(key));
            let own = own.filter(|key| history.as_ref().is_none_or(|it| it.is_attached(id, key)));
            keys = Page::of(own, &mut { READ_BYTES });
        }
        let left_s = (lease.ends_ms().saturating_sub(clock.now_ms) / 1000).cast_signed();
        Ok(Leased { ttl_s: lease.terms.ttl_s, left_s, keys })
    }

    pub(crate) async fn leases(&self, from: i64) -> Page<i64> {
        Page::of(self.etcd.leases.range(from..).await.iter().map(|(id, _)| id), &mut { READ_BYTES })
    }

    pub(crate) async fn lease_terms(&self, from: i64) -> Page<Terms> {
        Page::of(self.etcd.leases.range(from..).await.iter().map(|(_, it)| it.terms), &mut { READ_BYTES })
    }

    pub(crate) async fn has_leases(&self) -> bool {
        self.etcd.leases.view().await.load().entries > 0
    }

    async fn find(&self, id: i64) -> Result<Lease, Refusal> {
        self.etcd.leases.get(&id).await.ok_or(Refusal::LeaseNotFound)
    }

    async fn keep(&self, lease: Lease) {
        self.etcd.leases.insert(&lease.terms.id, &lease).await;
        self.etcd.deadlines.lock().await;
        self.plan_expiry(lease).await;
    }

    /// Returns the number of those that were due before the next tick.
    async fn check_deadlines(&self) -> usize {
        self.etcd.deadlines.lock().await;
        let due = self.etcd.deadlines.due(self.head.clock.now_ms + TICK_MS, TICK_LEASES).await;
        for &id in &due {
            self.plan_expiry(self.find(id).await.expect("a revocation removes the deadline")).await;
        }
        due.len()
    }

    async fn plan_expiry(&self, lease: Lease) {
        let (id, left_ms) = (lease.terms.id, lease.left_ms(self.head.clock));
        let is_far = left_ms > TICK_MS;
        self.etcd.deadlines.set(id, is_far.then_some(self.head.clock.now_ms + left_ms)).await;
        if !is_far {
            self.after(&timer_of(id), left_ms, &Command::Expire(id)).await;
        }
    }

    fn is_time_set_back(&self) -> bool {
        self.head.clock.seen.since(self.ctx.now()) > GAP_MS_MAX
    }

    fn clock(&mut self) -> Clock {
        self.head.clock = self.head.clock.at(self.ctx.now());
        self.head.clock
    }
}

fn timer_of(id: i64) -> String {
    format!("lease/{id:x}")
}
