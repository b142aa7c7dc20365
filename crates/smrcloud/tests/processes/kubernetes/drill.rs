//! `kv` and the Python clinic, each by the command line and by the operator, under load, through what
//! clusters do to pods.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::cluster::{Cluster, example};
use super::operator::fetch;
use crate::processes::bookings::{Checked, Desk, Load};
use crate::processes::languages::sdk::{clinic, clinic_with};

/// Those of the command line, and those of the operator.
const SERVICES: [&str; 2] = ["store", "desk"];
const RESOURCES: [&str; 2] = ["kv", "clinic"];

/// Leaves some of two cores to Kubernetes.
const PAUSE: Duration = Duration::from_secs(1);

const OUTAGE: Duration = Duration::from_secs(60);

#[test]
#[ignore = "needs root, Kubernetes and Python, and takes minutes; .ci/full runs it"]
fn extended_paxos_on_three_nodes_loses_nothing_and_regains_its_strength() {
    drill(3, "crash", "paxos");
}

#[test]
#[ignore = "needs root, Kubernetes and Python, and takes minutes; .ci/full runs it"]
fn extended_pbft_on_four_nodes_loses_nothing_and_regains_its_strength() {
    drill(4, "byzantine", "pbft");
}

fn drill(nodes: usize, against: &str, protocol: &str) {
    let cluster = Cluster::up(nodes, 77);
    deploy(&cluster, nodes, against, protocol);
    let desks = SERVICES.into_iter().chain(RESOURCES).zip([Desk::Kv, Desk::Clinic].into_iter().cycle());
    let loads = Vec::from_iter(desks.map(|(name, desk)| {
        let project = cluster.shared();
        (
            name,
            desk,
            Load::start(desk, PAUSE, move |line| {
                project.output(&format!("smrcloud call {name}.json {line}"))
            }),
        )
    }));
    let keys = || cluster.run("kubectl get pvc -l smrcloud.com/service -o jsonpath={..metadata.uid}");
    let claims = keys();

    drain_each(&cluster, nodes);
    lose_power(&cluster, nodes);
    lose_api_server(&cluster, nodes);
    cut_off(&cluster, nodes);
    assert_eq!(keys(), claims, "a restart has become a replacement");
    lose_volumes(&cluster, nodes);
    release(&cluster, nodes);

    loads.iter().for_each(|(.., load)| load.stop());
    for (name, desk, load) in loads {
        let Checked { calls, answered, created } = load.check();
        let listed = cluster.run(&format!("smrcloud call {name}.json {}", desk.list()));
        let listed = BTreeSet::from_iter(listed.lines().filter_map(|line| line.split(' ').next()));
        let lost = Vec::from_iter(created.iter().filter(|(slot, _)| !listed.contains(&**slot)));
        cluster.step(&format!(
            "{name}: {answered} of {calls} answered, {} of {} writes lost",
            lost.len(),
            created.len()
        ));
        assert!(lost.is_empty() && created.len() > 100 && 100 * answered >= 98 * calls, "{lost:?}");
    }
}

fn deploy(cluster: &Cluster, nodes: usize, against: &str, protocol: &str) {
    cluster.import_clinic("localhost/clinic:1", &clinic());
    cluster.import_clinic("localhost/clinic:2", &second_version());
    cluster.install_operator();
    for (name, image) in RESOURCES.into_iter().zip([&*cluster.image, "localhost/clinic:1"]) {
        cluster.write("resource.yaml", &example(&format!("{name}.yaml"), image));
        let spec = format!(
            "{{wish: {{survives: null, faults: 1, against: {against}}}, protocol: {{name: {protocol}}}}}"
        );
        cluster.run(&format!(
            "kubectl patch --local -f resource.yaml --type merge --patch 'spec: {spec}' -o yaml | kubectl apply -f -"
        ));
    }
    cluster.write("clinic.py", &clinic());
    let applications = [
        ("builtin = 'kv'", &*cluster.image, 30_000),
        ("command = ['python3', 'clinic.py']", "localhost/clinic:1", 31_000),
    ];
    for (name, (application, image, port)) in SERVICES.into_iter().zip(applications) {
        let places: String = (1..=nodes).map(|node| cluster.place(node, image, port)).collect();
        let wish = format!("wish = {{ faults = 1, against = '{against}' }}\nprotocol.name = '{protocol}'");
        cluster.write(
            &format!("{name}.toml"),
            &format!("name = '{name}'\napplication.{application}\n{wish}\n{places}"),
        );
        cluster.run(&format!("smrcloud up {name}.toml --detach; smrcloud descriptor {name} >{name}.json"));
    }
    await_strength(cluster, nodes, "deployed");
    RESOURCES.iter().for_each(|name| drop(cluster.run(&fetch(name))));
    assert_eq!(
        cluster.run("kubectl get smr -o jsonpath={..status.protocol}"),
        format!("{protocol} {protocol}")
    );
}

