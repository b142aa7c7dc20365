//! Converts a collection while commands write to it. Each pass converts the rows that have changed since the
//! last one, and finds them by the addresses of copy-on-write blocks and pages.
//!
//! Each page of the source becomes pages of its own, and each block becomes blocks of its own. So the result
//! of a pass does not depend on the earlier ones, which differ between replicas and are lost in a restart.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::batch::{BATCH_BYTES_MAX, BATCH_ENTRIES_MAX, up_to_a_batch};
use crate::load::Load;
use crate::page::Page;
use crate::row::{Bytes, Row};
use crate::stripes::DIFFERS;
use crate::tree::{Block, Tree};

/// The last pass of one migration.
#[derive(Default)]
#[doc(hidden)]
pub struct OnlineConversion {
    /// Keeps its blocks and pages unchanged, and their addresses in use.
    source: Vec<Tree>,
    pub(super) target: Vec<Tree>,
    /// By the address of the source.
    blocks: BTreeMap<usize, ConvertedBlock>,
    /// The result of the next pass, if another process has [prepared](crate::prepared) it.
    pub(super) prepared: Option<Vec<Tree>>,
}

struct ConvertedBlock {
    /// Each with the address of its source.
    pages: Vec<(usize, ConvertedPage)>,
    tree: Tree,
}

type ConvertedPage = (Vec<Arc<Page>>, Load);

/// Gives one result for each encoded key and value.
type Convert<'a> = &'a mut dyn FnMut(Vec<(Vec<u8>, Vec<u8>)>) -> Result<Vec<Option<Vec<u8>>>, String>;

/// A row of a changed page.
struct ChangedRow {
    row: Row,
    /// Its result, if it needs no conversion.
    known: Option<Option<Bytes>>,
}

impl OnlineConversion {
    /// Converts the stripes in `source`.
    pub(super) fn pass(&mut self, source: &[Tree], convert: Convert<'_>) -> Result<Vec<Tree>, String> {
        if let Some(target) = self.prepared.take() {
            return Ok(target);
        }
        let (mut stale, mut changed) = (std::mem::take(&mut self.blocks), Vec::new());
        let mut blocks = BTreeMap::new();
        for (stripe, tree) in source.iter().enumerate() {
            for block in tree.shared_blocks() {
                match stale.remove_entry(&address(block)) {
                    Some(same) => blocks.extend([same]),
                    None => changed.push((stripe, block)),
                }
            }
        }
        let mut pages: BTreeMap<_, _> = stale.into_values().flat_map(|block| block.pages).collect();
        let all = changed.iter().flat_map(|(stripe, block)| block.pages().iter().map(|page| (*stripe, page)));
        let converted =
            self.convert_pages(all.filter(|(_, page)| !pages.contains_key(&address(page))), convert)?;
        pages.extend(converted);
        blocks
            .extend(changed.iter().map(|(_, block)| (address(block), ConvertedBlock::of(block, &mut pages))));
        let joined =
            |tree: &Tree| Tree::joined(tree.shared_blocks().iter().map(|it| &blocks[&address(it)].tree));
        let target: Vec<Tree> = source.iter().map(joined).collect();
        *self = OnlineConversion { source: source.to_vec(), target: target.clone(), blocks, prepared: None };
        Ok(target)
    }

    fn convert_pages<'a>(
        &self,
        pages: impl Iterator<Item = (usize, &'a Arc<Page>)>,
        convert: Convert<'_>,
    ) -> Result<Vec<(usize, ConvertedPage)>, String> {
        let (mut converted, mut group, mut load) = (Vec::new(), Vec::new(), (0, 0));
        for (stripe, page) in pages {
            let rows = Vec::from_iter(Row::all(page.peek()).map(|row| self.changed(stripe, row)));
            let count = rows.iter().filter(|row| row.known.is_none()).count();
            if load.0 + count > BATCH_ENTRIES_MAX || load.1 >= BATCH_BYTES_MAX {
                converted.extend(convert_group(&std::mem::take(&mut group), convert)?);
                load = (0, 0);
            }
            load = (load.0 + count, load.1 + page.len());
            group.push((address(page), rows));
        }
        converted.extend(convert_group(&group, convert)?);
        Ok(converted)
    }

    fn changed(&self, stripe: usize, row: Row) -> ChangedRow {
        let (key, value) = row.pair();
        let known = match self.source.get(stripe).and_then(|tree| tree.get(key)) {
            _ if value == DIFFERS => Some(Some(row.value.clone())),
            Some(before) if *before == *value => Some(self.target[stripe].get(key)),
            _ => None,
        };
        ChangedRow { row, known }
    }
}

