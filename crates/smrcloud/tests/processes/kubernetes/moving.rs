//! The cluster moves its state from etcd to a service with `builtin = "etcd"`, and back.

use super::Cluster;

const DESCRIPTION: &str =
    "name = 'store'\napplication.builtin = 'etcd'\nwish = { faults = 1, against = 'crash' }\n";

const ETCD: &str =
    "etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379";

/// A line for each pod, which changes if the pod or its container is replaced or stops.
const PODS: &str = r#"kubectl get pods -o jsonpath='{range .items[*]}{.metadata.uid} {.status.containerStatuses[0].containerID} {.status.containerStatuses[0].state.running.startedAt} restarts={.status.containerStatuses[0].restartCount}{"\n"}{end}'"#;

#[test]
#[ignore = "needs root and Kubernetes, and takes minutes; .ci/full runs it"]
fn extended_pods_keep_running_while_their_cluster_moves_to_a_store_and_back() {
    let cluster = Cluster::on_script(DESCRIPTION, &format!("exec {ETCD} --data-dir first"));
    cluster.run("smrcloud up store.toml --detach");
    let pods = deploy(&cluster, "first", "");

    let gateway = format!("{} gateway store --etcd 127.0.0.1:2379", env!("CARGO_BIN_EXE_smrcloud"));
    switch(&cluster, "smrcloud import store --from-snapshot moved.db", &gateway);
    assert!(!cluster.run("etcdctl member list").contains("default"), "the first etcd still serves");
    let pods = deploy(&cluster, "second", &pods);
    cluster.step("the cluster runs on the store");

    let restore = "smrcloud down store --erase
         $(command -v etcdutl || echo etcdctl) snapshot restore moved.db --data-dir last";
    switch(&cluster, restore, &format!("{ETCD} --data-dir last"));
    deploy(&cluster, "third", &pods);
    cluster.step("the cluster runs on etcd again");
}

/// Saves the state as `moved.db` while the API server is off. `load` takes that file, and `serve` serves it.
fn switch(cluster: &Cluster, load: &str, serve: &str) {
    cluster.control("stop", "kube-apiserver");
    cluster.run("etcdctl snapshot save moved.db");
    cluster.control("stop", "etcd");
    cluster.run(load);
    cluster.write("serve", &format!("exec {serve}"));
    cluster.control("start", "etcd");
    cluster.control("start", "kube-apiserver");
    cluster.until("kubectl get --raw /readyz >/dev/null && echo ready", "ready");
}

/// Adds two pods, and returns all. The controllers and the kubelet then have seen the `earlier` ones too.
fn deploy(cluster: &Cluster, name: &str, earlier: &str) -> String {
    cluster.run(&format!(
        "kubectl create deployment {name} --image localhost/busybox:1 --replicas 2
         kubectl rollout status deployment/{name} --timeout 300s
         for pod in $(kubectl get pods -o name); do kubectl exec $pod -- true; done"
    ));
    let pods = cluster.run(PODS);
    assert!(earlier.lines().all(|pod| pods.contains(pod)), "before:\n{earlier}\nafter:\n{pods}");
    assert_eq!(pods.matches("Z restarts=0").count(), earlier.lines().count() + 2, "{pods}");
    pods
}
