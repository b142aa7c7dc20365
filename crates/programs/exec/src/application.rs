//! The trait of an application, and the context that a command gets.
//!
//! An application is a state and the commands that change it. The same commands in the same order must lead
//! every replica to the same state and the same replies. Therefore an application keeps its state behind
//! [`smr_scheduler::sync`] locks, awaits nothing else, and takes time and random numbers only from its
//! [`Context`].

pub mod declared;
mod named_timers;
pub(crate) mod reading;
mod user;

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use smr_crypto::Digest;
use smr_state::hosting::{Further, OwnSnapshot, TimerChanges, Transaction, note_timer};
use smr_state::{Chunk, Cut, Place, RestoreError, State, Timer};
use smr_wire::web::Visitor;
use smr_wire::{ClientId, Timestamp};

use crate::timers::{ListFull, Timers, Unnamed};
use declared::{Declared, Origin};

pub use named_timers::{TimerError, TimerView};
pub use user::User;

/// A deterministic application. Every replica runs it on the same commands in the same order.
pub trait Application: Send + Sync + 'static {
    /// Executes one command. Write `async fn execute(&self, ctx: &Context, command: &[u8]) -> Vec<u8>`.
    ///
    /// Many commands run at the same time. All replicas grant each lock in the same order, which follows from
    /// the order of the commands. A panic, or awaiting a future that is not from `smr_scheduler`, gives the
    /// client a fault instead of a reply. Changes made before the fault stay only if the application is not
    /// [atomic](Application::atomic). The rules for waiting below also apply only then.
    ///
    /// A command may wait on a [`smr_scheduler::Condvar`] while it has changed nothing, has spawned nothing
    /// and holds no lock except the mutex of the condition. The scheduler then drops it and starts it from
    /// the top when it is notified, on every replica, and also once after each checkpoint. So a waiting
    /// command consists only of its bytes and survives restarts. When it runs again, [`Context::now`] is the
    /// time of the slot that woke it. A wait may have a limit; see [`smr_state::Entry::wait_until`]. A
    /// command that still waits at the deadline of its client ends there, without any effect.
    ///
    /// The bytes are an [answer](smr_wire::answer): `error: ` and a reason refuses the command. So pass
    /// stored data, and all that a caller may have chosen, through [`smr_wire::answer::of_result`]. Declared
    /// commands do that themselves. For commands that people type, see [`smr_state::text`].
    fn execute(&self, ctx: &Context, command: &[u8]) -> impl Future<Output = Vec<u8>> + Send {
        let commands = self.commands().expect("an application must implement `execute` or `commands`");
        async move { commands.execute(self, ctx, command).await }
    }

    /// The declared commands, if the application has them; see `smr::Commands`. The host then calls none of
    /// [`Application::execute`], [`Application::only_reads`] and [`Application::frees_space`].
    fn commands(&self) -> Option<&dyn Declared<Self>> {
        None
    }

    /// Checks whether the application would take `command`, without executing it. The trial before a release
    /// asks this for each pending command. By default, only declared commands are checked.
    ///
    /// A timer that is refused and fails this check is [parked](smr_state::TimerState::Parked). All replicas
    /// must agree on that, so it may follow only from the arguments.
    ///
    /// # Errors
    /// The reason for which it would be refused.
    fn check_command(&self, command: &[u8], origin: Origin) -> Result<(), String> {
        self.commands().map_or(Ok(()), |commands| commands.check(command, origin))
    }

    /// Whether each command is a transaction. An atomic application keeps all its state in the containers of
    /// [`Application::state`]. The answer must be constant. By default, an application is atomic if it has
    /// such a state. With `false`, it takes its own locks, and each write takes effect at once.
    ///
    /// - **All or nothing.** Writes, delayed commands, further commands and notifications take effect
    ///   together, after `execute` has returned. A panic has no effect, nor has a reply that begins with
    ///   `error: `. A command that exceeds a limit at its commit gets such a reply, or a fault.
    /// - **Serializable.** Each use of a container locks its keys until the command ends. Commands that
    ///   [only read](Application::only_reads) share their locks.
    /// - **No deadlock.** The youngest command of a cycle of waits is undone and runs again. So `execute` may
    ///   run more than once for a command, and must change nothing but containers.
    /// - A command may wait at any point. It is undone, and runs again when its key is notified.
    fn atomic(&self) -> bool {
        self.state().is_some()
    }

    /// Whether `command` changes nothing, whatever the state is, and starts no other command. A service can
    /// have clients that may only read: it refuses their other commands. All replicas must give the same
    /// answer, so it may follow only from the bytes. By default, no command only reads.
    ///
    /// If the application is [atomic](Application::atomic), such a command may run on one replica only,
    /// against a snapshot. The replica asks this for each request, so it must be quick.
    fn only_reads(&self, command: &[u8]) -> bool {
        let _ = command;
        false
    }

    /// Whether `command` frees space in the state, or at least takes none. While the state exceeds the
    /// setting `state_bytes_max`, a service refuses all commands except these and those that
    /// [only read](Application::only_reads). The host does not check the claim. All replicas must give the
    /// same answer, so it may follow only from the bytes. By default, no command frees space.
    fn frees_space(&self, command: &[u8]) -> bool {
        let _ = command;
        false
    }

    /// A function that answers `command` for a client while no command runs, if the command
    /// [only reads](Application::only_reads) and takes microseconds. A service that tolerates only crashes
    /// then needs no slot and no disk for it. The answer is as current as one through the log.
    ///
    /// This method is called at any time, so it may look only at the bytes. The function that it returns
    /// reads the state.
    ///
    /// The function must return what [`Application::execute`] would, since any such command may still go
    /// through the log. It runs on one replica only, and that replica does nothing else meanwhile. So it must
    /// change nothing, and cannot use the time or random numbers. After a panic, the command goes through the
    /// log. By default, all commands do.
    ///
    /// ```
    /// # use smr_exec::{Application, Context};
    /// # use smr_state::Table;
    /// # use smr_wire::ClientId;
    /// # struct Stock { items: Table<String, u64> }
    /// # impl Application for Stock {
    /// # async fn execute(&self, _: &Context, _: &[u8]) -> Vec<u8> { Vec::new() }
    /// fn read_at_rest(&self, command: &[u8]) -> Option<impl FnOnce(ClientId) -> Vec<u8>> {
    ///     let item = str::from_utf8(command).ok()?.strip_prefix("count ")?;
    ///     Some(move |_| self.items.get_at_rest(item).unwrap_or(0).to_string().into_bytes())
    /// }
    /// # }
    /// ```
    fn read_at_rest(&self, command: &[u8]) -> Option<impl FnOnce(ClientId) -> Vec<u8>> {
        let _ = command;
        None::<fn(ClientId) -> Vec<u8>>
    }

    /// The containers that hold the whole state, if the application uses them. It then needs neither
    /// [`Application::snapshot`] nor [`Application::restore`]. See [`smr_state`].
    fn state(&self) -> Option<&State> {
        None
    }

    /// The whole state of an application without [`Application::state`]. Equal states must give equal bytes
    /// on every machine. No command runs during the call, so [`smr_scheduler::Mutex::at_rest`] reaches the
    /// values.
    fn snapshot(&self) -> Vec<u8> {
        panic!("an application must implement `state`, or `snapshot` and `restore`");
    }

    /// Replaces the whole state of an application without [`Application::state`]. No command runs during the
    /// call.
    ///
    /// # Errors
    /// If the bytes are no snapshot of this application. The host then executes nothing until a restore
    /// succeeds.
    fn restore(&self, snapshot: &[u8]) -> Result<(), RestoreError> {
        Err(RestoreError::new(format!("nobody reads its {} bytes", snapshot.len())))
    }

    /// Checks the restored [`Application::state`] before any command runs on it. An application implements
    /// this if it enforces limits or derives values from its state. No command runs during the call.
    ///
    /// # Errors
    /// If the state does not belong to this application. The host then executes nothing until a restore
    /// succeeds.
    fn restored(&self) -> Result<(), RestoreError> {
        Ok(())
    }

    /// A snapshot of the current state, taken by reference. Its chunks are written while later commands run.
    /// No command runs during the call.
    fn cut(&self) -> Cut {
        self.state().map_or_else(|| Cut::of_snapshot(self.snapshot()), State::cut)
    }

    /// Replaces the whole state by the one in these chunks. No command runs during the call.
    ///
    /// # Errors
    /// If the chunks are no state of this application. The host then executes nothing until a restore
    /// succeeds.
    fn restore_chunks(&self, chunks: &[Chunk]) -> Result<(), RestoreError> {
        match self.state() {
            Some(state) => state.restore(chunks).and_then(|()| self.restored()),
            None => self.restore(&OwnSnapshot::of_chunks(chunks).0),
        }
    }
}

