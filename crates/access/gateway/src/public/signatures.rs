//! Verifies the signatures of concurrent requests together, which takes down to a third of the time.

use smr_crypto::{Claim, Verifier};
use tokio::sync::{mpsc, oneshot};
use tokio::task::yield_now;

/// A full batch occupies its thread for about a millisecond.
const BATCH_MAX: usize = 64;

/// Its task ends when it is dropped.
pub(super) struct Signatures(mpsc::Sender<(Claim, oneshot::Sender<bool>)>);

impl Signatures {
    pub(super) fn start() -> Signatures {
        let (sender, queue) = mpsc::channel(4 * BATCH_MAX);
        tokio::spawn(run(queue));
        Signatures(sender)
    }

    pub(super) async fn verify(&self, claim: Claim) -> bool {
        let (sender, verdict) = oneshot::channel();
        self.0.send((claim, sender)).await.is_ok() && verdict.await == Ok(true)
    }
}

async fn run(mut queue: mpsc::Receiver<(Claim, oneshot::Sender<bool>)>) {
    // Each envelope has its own nonce, so a cache would not help.
    let verifier = Verifier::new(0);
    while let Some(first) = queue.recv().await {
        // The requests that have arrived join the batch.
        yield_now().await;
        let further = std::iter::from_fn(|| queue.try_recv().ok());
        let (claims, callers): (Vec<_>, Vec<_>) =
            std::iter::once(first).chain(further).take(BATCH_MAX).unzip();
        let are_valid = verifier.verify_all(&claims);
        for (claim, caller) in claims.into_iter().zip(callers) {
            let _gone = caller.send(are_valid || verifier.verify_all(&[claim]));
        }
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::{Digest, IdentityKey};

    use super::*;

    #[tokio::test]
    async fn a_wrong_signature_fails_no_other_one_of_its_batch() {
        let (signatures, key, statement) =
            (Signatures::start(), IdentityKey::from_seed(&[1; 32]), Digest([1; 32]));
        let valid = Claim { key: key.public(), statement, signature: key.sign(&statement) };
        let wrong = Claim { statement: Digest([2; 32]), ..valid };
        assert_eq!(tokio::join!(signatures.verify(wrong), signatures.verify(valid)), (false, true));
    }
}