fn drain_each(cluster: &Cluster, nodes: usize) {
    for node in 1..=nodes {
        cluster.run(&format!("kubectl drain node{node} --timeout 5m"));
        cluster.until("smrcloud status store --json", "is pending: Unschedulable");
        cluster.run(&format!("kubectl uncordon node{node}"));
        await_strength(cluster, nodes, &format!("node{node} was drained"));
    }
}

/// Not that of the first node, through which the clients reach the Services.
fn lose_power(cluster: &Cluster, nodes: usize) {
    cluster.control("stop", "node2");
    cluster.until("kubectl get node node2", "NotReady");
    cluster.until("smrcloud status store --json", r#""verdict": "degraded""#);
    answer(cluster);
    cluster.control("start", "node2");
    cluster.until("kubectl wait node/node2 --for condition=Ready", "condition met");
    await_strength(cluster, nodes, "node2 was without power");
}

fn lose_api_server(cluster: &Cluster, nodes: usize) {
    cluster.control("stop", "kube-apiserver");
    let began = Instant::now();
    while began.elapsed() < OUTAGE {
        answer(cluster);
        std::thread::sleep(PAUSE);
    }
    cluster.control("start", "kube-apiserver");
    cluster.until("kubectl get --raw /readyz", "ok");
    await_strength(cluster, nodes, "the API server was away");
}

/// The kubelet of the node still answers.
fn cut_off(cluster: &Cluster, nodes: usize) {
    let rule = |verb| cluster.run(&format!("nsenter --net=/run/netns/node3 iptables {verb} FORWARD -j DROP"));
    rule("-I");
    cluster.until("kubectl get pdb -o jsonpath={..disruptionsAllowed}", "0 0 0 0");
    let pods = || cluster.run("kubectl get pods -l smrcloud.com/service -o jsonpath={..metadata.uid}");
    let before = pods();
    let refusal = cluster.refused("kubectl drain node2 --pod-selector smrcloud.com/service --timeout 10s");
    assert!(refusal.contains("would violate the pod's disruption budget") && pods() == before, "{refusal}");
    SERVICES.iter().for_each(|name| drop(cluster.run(&format!("smrcloud call {name} help"))));
    cluster.run("kubectl uncordon node2");
    rule("-D");
    await_strength(cluster, nodes, "a drain was refused");
}

fn lose_volumes(cluster: &Cluster, nodes: usize) {
    let pods = "pods -l smrcloud.com/service --field-selector spec.nodeName=node3";
    let claims = cluster.run(&format!("kubectl get {pods} -o jsonpath={{..claimName}}"));
    assert_eq!(claims.split(' ').count(), 4);
    cluster.run(&format!("kubectl delete pvc {claims} --wait=false"));
    cluster.delete_pods(pods);
    cluster.until("smrcloud status store --json", "its claim is deleted");
    cluster.until(
        &format!("kubectl get pvc {claims} -o jsonpath={{..status.phase}}"),
        "Bound Bound Bound Bound",
    );
    await_strength(cluster, nodes, "a volume of each service was deleted");
}

fn release(cluster: &Cluster, nodes: usize) {
    cluster.run("kubectl patch smr/clinic --type merge --patch 'spec: {image: localhost/clinic:2}'");
    cluster.write("clinic.py", &second_version());
    cluster.run("smrcloud up desk.toml --detach");
    await_strength(cluster, nodes, "a second version was released");
    for name in ["desk", "clinic"] {
        let refusal = cluster.said(&format!("smrcloud call {name}.json book never Ann 2>&1"));
        assert!(refusal.contains("this slot is unknown"), "{name}: {refusal}");
    }
}

fn second_version() -> String {
    clinic_with("no such slot", "this slot is unknown")
}

fn answer(cluster: &Cluster) {
    for name in SERVICES.into_iter().chain(RESOURCES) {
        cluster.run(&format!("smrcloud call {name}.json help"));
    }
}

/// Waits until the supervisors and Kubernetes agree that all replicas work.
fn await_strength(cluster: &Cluster, nodes: usize, after: &str) {
    cluster.until("kubectl get pdb -o jsonpath={..currentHealthy}", &vec![nodes.to_string(); 4].join(" "));
    SERVICES.iter().for_each(|name| cluster.await_healthy(name));
    RESOURCES.iter().for_each(|name| cluster.await_ready(name));
    cluster.step(after);
}
