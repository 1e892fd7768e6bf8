//! Finds the image that a table or an annotation file means by a name: with or without folders, with or without extension, or
//! with the folders of another machine before it.

use crate::sources::names::{
    components, folded, is_number, joined, last, without_extension, without_zero_fraction,
};
use crate::sources::scan::Entry;
use crate::sources::source::Part;
use imgcalc_program::printable;
use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};

/// Maximum number of images with one name that are told apart by their splits and folders.
const NAMESAKES_MAX: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Match {
    Image(u32),
    Missing,
    /// The name fits this image and others.
    Ambiguous(u32),
}

/// What the name and the place of a table say about the images that it means.
#[derive(Clone, Copy, Default)]
pub(super) struct Scope<'a> {
    pub(super) folder: &'a str,
    pub(super) part: Option<Part>,
}

pub(super) struct Index<'a> {
    images: &'a [Entry],
    /// The split of each image, if the source has split folders.
    parts: &'a [Option<Part>],
    has_part: [bool; 3],
    /// Hashes of every end of every path, with and without extension, and their images. Sorted.
    ends: Vec<(u64, u32)>,
    folders: HashSet<String>,
}

impl Match {
    pub(super) fn image(self) -> Option<u32> {
        match self {
            Match::Image(image) => Some(image),
            _ => None,
        }
    }
}

impl<'a> Index<'a> {
    pub(super) fn new(images: &'a [Entry], parts: &'a [Option<Part>]) -> Index<'a> {
        let (mut ends, mut folders) = (Vec::new(), HashSet::new());
        for (image, entry) in (0..).zip(images) {
            let path = format!("/{}", folded(entry.path()));
            for start in path.match_indices('/').map(|(slash, _)| slash + 1).chain([0]) {
                let end = &path[start..];
                let stem = without_extension(end);
                ends.extend([end, stem].map(|end| (hash(end), image)));
                // Spreadsheets drop the zeros in front of a number.
                if is_number(stem) {
                    ends.push((hash(&as_number(stem)), image));
                }
            }
            for folder in path.rsplit('/').skip(1) {
                if !folders.contains(folder) {
                    folders.insert(folder.to_string());
                }
            }
        }
        ends.sort_unstable();
        ends.dedup();
        let has_part = Part::ALL.map(|part| parts.contains(&Some(part)));
        Index {
            images,
            parts,
            has_part,
            ends,
            folders,
        }
    }

    pub(super) fn name(&self, image: u32) -> &'a str {
        &self.images[image as usize].name
    }

    pub(super) fn part(&self, image: u32) -> Option<Part> {
        self.parts[image as usize]
    }

    /// Number of images that a table with this scope can mean.
    pub(super) fn count(&self, scope: Scope<'_>) -> usize {
        let all = 0..self.images.len() as u32;
        all.filter(|&image| self.is_in_split(image, scope)).count()
    }

    pub(super) fn find(&self, name: &str, scope: Scope<'_>) -> Match {
        let name = folded(&printable(without_zero_fraction(name).replace('\\', "/")));
        let found = self.find_plain(&name, scope);
        // Label Studio puts eight hexadecimal digits before the name of an upload.
        if found == Match::Missing
            && name.contains("/upload/")
            && let Some((digits, own)) = last(&name).split_once('-')
            && digits.len() == 8
        {
            return self.find(own, scope);
        }
        if found != Match::Missing || !name.contains('%') {
            return found;
        }
        self.find_plain(
            &folded(&percent_encoding::percent_decode_str(&name).decode_utf8_lossy()),
            scope,
        )
    }

    fn find_plain(&self, name: &str, scope: Scope<'_>) -> Match {
        let names = components(name);
        let folder = folded(scope.folder);
        if let Match::Image(image) = self.with_end(&format!("/{}", joined([&*folder, name])), scope, &folder)
        {
            return Match::Image(image);
        }
        for start in 0..names.len() {
            match self.with_end(&names[start..].join("/"), scope, &folder) {
                // `test/1.png` is not `train/1.png`, if the source has a folder `test` too.
                Match::Missing if start + 2 == names.len() && self.folders.contains(names[start]) => {
                    return Match::Missing;
                }
                Match::Missing => {}
                found => return found,
            }
        }
        if is_number(name) {
            self.with_end(&as_number(name), scope, &folder)
        } else {
            Match::Missing
        }
    }

    fn with_end(&self, end: &str, scope: Scope<'_>, folder: &str) -> Match {
        let hash = hash(end);
        let from = &self.ends[self.ends.partition_point(|(other, _)| *other < hash)..];
        let namesakes = &from[..from.partition_point(|(other, _)| *other == hash)];
        if namesakes.len() > NAMESAKES_MAX {
            return Match::Ambiguous(namesakes[0].1);
        }
        let images = namesakes.iter().map(|(_, image)| *image);
        let images = Vec::from_iter(images.filter(|&image| self.is_in_split(image, scope)));
        let is_below = |image: &&u32| {
            let path = folded(self.images[**image as usize].path());
            path.strip_prefix(folder)
                .is_some_and(|rest| rest.starts_with('/'))
        };
        match images[..] {
            [] => Match::Missing,
            [only] => Match::Image(only),
            [first, ..] => match Vec::from_iter(images.iter().filter(is_below))[..] {
                [only] => Match::Image(*only),
                _ => Match::Ambiguous(first),
            },
        }
    }

    /// `val.csv` means only validation images, if the source has a folder of them.
    fn is_in_split(&self, image: u32, scope: Scope<'_>) -> bool {
        let part = scope.part.filter(|&part| self.has_part[part as usize]);
        part.is_none() || self.parts[image as usize] == part
    }
}

/// No path looks like this.
fn as_number(digits: &str) -> String {
    format!("\0{}", digits.trim_start_matches('0'))
}

fn hash(text: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    hasher.finish()
}
