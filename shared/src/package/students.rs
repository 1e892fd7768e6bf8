//! The students in a model's package. Each is a package of its own, in a field that readers of ONNX skip.
//!
//! ```text
//!     the model's file · field 1000 for each student, in order · the seal, whose checksum covers all before it
//! ```

use super::{BadPackage, InputType, Package, Variant, seal};
use crate::dataset::Truth;
use crate::digest::Digest;
use crate::fit::Fit;
use crate::format::Format;
use crate::model::{Calibration, Model};
use crate::task::{Cascade, TaskId};
use prost::Message;
use serde::{Deserialize, Serialize};

/// The small nets that answer before a model, one after the other.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Students {
    /// The keep of each one's format, which is otherwise the package's. They grow strictly.
    pub keeps: Vec<u16>,
    /// The lowest [`Model::confidence`] at which a student answers.
    pub threshold: f32,
    /// The limit on the share of all images that a student answers otherwise than the model would.
    pub changes_max: f64,
    /// Whether the proof also holds if the model gets the format's picture instead of the original.
    pub takes_converted: bool,
    /// The answers that students may not give, sorted. If the first student that is sure has one, the model gets the image.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deferred: Vec<Vec<u16>>,
    /// If one of these classes is that student's [second guess](Model::second_guess), the model gets the image too, unless the
    /// confidence is above the class's own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub watched: Vec<(u16, f32)>,
    /// The [classes](crate::model::Model::classes_in) that can raise the audit's alarm, each with the least recall.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub protected: Vec<(u16, f64)>,
    /// Whether they get their values straight from a JPEG file's lowest frequencies, and not from its pixels.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub scaled_jpeg: bool,
    /// For a detector, the least recall of the images with any object, which can raise the alarm too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recall: Option<f64>,
    /// For each student, the map to the model's scale. It applies once the student's answer stands. Empty before version 0.5.0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calibrations: Vec<Calibration>,
}

/// See [`Package::shown`].
#[derive(Serialize)]
struct ShownPackage {
    #[serde(flatten)]
    rest: Package,
    #[serde(skip_serializing_if = "Option::is_none")]
    students: Option<ShownStudents>,
}

#[derive(Serialize)]
struct ShownStudents {
    deferred: Vec<Vec<u16>>,
    watched: Vec<(u16, f32)>,
    protected: Vec<(u16, f64)>,
    #[serde(flatten)]
    rest: Students,
}

#[derive(Clone, PartialEq, Message)]
struct Attached {
    #[prost(bytes = "vec", repeated, tag = "1000")]
    files: Vec<Vec<u8>>,
}

impl Cascade {
    /// What a package says about its students, if it has any. See [`Students`] for the arguments.
    pub fn described(&self, changes_max: f64, takes_converted: bool) -> Option<Students> {
        (!self.students.is_empty()).then(|| Students {
            keeps: self.keeps.clone(),
            threshold: self.threshold,
            changes_max,
            takes_converted,
            deferred: self.deferred.clone(),
            watched: self.watched.clone(),
            protected: Vec::new(),
            scaled_jpeg: self.scaled_jpeg,
            recall: None,
            calibrations: self.calibrations.clone(),
        })
    }
}

impl Students {
    /// The students' packages in the file of a model's package.
    pub fn files(file: &[u8]) -> Result<Vec<Vec<u8>>, BadPackage> {
        let attached = Attached::decode(file).map_err(|error| BadPackage::Invalid(error.to_string()))?;
        Ok(attached.files)
    }

    /// Whether clients of version 0.3.0 know all its fields. They refuse any other.
    fn suit_first_clients(&self) -> bool {
        self.deferred.is_empty()
            && self.watched.is_empty()
            && self.protected.is_empty()
            && !self.scaled_jpeg
            && self.recall.is_none()
            && self.calibrations.is_empty()
    }

    pub(super) fn check(&self, package: &Package) -> Result<(), String> {
        let model = package.model.as_ref();
        let suits = model.is_some_and(|model| {
            model.takes_students() && model.whole_files && model.stored_size() == package.size
        });
        if !suits || package.reads_pixels() || package.codebook.is_some() {
            return Err("its students do not suit its model".into());
        }
        let most = package.format.keep();
        let are_prefixes = self.keeps.iter().all(|keep| (1..=most).contains(keep));
        if self.keeps.is_empty() || !are_prefixes || !self.keeps.is_sorted_by(|a, b| a < b) {
            return Err(format!(
                "the keeps of its students are {:?}, but must grow from at least 1 to at most {most}",
                self.keeps
            ));
        }
        if !(self.threshold >= 0.0 && self.changes_max > 0.0 && self.changes_max < 1.0) {
            return Err(
                "its students need a threshold of at least 0, and a limit on changes above 0 and below 1"
                    .into(),
            );
        }
        let is_class = |class: &u16| usize::from(*class) < package.classes.len().max(2);
        if !self.deferred.is_sorted() || !self.deferred.iter().flatten().all(is_class) {
            return Err("its deferred answers must be sorted, and consist of its classes".into());
        }
        if !self
            .watched
            .iter()
            .all(|(class, most)| is_class(class) && (0.0..=1.0).contains(most))
        {
            return Err("it can watch only its own classes, with confidences from 0 to 1".into());
        }
        if ![0, self.keeps.len()].contains(&self.calibrations.len())
            || !self.calibrations.iter().all(Calibration::is_valid)
        {
            return Err("each student's calibration must be a monotone map between probabilities".into());
        }
        let is_recall = |recall: f64| recall > 0.0 && recall < 1.0;
        let detects = model.is_some_and(|model| model.kind.detects());
        // A detector need not name its classes.
        let is_valid = |(class, recall): &(u16, f64)| (detects || is_class(class)) && is_recall(*recall);
        if detects && self.takes_converted {
            return Err("a detector with students takes no converted files".into());
        }
        if !self.protected.iter().all(is_valid) || !self.recall.is_none_or(is_recall) {
            return Err("it can protect only its own classes, with recalls above 0 and below 1".into());
        }
        Ok(())
    }

