//! Converts a collection while commands write to it. Each pass converts the rows that have changed since the
//! last one, and finds them by the addresses of copy-on-write blocks and the digests of pages.
//!
//! Each page of the source becomes pages of its own, and each block becomes blocks of its own. So the result
//! of a pass does not depend on the earlier ones, which differ between replicas and are lost in a restart.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use smr_crypto::Digest;

use crate::batch::{BATCH_BYTES_MAX, BATCH_ENTRIES_MAX, up_to_a_batch};
use crate::block::Block;
use crate::page::Page;
use crate::row::{Bytes, Row};
use crate::stripes::DIFFERS;
use crate::tree::Tree;

/// The last pass of one migration.
#[derive(Default)]
#[doc(hidden)]
pub struct OnlineConversion {
    /// Keeps its blocks unchanged, and their addresses in use.
    source: Vec<Tree>,
    pub(super) target: Vec<Tree>,
    /// By the address of the source.
    blocks: BTreeMap<usize, ConvertedBlock>,
    /// The result of the next pass, if another process has [prepared](crate::prepared) it.
    pub(super) prepared: Option<Vec<Tree>>,
}

struct ConvertedBlock {
    source: Arc<Block>,
    /// For each page of the source, the number of pages that it has become.
    counts: Vec<u32>,
    tree: Tree,
}

/// The pages that a page of the source has become.
type ConvertedPage = Vec<Arc<Page>>;

