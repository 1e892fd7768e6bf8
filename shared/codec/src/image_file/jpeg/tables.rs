//! The look-up tables for a scan's codes. Filling them takes a tenth of a small file's time, and the files of one camera or
//! program mostly have the same codes. So each thread keeps its latest.

use std::cell::RefCell;
use std::rc::Rc;

use super::markers::Scan;
use crate::image_file::huffman::{Huffman, Skips};

const KEPT: usize = 8;
/// The least and the most bits that index [`Skips`].
const WIDTHS: [u32; 2] = [6, 12];

pub(super) struct Table {
    pub(super) codes: Huffman,
    /// Only for the AC coefficients of a sequential scan.
    pub(super) skips: Option<Skips>,
    /// Filled when a window is first decoded with it.
    #[cfg(target_arch = "x86_64")]
    pub(super) entries: std::cell::OnceCell<Vec<super::window::Entry>>,
}

struct Known {
    /// Whether it is for AC coefficients; whether it has skips; and its counts and symbols, or else the place of a standard table.
    key: (bool, bool, Vec<u8>),
    /// The size of the files that it has served.
    bytes: usize,
    table: Rc<Table>,
}

impl Table {
    /// The table at this place, for a file of so many bytes. `None` if it is missing or damaged.
    pub(super) fn of(scan: &Scan<'_>, place: u8, bytes: usize) -> Option<Rc<Table>> {
        Table::find(scan, place, place >= 4 && scan.band[0] == 0, bytes)
    }

    #[cfg(target_arch = "x86_64")]
    pub(super) fn without_skips(scan: &Scan<'_>, place: u8) -> Option<Rc<Table>> {
        Table::find(scan, place, false, 0)
    }

    fn find(scan: &Scan<'_>, place: u8, has_skips: bool, bytes: usize) -> Option<Rc<Table>> {
        thread_local! { static LATEST: RefCell<Vec<Known>> = const { RefCell::new(Vec::new()) }; }
        let stated = *scan.tables.get(usize::from(place))?;
        let key = (
            place >= 4,
            has_skips,
            stated.map_or(vec![place], |(counts, symbols)| [counts, symbols].concat()),
        );
        // A table grows with its use, so that filling it never takes much of the time.
        let width = |bytes: usize| bytes.max(1).ilog2().saturating_sub(4).clamp(WIDTHS[0], WIDTHS[1]);
        LATEST.with_borrow_mut(|latest| {
            let known = latest
                .iter()
                .position(|known| known.key == key)
                .map(|at| latest.remove(at));
            let bytes = bytes.saturating_add(known.as_ref().map_or(0, |known| known.bytes));
            let table = match known {
                Some(known) if !has_skips || width(known.bytes) == width(bytes) => known.table,
                _ => {
                    let codes = match stated {
                        Some((counts, symbols)) => Huffman::new(counts, symbols),
                        None => Huffman::standard(place.into()),
                    }?;
                    let skips = has_skips.then(|| Skips::new(&codes, width(bytes)));
                    Rc::new(Table {
                        codes,
                        skips,
                        #[cfg(target_arch = "x86_64")]
                        entries: Default::default(),
                    })
                }
            };
            latest.truncate(KEPT - 1);
            latest.insert(
                0,
                Known {
                    key,
                    bytes,
                    table: Rc::clone(&table),
                },
            );
            Some(table)
        })
    }
}