impl ConvertedBlock {
    fn of(source: &Block, all: &mut BTreeMap<usize, ConvertedPage>) -> ConvertedBlock {
        let take = |page| all.remove_entry(&address(page)).expect("each page was converted");
        let pages: Vec<_> = source.pages().iter().map(take).collect();
        let flat: Vec<_> = pages.iter().flat_map(|(_, (pages, _))| pages).cloned().collect();
        ConvertedBlock { tree: Tree::of_pages(&flat, pages.iter().map(|(_, (_, load))| *load).sum()), pages }
    }
}

/// The last row comes first, unlike in a conversion at rest. So a rehearsal finds a dependence on the order.
fn convert_group(
    group: &[(usize, Vec<ChangedRow>)],
    convert: Convert<'_>,
) -> Result<Vec<(usize, ConvertedPage)>, String> {
    let unknown = group.iter().flat_map(|(_, rows)| rows).filter(|row| row.known.is_none());
    let (mut unknown, mut values) = (unknown.map(|it| it.row.clone()).rev().peekable(), Vec::new());
    while unknown.peek().is_some() {
        values.extend(convert(up_to_a_batch(&mut unknown))?);
    }
    let mut values = values.iter().map(Option::as_deref).rev();
    let page = |(source, rows): &(usize, Vec<ChangedRow>)| {
        let results = rows
            .iter()
            .map(|it| (it.row.key(), it.known.as_ref().map(Option::as_deref).or_else(|| values.next())));
        let kept = results.filter_map(|(key, value)| Some((key, value.expect("each row has a result")?)));
        let kept: Vec<_> = kept.collect();
        (*source, (Page::all_of(&kept), kept.iter().map(|(key, value)| Load::of(key, Some(value))).sum()))
    };
    Ok(group.iter().map(page).collect())
}

fn address<T>(shared: &Arc<T>) -> usize {
    Arc::as_ptr(shared).addr()
}

#[cfg(test)]
mod tests {
    use std::ops::Bound;

    use super::*;
    use crate::frame::Frame;
    use crate::page::Stamp;

    /// Longer values, shorter ones and removals.
    fn converted(value: &[u8]) -> Option<Vec<u8>> {
        (!value.len().is_multiple_of(5)).then(|| value.repeat(value.len() % 4))
    }

    /// The pages of each block, and the number of converted rows.
    fn pass(conversion: &mut OnlineConversion, source: &Tree) -> (Vec<Vec<Vec<u8>>>, usize) {
        let mut rows = 0;
        let mut convert = |entries: Vec<(Vec<u8>, Vec<u8>)>| {
            assert!(entries.len() <= BATCH_ENTRIES_MAX);
            rows += entries.len();
            Ok(entries.iter().map(|(_, value)| converted(value)).collect())
        };
        let target = conversion.pass(std::slice::from_ref(source), &mut convert).unwrap().remove(0);
        let expected = source
            .from(Bound::Unbounded)
            .filter_map(|row| Some((row.key().to_vec(), converted(row.value())?)));
        assert!(
            target.from(Bound::Unbounded).map(|row| (row.key().to_vec(), row.value().to_vec())).eq(expected)
        );
        let pages: Vec<_> =
            target.shared_blocks().iter().flat_map(|block| block.pages().iter()).cloned().collect();
        let check = |page: &Frame| page.is_well_formed().then_some(()).ok_or("no page");
        let restored =
            Tree::default().replaced(&pages, &target.blocks(), Stamp::of(|_, _| true, 0, 1), check).unwrap();
        assert_eq!((restored.load(), restored.page_bytes()), (target.load(), target.page_bytes()));
        let bytes =
            |block: &Arc<Block>| block.pages().iter().map(|page| page.peek().bytes().to_vec()).collect();
        (target.shared_blocks().iter().map(bytes).collect(), rows)
    }

    #[test]
    fn a_later_pass_converts_only_the_changed_rows_and_gives_the_pages_of_a_first_one() {
        let (mut source, mut conversion, mut random) =
            (Tree::default(), OnlineConversion::default(), 1_usize);
        for writes in [9000, 0, 1, 40, 3000, 2] {
            for _ in 0..writes {
                random = random * 48271 % 0x7fff_ffff;
                let value = (random % 7 > 0).then(|| vec![b'v'; random % 311]);
                source.store(&(random % 6000).to_be_bytes(), value.as_deref());
            }
            let (pages, rows) = pass(&mut conversion, &source);
            assert!(rows <= writes && pages.len() > 2, "{rows} rows after {writes} writes");
            assert!(pages == pass(&mut OnlineConversion::default(), &source).0);
        }
    }
}
