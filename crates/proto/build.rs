//! Generates the code for all definitions in `proto/smrcloud/v1`.

use std::error::Error;
use std::{fs, io};

const ROOT: &str = "../../proto";

fn main() -> Result<(), Box<dyn Error>> {
    let dir = format!("{ROOT}/smrcloud/v1");
    println!("cargo::rerun-if-changed={dir}");
    let mut files = fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    files.retain(|file| file.extension().is_some_and(|extension| extension == "proto"));
    files.sort();
    let generator = tonic_prost_build::configure().build_transport(false);
    Ok(generator.compile_fds(protox::compile(files, [ROOT])?)?)
}
