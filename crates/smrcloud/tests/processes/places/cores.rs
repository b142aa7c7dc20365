//! The processor limits of containers follow the load, and `apply` changes `cores` and `memory`.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::thread::{JoinHandle, spawn};
use std::time::{Duration, Instant};

use serde_json::Value;
use tokio::task::JoinSet;
use tokio::time::{interval, timeout};

use super::{Site, docker, text};
use crate::hosts::{Dockerd, Network};
use crate::processes::clients::client;
use crate::processes::until;

/// A cycle of the load. The limit stays up for a minute of the quiet part, so a cycle must take at least
/// 277 s to save 40 %.
const LOADED: Duration = Duration::from_secs(80);
const QUIET: Duration = Duration::from_secs(240);

const CLIENTS: u8 = 8;
const READ_EVERY: Duration = Duration::from_millis(500);

/// Three replicas of `crates/smr/examples/computing.rs`, on one host with an engine.
struct Computing {
    site: Site,
    engine: Dockerd,
    _network: Network,
}

impl Computing {
    fn new() -> Computing {
        let network = Network::new();
        let user = Arc::new(network.host("user"));
        let engine = user.engine(&[]);
        let site = Site {
            user,
            home: Arc::new(smr_records::privacy::private_temporary().tempdir().expect("a directory")),
        };
        Computing { site, engine, _network: network }
    }

    /// `lines` follow the name and the engine of a place. Returns the exit code and all output.
    fn apply(&self, lines: &str, flags: &[&str]) -> (Option<i32>, String) {
        let program = Path::new(env!("CARGO_BIN_EXE_smrcloud")).with_file_name("examples/computing");
        assert!(program.exists(), "{} is missing: `cargo build --workspace --examples`", program.display());
        let description = format!(
            "name = 'kv'\napplication.program = '{}'\nwish = {{ faults = 1, against = 'crash' }}\n\
             access.clients = 'all'\n[[place]]\nname = 'a'\ndocker = '{}'\n{lines}\n",
            program.display(),
            self.engine.address()
        );
        let file = self.site.home.path().join("kv.toml");
        fs::write(&file, description).expect("a description");
        let applied = self.site.run(&[&["apply", file.to_str().expect("text")], flags].concat());
        (applied.status.code(), text(&[applied.stderr, applied.stdout].concat()))
    }

    async fn deploy(&self, lines: &str) -> String {
        let (code, said) = self.apply(lines, &[]);
        assert_eq!(code, Some(0), "{said}");
        self.site.until("healthy").await;
        said
    }

    /// A number in the configuration of each container, as the engine reports it.
    fn read(&self, field: &str) -> Vec<f64> {
        let (containers, format) =
            (docker(&self.engine, &["ps", "--quiet"]), format!("{{{{.HostConfig.{field}}}}}"));
        let arguments: Vec<&str> =
            ["inspect", "--format", &format].into_iter().chain(containers.lines()).collect();
        docker(&self.engine, &arguments).lines().map(|line| line.parse().expect("a number")).collect()
    }

    fn limits(&self) -> Vec<f64> {
        self.read("NanoCpus").iter().map(|ns| ns / 1e9).collect()
    }

    fn of_replicas(&self, pointer: &str) -> Vec<Value> {
        let status = self.site.status();
        let replicas = status["replicas"].as_array().expect("replicas");
        replicas.iter().map(|replica| replica.pointer(pointer).cloned().unwrap_or_default()).collect()
    }

    fn sum(&self, pointer: &str) -> f64 {
        self.of_replicas(pointer).iter().map(|value| value.as_f64().expect("a number")).sum()
    }

    /// Has each client send one command after the other for [`LOADED`]. The thread returns their number.
    fn load(&self) -> JoinHandle<usize> {
        let descriptor = self.site.run(&["descriptor", "kv", "--json"]).stdout;
        let (descriptor, user) = (serde_json::from_slice(&descriptor).expect("it"), self.site.user.clone());
        spawn(move || {
            user.enter();
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("it");
            let (began, _context) = (Instant::now(), runtime.enter());
            let work = |key| {
                let client = client(&descriptor, 30_000);
                async move {
                    let mut answered = 0;
                    while began.elapsed() < LOADED {
                        client.call(vec![key]).await.expect("an answer");
                        answered += 1;
                    }
                    answered
                }
            };
            runtime.block_on((0..CLIENTS).map(work).collect::<JoinSet<usize>>().join_all()).iter().sum()
        })
    }
}

