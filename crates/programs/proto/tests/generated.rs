//! Compares the committed code with the definitions in `proto/smrcloud/v1`.
#![expect(clippy::disallowed_methods, reason = "this test reads and writes the sources")]

use std::fs;
use std::path::Path;

#[test]
fn the_committed_code_is_generated_from_the_current_definitions() {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = package.join("../../../proto");
    let entries = fs::read_dir(root.join("smrcloud/v1")).unwrap();
    let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    files.retain(|file| file.extension().is_some_and(|extension| extension == "proto"));
    files.sort();

    let out = tempfile::tempdir().unwrap();
    let generator = tonic_prost_build::configure().build_transport(false).out_dir(out.path());
    generator.compile_fds(protox::compile(files, [&root]).unwrap()).unwrap();
    compare("src/v1.rs", &fs::read(out.path().join("smrcloud.v1.rs")).unwrap());

    let mut compiler = protox::Compiler::new([root]).unwrap();
    compiler.include_imports(true).open_file("smrcloud/v1/gateway.proto").unwrap();
    compare("src/gateway.binpb", &compiler.encode_file_descriptor_set());

    let mut compiler = protox::Compiler::new([package]).unwrap();
    compiler.open_file("etcd.proto").unwrap();
    let generator = tonic_prost_build::configure().build_client(false).build_server(false);
    generator.out_dir(out.path()).compile_fds(compiler.file_descriptor_set()).unwrap();
    compare("src/etcd.rs", &fs::read(out.path().join("etcdserverpb.rs")).unwrap());
    compare("src/etcd.binpb", &compiler.encode_file_descriptor_set());
}

fn compare(file: &str, generated: &[u8]) {
    let committed = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
    if std::env::var_os("RECORD").is_some() {
        fs::write(&committed, generated).expect("the sources are writable");
    }
    let is_current = fs::read(&committed).is_ok_and(|bytes| bytes == generated);
    assert!(is_current, "{file} is out of date: run `RECORD=1 cargo test -p smr-proto -F generator`");
}
