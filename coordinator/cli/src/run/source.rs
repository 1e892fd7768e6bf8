//! The arguments that name a source of images and say how to read it.

use crate::run::names;
use clap::builder::{OsStringValueParser, TypedValueParser};
use imgcalc_data::import::{Labels, Options};
use imgcalc_program::arguments;
use imgcalc_shared::fit::Fit;
use std::ffi::OsString;
use std::path::PathBuf;

const HEADING: &str = "Labels, if the source leaves doubt (a column is a heading, or a number from 1)";

#[derive(Debug, clap::Args)]
#[group(id = "source-arguments")]
pub(crate) struct SourceArgs {
    /// Your images: a folder, a zip, tar or Parquet file, or an s3://, gs:// or az:// URL.
    ///
    /// It may hold class folders, images with a table or with COCO, YOLO
    /// or VOC annotations, WebDataset shards, Parquet files from the Hugging Face Hub, or IDX files of the MNIST family.
    #[arg(value_parser = OsStringValueParser::new().try_map(place), value_hint = clap::ValueHint::Other)]
    pub(crate) source: PathBuf,
    /// What happens to an image of other proportions: stretch, crop or pad. Hosts and encoders then do the same [default: stretch;
    /// smaller IDX images get a black border].
    #[arg(long)]
    fit: Option<Fit>,
    /// The level of 16-bit images that becomes white, such as 4095. It is recorded with the fit [default: 255, 1023, 4095 or 65535, by the brightest image; for `convert`, the build's if it has one].
    #[arg(long, value_name = "LEVEL")]
    white: Option<std::num::NonZeroU16>,
    /// A table or a COCO file to read, in the source or on this machine; may be repeated [default: all that name the images].
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    labels: Vec<PathBuf>,
    /// Take all images, and no labels. Such a dataset serves a model, the search by embedding, and the loader.
    #[arg(long, conflicts_with_all = ["label_column", "class_level", "classes"], help_heading = HEADING)]
    no_labels: bool,
    /// The column with the file names or the images; for WebDataset shards, the extension of the images.
    #[arg(long, value_name = "COLUMN", help_heading = HEADING)]
    file_column: Option<String>,
    /// The column with the classes, or several columns of ones and zeros, one for each class.
    #[arg(long, value_name = "COLUMN,…", value_delimiter = ',', conflicts_with = "class_level", help_heading = HEADING)]
    label_column: Vec<String>,
    /// The column with the splits, or `none`.
    #[arg(long, value_name = "COLUMN", help_heading = HEADING)]
    split_column: Option<String>,
    /// The values in that column that mean training, validation and testing, for example 0,1,2 or a,,b.
    #[arg(long, value_name = "TRAIN,VALIDATION[,TEST]", value_parser = split_values, help_heading = HEADING)]
    split_values: Option<String>,
    /// A column such as the patient. Images with the same value go to the same split. `none` ignores all groups [default: those that
    /// headings or paths show].
    #[arg(long, value_name = "COLUMN", help_heading = HEADING)]
    group_column: Option<String>,
    /// Take the classes from the folders at this level; those directly in the source are at level 1.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..), help_heading = HEADING)]
    class_level: Option<u8>,
    /// Take each class from the start of the file's name, as in cat.12.jpg.
    #[arg(long, conflicts_with_all = ["class_level", "label_column", "no_labels", "boxes"], help_heading = HEADING)]
    classes_in_names: bool,
    /// What the four numbers of a box in COCO or Parquet are: a corner and the sides, or two corners [default for COCO: xywh].
    #[arg(long, value_parser = ["xywh", "xyxy"], help_heading = HEADING)]
    box_format: Option<String>,
    /// Read the boxes in YOLO, Pascal VOC or Parquet files, even if folders or tables give each image a class.
    #[arg(long, conflicts_with_all = ["labels", "class_level", "box_format", "no_labels", "label_column", "file_column", "split_column", "group_column"], help_heading = HEADING)]
    boxes: bool,
    /// Names for classes that are numbers, separated by commas, lowest first.
    #[arg(long, value_name = "A,B,…", value_delimiter = ',', value_parser = names::classes, help_heading = HEADING)]
    classes: Vec<String>,
    /// All classes in the order of their labels, or `alphabetical` for that of torchvision's ImageFolder [default: as the source states it, or with 2 before 10].
    #[arg(long, value_name = "A,B,…", value_delimiter = ',', value_parser = names::classes, conflicts_with_all = ["no_labels", "classes"], help_heading = HEADING)]
    class_order: Vec<String>,
    /// If the folder contains several IDX datasets, the one whose file names have this prefix, for example emnist-letters.
    #[arg(long, help_heading = HEADING)]
    prefix: Option<String>,
}

impl SourceArgs {
    /// The source and the options that say how to read it, for a shell.
    pub(crate) fn as_typed(&self) -> Vec<String> {
        let list = |values: &[String]| (!values.is_empty()).then(|| values.join(","));
        let options = [
            ("file-column", self.file_column.clone()),
            ("label-column", list(&self.label_column)),
            ("split-column", self.split_column.clone()),
            ("split-values", self.split_values.clone()),
            ("class-level", self.class_level.map(|level| level.to_string())),
            ("classes", list(&self.classes)),
            ("prefix", self.prefix.clone()),
        ];
        let tables = self
            .labels
            .iter()
            .map(|file| ("labels", Some(file.display().to_string())));
        let options = tables
            .chain(options)
            .filter_map(|(name, value)| Some(format!("--{name}={}", value?)));
        let words = [self.source.display().to_string()]
            .into_iter()
            .chain(options)
            .chain(self.classes_in_names.then(|| "--classes-in-names".into()))
            .chain(self.no_labels.then(|| "--no-labels".into()));
        Vec::from_iter(words.map(|word| imgcalc_cluster::quoted(&word).to_string()))
    }

    /// The options of an import under this name, with defaults for all that is not about the source.
    /// Also makes all later results as private as the source.
    pub(crate) fn options(&self, name: String) -> Options {
        super::privacy::keep_like(&self.source);
        Options {
            source: self.source.clone(),
            name,
            fit: self.fit,
            white: self.white,
            labels: Labels {
                files: self.labels.clone(),
                file_column: self.file_column.clone(),
                label_columns: self.label_column.clone(),
                split_column: self.split_column.clone(),
                split_values: self
                    .split_values
                    .iter()
                    .flat_map(|all| all.split(','))
                    .map(String::from)
                    .collect(),
                classes_in_names: self.classes_in_names,
                group_column: self.group_column.clone(),
                class_level: self.class_level,
                none: self.no_labels,
                order: self.class_order.clone(),
                boxes: self.boxes,
                corner_boxes: self.box_format.as_ref().map(|format| format == "xyxy"),
            },
            classes: self.classes.clone(),
            prefix: self.prefix.clone(),
            ..Options::default()
        }
    }
}

/// A path on this machine, or the URL of a place in an object store.
pub(crate) fn place(text: OsString) -> Result<PathBuf, String> {
    arguments::local(&text).or_else(|why| {
        let url = text.to_str().ok_or(why)?;
        arguments::base(url, "".as_ref()).map(|location| location.to_string().into())
    })
}

fn split_values(text: &str) -> Result<String, &'static str> {
    let is_valid = (2..=3).contains(&text.split(',').count());
    is_valid
        .then(|| text.into())
        .ok_or("give two or three values, separated by commas")
}
