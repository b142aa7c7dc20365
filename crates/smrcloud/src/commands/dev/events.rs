//! What `dev` prints: a line of JSON for each event, or its words.

use std::cell::RefCell;
use std::net::SocketAddr;

use serde::Serialize;
use serde_json::Value;
use smr_admin::logs::{Entry, LogSource};
use smr_plan::ServiceName;
use smr_text::layout::fitted;

use super::web::DevUrls;
use crate::arguments::own_name;
use crate::output::{Log, Output, Trouble, Unwritten};

#[derive(Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(super) enum Event<'a> {
    /// The build command of the description starts.
    Building { command: &'a [String] },
    /// The build has printed a line.
    BuildOutput { line: &'a str },
    /// The service and its gateway answer.
    Ready { name: &'a ServiceName, listen: SocketAddr, took_ms: u64 },
    /// The public gateway and the provider answer.
    Web(&'a DevUrls),
    /// A saved change runs.
    Released { took_ms: u64 },
    /// After a refusal, the files are those of the running version again.
    Unchanged,
    /// The build or the release has failed.
    Refused {
        /// The fields of an error, as any command reports it.
        #[serde(flatten)]
        error: Value,
        #[serde(skip)]
        text: String,
        /// Whether an earlier version answers.
        runs: bool,
    },
    /// A warning, such as of code that is no part of the release.
    Warning { text: &'a str },
    /// A line that the application has printed, or of a traceback.
    Output { line: &'a str },
    /// The supervisor has restarted the replica, or has failed to.
    Repair { text: &'a str },
    /// The service is stopped.
    Ended { name: &'a ServiceName },
}

impl Event<'_> {
    pub(super) fn refused(trouble: &Trouble, runs: bool) -> Event<'static> {
        Event::Refused { error: trouble.json(), text: trouble.to_string(), runs }
    }

    fn text(&self) -> String {
        #[expect(clippy::cast_precision_loss, reason = "seconds for people")]
        let seconds = |ms: &u64| format!("{:.1} s", *ms as f64 / 1000.0);
        match self {
            Event::Building { .. } => "building".to_owned(),
            Event::BuildOutput { line } | Event::Output { line } => format!("  {line}"),
            Event::Ready { name, listen, took_ms } => format!(
                "{name} is ready at http://{listen} after {}. Try, in another terminal:\n  \
                 {smrcloud} call {name} help\n  {smrcloud} inspect {name}\n  \
                 curl http://{listen}/v1/openapi.json\n\
                 Each saved change is released. Ctrl-C stops the service; its state stays.",
                seconds(took_ms),
                smrcloud = own_name(),
            ),
            Event::Web(DevUrls { url, issuer, .. }) => format!(
                "The public gateway is at {url}. To call as any user:\n  \
                 token=$(curl -s {issuer}/token -d user=ann -d roles=clerk)\n  \
                 curl --oauth2-bearer $token --json {{}} {url}/v1/commands/VERB"
            ),
            Event::Released { took_ms } => format!("released in {}", seconds(took_ms)),
            Event::Unchanged => "the running version has these files".to_owned(),
            Event::Refused { text, runs: true, .. } => format!("{text}\nThe previous version continues."),
            Event::Refused { text, .. } => format!("{text}\nThe service starts at the next saved change."),
            Event::Warning { text } => fitted(&format!("warning: {text}")),
            Event::Repair { text } => (*text).to_owned(),
            Event::Ended { name } => format!("{name} is stopped"),
        }
    }
}

/// The output, which the loop of releases and the reader of the log share.
pub(super) struct Events(RefCell<Log>);

impl Events {
    pub(super) fn new(output: Output) -> Events {
        Events(RefCell::new(Log::new(output)))
    }

    pub(super) fn show(&self, event: &Event<'_>) {
        self.0.borrow_mut().event(event, Event::text);
    }

    pub(super) fn finish(self) -> Result<(), Unwritten> {
        self.0.into_inner().finish()
    }
}

/// The part of a line of the replica's log that the author of the application wants to read.
pub(super) fn for_author(line: &str) -> Option<String> {
    let Entry { source, is_error, text } = Entry::of(line);
    (source == LogSource::Application || is_error).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_author_reads_output_tracebacks_and_errors_and_nothing_else_of_the_replica() {
        let text = |rest: &str| for_author(&format!("2026-01-01T00:00:00.000000Z {rest}"));
        for (line, shown) in [
            (r#" INFO application: line="said \"a: b\"""#, r#"said "a: b""#),
            (" INFO application: line=7", "7"),
            (" WARN application: a command failed verb=add slot=3", "a command failed verb=add slot=3"),
            (" WARN application: |   File \"app.py\"", "|   File \"app.py\""),
            ("ERROR smr_node: the disk is full", "the disk is full"),
        ] {
            assert_eq!(text(line).as_deref(), Some(shown));
        }
        assert_eq!(text(" INFO smr_node::run: ready"), None);
        assert_eq!(for_author("printed by Rust: a b").as_deref(), Some("printed by Rust: a b"));
        let json = |target| format!(r#"{{"level":"INFO","target":"{target}","fields":{{"line":"a b"}}}}"#);
        assert_eq!(for_author(&json("application")).as_deref(), Some("a b"));
        assert_eq!(for_author(&json("smr_node")), None);
    }
}
