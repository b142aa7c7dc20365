//! `smrcloud call`: sends one command, and verifies the answer.

mod declared;
mod kv;
mod question;

use std::ffi::OsString;
use std::fs::{File, Metadata, Permissions};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use smr_builtins::{Builtin, usage};
use smr_client::{Client, Failure, Trouble as Obstacle};
use smr_crypto::threshold::ServiceKey;
use smr_exec::declared::has_traceback;
use smr_gateway::{Proof, command_of};
use smr_plan::Application;
use smr_text::units::{HOUR_MS, Kind, Quantity, SECOND_MS};
use smr_wire::answer::{Decoded, decode};
use smr_wire::client::ProofKind;
use smr_wire::{ClientId, Descriptor, Refusal, Slot};
use tokio::time::{Instant, sleep};

use self::declared::Marked;
use self::kv::Answered;
use self::question::Named;
use crate::arguments::duration;
use crate::callee::Callee;
use crate::client_key::ClientKey;
use crate::destination::{Target, stdout};
use crate::input;
use crate::output::{Channel, Code, Output, Trouble};
use crate::services;
use crate::stop::Stop;

#[derive(Args)]
pub(crate) struct Call {
    /// The service's name, or a file with its descriptor.
    pub(super) service: String,
    /// The command. Several arguments are joined with spaces. For the built-in `kv` and `bank`, and for
    /// programs that declare their commands, one of several arguments stays one word: `put "two words" v`
    /// stores under the key `two words`. Put `--` before words that begin with a dash and are no numbers.
    /// `help` lists the commands.
    #[arg(required_unless_present = "stdin", allow_negative_numbers = true)]
    words: Vec<OsString>,
    /// Read the command from standard input, as any bytes. One newline at the end is removed. For the
    /// built-in `kv` and `bank`, so is a carriage return before it, except from a value that `put` or `cas`
    /// stores.
    #[arg(long, conflicts_with = "words")]
    stdin: bool,
    /// Call with the client key in this file, which `smrcloud key FILE` makes. The application then sees the
    /// same client in each call. Without a key, the call comes from the owner if the service was deployed
    /// from here with one, and else from a new client. Calls with one key share its sessions, and further
    /// ones wait.
    #[arg(long, value_name = "FILE")]
    pub(super) key: Option<PathBuf>,
    /// Write the bytes of the answer to this file; `-` is standard output. An existing file is replaced.
    /// Only its owner can read it.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Write the proof of the reply to this file, as JSON for `examples/verify_reply.py`. An existing file is
    /// replaced. A service with `against = "crash"` needs --question, or the setting `certified_replies`.
    #[arg(long, value_name = "FILE")]
    proof: Option<PathBuf>,
    /// Let that proof name the command too. Each service gives such a proof, also for a refusal or a fault.
    #[arg(long, requires = "proof")]
    question: bool,
    /// Time limit, such as 500ms or 2m, at most 1h. A number alone is seconds. As a rule, the service does
    /// not execute the command later.
    #[arg(long, value_name = "TIME", default_value = "30s")]
    #[arg(value_parser = duration(TIMEOUT), allow_hyphen_values = true)]
    timeout: Duration,
}

const TIMEOUT: Quantity =
    Quantity { kind: Kind::Duration, bare: Some(SECOND_MS), range: 1..=HOUR_MS, example: "10s" };

/// The output of the command.
#[derive(Serialize)]
struct Answer {
    /// The answer, if it is UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    reply: Option<String>,
    /// The answer in hexadecimal digits, if it is not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    reply_hex: Option<String>,
    /// Whether the application has refused the command. A result may begin with `error: ` too.
    refused: bool,
    /// The program's own code of the refusal.
    #[serde(skip_serializing_if = "Option::is_none")]
    refusal_code: Option<String>,
    /// For `get` of the built-in `kv`: whether the key exists. It distinguishes a missing key from the value
    /// `(none)`.
    #[serde(skip_serializing_if = "Option::is_none")]
    found: Option<bool>,
    /// For a `scan` of the built-in `kv` that reached its size limit: the command that continues it.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
    /// For `--out`: the file that has the answer, in place of `reply`.
    #[serde(skip_serializing_if = "Option::is_none")]
    out: Option<PathBuf>,
    /// The size of that file.
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes: Option<usize>,
    /// The proof, for `--proof`.
    #[serde(skip_serializing_if = "Option::is_none")]
    proof: Option<Proof>,
    /// The position of the answer in the service's history. For a read without a slot, it is the last slot
    /// that the read has seen.
    slot: Slot,
    /// The key with which the answer was verified.
    service_key: ServiceKey,
    /// Always true, because any other answer is an error.
    verified: bool,
}

