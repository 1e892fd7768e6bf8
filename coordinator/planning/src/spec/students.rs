//! `[faster]`: a build with a model searches for speed.

use std::path::PathBuf;

use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::field::{FieldError, ensure, within};
use imgcalc_shared::model::Model;
use imgcalc_shared::net::{self, ScriptFacts, WeightsFacts, weights_file_key};
use imgcalc_shared::task::ModelAnswer;
use imgcalc_shared::training::{InputShape, Net, Normalisation, Representation};
use serde::{Deserialize, Serialize};

use crate::methods::model::ModelSetup;
use crate::methods::students::{Earlier, Faster, Student};
use crate::spec::preset::script_rate;

/// The learning rate for random weights.
const RATE: f64 = 0.004;
const STUDENTS_MAX: usize = 64;
/// About what ONNX Runtime does in a second on one core.
pub(crate) const FLOPS: f64 = 45e9;
/// A built-in net competes at a larger size only if it would take at most this share of the model's time.
const TIME_SHARE_MAX: f64 = 1.0 / 3.0;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct FasterSpec {
    /// Plain nets, each as its width and about the side of its pictures.
    pub plain: Vec<[u16; 2]>,
    /// Names of scripts in the base.
    pub pretrained: Vec<String>,
    /// Names of pretrained weights in the base, for built-in nets.
    pub weights: Vec<String>,
    /// About the sides of the pictures of both.
    pub pretrained_sides: Vec<u16>,
    /// Each student's budget of training time.
    pub seconds: f64,
    /// The most epochs, however many would fit into that.
    pub epochs: u32,
    /// Whether the model also competes in 8-bit integers, or on a GPU in float16.
    pub int8: bool,
    /// The number of images that the user has at once.
    pub batch: u32,
    /// The table with labels for the disputed images.
    pub labels: Option<PathBuf>,
    /// Whether a detector gets students.
    pub skip_empty: bool,
    /// A file with the students of an earlier search. They take the place of all others.
    pub earlier: Option<PathBuf>,
}

/// The contents of what `[faster]` names.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FasterFacts {
    pub scripts: Vec<ScriptFacts>,
    pub weights: Vec<WeightsFacts>,
    pub earlier: Option<Earlier>,
    pub labels: Vec<(u32, ModelAnswer)>,
}

impl Default for FasterSpec {
    fn default() -> FasterSpec {
        FasterSpec {
            plain: vec![[8, 14], [8, 28], [16, 28], [16, 42], [16, 56], [32, 42], [32, 56]],
            pretrained: Vec::new(),
            weights: Vec::new(),
            pretrained_sides: vec![56, 84, 112],
            seconds: 240.0,
            epochs: 200,
            int8: true,
            batch: Faster::USUAL_BATCH,
            labels: None,
            skip_empty: false,
            earlier: None,
        }
    }
}

impl FasterSpec {
    pub(crate) fn has_students(&self, model: &Model) -> bool {
        model.has_probabilities() || self.skip_empty && model.takes_students()
    }

