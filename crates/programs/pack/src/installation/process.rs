//! One run of pip or npm. Its sandbox has no network, and writes only to memory.

use std::fs::File;
use std::io::{self, BufWriter, Seek};
use std::path::Path;

use smr_text::untrusted::one_line;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};

use crate::archive::BYTES_MAX;
use crate::confinement::{Sandbox, View, hand_over};
use crate::list::{Installer, List};

/// The index as the installer sees it, on the loopback of its own network namespace.
pub const INDEX_URL: &str = "http://127.0.0.1:3141";

const SOCKET: &str = "/dev/index.socket";

const TARGET: &str = "/tmp/packages";

/// Of the installer's output, an error has the end.
const LOG_BYTES: usize = 16 << 10;
const LOG_LINES: usize = 15;

/// Returns the packages as a tar archive. Dropping the future kills the installer.
pub(super) async fn run(
    installer: Installer,
    interpreter: &Path,
    list: &List,
    socket: &Path,
) -> io::Result<File> {
    let mut input = tempfile::tempfile()?;
    list.files().write(BufWriter::new(&input))?;
    input.rewind()?;
    let (mut child, _group) = sandbox(installer, interpreter, socket)?.spawn(input, BYTES_MAX)?;
    let (output, log) = child.stdout.take().zip(child.stderr.take()).expect("both are pipes");
    let (packages, log) = tokio::try_join!(stored(output), last_lines(log))?;
    match child.wait().await? {
        status if status.success() => Ok(packages),
        _ if log.to_lowercase().contains("no space left on device") => Err(too_large()),
        status => Err(io::Error::other(format!(
            "the installer has failed ({status}). It reaches only the provider's index, and builds nothing:\n{log}"
        ))),
    }
}

fn sandbox(installer: Installer, interpreter: &Path, socket: &Path) -> io::Result<Sandbox> {
    let mut view = View::system();
    let missing = |what: &str| io::Error::other(format!("the provider has not installed {what}"));
    let interpreter = view.install(interpreter).ok_or_else(|| missing("the interpreter"))?;
    let (driver, npm) = match installer {
        Installer::Pip => (["-Ic", include_str!("pip.py")], None),
        Installer::Npm => {
            let npm = view.install(&interpreter.with_file_name("npm"));
            (["-e", include_str!("npm.cjs")], Some(npm.ok_or_else(|| missing("`npm` beside `node`"))?))
        }
    };
    hand_over(socket)?;
    view.0.insert(SOCKET.into(), socket.to_owned());
    let script =
        format!(r#"mkdir /tmp/list {TARGET}; cd /tmp/list; tar -xmf -; "$@" >&2; tar -cf - -C {TARGET} ."#);
    let shell = ["/bin/sh", "-ec", &script, "sh"].map(Path::new);
    let arguments = driver.into_iter().chain([INDEX_URL, SOCKET, TARGET]).map(Path::new);
    Ok(Sandbox::new(view, shell.into_iter().chain([&*interpreter]).chain(arguments).chain(npm.as_deref())))
}

async fn stored(output: impl AsyncRead + Unpin) -> io::Result<File> {
    let mut file = tokio::fs::File::from_std(tempfile::tempfile()?);
    if tokio::io::copy(&mut output.take(BYTES_MAX + 1), &mut file).await? > BYTES_MAX {
        return Err(too_large());
    }
    file.flush().await?;
    let mut file = file.into_std().await;
    file.rewind().map(|()| file)
}

async fn last_lines(mut log: impl AsyncRead + Unpin) -> io::Result<String> {
    let mut bytes = Vec::new();
    while log.read_buf(&mut bytes).await? > 0 {
        bytes.drain(..bytes.len().saturating_sub(LOG_BYTES));
    }
    let text = String::from_utf8_lossy(&bytes).replace(INDEX_URL, "INDEX");
    // npm prints its whole help after a lock file that is out of date.
    let lines = text.lines().take_while(|line| !line.ends_with("Clean install a project"));
    let lines = Vec::from_iter(lines.map(one_line).filter(|line| !line.is_empty()));
    Ok(lines[lines.len().saturating_sub(LOG_LINES)..].join("\n"))
}

fn too_large() -> io::Error {
    io::Error::other(format!("with their downloads, they have more than {BYTES_MAX} bytes"))
}
