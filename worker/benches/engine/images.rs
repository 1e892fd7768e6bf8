//! Imports the pictures into a base on this machine's disk, as users do.

use crate::SIDE;
use imgcalc_bench::Bench;
use imgcalc_data::Base;
use imgcalc_data::import::{Options, import};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::Size;
use std::path::Path;
use tempfile::TempDir;

/// A base in a temporary folder, and the dataset in it.
pub struct Imported {
    _folder: TempDir,
    pub url: String,
    pub manifest: Manifest,
}

impl Imported {
    /// Imports class folders of pictures, with columns for these formats.
    pub fn new(bench: &Bench, pictures: &Path, columns: &[&str]) -> anyhow::Result<Imported> {
        let folder = tempfile::tempdir_in(&bench.folder)?;
        let url = format!("file://{}", folder.path().display());
        let options = Options {
            source: pictures.into(),
            name: "pictures".into(),
            size: Some(Size {
                height: SIDE.into(),
                width: SIDE.into(),
            }),
            columns: columns
                .iter()
                .map(|text| text.parse())
                .collect::<Result<_, _>>()?,
            refuse_bad: true,
            ..Options::default()
        };
        let manifest = import(&Base::open(&url)?, &options, &())?.manifest;
        Ok(Imported {
            _folder: folder,
            url,
            manifest,
        })
    }
}
