//! Tells masks, depth maps and the like from photographs. No single sign is enough: `with_mask` may be a class, and a drawing is as
//! flat as a mask. So files that are named alike are judged together, by their names, a few of their pictures, and their images.

use super::doubts;
use crate::files::image_file::{self, FILE_BYTES_MAX};
use crate::files::metadata::Metadata;
use crate::sources::names::{ends_in, folder_of, is_number, last, without_extension, words};
use crate::sources::options::Labels;
use crate::sources::scan::Entry;
use imgcalc_shared::format::Size;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// Words in paths, without a plural's s. Those of the first list hardly name a class.
const STRONG: &str = "depth depthmap disp disparity normalmap normals opticalflow seg segm segmap segmentation semantic semseg panoptic \
                      trimap matte labelmap labelid";
const WEAK: &str = "mask label lbl gt groundtruth truth annotation annot anno ann instance flow manual";
/// Further words that differ between the path of an image and that of its mask.
const ROLES: &str =
    "image img jpegimage pngimage rgb color colour photo left class object ground map fine coarse id dir";
/// Number of files of a family that are looked at.
const LOOKED_AT: usize = 3;
/// A family with fewer files is looked at only if its names hint at masks, or if it is among the largest.
const FAMILY_MIN: usize = 30;
const LARGEST: usize = 64;
/// Maximum number of images with the number of a mask, among which its own is sought.
const NAMESAKES_MAX: usize = 256;

/// What an import says about the folders, and about the other files, that it leaves out.
pub const WARNINGS: [&str; 2] = [
    "folders that look like masks or annotations and are left out; --class-level keeps them",
    "files that look like masks or depth maps and are left out; --class-level or --file-column keeps them",
];