/// The environment of a command: client, agreed time, random numbers, and further commands. It is equal on
/// every replica.
pub struct Context {
    caller: ClientId,
    visitor: Option<Arc<Visitor>>,
    now: Timestamp,
    decided: Timestamp,
    place: Place,
    rngs: AtomicU64,
    children: AtomicU32,
    surroundings: Option<Arc<dyn Surroundings>>,
}

/// The services of a host for the command to which it gave a context.
pub(crate) trait Surroundings: Send + Sync {
    /// Starts a child of `ctx` now, at `place`. With `parent`, it runs only if that command commits.
    fn spawn(&self, place: Place, ctx: &Context, command: Vec<u8>, parent: Option<Committed>) -> Asked<'_>;

    /// `None` if the host is gone.
    fn timers(&self) -> Option<Arc<Timers>>;

    fn reading(&self) -> Option<&reading::Reading> {
        None
    }
}

/// Whether a command has committed. Its task holds the lock until that is decided.
pub(crate) type Committed = Arc<smr_scheduler::Mutex<bool>>;

/// The result of a request for a further command.
pub(crate) type Asked<'a> = Pin<Box<dyn Future<Output = Result<(), Unavailable>> + Send + 'a>>;

/// The reason why a further command was not started.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Unavailable {
    /// The command exceeds [`smr_state::TIMER_COMMAND_BYTES_MAX`], and too many bytes of such commands
    /// wait for their time already.
    #[error("too many commands wait for their time")]
    TooManyTimers,
    /// The chain of commands that each started the next one has its maximum length.
    #[error("a command that another one began may not begin a further one this deep")]
    TooDeep,
    /// The command has started or delayed the maximum number of commands.
    #[error("a command may begin or time {CHILDREN_MAX} others at most")]
    TooManyChildren,
    /// The context was made by [`Context::new`], not by a host.
    #[error("there is no host around this command to begin others")]
    NoHost,
}

