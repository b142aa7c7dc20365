//! Hashes of passwords, in the form that etcd stores. They are slow on purpose, and any caller can ask for
//! one. So they get at most half of the processors, outside the threads of the runtime.

use std::sync::LazyLock;
use std::thread::available_parallelism;

use tokio::sync::Semaphore;
use tonic::Status;

use crate::failure;

/// The default of etcd.
const COST: u32 = 10;

/// Longest password, in bytes. bcrypt would ignore the rest.
const PASSWORD_BYTES_MAX: usize = 72;

/// Most passwords that wait for their hash.
const WAITING_MAX: usize = 1024;

static WAITING: Semaphore = Semaphore::const_new(WAITING_MAX);

static RUNNING: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(available_parallelism().map_or(1, |count| count.get().div_ceil(2))));

pub(crate) async fn hash(password: String) -> Result<Vec<u8>, Status> {
    if password.len() > PASSWORD_BYTES_MAX {
        return Err(Status::unknown("bcrypt: password length exceeds 72 bytes"));
    }
    let parts = in_turn(|| bcrypt::hash_with_result(password, COST)).await?;
    let parts = parts.map_err(|error| Status::internal(error.to_string()))?;
    Ok(parts.format_for_version(bcrypt::Version::TwoA).into_bytes())
}

pub(crate) async fn verify(password: String, hash: Vec<u8>) -> Result<bool, Status> {
    in_turn(move || bcrypt::verify(password, &String::from_utf8_lossy(&hash)).unwrap_or(false)).await
}

async fn in_turn<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Status> {
    let _place = WAITING.try_acquire().map_err(|_| failure::too_many_requests())?;
    let permit = RUNNING.acquire().await;
    let task = tokio::task::spawn_blocking(|| {
        // The work continues if its caller goes, so it holds the permit itself.
        let _permit = permit;
        work()
    });
    task.await.map_err(|_| failure::stopped())
}
