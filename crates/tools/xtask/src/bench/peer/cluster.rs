//! Three servers of a known system on loopback, and their load program from `crates/tools/xtask/peers`.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde::Deserialize;

use crate::bench::figures::Figures;
use crate::bench::machine::{cpu_ms, free_ports, peak_mib};
use crate::bench::service::{Load, Records};
use crate::process::{Running, Scratch, Trouble, output, read};

/// Makes the key and the certificate that all members present and trust.
const OPENSSL: &str = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost \
                       -addext subjectAltName=IP:127.0.0.1,DNS:localhost \
                       -keyout key.pem -out certificate.pem";

pub(in crate::bench) struct Cluster {
    /// The name and version of the system.
    pub(super) release: String,
    pub(super) warm_rounds: u32,
    generator: Running,
    servers: Vec<Running>,
    folder: Scratch,
}

impl Cluster {
    pub(super) fn start(system: &System) -> Result<Cluster, Trouble> {
        let folder = Scratch::new(system.name)?;
        let release = format!("{} {}", system.name, (system.provide)(&folder.0)?);
        output(Command::new("openssl").args(OPENSSL.split_whitespace()).current_dir(&folder.0))?;
        let mut generator = (system.generator)(&folder.0)?;
        let members = Member::three()?;
        let start = |member| {
            let mut server = (system.server)(&folder.0, member, &members)?;
            Running::start(server.stdout(Stdio::null()), &folder.0)
        };
        let servers = members.iter().map(start).collect::<Result<_, Trouble>>()?;
        let sizes = [Records::USUAL.count, Records::USUAL.bytes];
        generator.args(sizes.map(|size| size.to_string()));
        generator.args(members.iter().map(|member| format!("127.0.0.1:{}", member.client_port)));
        let generator = Running::start(generator.stdout(Stdio::piped()), &folder.0)?;
        Ok(Cluster { release, warm_rounds: system.warm_rounds, generator, servers, folder })
    }

    pub(super) fn round(&mut self, load: Load, seconds: u32) -> Result<Figures, Trouble> {
        let (servers_ms, generator_ms) = (self.servers_ms()?, cpu_ms(self.generator.0.id())?);
        // Two servers would answer too, but with less work.
        let round = self.ask(load, seconds).filter(|_| self.servers.iter_mut().all(Running::is_alive));
        let Round { operations, seconds, p50_ms, p99_ms } = round.ok_or_else(|| self.failure())?;
        Ok(Figures {
            operations_per_second: operations / seconds,
            p50_ms,
            p99_ms,
            cpu_ms: (self.servers_ms()? - servers_ms) / operations,
            generator_cpu_ms: Some((cpu_ms(self.generator.0.id())? - generator_ms) / operations),
            peak_mib: peak_mib(self.servers.iter().map(|server| server.0.id())),
            ..Figures::default()
        })
    }

    fn ask(&mut self, load: Load, seconds: u32) -> Option<Round> {
        let Child { stdin, stdout, .. } = &mut self.generator.0;
        writeln!(stdin.as_mut()?, "{} {} {seconds}", load.clients, load.connections).ok()?;
        serde_json::from_str(&BufReader::new(stdout.as_mut()?).lines().next()?.ok()?).ok()
    }

    fn servers_ms(&self) -> Result<f64, Trouble> {
        self.servers.iter().map(|server| cpu_ms(server.0.id())).sum()
    }

    fn failure(&self) -> Trouble {
        let log = read(self.folder.0.join("log")).unwrap_or_else(|trouble| trouble.to_string());
        let said = format!("a server or the load program ended. Their log:\n{log}");
        Trouble::Failed { command: self.release.clone(), said }
    }
}

/// The commands of a known system. They run in a folder with `key.pem` and `certificate.pem`.
pub(in crate::bench) struct System {
    pub(in crate::bench) name: &'static str,
    /// Builds or finds the server, and returns its version.
    pub(super) provide: fn(&Path) -> Result<String, Trouble>,
    /// Unmeasured rounds under each load.
    pub(super) warm_rounds: u32,
    /// Builds the load program.
    pub(super) generator: fn(&Path) -> Result<Command, Trouble>,
    /// Configures one of the members.
    pub(super) server: fn(&Path, &Member, &[Member]) -> Result<Command, Trouble>,
}

pub(super) struct Member {
    pub(super) id: usize,
    pub(super) client_port: u16,
    pub(super) member_port: u16,
    pub(super) election_port: u16,
}

impl Member {
    fn three() -> Result<Vec<Member>, Trouble> {
        let mut free = free_ports();
        let member = |id| {
            Some(Member {
                id,
                client_port: free.next()?,
                member_port: free.next()?,
                election_port: free.next()?,
            })
        };
        let lacks = || Trouble::Lacks { place: "127.0.0.1".to_owned(), expected: "free ports".to_owned() };
        (1..=3).map(member).collect::<Option<_>>().ok_or_else(lacks)
    }
}

/// A line of a load program.
#[derive(Deserialize)]
struct Round {
    operations: f64,
    seconds: f64,
    p50_ms: f64,
    p99_ms: f64,
}