impl From<ListFull> for Unavailable {
    fn from(_: ListFull) -> Unavailable {
        Unavailable::TooManyTimers
    }
}

/// Maximum length of a chain of commands that each started the next one.
const DEPTH_MAX: usize = 8;

/// Maximum number of commands that one command may start or delay.
const CHILDREN_MAX: u32 = 64;

impl fmt::Debug for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context")
            .field("caller", &self.caller)
            .field("now", &self.now)
            .field("place", &self.place)
            .finish_non_exhaustive()
    }
}

impl Context {
    /// The context of a command of `caller`. The host makes the contexts of a running service; this
    /// constructor is for tests.
    #[must_use]
    pub fn new(caller: ClientId, now: Timestamp, place: Place) -> Context {
        Context {
            caller,
            now,
            visitor: None,
            decided: now,
            place,
            rngs: AtomicU64::new(0),
            children: AtomicU32::new(0),
            surroundings: None,
        }
    }

    pub(crate) fn hosted(
        caller: ClientId,
        now: Timestamp,
        place: Place,
        surroundings: Arc<dyn Surroundings>,
    ) -> Context {
        Context { surroundings: Some(surroundings), ..Context::new(caller, now, place) }
    }

    /// The same context for a command that an earlier slot has decided.
    pub(crate) fn decided_at(self, decided: Timestamp) -> Context {
        Context { decided, ..self }
    }