/// A verified outcome; see [`Answered`].
struct Replied {
    /// A fault can have a proof too.
    answer: Result<Vec<u8>, Trouble>,
    found: Option<bool>,
    next: Option<String>,
    slot: Slot,
    proof: Option<Proof>,
}

impl Call {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let callee = Callee::that_answers(&self.service)?;
        let service_key = callee.descriptor.service_key;
        if self.proof.is_some() && !self.question && callee.descriptor.proofs.contains(&ProofKind::Channel) {
            return Err(Trouble::new(format!("{} gives no proofs of its replies", callee.descriptor.name)).help(
                "with `against = \"crash\"`, the client trusts the replica that answers; `against = \"byzantine\"` gives \
                 proofs, and so do --question and `certified_replies` (docs/coding/calling.md). \
                 Nothing was executed",
            ));
        }
        self.check_words(&callee)?;
        let command = self.command(&callee)?;
        let key = ClientKey::to_call(&callee.descriptor, self.key.as_deref())?;
        let runtime = services::runtime()?;
        let asked: Result<_, Trouble> = runtime.block_on(async {
            let stop = Stop::listen_also_for_hangup();
            let unsent = || Trouble::new("interrupted").help("nothing was sent");
            let files = stop.unless_asked(self.files()).await.ok_or_else(unsent)??;
            let unknown = || {
                Trouble::new("interrupted before the answer came").code(Code::Unknown).help(BEFORE_REPEATING)
            };
            let answered = stop.unless_asked(self.ask(callee, &key, command, output)).await;
            Ok((files, answered.ok_or_else(unknown)??))
        });
        // A name may still be looked up, or a pipe opened. That cannot be interrupted.
        runtime.shutdown_background();
        let ((out, proof_file), Replied { answer, found, next, slot, proof }) = asked?;
        let is_piped = out.iter().chain(&proof_file).any(|file| file.target == Target::Stdout);
        // The answer is shown even if its proof cannot be written.
        let proven = match (proof_file, &proof) {
            (Some(file), Some(proof)) => file.replace(proof.json().as_bytes()),
            _ => Ok(()),
        };
        let answer = answer.inspect_err(|_| {
            if let Err(unwritten) = &proven {
                output.warning(&unwritten.to_string());
            }
        })?;
        let Decoded { bytes: answer, is_refusal: refused, code: refusal_code, .. } = decode(answer);
        let bytes = out.as_ref().map(|_| answer.len());
        let (reply, reply_hex) = match out {
            Some(out) => {
                out.replace(&answer)?;
                (None, None)
            }
            None => match String::from_utf8(answer) {
                Ok(text) => (Some(text), None),
                Err(bytes) => (None, Some(hex::encode(bytes.as_bytes()))),
            },
        };
        let answer = Answer {
            reply,
            reply_hex,
            refused,
            refusal_code,
            found,
            next,
            out: self.out,
            bytes,
            proof,
            slot,
            service_key,
            verified: true,
        };
        let channel = if is_piped { Channel::Stderr } else { Channel::Stdout };
        output.result_on(channel, &answer, Answer::render).map_err(|lost| lost.but(EXECUTED))?;
        proven?;
        answer.open_question(&self.service).iter().for_each(|note| output.note(note));
        Ok(if refused { ExitCode::from(Code::Failed as u8) } else { ExitCode::SUCCESS })
    }

    /// Opens the files for the answer and for its proof.
    async fn files(&self) -> Result<(Option<Out>, Option<Out>), Trouble> {
        let open = async |path: Option<PathBuf>| match path {
            Some(path) => Out::open(path).await.map(Some),
            None => Ok(None),
        };
        let (out, proof) = (open(self.out.clone()).await?, open(self.proof.clone()).await?);
        if out.as_ref().zip(proof.as_ref()).is_some_and(|(out, proof)| out.is_same(proof)) {
            return Err(Trouble::new("--out and --proof name the same file").help("nothing was sent"));
        }
        Ok((out, proof))
    }

    /// Sends the command.
    async fn ask(
        &self,
        callee: Callee,
        key: &ClientKey,
        command: Vec<u8>,
        output: Output,
    ) -> Result<Replied, Trouble> {
        let descriptor @ Descriptor { name, service, service_key, .. } = &callee.descriptor;
        let until = Instant::now() + self.timeout;
        let marked = Marked::of(&callee, &self.arguments());
        if self.question {
            let call = async |client: &Client| {
                question::ask(client, descriptor, marked.as_ref(), command.clone(), until).await
            };
            let (client, named) = self.in_session(descriptor, key, call, until, output).await?;
            client.close().await;
            let Named { answer, proof, slot } =
                named.map_err(|failure| explain(&failure, name))?.ok_or_else(|| {
                    Trouble::new("the reply does not name the question, so it proves nothing about it")
                })?;
            let answer = answer.map_err(|failure| explain(&failure, name));
            return Ok(Replied { answer, found: None, next: None, slot, proof: Some(proof) });
        }
        let call = async |client: &Client| match &marked {
            Some(marked) => marked.call(client, command.clone()).await,
            None => client.call_proven(command.clone()).await,
        };
        let (client, answer) = self.in_session(descriptor, key, call, until, output).await?;
        let answered = match callee.builtin() {
            Some(Builtin { name: "kv", .. }) => kv::complete(&client, name, &command, answer, until).await,
            _ => answer.map(Answered::from).map_err(|failure| explain(&failure, name)),
        };
        client.close().await;
        let Answered { certified, answer, found, next } = answered?;
        let (slot, client) = (certified.slot, ClientId(key.identity().public()));
        let proof = self.proof.as_ref().map(|_| Proof::new(*service, *service_key, client, certified));
        Ok(Replied { answer: Ok(answer), found, next, slot, proof })
    }

    /// Makes the `call` as soon as the service has room for a session.
    async fn in_session<T>(
        &self,
        descriptor: &Descriptor,
        key: &ClientKey,
        call: impl AsyncFn(&Client) -> Result<T, Failure>,
        until: Instant,
        output: Output,
    ) -> Result<(Client, Result<T, Failure>), Trouble> {
        loop {
            let left = until.saturating_duration_since(Instant::now()).as_millis();
            let deadline_ms = u64::try_from(left).unwrap_or(u64::MAX).max(1);
            let config = smr_client::Config { deadline_ms, ..smr_client::Config::default() };
            let client = services::client(descriptor.clone(), key, config)?;
            let answer = self.answer(&client, &descriptor.name, call(&client), output).await;
            let is_full = matches!(answer, Err(Failure::Refused(Refusal::Full)));
            if !is_full || Instant::now() + ROOM_PAUSE >= until {
                return Ok((client, answer));
            }
            // A key has few sessions, and other calls with the same key close theirs soon.
            sleep(ROOM_PAUSE).await;
        }
    }

    /// The answer of the service. A user learns early that the service is busy.
    async fn answer<T>(
        &self,
        client: &Client,
        name: &str,
        answer: impl Future<Output = Result<T, Failure>>,
        output: Output,
    ) -> Result<T, Failure> {
        tokio::pin!(answer);
        // The time counts from the start of the call, because under load even the first `Busy` takes seconds.
        let busy_for_long = async { tokio::join!(sleep(BUSY_NOTE_AFTER), client.busy()) };
        tokio::select! {
            biased;
            answer = &mut answer => return answer,
            _ = busy_for_long => {}
        }
        let limit_s = self.timeout.as_secs_f64();
        output.note(&format!(
            "{name} is asked for more than it can answer; this call waits for {limit_s} s at most"
        ));
        answer.await
    }

    /// The command, as the application reads it.
    fn command(&self, callee: &Callee) -> Result<Vec<u8>, Trouble> {
        let bytes_max = callee.command_bytes_max as usize;
        let command = if self.stdin {
            // One byte above the limit shows that the command is too long. The other two are a line end.
            let bytes = input::up_to(bytes_max + 3, input::open(Path::new("-")).map_err(Trouble::new)?);
            let bytes = bytes.map_err(|error| Trouble::new(format!("standard input: {error}")))?;
            without_line_end(bytes, callee.builtin())
        } else if self.words.len() > 1 && callee.application.as_ref().is_some_and(Application::is_separate) {
            command_of(&self.arguments(), &[])
        } else {
            usage::command(&self.arguments(), callee.builtin().map_or(&[], |builtin| builtin.usages))
        };
        if command.len() > bytes_max {
            let name = &callee.descriptor.name;
            return Err(Trouble::new(format!(
                "a command to {name} has {bytes_max} bytes at most, and this is longer"
            ))
            .help("larger data goes in parts; nothing was executed"));
        }
        Ok(command)
    }

    /// Fails if the service may split the arguments into other words.
    fn check_words(&self, callee: &Callee) -> Result<(), Trouble> {
        let arguments = self.arguments();
        let command = usage::command(&arguments, &[]);
        let reads_otherwise = |builtin: &Builtin| usage::command(&arguments, builtin.usages) != command;
        let is_unclear =
            || command_of(&arguments, &[]) != command || smr_builtins::registry().iter().any(reads_otherwise);
        if callee.application.is_none() && arguments.len() > 1 && is_unclear() {
            let file = &self.service;
            return Err(Trouble::new(format!(
                "the quoting of these arguments depends on the application, which {file} does not name"
            ))
            .help("`smrcloud descriptor NAME` prints a file that names it; nothing was sent"));
        }
        Ok(())
    }

    fn arguments(&self) -> Vec<&[u8]> {
        self.words.iter().map(|word| word.as_bytes()).collect()
    }
}

