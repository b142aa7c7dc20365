//! Waits for a new pod, which may need a new node and a large image first.

use std::time::Duration;

use smr_text::untrusted::one_line;
use tokio::time::{Instant, sleep};

use super::facts::{Pod, text};
use super::objects::AGENT_LABEL;
use super::{KubectlError, POLL, Pods};
use crate::ProviderError;

pub(super) const START_TIMEOUT: Duration = Duration::from_secs(600);

/// The same for a pod that keeps failing. In this time, a node tries a pull three times.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(45);

/// The same for a pod without a node, for a [`Waiter::Hurried`]. An autoscaler has seen the pod by then, and
/// a later attempt finds the new node.
const UNPLACED_TIMEOUT: Duration = Duration::from_secs(20);

/// A shorter wait is usual, and is not reported.
const QUIET: Duration = Duration::from_secs(8);

const POLL_MAX: Duration = Duration::from_secs(3);

type OnWait = Box<dyn Fn(&str) + Send + Sync>;

tokio::task_local! {
    static ON_WAIT: OnWait;
    static SUPERVISING: ();
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Waiter {
    Patient,
    /// A replica has stopped for this pod. A supervisor is always hurried: it repairs nothing else meanwhile,
    /// and other commands wait for its lock.
    Hurried,
}

pub(crate) fn is_supervising() -> bool {
    SUPERVISING.try_with(|()| ()).is_ok()
}

/// Does the `work` of a supervisor, which repeats what fails.
pub async fn supervising<T>(work: impl Future<Output = T>) -> T {
    SUPERVISING.scope((), work).await
}

/// Does `work`, and gives `on_wait` a line for each pod that takes long. Other work logs these lines.
pub async fn reporting_waits<T>(
    on_wait: impl Fn(&str) + Send + Sync + 'static,
    work: impl Future<Output = T>,
) -> T {
    ON_WAIT.scope(Box::new(on_wait), work).await
}

impl Pods {
    /// Waits until the pod of the StatefulSet or Job `owner` runs. Returns its name.
    pub(super) async fn await_pod(&self, owner: &str, waiter: Waiter) -> Result<String, ProviderError> {
        let (began, mut reported) = (Instant::now(), String::new());
        let mut hopeful = began;
        loop {
            let looked = self.look_at_pod(owner).await;
            let (name, pod) =
                looked.unwrap_or_else(|error| (owner.to_owned(), Pod::Fails(format!("is unknown: {error}"))));
            let is_unplaced = matches!(pod, Pod::Unplaced(_));
            let (why, timeout) = match pod {
                Pod::Runs => return Ok(name),
                Pod::Unplaced(why) if waiter == Waiter::Hurried || is_supervising() => {
                    (why, UNPLACED_TIMEOUT)
                }
                Pod::Fails(why) => (why, FAILURE_TIMEOUT),
                Pod::Waits(why) | Pod::Unplaced(why) => {
                    hopeful = Instant::now();
                    (why, START_TIMEOUT)
                }
            };
            let why = format!("the pod {name} {}{}", one_line(&why), self.needs(&why));
            if began.elapsed() > START_TIMEOUT || hopeful.elapsed() > timeout {
                let place = self.place.name.clone();
                return Err(match is_unplaced {
                    true => ProviderError::Unplaced { place, why },
                    false => ProviderError::Site { place, why },
                });
            }
            if began.elapsed() > QUIET && reported != why {
                if ON_WAIT.try_with(|on_wait| on_wait(&why)).is_err() {
                    tracing::info!("{why}");
                }
                reported = why;
            }
            sleep((began.elapsed() / 8).clamp(POLL, POLL_MAX)).await;
        }
    }

    /// The scheduler names neither the class nor the zone that it lacks.
    fn needs(&self, why: &str) -> String {
        match (&self.cluster.storage_class, &self.cluster.zone_label) {
            (Some(class), _) if why.contains("unbound") => format!(" (its storage class is {class})"),
            (_, Some(zone)) if why.contains("node affinity") => format!(" (its zone is {zone})"),
            _ => String::new(),
        }
    }

    /// Only events say why there is no pod, for example because of a quota.
    async fn look_at_pod(&self, owner: &str) -> Result<(String, Pod), KubectlError> {
        if let Some(pod) = self.kubectl.list("pods", &format!("{AGENT_LABEL}={owner}")).await?.first() {
            return Ok((text(&pod["metadata"]["name"]).to_owned(), Pod::of(pod)));
        }
        let refusals = format!("--field-selector=involvedObject.name={owner},reason=FailedCreate");
        let pod = match self.kubectl.items(&["get", "events", &refusals]).await.unwrap_or_default().last() {
            Some(event) => Pod::Fails(format!("is refused: {}", text(&event["message"]))),
            None => Pod::Waits("is not created yet".to_owned()),
        };
        Ok((owner.to_owned(), pod))
    }
}
