//! Agents in containers. Restarts after a restart of the machine, limits and the log of the agent are the
//! engine's. The volume of a container has all data of its replica, so a container that was removed by hand
//! comes back with them.
//!
//! A container has a network of its own, and publishes its ports. But at a place with a loopback address it
//! shares the network of its machine, because the other replicas are not at its own 127.0.0.1.

use std::num::{NonZeroU32, NonZeroU64};
use std::path::Path;
use std::time::Duration;

use smr_docker::{Container, DATA, Engine, EngineError, ImageId, Network, Output, PROGRAM, Recipe, State};
use smr_os::files::FileError;
use smr_plan::{Millicores, Place, PlaceKind, ServiceName, place};
use smr_text::untrusted::one_line;
use tokio::time::{Instant, sleep};

use super::ProviderError;
use crate::agent::{LISTENS, PORT_TAKEN, TOKEN_VARIABLE};
use crate::new_agent::{AgentState, BEGIN_TIMEOUT, NewAgent, POLL, Remains, has_metrics};

/// The first port of an agent in a container with a network of its own.
const PORT: u16 = 7000;

/// An agent says within so many lines that it listens.
const FIRST_LINES: usize = 16;

/// How long the agent and its replica may take to end. An agent waits for its replica for less.
const END_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs a program once at a Docker place, in a container like that of a replica.
///
/// # Errors
/// The place has no engine that answers, or the program cannot run there.
pub async fn run_once(
    place: &Place,
    program: &Path,
    arguments: &[&str],
    time_limit: Duration,
) -> Result<Output, ProviderError> {
    let PlaceKind::Docker(engine) = &place.kind else {
        return Err(ProviderError::Site { place: place.name.clone(), why: "it has no `docker`".to_owned() });
    };
    let containers = Containers::of(place, engine).await?;
    let mut code = Vec::new();
    let read = smr_os::engine::self_contained(program).and_then(|mut whole| whole.read_to_end(&mut code));
    read.map_err(|error| FileError::io(program, error))?;
    Ok(containers.engine.run_once(&containers.recipe().await?, &code, arguments, time_limit).await?)
}

pub(super) struct Containers {
    place: Place,
    engine: Engine,
}

impl Containers {
    pub(super) async fn of(place: &Place, engine: &place::Engine) -> Result<Containers, ProviderError> {
        let engine = Engine::connect(&engine.to_string()).await?;
        Ok(Containers { place: place.clone(), engine })
    }

    /// Gives the engine the image for agents, unless it has it. Fails if it would refuse their `cores`.
    pub(super) async fn prepare(&self) -> Result<(), ProviderError> {
        if let Some(cores) = self.place.cores
            && let Some(has) = self.engine.cores().await?.filter(|has| f64::from(*has) < cores.most())
        {
            let why = format!("lower its `cores` from {cores} to at most {has}, which its machine has");
            return Err(ProviderError::Site { place: self.place.name.clone(), why });
        }
        self.image(&self.recipe().await?).await.map(drop)
    }

    /// Hashing takes seconds on a busy machine. Calls to other engines must not time out meanwhile.
    async fn recipe(&self) -> Result<Recipe, ProviderError> {
        // The file of this process, even if its name belongs to a later build by now.
        let program = format!("/proc/{}/exe", std::process::id());
        let base = self.place.image.clone();
        let made = tokio::task::spawn_blocking(move || Recipe::over(base.as_deref(), Path::new(&program)));
        Ok(made.await.expect("making a recipe does not panic")?)
    }

    async fn image(&self, recipe: &Recipe) -> Result<ImageId, ProviderError> {
        self.engine.image(recipe).await.map_err(|error| match (error, &self.place.image) {
            (error @ EngineError::Refused { .. }, Some(image)) => ProviderError::Site {
                place: self.place.name.clone(),
                why: format!(
                    "{error}. Correct its `image`, or bring {image} there with `docker pull` or `docker load`"
                ),
            },
            (error, _) => error.into(),
        })
    }