/// `line` without its end: one newline, and a carriage return before it unless that may be data.
fn without_line_end(mut line: Vec<u8>, builtin: Option<&Builtin>) -> Vec<u8> {
    if line.pop_if(|last| *last == b'\n').is_some()
        && builtin.is_some_and(|builtin| !usage::ends_with_text(&line, builtin.usages))
    {
        line.pop_if(|last| *last == b'\r');
    }
    line
}

/// The file for an answer. It is opened before the command is sent, so that an unwritable file stops the call
/// in time.
struct Out {
    path: PathBuf,
    target: Target,
    file: File,
    /// Whether the file existed before.
    is_old: bool,
}

impl Out {
    async fn open(path: PathBuf) -> Result<Out, Trouble> {
        let target = Target::of(&path).map_err(|trouble| trouble.help("nothing was sent"))?;
        let is_old = path.exists();
        let file = match &target {
            Target::Stdout => stdout(),
            // A named pipe blocks until it has a reader, so another thread opens it.
            Target::Stream => {
                async { Ok(tokio::fs::File::options().append(true).open(&path).await?.into_std().await) }
                    .await
            }
            Target::File(path) => open_for_owner(path),
        };
        let file = file
            .map_err(|error| Trouble::new(format!("{}: {error}", path.display())).help("nothing was sent"))?;
        Ok(Out { path, target, file, is_old })
    }

