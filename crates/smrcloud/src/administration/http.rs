//! The services that an offer administers. This machine only asks for an operation, and follows it.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde::Serialize;
use serde_json::{Map, Value, json};
use smr_admin::{Answer, AnyRequest, Mode};
use smr_offer::documents::{self, Details, LOG_LINES_MAX, LogLine};
use smr_offer_state::{Operation, Phase, State};
use smr_orchestrator::logs::Line;
use smr_text::layout::fitted;
use smr_wire::ReplicaId;
use tempfile::NamedTempFile;
use ureq::http::Method;

use super::{Administration, Logs, Releases};
use crate::offer::{Offer, Payload, client_key_file};
use crate::output::{Code, Output, Trouble};
use crate::services;

const POLL: Duration = Duration::from_millis(300);

/// It covers the start of another server.
const SILENCE_MAX: Duration = Duration::from_secs(90);

const LOG_POLL: Duration = Duration::from_secs(2);

impl Administration for Offer {
    fn submit(&self, service: &str, request: &dyn AnyRequest, output: Output) -> Result<Answer, Trouble> {
        let payload = Payload::of(&request.checked_arguments()?);
        let route = path(service, &format!("/{}", request.name()))?;
        if request.mode() == Mode::Change {
            let (operation, answer) = follow(self, self.ask(&Method::POST, &route, &payload)?, output)?;
            return Ok(with_fields(answer, &operation));
        }
        let bar = output.bar(None, "{spinner} {elapsed} the offer asks the replicas");
        bar.enable_steady_tick(POLL);
        let answer = self.answer(&route, &payload, request);
        bar.finish_and_clear();
        answer
    }

    fn logs(&self, service: &str, replica: Option<ReplicaId>) -> Result<Box<dyn Logs + '_>, Trouble> {
        let replica = replica.map(|replica| format!("&replica={replica}")).unwrap_or_default();
        let route = path(service, &format!("/logs?lines={LOG_LINES_MAX}{replica}"))?;
        Ok(Box::new(LastLines { offer: self, route, known: BTreeSet::new() }))
    }

    fn releases(&self, service: &str) -> Result<Releases, Trouble> {
        let Details { service, releases, .. } = self.get(&path(service, "")?)?;
        Ok(Releases { kept: json!(releases), is_stopped: service.state == State::Stopped, is_staged: false })
    }

    /// The client gets the descriptor of the service, and the key of the login.
    fn connect(
        &self,
        service: &mut String,
        key: &mut Option<PathBuf>,
    ) -> Result<Option<NamedTempFile>, Trouble> {
        let descriptor: Value = self.get(&path(service, "/descriptor")?)?;
        let mut file = NamedTempFile::with_suffix(".json").map_err(Trouble::new)?;
        file.write_all(descriptor.to_string().as_bytes()).map_err(Trouble::new)?;
        *service = file.path().display().to_string();
        key.get_or_insert(client_key_file()?);
        Ok(Some(file))
    }

    fn offer(&self) -> Option<&Offer> {
        Some(self)
    }
}

/// The route of a service, with the `rest`.
pub(crate) fn path(service: &str, rest: &str) -> Result<String, Trouble> {
    services::no_description(service)?;
    Ok(format!("services/{}{rest}", services::name(service)?))
}

/// Shows the progress of an operation until it has ended. It continues if this command ends.
pub(crate) fn follow(
    offer: &Offer,
    operation: Operation,
    output: Output,
) -> Result<(Operation, Answer), Trouble> {
    follow_at(offer, &format!("operations/{}", operation.id), operation, output)
}

/// As [`follow`], for an operation that this `route` shows.
pub(crate) fn follow_at(
    offer: &Offer,
    route: &str,
    mut operation: Operation,
    output: Output,
) -> Result<(Operation, Answer), Trouble> {
    let (mut shown, mut answered) = (0, Instant::now());
    loop {
        let lines = (operation.earlier_lines..).zip(&operation.progress);
        for (number, line) in lines.filter(move |(number, _)| *number >= shown) {
            output.progress(&fitted(line))?;
            shown = number + 1;
        }
        if operation.phase != Phase::Running {
            break;
        }
        sleep(POLL);
        match offer.get(route) {
            Ok(later) => (operation, answered) = (later, Instant::now()),
            Err(_) if answered.elapsed() < SILENCE_MAX => {}
            Err(trouble) => {
                return Err(trouble
                    .code(Code::Unknown)
                    .help(format!("`smrcloud operations {}` waits for it again", operation.id)));
            }
        }
    }
    // That of a dry run is JSON, and part of the answer.
    let mut report = operation.report.iter().filter(|_| operation.kind != "rehearse");
    report.try_for_each(|report| output.progress(&fitted(report)))?;
    operation.warnings.iter().for_each(|warning| output.warning(warning));
    if let Some(error) = &operation.error {
        return Err(Trouble::new(error).details(json!({ "operation": operation.id })));
    }
    // A stored operation may have no answer.
    let brief = Answer::new(&Map::new(), format!("the operation {} has succeeded", operation.id));
    let answer = operation.answer.take().unwrap_or(brief);
    Ok((operation, answer))
}

/// Adds the fields of an offer's own document, which commands with `--at` have always printed. They
/// take precedence, unless they are empty.
pub(crate) fn with_fields(answer: Answer, further: &impl Serialize) -> Answer {
    let mut fields: Map<String, Value> = serde_json::from_str(&answer.document).unwrap_or_default();
    for (name, value) in serde_json::from_value::<Map<String, Value>>(json!(further)).unwrap_or_default() {
        if !(fields.contains_key(&name) && (value.is_null() || value == json!([]))) {
            fields.insert(name, value);
        }
    }
    Answer { document: format!("{:#}", Value::Object(fields)), ..answer }
}

struct LastLines<'a> {
    offer: &'a Offer,
    route: String,
    known: BTreeSet<LogLine>,
}

impl Logs for LastLines<'_> {
    fn read(&mut self, lines_max: usize) -> Result<(Vec<Line>, Vec<ReplicaId>), Trouble> {
        let documents::Logs { lines, out_of_reach } = self.offer.get(&self.route)?;
        let line = |it: LogLine| Line { replica: ReplicaId(it.replica), time: it.timestamp, text: it.line };
        let mut news = Vec::from_iter(lines.iter().filter(|it| !self.known.contains(*it)).cloned().map(line));
        news.drain(..news.len().saturating_sub(lines_max));
        self.known = lines.into_iter().collect();
        Ok((news, out_of_reach.into_iter().map(ReplicaId).collect()))
    }

    fn wait(&self) -> bool {
        sleep(LOG_POLL);
        true
    }
}
