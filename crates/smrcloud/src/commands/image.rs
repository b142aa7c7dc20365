//! `smrcloud image`: makes a container image from a program.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{ArgGroup, Args};
use serde::Serialize;
use smr_docker::{Context, Engine, EngineError, Recipe};
use smr_os::files::Secrecy;

use crate::destination::{Destination, Target};
use crate::input::is_dash;
use crate::output::{Channel, Output, Trouble};
use crate::services;

const MEGABYTE: u64 = 1_000_000;

#[derive(Args)]
#[command(group(ArgGroup::new("contents").required(true).args(["program", "builtin", "operator"])))]
pub(crate) struct Image {
    /// The program that the containers run.
    program: Option<PathBuf>,
    /// Take `smrcloud` itself, which has the built-in applications.
    #[arg(long)]
    builtin: bool,
    /// Take `smrcloud` and the `kubectl` in PATH, for the Kubernetes operator.
    #[arg(long)]
    operator: bool,
    /// The engine that gets the image: unix:///PATH, tcp://HOST:PORT or ssh://USER@HOST. Default: that of
    /// `docker`.
    #[arg(long, value_name = "ADDRESS")]
    engine: Option<String>,
    /// Write the image to this file, for `docker load`; `-` is standard output. Without --engine, no engine
    /// gets it.
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
}

#[derive(Serialize)]
struct Made {
    /// The name of the image.
    name: String,
    /// How the engine identifies the image.
    id: Option<String>,
    /// The address of the engine that has the image.
    engine: Option<String>,
    /// The file of `--output`.
    output: Option<PathBuf>,
    /// The program that the containers run.
    program: PathBuf,
    /// The SHA-256 of that program.
    sha256: String,
    /// The processor for which it is built.
    architecture: &'static str,
    /// The size of all files.
    bytes: u64,
    /// The contents of the image.
    files: Vec<Content>,
}

#[derive(Serialize)]
struct Content {
    /// The path in the image.
    path: PathBuf,
    /// The size of the file.
    bytes: u64,
}

impl Image {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let program = self.program.clone().map_or_else(std::env::current_exe, Ok).map_err(Trouble::new)?;
        let recipe =
            if self.operator { Recipe::of_operator(&program, &kubectl()?) } else { Recipe::new(&program) };
        let recipe = recipe.map_err(Trouble::new)?;
        if !recipe.has_root_certificates() {
            output.warning(
                "this machine has no root certificates, so the image cannot use HTTPS; install `ca-certificates`",
            );
        }
        let channel = self.output.as_ref().map_or(Ok(Channel::Stdout), |file| write(&recipe, file))?;
        let address = match (self.engine, &self.output) {
            (None, None) => Some(Context::current().map_err(Trouble::new)?.address),
            (named, _) => named,
        };
        let id = match &address {
            Some(address) => {
                Some(services::runtime()?.block_on(load(&recipe, address)).map_err(Trouble::new)?)
            }
            None => None,
        };
        let made = Made::new(&recipe, id, address, self.output);
        output
            .result_on(channel, &made, text)
            .map_err(|lost| lost.but(format!("the image {} is made", made.name)))?;
        Ok(ExitCode::SUCCESS)
    }
}

impl Made {
    fn new(recipe: &Recipe, id: Option<String>, engine: Option<String>, output: Option<PathBuf>) -> Made {
        let files = recipe.files().iter().map(|(path, bytes)| Content { path: path.clone(), bytes: *bytes });
        Made {
            name: recipe.name(),
            id,
            engine,
            output,
            program: recipe.program().to_owned(),
            sha256: recipe.digest().to_string(),
            architecture: recipe.machine(),
            bytes: recipe.files().values().sum(),
            files: files.collect(),
        }
    }
}

fn kubectl() -> Result<PathBuf, Trouble> {
    let search = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&search).map(|dir| dir.join("kubectl")).find(|file| file.is_file());
    found.ok_or_else(|| {
        Trouble::new("there is no `kubectl` in PATH").help("install one that fits the cluster's version")
    })
}

async fn load(recipe: &Recipe, address: &str) -> Result<String, EngineError> {
    let engine = Engine::connect(address).await?;
    engine.image(recipe).await.map(|id| id.to_string())
}

/// Writes the image. Returns where the result of the command goes.
fn write(recipe: &Recipe, file: &Path) -> Result<Channel, Trouble> {
    let target = Target::of(file)?;
    Destination::open(file, &target, Secrecy::Public)?.for_binary()?.fill(|to| recipe.write(to))?;
    Ok(target.channel())
}

fn text(made: &Made) -> String {
    let megabytes = |bytes: u64| format!("{}.{} MB", bytes / MEGABYTE, bytes % MEGABYTE * 10 / MEGABYTE);
    let mut lines = vec![format!("{}  {}, for {}\n", made.name, megabytes(made.bytes), made.architecture)];
    // Small files are equal in all images.
    let is_large = |content: &&Content| content.bytes >= MEGABYTE / 10;
    lines.extend(
        made.files
            .iter()
            .filter(is_large)
            .map(|content| format!("  {:>9}  {}", megabytes(content.bytes), content.path.display())),
    );
    let places = made.engine.iter().map(|engine| format!("the engine at {engine}"));
    let file =
        |file: &PathBuf| if is_dash(file) { "standard output".into() } else { file.display().to_string() };
    let places = places.chain(made.output.iter().map(file));
    lines.push(format!("\nIt is in {}.", places.collect::<Vec<_>>().join(" and ")));
    lines.join("\n")
}
