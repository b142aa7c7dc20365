//! Reads of the built-in `kv` that need more than one command. The reply `(none)` may be a value or a missing
//! key, and a scan may be too long for one reply.

use smr_builtins::kv::{Limits, MORE};
use smr_client::{Client, Failure, Proven};
use smr_state::text::{Words, write_word};
use smr_wire::answer::{decode, of_result};
use tokio::time::{Instant, timeout_at};

use super::explain;
use crate::output::{Code, Trouble};

/// The reply of `kv` for a missing key.
const NONE: &[u8] = b"(none)";

/// An answer, with facts from further commands.
pub(super) struct Answered {
    /// The reply that holds the answer.
    pub(super) certified: Proven,
    /// The encoded answer. It differs from the reply if that is a part of a scan.
    pub(super) answer: Vec<u8>,
    /// For `get`: whether the key exists.
    pub(super) found: Option<bool>,
    /// For a `scan` that reached its size limit: the command that continues it.
    pub(super) next: Option<String>,
}

impl From<Proven> for Answered {
    fn from(certified: Proven) -> Answered {
        Answered { answer: certified.outcome.clone(), certified, found: None, next: None }
    }
}

/// Completes the `answer` of the service `name` to `command` with further commands, until a time limit.
pub(super) async fn complete(
    client: &Client,
    name: &str,
    command: &[u8],
    answer: Result<Proven, Failure>,
    until: Instant,
) -> Result<Answered, Trouble> {
    timeout_at(until, ask_further(client, name, command, answer)).await.unwrap_or_else(|_| {
        let late = format!("{name} did not answer all questions that this command takes in time");
        let help = "it changed nothing, so ask again; --timeout gives it longer";
        Err(Trouble::new(late).code(Code::Unknown).help(help))
    })
}

async fn ask_further(
    client: &Client,
    name: &str,
    command: &[u8],
    answer: Result<Proven, Failure>,
) -> Result<Answered, Trouble> {
    let failed = |failure| explain(&failure, name);
    let words = words(command).unwrap_or_default();
    match (&words[..], answer) {
        ([verb, key], Ok(certified)) if verb == b"get" && key.len() <= Limits::default().key_bytes_max => {
            get(client, key, certified).await.map_err(failed)
        }
        ([verb, _, count], Ok(certified)) if verb == b"scan" => {
            let is_cut = certified.outcome.len() > Limits::default().scan_bytes_max;
            Ok(scanned(certified, is_cut, count))
        }
        ([verb, start, count], Err(fault @ Failure::Fault(_))) if verb == b"scan" => {
            let page = page(client, start, count).await.map_err(failed)?;
            let page = page.ok_or_else(|| failed(fault))?;
            let is_cut = page.outcome.ends_with(MORE);
            Ok(scanned(page, is_cut, count))
        }
        (_, answer) => answer.map(Answered::from).map_err(failed),
    }
}

/// The words of `text`. `None` if it contains anything else.
fn words(text: &[u8]) -> Option<Vec<Vec<u8>>> {
    let (mut words, mut left) = (Vec::new(), Words::new(text));
    while let Some(word) = left.word().ok()? {
        words.push(word.bytes);
    }
    Some(words)
}

/// The answer to a `get`. If it is `(none)`, a scan from the key shows whether that is the value.
async fn get(client: &Client, key: &[u8], certified: Proven) -> Result<Answered, Failure> {
    if certified.outcome != NONE {
        return Ok(Answered { found: Some(true), ..certified.into() });
    }
    let line = match client.call_proven(format!("scan {} 1", written(key)).into_bytes()).await {
        Err(Failure::Fault(_)) => page(client, key, b"1").await?,
        line => Some(line?),
    };
    let Some(line) = line else { return Ok(certified.into()) };
    Ok(read(key, line))
}

/// The answer to a `get`, taken from a scan that begins at `key`.
fn read(key: &[u8], line: Proven) -> Answered {
    let entry = entries(&decode(line.outcome.clone()).bytes)
        .and_then(|entries| entries.into_iter().find(|(found, _)| found == key));
    let found = Some(entry.is_some());
    // Another client may have changed the value in between.
    let answer = entry.map_or_else(|| NONE.to_vec(), |(_, value)| of_result(value));
    Answered { certified: line, answer, found, next: None }
}

/// As many entries of a scan as fit into one reply. `None` if the service refuses the arguments.
async fn page(client: &Client, start: &[u8], count: &[u8]) -> Result<Option<Proven>, Failure> {
    let command = format!("page {} {}", written(start), written(count));
    let page = client.call_proven(command.into_bytes()).await?;
    Ok(Some(page).filter(|page| !smr_wire::client::is_error(&page.outcome)))
}

