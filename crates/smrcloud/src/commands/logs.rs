//! `smrcloud logs`: prints the logs of a service's replicas.

use std::ops::ControlFlow;
use std::process::ExitCode;

use clap::Args;
use serde::Serialize;
use serde_json::{Map, Value, json};
use smr_admin::logs::{Filter, LogSource};
use smr_orchestrator::logs::Line;
use smr_text::replicas::listed;
use smr_wire::ReplicaId;

use crate::administration::{Administration, Anywhere};
use crate::output::{Output, Trouble, Unwritten, stream};

/// The earlier lines among which those of one source are sought, unless `--lines` asks for more.
const SEARCHED_LINES: usize = 10_000;

#[derive(Args)]
pub(crate) struct Logs {
    /// The service's name.
    service: String,
    /// The number of a replica; without one, the logs of all replicas are merged.
    replica: Option<u16>,
    /// Continue with new lines until Ctrl-C.
    #[arg(short, long)]
    follow: bool,
    /// Print at most this many earlier lines.
    #[arg(long, value_name = "N", default_value_t = 100)]
    lines: usize,
    /// Print only the lines of this source.
    #[arg(long, value_enum, value_name = "SOURCE")]
    only: Option<LogSource>,
}

#[derive(Serialize)]
struct LogLine<'a> {
    /// The time of the line, by RFC 3339.
    timestamp: &'a str,
    /// The line, as the replica or the application wrote it.
    line: &'a str,
    /// If the replica logs JSON: the fields of its entry, such as `level`, `target` and `fields`.
    #[serde(flatten)]
    entry: Map<String, Value>,
    /// The number of the replica.
    replica: ReplicaId,
}

impl Anywhere for Logs {
    fn run_with(self, administration: &dyn Administration, output: Output) -> Result<ExitCode, Trouble> {
        let mut logs = administration.logs(&self.service, self.replica.map(ReplicaId))?;
        let (mut lines_max, mut filter) = (self.lines, self.only.map(Filter::new));
        loop {
            let searched = if filter.is_some() { lines_max.max(SEARCHED_LINES) } else { lines_max };
            let (mut lines, out_of_reach) = logs.read(searched)?;
            if let Some(filter) = &mut filter {
                lines = filter.select(lines, lines_max);
            }
            let shown = show(output, &lines, self.only)?;
            if !self.follow && !out_of_reach.is_empty() {
                let replicas = listed(&out_of_reach);
                return Err(Trouble::new(format!("the logs of these replicas are out of reach: {replicas}")));
            }
            if shown.is_break() || !self.follow || !logs.wait() {
                return Ok(ExitCode::SUCCESS);
            }
            lines_max = usize::MAX;
        }
    }
}

fn show(output: Output, lines: &[Line], only: Option<LogSource>) -> Result<ControlFlow<()>, Unwritten> {
    if lines.is_empty() {
        return Ok(ControlFlow::Continue(()));
    }
    let text = |line: &Line| match (output.json, only) {
        (true, Some(LogSource::Application)) => with_entry(line, Map::new()).to_string(),
        (false, Some(LogSource::Application)) => format!("{}  {}", line.time, line.text),
        (true, _) => document(line).to_string(),
        (false, _) => format!("{}  {}", line.replica, line.text),
    };
    stream(&lines.iter().map(text).collect::<Vec<_>>().join("\n"))
}

/// The line with its time. If a replica logs JSON, the document also has the fields of the entry.
fn document(line: &Line) -> Value {
    with_entry(line, serde_json::from_str(&line.text).unwrap_or_default())
}

fn with_entry(line: &Line, entry: Map<String, Value>) -> Value {
    // In a `Value`, a later field replaces an earlier one of its name.
    json!(LogLine { timestamp: &line.time, line: &line.text, entry, replica: line.replica })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_is_a_document_that_names_its_replica() {
        let document = |text: &str| {
            document(&Line { replica: ReplicaId(2), time: "now".to_owned(), text: text.to_owned() })
        };
        let entry = r#"{"level":"INFO","replica":7}"#;
        assert_eq!(
            document(entry),
            json!({ "level": "INFO", "replica": 2, "timestamp": "now", "line": entry })
        );
        for text in ["a panic", "7", "{"] {
            assert_eq!(document(text), json!({ "timestamp": "now", "line": text, "replica": 2 }));
        }
    }
}
