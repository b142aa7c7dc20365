//! A real cluster in namespaces of its own, from `hosts/cluster.sh`. `KUBE_VERSION` chooses its version.

use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::hosts::images::python_root;
use crate::processes::languages::sdk::PYTHON;
use crate::processes::project::{Project, repository};

/// Kubernetes pauses for up to five minutes before it starts a container again.
const TIMEOUT: Duration = Duration::from_secs(420);

/// Its commands run in the network of the cluster. The namespace `shop` admits only `restricted` pods.
pub(super) struct Cluster {
    inside: Arc<Project>,
    outside: Project,
    net: u8,
    began: Instant,
    /// Has `smrcloud` and `kubectl`.
    pub(super) image: String,
}

impl Cluster {
    /// `net` is N of its addresses 10.N.0.0/16.
    pub(super) fn up(nodes: usize, net: u8) -> Cluster {
        let mut cluster = Cluster::new(net);
        cluster.outside.run(&format!("KUBE_NET={net} {} {nodes}", cluster.script("up")));
        cluster.run(&format!(
            "kubectl create namespace shop; kubectl label namespace shop pod-security.kubernetes.io/enforce=restricted
             kubectl config set-context kube{net} --namespace shop"
        ));
        let made = cluster.json("smrcloud image --operator --output image.tar --json");
        made["name"].as_str().expect("a name").clone_into(&mut cluster.image);
        cluster.control("import", "image.tar");
        cluster.step("the cluster is up");
        cluster
    }

    /// One node, whose API server has the service `store` of this description in place of etcd.
    pub(super) fn on_store(description: &str) -> Cluster {
        let program = env!("CARGO_BIN_EXE_smrcloud");
        let serve =
            format!("{program} up store.toml --detach && exec {program} gateway store --etcd 127.0.0.1:2379");
        Cluster::on_script(description, &serve)
    }

    /// One node, whose part `etcd` runs the script in the file `serve` at each start, beside `store.toml`.
    pub(super) fn on_script(description: &str, serve: &str) -> Cluster {
        let cluster = Cluster::new(77);
        cluster.write("store.toml", description);
        cluster.write("serve", serve);
        let (home, folder) = (cluster.file("../home"), cluster.file("."));
        let (home, folder) = (home.display(), folder.display());
        let variable = format!("KUBE_ETCD='export SMRCLOUD_HOME={home}; cd {folder} && . ./serve'");
        cluster.outside.run(&format!("{variable} {}", cluster.script("up")));
        cluster.step("the cluster is up");
        cluster
    }

    fn new(net: u8) -> Cluster {
        let (inside, outside, began) = (Arc::new(Project::new()), Project::new(), Instant::now());
        let mut cluster = Cluster { inside, outside, net, began, image: String::new() };
        cluster.inside = Arc::new(cluster.project());
        cluster
    }

    /// A further folder and home, whose commands run in the cluster's network.
    pub(super) fn project(&self) -> Project {
        let mut project = Project::new();
        project.prefix =
            vec![script().display().to_string(), "exec".to_owned(), self.dir().display().to_string()];
        project
    }

    pub(super) fn shared(&self) -> Arc<Project> {
        self.inside.clone()
    }

    /// Runs a verb of the script, such as `stop` with `node2`.
    pub(super) fn control(&self, verb: &str, words: &str) {
        self.run(&format!("{} {words}", self.script(verb)));
    }

    /// Connects the nodes and API servers, and gives the commands of this cluster the context of the other.
    pub(super) fn link(&self, other: &Cluster) {
        self.outside.run(&format!("{} {}", self.script("link"), other.dir().display()));
        self.run(&format!(
            "KUBECONFIG=$KUBECONFIG:{}/kubeconfig kubectl config view --flatten >both; cp both $KUBECONFIG",
            other.dir().display()
        ));
    }

    /// Imports an image with `smrcloud` and Python. Its working directory has this `clinic.py`.
    pub(super) fn import_clinic(&self, name: &str, source: &str) {
        let path = python_root(&PYTHON.built("venv"), &self.file("python.tar"));
        let config = json!({ "Env": [format!("PATH={path}"), "PYTHONPATH=/packages"], "WorkingDir": "/app" });
        self.run("mkdir -p root/app; tar -xf python.tar -C root; cp \"$(command -v smrcloud)\" root/program");
        self.write("root/app/clinic.py", source);
        self.run(&format!("{} image {name} root image.tar '{config}'", script().display()));
        self.control("import", "image.tar");
    }

