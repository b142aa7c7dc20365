//! Replicated services of your own, and programs that use them.
//!
//! # A service
//!
//! An application is a state and the commands that change it. Commands run side by side; every lock is
//! granted in the same order on every replica, so all replicas come to the same state and the same replies.
//! Each command is a transaction, unless the application says that it is not [atomic](Application::atomic).
//!
//! ```no_run
//! use smr::{Application, Context, Counter, State};
//!
//! struct Visits { state: State, count: Counter }
//!
//! impl Visits {
//!     fn new() -> Visits {
//!         let mut state = State::new();
//!         Visits { count: state.counter("count"), state }
//!     }
//! }
//!
//! impl Application for Visits {
//!     async fn execute(&self, _: &Context, _command: &[u8]) -> Vec<u8> {
//!         self.count.add(1).await.map_or(b"too many".to_vec(), |count| count.to_string().into_bytes())
//!     }
//!
//!     fn state(&self) -> Option<&State> {
//!         Some(&self.state)
//!     }
//! }
//!
//! fn main() -> std::process::ExitCode {
//!     smr::main("visits", Visits::new)
//! }
//! ```
//!
//! Name the program in a service description (`smrcloud init` writes one), and `smrcloud up FILE` runs it on
//! as many replicas as the description asks for.
//!
//! Four rules make replicas agree:
//! - everything that commands change is in [`State`]'s containers or behind the locks of this crate;
//! - a command awaits nothing else, neither a socket nor a timer of the runtime;
//! - time and chance come from [`Context`];
//! - nothing depends on the order of a `HashMap`, an address in memory, the environment or the process.
//!
//! [`Commands`] declares commands with typed arguments and results, in place of `execute`. The service then
//! has `help`, an HTTP route for each command, and an OpenAPI document.
//!
//! # State
//!
//! Tables, cells and counters are locked entry by entry, and are checkpointed by themselves. Their values are
//! of any type with [`stored`].
//!
//! ```
//! use smr::{State, Table};
//!
//! #[smr::stored]
//! struct Appointment { doctor: String, patient: Option<String> }
//!
//! # struct Clinic { appointments: Table<String, Appointment> }
//! # let mut state = State::new();
//! let clinic = Clinic { appointments: state.table("appointments") };
//!
//! async fn book(clinic: &Clinic, time: &str, patient: &str) -> &'static str {
//!     let mut entry = clinic.appointments.lock(time).await;
//!     match entry.as_mut() {
//!         None => "error: no such time",
//!         Some(appointment) if appointment.patient.is_some() => "taken",
//!         Some(appointment) => {
//!             appointment.patient = Some(patient.into());
//!             "ok"
//!         }
//!     }
//! }
//! ```
//!
//! # Tests
//!
//! [`testing`] runs commands on two replicas of an application, without a network, and finds what makes them
//! differ.
//!
//! ```
//! # use smr::{Application, Context, Counter, State};
//! # struct Visits { state: State, count: Counter }
//! # impl Visits {
//! #     fn new() -> Visits {
//! #         let mut state = State::new();
//! #         Visits { count: state.counter("count"), state }
//! #     }
//! # }
//! # impl Application for Visits {
//! #     async fn execute(&self, _: &Context, _command: &[u8]) -> Vec<u8> {
//! #         self.count.add(1).await.map_or(b"too many".to_vec(), |count| count.to_string().into_bytes())
//! #     }
//! #     fn state(&self) -> Option<&State> { Some(&self.state) }
//! # }
//! assert_eq!(smr::testing::run(Visits::new, &["visit", "visit"]), ["1", "2"]);
//! ```
//!
//! # A client
//!
//! `smrcloud descriptor NAME` prints all that a client needs to know of a service. A program that only calls
//! services takes this crate with `default-features = false, features = ["client"]`.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let client = smr::client::connect_as("visits.json", "client.key")?;
//! let answer = smr::answer::decode(client.call(b"visit".to_vec()).await?.outcome);
//! println!("{}, refused: {}", String::from_utf8_lossy(&answer.bytes), answer.is_refusal);
//! client.close().await;
//! # Ok(())
//! # }
//! ```

#[cfg(feature = "client")]
pub mod client;
#[cfg(feature = "service")]
mod commands;
#[cfg(feature = "service")]
pub mod testing;

#[doc(hidden)]
pub use borsh;
pub use smr_crypto::PublicKey;
pub use smr_stored_macro::stored;
pub use smr_wire::web::Allow;
pub use smr_wire::{ClientId, Timestamp, answer};

#[cfg(feature = "service")]
pub use commands::{Command, Commands, Handler, Refusal};
#[cfg(feature = "service")]
pub use smr_exec::declared::{Declared, Origin};
#[cfg(feature = "service")]
pub use smr_exec::{Application, Context, Rng, TimerError, TimerView, Unavailable, User};
#[cfg(feature = "service")]
pub use smr_scheduler::{Barrier, Condvar, Mutex, RwLock, Semaphore, advance, spawn, yield_now};
#[cfg(feature = "service")]
pub use smr_state::{
    Cell, Counter, Index, Migration, Page, Paging, PagingError, Query, Sequence, State, Stream,
    StreamOptions, Table,
};
#[cfg(feature = "service")]
pub use smr_state::{RestoreError, Timer, TimerState, text};

/// The whole `main` of a program that serves the application `name`. `make` creates a new instance of the
/// application. A service description names the program, and `smrcloud try` takes it as its command.
#[cfg(feature = "service")]
pub fn main<A: Application>(
    name: &str,
    make: impl Fn() -> A + Send + Sync + 'static,
) -> std::process::ExitCode {
    use smr_trial::server;
    if server::is_wanted() { server::serve_application(name, make) } else { smr_node::main(name, make) }
}
