//! Checks signatures of clients. Those that come while others are being checked are checked together, which
//! takes a third of the time for each.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use smr_consensus::{Entry, Group, Refused};
use smr_crypto::{Claim, Verifier};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

/// Most signatures that are checked together: about a millisecond on one core, for which others wait.
const TOGETHER_MAX: usize = 32;

/// Most signatures that wait. Further clients wait for room.
const WAITING_MAX: usize = 1024;

/// How long the signatures of a crowd wait for further ones. They then also reach the primary together.
const LINGER: Duration = Duration::from_millis(1);

/// When a signature is checked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Due {
    Now,
    /// After at most [`LINGER`].
    Soon,
}

type Asked = (Claim, Due, oneshot::Sender<bool>);

pub(crate) struct Checking(mpsc::Sender<Asked>);

impl Checking {
    /// Checks with as many cores as there are `workers`.
    pub(crate) fn start(verifier: Arc<Verifier>, workers: NonZeroUsize) -> Checking {
        let (queue, mut waiting) = mpsc::channel::<Asked>(WAITING_MAX);
        let free = Arc::new(Semaphore::new(workers.get()));
        tokio::spawn(async move {
            loop {
                let Ok(core) = free.clone().acquire_owned().await else { return };
                let mut asked = Vec::new();
                if waiting.recv_many(&mut asked, TOGETHER_MAX).await == 0 {
                    return;
                }
                let end = Instant::now() + LINGER;
                while asked.len() < TOGETHER_MAX
                    && asked.iter().all(|(_, due, _)| *due == Due::Soon)
                    && let Ok(Some(next)) = timeout_at(end, waiting.recv()).await
                {
                    asked.push(next);
                }
                if asked.len() < TOGETHER_MAX {
                    // Tokio runs a woken task before other ready connections, so batches would stay small.
                    tokio::task::yield_now().await;
                    let more = std::iter::from_fn(|| waiting.try_recv().ok());
                    asked.extend(more.take(TOGETHER_MAX - asked.len()));
                }
                let verifier = verifier.clone();
                tokio::spawn(async move {
                    check(&verifier, asked);
                    drop(core);
                });
            }
        });
        Checking(queue)
    }

    /// Checks the form and the signature of an entry.
    pub(crate) async fn entry(&self, entry: &Entry, voters: &Group, due: Due) -> Result<(), Refused> {
        if self.check(entry.claim(voters)?, due).await { Ok(()) } else { Err(entry.unsigned()) }
    }

    /// Verifies the signatures of envelopes, so that the event loop finds the valid ones in the cache.
    pub(crate) async fn prepare(&self, claims: Vec<Claim>) {
        let mut verdicts = Vec::with_capacity(claims.len());
        for claim in claims {
            let (answer, verdict) = oneshot::channel();
            verdicts.extend(self.0.send((claim, Due::Now, answer)).await.is_ok().then_some(verdict));
        }
        for verdict in verdicts {
            let _ = verdict.await;
        }
    }

    /// Whether a signature is valid.
    async fn check(&self, claim: Claim, due: Due) -> bool {
        let (answer, verdict) = oneshot::channel();
        // Both fail only if the replica ends.
        self.0.send((claim, due, answer)).await.is_ok() && verdict.await.unwrap_or(false)
    }
}

/// Checks all, and looks for a wrong one by halves.
fn check(verifier: &Verifier, mut asked: Vec<Asked>) {
    let claims: Vec<Claim> = asked.iter().map(|(claim, ..)| *claim).collect();
    let are_good = verifier.verify_all(&claims);
    if !are_good && asked.len() > 1 {
        let half = asked.split_off(asked.len() / 2);
        check(verifier, asked);
        return check(verifier, half);
    }
    for (.., answer) in asked {
        // The connection may have ended meanwhile.
        let _ = answer.send(are_good);
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::{Digest, IdentityKey};

    use super::*;

    #[tokio::test]
    async fn a_wrong_signature_spoils_none_that_are_checked_with_it() {
        let verifier = Arc::new(Verifier::new(0));
        let checking = Arc::new(Checking::start(verifier, NonZeroUsize::MIN));
        let checks = (1..=40u8).map(|seed| {
            let (key, statement) = (IdentityKey::from_seed(&[seed; 32]), Digest::of("TEST", &[&[seed]]));
            let signer = IdentityKey::from_seed(&[if seed % 10 == 0 { 99 } else { seed }; 32]);
            let claim = Claim { key: key.public(), statement, signature: signer.sign(&statement) };
            let checking = checking.clone();
            (seed, tokio::spawn(async move { checking.check(claim, Due::Soon).await }))
        });
        let mut wrong = Vec::new();
        for (seed, check) in checks.collect::<Vec<_>>() {
            if !check.await.unwrap() {
                wrong.push(seed);
            }
        }
        assert_eq!(wrong, [10, 20, 30, 40]);
    }
}
