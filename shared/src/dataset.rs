//! A dataset: images of one size with labels and splits, identified by one content digest.
//!
//! Images are numbered from 0: first all training images, then the validation images, then the test images. A
//! seeded permutation assigns the numbers during the import, so a run of images is a sample of its split: see
//! [`sample_start`]. Row group g contains the images `g·row_group .. (g+1)·row_group`.

mod annotations;
mod names;
mod near_duplicates;
mod subset;

pub use crate::fit::SIDE_MAX;
pub use annotations::{Annotations, INSTANCES_MAX, Truth, open_instances, seal_instances};
pub use names::seal_image_names;
pub use subset::{Subset, are_unequal, class_sizes, sample_start};

use crate::digest::Digest;
use crate::envelope::{self, BadEnvelope};
use crate::fit::Fit;
use crate::format::Size;
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use std::fmt;
use std::ops::Range;

/// Default number of images per row group.
pub const ROW_GROUP_IMAGES: u32 = 1024;
/// Maximum number of classes. Labels are 16 bits wide.
pub const CLASSES_MAX: usize = 65_535;
/// The number in [`Manifest::groups`] of all images whose group is so large that it is divided among the splits at random.
pub const DIVIDED_GROUP: u32 = u32::MAX;

/// See [`Manifest::originals`].
pub const ORIGINALS_PER_OBJECT: u32 = 16;
/// The only class of a dataset without labels.
pub const UNLABELLED: &str = "unlabelled";

const WHAT: &str = "imgcalc-manifest";
const VERSION: u32 = 1;
/// Part of every dataset's digest. It stays the same when [`VERSION`] rises, so that datasets keep their identity.
const DIGEST_VERSION: u32 = 1;
const NAME: &str = "imgcalc-dataset-name";
const NAME_VERSION: u32 = 1;

/// An immutable object in the base.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ObjectRef {
    /// Key relative to the base.
    pub key: String,
    /// Size of the object in bytes.
    pub bytes: u64,
    /// BLAKE3 digest of the whole object.
    pub digest: Digest,
}

/// Number of images in each split. In a dataset, the splits follow each other in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Splits {
    /// Images to train on.
    pub train: u32,
    /// Images on which accuracy is measured in order to compare formats and nets.
    pub validation: u32,
    /// Images that must not influence any decision.
    pub test: u32,
}

/// Description of a dataset. The importer writes it next to the images.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    /// Name chosen by the user; not part of the digest.
    pub name: String,
    /// Digest of everything that affects a training: see [`Manifest::computed_digest`].
    pub digest: Digest,
    /// Class names. A label is an index into this list.
    #[serde(deserialize_with = "classes")]
    pub classes: Vec<String>,
    /// Size of every image, in pixels.
    pub size: Size,
    /// How the images were brought to that size.
    #[serde(default, skip_serializing_if = "Fit::is_stretch")]
    pub fit: Fit,
    /// 1 (grey) or 3 (RGB).
    pub channels: u16,
    /// Number of images in each split.
    pub splits: Splits,
    /// Images per row group; the last one may be smaller.
    pub row_group: u32,
    /// The pixels: one object per row group, in order.
    pub images: Vec<ObjectRef>,
    /// The labels of all images in order, as 16-bit little-endian integers.
    pub labels: ObjectRef,
    /// Boxes and masks, if the dataset is for detection. Its labels then serve only to divide it into splits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub annotations: Option<Annotations>,
    /// The original JPEG files of the first validation images, which the JPEG baseline reads and decodes.
    /// `None` if the source was not JPEG.
    pub jpeg_files: Option<ObjectRef>,
    /// The source's files of all images, [`ORIGINALS_PER_OBJECT`] in each object. Empty unless they were kept for a model.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub originals: Vec<ObjectRef>,
    /// The names of the images in the source; not part of the digest. Release af1066c7 did not store them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub names: Option<ObjectRef>,
    /// The group of each image, such as its patient or its near-duplicates, as 32-bit little-endian integers; not part of the digest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<ObjectRef>,
    /// The median height and width of a sample of the source's images; not part of the digest. `None` if it is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_size: Option<Size>,
    /// Up to 100 of the images that the import skipped, with reasons.
    pub skipped: Vec<Skipped>,
    /// Total number of skipped images.
    pub skipped_count: u64,
    /// Anything else that the import merged, converted, assumed or found missing.
    pub notes: Vec<Note>,
    /// Total size of the source files of the imported images, in bytes; not part of the digest.
    pub source_bytes: u64,
}

