//! Starts replicas on this machine as processes, and at other places under agents.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use smr_crypto::{Digest, PublicKey};
use smr_node::monitoring::MonitoringAddress;
use smr_node::program::digest;
use smr_pack::digest_in_name;
use smr_plan::{Cores, Place, PlaceName, ServiceName};
use smr_transport::tls::ChannelKey;
use smr_wire::ReplicaId;
use tokio::time::{Instant, timeout};

use super::away::{Away, Left, Spot};
use super::enrolment::{begin, patiently};
use super::kubernetes::{is_supervising, own_host};
use super::process::Processes;
use super::site::Site;
use super::{Handle, Launch, Provider, ProviderError, Tenancy, Transfer, Work};
use crate::agent::{AgentError, Client, Start};
use crate::machine::{Location, Reply, Request, Seen};
use crate::new_agent::{AfterReboot, AgentState, NewAgent, Remains, own_digest};

/// The keys with which the administrators of services reach their agents.
pub trait AdministratorKeys: Send + Sync {
    /// # Errors
    /// [`ProviderError::NoKey`].
    fn current(&self, service: &ServiceName) -> Result<ChannelKey, ProviderError>;

    /// The key that the genesis names. `None` before there is one.
    fn first(&self, service: &ServiceName) -> Option<PublicKey>;

    fn tenancy(&self) -> Tenancy {
        Tenancy::Single
    }
}

/// All places of this user's services.
pub struct Places {
    keys: Box<dyn AdministratorKeys>,
    processes: Processes,
    /// By the keys of the agents.
    links: Mutex<BTreeMap<PublicKey, Arc<tokio::sync::Mutex<Link>>>>,
    on_transfer: Box<dyn Fn(Transferred<'_>) + Send + Sync>,
}

/// How far the files of a replica have come on their way to or from its place.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Transferred<'a> {
    pub replica: ReplicaId,
    pub place: &'a PlaceName,
    pub bytes: u64,
    pub of: u64,
}

/// What is known of the way to an agent.
#[derive(Default)]
struct Link {
    client: Option<Client>,
    silence: Option<Silence>,
}

/// An agent that did not answer.
struct Silence {
    since: Instant,
    /// What is known of its replica.
    seen: Box<Seen>,
    /// Whether nothing answers there, so that its machine is down or cut off.
    is_cut_off: bool,
}

impl Link {
    fn silence(&self) -> Option<&Silence> {
        self.silence.as_ref().filter(|silence| silence.since.elapsed() < SILENT_FOR)
    }

    /// Fails if the machine was out of reach a moment ago.
    fn check(&self, away: &Away) -> Result<(), ProviderError> {
        match self.silence().filter(|silence| silence.is_cut_off) {
            Some(_) => {
                let error = io::Error::new(io::ErrorKind::TimedOut, "the machine does not answer");
                Err(away.failed(AgentError::Unreachable(error)))
            }
            None => Ok(()),
        }
    }
}

/// An agent that did not answer is not looked for again within this time, because each try takes seconds.
const SILENT_FOR: Duration = Duration::from_secs(5);

/// For the question whether a mute agent runs. Its whole machine may be frozen.
const MUTE_STATE_TIMEOUT: Duration = Duration::from_secs(2);

impl Provider for Places {
    fn start<'a>(&'a self, launch: &'a Launch) -> Work<'a, Handle> {
        match &launch.spot {
            None => self.processes.start(launch),
            Some(spot) => Box::pin(self.start_away(launch, spot)),
        }
    }

    fn check<'a>(&'a self, spot: &'a Spot) -> Work<'a, AfterReboot> {
        Box::pin(async {
            // A new service has no key yet, and no agent is started.
            let agent = spot.away().new_agent(PublicKey([0; 32]));
            Site::of(&spot.place).await?.check(&agent).await
        })
    }

    fn enrol<'a>(&'a self, spot: &'a Spot) -> Work<'a, Handle> {
        Box::pin(async {
            let (client, port) = self.begin(spot, &self.keys.current(&spot.service)?).await?;
            Ok(Handle::Agent(Box::new(self.away(spot, port, client.key)?)))
        })
    }

