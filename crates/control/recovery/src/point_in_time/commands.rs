//! Lists the commands in an archive, so that a person finds the slot before a wrong one. Their arguments can
//! be searched, but are not shown.

use std::ops::ControlFlow;

use serde::Serialize;
use smr_archive::{Archive, Point, Until};
use smr_consensus::EntryBody;
use smr_plan::Clients;
use smr_replica::Order;
use smr_replica::ended::EndedSlot;
use smr_state::call::verb_of;
use smr_state::import;
use smr_text::units::HOUR_MS;
use smr_wire::web::{Content, Sealed, Sender};
use smr_wire::{Call, ClientId, Request, Slot, Timestamp};

use super::log::{fetched, point_of};
use super::{Reached, Unrecovered, newest_record};

/// The commands to list.
#[derive(Clone, Debug)]
pub struct Selection {
    /// The first slot or time. `None`: an hour before the last slot that `until` includes.
    pub since: Option<Until>,
    pub until: Until,
    /// A part of the verb or of an argument. Letter case does not count in ASCII.
    pub containing: String,
}

/// A command as the log has ordered it. It may be a repeat, or have been refused.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ArchivedCommand {
    #[serde(flatten)]
    pub point: Reached,
    pub caller: String,
    pub verb: String,
}

#[derive(Debug)]
pub enum Listed {
    Command(ArchivedCommand),
    /// In words, why commands may be missing here.
    Gap(String),
}

/// Passes the selected commands to `show`, oldest first, until it breaks.
///
/// # Errors
/// The store has failed.
pub fn list_commands<B>(
    archive: &Archive,
    selection: &Selection,
    mut show: impl FnMut(Listed) -> ControlFlow<B>,
) -> Result<ControlFlow<B>, Unrecovered> {
    let (clients, mut pieces) = (newest_record(archive)?.blueprint.clients, archive.log_after(Slot(0))?);
    pieces.retain(|piece| selection.until.includes(piece.first));
    let end = pieces.last().map_or(0, |piece| piece.last.time.0);
    let since = selection.since.unwrap_or(Until::Time(Timestamp(end.saturating_sub(HOUR_MS))));
    pieces.retain(|piece| has_begun(since, piece.last));
    pieces.sort_by_key(|piece| piece.first.slot);
    let mut reader = Reader { clients, containing: &selection.containing, last_order: None };
    let mut last: Option<Point> = None;
    for (piece, slots) in fetched(archive, &pieces) {
        let gap = last.filter(|last| last.slot.next() < piece.first.slot);
        let mut gaps = Vec::from_iter(
            gap.map(|last| format!("the archive has no log between {last} and {}", piece.first)),
        );
        let mut slots = match slots {
            Err(why) if why.is_damage() => {
                gaps.push(format!("the commands from {} to {} are missing: {why}", piece.first, piece.last));
                Vec::new()
            }
            slots => slots?,
        };
        slots.retain(|ended| {
            let point = point_of(ended);
            last.is_none_or(|last| last.slot < point.slot)
                && has_begun(since, point)
                && selection.until.includes(point)
        });
        last = last.filter(|last| last.slot > piece.last.slot).or(Some(piece.last));
        let commands = slots.iter().flat_map(|ended| reader.read(ended));
        let shown =
            gaps.into_iter().map(Listed::Gap).chain(commands.map(Listed::Command)).try_for_each(&mut show);
        if shown.is_break() {
            return Ok(shown);
        }
    }
    Ok(ControlFlow::Continue(()))
}

struct Reader<'a> {
    clients: Option<Clients>,
    containing: &'a str,
    /// Each replica puts an order into the log.
    last_order: Option<Order>,
}

impl Reader<'_> {
    fn read(&mut self, ended: &EndedSlot) -> Vec<ArchivedCommand> {
        let containing = self.containing;
        let commands = ended.batch.entries().iter().flat_map(|entry| match entry.body() {
            EntryBody::Client(request) => commands_in(request, self.clients.as_ref()),
            EntryBody::System(entry) => Vec::from_iter(self.new_order(&entry.payload)),
        });
        let selected = commands.filter(|(_, command)| contains(command, containing));
        selected
            .map(|(caller, command)| ArchivedCommand {
                point: point_of(ended).into(),
                caller,
                verb: verb(&command),
            })
            .collect()
    }

    /// An order as a command whose verb is its kind.
    fn new_order(&mut self, payload: &[u8]) -> Option<(String, Vec<u8>)> {
        let order = Order::read(payload).filter(|order| {
            !matches!(order, Order::Checkpoint(_)) && self.last_order.as_ref() != Some(order)
        })?;
        let json = serde_json::to_value(self.last_order.insert(order)).ok()?;
        Some(("(administrator)".to_owned(), json.as_object()?.keys().next()?.clone().into_bytes()))
    }
}

