//! The cluster keeps its own state in a service with `builtin = "etcd"`.

use serde_json::json;

use super::Cluster;

const OBJECTS: usize = 10_000;

#[test]
#[ignore = "needs root and Kubernetes, and takes minutes; .ci/full runs it"]
fn extended_a_cluster_runs_on_a_store_under_paxos() {
    runs_on("paxos", "crash");
}

#[test]
#[ignore = "needs root and Kubernetes, and takes minutes; .ci/full runs it"]
fn extended_a_cluster_runs_on_a_store_under_pbft() {
    runs_on("pbft", "byzantine");
}

fn runs_on(protocol: &str, against: &str) {
    let cluster = Cluster::on_store(&format!(
        "name = 'store'\napplication.builtin = 'etcd'\nprotocol.name = '{protocol}'\n\
         wish = {{ faults = 1, against = '{against}' }}\n"
    ));
    let object = |n| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": format!("c{n}")}});
    let items = Vec::from_iter((0..OBJECTS).map(object));
    for (part, items) in items.chunks(OBJECTS / 4).enumerate() {
        cluster.write(
            &format!("part{part}"),
            &json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string(),
        );
    }
    cluster.run(
        "kubectl create namespace many
         for part in part?; do (kubectl -n many create --validate=false -f $part; echo ended $?) &>$part.log & done
         kubectl create deployment web --image localhost/busybox:1 --replicas 3",
    );

    cluster.until("cat part0.log", "/c100 created");
    let replicas = cluster.json("smrcloud status store --json")["replicas"].clone();
    let primary =
        replicas.as_array().expect("a list").iter().find(|it| it["primary"] == true).expect("a primary");
    cluster.run(&format!("kill -KILL {}; kubectl set env deployment/web VERSION=2", primary["pid"]));
    cluster.await_healthy("store");
    cluster.step("the primary was killed");
    cluster.run(&format!("smrcloud replace store {}", u8::from(primary["id"] == 0)));
    cluster.step("another replica was replaced");

    cluster.run(
        "head -c 750000 /dev/urandom | base64 -w0 >large; kubectl create configmap large --from-file large",
    );
    cluster.run("kubectl get configmap large -o jsonpath='{.data.large}' | cmp - large");
    cluster.run("kubectl rollout status deployment/web --timeout 300s");
    assert_eq!(cluster.run("kubectl exec deployment/web -- sh -c 'echo $VERSION'"), "2");
    cluster.until("cat part?.log | grep -c ended", "4");
    assert_eq!(cluster.run("cat part?.log | grep -v ' created$'"), ["ended 0"; 4].join("\n"));
    // A list in pages, and a whole one.
    for chunk in [500, 0] {
        let names = format!("kubectl -n many get configmaps --chunk-size {chunk} -o name | sort -u");
        assert_eq!(cluster.run(&format!("{names} | grep -c /c")), OBJECTS.to_string());
    }
    cluster.await_healthy("store");
    cluster.step("all objects were listed");
}