    fn earlier_files<'a>(&'a self, spot: &'a Spot, first: PublicKey) -> Work<'a, Option<Left>> {
        Box::pin(async move {
            let (site, away) = (Site::of(&spot.place).await?, spot.away());
            Ok(site.has_files(&away.new_agent(first)).await?.then(|| away.left(first)))
        })
    }

    fn has_service<'a>(&'a self, place: &'a Place, service: &'a ServiceName) -> Work<'a, bool> {
        Box::pin(async { Site::of(place).await?.has_service(service).await })
    }

    fn is_outdated<'a>(&'a self, handle: &'a Handle) -> Work<'a, bool> {
        Box::pin(async move {
            let Some(away) = handle.agent().filter(|away| away.runs_own_program()) else { return Ok(false) };
            self.link(away.agent).lock().await.check(away)?;
            let (program, administrator) = (own_digest()?, self.keys.current(&away.service)?);
            let client = Client::connect(&away.address(), away.agent, &administrator).await;
            let mut client = client.map_err(|error| away.failed(error))?;
            // A new agent resumes its replica as an earlier release has started it.
            let shows_metrics = self.keys.tenancy() == Tenancy::Shared
                && matches!(client.perform(Request::Look).await, Ok(Reply::Seen(seen)) if seen.metrics.is_some());
            Ok(shows_metrics || !client.runs(program).await)
        })
    }

    fn connect_from<'a>(&'a self, spot: &'a Spot, address: String) -> Work<'a, ()> {
        Box::pin(async {
            if let Some(handle) = &spot.before {
                return self.ask(handle, Request::Connect(address)).await.map(drop);
            }
            let (site, away) = (Site::of(&spot.place).await?, spot.away());
            let (agent, administrator) = (self.agent(&away)?, self.keys.current(&spot.service)?);
            // An interrupted command may have left it there.
            site.remove_temporary(&agent).await?;
            let connected =
                self.begin(spot, &administrator).await?.0.perform(Request::Connect(address)).await;
            match connected {
                Ok(_) => site.remove_temporary(&agent).await?,
                Err(_) => site.remove(&agent, Remains::Nothing).await?,
            }
            connected.map(drop).map_err(|error| away.failed(error))
        })
    }

    fn let_go(&self, handle: &Handle) {
        if let Handle::Process { .. } = handle {
            self.processes.let_go(handle);
        }
    }

    fn ask<'a>(&'a self, handle: &'a Handle, request: Request) -> Work<'a, Reply> {
        match handle {
            Handle::Process { .. } => self.processes.ask(handle, request),
            Handle::Agent(away) => Box::pin(async {
                let request = match request {
                    Request::Rehearse { program, patience_ms, stage } => {
                        let program = self.send_program(away, &program).await?;
                        Request::Rehearse { program: program.to_string().into(), patience_ms, stage }
                    }
                    // The rehearsal occupies the usual connection.
                    Request::RehearsalProgress => return self.ask_beside(away, request).await,
                    Request::Deliver(mut programs) => {
                        for program in &mut programs {
                            *program = self.send_program(away, program).await?.to_string().into();
                        }
                        Request::Deliver(programs)
                    }
                    Request::Compare(mut compare) => {
                        for program in &mut compare.programs {
                            *program = self.send_program(away, program).await?.to_string().into();
                        }
                        Request::Compare(compare)
                    }
                    request => request,
                };
                self.ask_away(away, request).await
            }),
        }
    }

    fn wake<'a>(&'a self, handle: &'a Handle) -> Work<'a, ()> {
        Box::pin(async move {
            let Handle::Agent(away) = handle else { return Ok(()) };
            self.find(away, &self.keys.current(&away.service)?).await?;
            // A look during the start of the agent has found it out of reach, so `up` would skip its replica.
            self.link(away.agent).lock().await.silence = None;
            Ok(())
        })
    }

    fn obey<'a>(
        &'a self,
        handle: &'a Handle,
        present: &'a ChannelKey,
        administrators: &'a [PublicKey],
    ) -> Work<'a, ()> {
        Box::pin(async move {
            let Handle::Agent(away) = handle else { return Ok(()) };
            let sent = async {
                let mut client = Client::connect(&away.address(), away.agent, present).await?;
                client.obey(administrators).await
            };
            *self.link(away.agent).lock().await = Link::default();
            sent.await.map_err(|error| away.failed(error))
        })
    }

    fn transfer<'a>(&'a self, handle: &'a Handle, transfer: Transfer<'a>) -> Work<'a, ()> {
        Box::pin(async move {
            let Handle::Agent(away) = handle else { return Err(ProviderError::NoAgent) };
            let mut client = self.find(away, &self.keys.current(&away.service)?).await?;
            let (replica, place) = (away.replica, &away.place.name);
            let on_bytes = &mut |bytes, of| (self.on_transfer)(Transferred { replica, place, bytes, of });
            let passed = match transfer {
                Transfer::FetchProgram { program, to } => client.fetch_program(program, to).await,
                Transfer::FetchStores { to, bytes_max } => client.fetch_stores(to, bytes_max, on_bytes).await,
                Transfer::Put { from } => client.put_files(from, on_bytes).await,
            };
            passed.map_err(|error| away.failed(error))
        })
    }

    fn clear<'a>(&'a self, handle: &'a Handle, remains: Remains) -> Work<'a, ()> {
        Box::pin(async move {
            let Handle::Agent(away) = handle else { return Ok(()) };
            let agent = self.agent(away)?;
            Site::of(&away.place).await?.remove(&agent, remains).await
        })
    }
}