/// An image that the import skipped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Skipped {
    /// Path or position of the image in the source.
    pub name: String,
    /// Why the image could not be used.
    pub reason: String,
}

/// Something about the source that a user may not expect, with the number of cases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Note {
    /// What was found or done, such as `folders without images`.
    pub what: String,
    /// Number of cases.
    pub count: u64,
    /// The first few cases.
    pub examples: Vec<String>,
}

/// Maximum number of examples in the text of a note.
const EXAMPLES_SHOWN_MAX: usize = 3;

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Note {
            what,
            count,
            examples,
        } = self;
        let shown = examples.len().min(EXAMPLES_SHOWN_MAX);
        let named = examples[..shown].join(", ");
        match *count == shown as u64 {
            _ if examples.is_empty() => write!(f, "{what}: {count}"),
            true => write!(f, "{what}: {named}"),
            false => write!(f, "{what}: {count}, such as {named}"),
        }
    }
}

impl Splits {
    /// Total number of images in all splits.
    pub fn total(self) -> u32 {
        self.train + self.validation + self.test
    }
}

impl Manifest {
    /// Computes the digest from the contents: classes, size, fit, channels, splits, row group size and the digests
    /// of pixels, labels, originals and annotations. The name, the keys, the skipped images and the notes are not part of it.
    pub fn computed_digest(&self) -> Digest {
        let images: Vec<Digest> = self.images.iter().map(|object| object.digest).collect();
        let digest = Digest::of_value(&(
            WHAT,
            DIGEST_VERSION,
            &self.classes,
            self.size,
            self.channels,
            self.splits,
            self.row_group,
            images,
            self.labels.digest,
        ));
        let digest = if self.fit.is_stretch() {
            digest
        } else {
            Digest::of_value(&(digest, self.fit))
        };
        let digest = self
            .originals
            .iter()
            .fold(digest, |digest, files| Digest::of_value(&(digest, files.digest)));
        let annotations = self.annotations.as_ref();
        annotations.map_or(digest, |more| Digest::of_value(&(digest, more.object.digest)))
    }

    /// Serialises the manifest with magic, version and checksum.
    pub fn to_bytes(&self) -> Vec<u8> {
        envelope::seal(WHAT, VERSION, self)
    }

    /// Reads the output of [`Manifest::to_bytes`] and checks that the parts are consistent.
    pub fn from_bytes(bytes: &[u8]) -> Result<Manifest, BadEnvelope> {
        let manifest: Manifest = envelope::open(WHAT, VERSION, bytes)?;
        manifest.check().map_err(BadEnvelope::Content)?;
        Ok(manifest)
    }

    fn check(&self) -> Result<(), String> {
        let ensure = |holds: bool, what: &str| if holds { Ok(()) } else { Err(what.to_string()) };
        let sides = 1..=SIDE_MAX;
        ensure(
            sides.contains(&self.size.height) && sides.contains(&self.size.width),
            "the image size is out of range",
        )?;
        ensure(
            self.channels == 1 || self.channels == 3,
            "the number of channels is neither 1 nor 3",
        )?;
        ensure(
            (1..=CLASSES_MAX).contains(&self.classes.len()),
            "the number of classes is out of range",
        )?;
        ensure(
            (1..=65_536).contains(&self.row_group),
            "the row group size is out of range",
        )?;
        let splits = [self.splits.train, self.splits.validation, self.splits.test];
        let total: u64 = splits.iter().map(|&images| u64::from(images)).sum();
        ensure(total <= u64::from(u32::MAX), "there are too many images")?;
        let groups = total.div_ceil(u64::from(self.row_group));
        ensure(
            groups == self.images.len() as u64,
            "the row groups do not cover the images",
        )?;
        ensure(
            [0, total.div_ceil(ORIGINALS_PER_OBJECT.into())].contains(&(self.originals.len() as u64)),
            "the original files do not cover the images",
        )?;
        ensure(
            self.labels.bytes == 2 * total,
            "the labels do not cover the images",
        )?;
        ensure(
            self.groups
                .as_ref()
                .is_none_or(|groups| groups.bytes == 4 * total),
            "the groups do not cover the images",
        )?;
        ensure(
            self.computed_digest() == self.digest,
            "the digest does not match the contents",
        )
    }

