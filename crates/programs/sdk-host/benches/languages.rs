//! What a command and a lock cost in each language, beside Rust in the host's process, and beside a plain
//! gRPC echo server of that language. It needs the programs that `sdk/LANGUAGE/build` makes.
//!
//! `cargo bench -p smr-sdk-host --bench languages [-- LANGUAGE...]`. `SCHEDULER=rounds` chooses another
//! preset than `mat`, with 16 primaries.

#![expect(clippy::unwrap_used, reason = "a benchmark that fails has nothing to report")]

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use smr_crypto::{Digest, PublicKey};
use smr_exec::{
    AnyHost, Application, CommandOutcome, Context, EventSink, Host, HostCommand, HostConfig, HostEvent,
    SlotResult, SlotRules, SlotWork,
};
use smr_scheduler::{Workers, preset};
use smr_sdk_host::{Launch, Remote, Transport};
use smr_state::{State, Table};
use smr_wire::{ClientId, Slot, Timestamp};
use tokio::net::UnixStream;
use tokio::process::{Child, Command};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

/// Commands in a slot, and calls of the echo server at a time.
const TOGETHER: u32 = 64;
const LOCKS: u32 = 1000;
const ROUND: Duration = Duration::from_millis(700);
/// Rounds before these let compilers at run time settle.
const ROUNDS: std::ops::Range<usize> = 6..11;

fn main() {
    let mut languages: Vec<String> = std::env::args().skip(1).filter(|word| word != "--bench").collect();
    if languages.is_empty() {
        languages = ["go", "java", "typescript", "python"].map(String::from).into();
    }
    println!("{:12}{:>20}{:>40}", "us", "time", "processor time of the process");
    println!("{:12}   command      lock   command      echo     ratio     alone", "");
    let mut rust = Hosted::new(|config, sink| Box::new(Host::new(Stub::new(), config, sink).unwrap()));
    let own = std::process::id();
    row("rust", || [cost(own, || rust.append(TOGETHER)).time, cost(own, || rust.lock()).time]);
    languages.iter().for_each(|language| measure(language));
}

fn measure(language: &str) {
    let dir = PathBuf::from(format!("{}/../../../sdk/{language}/.build", env!("CARGO_MANIFEST_DIR")));
    let mut echo = Echo::start(&dir.join("echo"));
    let launch = Launch {
        command: vec![dir.join("stub").into()],
        dir,
        transport: Transport::Unix,
        builds: smr_sdk_host::Builds::One,
        secret: None,
        variables: smr_sdk_host::variables(None, &[].into()),
    };
    let mut stub = Hosted::new(|config, sink| Remote::start(launch).unwrap().host(config, sink).unwrap());
    let (stub_id, echo_id) = (stub.execute(["pid".to_owned()]).parse().unwrap(), echo.process.id().unwrap());
    row(language, || {
        let (ours, theirs) = (cost(stub_id, || stub.append(TOGETHER)), cost(echo_id, || echo.call(TOGETHER)));
        let alone = cost(stub_id, || stub.append(1)).processor / cost(echo_id, || echo.call(1)).processor;
        let lock = cost(stub_id, || stub.lock());
        [ours.time, lock.time, ours.processor, theirs.processor, ours.processor / theirs.processor, alone]
    });
}

/// Prints the median of each figure.
fn row<const N: usize>(name: &str, round: impl FnMut() -> [f64; N]) {
    let mut rounds =
        std::iter::repeat_with(round).take(ROUNDS.end).collect::<Vec<_>>().split_off(ROUNDS.start);
    print!("{name:12}");
    for column in 0..N {
        rounds.sort_by(|one, other| one[column].total_cmp(&other[column]));
        print!("{:10.2}", rounds[rounds.len() / 2][column]);
    }
    println!();
}

/// Microseconds for one operation.
struct Cost {
    time: f64,
    processor: f64,
}

/// Repeats `work`, which returns its number of operations, for a round.
fn cost(process: u32, mut work: impl FnMut() -> u32) -> Cost {
    let (began, before, mut count) = (Instant::now(), processor_us(process), 0.0);
    while began.elapsed() < ROUND {
        count += f64::from(work());
    }
    Cost {
        time: began.elapsed().as_secs_f64() * 1e6 / count,
        processor: (processor_us(process) - before) / count,
    }
}

/// `utime` and `stime` of proc_pid_stat(5), which count hundredths of a second.
fn processor_us(process: u32) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap();
    let fields = stat.rsplit_once(") ").unwrap().1.split(' ');
    fields.skip(11).take(2).map(|ticks| ticks.parse::<f64>().unwrap() * 1e4).sum()
}

struct Hosted {
    host: Box<dyn AnyHost>,
    events: mpsc::Receiver<HostEvent>,
    slot: Slot,
    _workers: Workers,
}