#[tokio::test]
#[ignore = "needs root and Docker, and takes 7 minutes; .ci/full runs it"]
async fn extended_cores_follow_a_load_that_is_quiet_for_three_quarters_of_the_time() {
    let service = Computing::new();
    service.deploy("cores = '0.125-0.5'").await;
    let mut ticks = interval(READ_EVERY);
    let settled = async {
        while service.limits() != [0.125; 3] {
            ticks.tick().await;
        }
    };
    timeout(QUIET, settled).await.expect("the limits of an idle service fall");

    let counted = || ["used", "reserved"].map(|what| service.sum(&format!("/cores/{what}_core_seconds")));
    let (views, before) = (service.of_replicas("/view"), counted());
    let (load, began) = (service.load(), Instant::now());
    let (mut risen, mut highest, mut reserved) = (None, None, 0.0);
    let (mut last, mut limits) = (Duration::ZERO, service.limits());
    while last < LOADED + QUIET {
        ticks.tick().await;
        let (read, now) = (service.limits(), began.elapsed());
        assert_eq!(read.len(), 3, "a container has stopped");
        // The higher reading counts for the time between two.
        let cores: f64 = read.iter().zip(&limits).map(|(one, other)| one.max(*other)).sum();
        reserved += cores * now.saturating_sub(last).as_secs_f64();
        risen = risen.or(read.iter().all(|limit| *limit > 0.125).then_some(now));
        highest = highest.or((read == [0.5; 3]).then_some(now));
        if read != limits {
            println!("{:6.1} s: {read:?}", now.as_secs_f64());
        }
        (last, limits) = (now, read);
    }
    let (fixed, after) = (3.0 * 0.5 * last.as_secs_f64(), counted());
    let (saved, [used, shown]) = (100.0 * (1.0 - reserved / fixed), [0, 1].map(|i| after[i] - before[i]));
    println!("{} commands in {LOADED:?}, then {QUIET:?} without any", load.join().expect("all are answered"));
    println!("all limits have risen after {risen:.1?}, and are at the upper bound after {highest:.1?}");
    println!("core-seconds: {reserved:.1} reserved, {saved:.1} % below the {fixed:.1} of the upper bound");
    println!("according to `status`: {shown:.1} reserved, {used:.1} used");
    println!("{}", text(&service.site.run(&["status", "kv"]).stdout));
    assert!(risen.is_some_and(|risen| risen <= Duration::from_secs(5)));
    assert_eq!(service.of_replicas("/view"), views);
    // A load that cannot use the upper bound would save more than a real one.
    assert!(highest.is_some(), "the replicas need 1.5 free cores, and this machine is too busy");
    assert!(saved >= 40.0);
    assert!((shown / reserved - 1.0).abs() < 0.1 && used > 0.0 && used < shown);
}

/// The number of threads that execute commands in a process of this machine.
fn workers(pid: &Value) -> usize {
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).expect("it runs").flatten();
    let names = tasks.filter_map(|task| fs::read_to_string(task.path().join("comm")).ok());
    names.filter(|name| name == "uds-worker\n").count()
}

#[tokio::test]
#[ignore = "needs root and Docker, and restarts replicas several times; .ci/full runs it"]
async fn extended_apply_changes_cores_and_memory_while_the_service_runs() {
    let service = Computing::new();
    let lines =
        |container: &str, threads: u8| format!("{container}\n[[place]]\nname = 'b'\ncores = {threads}");
    service.deploy(&lines("cores = 1", 1)).await;
    let process = service.of_replicas("/pid").swap_remove(1);
    assert_eq!((service.limits(), workers(&process)), (vec![1.0; 2], 1));
    let answers = || service.site.run(&["call", "kv", "key"]).status.success();

    let other = lines("cores = '0.5-2'\nmemory = '512 MiB'", 3);
    let (_, said) = service.apply(&other, &["--dry-run"]);
    assert!(said.contains("It changes the cores of places, the memory of places."), "{said}");
    assert_eq!(service.limits(), [1.0; 2]);
    service.deploy(&other).await;
    assert_eq!((service.limits(), service.read("Memory")), (vec![2.0; 2], vec![f64::from(512 << 20); 2]));
    until("the process has more threads", || workers(&process) == 3).await;
    until("`status` has the limit", || service.of_replicas("/cores/limit")[0] == 2.0).await;
    assert!(answers() && !service.deploy(&other).await.contains("restarting"));

    let (code, said) = service.apply(&lines("cores = 1024", 3), &[]);
    assert!(code == Some(1) && said.contains("lower its `cores`"), "{said}");
    assert_eq!(service.of_replicas("/cores/most")[0], 2.0);

    service.deploy(&lines("", 2)).await;
    assert_eq!((service.limits(), service.read("Memory")), (vec![0.0; 2], vec![0.0; 2]));
    until("the process has fewer threads", || workers(&process) == 2).await;
    assert!(answers());
}
