//! Reads the `Class-Path` in the manifest of a jar.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use rawzip::{CompressionMethod, RECOMMENDED_BUFFER_SIZE, ZipArchive};

/// Java's own limit is 16,000,000 bytes.
const MANIFEST_BYTES_MAX: usize = 16 << 20;

/// The paths in the `Class-Path` of a jar. A file that is no jar has none.
pub(crate) fn class_path(jar: &Path) -> Vec<String> {
    manifest(jar).map(|manifest| entries(&String::from_utf8_lossy(&manifest))).unwrap_or_default()
}

fn manifest(jar: &Path) -> Option<Vec<u8>> {
    let mut buffer = vec![0; RECOMMENDED_BUFFER_SIZE];
    let archive = ZipArchive::from_file(File::open(jar).ok()?, &mut buffer).ok()?;
    let mut entries = archive.entries(&mut buffer);
    while let Some(entry) = entries.next_entry().ok()? {
        if entry.file_path().as_bytes().eq_ignore_ascii_case(b"META-INF/MANIFEST.MF") {
            let (data, mut stored) = (archive.get_entry(entry.wayfinder()).ok()?, Vec::new());
            data.reader().take(MANIFEST_BYTES_MAX as u64).read_to_end(&mut stored).ok()?;
            if entry.compression_method() != CompressionMethod::DEFLATE {
                return Some(stored);
            }
            return miniz_oxide::inflate::decompress_to_vec_with_limit(&stored, MANIFEST_BYTES_MAX).ok();
        }
    }
    None
}

/// A line that begins with a space continues the previous one. The entries are URLs.
fn entries(manifest: &str) -> Vec<String> {
    let joined = manifest.replace("\r\n", "\n").replace("\n ", "");
    let mut attributes = joined.lines().map_while(|line| line.split_once(':'));
    let value = attributes.find(|(name, _)| name.eq_ignore_ascii_case("Class-Path")).unwrap_or_default().1;
    value.split_whitespace().map(|url| decoded(url.strip_prefix("file:").unwrap_or(url))).collect()
}

fn decoded(url: &str) -> String {
    let mut parts = url.split('%');
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        match part.split_at_checked(2).and_then(|(hex, rest)| Some((u8::from_str_radix(hex, 16).ok()?, rest)))
        {
            Some((byte, rest)) => bytes.extend([byte].into_iter().chain(rest.bytes())),
            None => bytes.extend(b"%".iter().copied().chain(part.bytes())),
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_class_path_continues_over_lines_and_consists_of_urls() {
        let manifest =
            "Main-Class: A\r\nClass-Path: lib/a%20b.jar li\r\n b/100%.jar file:/c/\r\n\r\nName: x\r\n";
        assert_eq!(entries(manifest), ["lib/a b.jar", "lib/100%.jar", "/c/"]);
        assert_eq!(entries("Main-Class: A\n\nName: x\nClass-Path: a.jar\n"), [""; 0]);
    }
}
