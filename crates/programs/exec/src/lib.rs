//! The interface for applications, and the host that executes their commands in the agreed order.
//!
//! - [`application`]: the trait, and the context of a command;
//! - [`declared`]: what the host knows of declared commands;
//! - [`host`]: admits decided commands to the deterministic scheduler in slot order, takes and restores
//!   snapshots;
//! - [`reply_room`]: bounds the bytes of the replies of one slot.
//!
//! An application keeps its state in the collections of [`smr_state`]:
//!
//! ```
//! use smr_exec::{Application, Context};
//! use smr_state::{State, Table};
//!
//! struct Bank {
//!     state: State,
//!     accounts: Table<String, u64>,
//! }
//!
//! impl Bank {
//!     fn new() -> Bank {
//!         let mut state = State::new();
//!         let accounts = state.table("accounts");
//!         Bank { state, accounts }
//!     }
//! }
//!
//! impl Application for Bank {
//!     async fn execute(&self, _: &Context, command: &[u8]) -> Vec<u8> {
//!         let text = String::from_utf8_lossy(command);
//!         match text.split(' ').collect::<Vec<_>>()[..] {
//!             ["deposit", name, amount] => {
//!                 let new = self.accounts.get(name).await.unwrap_or(0) + amount.parse().unwrap_or(0);
//!                 self.accounts.insert(name, &new).await;
//!                 new.to_string().into_bytes()
//!             }
//!             ["move", from, to, amount] if from != to => {
//!                 let amount: u64 = amount.parse().unwrap_or(0);
//!                 let mut both = self.accounts.lock_each([from, to]).await;
//!                 match *both {
//!                     [Some(has), Some(gets)] if has >= amount => {
//!                         *both = [Some(has - amount), Some(gets + amount)];
//!                         b"ok".to_vec()
//!                     }
//!                     _ => b"no".to_vec(),
//!                 }
//!             }
//!             ["total"] => {
//!                 let sum: u64 = self.accounts.view().await.iter().map(|(_, balance)| balance).sum();
//!                 sum.to_string().into_bytes()
//!             }
//!             _ => b"?".to_vec(),
//!         }
//!     }
//!
//!     fn state(&self) -> Option<&State> {
//!         Some(&self.state)
//!     }
//! }
//! # use smr_exec::{AnyHost, CommandOutcome, Host, HostCommand, HostConfig, HostEvent, SlotResult, SlotWork};
//! # use std::sync::{Arc, Mutex};
//! # let seen = Arc::new(Mutex::new(Vec::new()));
//! # let sink = seen.clone();
//! # let sink = Arc::new(move |event| sink.lock().unwrap().push(event));
//! # let host = Host::new(Bank::new(), HostConfig::new(smr_scheduler::preset::sequential()), sink).unwrap();
//! # let caller = smr_wire::ClientId(smr_crypto::PublicKey([0; 32]));
//! # let texts = ["deposit ann 7", "deposit bob 1", "move ann bob 5", "move ann bob 5", "total"];
//! # let commands = texts.map(|text| HostCommand { caller, command: text.as_bytes().to_vec() }).to_vec();
//! # let (slot, time, seed) = (smr_wire::Slot(1), smr_wire::Timestamp(0), Default::default());
//! # let (timers, fill, rules) = (false, true, Default::default());
//! # host.execute(SlotWork { slot, time, seed, commands, timers, fill, rules }).unwrap();
//! # smr_scheduler::Seeded::new(1).run(host.scheduler());
//! # let HostEvent::Executed(SlotResult { outcomes, .. }) = seen.lock().unwrap().remove(0) else { panic!() };
//! # let answer = |text: &str| Some(CommandOutcome::Answer(text.into()));
//! # assert_eq!(outcomes, ["7", "1", "ok", "no", "8"].map(answer));
//! ```

pub mod application;
pub mod host;
pub mod reply_room;
mod timers;

pub use application::declared::{self, Origin};
pub use application::{Application, Context, Rng, TimerError, TimerView, Unavailable, User};
pub use host::{
    AnyHost, CheckpointFailure, CommandFault, CommandOutcome, CommandResult, Computing, Deadlines, EventSink,
    Host, HostCommand, HostConfig, HostError, HostEvent, LateOutcome, SlotResult, SlotRules, SlotWork,
    Strategy,
};
