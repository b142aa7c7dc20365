//! Measures the machine of an agent for `smrcloud calibrate`.

use std::io;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use smr_node::program;
use smr_os::files::private_dir;
use smr_plan::Durability;
use smr_text::untrusted::one_line;
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

use crate::ProviderError;

/// Far more than a slow machine needs.
pub(crate) const MEASURE_TIMEOUT: Duration = Duration::from_secs(300);

/// For all connections of [`round_trip`].
pub(crate) const ROUND_TRIP_TIMEOUT: Duration = Duration::from_secs(5);

const CONNECTIONS: usize = 5;

/// Runs `smrcloud measure` in `dir`, and returns its JSON. It is killed with the agent, and its replicas end
/// with it.
pub(crate) async fn measure(dir: &Path, durability: Durability) -> Result<String, ProviderError> {
    private_dir(dir)?;
    let mut command = Command::from(program::command(&program::this()));
    smr_os::credentials::withhold(command.as_std_mut());
    command.arg("measure").arg(dir).args((durability == Durability::Memory).then_some("--in-memory"));
    // The ports of the agent are not for these replicas.
    command.env(smr_node::monitoring::VARIABLE, smr_node::monitoring::MonitoringAddress::Off.to_string());
    let output = timeout(MEASURE_TIMEOUT, command.stdin(Stdio::null()).kill_on_drop(true).output()).await;
    let output = output.unwrap_or_else(|late| Err(late.into()));
    let output = output.map_err(|error| ProviderError::Measure(error.to_string()))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    let error = said.lines().find_map(|line| line.strip_prefix("error: "));
    Err(ProviderError::Measure(error.map_or_else(|| output.status.to_string(), one_line)))
}

/// The median time to open a TCP connection, which is one round trip.
pub(crate) async fn round_trip(address: &str) -> Result<Duration, ProviderError> {
    let times = async {
        // The first connection resolves the name, and finds an address that answers.
        let peer = TcpStream::connect(address).await?.peer_addr()?;
        let mut times = Vec::new();
        for _ in 0..CONNECTIONS {
            let began = Instant::now();
            TcpStream::connect(peer).await?;
            times.push(began.elapsed());
        }
        times.sort_unstable();
        Ok(times[CONNECTIONS / 2])
    };
    let times = timeout(ROUND_TRIP_TIMEOUT, times).await;
    times.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())).map_err(ProviderError::Connect)
}
