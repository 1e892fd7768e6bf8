//! Recognises the frames of videos, which are not the independent samples that a bound assumes.

use crate::base::Base;
use crate::dataset::{load_image_names, load_picture, pixels, unless_damaged};
use crate::sources::names::{is_number, words};
use imgcalc_codec::Picture;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::Size;
use imgcalc_shared::task::Failure;
use std::collections::HashSet;

/// Maximum number of names that are looked at.
const NAMES_MAX: usize = 5000;
/// Number of frames that a video must have on average, if names are the evidence.
const FRAMES_MIN: usize = 4;
/// Number of pairs of neighbours whose pixels are compared.
const PAIRS_MIN: usize = 8;
const PAIRS_MAX: usize = 64;
/// Maximum size of their pixels, in bytes. Each image is unpacked with its whole page.
const BYTES_MAX: usize = 16 << 20;
/// Images are compared at this size, which hides noise and small movements.
const GRID: Size = Size { height: 8, width: 8 };
/// Adjacent cells that differ by this many levels show detail, and not a plain background.
const DETAIL_LEVELS: u8 = 8;
/// A cell that changes by at most this many levels stands still.
const NOISE_LEVELS: u8 = 2;

/// Whether the images look like frames of a few videos: their names say so, or most resemble the next in the order of the names.
/// Only the names count if the pixels are missing or have more than 1 MiB an image. Without names, the answer is no.
pub fn looks_like_frames(base: &Base, manifest: &Manifest) -> Result<bool, Failure> {
    let names = unless_damaged(load_image_names(base, manifest))?
        .flatten()
        .unwrap_or_default();
    if names.len() <= PAIRS_MIN {
        return Ok(false);
    }
    let sample = names.iter().zip(0_u32..).step_by(names.len().div_ceil(NAMES_MAX));
    let mut sample = Vec::from_iter(sample.map(|(name, image)| (words(name), image)));
    let videos = Vec::from_iter(sample.iter().filter_map(|(name, _)| video_of(name)));
    let different: HashSet<_> = videos.iter().collect();
    if is_most(videos.len(), sample.len()) && videos.len() >= FRAMES_MIN * different.len() {
        return Ok(true);
    }
    let affordable = BYTES_MAX / (2 * pixels::image_bytes(manifest.size, manifest.channels));
    let count = affordable.min(PAIRS_MAX).min(sample.len() - 1);
    if count < PAIRS_MIN {
        return Ok(false);
    }
    // Padding puts 9 before 10.
    sample.sort_by_cached_key(|(name, _)| String::from_iter(name.iter().map(|word| format!("{word:0>20}"))));
    let cells = |at: usize| {
        let small = load_picture(base, manifest, sample[at].1)?.scaled(GRID);
        small.map_err(|error| Failure::application(error.to_string()))
    };
    let places = (0..count).map(|pair| pair * (sample.len() - 1) / count);
    let pairs: Result<Vec<_>, Failure> = places.map(|at| Ok([cells(at)?, cells(at + 1)?])).collect();
    Ok(unless_damaged(pairs)?.is_some_and(|pairs| are_alike(&pairs)))
}

fn is_most(some: usize, all: usize) -> bool {
    4 * some >= 3 * all
}

/// The words before the number of a frame, as in `a/frame_000123` or `clip.mp4_17`.
fn video_of(name: &[String]) -> Option<&[String]> {
    (1..name.len())
        .rev()
        .filter(|&at| is_number(&name[at]))
        .map(|at| &name[..at])
        .find(|before| match before {
            [.., letters, digit] if letters == "mp" && digit == "4" => true,
            [.., word] => {
                ["frame", "avi", "mov", "mkv", "webm", "mpg", "mpeg", "wmv"].contains(&word.as_str())
            }
            [] => false,
        })
}

/// Neighbours among photographs are about 0.9 times as far apart as any two images. A pan by a twentieth of the width gives about 0.3.
fn are_alike(pairs: &[[Picture; 2]]) -> bool {
    let opposite = pairs.iter().cycle().skip(pairs.len() / 2);
    let mut far = Vec::from_iter(
        pairs
            .iter()
            .zip(opposite)
            .map(|([one, _], [_, other])| distance(one, other)),
    );
    far.sort_unstable();
    let usual = far[far.len() / 2];
    let alike = pairs
        .iter()
        .filter(|[one, next]| 2 * distance(one, next) < usual || stands_still(one, next));
    is_most(alike.count(), pairs.len())
}

fn distance(one: &Picture, other: &Picture) -> u32 {
    one.samples
        .iter()
        .zip(&other.samples)
        .map(|(one, other)| u32::from(one.abs_diff(*other)))
        .sum()
}

/// Whether half of the detail stays in place. With one fixed camera, neighbours are no closer than any two frames.
fn stands_still(one: &Picture, next: &Picture) -> bool {
    let levels = &one.samples;
    let row = levels.len() / GRID.height as usize;
    let differ = |at: usize, other: usize| levels[at].abs_diff(levels[other]) >= DETAIL_LEVELS;
    let detail = Vec::from_iter((row..levels.len()).filter(|&at| differ(at, at - row)));
    let stays = |at: usize| levels[at].abs_diff(next.samples[at]) <= NOISE_LEVELS;
    2 * detail.iter().filter(|&&at| stays(at) && stays(at - row)).count() > detail.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sources::options::Options;
    use imgcalc_shared::random::Random;

    /// The answers with and without pixels, for 24 images. `level` gets the number of one, a column and a row.
    fn answers(pattern: &str, level: impl Fn(u32, u32, u32) -> u8) -> [bool; 2] {
        let folder = tempfile::tempdir().unwrap();
        for number in 0..24 {
            let path = folder.path().join(pattern.replace('#', &number.to_string()));
            image::GrayImage::from_fn(32, 32, |x, y| [level(number, x, y)].into())
                .save(path)
                .unwrap();
        }
        let mut options = Options {
            source: folder.path().into(),
            name: "clips".into(),
            ..Options::default()
        };
        options.labels.none = true;
        let base = Base::open("memory://").unwrap();
        let mut manifest = crate::import::import(&base, &options, &()).unwrap().manifest;
        let with_pixels = looks_like_frames(&base, &manifest).unwrap();
        manifest.images[0].key.push('0');
        let without = looks_like_frames(&base, &manifest).unwrap();
        manifest.names = None;
        assert!(!looks_like_frames(&base, &manifest).unwrap());
        [with_pixels, without]
    }

    #[test]
    fn frames_are_told_from_numbered_photographs() {
        let levels = Random::new(1, "scenes").permutation(24 * 32);
        let scene = |number: u32, x: u32, y: u32| levels[(32 * number + x / 8 * 4 + y / 8) as usize] as u8;
        let pan = |number: u32, x: u32, y: u32| scene(0, x + number, y);
        let fixed = |number: u32, x: u32, y: u32| scene(if x < 6 { number } else { 0 }, x, y);
        assert_eq!(answers("IMG_#.png", scene), [false, false]);
        assert_eq!(answers("clip#_frame_0.png", scene), [false, false]);
        assert_eq!(answers("frame_#.png", scene), [true, true]);
        assert_eq!(answers("clip.mp4_#.png", scene), [true, true]);
        assert_eq!(answers("#.png", pan), [true, false]);
        assert_eq!(answers("#.png", fixed), [true, false]);
    }
}