    pub(super) fn install_operator(&self) {
        self.run(&format!(
            "smrcloud manifests --image {} --namespace shop | kubectl apply --filename -
             kubectl wait --for condition=Established customresourcedefinition/replicatedservices.smrcloud.com",
            self.image
        ));
    }

    /// A place in the zone of a node, with node ports from `first_port` on.
    pub(super) fn place(&self, node: usize, image: &str, first_port: usize) -> String {
        let (net, first) = (self.net, first_port + 100 * node);
        format!(
            "[[place]]\nname = 'c{net}-zone{node}'\nkubernetes = 'kube{net}'\nnamespace = 'shop'\nimage = '{image}'\n\
             zone_label = 'zone{node}'\naddress = '10.{net}.0.1{node}'\nports = '{first}-{}'\n",
            first + 99
        )
    }

    /// The standard output of a script that may fail.
    pub(super) fn said(&self, script: &str) -> String {
        String::from_utf8_lossy(&self.output(script).stdout).trim_end().to_owned()
    }

    /// The error of a script that must fail.
    pub(super) fn refused(&self, script: &str) -> String {
        let output = self.output(script);
        assert!(!output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stdout));
        Vec::from_iter(String::from_utf8_lossy(&output.stderr).split_whitespace()).join(" ")
    }

    pub(super) fn json(&self, script: &str) -> Value {
        serde_json::from_str(&self.said(script)).unwrap_or_default()
    }

    /// Repeats a script until its output has `text`.
    pub(super) fn until(&self, script: &str, text: &str) {
        let began = Instant::now();
        loop {
            let said = self.said(script);
            if said.contains(text) {
                return;
            }
            assert!(began.elapsed() < TIMEOUT, "`{script}` does not say `{text}`, but: {said}");
            std::thread::sleep(Duration::from_secs(1));
        }
    }

    pub(super) fn await_healthy(&self, service: &str) {
        self.until(&format!("smrcloud status {service} --json"), r#""verdict": "healthy""#);
    }

    /// Waits until the current spec of a resource is in force, at full strength.
    pub(super) fn await_ready(&self, resource: &str) {
        let wait = format!("kubectl wait smr/{resource} --for condition=Ready --timeout 20s");
        self.until(&wait, "condition met");
    }

    /// Of the pods of a service, as the template says: a line for each.
    pub(super) fn pods(&self, service: &str, template: &str) -> String {
        self.run(&format!(
            r#"kubectl get pods -l smrcloud.com/service={service} -o jsonpath='{{range .items[*]}}{template}{{"\n"}}{{end}}'"#
        ))
    }

    /// Waits until the named pods are gone. The wait of `kubectl delete` can mistake the successor of a pod
    /// for it, and never end: kubernetes/kubernetes#135562.
    pub(super) fn delete_pods(&self, pods: &str) {
        self.run(&format!(
            "kubectl get {pods} --no-headers -o custom-columns=:metadata.uid >deleted; test -s deleted
              kubectl delete {pods} --wait=false"
        ));
        self.until("kubectl get pods -o json >present && ! grep -qFf deleted present && echo gone", "gone");
    }

    pub(super) fn step(&self, what: &str) {
        println!("{:>5} s  {what}", self.began.elapsed().as_secs());
    }

    fn script(&self, verb: &str) -> String {
        format!("{} {verb} {}", script().display(), self.dir().display())
    }

    fn dir(&self) -> PathBuf {
        self.outside.file("cluster")
    }
}

impl Deref for Cluster {
    type Target = Project;

    fn deref(&self) -> &Project {
        &self.inside
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let facts = "exec 2>&1; set +e; k='timeout 20 kubectl'; $k get nodes,pods,pvc,pdb -o wide; $k get smr -o yaml
                $k logs smrcloud-operator-0 --tail 60; $k get events | tail -n 30
                tail -n 40 $SMRCLOUD_HOME/services/*/supervisor.log; ls $SMRCLOUD_HOME/services | xargs -rn1 smrcloud status";
            println!("{}", self.said(facts));
        }
        self.outside.output(&self.script("down"));
    }
}

fn script() -> PathBuf {
    repository().join("crates/smrcloud/tests/hosts/cluster.sh")
}

/// A file of `examples/kubernetes`, with `image` for the one of example.org.
pub(super) fn example(name: &str, image: &str) -> String {
    let text =
        std::fs::read_to_string(repository().join("examples/kubernetes").join(name)).expect("an example");
    text.replace("registry.example.org/smrcloud:1", image).replace("registry.example.org/clinic:1", image)
}