    /// Starts another command of the same client, after this one in the order and concurrent with it. Its
    /// reply is dropped, and it cannot wait on a condition. Like a lock, this call takes a turn in the
    /// scheduler. An atomic command starts it at its commit.
    ///
    /// # Errors
    /// [`Unavailable`]; no command has started then.
    pub async fn spawn(&self, command: Vec<u8>) -> Result<(), Unavailable> {
        let surroundings = self.surroundings.as_ref().ok_or(Unavailable::NoHost)?;
        if self.place.path.len() >= DEPTH_MAX {
            return Err(Unavailable::TooDeep);
        }
        let place = self.child()?;
        let Some(transaction) = Transaction::current() else {
            return surroundings.spawn(place, self, command, None).await;
        };
        transaction.start(Further { due: None, place, command });
        Ok(())
    }

    /// Starts a further command of an atomic one, which waits for the decision of its `parent`.
    pub(crate) async fn spawn_after(
        &self,
        parent: Committed,
        place: Place,
        command: Vec<u8>,
    ) -> Result<(), Unavailable> {
        let surroundings = self.surroundings.as_ref().ok_or(Unavailable::NoHost)?;
        surroundings.spawn(place, self, command, Some(parent)).await
    }

    /// Starts another command of the same client after `delay_ms` milliseconds of agreed time, at the
    /// beginning of a slot. Its reply is dropped, and it cannot wait on a condition. The call takes a lock,
    /// so the calling command cannot wait on a condition afterwards either.
    ///
    /// An atomic command adds the timer at its commit. Timers count towards the size of the state.
    ///
    /// # Errors
    /// [`Unavailable`]; no command will start then.
    pub async fn after(&self, delay_ms: u64, command: Vec<u8>) -> Result<(), Unavailable> {
        let timers = self.host_timers().ok_or(Unavailable::NoHost)?;
        let (due, place) = (self.now.plus_ms(delay_ms), self.child()?);
        let Some(transaction) = Transaction::current() else {
            note_timer("", Some((due, &command)));
            return Ok(timers.apply(vec![self.unnamed(due, place, command)], &TimerChanges::new()).await?);
        };
        transaction.start(Further { due: Some(due), place, command });
        Ok(())
    }

    /// The timer of a call of [`Context::after`].
    pub(crate) fn unnamed(&self, due: Timestamp, place: Place, command: Vec<u8>) -> Unnamed {
        let timer = self.new_timer("", due, command);
        Unnamed { place, timer }
    }

    fn new_timer(&self, name: &str, due: Timestamp, command: Vec<u8>) -> Timer {
        Timer::scheduled(name, due, self.caller, command).set_at(Some(self.now))
    }

    fn host_timers(&self) -> Option<Arc<Timers>> {
        self.surroundings.as_ref()?.timers()
    }

    /// Lets the next attempt of an atomic command draw the same numbers and positions as the first.
    pub(crate) fn rewind(&self) {
        self.rngs.store(0, Ordering::Relaxed);
        self.children.store(0, Ordering::Relaxed);
    }

    /// A position that no other command has.
    fn child(&self) -> Result<Place, Unavailable> {
        let number = self.children.fetch_add(1, Ordering::Relaxed);
        if number >= CHILDREN_MAX {
            return Err(Unavailable::TooManyChildren);
        }
        let mut place = self.place.clone();
        place.path.push(number);
        Ok(place)
    }

    /// The client that signed the command, or the id of a visitor from the web. Commands that it starts have
    /// the same caller.
    #[must_use]
    pub fn caller(&self) -> ClientId {
        self.caller
    }

    /// The position of the command in the history of its service. It reveals the command's random numbers.
    #[must_use]
    pub fn place(&self) -> &Place {
        &self.place
    }

