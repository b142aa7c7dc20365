//! ZooKeeper with its default settings, TLS to clients and between members, and no limit on the
//! connections from one address.

use std::path::Path;
use std::process::Command;

use super::cluster::{Member, System};
use crate::process::{Trouble, output, read, write};
use crate::root;

/// The virtual machines compile for a long time, and are several times slower meanwhile.
pub(super) const SYSTEM: System = System { name: "zookeeper", provide, warm_rounds: 10, generator, server };

const PACKAGE: &str = "libzookeeper-java";

const JARS: [&str; 5] =
    ["zookeeper", "slf4j-simple", "netty-codec", "netty-resolver", "netty-transport-native-unix-common"];

const SETTINGS: &str = "\
tickTime=2000
initLimit=10
syncLimit=5
maxClientCnxns=0
admin.enableServer=false
serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory
secureClientPortAddress=127.0.0.1
ssl.clientAuth=none
sslQuorum=true
ssl.quorum.trustStore.location=certificate.pem
";

fn provide(_: &Path) -> Result<String, Trouble> {
    let version = output(Command::new("dpkg-query").args(["-Wf", "${source:Upstream-Version}", PACKAGE]));
    let version = version.ok().filter(|version| !version.is_empty());
    version.ok_or_else(|| Trouble::not_installed(SYSTEM.name, PACKAGE))
}

fn generator(folder: &Path) -> Result<Command, Trouble> {
    let source = root().join("crates/tools/xtask/peers/zookeeper/Load.java");
    output(Command::new("javac").args(["-cp", &class_path(), "-d", "."]).arg(source).current_dir(folder))?;
    let socket = "-Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty";
    Ok(java(&["-Dzookeeper.client.secure=true", socket, "Load"]))
}

fn server(folder: &Path, member: &Member, all: &[Member]) -> Result<Command, Trouble> {
    let Member { id, client_port, .. } = member;
    let identity = read(folder.join("key.pem"))? + &read(folder.join("certificate.pem"))?;
    write(&folder.join(format!("{id}/identity.pem")), &identity)?;
    write(&folder.join(format!("{id}/myid")), &id.to_string())?;
    let mut settings = format!(
        "{SETTINGS}dataDir=./{id}\nsecureClientPort={client_port}\n\
         ssl.keyStore.location={id}/identity.pem\nssl.quorum.keyStore.location={id}/identity.pem\n"
    );
    for Member { id, member_port, election_port, .. } in all {
        settings += &format!("server.{id}=127.0.0.1:{member_port}:{election_port}\n");
    }
    let file = format!("./{id}/zoo.cfg");
    write(&folder.join(&file), &settings)?;
    Ok(java(&["org.apache.zookeeper.server.quorum.QuorumPeerMain", &file]))
}

fn java(arguments: &[&str]) -> Command {
    let mut java = Command::new("java");
    java.args(["-Xmx1g", "-cp", &class_path(), "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]);
    java.arg("-Dzookeeper.ssl.trustStore.location=certificate.pem").args(arguments);
    java
}

fn class_path() -> String {
    JARS.map(|jar| format!("/usr/share/java/{jar}.jar:")).concat() + "."
}
