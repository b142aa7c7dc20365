//! Calls `kubectl` with JSON in and out. Contexts, logins and proxies are those of its configuration.

use std::process::{Output, Stdio};
use std::time::Duration;

use serde_json::{Value, json};
use smr_plan::Cluster;
use smr_text::untrusted::one_line;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::time::timeout;

/// For one request. `kubectl` would wait for ever.
const REQUEST_TIMEOUT: &str = "--request-timeout=20s";

/// For all requests of a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(45);

/// Fields that another program has changed become ours again.
const APPLY: [&str; 5] =
    ["apply", "--server-side", "--force-conflicts", "--field-manager=smrcloud", "--filename=-"];

/// One namespace of a cluster. Each method fails with the words of `kubectl`.
#[derive(Clone, Debug)]
pub struct Kubectl {
    pub context: String,
    pub namespace: String,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct KubectlError(String);

#[expect(clippy::missing_errors_doc, reason = "all methods fail alike")]
impl Kubectl {
    pub(super) fn of(cluster: &Cluster) -> Kubectl {
        Kubectl { context: cluster.context.clone(), namespace: cluster.namespace.clone() }
    }

    /// The objects of these kinds that have the labels of `selector`.
    pub async fn list(&self, kinds: &str, selector: &str) -> Result<Vec<Value>, KubectlError> {
        self.items(&["get", kinds, "--selector", selector]).await
    }

    /// Creates an object, or changes it.
    pub async fn apply(&self, object: &Value) -> Result<(), KubectlError> {
        self.run(&APPLY, Some(object)).await.map(drop)
    }

    /// Returns the standard output.
    pub async fn run(&self, words: &[&str], input: Option<&Value>) -> Result<String, KubectlError> {
        let mut command = self.command(&[&[REQUEST_TIMEOUT], words].concat());
        let running = async {
            let mut kubectl = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
            let mut pipe = kubectl.stdin.take().expect("it is a pipe");
            if let Some(input) = input {
                // If this fails, `kubectl` says why.
                let _ = pipe.write_all(input.to_string().as_bytes()).await;
            }
            drop(pipe);
            kubectl.wait_with_output().await
        };
        match timeout(CALL_TIMEOUT, running).await.unwrap_or_else(|late| Err(late.into()))? {
            output if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            output => Err(KubectlError::of(&output)),
        }
    }

    pub(super) async fn json(&self, words: &[&str], input: Option<&Value>) -> Result<Value, KubectlError> {
        let text = self.run(&[words, &["--output=json"]].concat(), input).await?;
        serde_json::from_str(&text)
            .map_err(|error| KubectlError(format!("`kubectl` prints no JSON: {error}")))
    }

    pub(super) async fn items(&self, words: &[&str]) -> Result<Vec<Value>, KubectlError> {
        match self.json(words, None).await?.get_mut("items").map(Value::take) {
            Some(Value::Array(items)) => Ok(items),
            _ => Err(KubectlError::new("`kubectl` prints no list")),
        }
    }

    pub async fn create(&self, objects: &[Value]) -> Result<(), KubectlError> {
        let list = json!({ "apiVersion": "v1", "kind": "List", "items": objects });
        self.run(&["create", "--filename=-"], Some(&list)).await.map(drop)
    }

    /// An object with the user's patch for its pod template. `kubectl` knows by which key each list merges.
    pub(super) async fn patched(&self, object: Value, pod: Option<&Value>) -> Result<Value, KubectlError> {
        let Some(pod) = pod else { return Ok(object) };
        let patch = json!({ "spec": { "template": pod } }).to_string();
        self.json(&["patch", "--local", "--filename=-", "--patch", &patch], Some(&object)).await
    }

    /// Has the API server check an object.
    pub(super) async fn dry_run(&self, object: &Value) -> Result<(), KubectlError> {
        self.run(&[&APPLY[..], &["--dry-run=server"]].concat(), Some(object)).await.map(drop)
    }

    /// Begins to delete those of the objects that exist. `words` are their `KIND/NAME`, and flags.
    pub async fn delete(&self, words: &[String]) -> Result<(), KubectlError> {
        let all = ["delete", "--ignore-not-found", "--wait=false"].into_iter();
        self.run(&Vec::from_iter(all.chain(words.iter().map(String::as_str))), None).await.map(drop)
    }

    pub(super) fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new("kubectl");
        command.arg(format!("--context={}", self.context)).arg(format!("--namespace={}", self.namespace));
        // The user's preferences could have `delete` ask a question.
        command.args(words).env("KUBERC", "off").stderr(Stdio::piped()).kill_on_drop(true);
        // Ctrl-C is for the caller, which may need this call in order to end.
        command.process_group(0);
        command
    }
}

impl KubectlError {
    pub(super) fn new(why: &str) -> KubectlError {
        KubectlError(one_line(why))
    }

    pub(super) fn of(output: &Output) -> KubectlError {
        match causes(&String::from_utf8_lossy(&output.stderr)) {
            causes if causes.is_empty() => KubectlError(format!("`kubectl` ends with {}", output.status)),
            causes => KubectlError(format!("`kubectl` says: {causes}")),
        }
    }

    pub(super) fn is_port_taken(&self) -> bool {
        self.0.contains("already allocated")
    }
}

impl From<std::io::Error> for KubectlError {
    fn from(error: std::io::Error) -> KubectlError {
        match error.kind() {
            std::io::ErrorKind::NotFound => KubectlError::new("there is no `kubectl` in PATH: install it"),
            _ => KubectlError(format!("`kubectl` fails: {error}")),
        }
    }
}

/// The first lines of an error, without warnings and without the log of repeated requests.
fn causes(said: &str) -> String {
    let is_logged = |line: &str| line.get(1..5).is_some_and(|date| date.bytes().all(|b| b.is_ascii_digit()));
    let lines =
        said.lines().filter(|line| !line.is_empty() && !line.starts_with("Warning:") && !is_logged(line));
    Vec::from_iter(lines.take(3).map(one_line)).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_has_the_cause_without_the_log() {
        let said =
            "E1228 10:00:00.1 7 memcache.go:265] \"Unhandled Error\"\nWarning: old\n\nerror: refused\n* a\n";
        assert_eq!(causes(said), "error: refused * a");
    }
}
