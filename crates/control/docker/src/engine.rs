//! An engine, and the time limits and errors of all calls to it.

mod containers;
mod images;
mod meter;
mod scratch;

use std::future::Future;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use bollard::errors::Error;
use bollard::{BollardRequest, Docker};
use hyper::Uri;
use tokio::time::timeout;

use crate::address::Address;
use crate::connection::{Route, cause};
use crate::error::EngineError;
use crate::tls;
use crate::version::ApiVersion;

pub use containers::LOGS_BYTES_MAX;
pub use meter::Meter;
pub use scratch::Output;

/// How long an engine may take for an ordinary call.
const CALL_MAX: Duration = Duration::from_secs(10);

/// Calls end by limits of their own.
const NO_LIMIT_S: u64 = u32::MAX as u64;

/// A Docker engine that has answered.
#[derive(Clone, Debug)]
pub struct Engine {
    docker: Docker,
    address: Address,
    /// Kind of its processor.
    machine: String,
}

impl Engine {
    /// Finds the engine at an address such as `unix:///var/run/docker.sock`, `tcp://host:2376` or
    /// `ssh://user@host`. Other machines are only spoken to over TLS or SSH.
    ///
    /// # Errors
    /// No engine answers there, this user may not use it, or it is too old.
    pub async fn connect(address: &str) -> Result<Engine, EngineError> {
        let address = address.parse::<Address>()?;
        let route = Arc::new(route(&address)?);
        // An engine refuses a version that it lacks, so the question for its range names none.
        let docker = client(route.clone(), ApiVersion::MIN).with_request_modifier(|mut request| {
            *request.uri_mut() = Uri::from_static("/version");
            request
        });
        let mut engine = Engine { docker, address, machine: String::new() };
        let version = engine.call("report its version", CALL_MAX, engine.docker.version()).await?;
        let found = version.api_version.unwrap_or_default();
        let Some(named) = ApiVersion::negotiate(&found, version.min_api_version.as_deref()) else {
            let needed = ApiVersion::MIN.to_string();
            return Err(EngineError::Old { address: engine.address.to_string(), found, needed });
        };
        engine.docker = client(route, named);
        engine.machine = version.arch.unwrap_or_default();
        Ok(engine)
    }

    /// Whether containers in [`Network::Host`](crate::Network::Host) have the network of the engine's
    /// machine. A rootless engine and Docker Desktop give them another one, and an engine with `userns-remap`
    /// refuses them.
    ///
    /// # Errors
    /// The engine does not answer.
    pub async fn shares_network(&self) -> Result<bool, EngineError> {
        let info = self.call("describe itself", CALL_MAX, self.docker.info()).await?;
        let options = info.security_options.unwrap_or_default();
        let mut pairs = options.iter().flat_map(|option| option.split(','));
        let is_desktop = info.operating_system.is_some_and(|name| name.starts_with("Docker Desktop"));
        Ok(!is_desktop && !pairs.any(|pair| matches!(pair, "name=rootless" | "name=userns")))
    }

    /// The processor cores of its machine, which no limit may exceed. `None` if it does not report them.
    ///
    /// # Errors
    /// The engine does not answer.
    pub async fn cores(&self) -> Result<Option<u32>, EngineError> {
        let info = self.call("describe itself", CALL_MAX, self.docker.info()).await?;
        Ok(info.ncpu.and_then(|cores| u32::try_from(cores).ok()))
    }

    /// Waits for an answer, but not for ever. `what` completes "when asked to".
    async fn call<T>(
        &self,
        what: &str,
        limit: Duration,
        answer: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, EngineError> {
        match timeout(limit, answer).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(error)) => Err(self.error(what, error)),
            Err(_) => Err(EngineError::Silent { address: self.address.to_string(), what: what.to_owned() }),
        }
    }

    fn error(&self, what: &str, error: Error) -> EngineError {
        let (address, what) = (self.address.to_string(), what.to_owned());
        let error = match error {
            Error::DockerResponseServerError { status_code: code, message: why } => {
                return EngineError::Refused { address, what, why, code };
            }
            Error::DockerStreamError { error: why } => {
                return EngineError::Refused { address, what, why, code: 0 };
            }
            Error::IOError { err } => err,
            Error::HyperResponseError { err } => cause(&err),
            error => io::Error::other(error),
        };
        let why = error.to_string();
        match error.kind() {
            ErrorKind::ConnectionRefused => EngineError::NoEngine { address, why },
            ErrorKind::PermissionDenied => EngineError::NoRights { address, why },
            ErrorKind::InvalidData => EngineError::Distrust { address, why },
            ErrorKind::TimedOut => EngineError::Silent { address, what },
            _ => EngineError::Broken { address, what, why },
        }
    }
}

fn client(route: Arc<Route>, version: ApiVersion) -> Docker {
    let send = move |request: BollardRequest| {
        let route = route.clone();
        async move { route.send(request).await.map_err(Error::from) }
    };
    // The name stands for every address in the requests, and is never looked up.
    Docker::connect_with_custom_transport(send, Some("http://docker"), NO_LIMIT_S, &version.into())
        .expect("a transport and a name are all that it takes")
}

fn route(address: &Address) -> Result<Route, EngineError> {
    Ok(match address.clone() {
        Address::Unix(path) => Route::Unix(path),
        Address::Ssh { user, host, port } => Route::Ssh { user, host, port },
        Address::Tcp(host, port) => {
            let (directory, is_asked) = tls::directory(address);
            if host.is_loopback() && !is_asked {
                return Ok(Route::Plain(host, port));
            }
            let config = tls::config(&directory).map_err(|unusable| EngineError::Certificates {
                address: address.to_string(),
                why: unusable.reason(),
                file: unusable.file,
            })?;
            Route::Tls(host, port, config)
        }
    })
}
