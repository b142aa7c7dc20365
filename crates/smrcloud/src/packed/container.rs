//! The container of an application. Killing `docker` does not end a container. So a guard process both
//! creates and removes it, and none is left, at whatever moment the replica ends.
//!
//! ```text
//!   replica --starts--> PACK launch --becomes--> docker start --attach
//!      |                    | starts
//!      +------pipe-----> PACK guard: docker create, and docker rm when the pipe closes
//! ```

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::process::{Command, Output, Stdio};

use smr_crypto::Digest;
use smr_node::program;
use smr_pack::{Image, Pinned};
use smr_sdk_host::Secret;

/// The verb of the guard.
pub(super) const GUARD: &str = "guard";

/// The socket of the replica within the container.
const SOCKET: &str = "/run/smrcloud.socket";

/// Images that one call of `docker` describes. The newest come first, so most searches take one call.
const IMAGES_PER_CALL: usize = 16;

const OPTIONS: [&str; 12] = [
    "--rm",
    "--pull=never",
    "--label=com.smrcloud.application",
    "--network=none",
    "--read-only",
    // Java loads native libraries from there.
    "--tmpfs=/tmp:exec,mode=1777",
    "--cap-drop=ALL",
    "--security-opt=no-new-privileges",
    // The log of the replica has the output.
    "--log-driver=none",
    "--env=PYTHONUNBUFFERED=1",
    // The value comes from the environment, because other users can read a command line.
    "--env=SMRCLOUD_TOKEN",
    "--env=SMRCLOUD_FRAMES",
];

/// Starts the guard. Returns the command that runs its container and passes on the output.
pub(super) fn prepare(image: &Pinned, secret: Option<Secret>) -> io::Result<Command> {
    let (image, stated) = match image {
        Pinned::Contents(contents) => find(*contents).map(|image| (image.id, image.env))?,
        Pinned::Id(id) => (id.clone(), BTreeMap::new()),
    };
    let mut guard = program::command(&program::named());
    let variables = smr_sdk_host::variables(secret, &stated);
    guard.args([GUARD, &image]).args(variables.keys()).envs(&variables);
    // The guard has to survive when the replica kills this process group.
    let printed = guard.process_group(0).stdout(Stdio::piped()).spawn()?.stdout.expect("it is piped");
    let id = BufReader::new(printed).lines().next().transpose()?;
    let id = id.ok_or_else(|| io::Error::other("no container was created"))?;
    let mut command = Command::new("docker");
    command.args(["start", "--attach", &id]);
    Ok(command)
}

/// The image with these contents in the engine of this machine.
fn find(contents: Digest) -> io::Result<Image> {
    let listed = docker(&["image", "ls", "--all", "--quiet", "--no-trunc"])?;
    for ids in Vec::from_iter(listed.lines()).chunks(IMAGES_PER_CALL) {
        // If one of them was removed meanwhile, `docker` fails, but describes the others.
        let described = output(&[&["image", "inspect"], ids].concat())?.stdout;
        if let Some(image) = Image::inspected(&described).into_iter().find(|it| it.contents == contents) {
            return Ok(image);
        }
    }
    Err(io::Error::other(
        "the Docker engine of this machine has no image with the layers and the command of the release; pull \
         it here, or copy it with `docker save` and `docker load`",
    ))
}

/// Creates a container of `image`, prints its id, and removes it at the end of standard input. The container
/// gets the values that these `variables` have here.
pub(super) fn guard(image: &str, variables: impl Iterator<Item = OsString>) -> io::Result<()> {
    let id = create(image, variables)?;
    if writeln!(io::stdout(), "{id}").is_ok() {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
    }
    // The engine has already removed a container whose application ended.
    let _ = docker(&["rm", "--force", "--volumes", &id]);
    Ok(())
}

fn create(image: &str, variables: impl Iterator<Item = OsString>) -> io::Result<String> {
    let host = std::env::var("SMRCLOUD_HOST").map_err(io::Error::other)?;
    let socket = host.trim_start_matches("unix:");
    // The image may name any user. The directory of the socket keeps the users of this machine out.
    fs::set_permissions(socket, Permissions::from_mode(0o666))?;
    let mount = format!("--mount=type=bind,source={socket},target={SOCKET}");
    let host = format!("--env=SMRCLOUD_HOST=unix:{SOCKET}");
    let passed: Vec<String> = variables.map(|name| format!("--env={}", name.display())).collect();
    let passed: Vec<&str> = passed.iter().map(String::as_str).collect();
    docker(&[&["create", &mount, &host], &OPTIONS[..], &passed, &[image]].concat())
}

/// What `docker` prints.
fn docker(arguments: &[&str]) -> io::Result<String> {
    let output = output(arguments)?;
    let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        Err(io::Error::other(text(&output.stderr)))
    }
}

fn output(arguments: &[&str]) -> io::Result<Output> {
    // The directory of the application may have been removed by now.
    let output = Command::new("docker").args(arguments).current_dir("/").output();
    output.map_err(|error| io::Error::other(format!("cannot run docker: {error}")))
}