    /// The agreed time of the slot, in milliseconds since 1970. It is constant within a slot, and as
    /// accurate as the clocks of the replicas. It decreases only if the administrator corrects it with
    /// `smrcloud set-time`.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        self.now
    }

    /// The agreed time of the slot that decided the command. Unlike [`Context::now`], it stays the same when
    /// the command waits and begins again. So limits of waits count from it; see
    /// [`Entry::wait_until`](smr_state::Entry::wait_until).
    #[must_use]
    pub fn decided(&self) -> Timestamp {
        self.decided
    }

    /// A random number generator, a different one at each call. It follows from [`Context::place`], which has
    /// a digest of the log. Clients cannot guess that, because the log begins with the random dealings for
    /// the service key. **Each replica and each holder of a backup can compute the numbers.**
    #[must_use]
    pub fn rng(&self) -> Rng {
        let number = self.rngs.fetch_add(1, Ordering::Relaxed);
        let seed = Digest::of_value("SMRCLOUD-APP-RNG-V1", &(&self.place, number));
        Rng { seed, block: 0, left: Vec::new() }
    }
}

/// A random number generator: SHA-256 in counter mode. Block `i` is the tagged digest of the seed and `i`,
/// which any language can repeat.
#[derive(Clone, Debug)]
pub struct Rng {
    seed: Digest,
    block: u64,
    /// Bytes of the last block that are not used yet, in reverse order.
    left: Vec<u8>,
}

impl Rng {
    /// The next 64 bits, as a little-endian number.
    pub fn next_u64(&mut self) -> u64 {
        let mut bytes = [0; 8];
        self.fill(&mut bytes);
        u64::from_le_bytes(bytes)
    }

    /// A uniform number below `bound`, or 0 if `bound` is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        if bound == 0 {
            return 0;
        }
        // Numbers from the incomplete last interval would favour small results.
        let end = u64::MAX - u64::MAX % bound;
        loop {
            let drawn = self.next_u64();
            if drawn < end {
                return drawn % bound;
            }
        }
    }

    /// Fills `bytes` from the stream.
    pub fn fill(&mut self, bytes: &mut [u8]) {
        for byte in bytes {
            if self.left.is_empty() {
                let block =
                    Digest::of("SMRCLOUD-APP-RNG-BLOCK-V1", &[&self.seed.0, &self.block.to_le_bytes()]);
                self.block += 1;
                self.left.extend(block.0.iter().rev());
            }
            *byte = self.left.pop().expect("just refilled");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use smr_crypto::PublicKey;

    fn context(seed: &[u8]) -> Context {
        let history = Digest::of("TEST", &[seed]);
        let place = Place { slot: smr_wire::Slot(1), position: 0, path: Vec::new(), history };
        Context::new(ClientId(PublicKey([0; 32])), Timestamp(7), place)
    }

    #[test]
    fn the_same_context_draws_the_same_numbers_and_another_one_others() {
        let draw = |seed: &[u8]| (0..20).map(|_| context(seed).rng().next_u64()).collect::<Vec<_>>();
        assert_eq!(draw(b"a"), draw(b"a"));
        assert_ne!(draw(b"a"), draw(b"b"));
    }

    #[test]
    fn each_generator_of_a_command_is_another_one() {
        let context = context(b"a");
        assert_ne!(context.rng().next_u64(), context.rng().next_u64());
    }

    #[test]
    fn numbers_below_a_bound_cover_it_and_stay_below() {
        let mut rng = context(b"a").rng();
        let mut seen = [0; 5];
        (0..500).for_each(|_| seen[usize::try_from(rng.below(5)).unwrap()] += 1);
        assert!(seen.iter().all(|count| (60..140).contains(count)), "{seen:?}");
        assert_eq!((rng.below(1), rng.below(0)), (0, 0));
        assert!((0..100).all(|_| rng.below(u64::MAX) < u64::MAX));
    }

    #[test]
    fn a_stream_does_not_depend_on_how_it_is_cut() {
        let (mut whole, mut parts) = ([0; 70], [0; 70]);
        context(b"a").rng().fill(&mut whole);
        let mut rng = context(b"a").rng();
        parts.chunks_mut(9).for_each(|part| rng.fill(part));
        assert_eq!(whole, parts);
    }
}
