use flate2::Compression;
use flate2::read::GzEncoder;
use serde_json::json;

use super::*;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Format {
    Oci,
    Docker,
    /// Its layers have no digests in their names.
    OldDocker,
}

fn tar(files: &[(String, Vec<u8>)]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (name, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o755);
        archive.append_data(&mut header, name, &content[..]).unwrap();
    }
    archive.into_inner().unwrap()
}

/// An image with a plain and a compressed layer. `change` edits its configuration before that is hashed.
fn image(format: Format, change: fn(&mut Value)) -> Vec<u8> {
    let mut files = Vec::new();
    let mut add = |old_suffix: &str, content: &[u8]| {
        let digest = Digest::plain(&[content]);
        let path = if format == Format::OldDocker {
            format!("{digest}{old_suffix}")
        } else {
            format!("blobs/sha256/{digest}")
        };
        files.push((path.clone(), content.to_vec()));
        (path, json!({"digest": format!("sha256:{digest}"), "size": content.len()}))
    };
    let layers = ["in-layer", "other"].map(|text| tar(&[("app".into(), text.into())]));
    let mut compressed = Vec::new();
    GzEncoder::new(&layers[1][..], Compression::fast()).read_to_end(&mut compressed).unwrap();
    let (one, two) = (add("/layer.tar", &layers[0]), add("/layer.tar", &compressed));
    let ids = layers
        .map(|layer| format!("sha512:{}", hex::encode(ring::digest::digest(&ring::digest::SHA512, &layer))));
    let mut config = json!({"os": "linux", "architecture": architecture(), "config": {"Cmd": ["in-config"]}});
    config["rootfs"] = json!({"diff_ids": ids});
    change(&mut config);
    let config = add(".json", config.to_string().as_bytes());
    let (name, top) = if format == Format::Oci {
        let manifest = json!({"config": config.1, "layers": [one.1, two.1], "note": "in-manifest"});
        let index = json!({"manifests": [add("", manifest.to_string().as_bytes()).1], "note": "in-index"});
        ("index.json", json!({"manifests": [add("", index.to_string().as_bytes()).1]}))
    } else {
        ("manifest.json", json!([{"Config": config.0, "Layers": [one.0, two.0]}]))
    };
    files.push((name.into(), top.to_string().into()));
    tar(&files)
}

fn assert_fails(archive: &[u8], why: &str) {
    let error = draft(archive).err().expect(why).to_string();
    assert!(error.contains(why), "{error}");
}

#[test]
fn a_changed_bit_in_any_part_of_an_image_is_found() {
    for (format, parts) in [(Format::Oci, 4), (Format::Docker, 2), (Format::OldDocker, 2)] {
        let whole = image(format, |_| {});
        assert!(draft(&whole[..]).unwrap().warnings.is_empty());
        for mark in &["in-layer", "in-config", "in-manifest", "in-index"][..parts] {
            let mut changed = whole.clone();
            changed[whole.windows(mark.len()).position(|bytes| bytes == mark.as_bytes()).unwrap()] ^= 1;
            assert_fails(&changed, "does not match its digest");
        }
    }
}

#[test]
fn the_layers_are_those_of_the_configuration_in_its_order() {
    fn ids(config: &mut Value) -> &mut Vec<Value> {
        config["rootfs"]["diff_ids"].as_array_mut().unwrap()
    }
    assert_fails(&image(Format::Oci, |config| ids(config).reverse()), "layer 1 does not match");
    assert_fails(&image(Format::Docker, |config| ids(config).truncate(1)), "2 layers, but 1");
}
