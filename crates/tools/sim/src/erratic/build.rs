//! The builds of [`VERSIONED`](super::VERSIONED). Each keeps the journal in rows of its own form, so a row
//! that has missed a conversion, or has had one too many, spoils the audit.

use smr_crypto::Digest;
use smr_state::{Migration, State, Table};

/// Bytes of a row, so that few rows fill a page.
const ROW_BYTES: usize = 400;

/// The digest of a build encodes these fields.
#[derive(Clone, Default, Debug, borsh::BorshSerialize, borsh::BorshDeserialize)]
pub(crate) struct Build {
    pub(crate) number: u8,
    /// The builds that have added its migrations. Each adds its number to all bytes of a row.
    pub(crate) migrations: Vec<u8>,
    /// Of the migration that it adds.
    pub(crate) defect: Option<Defect>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, borsh::BorshSerialize, borsh::BorshDeserialize)]
pub(crate) enum Defect {
    FailsOnFirst,
    FailsOnAll,
    DiffersOnFirst,
    DiffersOnAll,
}

pub(super) struct Rows {
    table: Table<u64, Vec<u8>>,
    shift: u8,
}

impl Build {
    pub(crate) fn of(digest: Digest) -> Build {
        borsh::BorshDeserialize::deserialize(&mut &digest.0[..]).expect("`digest` has made it")
    }

    pub(crate) fn digest(&self) -> Digest {
        let mut digest = Digest::default();
        borsh::to_writer(&mut digest.0[..], self).expect("a run has few releases");
        digest
    }

    /// Whether the first replica has to fetch the state after the release.
    pub(crate) fn spoils_first(&self) -> bool {
        matches!(self.defect, Some(Defect::FailsOnFirst | Defect::DiffersOnFirst))
    }

    pub(super) fn declare(&self, state: &mut State, replica: usize) -> Rows {
        // Collections without entries come and go without a migration.
        let _: Table<u64, u64> = state.table(&format!("unused{}", self.number));
        for &by in &self.migrations {
            let defect = self.defect.filter(|_| by == self.number && (replica == 0 || !self.spoils_first()));
            let forward = move |_: u64, row: Vec<u8>| async move {
                assert!(!matches!(defect, Some(Defect::FailsOnFirst | Defect::FailsOnAll)), "on purpose");
                Some([shifted(&row, by), vec![b'?'; defect.map_or(0, |_| replica + 1)]].concat())
            };
            let back = move |_: u64, row: Vec<u8>| async move { Some(shifted(&row, by.wrapping_neg())) };
            state.migrate(Migration::convert_reversibly(&by.to_string(), "rows", forward, back));
        }
        Rows { table: state.table_in_stripes("rows", 2), shift: self.migrations.iter().sum() }
    }
}

impl Rows {
    pub(super) async fn insert(&self, position: usize, entry: &str) {
        let row = shifted(format!("{entry:-<ROW_BYTES$}").as_bytes(), self.shift);
        self.table.insert(&(position as u64), &row).await;
    }

    pub(super) async fn journal(&self) -> Vec<u8> {
        let view = self.table.view().await;
        let bytes = view.iter().flat_map(|(_, row)| shifted(&row, self.shift.wrapping_neg()));
        bytes.filter(|byte| *byte != b'-').collect()
    }
}

fn shifted(row: &[u8], by: u8) -> Vec<u8> {
    row.iter().map(|byte| byte.wrapping_add(by)).collect()
}
