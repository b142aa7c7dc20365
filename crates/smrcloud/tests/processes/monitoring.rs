//! Probes, Prometheus with the alerts of `docs/monitoring`, and readers of logs see a service.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::Signal;
use serde_json::Value;

use crate::processes::deployed::{Deployed, PAXOS, signal};
use crate::processes::until;

/// The status code and the page.
fn get(address: &str, path: &str) -> Option<(u16, String)> {
    let mut stream = TcpStream::connect(address).ok()?;
    write!(stream, "GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n").ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (head, page) = answer.split_once("\r\n\r\n")?;
    Some((head.split(' ').nth(1)?.parse().ok()?, page.to_owned()))
}

fn targets_file(deployed: &Deployed) -> PathBuf {
    deployed.home.path().join("prometheus/kv.json")
}

/// The endpoints that Prometheus discovers: the component and its address.
fn targets(deployed: &Deployed) -> Vec<(String, String)> {
    let text = fs::read_to_string(targets_file(deployed)).unwrap_or_default();
    let targets: Vec<Value> = serde_json::from_str(&text).unwrap_or_default();
    let text = |value: &Value| value.as_str().expect("text").to_owned();
    targets.iter().map(|item| (text(&item["labels"]["component"]), text(&item["targets"][0]))).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_get_of_a_crash_service_has_the_last_value_and_is_counted_as_a_read_without_a_slot() {
    let deployed = Deployed::up(PAXOS.on_disk());
    let has_counted = |(_, address): &(String, String)| {
        let (_, page) = get(address, "/metrics").unwrap_or_default();
        page.lines()
            .any(|line| line.starts_with("smrcloud_reads_without_slot_total") && !line.ends_with(" 0"))
    };
    let mut round = 0;
    until("a replica has read without a slot", || {
        round += 1;
        assert!(deployed.run(&["call", "kv", "put", "k", &round.to_string()]).status.success());
        assert_eq!(deployed.run(&["call", "kv", "get", "k"]).stdout, format!("{round}\n").as_bytes());
        targets(&deployed).iter().any(has_counted)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_replica_keeps_the_address_of_its_metrics_and_says_whether_it_serves_clients() {
    let deployed = Deployed::up(PAXOS.on_disk());
    let addresses = || {
        let status = deployed.status();
        [0, 1, 2].map(|replica| status["replicas"][replica]["metrics"].as_str().map(str::to_owned))
    };
    let before = addresses();
    let reported = targets(&deployed).into_iter().map(|(_, address)| Some(address)).collect::<Vec<_>>();
    assert_eq!(reported, before);
    let address = before[1].clone().expect("an address");
    let is_ready = || get(&address, "/readyz") == Some((200, "ok\n".to_owned()));
    until("it is ready", is_ready).await;
    let (_, page) = get(&address, "/metrics").expect("metrics");
    assert!(page.contains("\nsmrcloud_ready{service=\"kv\",replica=\"1\"} 1\n"), "{page}");
    deployed.kill(1);
    until("it is gone", || get(&address, "/healthz").is_none()).await;
    deployed.up_again();
    until("it is ready again", is_ready).await;

    deployed.run(&["down", "kv"]);
    assert!(targets_file(&deployed).exists(), "an alert sees that the service is down");
    let holder = TcpListener::bind("127.0.0.1:0").expect("a port");
    let taken = holder.local_addr().expect("an address").to_string();
    let up = |metrics: &str| {
        let mut up = deployed.command(&["up", &deployed.description(), "--detach"]);
        up.env("SMRCLOUD_METRICS", metrics).output().expect("the program runs")
    };
    assert!(String::from_utf8_lossy(&up("9464").stderr).contains("expected an address such as"));
    assert!(up(&taken).status.success(), "a service needs no metrics");
    assert_eq!(addresses(), [None, None, None]);
    deployed.run(&["down", "kv"]);
    assert!(up("").status.success(), "an empty value replaces the stored one");
    assert!(addresses().iter().all(Option::is_some));
    deployed.run(&["down", "kv", "--erase"]);
    assert!(!targets_file(&deployed).exists());
}

/// The files for users of Prometheus and Grafana.
fn documents() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/monitoring")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Prometheus; .ci/run runs it"]
async fn prometheus_finds_all_endpoints_and_raises_an_alert_for_a_killed_replica() {
    let promising = PAXOS.on_disk().wishing("against = \"crash\"\nback_within = \"1 min\"");
    let (deployed, mut up) = Deployed::attended(promising).await;
    until("all endpoints", || targets(&deployed).len() == 4).await;
    let supervisor = &targets(&deployed)[3];
    assert_eq!(supervisor.0, "supervisor");
    until("it serves", || get(&supervisor.1, "/readyz").is_some_and(|(status, _)| status == 200)).await;
    metrics_are_those_of_the_manual(&deployed);
    deployed.describe_also("[backups]\nevery = \"1 h\"\nkeep = 1\nfolder = \"backups\"\n");
    assert!(deployed.run(&["apply", &deployed.description()]).status.success());
    let prometheus = Prometheus::start(&deployed);
    let values = |query: &str| {
        let found = prometheus.ask(&format!("query?query={query}"));
        let values = found["result"].as_array().into_iter().flatten();
        values.map(|item| item["value"][1].as_str().unwrap_or_default().to_owned()).collect::<Vec<_>>()
    };
    until("all are scraped", || values("up") == ["1"; 4]).await;
    until("a sum", || values("sum(smrcloud_ready)") == ["3"]).await;
    let rules = || prometheus.ask("rules")["groups"][0]["rules"].as_array().cloned().unwrap_or_default();
    until("all rules hold", || !rules().is_empty() && rules().iter().all(|rule| rule["health"] == "ok"))
        .await;

    // A service has a schedule or an archive, so the queries about the archive come last.
    let mut queries = dashboard_queries();
    queries.sort_by_key(|query| query.contains("_archive_"));
    for query in queries {
        if query.contains("_archive_") {
            archive_instead(&deployed);
        }
        // A correct replica sends nothing that is refused.
        let needs_data = !query.contains("smrcloud_peer_refused_total");
        until(&query, || {
            let found = prometheus.ask(&format!("query?query={}", escaped(&query)));
            found["result"].as_array().is_some_and(|values| !values.is_empty() || !needs_data)
        })
        .await;
    }

    assert_eq!(deployed.status()["promises"][0]["promised"], 60.0);

    // Otherwise it would start the replicas again.
    signal(up.id(), Signal::STOP);
    let fires = |name: &str, replica: Option<&str>| {
        let alerts = prometheus.ask("alerts")["alerts"].as_array().cloned().unwrap_or_default();
        alerts.iter().any(|alert| {
            let (labels, state) = (&alert["labels"], &alert["state"]);
            labels["alertname"] == name && labels["replica"].as_str() == replica && state == "firing"
        })
    };
    deployed.kill(1);
    until("an alert for the replica", || fires("SmrcloudReplicaDown", Some("1"))).await;
    deployed.kill(2);
    until("an alert for the service", || fires("SmrcloudServiceDown", None)).await;
    signal(up.id(), Signal::CONT);
    until("it is healthy again", || deployed.is_healthy(|_| true)).await;
    deployed.run(&["down", "kv"]);
    assert!(up.wait().expect("a child").success(), "it ends with the service");
}

#[test]
#[ignore = "needs Prometheus; .ci/run runs it"]
fn a_critical_alert_fires_for_each_way_in_which_a_service_stops_answering() {
    let cases = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/alerts.yml");
    let output = Command::new("promtool").args(["test", "rules", cases]).output().expect("it is installed");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}

fn archive_instead(deployed: &Deployed) {
    let file = deployed.description();
    let passphrase = Path::new(&file).with_file_name("passphrase");
    smr_os::files::write_new_secret(&passphrase, b"the passphrase of the archive\n").expect("a folder");
    let archived = fs::read_to_string(&file)
        .expect("a file")
        .replace("keep = 1\nfolder =", "passphrase_file = \"passphrase\"\nto =");
    fs::write(&file, archived).expect("a file");
    assert!(deployed.run(&["apply", &file]).status.success());
}

/// The configuration of the manual, with its variables still in it.
fn documented_configuration() -> String {
    let page = fs::read_to_string(documents().join("../operating/monitor.md")).expect("a file");
    let (_, rest) = page.split_once("cat > prometheus.yml <<END\n").expect("the manual writes the file");
    rest.split_once("END\n").expect("the end of the file").0.to_owned()
}

/// The queries of all panels, as Grafana asks them.
fn dashboard_queries() -> Vec<String> {
    let text = fs::read_to_string(documents().join("dashboard.json")).expect("a file");
    let dashboard: Value = serde_json::from_str(&text).expect("JSON");
    let panels = dashboard["panels"].as_array().expect("panels");
    let targets = panels.iter().flat_map(|panel| panel["targets"].as_array().expect("targets"));
    let query = |target: &Value| target["expr"].as_str().expect("a query").to_owned();
    targets
        .map(query)
        .map(|query| query.replace("$service", "kv").replace("$__rate_interval", "1m"))
        .collect()
}

fn escaped(query: &str) -> String {
    query.bytes().map(|byte| format!("%{byte:02X}")).collect()
}

fn metrics_are_those_of_the_manual(deployed: &Deployed) {
    let page = |(_, address): (String, String)| get(&address, "/metrics").expect("metrics").1;
    let pages: String = targets(deployed).into_iter().map(page).collect();
    let kinds = pages.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let kinds: BTreeMap<&str, &str> = kinds.filter_map(|kind| kind.split_once(' ')).collect();
    let reference = fs::read_to_string(documents().join("../reference/metrics.md")).expect("a file");
    for (name, kind) in &kinds {
        assert!(
            reference.contains(&format!("| `{name}` | {kind} |")),
            "the reference lacks the {kind} {name}"
        );
    }
    let exported: BTreeSet<&str> = kinds.into_keys().collect();
    for file in ["dashboard.json", "alerts.yml"] {
        let text = fs::read_to_string(documents().join(file)).expect("a file");
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let named: BTreeSet<&str> =
            words.filter(|word| word.starts_with("smrcloud_") || word.starts_with("process_")).collect();
        let unknown: Vec<_> = named.difference(&exported).collect();
        assert!(
            named.len() > 5 && unknown.is_empty(),
            "{file} names metrics that are not exported: {unknown:?}"
        );
    }
}

/// A Prometheus with the alerts of the documentation, which fire after a second.
struct Prometheus {
    process: Child,
    address: String,
}

impl Prometheus {
    fn start(deployed: &Deployed) -> Prometheus {
        let dir = deployed.home.path();
        let alerts = fs::read_to_string(documents().join("alerts.yml")).expect("a file");
        let quick = |line: &str| match line.trim_start().starts_with("for: ") {
            true => "        for: 1s\n".to_owned(),
            false => format!("{line}\n"),
        };
        fs::write(dir.join("alerts.yml"), alerts.lines().map(quick).collect::<String>()).expect("a file");
        let config = documented_configuration();
        // Grafana assumes this interval. With Prometheus' own, a rate over a minute has one sample.
        assert!(config.contains("scrape_interval: 15s"), "{config}");
        let config = config.replace("15s", "1s").replace("$PWD/docs/monitoring/", "");
        let config = config.replace("$SMRCLOUD_HOME/", "") + "global: { evaluation_interval: 1s }\n";
        fs::write(dir.join("prometheus.yml"), config).expect("a file");
        let mut process = Command::new("prometheus")
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=metrics"])
            .arg("--web.listen-address=127.0.0.1:0")
            .current_dir(dir)
            .stderr(Stdio::piped())
            .spawn()
            .expect("prometheus is installed");
        let mut log = BufReader::new(process.stderr.take().expect("a pipe"));
        let mut said = String::new();
        let address = loop {
            let mut line = String::new();
            assert!(log.read_line(&mut line).expect("text") > 0, "prometheus ended: {said}");
            if let Some((_, address)) = line.split_once("msg=\"Listening on\" address=") {
                break address.trim().to_owned();
            }
            said.push_str(&line);
        };
        let mut rest = File::create(dir.join("prometheus.log")).expect("a file");
        std::thread::spawn(move || std::io::copy(&mut log, &mut rest));
        Prometheus { process, address }
    }

    /// The data in an answer of its API; null if there is none.
    fn ask(&self, question: &str) -> Value {
        let page = get(&self.address, &format!("/api/v1/{question}")).map(|(_, page)| page);
        let answer: Value = serde_json::from_str(&page.unwrap_or_default()).unwrap_or_default();
        answer["data"].clone()
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn logs_of_all_replicas_are_one_and_are_followed() {
    let deployed = Deployed::described(PAXOS.on_disk());
    let mut up = deployed.command(&["up", &deployed.description(), "--detach"]);
    assert!(up.env("SMRCLOUD_LOG", "json").output().expect("the program runs").status.success());
    let logs = deployed.run(&["logs", "kv", "--json"]);
    let text = String::from_utf8(logs.stdout).expect("text");
    let entries: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let replicas: BTreeSet<u64> = entries.iter().filter_map(|entry| entry["replica"].as_u64()).collect();
    assert_eq!(replicas, [0, 1, 2].into(), "{text}");
    assert!(entries.iter().any(|entry| entry["fields"]["message"] == "starting"), "{text}");
    assert!(entries.is_sorted_by_key(|entry| entry["timestamp"].to_string()), "{text}");

    let mut follow = deployed.command(&["logs", "kv", "1", "--follow"]);
    let mut follow = follow.stdout(Stdio::piped()).spawn().expect("the program runs");
    let mut lines = BufReader::new(follow.stdout.take().expect("a pipe")).lines();
    lines.next().expect("an earlier line").expect("text");
    deployed.run(&["down", "kv"]);
    let stopped = lines.find(|line| line.as_ref().expect("text").contains("stopped in order"));
    assert!(stopped.expect("a line").expect("text").starts_with("1  "));
    deployed.run(&["down", "kv", "--erase"]);
    assert!(follow.wait().expect("a child").success(), "it ends with the service");
    let missing = deployed.run(&["logs", "kv"]);
    assert_eq!(missing.status.code(), Some(1));
}
