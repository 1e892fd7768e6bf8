//! What the user says about a source, and about the dataset that it becomes.

use super::split::Split;
use crate::Base;
use imgcalc_shared::dataset::{Manifest, UNLABELLED};
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::{Format, Size};
use std::collections::BTreeSet;
use std::num::NonZeroU16;
use std::ops::Range;
use std::path::PathBuf;

#[derive(Clone, Debug, Default)]
pub struct Options {
    /// A folder, a zip, tar or Parquet file, or the URL of either in an object store.
    pub source: PathBuf,
    /// Name of the dataset. If the name already exists, it is reassigned, and the former dataset is kept under another.
    pub name: String,
    /// Defaults to 256x256 for files, and for IDX to their own size rounded up to a multiple of 8.
    pub size: Option<Size>,
    /// By default, images are stretched, except that smaller IDX images get a border.
    pub fit: Option<Fit>,
    pub labels: Labels,
    /// Whether to store only luma. Defaults to true for IDX and to false for files.
    pub grey: Option<bool>,
    /// Applies only to the splits that the source lacks.
    pub split: Split,
    /// Determines the order of the images, and hence which split each one goes to.
    pub seed: u64,
    /// Maximum number of images to import. It applies separately to the source's own
    /// validation and test images.
    pub limit: Option<u32>,
    /// Makes this the import of a sample of about this many images from each split. Only a part of large shards is read, and the
    /// import is not repeated while the source is unchanged.
    pub sample: Option<u32>,
    /// The level of 16-bit images that becomes white. By default the brightest image decides.
    pub white: Option<NonZeroU16>,
    /// Names for classes that are numbers, lowest label first. Defaults to the labels as digits.
    pub classes: Vec<String>,
    /// File name prefix of the IDX dataset to import, if a folder holds several.
    pub prefix: Option<String>,
    /// Columns to make after the import.
    pub columns: Vec<Format>,
    /// Whether an unusable image fails the import instead of being left out.
    pub refuse_bad: bool,
    /// Whether the source's files are kept, for a model. The splits of its folders and tables are then ignored, and so are boxes.
    pub originals: bool,
    /// Whether the source's splits stay all the same, even without labels. The last split then shares no image, copy or group
    /// with the source's other splits.
    pub keeps_splits: bool,
    /// Whether a limit spares the rare classes: each keeps all its images, up to a quarter of an equal share.
    pub keeps_rare_classes: bool,
    /// The names of images that a net has learned from. They come first among the training images, and are left out of other splits.
    pub learned: BTreeSet<String>,
    /// Other datasets, whose images decide where their near-duplicates in the source go.
    pub earlier: Vec<EarlierImages>,
    /// Whether the folders of training images are ignored, so that those of the other splits decide what the classes are.
    pub ignores_training_folders: bool,
    /// The dataset that the images are appended to; see [`Options::appending_to`].
    pub continues: Option<Manifest>,
}

/// Images of another dataset.
#[derive(Clone, Debug)]
pub struct EarlierImages {
    pub base: Base,
    pub dataset: Manifest,
    /// Their numbers, and what becomes of their near-duplicates.
    pub runs: Vec<(Range<u32>, Role)>,
}

/// What an image may be used for. A lower role rules out the higher ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
pub enum Role {
    Excluded,
    Train,
    Validation,
    Test,
}

impl Options {
    /// The options for unlabelled training images beside a dataset. They get its shape, and resemble none of its other images.
    pub fn unlabelled_beside(mut self, base: &Base, dataset: Manifest) -> Options {
        let held_out = dataset.splits.train..dataset.splits.total();
        self.earlier.push(EarlierImages {
            base: base.clone(),
            dataset: dataset.clone(),
            runs: vec![(held_out, Role::Excluded)],
        });
        let mut options = self.appending_to(dataset);
        options.labels.none = true;
        options.continues = None;
        options
    }

    /// The options for images that continue a dataset. They get its shape, and those of no split are for training.
    pub fn appending_to(self, dataset: Manifest) -> Options {
        Options {
            size: Some(dataset.size),
            fit: Some(dataset.fit),
            white: None,
            grey: Some(dataset.channels == 1),
            split: Split {
                train: 100,
                validation: 0,
                test: 0,
            },
            labels: Labels {
                none: dataset.classes == [UNLABELLED],
                ..self.labels
            },
            continues: Some(dataset),
            ..self
        }
    }
}

/// Where the classes, splits and groups of a source are. Whatever is not given is worked out from the source. A column is named by
/// its heading, or by its number from 1.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Labels {
    /// The classes in the order of their labels, or only the word `alphabetical`.
    pub order: Vec<String>,
    /// The tables or COCO files to read, in the source or on this machine.
    pub files: Vec<PathBuf>,
    pub file_column: Option<String>,
    /// One column with classes, or one for each class.
    pub label_columns: Vec<String>,
    /// `none` stands for no column.
    pub split_column: Option<String>,
    /// The values that mean training, validation and testing.
    pub split_values: Vec<String>,
    /// `none` stands for no groups, not even those that headings or paths show.
    pub group_column: Option<String>,
    /// The level of the class folders, from 1.
    pub class_level: Option<u8>,
    /// Whether COCO files give two corners of each box, instead of one corner and the sides.
    pub corner_boxes: Option<bool>,
    /// Whether YOLO's or Pascal VOC's boxes are read even if folders or tables give classes.
    #[serde(default)]
    pub boxes: bool,
    /// Whether each image's class is the start of its file name, as in `cat.12.jpg`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub classes_in_names: bool,
    /// Whether the images get no labels, whatever the source says.
    pub none: bool,
}

impl Labels {
    /// The columns of classes, splits and groups that are named.
    pub(crate) fn columns(&self) -> impl Iterator<Item = &str> {
        let others = self.split_column.iter().chain(&self.group_column);
        self.label_columns
            .iter()
            .chain(others.filter(|name| *name != "none"))
            .map(String::as_str)
    }

    pub fn names_a_table(&self) -> bool {
        !self.files.is_empty() || self.columns().next().is_some() || self.file_column.is_some()
    }
}

impl Options {
    pub(crate) fn pools_splits(&self) -> bool {
        self.originals && !self.keeps_splits
    }

    /// Whether the dataset needs validation images.
    pub(crate) fn holds_out(&self) -> bool {
        self.split.validation > 0
    }

    /// Whether related images are looked for. They always are for a proof: in the dataset of `find`, or one with a model. A plain import
    /// of IDX files keeps them as they are published, because figures on such benchmarks are compared for the whole test split.
    pub(crate) fn separates_related(&self, is_idx: bool) -> bool {
        let is_for_proof = self.sample.is_some() || self.originals;
        let wants_groups = self.labels.group_column.as_deref() != Some("none");
        self.holds_out() && (is_for_proof || wants_groups && !is_idx)
    }

    /// Whether the dataset is for `find --model`, whose test must stand for all groups.
    pub(crate) fn tests_every_group(&self) -> bool {
        self.sample.is_some() && self.originals && self.continues.is_none()
    }

    /// Whether tables and annotations are read for their splits, although their labels are not wanted.
    pub(crate) fn wants_only_splits(&self) -> bool {
        self.keeps_splits && self.labels.none
    }

    /// The images for a model get their boxes only on request.
    pub(crate) fn reads_boxes(&self) -> bool {
        !self.originals || self.labels.boxes
    }
}