/// How sure it is that a file is a mask.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Evidence {
    None,
    /// Its folder might also be a class.
    Likely,
    Sure,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Look {
    /// A few values, in large regions.
    Flat,
    /// More than 8 bits.
    Deep,
    Grey,
    Colour,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Family {
    /// The number of words that hint at masks: in the path, in the file's name, and strong ones.
    hints: [usize; 3],
    /// Without digits.
    folder: String,
    /// What follows the number in the names, such as `_L.png`.
    tail: String,
}

fn is_in(list: &str, word: &str) -> bool {
    word.starts_with(char::is_alphabetic)
        && list.split(' ').any(|known| {
            word.strip_prefix(known)
                .is_some_and(|rest| matches!(rest, "" | "s"))
        })
}

fn is_hint(word: &str) -> bool {
    is_in(STRONG, word) || is_in(WEAK, word)
}

/// The number of words in a path that hint at masks.
pub fn hints(path: &str) -> usize {
    words(path).iter().filter(|word| is_hint(word)).count()
}

pub fn is_no_photograph(image: &Entry) -> bool {
    look(image).0 != Look::Colour
}

/// What the paths of an image and of its mask have in common.
pub(crate) fn key(path: &str) -> String {
    let mut own = words(without_extension(path));
    own.retain(|word| !is_hint(word) && !is_in(ROLES, word));
    own.join(" ")
}

/// Less than [`key`]: the numbers in a file's name, without single digits at the end, as in `21_manual1`.
fn number(path: &str) -> String {
    let mut numbers = words(without_extension(last(path)));
    numbers.retain(|word| is_number(word));
    if let Some(end) = numbers.iter().rposition(|number| number.len() > 1) {
        numbers.truncate(end + 1);
    }
    if numbers.is_empty() {
        key(last(path))
    } else {
        numbers.join(" ")
    }
}

fn families(images: &[Entry]) -> BTreeMap<Family, Vec<usize>> {
    let mut by_pattern: HashMap<String, Vec<usize>> = HashMap::new();
    for (at, image) in images.iter().enumerate() {
        let pattern = image.path().replace(|letter: char| letter.is_ascii_digit(), "0");
        by_pattern.entry(pattern).or_default().push(at);
    }
    let mut families: BTreeMap<Family, Vec<usize>> = BTreeMap::new();
    for (path, members) in by_pattern {
        let name = last(&path);
        let tail = name
            .rsplit_once('0')
            .map(|(_, tail)| tail)
            .filter(|tail| tail.starts_with(['_', '-', '.']));
        let family = Family {
            hints: match hints(&path) {
                0 => [0; 3],
                all => [
                    all,
                    hints(name),
                    words(&path).iter().filter(|word| is_in(STRONG, word)).count(),
                ],
            },
            folder: folder_of(&path).replace('0', ""),
            tail: tail.unwrap_or(&name[without_extension(name).len()..]).into(),
        };
        families.entry(family).or_default().extend(members);
    }
    families.values_mut().for_each(|members| members.sort_unstable());
    families
}

/// The evidence for each image. Files are read only if they could reach `least`.
pub fn find(images: &[Entry], choice: &Labels, least: Evidence) -> Vec<Evidence> {
    let folders = BTreeSet::from_iter(images.iter().map(|image| folder_of(image.path())));
    let named = doubts::mask_folders(folders.into_iter().filter(|_| choice.class_level.is_none()));
    let by_folder = |image: &Entry| {
        let path = image.path();
        let is_inside = path
            .match_indices('/')
            .any(|(end, _)| named.contains(&path[..end]));
        if is_inside { Evidence::Sure } else { Evidence::None }
    };
    let mut found = Vec::from_iter(images.iter().map(by_folder));
    let mut families = Vec::from_iter(families(images));
    families.sort_by_key(|(_, members)| std::cmp::Reverse(members.len()));
    let Some((plain, plain_members)) = families.iter().min_by_key(|(family, _)| family.hints) else {
        return found;
    };
    let plain_look = LazyCell::new(|| look(&images[plain_members[0]]).0);
    let mut in_folder: HashMap<&str, usize> = HashMap::new();
    families
        .iter()
        .for_each(|(family, _)| *in_folder.entry(&family.folder).or_default() += 1);
    let by_number = LazyCell::new(|| {
        let mut all: HashMap<String, Vec<(&Family, &Entry)>> = HashMap::new();
        for (family, members) in families.iter().filter(|(family, _)| family.hints == plain.hints) {
            for image in members.iter().map(|&at| &images[at]) {
                all.entry(number(image.path())).or_default().push((family, image));
            }
        }
        all
    });
    for (rank, (family, members)) in families.iter().enumerate().filter(|_| families.len() > 1) {
        let [is_hinted, is_in_name, is_strong] = [0, 1, 2].map(|kind| family.hints[kind] > plain.hints[kind]);
        let is_worth_a_look = ends_in(&family.tail, &["png", "bmp", "gif", "tif", "tiff"])
            && (rank < LARGEST || members.len() >= FAMILY_MIN)
            && (least < Evidence::Sure || in_folder[&*family.folder] > 1);
        if !(is_hinted || is_worth_a_look) || members.iter().all(|&at| found[at] == Evidence::Sure) {
            continue;
        }
        let judge = |file: &Entry| {
            let (own, size) = look(file);
            let is_data = matches!(own, Look::Flat | Look::Deep);
            if is_hinted && is_data && own != *plain_look {
                return Evidence::Sure;
            } else if !is_hinted && own == Look::Colour {
                return Evidence::None;
            }
            let own_words = words(file.path());
            let likeness = |image: &&Entry| {
                let shared = words(image.path())
                    .iter()
                    .filter(|word| own_words.contains(word))
                    .count();
                (!ends_in(&image.name, &["png"]), shared)
            };
            let namesakes = by_number.get(&number(file.path())).into_iter().flatten();
            let others = namesakes
                .filter(|(other, _)| *other != family)
                .map(|(_, image)| *image);
            let Some(image) = others.take(NAMESAKES_MAX).max_by_key(likeness) else {
                return if is_strong && own != Look::Colour {
                    Evidence::Likely
                } else {
                    Evidence::None
                };
            };
            let (its, its_size) = look(image);
            let fits = its_size.is_none() || its_size == size;
            let stands_out = fits
                && own != its
                && own != Look::Colour
                && its != Look::Flat
                && (is_hinted || is_data || its_size.is_some() && its == Look::Colour);
            let is_beside = folder_of(image.path()) == folder_of(file.path());
            if is_strong
                || stands_out && (is_hinted || is_beside && is_data)
                || is_in_name && is_beside && is_data
            {
                Evidence::Sure
            } else if stands_out || is_hinted && fits && own != Look::Colour {
                Evidence::Likely
            } else {
                Evidence::None
            }
        };
        let some = members.iter().step_by(members.len().div_ceil(LOOKED_AT));
        let mut verdicts = Vec::from_iter(some.map(|&at| judge(&images[at])));
        verdicts.sort_unstable();
        members
            .iter()
            .for_each(|&at| found[at] = found[at].max(verdicts[verdicts.len() / 2]));
    }
    found
}

/// A file that cannot be read counts as a photograph.
fn look(image: &Entry) -> (Look, Option<Size>) {
    let file = image.blob.read(FILE_BYTES_MAX).unwrap_or_default();
    let metadata = Metadata::of(&file);
    let of_pixels = |samples: &[u8], channels: usize| {
        let pixels = || samples.chunks_exact(channels);
        let edges = || pixels().zip(pixels().skip(1)).filter(|(one, next)| one != next);
        let is_sparse = edges().nth(pixels().len() / 4).is_none();
        if is_sparse && HashSet::<&[u8]>::from_iter(edges().map(|(one, _)| one)).len() <= 128 {
            Look::Flat
        } else if metadata.is_deep {
            Look::Deep
        } else if pixels().all(|pixel| pixel.iter().all(|level| level.abs_diff(pixel[0]) <= 2)) {
            Look::Grey
        } else {
            Look::Colour
        }
    };
    let look = match image_file::decode(&file, None, None) {
        Ok(decoded) => of_pixels(&decoded.picture.samples, decoded.picture.channels.into()),
        Err(_) if metadata.is_deep => Look::Deep,
        Err(_) => Look::Colour,
    };
    (look, metadata.size())
}
