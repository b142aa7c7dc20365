//! The reader against the writer. `crates/smrcloud/tests/etcd` checks both against etcd.

use std::io::Cursor;

use super::reader::Reader;
use super::writer::{Buckets, Layout, Row};

fn rows(count: u32, bytes: usize) -> Vec<Row> {
    (0..count).map(|n| (n.to_be_bytes().into(), vec![n.to_le_bytes()[0]; bytes])).collect()
}

fn written(rows: &[Row]) -> Vec<u8> {
    let buckets = || -> Buckets<'_> { vec![("key", Box::new(rows.iter().cloned().map(Ok)))] };
    let (layout, mut file) = (Layout::of(buckets()).unwrap(), Vec::new());
    layout.write(buckets(), &mut file).unwrap();
    assert_eq!(file.len() as u64, layout.bytes() + 32);
    file
}

fn read(file: &[u8]) -> Result<Vec<Row>, String> {
    let mut rows = Vec::new();
    let walked = Reader::open(Cursor::new(file)).and_then(|mut reader| {
        reader.each("key", &mut |key, value, extent| {
            assert_eq!(extent.read(Cursor::new(file))?, value);
            rows.push((key.into(), value.into()));
            Ok(())
        })
    });
    walked.map(|()| rows).map_err(|error| error.to_string())
}

#[test]
fn trees_of_each_height_give_their_rows_back() {
    for rows in [rows(0, 0), rows(1, 1 << 20), rows(9000, 0), rows(101, 62_000)] {
        assert!(read(&written(&rows)) == Ok(rows));
    }
}

#[test]
fn a_cut_changed_or_foreign_file_is_named_as_such() {
    let mut file = written(&rows(3, 10));
    assert_eq!(read(&file[..file.len() - 32]), Ok(rows(3, 10)));
    for length in [100, 4096, 8192, 8192 + 32, file.len() - 33, file.len() - 1] {
        assert_eq!(read(&file[..length]), Err(format!("it is incomplete: it ends after {length} bytes")));
    }
    for foreign in [&[][..], b"{}", &file[1..]] {
        assert!(read(foreign).unwrap_err().starts_with("it is no snapshot"));
    }
    file[13_000] ^= 1;
    assert_eq!(read(&file).unwrap_err(), "it is damaged: its SHA-256 does not match");
}

#[test]
fn without_a_hash_no_damage_to_the_structure_loses_a_row_or_loops() {
    let mut file = written(&[(vec![1], vec![0; 62_000]), (vec![2], vec![]), (vec![3], vec![])]);
    file.truncate(file.len() - 32);
    // The meta pages, the leaves, their branch and the root bucket. With 20, the branch is its own child.
    for at in [0, 1, 3, 19, 20, 21].into_iter().flat_map(|page| (page * 4096..).take(56)) {
        for byte in [0, 1, 20, 255] {
            let before = std::mem::replace(&mut file[at], byte);
            assert!(read(&file).ok().is_none_or(|rows| rows.len() == 3), "{byte} at {at}");
            file[at] = before;
        }
    }
}