    /// Whether both are one regular file, where the second text would replace the first.
    fn is_same(&self, other: &Out) -> bool {
        let place = |out: &Out| {
            out.file.metadata().ok().filter(Metadata::is_file).map(|file| (file.dev(), file.ino()))
        };
        place(self).is_some() && place(self) == place(other)
    }

    /// Replaces the content by the answer.
    fn replace(mut self, answer: &[u8]) -> Result<(), Trouble> {
        let is_file = matches!(self.target, Target::File(_));
        let cut = if is_file { self.file.set_len(0) } else { Ok(()) };
        self.is_old = true;
        cut.and_then(|()| self.file.write_all(answer)).map_err(|error| {
            Trouble::new(format!("{}: {error}", self.path.display())).code(Code::Unwritten).help(EXECUTED)
        })
    }
}

/// The old content stays until there is an answer.
fn open_for_owner(path: &Path) -> io::Result<File> {
    const OWNER_ONLY: u32 = 0o600;
    let file = File::options().write(true).create(true).truncate(false).mode(OWNER_ONLY).open(path)?;
    file.set_permissions(Permissions::from_mode(OWNER_ONLY))?;
    Ok(file)
}

impl Drop for Out {
    /// Removes a new file without an answer.
    fn drop(&mut self) {
        if let (Target::File(path), false) = (&self.target, self.is_old) {
            let _ = std::fs::remove_file(path);
        }
    }
}

