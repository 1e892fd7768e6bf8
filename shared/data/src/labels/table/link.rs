//! Finds the column that names the images, and the image of each row.

use super::columns::is_class_heading;
use super::{Cells, Table};
use crate::files::image_file;
use crate::labels::index::{Index, Match, Scope};
use crate::sources::cells::FILES;
use crate::sources::names::{ends_in, is_number, split_of, without_zero_fraction};
use crate::sources::note::shown;
use crate::sources::options::Labels;
use anyhow::bail;
use csv::StringRecord;
use std::collections::HashSet;

/// Headings that may mean file names.
const IDS: [&str; 8] = [
    "image", "img", "imageid", "imgid", "fileid", "id", "name", "idcode",
];

pub(super) fn is_file_heading(key: &str) -> bool {
    FILES.contains(&key) || IDS.contains(&key)
}

/// A column that names images.
struct Candidate {
    column: usize,
    /// Whether its names have an extension or a folder, so that they cannot match by chance.
    is_explicit: bool,
    /// 2 for a heading from [`FILES`], 1 for one from [`IDS`].
    rank: u8,
    distinct: usize,
    images: Vec<Match>,
}

/// `None` if the table names no image.
pub(super) fn link(
    name: &str,
    mut cells: Cells,
    index: &Index<'_>,
    scope: Scope<'_>,
    choice: &Labels,
) -> anyhow::Result<Option<Table>> {
    let stated = choice.file_column.as_deref().map(|name| cells.named(name));
    let columns = match stated {
        Some(None) => bail!(
            "{name} has no column for --file-column; it has {}",
            cells.titles(0..cells.width())
        ),
        Some(Some(column)) => vec![column],
        None => Vec::from_iter((0..cells.width()).filter(|&column| !is_class_heading(&cells.key(column)))),
    };
    let mut candidates = Vec::from_iter(
        columns
            .into_iter()
            .filter_map(|column| candidate(&cells, column, index, scope)),
    );
    if stated.is_none() {
        weed_out(&mut candidates, &cells, index.count(scope));
    }
    if let Some(other) = candidates
        .iter()
        .find(|other| other.images != candidates[0].images)
    {
        let both = cells.titles([candidates[0].column, other.column]);
        bail!(
            "two columns of {name} name the images, and they disagree: {both}; choose one with --file-column"
        );
    }
    let Some(Candidate { column, images, .. }) = candidates.into_iter().next() else {
        let is_name = |cell: &&str| ends_in(cell, &image_file::EXTENSIONS);
        let headed = stated
            .flatten()
            .or((0..cells.width()).find(|&column| is_file_heading(&cells.key(column))));
        let looked_for = cells
            .rows
            .iter()
            .flatten()
            .find(is_name)
            .or(headed.and_then(|column| cells.column(column).next()));
        return match looked_for {
            Some(file) => bail!(
                "{name} names none of the images; there is no {}, for example",
                shown(file)
            ),
            None => Ok(None),
        };
    };
    cells.files = Some(column);
    Ok(Some(Table {
        name: name.into(),
        part: None,
        cells,
        images,
    }))
}

fn candidate(cells: &Cells, column: usize, index: &Index<'_>, scope: Scope<'_>) -> Option<Candidate> {
    let in_scope = |scope| Vec::from_iter(cells.rows.iter().map(|row| find(row, column, index, scope)));
    let mut images = in_scope(scope);
    // If all the clear names are in one split, so are those that another split has too.
    let mut parts = images.iter().filter_map(|found| Some(index.part(found.image()?)));
    if images.iter().any(|found| matches!(found, Match::Ambiguous(_)))
        && let Some(part @ Some(_)) = parts.next()
        && parts.all(|other| other == part)
        && HashSet::<&str>::from_iter(cells.column(column)).len() == cells.rows.len()
    {
        images = in_scope(Scope { part, ..scope });
    }
    let mut named = cells
        .column(column)
        .zip(&images)
        .filter(|(_, image)| **image != Match::Missing);
    let distinct = HashSet::<&str>::from_iter(named.clone().map(|(cell, _)| cell)).len();
    let is_explicit =
        named.any(|(cell, _)| cell.contains(['/', '\\']) || ends_in(cell, &image_file::EXTENSIONS));
    let key = cells.key(column);
    let rank = 2 * u8::from(FILES.contains(&&*key)) + u8::from(IDS.contains(&&*key));
    (distinct > 0).then_some(Candidate {
        column,
        is_explicit,
        rank,
        distinct,
        images,
    })
}

/// A name that fits several images is told apart by another cell of its row: a folder or a split.
fn find(row: &StringRecord, column: usize, index: &Index<'_>, scope: Scope<'_>) -> Match {
    /// A column of labels or ones and zeros is not worth more lookups.
    const HINTS_MAX: usize = 8;
    let Some(name) = row.get(column).filter(|name| !name.is_empty()) else {
        return Match::Missing;
    };
    let found = index.find(name, scope);
    if !matches!(found, Match::Ambiguous(_)) {
        return found;
    }
    let hints = row
        .iter()
        .enumerate()
        .filter(|(other, hint)| *other != column && !hint.is_empty());
    let hinted = hints.take(HINTS_MAX).map(|(_, hint)| match split_of(hint) {
        Some(part) => index.find(
            name,
            Scope {
                part: Some(part),
                ..scope
            },
        ),
        None => index.find(&format!("{hint}/{name}"), scope),
    });
    let images = HashSet::<u32>::from_iter(hinted.filter_map(Match::image));
    images
        .iter()
        .next()
        .filter(|_| images.len() == 1)
        .map_or(found, |&image| Match::Image(image))
}

/// Keeps the candidates with the best evidence. Row numbers and numeric labels match files such as `7.png` by chance.
fn weed_out(candidates: &mut Vec<Candidate>, cells: &Cells, images: usize) {
    let is_explicit = |column: usize| {
        cells
            .column(column)
            .any(|cell| ends_in(cell, &image_file::EXTENSIONS))
    };
    let has_better =
        (0..cells.width()).any(|column| FILES.contains(&&*cells.key(column)) || is_explicit(column));
    candidates.retain(|one| {
        // Those are short, or of several lengths.
        let are_ids = cells.column(one.column).next().is_some_and(|first| {
            first.len() >= 5 && cells.column(one.column).all(|cell| cell.len() == first.len())
        });
        let are_numbers = !are_ids
            && cells
                .column(one.column)
                .any(|cell| is_number(without_zero_fraction(cell)));
        let covers = if are_numbers {
            images
        } else {
            images.min(cells.rows.len())
        };
        one.is_explicit
            || one.rank == 2
            || !(has_better && are_numbers) && (one.rank == 1 || 2 * one.distinct > covers)
    });
    if candidates.iter().any(|one| one.is_explicit) {
        candidates.retain(|one| one.is_explicit);
    }
    let rank = candidates.iter().map(|one| one.rank).max().unwrap_or(0);
    candidates.retain(|one| one.rank == rank);
    let most = candidates.iter().map(|one| one.distinct).max().unwrap_or(0);
    candidates.retain(|one| 3 * one.distinct > 2 * most);
}
