//! Names the forms of datasets and labels that cannot be read, with advice on converting them.

use super::names::{ends_in, last};
use super::note::Notes;
use super::scan::TEXTS;
use crate::files::image_file;

pub(crate) const ARCHIVES: &str =
    "archives that are not read, because images lie beside them; import one by its own path";
pub(crate) const HIDDEN: &str = "hidden images and folders, which are not read";
const WRITE: &str = "write their images to a folder for each class, or to tar shards";

/// Extensions, what such files are, and what to do with them.
const FORMS: [(&[&str], &str, &str); 13] = [
    (
        &["7z", "rar", "xz", "txz", "bz2", "tbz2", "lz4", "z01", "zip.001"],
        "archives other than zip and tar",
        "unpack them",
    ),
    (
        &["xlsx", "xls", "xlsm", "ods", "numbers"],
        "spreadsheets",
        "save them as CSV",
    ),
    (
        &["xml"],
        "XML files other than Pascal VOC's annotations",
        "convert them to COCO format or to a CSV table",
    ),
    (
        &["tfrecord", "tfrecords", "tfrec", "array_record"],
        "TFRecord files",
        WRITE,
    ),
    (
        &["arrow", "feather"],
        "Arrow files",
        "write them as Parquet, for example with Dataset.to_parquet",
    ),
    (&["mdb", "lmdb"], "LMDB databases", WRITE),
    (&["h5", "hdf5", "hdf"], "HDF5 files", WRITE),
    (&["npy", "npz"], "NumPy files", WRITE),
    (
        &["mat"],
        "MATLAB files",
        "write their labels to a CSV table and their images to files",
    ),
    (
        &["pkl", "pickle", "p", "pt"],
        "pickles, such as CIFAR's batches,",
        WRITE,
    ),
    (
        &["rec", "beton", "ffcv", "mds", "lance"],
        "RecordIO, FFCV, MDS and Lance files",
        WRITE,
    ),
    (
        &["dcm", "dicom", "nii", "nii.gz"],
        "DICOM and NIfTI files",
        "convert them to PNG",
    ),
    (
        &["mp4", "mov", "avi", "mkv", "webm"],
        "videos",
        "extract their frames, for example with ffmpeg",
    ),
];

/// What a file is and how to convert it, if its name shows that.
fn advice(name: &str) -> Option<String> {
    let file = last(name).to_ascii_lowercase();
    if file.contains("idx3") {
        return Some("IDX files are read only from a folder on this machine; put them there".into());
    }
    let file = match file.split_once(".tfrecord-") {
        Some(_) => "shard.tfrecord",
        None if file.starts_with("data_batch_") => "batch.pkl",
        None => &file,
    };
    let (_, form, advice) = FORMS.iter().find(|(extensions, ..)| ends_in(file, extensions))?;
    Some(format!("{form} cannot be read; {advice}"))
}

/// Whether a note counts files that an import has not read.
pub(crate) fn is_about_files(what: &str) -> bool {
    let form = what.split_once(" cannot be read; ").unzip().0;
    [ARCHIVES, HIDDEN].contains(&what) || FORMS.iter().any(|known| Some(known.1) == form)
}

pub(crate) fn is_known(name: &str) -> bool {
    advice(name).is_some()
}

/// Notes those of these files that are known to hold images or labels.
pub(crate) fn note(names: &[String], notes: &mut Notes) {
    for name in names {
        if let Some(advice) = advice(name) {
            notes.add(&advice, name);
        }
    }
}

/// Why a file that starts with these bytes is not a zip, tar or Parquet file.
pub(crate) fn why_no_container(name: &str, start: &[u8]) -> String {
    let text = String::from_utf8_lossy(start).trim_start().to_ascii_lowercase();
    let why = if start.is_empty() {
        "it is empty"
    } else if text.starts_with("version https://git-lfs") {
        "it is only a Git LFS pointer; fetch its contents with `git lfs pull`"
    } else if text.starts_with("<!doctype html") || text.starts_with("<html") {
        "it is a web page; download the file again"
    } else if ends_in(name, &TEXTS) {
        "it is not a folder; import the folder with the images, and name this file with --labels"
    } else if ends_in(name, &image_file::EXTENSIONS) {
        "it is one image, not a folder; import the folder that holds the class folders"
    } else if start.starts_with(b"PK\x07\x08") || start.starts_with(b"PK00") || ends_in(name, &["zip"]) {
        "it does not begin like a zip file; if it is split or self-extracting, unpack it, or join it with `zip -s 0`"
    } else {
        return advice(name).unwrap_or("it is neither a folder nor a zip, tar or Parquet file".into());
    };
    why.into()
}