    /// Reads the labels of all images from the bytes of [`Manifest::labels`], whose digest the caller has checked.
    pub fn parse_labels(&self, bytes: &[u8]) -> Result<Vec<u16>, String> {
        let labels: Vec<u16> = bytes
            .as_chunks()
            .0
            .iter()
            .map(|&pair| u16::from_le_bytes(pair))
            .collect();
        let classes = self.classes.len();
        match labels.iter().position(|&label| usize::from(label) >= classes) {
            None => Ok(labels),
            Some(image) => Err(format!(
                "image {image} has label {}, but there are {classes} classes",
                labels[image]
            )),
        }
    }

    /// Indices of the images in a row group.
    pub fn row_group_images(&self, group: u32) -> Range<u32> {
        let first = group * self.row_group;
        first..first.saturating_add(self.row_group).min(self.splits.total())
    }

    /// Splits a range of images at row group boundaries.
    pub fn cut(&self, images: &Range<u32>) -> impl Iterator<Item = Range<u32>> + use<'_> {
        let Range { start, end } = *images;
        let groups = match start < end {
            true => start / self.row_group..(end - 1) / self.row_group + 1,
            false => 0..0,
        };
        groups.map(move |group| {
            let there = self.row_group_images(group);
            start.max(there.start)..end.min(there.end)
        })
    }

    /// Indices of the images of a subset, for each split. If a split has fewer images than requested, the range ends
    /// with the split.
    pub fn subset(&self, images: impl Into<Subset>) -> [Range<u32>; 3] {
        let (images, splits) = (images.into(), self.splits);
        let run = |first: u32, available: u32, from: u32, requested: u32| {
            first + from.min(available)..first + from.saturating_add(requested).min(available)
        };
        let tests_start = splits.train + splits.validation;
        [
            run(0, splits.train, 0, images.train),
            run(
                splits.train,
                splits.validation,
                images.validation_from,
                images.validation,
            ),
            run(tests_start, splits.test, images.test_from, images.test),
        ]
    }
}

/// Reads the class names and stops at the first one beyond the limit. An empty name takes eight times as much
/// space in memory as in a manifest, so a small file could otherwise exhaust memory.
fn classes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    struct Classes;
    impl<'de> Visitor<'de> for Classes {
        type Value = Vec<String>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "at most {CLASSES_MAX} class names")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut names: A) -> Result<Vec<String>, A::Error> {
            let mut classes = Vec::new();
            while let Some(name) = names.next_element()? {
                if classes.len() == CLASSES_MAX {
                    return Err(A::Error::invalid_length(CLASSES_MAX + 1, &self));
                }
                classes.push(name);
            }
            Ok(classes)
        }
    }
    deserializer.deserialize_seq(Classes)
}

/// Key of a dataset's manifest, relative to the base.
pub fn manifest_key(digest: &Digest) -> String {
    format!("datasets/{digest}/manifest")
}

/// Key of the object that maps a name to a dataset. The object contains a sealed [`Digest`].
pub fn name_key(name: &str) -> String {
    format!("datasets/names/{name}")
}

/// Serialises the object that maps a name to the dataset with this digest.
pub fn seal_name(digest: &Digest) -> Vec<u8> {
    envelope::seal(NAME, NAME_VERSION, digest)
}

/// Reads the output of [`seal_name`].
pub fn open_name(bytes: &[u8]) -> Result<Digest, BadEnvelope> {
    envelope::open(NAME, NAME_VERSION, bytes)
}

/// What [`is_name`] accepts, as advice in error messages.
pub const NAME_RULE: &str = "use 1 to 64 letters, digits, `.`, `_` or `-`, starting with a letter or digit";

/// Whether a string is a valid name for a dataset, a net or a build, according to [`NAME_RULE`]. Such a name is safe
/// as one segment of a key or path.
pub fn is_name(text: &str) -> bool {
    let tail = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    (1..=64).contains(&text.len())
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(tail)
}

#[cfg(test)]
mod tests;
