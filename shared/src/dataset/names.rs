//! The names that the images of a dataset had in its source: a sealed list, in the order of the images.

use super::Manifest;
use crate::envelope::{self, BadEnvelope};

const WHAT: &str = "imgcalc-image-names";
const VERSION: u32 = 1;

/// Serialises the names of all images.
pub fn seal_image_names(names: &[&str]) -> Vec<u8> {
    envelope::seal_densely(WHAT, VERSION, &names)
}

impl Manifest {
    /// Reads the bytes of [`Manifest::names`].
    pub fn parse_image_names(&self, bytes: &[u8]) -> Result<Vec<String>, BadEnvelope> {
        let names: Vec<String> = envelope::open_long(WHAT, VERSION, bytes)?;
        if names.len() != self.splits.total() as usize {
            return Err(BadEnvelope::Content("the names do not cover the images".into()));
        }
        Ok(names)
    }
}
