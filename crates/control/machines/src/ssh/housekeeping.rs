//! The scripts with which an offer probes and sweeps a machine.

use smr_crypto::{Digest, PublicKey};
use smr_text::units::MIB;
use smr_transport::tls::ChannelKey;

use super::{AGENTS, BOOT, ERASE, ERASE_PROGRAMS, Machine, ending};
use crate::ProviderError;
use crate::new_agent::{NewAgent, Probe};

/// A new replica needs about this much for its programs and its first log.
const FREE_BYTES_MIN: u64 = 256 * MIB;

/// Writes through to the disk of the agents, and prints its free KiB. It creates no directory.
const PROBE: &str = "set -eu; cd; cd .local/state/smrcloud 2>/dev/null || true; file=.smrcloud-probe.$$; \
                     trap 'rm -f $file' EXIT; echo >$file; sync $file; \
                     set -- $(df -Pk . | tail -n 1); echo $4";

impl Machine {
    pub(crate) async fn probe(&self) -> Result<Probe, ProviderError> {
        let output = self.run(PROBE).await?;
        let free_bytes = last_line(&output.stdout).map(|kib: u64| kib.saturating_mul(1024));
        Ok(match free_bytes {
            _ if !output.status.success() => Probe::Unfit("its disk cannot be written".to_owned()),
            Some(..FREE_BYTES_MIN) => {
                Probe::Unfit(format!("its disk has less than {} MiB free", FREE_BYTES_MIN / MIB))
            }
            _ => Probe::Works,
        })
    }

    /// The names of all agents of this user.
    pub(crate) async fn agents(&self) -> Result<Vec<String>, ProviderError> {
        let listed = self.succeed("list the agents", &format!("test ! -e {AGENTS} || ls {AGENTS}")).await?;
        Ok(String::from_utf8_lossy(&listed).lines().map(str::to_owned).collect())
    }

    /// Erases an agent if it has this channel key, and returns whether it has. The agent need not run.
    pub(crate) async fn erase_if_it_has(
        &self,
        agent: &NewAgent,
        key: PublicKey,
    ) -> Result<bool, ProviderError> {
        let (name, what) = (agent.name(), "remove a former replica");
        let read = format!("od -An -v -tx1 {AGENTS}/{name}/agent.seed | tr -d ' \\n'");
        let seed = last_line::<Digest>(&self.succeed(what, &read).await?);
        let Some(seed) = seed.filter(|seed| ChannelKey::from_seed(&seed.0).public() == key) else {
            return Ok(false);
        };
        // A new member may have taken the directory between the two logins.
        let erase = ending(&name, &format!("{ERASE}; {ERASE_PROGRAMS}"));
        self.succeed(what, &format!("{BOOT}test \"$({read})\" = {seed} || exit 1; {erase}"))
            .await
            .map(|_| true)
    }

    /// The output of a script that has to succeed.
    async fn succeed(&self, what: &str, script: &str) -> Result<Vec<u8>, ProviderError> {
        let output = self.run(script).await?;
        if output.status.success() { Ok(output.stdout) } else { Err(self.failed(what, &output)) }
    }
}

/// The profile of a login shell may print earlier lines.
fn last_line<T: std::str::FromStr>(output: &[u8]) -> Option<T> {
    String::from_utf8_lossy(output).lines().last()?.parse().ok()
}
