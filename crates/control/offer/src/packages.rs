//! Installs the packages of a customer's folder from the provider's indexes.
//!
//! ```text
//!   installer, in a sandbox without a network --Unix socket--> relay --with credentials--> index
//! ```

mod index;
mod links;
mod relay;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use smr_admin::{Follower, Service};
use smr_orchestrator::Progress;
use smr_pack::installation::{Installation, Installer};
use smr_pack::{PROGRAMS_DIR, PackError};
use smr_plan::Commands;
use smr_records::error::DeployError;
use tokio::net::UnixListener;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

pub use index::Index;
use relay::Relay;

const TIMEOUT: Duration = Duration::from_secs(600);

/// Each line of progress is a command in the ledger.
const REPORT_EVERY: Duration = Duration::from_secs(1);

/// Each installer may take 2 GiB of this machine's memory.
static INSTALLERS: Semaphore = Semaphore::const_new(2);

/// Where packages come from.
pub struct Packages {
    pub python_index: Option<Index>,
    pub npm_registry: Option<Index>,
    /// The folder with the wheel of the SDK. A build in a checkout lacks it.
    pub python_sdk: PathBuf,
}

impl Packages {
    pub(crate) fn index(&self, installer: Installer) -> Option<&Index> {
        match installer {
            Installer::Pip => self.python_index.as_ref(),
            Installer::Npm => self.npm_registry.as_ref(),
        }
    }

    /// Completes the upload in the base directory of an operation.
    pub(crate) async fn install(&self, commands: &Commands, on: &Service<'_>) -> Result<(), DeployError> {
        let interpreters = on.options.machine.offered_interpreters.as_deref().unwrap_or_default();
        let Some(installation) = Installation::needed(&on.options.base, commands, interpreters)? else {
            return Ok(());
        };
        let warn = |text| on.follower.progress(Progress::Warning { text });
        if let Some(error) = installation.harmless_refusal() {
            warn(format!("the offer {error}"));
            return Ok(());
        }
        if installation.reuse(&on.dir.path().join(PROGRAMS_DIR))? {
            installation.warning.into_iter().for_each(warn);
            on.follower.say("keeping the packages of an earlier release with the same list");
            return Ok(());
        }
        let Some(index) = self.index(installation.installer) else {
            // The application may do without them, or find them with the interpreter.
            warn(no_index(installation.installer));
            return Ok(());
        };
        installation.warning.clone().into_iter().for_each(warn);
        tokio::select! {
            installed = self.run(installation, index, on.follower) => Ok(installed?),
            () = on.follower.cancelled() => Err(DeployError::Interrupted),
        }
    }

    async fn run(
        &self,
        installation: Installation,
        index: &Index,
        follower: &dyn Follower,
    ) -> Result<(), PackError> {
        if INSTALLERS.available_permits() == 0 {
            follower.say("waiting for other installations");
        }
        let _turn = INSTALLERS.acquire().await;
        follower.say("installing the packages");
        let failed = |error: std::io::Error| PackError::Installation(error.to_string());
        // The directory of the server may be too long for the address of a socket.
        let dir = smr_records::privacy::private_temporary().tempdir().map_err(failed)?;
        let socket = dir.path().join("index");
        let listener = UnixListener::bind(&socket).map_err(failed)?;
        let relay = Arc::new(Relay::new(index.clone(), installation.installer));
        let installed = tokio::select! {
            installed = timeout(TIMEOUT, installation.run(&socket, &self.python_sdk)) => installed,
            error = relay.serve(listener) => return Err(failed(error)),
            never = report(&relay, follower) => match never {},
        };
        // pip takes a failure of the index for a missing package, and npm omits an optional one.
        let late = |_| PackError::Installation(format!("that takes more than {} s", TIMEOUT.as_secs()));
        relay.failure().map_or_else(|| installed.map_err(late)?, |why| Err(PackError::Installation(why)))
    }
}

async fn report(relay: &Relay, follower: &dyn Follower) -> ! {
    loop {
        sleep(REPORT_EVERY).await;
        relay.last_file().inspect(|file| follower.say(&format!("fetching {file}")));
    }
}

fn no_index(installer: Installer) -> String {
    let flag = match installer {
        Installer::Pip => "--python-index",
        Installer::Npm => "--npm-registry",
    };
    format!(
        "the packages that the folder lists are not installed, because this offer has no index. Ask the \
         provider for `serve {flag}`, or bring packages that fit the provider's interpreter"
    )
}