impl Hosted {
    fn new(start: impl FnOnce(HostConfig, EventSink) -> Box<dyn AnyHost>) -> Hosted {
        let (sender, events) = mpsc::channel();
        let scheduler = preset::by_name(&std::env::var("SCHEDULER").unwrap_or("mat".into()), 16).unwrap();
        let host = start(HostConfig::new(scheduler), Arc::new(move |event| drop(sender.send(event))));
        let workers = Workers::start(host.scheduler(), NonZeroUsize::MIN).unwrap();
        let mut hosted = Hosted { host, events, slot: Slot(0), _workers: workers };
        hosted.execute((0..TOGETHER).map(|key| format!("append {key} {}", "x".repeat(100))));
        hosted
    }

    /// Each command locks an entry of 100 bytes, reads it, writes it, and answers with it.
    fn append(&mut self, count: u32) -> u32 {
        assert_eq!(self.execute((0..count).map(|key| format!("append {key} \"\""))).len(), 100);
        count
    }

    fn lock(&mut self) -> u32 {
        assert_eq!(self.execute([format!("spinlock 0 {LOCKS}")]), "ok");
        LOCKS
    }

    /// Returns the last reply.
    fn execute(&mut self, commands: impl IntoIterator<Item = String>) -> String {
        let command =
            |text: String| HostCommand { caller: ClientId(PublicKey([0; 32])), command: text.into() };
        let (commands, rules) = (commands.into_iter().map(command).collect(), SlotRules::default());
        self.slot = self.slot.next();
        let (slot, time, seed) = (self.slot, Timestamp(0), Digest::default());
        self.host.execute(SlotWork { slot, time, seed, commands, timers: false, fill: true, rules }).unwrap();
        let Ok(HostEvent::Executed(SlotResult { mut outcomes, .. })) = self.events.recv() else {
            panic!("no slot")
        };
        let Some(CommandOutcome::Answer(reply)) = outcomes.pop().flatten() else { panic!("no reply") };
        String::from_utf8(reply).unwrap()
    }
}

/// The two measured commands of the conformance stub.
struct Stub {
    state: State,
    items: Table<String, String>,
}

impl Stub {
    fn new() -> Stub {
        let mut state = State::new();
        Stub { items: state.table("items"), state }
    }
}

impl Application for Stub {
    async fn execute(&self, _: &Context, command: &[u8]) -> Vec<u8> {
        let words: Vec<&str> = str::from_utf8(command).unwrap().split(' ').collect();
        if words[0] == "append" {
            let mut entry = self.items.lock(words[1]).await;
            entry.get_or_insert_default().push_str(words[2].trim_matches('"'));
            return entry.clone().unwrap().into();
        }
        for _ in 0..LOCKS {
            self.items.lock(words[1]).await;
        }
        b"ok".into()
    }

    fn atomic(&self) -> bool {
        false
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}

struct Echo {
    process: Child,
    sender: SendRequest<Full<Bytes>>,
    runtime: Runtime,
}

impl Echo {
    fn start(program: &Path) -> Echo {
        let (runtime, dir) =
            (Builder::new_current_thread().enable_all().build().unwrap(), tempfile::tempdir());
        let socket = dir.as_ref().unwrap().path().join("echo");
        let (process, sender) = runtime.block_on(async {
            let started = Command::new(program).arg(&socket).kill_on_drop(true).spawn();
            let mut process = started.expect("sdk/LANGUAGE/build makes the echo server");
            while UnixStream::connect(&socket).await.is_err() && process.try_wait().unwrap().is_none() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            let stream = TokioIo::new(UnixStream::connect(&socket).await.unwrap());
            let (sender, connection) = handshake(TokioExecutor::new(), stream).await.unwrap();
            tokio::spawn(connection);
            (process, sender)
        });
        Echo { process, sender, runtime }
    }

    fn call(&mut self, count: u32) -> u32 {
        let entry = smr_proto::v1::Entry { key: vec![0], value: Some(vec![b'x'; 100]) }.encode_to_vec();
        let frame =
            Bytes::from([&[0][..], &u32::try_from(entry.len()).unwrap().to_be_bytes(), &entry].concat());
        let call = |_| {
            let request = hyper::Request::post("http://localhost/smrcloud.bench.Echo/Echo");
            let request = request.header("content-type", "application/grpc").header("te", "trailers");
            let response = self.sender.send_request(request.body(Full::new(frame.clone())).unwrap());
            async { response.await.unwrap().collect().await.unwrap().to_bytes() }
        };
        let answers =
            self.runtime.block_on(async { (0..count).map(call).collect::<JoinSet<_>>().join_all().await });
        assert!(answers.iter().all(|answer| *answer == frame));
        count
    }
}