impl Answer {
    fn render(&self) -> String {
        let written = self.out.as_ref().zip(self.bytes);
        let file = || written.map(|(path, bytes)| format!("{bytes} bytes written to {}", path.display()));
        self.reply.clone().or_else(|| self.reply_hex.clone()).or_else(file).unwrap_or_default()
    }

    /// A remark on what the text of the answer leaves open.
    fn open_question(&self, service: &str) -> Option<String> {
        if let Some(next) = &self.next {
            let next = next.replace('\'', r"'\''");
            return Some(format!(
                "the answer ended for its length: `smrcloud call {service} '{next}'` gets the rest"
            ));
        }
        if let Some(code) = &self.refusal_code {
            return Some(format!("the code of the refusal is {code}"));
        }
        let reads_as_none = self.found == Some(true) && self.reply.as_deref() == Some("(none)");
        reads_as_none.then(|| "the key is there: this is its value".to_owned())
    }
}

/// Pause before another request for a session while all of them are in use.
const ROOM_PAUSE: Duration = Duration::from_millis(250);

/// The time after which a user learns that the service is busy.
const BUSY_NOTE_AFTER: Duration = Duration::from_secs(2);

/// Help if only the answer to a command is lost.
const EXECUTED: &str =
    "the command was executed, and only its answer could not be written: think before you send it again";

/// Help if a command may or may not have been executed.
const BEFORE_REPEATING: &str =
    "ask the service what it holds before you repeat a command that changes something";

/// Help for a command without an answer in time, though contacts could be reached.
const MAY_WAIT: &str = "it may still wait for another command, as `pay` of the builtin `bank` does for a deposit; --timeout gives it \
    longer. Ask the service what it holds before you repeat a command that changes something";

/// Help for a command without an answer that has a deadline.
const AFTER_THAT: &str =
    "after that, ask the service what it holds, before you repeat a command that changes something";

/// Help for a command that was not executed in time.
const EXPIRED: &str = "nothing was executed. It may have waited for another command, as `pay` of the builtin `bank` does for a deposit; \
    --timeout gives it longer";

/// Help for a command that the client may not give.
const FORBIDDEN: &str = "[access] in the description of the service says what its clients may do: --key FILE calls it as one of them";

/// Help for a command that was refused for the size of the state.
const STATE_FULL: &str = "delete data, or raise `state_bytes_max` in [settings] of the description, or enlarge \
    the disks if they set the limit; commands that only read or that free space still run";

/// Explains a failed call to the service `name`, with advice.
fn explain(failure: &Failure, name: &str) -> Trouble {
    let trouble = Trouble::new(failure);
    match failure {
        Failure::Forbidden { why: smr_wire::client::STATE_FULL } => trouble.reason("state_full").help(STATE_FULL),
        Failure::Forbidden { why: smr_client::UNAVAILABLE } => {
            trouble.reason("try_later").help(format!("`smrcloud status {name}` lists the paused verbs"))
        }
        Failure::Forbidden { .. } => trouble.reason("forbidden").help(FORBIDDEN),
        Failure::Fault(fault) if has_traceback(fault) => {
            trouble.help(format!("`smrcloud logs {name}` shows the traceback"))
        }
        Failure::Expired => trouble.reason("expired").help(EXPIRED),
        Failure::Unknown(unknown) if matches!(unknown.last, Some(Obstacle::Expires { .. })) => {
            trouble.code(Code::Unknown).help(AFTER_THAT)
        }
        Failure::Unknown(unknown) if matches!(unknown.last, None | Some(Obstacle::Silence)) => {
            trouble.code(Code::Unknown).help(MAY_WAIT)
        }
        Failure::Unknown(_) => trouble.code(Code::Unknown).help(BEFORE_REPEATING),
        Failure::Refused(_) | Failure::Abandoned if failure.may_have_executed() => {
            trouble.code(Code::Unknown).help(BEFORE_REPEATING)
        }
        Failure::Unreachable { .. } => {
            trouble.help(format!("`smrcloud status {name}` shows how the replicas are; nothing was executed"))
        }
        Failure::Refused(Refusal::Full) => {
            trouble.help("--timeout waits longer for room; nothing was executed")
        }
        Failure::Unwelcome { .. } => trouble.help(
            "a service lets in the clients that [access] in its description lists, or else its owner: --key FILE calls it as one of them, or with a copy of its owner.key",
        ),
        Failure::Strangers { .. } => trouble.code(Code::Wrong).help(format!(
            "the descriptor is of another service or not genuine: get it again from whoever runs the service \
             (`smrcloud descriptor {name}`), and trust no answer until then; nothing was executed"
        )),
        _ => trouble,
    }
}

