//! Runs `smrcloud pod` once in the image of a place, in a pod without keys or data.

use std::fs::File;
use std::process::Stdio;
use std::time::Duration;

use smr_crypto::Digest;
use smr_docker::{Output, PROGRAM};
use smr_node::identity::fresh_seed;
use smr_plan::Place;
use tokio::time::timeout;

use super::objects::{self, CONTAINER};
use super::waiting::{START_TIMEOUT, Waiter};
use super::{Kubectl, KubectlError, Pods};
use crate::ProviderError;

/// `kubectl exec` adds this line, with the code.
const EXITED: &str = "command terminated with exit code ";

/// The label of a Job with its [`creator`].
const CREATOR_LABEL: &str = "smrcloud.com/creator";

/// The work of a pod, with its files on this machine.
pub enum PodVerb<'a> {
    /// Only shows that the image has `smrcloud`.
    Check,
    /// Runs a program with these words.
    Run { program: File, words: &'a [&'a str] },
    /// Writes the program that a description names in the image.
    HandOver { description: File, to: File },
    /// Writes the state and the program that an archive has for a point.
    Replay { request: File, to: File },
}

/// # Errors
/// The pod does not start, or exceeds the time limit. The exit code of the verb is part of the result.
pub async fn run_once(
    place: &Place,
    verb: PodVerb<'_>,
    time_limit: Duration,
) -> Result<Output, ProviderError> {
    let Some(cluster) = place.cluster() else {
        return Err(ProviderError::Site {
            place: place.name.clone(),
            why: "it has no `kubernetes`".to_owned(),
        });
    };
    let pods = Pods::new(place, cluster);
    let name = format!("smrcloud-trial-{:.8}", Digest(*fresh_seed()?).to_string());
    // The user may lack the right to list them. A refused pod then names the limit.
    let limit_ranges = pods.kubectl.list("limitranges", "").await.unwrap_or_default();
    let seconds = (START_TIMEOUT + time_limit).as_secs();
    let mut job = objects::trial(place, &name, &["pod", "wait"], seconds, &limit_ranges);
    job["metadata"]["labels"][CREATOR_LABEL] = creator().into();
    let _job = Job { pods: &pods, name: &name };
    let created =
        async { pods.kubectl.create(&[pods.kubectl.patched(job, cluster.pod.as_ref()).await?]).await };
    created.await.map_err(|error| pods.failed(error))?;
    let pod = pods.await_pod(&name, Waiter::Patient).await?;
    exec(&pods, &pod, verb, time_limit).await.map_err(|error| pods.failed(error))
}

/// Deletes the Jobs that a killed process has left, if its pod had the name of this one.
///
/// # Errors
/// The cluster refuses. The Jobs then end at their deadlines.
pub async fn delete_earlier_trials(kubectl: &Kubectl) -> Result<(), KubectlError> {
    kubectl.delete(&["jobs".to_owned(), format!("--selector={CREATOR_LABEL}={}", creator())]).await
}

/// A digest, because not every host name is a valid label.
fn creator() -> String {
    format!("{:.16}", Digest::plain(&[std::env::var("HOSTNAME").unwrap_or_default().as_bytes()]).to_string())
}

async fn exec(
    pods: &Pods,
    pod: &str,
    verb: PodVerb<'_>,
    time_limit: Duration,
) -> Result<Output, KubectlError> {
    let (words, input, output): (Vec<&str>, Stdio, Stdio) = match verb {
        PodVerb::Check => (vec!["--version"], Stdio::null(), Stdio::piped()),
        PodVerb::Run { program, words } => {
            ([&["pod", "run", "--"], words].concat(), program.into(), Stdio::piped())
        }
        PodVerb::HandOver { description, to } => (vec!["pod", "hand-over"], description.into(), to.into()),
        PodVerb::Replay { request, to } => (vec!["pod", "replay"], request.into(), to.into()),
    };
    let mut command =
        pods.kubectl.command(&["exec", "--stdin", pod, "--container", CONTAINER, "--", PROGRAM]);
    let running = command.args(words).stdin(input).stdout(output).spawn()?.wait_with_output();
    let late = |_| KubectlError::new(&format!("the pod {pod} takes more than {time_limit:?}"));
    let output = timeout(time_limit, running).await.map_err(late)??;
    let said = String::from_utf8_lossy(&output.stderr);
    let (code, said) = match said.rsplit_once(EXITED) {
        _ if output.status.success() => (0, &*said),
        Some((said, _)) => (output.status.code().unwrap_or(1), said),
        None => return Err(KubectlError::of(&output)),
    };
    Ok(Output { code: code.into(), stderr: said.into(), stdout: output.stdout })
}

/// Deletes its Job when it is dropped, so also after an interruption. Its pod would block a drain.
struct Job<'a> {
    pods: &'a Pods,
    name: &'a str,
}

impl Drop for Job<'_> {
    fn drop(&mut self) {
        let words =
            ["delete", "job", self.name, "--ignore-not-found", "--wait=false", "--request-timeout=20s"];
        let mut command = self.pods.kubectl.command(&words);
        // It outlasts this process. If it fails, the Job ends at its deadline.
        let _ = command
            .kill_on_drop(false)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
    }
}
