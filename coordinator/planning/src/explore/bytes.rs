//! Bytes that trainings read, compared with what they would have read without columns.
//!
//! Each training counts its images once, not once per epoch: with or without columns, a worker that caches
//! what it has read requests it only once.

use crate::build::Build;
use crate::findings::Findings;
use imgcalc_shared::format::Format;
use imgcalc_shared::profile::AccessProfile;
use imgcalc_shared::task::{Files, Trained};
use serde::{Deserialize, Serialize};

/// Bytes that one training read, and what it would have read without columns.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TrainingBytes {
    pub format: Format,
    /// Bytes requested from the base. Data that the worker already had from other trainings does not count.
    pub read: u64,
    /// Size of its images in bytes, if stored as separate files in this format. `None` until the format's profile is known.
    pub own_files: Option<f64>,
    /// Size of its images in bytes, if stored as JPEG files. `None` until the baseline's profile is known.
    pub jpeg: Option<f64>,
}

/// Totals for all trainings on formats. Trainings for the baselines are not included.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BytesRead {
    pub trainings: Vec<TrainingBytes>,
    /// Bytes requested from the base.
    pub read: u64,
    /// Bytes that separate files for each format would have taken.
    pub own_files: Option<f64>,
    /// Bytes that JPEG files would have taken if every training had read them.
    pub jpeg: Option<f64>,
    /// The JPEG files used for the comparison.
    pub reference: Option<Files>,
}

impl BytesRead {
    /// Adds up the bytes for finished trainings on formats.
    pub fn of<'a>(
        build: &Build,
        findings: &Findings,
        trained: impl IntoIterator<Item = (Format, &'a Trained)>,
    ) -> BytesRead {
        let images = [build.images.train, build.images.validation, build.images.test];
        let images: f64 = images.into_iter().map(f64::from).sum();
        let all = |access: &AccessProfile| images * access.batch.bytes;
        let whole = |(files, _): &&(Files, AccessProfile)| files.is_whole_jpeg();
        let reference = findings.files.first().filter(whole);
        let jpeg = reference.map(|(_, access)| all(access));
        let training = |(format, trained): (Format, &Trained)| TrainingBytes {
            format,
            read: trained.bytes_read,
            own_files: findings.access.get(&format).map(all),
            jpeg,
        };
        let trainings: Vec<TrainingBytes> = trained.into_iter().map(training).collect();
        let sum = |of: fn(&TrainingBytes) -> Option<f64>| -> Option<f64> {
            (!trainings.is_empty()).then(|| trainings.iter().map(of).sum())?
        };
        BytesRead {
            read: trainings.iter().map(|training| training.read).sum(),
            own_files: sum(|training| training.own_files),
            jpeg: sum(|training| training.jpeg),
            reference: reference.map(|(files, _)| *files),
            trainings,
        }
    }

    /// Bytes that separate files for each format would have taken, divided by the bytes read.
    pub fn own_files_ratio(&self) -> Option<f64> {
        self.times(self.own_files)
    }

    /// Bytes that JPEG files would have taken, divided by the bytes read.
    pub fn jpeg_ratio(&self) -> Option<f64> {
        self.times(self.jpeg)
    }

    fn times(&self, other: Option<f64>) -> Option<f64> {
        let times = other? / self.read as f64;
        times.is_finite().then_some(times)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;
    use imgcalc_shared::dataset::{ObjectRef, Subset};
    use imgcalc_shared::digest::Digest;
    use imgcalc_shared::profile::{Access, Timing};

    /// A build that uses 100 images.
    fn build() -> Build {
        let images = Subset::first(70, 20, 10);
        Build {
            images,
            ..testing::build()
        }
    }

    fn access(bytes: f64) -> AccessProfile {
        let timing = Timing {
            median_us: 1.0,
            p95_us: 1.0,
            repeats: 1,
            disturbance: 0.0,
            watts: None,
        };
        let access = Access {
            read: timing,
            decode: timing,
            transfer: timing,
            bytes,
        };
        AccessProfile {
            batch: access,
            single: access,
        }
    }

    fn trained(bytes_read: u64) -> Trained {
        Trained {
            weights: ObjectRef {
                key: String::new(),
                bytes: 0,
                digest: Digest::of(b""),
            },
            loss: 0.0,
            accuracy: 0.5,
            test_accuracy: None,
            top5_accuracy: None,
            guessing: 0.0,
            effective_images: None,
            detected: None,
            curve: Vec::new(),
            bytes_read,
            seconds: 1.0,
            batch_halved_to: None,
            image_seconds: None,
            mirrors: None,
            state: None,
        }
    }

    #[test]
    fn each_training_is_compared_with_its_own_files_and_with_jpeg_files() {
        let (dense, sparse): (Format, Format) =
            ("1x1-b8-k8-q20".parse().unwrap(), "1x1-b8-k4-q20".parse().unwrap());
        let mut findings = Findings::default();
        findings.access.insert(dense, access(100.0));
        findings.access.insert(sparse, access(40.0));
        findings.files.push(("jpeg-75".parse().unwrap(), access(300.0)));
        // The sparse format found all its data in the cache.
        let (first, second) = (trained(10_000), trained(0));
        let bytes = BytesRead::of(&build(), &findings, [(dense, &first), (sparse, &second)]);
        assert_eq!(bytes.read, 10_000);
        assert_eq!(bytes.own_files, Some(100.0 * 100.0 + 100.0 * 40.0));
        assert_eq!(bytes.jpeg, Some(2.0 * 100.0 * 300.0));
        assert_eq!(bytes.own_files_ratio(), Some(1.4));
        assert_eq!(bytes.jpeg_ratio(), Some(6.0));
        assert_eq!(bytes.trainings[1].own_files, Some(4_000.0));

        // Unknown sizes stay unknown, and there is no division by zero.
        findings.access.remove(&sparse);
        let bytes = BytesRead::of(&build(), &findings, [(dense, &first), (sparse, &second)]);
        assert_eq!(bytes.own_files, None);
        let bytes = BytesRead::of(&build(), &findings, [(sparse, &second)]);
        assert_eq!(bytes.jpeg_ratio(), None);
        assert_eq!(BytesRead::of(&build(), &Findings::default(), []).own_files, None);
    }
}
