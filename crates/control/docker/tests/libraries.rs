//! Images of programs with libraries of their own.

use std::path::Path;
use std::process::Command;

use smr_docker::{ImageError, Recipe};

const BUILD: &str = "set -e; mkdir -p opt/bin opt/lib; cd opt/bin
echo 'int f(void) { return 0; }' | cc -shared -fPIC -x c - -o ../lib/libf.so
echo 'int f(void); int main(void) { return f(); }' | cc -c -x c - -o main.o
cc main.o -o searches -L../lib -lf '-Wl,-rpath,$ORIGIN/../lib'
cc main.o -o names \"$PWD/../lib/libf.so\"
ln -s opt/bin/searches ../../link";

#[test]
fn a_library_behind_two_dots_is_in_the_image_unless_the_program_names_that_path() {
    let dir = tempfile::tempdir().expect("a directory");
    assert!(Command::new("sh").args(["-c", BUILD]).current_dir(&dir).status().expect("`sh` runs").success());
    for program in ["opt/bin/searches", "link"] {
        let recipe = Recipe::new(&dir.path().join(program)).expect("an image");
        assert!(recipe.files().contains_key(Path::new("/libraries/libf.so")), "{:?}", recipe.files());
    }
    let refused = Recipe::new(&dir.path().join("opt/bin/names"));
    assert!(matches!(refused, Err(ImageError::LibraryPath { .. })), "{refused:?}");
}

#[test]
fn an_image_has_the_root_certificates_of_this_machine_unless_it_has_a_base() {
    let (program, roots) = (Path::new("/bin/sh"), Path::new("/etc/ssl/certs/ca-certificates.crt"));
    if let Ok(file) = roots.metadata() {
        assert_eq!(Recipe::new(program).expect("an image").files().get(roots), Some(&file.len()));
    }
    assert!(!Recipe::over(Some("debian"), program).expect("an image").has_root_certificates());
}
