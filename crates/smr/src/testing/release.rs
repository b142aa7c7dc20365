//! Continues a test with another version of its application, by the steps of a service's release.

use std::fmt;

use smr_crypto::Digest;
use smr_exec::Application;
use smr_exec::host::release::Rehearsal;
use smr_trial::interleavings::Schedule;
use smr_trial::local::LocalReplica;

use super::{Service, or_panic};

/// A release that its trial has refused.
#[non_exhaustive]
pub struct Refused<A> {
    /// The service, unchanged.
    pub service: Box<Service<A>>,
    /// The reason, as `smrcloud up` gives it.
    pub why: String,
}

impl<A: Application> Service<A> {
    /// Continues with the application that `make` creates, as `smrcloud up` does: its
    /// [migrations](crate::State::migrate) run, or for an earlier version, the later ones are reversed.
    ///
    /// ```
    /// use smr::testing::Service;
    /// use smr::{Application, Cell, Context, Migration, State};
    ///
    /// struct Price<T> { state: State, price: Cell<T> }
    ///
    /// fn euros() -> Price<u8> {
    ///     let mut state = State::new();
    ///     Price { price: state.cell("price", || 0), state }
    /// }
    ///
    /// fn cents() -> Price<u32> {
    ///     let mut state = State::new();
    ///     let convert = async |(), euros: u8| Some(u32::from(euros) * 100);
    ///     state.migrate(Migration::convert("cents", "price", convert));
    ///     Price { price: state.cell("price", || 0), state }
    /// }
    /// # use smr::borsh::{BorshDeserialize, BorshSerialize};
    /// # impl<T> Application for Price<T>
    /// # where T: BorshSerialize + BorshDeserialize + Send + Sync + ToString + std::str::FromStr + 'static {
    /// #     async fn execute(&self, _: &Context, command: &[u8]) -> Vec<u8> {
    /// #         let text = String::from_utf8_lossy(command);
    /// #         let price: Option<T> = text.strip_prefix("set ").and_then(|it| it.parse().ok());
    /// #         if let Some(price) = price { self.price.set(price).await; }
    /// #         self.price.get().await.to_string().into_bytes()
    /// #     }
    /// #     fn state(&self) -> Option<&State> { Some(&self.state) }
    /// # }
    ///
    /// let mut service = Service::new(euros);
    /// service.call("set 3");
    /// let mut service = service.release(cents).unwrap();
    /// assert_eq!(service.call("get"), "300");
    /// assert!(service.release(euros).unwrap_err().why.contains("`cents` cannot be reversed"));
    /// ```
    ///
    /// # Errors
    /// The [`Refused`] release, with the service.
    ///
    /// # Panics
    /// As [`Service::call`], also if a migration is not deterministic.
    pub fn release<B: Application>(
        mut self,
        make: impl Fn() -> B + 'static,
    ) -> Result<Service<B>, Refused<A>> {
        let (slot, time) = (self.slot, self.now);
        let chunks = self.checkpoint.clone().unwrap_or_else(|| or_panic(self.replicas[0].checkpoint(slot)));
        let rehearsal = Rehearsal { slot, chunks, time, seed: Digest::default() };
        let mut current = LocalReplica::seeded((self.make)(), Schedule::Auto, 1);
        let mut next = LocalReplica::seeded(make(), Schedule::Auto, 1);
        let chunks = match rehearsal.whole(&mut current, &mut next) {
            Ok(chunks) => chunks,
            Err(why) => return Err(Refused { service: Box::new(self), why }),
        };
        let Service { waiting, woken, checker, events, command_bytes_max, visitors, .. } = self;
        let mut next = Service {
            slot,
            now: time,
            waiting,
            woken,
            checker,
            events,
            command_bytes_max,
            visitors,
            ..Service::new(make)
        };
        next.replicas.iter_mut().for_each(|replica| or_panic(replica.restore(slot, chunks.clone())));
        next.checkpoint = Some(chunks);
        let mut first = next.next_slot(Vec::new());
        first.rules.begins_release = true;
        next.execute_slot(&first);
        Ok(next)
    }
}

impl<A> fmt::Debug for Refused<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Refused").field(&self.why).finish()
    }
}
