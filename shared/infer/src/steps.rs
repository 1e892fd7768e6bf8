//! Opens a package: its nets, the cascade that joins them, and its audit.

use std::fmt;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use imgcalc_shared::package::{Package, Students};

use crate::audit::{Audit, check_share};
use crate::cascade::Cascade;
use crate::net::Net;
use crate::{Error, Runtime};

#[derive(Debug)]
pub struct Steps {
    /// In the order in which they run.
    pub early: Vec<Net>,
    pub last: Net,
    pub cascade: Cascade,
    /// Only students have one.
    pub audit: Option<Arc<Audit>>,
}

/// A step as users see it: `keep-2`, or `model`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// A student, or an early net of `deploy --incremental`, with the keep that it reads.
    Early(u16),
    Last,
}

impl Steps {
    /// From the file of a package, with any students in it. The audit takes this share of the images.
    pub fn open(runtime: &Runtime, file: &[u8], audit_share: f64) -> Result<Steps, Error> {
        check_share(audit_share)?;
        let last = runtime.open(file)?;
        let students = last.package.students.as_ref().map(|_| Students::files(file));
        Steps::of(
            runtime,
            last,
            &students.transpose()?.unwrap_or_default(),
            audit_share,
        )
    }

    /// From the last net, and the files of the students that its description lists.
    pub fn of(
        runtime: &Runtime,
        last: Net,
        files: &[impl AsRef<[u8]>],
        audit_share: f64,
    ) -> Result<Steps, Error> {
        let mut steps = Steps {
            early: Vec::new(),
            last,
            cascade: Cascade::default(),
            audit: None,
        };
        let package = &steps.last.package;
        if let (Some(students), Some(model)) = (&package.students, &package.model) {
            for student in files {
                steps.early.push(runtime.open_student(student.as_ref(), model)?);
            }
            let audit = Audit::new(package.name.clone(), audit_share, students.changes_max);
            steps.audit = Some(Arc::new(if model.kind.detects() {
                audit.by_object(&package.classes, &students.protected, students.recall)
            } else {
                audit.by_class(&package.classes, &students.protected)
            }));
            steps.cascade = Cascade::of_students(model, students);
        }
        Ok(steps)
    }

    /// Adds the early nets of `deploy --incremental`, in the order of [`read`].
    pub fn after(mut self, runtime: &Runtime, files: &[impl AsRef<[u8]>]) -> Result<Steps, Error> {
        let geometry = |own: &Package| (own.size, own.fit, own.channels, own.dataset);
        let mut thresholds = Vec::new();
        for file in files {
            let later = &self.early.first().unwrap_or(&self.last).package;
            let Some(link) = &later.first else { break };
            let net = runtime.open(file.as_ref())?;
            let own = &net.package;
            if own.name != link.model
                || Some(own.format) != later.format.prefix(link.keep)
                || geometry(own) != geometry(later)
            {
                return Err(Error::EarlyStep(link.model.clone()));
            }
            thresholds.insert(0, link.threshold);
            self.early.insert(0, net);
        }
        if let Some(link) = &self.last.package.first {
            if thresholds.is_empty() {
                return Err(Error::EarlyStep(link.model.clone()));
            }
            self.cascade = Cascade::incremental(thresholds);
        }
        Ok(self)
    }
}

/// Reads `net.onnx`, and then any early nets that it names: `net.first.onnx`, `net.first-2.onnx` and so on. The loss has been
/// tested without the earliest ones too, so they may be missing.
pub fn read(path: &Path) -> Result<(Vec<u8>, Vec<Vec<u8>>), Error> {
    let last = std::fs::read(path).map_err(|cause| Error::Read {
        path: path.into(),
        cause,
    })?;
    let mut early: Vec<Vec<u8>> = Vec::new();
    while Package::open(early.last().unwrap_or(&last))?.first.is_some() {
        let path = path.with_extension(match early.len() {
            0 => "first.onnx".into(),
            count => format!("first-{}.onnx", count + 1),
        });
        match std::fs::read(&path) {
            Ok(file) => early.push(file),
            Err(cause) if cause.kind() == ErrorKind::NotFound => break,
            Err(cause) => return Err(Error::Read { path, cause }),
        }
    }
    Ok((last, early))
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Early(keep) => write!(f, "keep-{keep}"),
            Step::Last => f.write_str("model"),
        }
    }
}
