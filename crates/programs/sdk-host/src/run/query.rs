//! Reads a page of rows, by their keys or by an index.

use std::ops::Bound;

use smr_proto::v1::query::Rows;
use smr_proto::v1::{self, IndexRange, KeyRange, Query};
use smr_state::{JsonRange, Paging};

use super::{ENTRY_BYTES, Entries, Held, Run, at_most};
use crate::broken::Broken;

impl Run<'_> {
    pub(super) async fn query(&mut self, of: &Entries, query: Query) -> Result<v1::Result, Broken> {
        let Query { rows, reverse, limit, cursor } = query;
        // A page that ends at one of these bounds exceeds the run's place, so its rest need not be read.
        let limit = at_most(limit).min(self.read.bytes_max / ENTRY_BYTES + 1);
        let paging = Paging::new().limit(limit).bytes_max(self.read.bytes_max).after(Some(&cursor));
        let paging = if reverse { paging.backwards() } else { paging };
        let page = match rows.ok_or(Broken::Unknown)? {
            Rows::Keys(KeyRange { start, end }) => {
                let range = (Bound::Included(start), end.map_or(Bound::Unbounded, Bound::Excluded));
                match self.held.get_mut(of.name()) {
                    Some(Held::All(locked)) => locked.page(range, paging),
                    Some(Held::Keys(_)) if !self.declared.is_atomic => return Err(of.not_locked()),
                    _ => of.table.range(range).await.page(paging),
                }
            }
            Rows::Index(IndexRange { index, equal, start, end, starts_with }) => {
                let index = of.indexes.get(index as usize).ok_or(Broken::Unknown)?;
                let query = index.select(&JsonRange { equal, start, end, starts_with });
                query.map_err(|why| Broken::Query(why.to_string()))?.page(paging).await
            }
        };
        let page = page.map_err(|why| Broken::Query(why.to_string()))?;
        let entries = self.read.all(page.rows.into_iter().map(|(key, value)| (key, Some(value))))?;
        Ok(v1::Result { entries, cursor: page.cursor, ..v1::Result::default() })
    }
}