/// A page of the source on its way.
enum Waiting {
    Converted(ConvertedPage),
    Rows(Vec<ChangedRow>),
}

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
        let (mut blocks, mut changed) = (BTreeMap::new(), Vec::new());
        for (stripe, tree) in source.iter().enumerate() {
            for block in tree.shared_blocks() {
                match self.blocks.remove_entry(&address(block)) {
                    Some(same) => blocks.extend([same]),
                    None => changed.push((stripe, block)),
                }
            }
        }
        blocks
            .extend(self.convert_blocks(&changed, convert)?.into_iter().map(|it| (address(&it.source), it)));
        let joined =
            |tree: &Tree| Tree::joined(tree.shared_blocks().iter().map(|it| &blocks[&address(it)].tree));
        let target: Vec<Tree> = source.iter().map(joined).collect();
        *self = OnlineConversion { source: source.to_vec(), target: target.clone(), blocks, prepared: None };
        Ok(target)
    }

    /// It holds the pages of one batch and one block at a time.
    fn convert_blocks(
        &self,
        blocks: &[(usize, &Arc<Block>)],
        convert: Convert<'_>,
    ) -> Result<Vec<ConvertedBlock>, String> {
        let (mut converted, mut pages) = (Vec::new(), VecDeque::new());
        let mut finish = |group: Vec<Waiting>| {
            pages.extend(convert_group(group, convert)?);
            while let Some((_, block)) = blocks.get(converted.len()).filter(|it| it.1.count() <= pages.len())
            {
                converted.push(ConvertedBlock::of(block, pages.drain(..block.count()).collect()));
            }
            Ok::<_, String>(())
        };
        let (mut group, mut load, mut earlier) = (Vec::new(), (0, 0), Earlier::default());
        for (stripe, page) in blocks.iter().flat_map(|(at, block)| block.each_page().map(move |it| (*at, it)))
        {
            let next = self.earlier(stripe, &page, &mut earlier).map_or_else(
                || Waiting::Rows(Row::all(page.peek()).map(|row| self.changed(stripe, row)).collect()),
                Waiting::Converted,
            );
            let count = next.unknown().count();
            if load.0 + count > BATCH_ENTRIES_MAX || load.1 >= BATCH_BYTES_MAX {
                finish(std::mem::take(&mut group))?;
                load = (0, 0);
            }
            load = (load.0 + count, load.1 + page.len());
            group.push(next);
        }
        finish(group)?;
        Ok(converted)
    }

    /// The result of an equal page in the last pass. `earlier` keeps those of its block for the next call.
    fn earlier(&self, stripe: usize, page: &Page, earlier: &mut Earlier) -> Option<ConvertedPage> {
        let block = address(self.source.get(stripe)?.block_of(page.first_key())?);
        if earlier.block != block {
            *earlier = Earlier { block, pages: self.blocks.get(&block)?.pages() };
        }
        earlier.pages.remove(&page.digest())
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

/// The results of one block in the last pass.
#[derive(Default)]
struct Earlier {
    /// Its address.
    block: usize,
    pages: BTreeMap<Digest, ConvertedPage>,
}

impl ConvertedBlock {
    fn of(source: &Arc<Block>, pages: Vec<ConvertedPage>) -> ConvertedBlock {
        let counts = pages.iter().map(|pages| u32::try_from(pages.len()).expect("few pages")).collect();
        let pages = Vec::from_iter(pages.into_iter().flatten());
        let tree = Tree::of_pages(&pages);
        ConvertedBlock { source: Arc::clone(source), counts, tree }
    }

    /// By the digest of their source.
    fn pages(&self) -> BTreeMap<Digest, ConvertedPage> {
        let (sources, mut pages) = (self.source.each_page().zip(&self.counts), self.tree.pages());
        sources.map(|(page, count)| (page.digest(), pages.by_ref().take(*count as usize).collect())).collect()
    }
}

impl Waiting {
    /// The rows that the program has to convert.
    fn unknown(&self) -> impl DoubleEndedIterator<Item = &Row> {
        let rows = if let Waiting::Rows(rows) = self { &rows[..] } else { &[] };
        rows.iter().filter(|it| it.known.is_none()).map(|it| &it.row)
    }
}

/// The last row comes first, unlike in a conversion at rest. So a rehearsal finds a dependence on the order.
fn convert_group(group: Vec<Waiting>, convert: Convert<'_>) -> Result<Vec<ConvertedPage>, String> {
    let unknown = Vec::from_iter(group.iter().flat_map(Waiting::unknown).cloned());
    let (mut unknown, mut values) = (unknown.into_iter().rev().peekable(), Vec::new());
    while unknown.peek().is_some() {
        values.extend(convert(up_to_a_batch(&mut unknown))?);
    }
    let mut values = values.iter().map(Option::as_deref).rev();
    let page = |waiting| match waiting {
        Waiting::Converted(pages) => pages,
        Waiting::Rows(rows) => {
            let results = rows
                .iter()
                .map(|it| (it.row.key(), it.known.as_ref().map(Option::as_deref).or_else(|| values.next())));
            let kept = results.filter_map(|(key, value)| Some((key, value.expect("each row has a result")?)));
            Page::all_of(&Vec::from_iter(kept))
        }
    };
    Ok(group.into_iter().map(page).collect())
}

fn address<T>(shared: &Arc<T>) -> usize {
    Arc::as_ptr(shared).addr()
}

#[cfg(test)]
mod tests {
    use std::ops::Bound;

    use super::*;
    use crate::frame::Frame;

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
        let pages = Vec::from_iter(target.pages().map(crate::Chunk::of_page));
        let check = |page: &Frame| page.is_well_formed().then_some(()).ok_or("no page");
        let restored = Tree::default().replaced(&pages, &target.blocks(), &[], check).unwrap();
        assert_eq!((restored.load(), restored.page_bytes()), (target.load(), target.page_bytes()));
        let bytes = |block: &Arc<Block>| block.each_page().map(|page| page.peek().bytes().to_vec()).collect();
        (target.shared_blocks().iter().map(bytes).collect(), rows)
    }

    #[test]
    fn the_passes_do_not_depend_on_the_cache() {
        let _cache = crate::cache::Cache::new(Arc::new(crate::cache::InMemory), 20_000).enter();
        a_later_pass_converts_only_the_changed_rows_and_gives_the_pages_of_a_first_one();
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
