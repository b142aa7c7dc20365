//! TPM 2.0 evidence that the key of a trusted core was made in this boot of this machine. For each core, a
//! counter in the TPM is incremented once, and the TPM certifies its value together with the key.
//!
//! The TPM does not count messages. Its commands cannot bind a message to a counter value, each takes
//! milliseconds, and its memory wears out.
//!
//! Nothing is stored outside the TPM: it derives the same attestation key from its seed each time. The format
//! of the evidence and its verification are in [`smr_crypto::boot`].

mod command;

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use smr_crypto::boot::Evidence;
use smr_crypto::{Digest, PublicKey};

use command::{Answer, Command, HANDLE_UNKNOWN, NV_DEFINED, RESPONSE_BYTES_MAX};

/// Where to reach a TPM.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Device {
    /// The device of the kernel's resource manager, such as `/dev/tpmrm0`.
    File(PathBuf),
    /// A software TPM that takes plain commands: `swtpm socket --server type=tcp`.
    Address(SocketAddr),
}

impl FromStr for Device {
    type Err = BadDevice;

    fn from_str(text: &str) -> Result<Device, BadDevice> {
        if text.starts_with('/') {
            return Ok(Device::File(text.into()));
        }
        text.parse().map(Device::Address).map_err(|_| BadDevice)
    }
}

impl std::fmt::Display for Device {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Device::File(path) => path.display().fmt(f),
            Device::Address(address) => address.fmt(f),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("a TPM is reached at a path such as /dev/tpmrm0, or an address such as 127.0.0.1:2321")]
pub struct BadDevice;

/// The certified statement: the core's key and its replica.
#[must_use]
pub fn statement(replica: &PublicKey, core: &PublicKey) -> Digest {
    Digest::of("SMRCLOUD-CORE-BOOT-V1", &[&replica.0, &core.0])
}

/// Increments the boot counter of the machine, which is created if necessary, and lets the TPM certify its
/// value together with `statement`.
///
/// # Errors
/// The TPM cannot be reached, or refuses a command.
pub fn certify(device: &Device, statement: &Digest) -> Result<Evidence, TpmError> {
    let mut tpm = Tpm { device: device.clone(), channel: Channel::open(device)? };
    if let Err(TpmError::Refused { code: HANDLE_UNKNOWN, .. }) = tpm.ask(&Command::ReadCounterPublic) {
        match tpm.ask(&Command::DefineCounter) {
            // Another replica on this machine has created it meanwhile.
            Err(TpmError::Refused { code: NV_DEFINED, .. }) => {}
            defined => drop(defined?),
        }
    }
    tpm.ask(&Command::Increment)?;
    let (handle, key) = tpm.ask(&Command::CreateKey)?.key().ok_or_else(|| tpm.strange())?;
    let certified = tpm.ask(&Command::Certify { key: handle, statement: *statement });
    // A TPM has room for only a few keys.
    let flushed = tpm.ask(&Command::Flush(handle));
    let evidence = certified?.evidence(key).filter(|evidence| evidence.certifies(statement));
    flushed?;
    evidence.ok_or_else(|| tpm.strange())
}

/// How long a software TPM may take for an answer.
const TIMEOUT: Duration = Duration::from_secs(20);

/// How often a command is repeated while the TPM is busy.
const ATTEMPTS: u32 = 50;

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(20);

struct Tpm {
    device: Device,
    channel: Channel,
}

impl Tpm {
    fn ask(&mut self, command: &Command) -> Result<Answer, TpmError> {
        let bytes = command.encode();
        for _ in 0..ATTEMPTS {
            let response = self.channel.exchange(&bytes).map_err(|error| self.unreachable(error))?;
            let answer = Answer::read(&response).ok_or_else(|| self.strange())?;
            match answer.code {
                0 => return Ok(answer),
                code if command::is_busy(code) => std::thread::sleep(PAUSE),
                code => {
                    return Err(TpmError::Refused {
                        device: self.device.clone(),
                        what: command.name(),
                        code,
                    });
                }
            }
        }
        Err(self.unreachable(io::Error::new(io::ErrorKind::TimedOut, "it stays busy")))
    }

    fn unreachable(&self, error: io::Error) -> TpmError {
        TpmError::Unreachable { device: self.device.clone(), error }
    }

    fn strange(&self) -> TpmError {
        TpmError::Strange { device: self.device.clone() }
    }
}

enum Channel {
    File(File),
    Stream(TcpStream),
}

impl Channel {
    fn open(device: &Device) -> Result<Channel, TpmError> {
        let open = || match device {
            Device::File(path) => OpenOptions::new().read(true).write(true).open(path).map(Channel::File),
            Device::Address(address) => {
                let stream = TcpStream::connect_timeout(address, TIMEOUT)?;
                stream.set_read_timeout(Some(TIMEOUT))?;
                stream.set_nodelay(true)?;
                Ok(Channel::Stream(stream))
            }
        };
        open().map_err(|error| TpmError::Unreachable { device: device.clone(), error })
    }

    /// Sends a command and reads the response. A device returns it as a whole; in a stream, its header
    /// contains the length.
    fn exchange(&mut self, command: &[u8]) -> io::Result<Vec<u8>> {
        let mut response = vec![0; RESPONSE_BYTES_MAX];
        let length = match self {
            Channel::File(file) => {
                file.write_all(command)?;
                file.read(&mut response)?
            }
            Channel::Stream(stream) => {
                stream.write_all(command)?;
                stream.read_exact(&mut response[..command::HEADER_BYTES])?;
                let length = command::length(&response).filter(|length| *length <= RESPONSE_BYTES_MAX);
                let length = length.ok_or(io::ErrorKind::InvalidData)?;
                stream.read_exact(&mut response[command::HEADER_BYTES..length])?;
                length
            }
        };
        response.truncate(length);
        Ok(response)
    }
}

/// Why there is no TPM evidence.
#[derive(Debug, thiserror::Error)]
pub enum TpmError {
    /// There is no TPM, or this user may not access it.
    #[error("the TPM at {device} cannot be reached: {error}")]
    Unreachable {
        device: Device,
        #[source]
        error: io::Error,
    },
    /// The TPM refuses a command.
    #[error("the TPM at {device} does not {what}: response code {code:#x}")]
    Refused {
        device: Device,
        /// Completes the sentence "does not ...".
        what: &'static str,
        code: u32,
    },
    /// The response is malformed, or the counter or key has other attributes than expected.
    #[error(
        "the TPM at {device} sent wrong evidence. If another program created the index {:#x} in it, remove that index",
        smr_crypto::boot::COUNTER_INDEX
    )]
    Strange { device: Device },
}

#[cfg(test)]
mod tests;
