//! What has become of one file of the source. A receipt counts only while the checksums of both ends agree with it.

use super::state::Tally;
use imgcalc_data::files::mapping::Mapping;
use imgcalc_data::files::metadata::{Capture, Metadata};
use imgcalc_shared::format::Size;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The [`Receipt::context`] of a shard that was read to the end of its file. Up to release 0.5, it was 0.
pub(super) const WHOLE_SHARD: u64 = 1;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Receipt {
    pub(super) source: Stamp,
    /// A hash of what else the result depends on, such as the image of a label file.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) context: u64,
    /// Empty for an image in columns.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) results: Vec<Stamp>,
    /// The file itself, or the files in a shard.
    pub(super) tally: Tally,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) others: Others,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) losses: BTreeMap<Loss, u64>,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) is_mask: bool,
    /// Of an image. Its labels can then be moved after it has been deleted.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) size: Option<Size>,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) capture: Option<Box<Capture>>,
}

/// A file as it was.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Stamp {
    pub(super) name: String,
    pub(super) bytes: u64,
    /// Its time of modification, or a hash of its tag in a store. While this stays, only a verification reads the file.
    pub(super) changed: i64,
    /// Release 0.2 recorded none.
    pub(super) checksum: Option<u64>,
}

/// Numbers of files that are no converted images. The field names are part of the public interface.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Others {
    /// Labels and masks that were made to fit their images.
    pub adjusted: u64,
    pub copied: u64,
    /// Thumbnails, caches and the like. Such a folder counts once.
    pub ignored: u64,
}

/// What only the source has, beside the detail that compression takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Loss {
    Pictures,
    Positions,
    Objects,
    Borders,
    MaskSize,
    MaskDetail,
    MaskPadding,
    Rotation,
    Depth,
    Transparency,
    Profile,
    Tags,
    Place,
    Times,
    Unread,
    Paths,
    Name,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Loss {
    pub(super) fn what(self) -> &'static str {
        match self {
            Loss::Pictures => {
                "only the first of its pages, frames or sets of bands is converted, and no video in it; split it, or move it out of the source"
            }
            Loss::Positions => {
                "files that are copied as they are, so that their positions refer to the source's images"
            }
            Loss::Objects => "objects and key points that are cropped away",
            Loss::Borders => "images whose borders are cropped away",
            Loss::MaskSize => "masks and arrays that are copied as they are, and so keep the source's size",
            Loss::MaskDetail => "masks that shrink, so that dots and thin lines may vanish",
            Loss::Rotation => {
                "images that are turned upright by their recorded rotation; labels and masks are taken to be upright already"
            }
            Loss::MaskPadding => "masks that get the value 0 where their images are padded",
            Loss::Depth => {
                "images that are cut to 8 bits, which takes most of the contrast if their levels lie close together"
            }
            Loss::Transparency => "images that lose their alpha channel",
            Loss::Profile => "images that lose their colour profile",
            Loss::Tags => "images that lose tags such as camera, author and keywords",
            Loss::Place => "images that lose the place where they were taken, which --exif keeps",
            Loss::Times => "Parquet files whose INT96 times are cut to milliseconds",
            Loss::Unread => {
                "archives and tables that are copied unread, so that any positions in them refer to the source's images"
            }
            Loss::Paths => "files that still name the source's folder; edit their copies",
            Loss::Name => "files whose names are not printable UTF-8, and get escapes",
        }
    }
}

impl Others {
    pub(super) fn add(&mut self, more: Others) {
        self.adjusted += more.adjusted;
        self.copied += more.copied;
        self.ignored += more.ignored;
    }
}

impl Receipt {
    /// Whether it only says that the file has no result any more.
    pub(super) fn is_void(&self) -> bool {
        self.results.is_empty() && self.source.bytes == 0 && self.tally.images == 0
    }

    pub(super) fn lose(&mut self, loss: Loss, count: impl Into<u64>) {
        if let count @ 1.. = count.into() {
            *self.losses.entry(loss).or_default() += count;
        }
    }

    /// Notes what an image holds that its result does not.
    pub(super) fn describe(&mut self, image: Metadata, mapping: Option<Mapping>) {
        self.lose(Loss::Borders, mapping.is_some_and(|mapping| mapping.crops()));
        self.lose(Loss::Pictures, image.has_more_pictures);
        self.lose(Loss::Rotation, image.is_turned());
        self.lose(Loss::Depth, image.is_deep);
        self.lose(Loss::Transparency, image.has_alpha);
        self.lose(Loss::Profile, image.has_profile);
        self.lose(Loss::Tags, image.has_tags);
        self.size = image.size();
        self.capture = (!is_default(&image.capture)).then(|| image.capture.into());
    }

    /// Whether its result is of use only with the old sizes of the images.
    pub(super) fn needs_sizes(&self) -> bool {
        [Loss::Positions, Loss::Unread]
            .iter()
            .any(|loss| self.losses.contains_key(loss))
    }

    /// Its line in the table of times and places. `file` is the name of its result.
    pub(super) fn capture_line(&self, file: &str) -> Option<String> {
        #[derive(Serialize)]
        struct Line<'a> {
            file: &'a str,
            source: &'a str,
            #[serde(flatten)]
            size: Option<Size>,
            #[serde(flatten)]
            capture: Option<&'a Capture>,
        }
        let line = Line {
            file,
            source: &self.source.name,
            size: self.size,
            capture: self.capture.as_deref(),
        };
        Some(serde_json::to_string(&line).ok()? + "\n")
    }
}
