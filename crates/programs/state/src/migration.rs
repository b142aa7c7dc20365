//! Migrations: named changes of the containers, which run once when a release begins.

use std::any::Any;
use std::fmt;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;

use smr_wire::Timestamp;

use crate::key::Key;
use crate::value::Value;

/// One change of the containers; see [`State::migrate`](super::State::migrate). It names them as they are
/// called at its turn, so the program need not declare them.
///
/// ```
/// use smr_state::{Migration, State, Table};
///
/// let mut state = State::new();
/// let offers: Table<String, u64> = state.table("offers");
/// state.migrate(Migration::rename("offers", "prices", "offers"));
/// state.migrate(Migration::convert_reversibly(
///     "cents",
///     "offers",
///     async |_: String, euros: u32| Some(u64::from(euros) * 100),
///     async |_: String, cents: u64| Some(u32::try_from(cents / 100).expect("a price is small")),
/// ));
/// ```
#[derive(Clone)]
pub struct Migration {
    pub(super) name: String,
    pub(super) change: Change,
}

#[derive(Clone)]
pub(super) enum Change {
    Drop(String),
    Rename { from: String, to: String },
    Convert { container: String, forward: Converter, back: Option<Converter> },
}

impl Change {
    /// The container before the change, and after it.
    pub(super) fn containers(&self) -> [&str; 2] {
        match self {
            Change::Drop(container) | Change::Convert { container, .. } => [container, container],
            Change::Rename { from, to } => [from, to],
        }
    }
}

impl Migration {
    /// Removes a container with its entries. The service cannot return to an earlier program afterwards.
    #[must_use]
    pub fn drop(name: &str, container: &str) -> Migration {
        Migration { name: name.to_owned(), change: Change::Drop(container.to_owned()) }
    }

    /// Gives a container another name. It fails if a container with that name has entries.
    #[must_use]
    pub fn rename(name: &str, from: &str, to: &str) -> Migration {
        let change = Change::Rename { from: from.to_owned(), to: to.to_owned() };
        Migration { name: name.to_owned(), change }
    }

    /// Replaces each value of a container by the result of `forward`, and removes the entry for `None`. The
    /// key of a cell is `()`. The service cannot return to an earlier program afterwards.
    ///
    /// `forward` must be as deterministic as a command. It may use the program's other containers, but not
    /// wait on a condition. If it panics, the release fails and the earlier program stays.
    #[must_use]
    pub fn convert<K: Key, Old: Value, New: Value, F>(
        name: &str,
        container: &str,
        forward: impl Fn(K, Old) -> F + Send + Sync + 'static,
    ) -> Migration
    where
        F: Future<Output = Option<New>> + Send,
    {
        Migration::convert_batches(name, container, typed(forward), None)
    }

    /// Like [`Migration::convert`]. `back` converts the values before the service returns to a program that
    /// does not have this migration.
    #[must_use]
    pub fn convert_reversibly<K: Key, Old: Value, New: Value, F, B>(
        name: &str,
        container: &str,
        forward: impl Fn(K, Old) -> F + Send + Sync + 'static,
        back: impl Fn(K, New) -> B + Send + Sync + 'static,
    ) -> Migration
    where
        F: Future<Output = Option<New>> + Send,
        B: Future<Output = Option<Old>> + Send,
    {
        Migration::convert_batches(name, container, typed(forward), Some(typed(back)))
    }

    /// For the host of applications in other languages.
    #[doc(hidden)]
    #[must_use]
    pub fn convert_batches(
        name: &str,
        container: &str,
        forward: Converter,
        back: Option<Converter>,
    ) -> Migration {
        let change = Change::Convert { container: container.to_owned(), forward, back };
        Migration { name: name.to_owned(), change }
    }
}

impl fmt::Debug for Migration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Migration").field(&self.name).finish()
    }
}

/// Converts a batch, in a task of the scheduler.
pub type Converter = Arc<dyn Fn(Batch) -> Pin<Box<dyn Future<Output = Converted> + Send>> + Send + Sync>;

/// The new encoded value of each entry of a batch. `None` removes the entry.
pub type Converted = Result<Vec<Option<Vec<u8>>>, Unconverted>;

/// Some entries of a container. All replicas make the same batches, unless these are online.
#[derive(Clone, Debug)]
pub struct Batch {
    /// Counts the batches of one migration.
    pub number: u32,
    /// The agreed time of the state.
    pub time: Timestamp,
    /// Encoded keys and values.
    pub entries: Vec<(Vec<u8>, Vec<u8>)>,
    /// Whether commands run meanwhile. Each result must then depend only on its entry.
    pub is_online: bool,
}

/// Why a conversion fails that has used a container in an online batch.
#[doc(hidden)]
pub const NOT_ONLINE: &str = "it uses a collection, unlike in the rehearsal; repeat the release";

/// Why a batch was not converted.
#[derive(Clone, Debug)]
pub struct Unconverted {
    /// `None` if no single entry is the cause.
    pub key: Option<Vec<u8>>,
    /// For the operator.
    pub why: String,
    /// Whether this host has given up, so that other replicas may have converted the batch.
    pub is_local: bool,
}

impl Unconverted {
    /// A failure that all replicas have.
    #[must_use]
    pub fn new(key: Option<Vec<u8>>, why: String) -> Unconverted {
        Unconverted { key, why, is_local: false }
    }
}

fn typed<K: Key, Old: Value, New: Value, F>(
    convert: impl Fn(K, Old) -> F + Send + Sync + 'static,
) -> Converter
where
    F: Future<Output = Option<New>> + Send,
{
    let convert = Arc::new(convert);
    Arc::new(move |batch| {
        let convert = Arc::clone(&convert);
        Box::pin(async move {
            let mut values = Vec::with_capacity(batch.entries.len());
            for (key, value) in batch.entries {
                let converted = async {
                    let key = K::from_key_bytes(&key).ok_or("the key is not of the declared type")?;
                    let old =
                        borsh::from_slice(&value).map_err(|_| "the value is not of the declared type")?;
                    let new = convert(key, old).await;
                    new.as_ref().map(borsh::to_vec).transpose().map_err(|error| error.to_string())
                };
                let (converted, has_waited) = unless_panicking(converted).await;
                // Each use of a container waits for a lock.
                let converted =
                    if batch.is_online && has_waited { Err(NOT_ONLINE.into()) } else { converted };
                values.push(converted.map_err(|why| Unconverted::new(Some(key), why))?);
            }
            Ok(values)
        })
    })
}

/// Turns a panic into an error with its message. The scheduler would keep neither that nor the key. Also
/// returns whether the work has waited.
async fn unless_panicking<T>(work: impl Future<Output = Result<T, String>>) -> (Result<T, String>, bool) {
    let (mut work, mut polls) = (pin!(work), 0_u64);
    let failed = |panic: Box<dyn Any + Send>| {
        let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref().copied());
        Poll::Ready(Err(format!("it panicked: {}", text.unwrap_or("without a message"))))
    };
    let result = poll_fn(|cx| {
        polls += 1;
        catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(cx))).unwrap_or_else(failed)
    });
    (result.await, polls > 1)
}
