//! `smrcloud logs`: prints the logs of a service's replicas.

use std::ops::ControlFlow;
use std::process::ExitCode;
use std::thread::sleep;
use std::time::Duration;

use clap::Args;
use serde_json::{Value, json};
use smr_cloud::logs::{self, Line};
use smr_wire::ReplicaId;

use crate::output::{Output, Trouble, Unwritten, stream};
use crate::services;
use smr_cloud::words::listed;

const POLL: Duration = Duration::from_millis(250);

#[derive(Args)]
pub(crate) struct Logs {
    /// The service's name.
    pub(super) service: String,
    /// The number of a replica; without one, the logs of all replicas are merged.
    pub(super) replica: Option<u16>,
    /// Continue with new lines until Ctrl-C.
    #[arg(short, long)]
    pub(super) follow: bool,
    /// Print at most this many earlier lines.
    #[arg(long, value_name = "N", default_value_t = 100)]
    pub(super) lines: usize,
}

impl Logs {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (service, record) = services::service(&self.service)?;
        let (only, count) = (self.replica.map(ReplicaId), record.replicas.len());
        if let Some(replica) = only.filter(|replica| replica.index() >= count) {
            return Err(Trouble::new(format!("{} has no replica {replica}", self.service))
                .help(format!("its replicas have the numbers 0 to {}", count.saturating_sub(1))));
        }
        let (runtime, provider) = (services::runtime()?, services::places()?);
        let mut logs = logs::Logs::new(service.clone(), only);
        let mut lines_max = self.lines;
        loop {
            let lines = runtime.block_on(logs.read(&provider, lines_max)).map_err(Trouble::new)?;
            let shown = show(output, &lines)?;
            if !self.follow && !logs.out_of_reach.is_empty() {
                let replicas = listed(&logs.out_of_reach);
                return Err(Trouble::new(format!("the logs of these replicas are out of reach: {replicas}")));
            }
            if shown.is_break() || !self.follow || !service.path().exists() {
                return Ok(ExitCode::SUCCESS);
            }
            lines_max = usize::MAX;
            sleep(POLL);
        }
    }
}

fn show(output: Output, lines: &[Line]) -> Result<ControlFlow<()>, Unwritten> {
    if lines.is_empty() {
        return Ok(ControlFlow::Continue(()));
    }
    let text = |line: &Line| match output.json {
        true => document(line).to_string(),
        false => format!("{}  {}", line.replica, line.text),
    };
    stream(&lines.iter().map(text).collect::<Vec<_>>().join("\n"))
}

/// The entry of a replica that logs JSON, or the text of another line.
fn document(line: &Line) -> Value {
    let mut document = match serde_json::from_str(&line.text) {
        Ok(Value::Object(entry)) => Value::Object(entry),
        _ => json!({ "timestamp": line.time, "line": line.text }),
    };
    document["replica"] = line.replica.0.into();
    document
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_is_a_document_that_names_its_replica() {
        let document = |text: &str| {
            document(&Line { replica: ReplicaId(2), time: "now".to_owned(), text: text.to_owned() })
        };
        assert_eq!(document(r#"{"level":"INFO","replica":7}"#), json!({ "level": "INFO", "replica": 2 }));
        for text in ["a panic", "7", "{"] {
            assert_eq!(document(text), json!({ "timestamp": "now", "line": text, "replica": 2 }));
        }
    }
}
