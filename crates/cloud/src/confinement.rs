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

pub(crate) use limits::processor_time;
pub use limits::{Limits, Purpose, limit_this_process};
pub(crate) use sandbox::hand_over;
pub use sandbox::{Sandbox, check};
pub(crate) use view::View;

#[derive(Debug, thiserror::Error)]
pub enum CannotConfine {
    #[error(
        "the machine cannot confine an application: {0}. Install bubblewrap 0.8 or later, and allow user \
         namespaces"
    )]
    Sandbox(String),
    #[error(
        "the machine cannot confine an application: {0}. Its user needs the right to create control groups \
         with the controllers cpu, memory and pids"
    )]
    Limits(#[from] io::Error),
}

fn at(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