    pub(crate) fn resolve(
        &self,
        facts: &FasterFacts,
        setup: &ModelSetup,
        model_seconds: f64,
    ) -> Result<Faster, FieldError> {
        within("seconds", self.seconds, 0.1..=86_400.0)?;
        within("epochs", self.epochs, 2..=10_000)?;
        within("batch", self.batch, 1..=Faster::BATCH_MAX)?;
        let allowed = "only a detector that is judged by `--loss images` can skip empty images";
        ensure(
            !self.skip_empty || setup.model.kind.detects() && setup.model.takes_students(),
            "skip_empty",
            true,
            allowed,
        )?;
        let count =
            self.plain.len() + (self.pretrained.len() + self.weights.len()) * self.pretrained_sides.len();
        ensure(
            count <= STUDENTS_MAX,
            "plain",
            format!("{count} students with the pretrained ones"),
            format!("at most {STUDENTS_MAX} are allowed"),
        )?;
        self.plain
            .as_flattened()
            .iter()
            .try_for_each(|&number| within("plain", number, 1..=512))?;
        self.pretrained_sides
            .iter()
            .try_for_each(|&side| within("pretrained_sides", side, 1..=1024))?;
        let size = setup.model.stored_size();
        let [rows, columns] = [size.height, size.width].map(|side| side as u16 / setup.block);
        let any_keep = |side: u16| {
            ((f64::from(side) / (f64::from(rows) * f64::from(columns)).sqrt()).round() as u16)
                .clamp(1, setup.block)
        };
        let keep = |side: u16| any_keep(side).min(setup.block - 1);
        let shape = |keep: u16| InputShape {
            channels: setup.model.channels,
            height: rows * keep,
            width: columns * keep,
        };
        let plain = |&[width, side]: &[u16; 2]| Student {
            net: Net::Plain { width },
            keep: keep(side),
            normalisation: Normalisation::default(),
            learning_rate: RATE,
            weights: None,
        };
        let mut all: Vec<Student> = self.plain.iter().map(plain).collect();
        for (name, script) in self.pretrained.iter().zip(&facts.scripts) {
            let name = format!("{name:?}");
            let allowed = format!(
                "the script has {} classes, but a student needs {}",
                script.classes,
                setup.student_outputs()
            );
            ensure(
                script.adapts || script.classes == setup.student_outputs(),
                "pretrained",
                &name,
                allowed,
            )?;
            let takes = |&keep: &u16| script.takes(shape(keep)).is_ok();
            let nearest = |&side: &u16| {
                (1..setup.block)
                    .filter(takes)
                    .min_by_key(|own| own.abs_diff(keep(side)))
            };
            let keeps: Vec<u16> = self.pretrained_sides.iter().filter_map(nearest).collect();
            let allowed = format!(
                "a student needs smaller pictures than the model, with its channels, but the script takes the sides {}",
                script.sides_text()
            );
            ensure(
                keeps.len() == self.pretrained_sides.len(),
                "pretrained",
                &name,
                allowed,
            )?;
            all.extend(keeps.into_iter().map(|keep| Student {
                net: script.net(),
                keep,
                normalisation: script.pretrained.unwrap_or_default(),
                learning_rate: script_rate(script).unwrap_or(RATE),
                weights: None,
            }));
        }
        for (name, weights) in self.weights.iter().zip(&facts.weights) {
            let refused = |allowed: String| FieldError::new("weights", format!("{name:?}"), allowed);
            let (Representation::Picture(normalisation), 3) = (weights.representation, weights.channels)
            else {
                return Err(refused("they must have been trained on colour pictures".into()));
            };
            let mut keeps: Vec<u16> = self.pretrained_sides.iter().copied().map(any_keep).collect();
            keeps.sort_unstable();
            for (nth, keep) in keeps.into_iter().enumerate() {
                let cost = net::facts(&weights.net, shape(keep), setup.student_outputs().max(1))
                    .map_err(|why| refused(why.to_string()))?;
                if nth == 0 || cost.flops as f64 / FLOPS <= TIME_SHARE_MAX * model_seconds {
                    all.push(Student {
                        net: weights.net.clone(),
                        keep,
                        normalisation,
                        learning_rate: RATE,
                        weights: Some(weights_file(weights.digest, weights.bytes)),
                    });
                }
            }
        }
        if let Some(earlier) = &facts.earlier {
            let is_whole = earlier.speedup > 0.0 && earlier.students.iter().all(|one| one.weights.is_some());
            ensure(
                is_whole && earlier.students.len() <= STUDENTS_MAX,
                "earlier",
                "the file",
                "it must be as `imgcalc find` wrote it",
            )?;
            let moved = |one: &Student| Student {
                keep: one.keep.clamp(1, setup.block),
                weights: one
                    .weights
                    .as_ref()
                    .map(|file| weights_file(file.digest, file.bytes)),
                ..one.clone()
            };
            all = earlier.students.iter().map(moved).collect();
        }
        let takes_students = self.has_students(&setup.model);
        let students = all
            .iter()
            .enumerate()
            .filter(|&(at, one)| takes_students && !all[..at].contains(one));
        let labels = facts.labels.iter().filter(|(image, _)| {
            setup.model.has_probabilities() && setup.outputs.is_empty() && *image >= setup.first_tested
        });
        Ok(Faster {
            students: students.map(|(_, one)| one.clone()).collect(),
            seconds: self.seconds,
            epochs: self.epochs,
            int8: self.int8,
            batch: Some(self.batch).filter(|&own| own != Faster::USUAL_BATCH),
            is_measured: true,
            earlier: facts
                .earlier
                .as_ref()
                .filter(|_| takes_students)
                .map(|own| own.speedup),
            labels: labels.cloned().collect(),
            model_seconds: model_seconds.max(1e-6),
        })
    }
}

fn weights_file(digest: Digest, bytes: u64) -> ObjectRef {
    ObjectRef {
        key: weights_file_key(&digest),
        bytes,
        digest,
    }
}