    /// Refuses a file that has other students than these.
    pub(super) fn check_file(&self, package: &Package, file: &[u8]) -> Result<(), BadPackage> {
        let files = Students::files(file)?;
        if files.len() != self.keeps.len() {
            return Err(BadPackage::Invalid(format!(
                "it describes {} students, but has {}",
                self.keeps.len(),
                files.len()
            )));
        }
        let outputs = package
            .model
            .as_ref()
            .map(|model| model.student_outputs(package.classes.len()));
        let shape = (package.size, package.channels, outputs);
        for (file, &keep) in files.iter().zip(&self.keeps) {
            let student = seal::open(file)?;
            student.check().map_err(BadPackage::Invalid)?;
            let is_plain =
                student.model.is_none() && student.variant.finds == Truth::Classes && !student.reads_pixels();
            if !is_plain
                || (student.size, student.channels, Some(student.classes.len())) != shape
                || package.format.prefix(keep) != Some(student.format)
            {
                return Err(BadPackage::Invalid(format!(
                    "its student for keep {keep} is not a classifier with its format, size, channels and classes"
                )));
            }
        }
        Ok(())
    }
}

impl Package {
    /// The description as programs get it, in which the students' lists of classes are present even if they are empty. The file leaves
    /// those out, because released hosts refuse a file that they would not write byte for byte.
    pub fn shown(&self) -> impl Serialize + use<> {
        self.shown_if(true)
    }

    /// The same for a host's clients, some of which would refuse the lists.
    pub fn shown_to_clients(&self) -> impl Serialize + use<> {
        self.shown_if(!self.students.as_ref().is_some_and(Students::suit_first_clients))
    }

    fn shown_if(&self, has_lists: bool) -> ShownPackage {
        let mut rest = self.clone();
        let students = rest
            .students
            .take_if(|_| has_lists)
            .map(|mut rest| ShownStudents {
                deferred: std::mem::take(&mut rest.deferred),
                watched: std::mem::take(&mut rest.watched),
                protected: std::mem::take(&mut rest.protected),
                rest,
            });
        ShownPackage { rest, students }
    }

    /// The description of a model's package, without names, students and what was measured.
    pub fn of_model(
        model: &Model,
        format: Format,
        input: InputType,
        dataset: Digest,
        task: TaskId,
    ) -> Package {
        let (size, fit) = if input == InputType::Pixels {
            (model.size, Fit::Stretch)
        } else {
            (model.stored_size(), Fit::Model(model.storing()))
        };
        Package {
            name: String::new(),
            format,
            size,
            fit: fit.with_white(model.white),
            channels: model.channels,
            classes: Vec::new(),
            accuracy: 0.0,
            images: 0,
            dataset,
            task,
            first: None,
            codebook: None,
            students: None,
            variant: Variant {
                finds: if model.kind.detects() {
                    Truth::Boxes
                } else {
                    Truth::Classes
                },
                input,
                ..Variant::default()
            },
            model: Some(model.clone()),
        }
    }

    /// The package of a model, from its file and the packages of its students in order.
    pub fn around_with(&self, model: &[u8], students: &[&[u8]]) -> Vec<u8> {
        let files = students.iter().map(|file| file.to_vec()).collect();
        self.around(&[model, &Attached { files }.encode_to_vec()].concat())
    }

    /// Returns the reason if its model must not get the format's pictures.
    pub fn check_converted(&self) -> Result<(), String> {
        if self
            .students
            .as_ref()
            .is_some_and(|students| !students.takes_converted)
        {
            return Err(
                "this model's limit was not proved for converted images; send the original image files"
                    .into(),
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn programs_see_the_lists_of_classes_that_the_file_leaves_out() {
        let digest = Digest::of(b"");
        let first = json!({"keeps": [2], "threshold": 0.5, "changes_max": 0.01, "takes_converted": false});
        let mut package: Package = serde_json::from_value(json!({
            "name": "n", "format": "1x1-b8-k4-q20", "size": {"height": 8, "width": 8}, "channels": 1, "classes": [],
            "accuracy": 0, "images": 0, "dataset": digest, "task": digest, "students": first,
        }))
        .unwrap();
        assert_eq!(json!(package)["students"], first);
        assert_eq!(json!(package.shown_to_clients()), json!(package));
        assert_eq!(json!(package.shown())["students"]["protected"], json!([]));

        package.students.as_mut().unwrap().protected.push((1, 0.75));
        let text = serde_json::to_string(&package.shown_to_clients()).unwrap();
        assert!(
            text.contains(r#""deferred":[],"watched":[],"protected":[[1,0.75]]"#),
            "{text}"
        );
        assert_eq!(serde_json::from_str::<Package>(&text).unwrap(), package);
    }
}
