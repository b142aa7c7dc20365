//! Runs an application that is not trusted: in a sandbox, and within limits that it shares with its replica.
//!
//! ```text
//!   control group smrcloud-PID-TIME       limits of cores, memory and processes
//!     replica/      PACK replica --> PACK launch, which passes on the output
//!     application/                     +--> bwrap --> the application
//! ```

mod cgroup;
mod hierarchy;
mod limits;
mod sandbox;
mod system_calls;
mod systemd;
mod view;

use std::io;
use std::path::Path;

pub use limits::{Limits, Purpose, check_limits, limit_this_process, processor_time};
pub(crate) use sandbox::hand_over;
pub use sandbox::{Sandbox, check};
pub(crate) use view::View;

const SANDBOX_NEEDS: &str = "A sandbox needs bubblewrap 0.8 or later, and user namespaces. If AppArmor restricts \
                             those, as on Ubuntu, load the profile share/smrcloud/apparmor/smrcloud-bwrap";

const LIMITS_NEED: &str =
    "Limits need the right to create control groups with the controllers cpu, memory and pids";

#[derive(Debug, thiserror::Error)]
pub enum CannotConfine {
    #[error("the machine cannot confine an application: {0}. {SANDBOX_NEEDS}")]
    Sandbox(String),
    #[error("the machine cannot confine an application: {0}. {LIMITS_NEED}")]
    Limits(#[from] io::Error),
    #[error(
        "the machine cannot confine an application: {limits}. {LIMITS_NEED}. Also, {sandbox}. {SANDBOX_NEEDS}"
    )]
    Both { limits: io::Error, sandbox: String },
}

fn at(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