impl Places {
    pub fn new(keys: impl AdministratorKeys + 'static) -> Places {
        Places {
            keys: Box::new(keys),
            processes: Processes::default(),
            links: Mutex::default(),
            on_transfer: Box::new(|_| ()),
        }
    }

    /// Reports the progress of each transfer of a replica's files.
    #[must_use]
    pub fn reporting(self, on_transfer: impl Fn(Transferred<'_>) + Send + Sync + 'static) -> Places {
        Places { on_transfer: Box::new(on_transfer), ..self }
    }

    /// The agent as it was started. Its name has the first key of the administrator.
    fn agent(&self, away: &Away) -> Result<NewAgent, ProviderError> {
        let first = self.keys.first(&away.service);
        let present = || Ok::<_, ProviderError>(self.keys.current(&away.service)?.public());
        Ok(away.new_agent(first.map_or_else(present, Ok)?))
    }

    /// The agent with this first port and this key, without a replica.
    fn away(&self, spot: &Spot, port: u16, agent: PublicKey) -> Result<Away, ProviderError> {
        let away = Away { port, agent, ..spot.away() };
        Ok(Away { host: own_host(&spot.place, &self.agent(&away)?), ..away })
    }

    /// Starts a new agent. Returns also its first port.
    async fn begin(&self, spot: &Spot, administrator: &ChannelKey) -> Result<(Client, u16), ProviderError> {
        let current = administrator.public();
        let first = self.keys.first(&spot.service).unwrap_or(current);
        let (mut client, port) = begin(spot, administrator, first, self.keys.tenancy()).await?;
        // Later starts of the agent name the first key.
        if first != current {
            client.obey(&[current]).await.map_err(|error| spot.away().failed(error))?;
        }
        Ok((client, port))
    }

    async fn start_away(&self, launch: &Launch, spot: &Spot) -> Result<Handle, ProviderError> {
        let administrator = self.keys.current(&spot.service)?;
        let at = |error| ProviderError::Agent { place: spot.place.name.clone(), error };
        let (mut client, away) = match &spot.before {
            Some(Handle::Agent(before)) => {
                let (client, renewal) = self.find_current(before, &spot.place, &administrator).await?;
                let away = self.away(spot, before.port, client.key)?;
                match renewal {
                    Renewal::Done => (client, away),
                    Renewal::Undone => {
                        let place = away.place.with_limits_of(&before.place);
                        (client, Away { place, image: before.image.clone(), ..away })
                    }
                }
            }
            _ => {
                let (client, port) = self.begin(spot, &administrator).await?;
                let away = self.away(spot, port, client.key)?;
                (client, away)
            }
        };
        if let (Some(_), Reply::Seen(seen)) = (&spot.before, client.perform(Request::Look).await.map_err(at)?)
            && !seen.has_genesis
        {
            return Err(ProviderError::DataLost { place: spot.place.name.clone() });
        }
        let program = name_of(&launch.program)?;
        client.send_program(&launch.program, program).await.map_err(at)?;
        let started = client.start(Start {
            program,
            address: away.host().with_port(away.port + 1),
            workers: away.place.cores.map(Cores::threads),
            limits: launch.limits,
            core: launch.core,
            tpm: launch.tpm.as_ref().map(ToString::to_string),
            local: launch.local.clone(),
            right: launch.right,
            // A cluster asks at the same port whether the replica is ready.
            has_metrics: launch.metrics != Some(MonitoringAddress::Off) || spot.place.cluster().is_some(),
        });
        let process = started.await.map_err(at)?;
        *self.link(away.agent).lock().await = Link { client: Some(client), silence: None };
        Ok(Handle::Agent(Box::new(Away { process, ..away })))
    }

    /// As [`Places::find`], but replaces an agent of another release or image, or with other limits than
    /// `place` has. Its replica has ended.
    ///
    /// Only a cluster knows whether a node takes another pod. If none does, the previous pod returns. A
    /// command then fails, and a supervisor continues with that pod.
    async fn find_current(
        &self,
        away: &Away,
        place: &Place,
        administrator: &ChannelKey,
    ) -> Result<(Client, Renewal), ProviderError> {
        let previous = away.as_it_runs();
        let mut client = self.find(&previous, administrator).await?;
        if away.image == away.place.image
            && away.place.has_limits_of(place)
            && (!away.runs_own_program() || client.runs(own_digest()?).await)
        {
            return Ok((client, Renewal::Done));
        }
        let away = &Away { place: away.place.with_limits_of(place), ..away.clone() };
        let (site, agent) = (Site::of(&away.place).await?, self.agent(away)?);
        site.check(&agent).await?;
        site.remove(&agent, Remains::Data).await?;
        match self.find(away, administrator).await {
            Err(error) if away.place.cluster().is_some() => match self.find(&previous, administrator).await {
                Ok(client) if is_supervising() => {
                    tracing::warn!("replica {} keeps its previous pod: {error}", away.replica);
                    Ok((client, Renewal::Undone))
                }
                _ => Err(error),
            },
            found => Ok((found?, Renewal::Done)),
        }
    }

    /// Connects to an agent that was started before. Starts it again if it has ended.
    async fn find(&self, away: &Away, administrator: &ChannelKey) -> Result<Client, ProviderError> {
        // The address of a pod is silent also while there is no pod.
        if away.place.cluster().is_none() {
            self.link(away.agent).lock().await.check(away)?;
        }
        let (address, place) = (away.address(), away.place.name.clone());
        let connect = || Client::connect(&address, away.agent, administrator);
        let silence = match connect().await {
            Ok(client) => return Ok(client),
            Err(error) => error,
        };
        let (site, agent) = (Site::of(&away.place).await?, self.agent(away)?);
        let connected = match site.state(&agent).await.0 {
            AgentState::Ended if !site.start(&agent).await? => {
                return Err(ProviderError::PortsTaken { place, port: away.port });
            }
            AgentState::Ended => patiently(&site, connect).await,
            AgentState::Lost => return Err(ProviderError::DataLost { place }),
            // A machine that has just started refuses connections. One that says nothing is cut off.
            AgentState::Runs if !silence.is_timeout() => patiently(&site, connect).await,
            _ => return Err(away.failed(silence)),
        };
        connected.map_err(|error| match error {
            error if error.is_other_agent() => ProviderError::DataLost { place },
            error => ProviderError::Agent { place, error },
        })
    }

    async fn send_program(&self, away: &Away, program: &Path) -> Result<Digest, ProviderError> {
        let name = name_of(program)?;
        let administrator = self.keys.current(&away.service)?;
        let sent = async {
            let mut client = Client::connect(&away.address(), away.agent, &administrator).await?;
            client.send_program(program, name).await
        };
        let sent = sent.await;
        sent.map_err(|error| away.failed(error))?;
        Ok(name)
    }

    fn link(&self, agent: PublicKey) -> Arc<tokio::sync::Mutex<Link>> {
        let mut links = self.links.lock().unwrap_or_else(PoisonError::into_inner);
        links.entry(agent).or_default().clone()
    }

    async fn ask_away(&self, away: &Away, request: Request) -> Result<Reply, ProviderError> {
        let (link, administrator) = (self.link(away.agent), self.keys.current(&away.service)?);
        let mut link = link.lock().await;
        if let Some(silence) = link.silence().filter(|_| request == Request::Look) {
            return Ok(Reply::Seen(silence.seen.clone()));
        }
        link.check(away)?;
        // The agent may have closed an idle connection. If this future is dropped, the connection has to end
        // with it, or the next request would get its reply.
        if let Some(mut client) = link.client.take()
            && let Ok(reply) = client.perform(request.clone()).await
        {
            link.client = Some(client);
            return Ok(seen_from_here(away, reply));
        }
        *link = Link::default();
        let asked = async {
            let mut client = Client::connect(&away.address(), away.agent, &administrator).await?;
            let reply = client.perform(request.clone()).await?;
            Ok::<_, AgentError>((client, reply))
        };
        match (asked.await, request) {
            (Ok((client, reply)), _) => {
                link.client = Some(client);
                Ok(seen_from_here(away, reply))
            }
            (Err(error), Request::Look) => {
                let seen = Box::new(unseen(away, &self.agent(away)?, &error).await);
                link.silence = Some(Silence {
                    since: Instant::now(),
                    seen: seen.clone(),
                    is_cut_off: error.is_timeout() && seen.location != Location::Ended,
                });
                Ok(Reply::Seen(seen))
            }
            (Err(error), _) => Err(away.failed(error)),
        }
    }

    /// Asks over a connection of its own.
    async fn ask_beside(&self, away: &Away, request: Request) -> Result<Reply, ProviderError> {
        let administrator = self.keys.current(&away.service)?;
        let asked = async {
            Client::connect(&away.address(), away.agent, &administrator).await?.perform(request).await
        };
        asked.await.map_err(|error| away.failed(error))
    }
}

/// Whether an agent has the image and the limits that its place asks for.
enum Renewal {
    Done,
    Undone,
}

/// Names the metrics of a replica as others reach them.
fn seen_from_here(away: &Away, reply: Reply) -> Reply {
    let Reply::Seen(mut seen) = reply else { return reply };
    let is_published = away.place.cluster().is_none() || away.place.is_cluster_internal();
    let offers = is_published && seen.public.as_ref().is_some_and(|public| public.metrics.is_some());
    seen.metrics = offers.then(|| away.host().with_port(away.port + 2));
    Reply::Seen(seen)
}

/// What is known of a replica whose agent does not answer.
async fn unseen(away: &Away, agent: &NewAgent, error: &AgentError) -> Seen {
    let ask = async { Some(Site::of(&away.as_it_runs().place).await.ok()?.state(agent).await) };
    let answer = match error {
        // A cluster answers also for a node that does not.
        _ if !error.is_timeout() || away.place.cluster().is_some() => ask.await,
        AgentError::Mute => timeout(MUTE_STATE_TIMEOUT, ask).await.ok().flatten(),
        _ => None,
    };
    let (state, obstacle) = match answer {
        // It runs with a new key, so its directory was lost. In other states, only its port is taken.
        Some((AgentState::Runs, _)) if error.is_other_agent() => (AgentState::Lost, None),
        answer => answer.unwrap_or((AgentState::Unknown, None)),
    };
    let has_ended = matches!(state, AgentState::Ended | AgentState::Lost);
    Seen {
        location: if has_ended { Location::Ended } else { Location::Elsewhere },
        // The agent looks for it when it starts.
        has_genesis: state != AgentState::Lost,
        pid: away.process.pid(),
        dir: agent.name().into(),
        obstacle,
        ..Seen::out_of_reach()
    }
}

/// The digest of a program. An agent checks that of what it receives.
fn name_of(program: &Path) -> Result<Digest, smr_os::files::FileError> {
    digest_in_name(program).map_or_else(|| digest(program), Ok)
}