    /// Starts an agent. Returns false if one of its ports is in use.
    pub(super) async fn start(&self, agent: &NewAgent) -> Result<bool, ProviderError> {
        let name = agent.name();
        match self.engine.state(&name).await? {
            State::Missing => {}
            // A deployment that was interrupted left it. Nothing is lost, because no record knows it.
            _ if agent.token.is_some() => self.remove(agent, Remains::Nothing).await?,
            State::Running => return Ok(true),
            _ => return Ok(self.engine.start(&name).await.map(|()| true)?),
        }
        let recipe = self.recipe().await?;
        let image = self.image(&recipe).await?;
        let is_shared = self.place.address.is_loopback() && self.engine.shares_network().await?;
        let published = (0..Place::PORTS_PER_REPLICA).map(|offset| (PORT + offset, agent.port + offset));
        let (network, first) = if is_shared {
            (Network::Host, agent.port)
        } else {
            (Network::Bridge(published.collect()), PORT)
        };
        let [port, administrator] = [first.to_string(), agent.administrator.to_string()];
        let command = ["agent", "--dir", DATA, "--port", &port, "--administrator", &administrator];
        let token = agent.token.as_ref().map(|token| (TOKEN_VARIABLE.to_owned(), token.reveal()));
        let mut health = recipe.command_line(PROGRAM);
        health.extend(["probe".to_owned(), format!("127.0.0.1:{}", first + 2)]);
        let container = Container {
            name: name.clone(),
            service: agent.service.to_string(),
            replica: agent.replica.to_string(),
            image,
            command: command.map(str::to_owned).into(),
            env: token.into_iter().collect(),
            volume: name,
            network,
            millicores: self.first_limit().await?,
            memory_bytes: self.place.memory_bytes.and_then(NonZeroU64::new),
            health: if has_metrics() { health } else { Vec::new() },
        };
        match self.engine.run(&container).await {
            Err(EngineError::PortTaken { .. }) => Ok(false),
            Ok(()) if is_shared => self.has_ports(&container.name).await,
            started => Ok(started.map(|()| true)?),
        }
    }

    /// The upper bound of `cores`. On a machine that has lost cores, the container gets those that are left:
    /// an agent has to start before `up` can give it other limits.
    async fn first_limit(&self) -> Result<Option<NonZeroU32>, EngineError> {
        let Some(cores) = self.place.cores else { return Ok(None) };
        let most = self.engine.cores().await?.map_or(cores.most(), |has| cores.most().min(has.into()));
        Ok(NonZeroU32::new(Millicores::from_cores(most).0))
    }

    /// Whether a new agent in the network of its machine finds its ports free, which the engine does not
    /// check. Removes the container if not. Any other failure shows when the agent does not answer.
    async fn has_ports(&self, name: &str) -> Result<bool, ProviderError> {
        let began = Instant::now();
        while began.elapsed() < BEGIN_TIMEOUT && !self.engine.logs(name, FIRST_LINES).await?.contains(LISTENS)
        {
            match self.engine.state(name).await? {
                State::Restarting(exit) | State::Exited(exit) if exit.code == i64::from(PORT_TAKEN) => {
                    self.engine.remove(name).await?;
                    return Ok(false);
                }
                State::Running | State::Created => sleep(POLL).await,
                _ => break,
            }
        }
        Ok(true)
    }

    pub(super) async fn state(&self, agent: &NewAgent) -> AgentState {
        match self.engine.state(&agent.name()).await {
            Ok(State::Running | State::Restarting(_)) => AgentState::Runs,
            Ok(_) => AgentState::Ended,
            Err(_) => AgentState::Unknown,
        }
    }

    pub(super) async fn has_volume(&self, agent: &NewAgent) -> Result<bool, ProviderError> {
        Ok(self.engine.has_volume(&agent.name()).await?)
    }

    pub(super) async fn has_service(&self, service: &ServiceName) -> Result<bool, ProviderError> {
        Ok(self.engine.has_volumes_of(service.as_str()).await?)
    }

    /// The last line that the agent wrote.
    pub(super) async fn last_line(&self, agent: &NewAgent) -> Option<String> {
        let log = self.engine.logs(&agent.name(), 1).await.ok()?;
        log.lines().last().map(one_line)
    }

    pub(super) async fn remove(&self, agent: &NewAgent, remains: Remains) -> Result<(), ProviderError> {
        let name = agent.name();
        self.engine.stop(&name, END_TIMEOUT).await?;
        self.engine.remove(&name).await?;
        if remains == Remains::Nothing {
            self.engine.remove_volume(&name).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_image_of_a_static_agent_has_a_c_library_for_other_programs() {
        let mut header = std::fs::read("/bin/sh").unwrap();
        header.truncate(64);
        // A program without segments names no loader.
        header[56..58].fill(0);
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, header).unwrap();
        let has = |recipe: &Recipe, name| recipe.files().keys().any(|path| path.ends_with(name));
        let [alone, over] = [None, Some("python")].map(|base| Recipe::over(base, file.path()).unwrap());
        assert!(has(&alone, "libc.so.6") && has(&alone, "libgcc_s.so.1"), "{:?}", alone.files());
        assert!(has(&over, smr_docker::LOADER) && has(&over, "/smrcloud/libgcc_s.so.1"));
        assert_eq!(over.command_line(PROGRAM), [PROGRAM]);
        assert!(!has(&Recipe::new(file.path()).unwrap(), "libc.so.6"));
    }

    #[test]
    fn replicas_look_for_the_loader_where_images_have_it() {
        assert_eq!(smr_docker::LOADER, smr_node::program::LOADER);
    }
}