/// The answer to a scan for `count` entries. `is_cut` indicates whether it reached the size limit.
fn scanned(certified: Proven, is_cut: bool, count: &[u8]) -> Answered {
    let count = std::str::from_utf8(count).ok().and_then(|count| count.parse::<usize>().ok());
    let (Some(count), Some(entries)) = (count, entries(&decode(certified.outcome.clone()).bytes)) else {
        return certified.into();
    };
    let left = count.saturating_sub(entries.len());
    let next = entries.last().filter(|_| is_cut && left > 0).and_then(|(key, _)| after(key));
    let next = next.map(|key| format!("scan {} {left}", written(&key)));
    let lines = entries.iter().map(|(key, value)| format!("{} {}\n", written(key), written(value)));
    let answer = of_result(lines.collect::<String>().into_bytes());
    Answered { certified, answer, found: None, next }
}

/// The keys and values in the reply to `scan` or `page`. `None` for any other reply, such as an error.
fn entries(reply: &[u8]) -> Option<Vec<(Vec<u8>, Vec<u8>)>> {
    let lines = reply.strip_suffix(MORE).unwrap_or(reply).split_inclusive(|byte| *byte == b'\n');
    let entry = |line: &[u8]| match <[Vec<u8>; 2]>::try_from(words(line.strip_suffix(b"\n")?)?) {
        Ok([key, value]) => Some((key, value)),
        Err(_) => None,
    };
    lines.map(entry).collect()
}

/// The smallest possible key above `key`.
fn after(key: &[u8]) -> Option<Vec<u8>> {
    let mut after = key.to_vec();
    if key.len() < Limits::default().key_bytes_max {
        after.push(0);
        return Some(after);
    }
    while after.pop_if(|last| *last == u8::MAX).is_some() {}
    *after.last_mut()? += 1;
    Some(after)
}

fn written(bytes: &[u8]) -> String {
    let mut word = Vec::new();
    write_word(&mut word, bytes);
    String::from_utf8(word).expect("a word is written in ASCII")
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use smr_crypto::Digest;
    use smr_crypto::threshold::ServiceKey;
    use smr_wire::client::ProofKind;
    use smr_wire::{Descriptor, ReplyProof, RequestNumber, ServiceId, SessionId, Slot};

    use super::*;
    use crate::client_key::ClientKey;
    use crate::services;

    fn certified(outcome: &[u8]) -> Proven {
        let (session, number, slot) = (SessionId(1), RequestNumber(1), Slot(1));
        let proof = ReplyProof::Channel { slot };
        Proven { outcome: outcome.to_vec(), slot, session, number, proof }
    }

    #[tokio::test]
    async fn further_reads_share_the_time_limit_of_the_call() {
        // The system accepts connections, and nothing ever answers.
        let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
        let descriptor = Descriptor {
            name: "kv".to_owned(),
            service: ServiceId(Digest::default()),
            service_key: ServiceKey([1; 48]),
            endpoints: vec![silent.local_addr().expect("an address").to_string()],
            proofs: vec![ProofKind::Certified],
        };
        let key = ClientKey::fresh().expect("chance");
        let client = services::client(descriptor, &key, smr_client::Config::default()).expect("it can work");
        let answered = complete(&client, "kv", b"get k", Ok(certified(NONE)), Instant::now()).await;
        assert!(answered.is_err_and(|late| late.to_string().contains("did not answer all questions")));
    }

    #[test]
    fn a_key_is_found_in_its_line_however_that_is_written() {
        for (line, found, value) in [
            (&b"k \"(none)\"\n"[..], true, &b"(none)"[..]),
            (b"\"k\" \"\x01\xff\"\n", true, b"\x01\xff"),
            (b"\"k\" \"(none)\"\n...", true, b"(none)"),
            (b"\"k \" v\n", false, b"(none)"),
            (b"l v\n", false, b"(none)"),
            (b"", false, b"(none)"),
        ] {
            let answered = read(b"k", certified(line));
            assert_eq!((answered.found, &answered.answer[..]), (Some(found), value), "{line:?}");
        }
    }

    #[test]
    fn the_key_behind_another_is_the_next_that_the_store_takes() {
        let longest = Limits::default().key_bytes_max;
        let ending = |end: &[u8]| [&vec![b'k'; longest - end.len()], end].concat();
        assert_eq!(after(b"a"), Some(b"a\0".to_vec()));
        assert_eq!(after(&ending(b"a")), Some(ending(b"b")));
        assert_eq!(after(&ending(b"a\xff\xff")), Some(ending(b"b\xff\xff")[..longest - 2].to_vec()));
        assert_eq!(after(&vec![0xff; longest]), None);
    }

    #[test]
    fn lines_of_a_scan_are_distinguished_from_an_error() {
        let reply = b"a 1\n\"b c\" \"\xff\\n\"\nd \"\"\n";
        let entry = |key: &[u8], value: &[u8]| (key.to_vec(), value.to_vec());
        assert_eq!(entries(reply), Some(vec![entry(b"a", b"1"), entry(b"b c", b"\xff\n"), entry(b"d", b"")]));
        assert_eq!(entries(b"\"a\" \"1\"\n..."), Some(vec![entry(b"a", b"1")]));
        assert_eq!(entries(b""), Some(Vec::new()));
        assert_eq!(entries(b"error: write: scan START COUNT"), None);
    }
}