fn verb(command: &[u8]) -> String {
    match import::Request::of(command) {
        Some((head, request)) => format!("(import) {}", request.table().unwrap_or(&verb_of(head))),
        None if verb_of(command).is_empty() => "(no verb)".to_owned(),
        None => verb_of(command).into_owned(),
    }
}

fn has_begun(since: Until, point: Point) -> bool {
    !since.includes(point) || since == Until::Slot(point.slot) || since == Until::Time(point.time)
}

/// A quoted word may hold JSON, so there are up to two layers of escapes.
fn contains(command: &[u8], part: &str) -> bool {
    // Unlike lower case, upper case has one form of "ß" and "ss", and one of the Greek sigma.
    let part = part.to_uppercase();
    let is_in = |text: &[u8]| String::from_utf8_lossy(text).to_uppercase().contains(&part);
    if part.is_empty() || is_in(command) {
        return true;
    }
    let once = unescaped(command);
    is_in(&once) || is_in(&unescaped(&once))
}

/// Resolves the escapes of quoted words and of JSON. All other bytes stay.
fn unescaped(mut text: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(text.len());
    while let Some(first) = text.first() {
        if let Some((bytes, length)) = leading_escape(text) {
            plain.extend(bytes);
            text = &text[length..];
        } else {
            plain.push(*first);
            text = &text[1..];
        }
    }
    plain
}

/// Its meaning and its length.
fn leading_escape(text: &[u8]) -> Option<(Vec<u8>, usize)> {
    if text.strip_prefix(b"\\")?.starts_with(b"x") {
        let digits = str::from_utf8(text.get(2..4)?).ok()?;
        return Some((vec![u8::from_str_radix(digits, 16).ok()?], 4));
    }
    // A letter, a unit of UTF-16, or a surrogate pair.
    [2_usize, 6, 12].into_iter().find_map(|length| {
        let json = format!("\"{}\"", str::from_utf8(text.get(..length)?).ok()?);
        Some((serde_json::from_str::<String>(&json).ok()?.into_bytes(), length))
    })
}

/// Each with its caller.
fn commands_in(request: &Request, clients: Option<&Clients>) -> Vec<(String, Vec<u8>)> {
    let commands: Vec<&[u8]> = match &request.call {
        Call::Commands { commands, .. } => commands.iter().map(|command| &command.bytes[..]).collect(),
        Call::TimedCommands { commands, .. } => commands
            .iter()
            .map(|timed| timed.keyed().map_or(&timed.command.bytes[..], |keyed| keyed.1))
            .collect(),
        Call::Open { .. } | Call::Close { .. } => Vec::new(),
    };
    commands.into_iter().filter_map(|command| opened(command, name_of(request.client, clients))).collect()
}

/// Takes a command out of its envelope, if it has one.
fn opened(command: &[u8], client: String) -> Option<(String, Vec<u8>)> {
    let Some(Sealed { envelope, .. }) = Sealed::of(command) else { return Some((client, command.to_vec())) };
    let Content::Call { command, .. } = envelope.content else { return None };
    let caller = match envelope.sender {
        Sender::Anonymous(key) => format!("visitor:{key}"),
        Sender::Login(key) => format!("login:{key}"),
        Sender::ApiKey(key) => format!("api-key:{key}"),
        _ => client,
    };
    Some((caller, command))
}

fn name_of(client: ClientId, clients: Option<&Clients>) -> String {
    let Some(Clients::Named(clients)) = clients else { return client.to_string() };
    let named = clients.iter().find(|(_, named)| named.key == client.0);
    named.map_or_else(|| client.to_string(), |(name, _)| name.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_found_however_it_is_escaped() {
        for (command, part) in [
            (r#"clear "\xc3\x96st9""#, "Öst9"),
            (r#"clear {"ward":"\u00d6st9"}"#, "ÖST9"),
            (r#"clear "[\"\\u00d6st9\"]""#, "Öst9"),
            (r#"note "\ud83d\ude00 \"a b\"""#, "\u{1f600} \"a b\""),
            (r"open C:\new \x \u1 \", r"C:\new"),
        ] {
            assert!(contains(command.as_bytes(), part), "{command}");
            assert!(!contains(command.as_bytes(), "Äst9"), "{command}");
        }
    }

    #[test]
    fn letter_case_does_not_matter_in_any_script() {
        for (name, part) in
            [("Müller", "MÜLLER"), (r"\u00d6st", "öst"), ("Weiß", "WEISS"), ("ΝΊΚΟΣ", "νίκος")]
        {
            assert!(contains(&[b"admit \xff", name.as_bytes()].concat(), part), "{name}");
        }
        assert!(!contains("admit Müller".as_bytes(), "muller"));
    }

    #[test]
    fn no_listed_verb_is_empty() {
        assert_eq!([verb(b""), verb(b"\xff\x01"), verb(b"clear a")], ["(no verb)", "(no verb)", "clear"]);
    }
}