#[cfg(test)]
mod tests {
    use smr_client::Unknown;
    use smr_plan::planner::LIMITS;
    use smr_wire::{RequestNumber, SessionId};

    use super::*;

    #[test]
    fn a_command_that_waited_in_vain_is_blamed_on_no_contact() {
        let (session, number, last) = (SessionId(1), RequestNumber(1), Some(Obstacle::Silence));
        let unknown = Unknown { session, number, command: Vec::new(), last };
        let trouble = explain(&Failure::Unknown(Box::new(unknown)), "kv").to_string();
        assert!(trouble.contains("wait for another command") && !trouble.contains("contact"), "{trouble}");
    }

    #[test]
    fn a_refusal_after_which_the_command_may_have_run_ends_as_unknown() {
        for (refusal, code) in [
            (Refusal::SessionGone, Code::Unknown),
            (Refusal::Stale, Code::Unknown),
            (Refusal::TooLarge, Code::Failed),
            (Refusal::Full, Code::Failed),
        ] {
            let trouble = explain(&Failure::Refused(refusal), "kv");
            assert_eq!(trouble.exit_code(), code, "{trouble}");
            assert_eq!(trouble.to_string().contains(BEFORE_REPEATING), code == Code::Unknown, "{trouble}");
        }
    }

    #[test]
    fn only_its_owner_can_read_the_file_of_an_answer_also_an_existing_one() {
        let dir = tempfile::tempdir().expect("a directory");
        let [new, old] = ["new", "old"].map(|name| dir.path().join(name));
        File::create(&old).and_then(|it| it.set_permissions(Permissions::from_mode(0o644))).expect("a file");
        for path in [new, old] {
            let found = open_for_owner(&path).and_then(|file| file.metadata()).expect("a file");
            assert_eq!(found.mode() & 0o777, 0o600);
        }
    }

    #[test]
    fn the_largest_reply_of_a_planned_service_fits_into_a_frame_of_a_client() {
        // The proof of a reply takes less than a KiB.
        assert!(LIMITS.reply_bytes_max + 1024 <= smr_client::Config::default().frame_bytes_max);
    }

    #[test]
    fn a_command_from_standard_input_loses_the_end_of_its_line_and_no_data() {
        for (application, line, command) in [
            ("kv", &b"get k"[..], &b"get k"[..]),
            ("kv", b"get k\n", b"get k"),
            ("kv", b"get k\r\n", b"get k"),
            ("kv", b"size\r\n", b"size"),
            ("kv", b"get k\n\n", b"get k\n"),
            ("kv", b"get k\r", b"get k\r"),
            ("kv", b"put m MSH|1\rPID|2\r\n", b"put m MSH|1\rPID|2\r"),
            ("kv", b"put m MSH|1\r\n", b"put m MSH|1\r"),
            ("kv", b"cas m (none) MSH|1\r\n", b"cas m (none) MSH|1\r"),
            ("kv", b"put m a\r\nb\r\n\r\n", b"put m a\r\nb\r\n\r"),
            ("bank", b"each ann 5 bob carl\r\n", b"each ann 5 bob carl"),
            ("unknown", b"get k\r\n", b"get k\r"),
            ("kv", b"\n", b""),
        ] {
            let builtin = smr_builtins::find(application);
            assert_eq!(without_line_end(line.to_vec(), builtin), command, "{application}: {line:?}");
        }
    }
}
