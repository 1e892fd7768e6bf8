//! Records what an import has finished, so that it can be resumed after an interruption.
//!
//! For each row group whose pixels are in the base, there is one small sealed object. Its key contains the
//! digest of everything the pixels depend on: the source's files as they are now, and the options. The same
//! command finds these records and resumes after the last one; a different command does not, nor does the same
//! one after the source has changed. The records are deleted when the dataset is complete. Each record is
//! checked, and everything from the first invalid one on is imported again. A record from a newer release stops the import.

use crate::Base;
use crate::base::unreadable;
use crate::dataset::CONTENT;
use crate::files::shape::is_row_group;
use crate::sources::loaded::Remarks;
use crate::sources::options::Options;
use crate::sources::source::{Part, Shape};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::envelope;
use imgcalc_shared::task::Failure;
use serde::{Deserialize, Serialize};

/// The folder with the records of all unfinished imports.
pub(crate) const RECORDS: &str = "datasets/imports";

const WHAT: &str = "imgcalc-import";
const VERSION: u32 = 1;
/// Names the order of the images. Row groups that were written in another order cannot be continued.
const ORDER: &str = "interleaved";
/// The first release that decodes and scales as this one does. Its row groups can be continued.
pub(super) const DECODERS: &str = "0.1.0";
/// Maximum size of a record, in bytes: enough for a row group's worth of left-out images with their reasons.
const RECORD_BYTES_MAX: u64 = 256 << 20;

/// One finished row group. The images in it follow from the order of the candidates and from those left out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Record {
    /// The pixels of the row group.
    pub(super) object: ObjectRef,
    /// Whether no candidates remain after it.
    pub(super) last: bool,
    /// Candidates left out since the previous row group.
    pub(super) left_out: Vec<LeftOut>,
    /// Remarks on the images in the row group.
    pub(super) remarks: Remarks,
}

/// A candidate that could not be used.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LeftOut {
    pub(super) part: Part,
    /// Index in its part of the source.
    pub(super) index: u32,
    pub(super) reason: String,
}

/// The folder with the records of one import.
pub(super) struct Records {
    folder: String,
}

impl Records {
    /// The records for this source and these options.
    pub(super) fn of(listing: Digest, shape: Shape, row_group: u32, options: &Options) -> Records {
        let inputs = (
            DECODERS,
            listing,
            shape.size,
            shape.fit,
            shape.channels,
            row_group,
        );
        let options = (
            options.seed,
            options.limit,
            options.refuse_bad,
            options.split.to_string(),
        );
        let digest = Digest::of_value(&(WHAT, VERSION, ORDER, inputs, options));
        Records {
            folder: format!("{RECORDS}/{digest}"),
        }
    }

    fn key(&self, group: u32) -> String {
        format!("{}/rg-{group:05}", self.folder)
    }

    /// Stores the record of a row group. Must be called only after its pixels are in the base.
    pub(super) fn put(&self, base: &Base, group: u32, record: &Record) -> Result<(), Failure> {
        let bytes = envelope::seal_densely(WHAT, VERSION, record);
        base.put(&self.key(group), bytes).map(|_| ())
    }

    /// The record of a row group, if it is valid and its pixels exist.
    pub(super) fn get(&self, base: &Base, group: u32) -> Result<Option<Record>, Failure> {
        let key = self.key(group);
        let Some(length) = base.head(&key)? else {
            return Ok(None);
        };
        match self.checked(base, &key, length)? {
            Ok(record) => Ok(Some(record)),
            Err(why) => {
                self.distrust(base, group, &why);
                Ok(None)
            }
        }
    }

    /// Logs that a record cannot be used.
    pub(super) fn distrust(&self, base: &Base, group: u32, why: &str) {
        tracing::warn!(
            key = self.key(group),
            base = base.url(),
            why,
            "a record of an interrupted import cannot be used: its row group and all later ones will be imported again"
        );
    }

    pub(super) fn clear(&self, base: &Base) -> Result<(), Failure> {
        for (key, _) in base.list(&self.folder)? {
            let name = key.strip_prefix(&format!("{}/", self.folder));
            if name.is_some_and(is_row_group) {
                base.delete(&key)?;
            }
        }
        Ok(())
    }

    fn checked(&self, base: &Base, key: &str, length: u64) -> Result<Result<Record, String>, Failure> {
        if length > RECORD_BYTES_MAX {
            return Ok(Err(format!(
                "it has {length} bytes, but at most {RECORD_BYTES_MAX} are allowed"
            )));
        }
        let record: Record = match envelope::open(WHAT, VERSION, &base.get(key)?) {
            Ok(record) => record,
            Err(error) if error.is_newer() => {
                let subject = format!("the record {key} of an interrupted import in {}", base.url());
                return Err(unreadable::failure(subject, "is", &error));
            }
            Err(error) => return Ok(Err(error.to_string())),
        };
        let object = &record.object;
        // The content is verified whenever it is read. Here it is enough that the object exists with the
        // right length.
        if object.key != format!("{CONTENT}/{}", object.digest) {
            return Ok(Err(format!("{:?} is not the key of a pixel object", object.key)));
        }
        match base.head(&object.key)? {
            Some(bytes) if bytes == object.bytes => Ok(Ok(record)),
            Some(bytes) => Ok(Err(format!(
                "{} has {bytes} bytes, not {}",
                object.key, object.bytes
            ))),
            None => Ok(Err(format!("{} is missing", object.key))),
        }
    }
}

impl LeftOut {
    pub(super) fn is(&self, part: Part, index: u32) -> bool {
        (self.part, self.index) == (part, index)
    }
}
