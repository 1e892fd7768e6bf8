//! The name of a build stands for the format that it recommends. Loaders have no ledger, so storing a dataset in that format
//! leaves a note beside the dataset. The name then means the same until the dataset is stored for that build again.

use crate::Base;
use crate::base::unreadable;
use crate::files::shape::{is_build_id, is_digest};
use imgcalc_shared::dataset::{Manifest, is_name};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::envelope;
use imgcalc_shared::format::{BadFormat, Format};
use imgcalc_shared::task::Failure;
use std::str::FromStr;

const WHAT: &str = "imgcalc-format-name";
const VERSION: u32 = 1;

/// A format as a user gives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NamedFormat {
    Format(Format),
    /// A name or an id.
    Build(String),
}

impl FromStr for NamedFormat {
    type Err = BadFormat;

    /// Text that starts like a format, as `1x1` does, keeps the error of a mistyped format.
    fn from_str(text: &str) -> Result<NamedFormat, BadFormat> {
        if is_name(text) && !matches!(text.as_bytes(), [b'0'..=b'9', b'x' | b'X', b'0'..=b'9', ..]) {
            return Ok(NamedFormat::Build(text.into()));
        }
        text.parse().map(NamedFormat::Format)
    }
}

impl NamedFormat {
    /// The format, among those in which the dataset of this name is stored.
    pub fn stored(&self, base: &Base, dataset: &str) -> Result<Format, Failure> {
        match self {
            NamedFormat::Format(format) => Ok(*format),
            NamedFormat::Build(build) => format_for(base, &super::load_by_name(base, dataset)?, build),
        }
    }
}

fn key(dataset: &Manifest, build: &str) -> String {
    format!("datasets/{}/formats/{build}", dataset.digest)
}

/// The dataset in the key of such a note, or of the one that an import leaves.
pub fn dataset_of(key: &str) -> Option<Digest> {
    let (dataset, rest) = key.strip_prefix("datasets/")?.split_once('/')?;
    let is_note = match rest.split_once('/')? {
        ("formats", build) => is_name(build) || is_build_id(build),
        ("sources", source) => is_digest(source),
        _ => false,
    };
    dataset.parse().ok().filter(|_| is_note && is_digest(dataset))
}

/// Notes that the dataset is stored in this format for this build.
pub fn name_format(base: &Base, dataset: &Manifest, build: &str, format: Format) -> Result<(), Failure> {
    base.put(&key(dataset, build), envelope::seal(WHAT, VERSION, &format))
        .map(drop)
}

/// What [`name_format`] has noted.
pub fn format_for(base: &Base, dataset: &Manifest, build: &str) -> Result<Format, Failure> {
    let key = key(dataset, build);
    if !base.exists(&key)? {
        return Err(Failure::bad_data(format!(
            "{build:?} is not a format such as 1x1-b32-k3-q50; if it is a build, first run `imgcalc data columns {} --base {} --format {build}`",
            dataset.name,
            base.url()
        )));
    }
    envelope::open(WHAT, VERSION, &base.get(&key)?)
        .map_err(|why| unreadable::failure(format!("{key} in {}", base.url()), "is", &why))
}
