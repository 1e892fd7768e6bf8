//! Takes some images through the steps of a package, and gives each a row. A bad image fails alone.

use super::cells;
use super::students::{Lessons, Student};
use crate::stages::clocks::{cpu_time, wall_time};
use anyhow::Context;
use bytes::Bytes;
use imgcalc_data::predict::{FULL_MASKS, Loaded, Nets, Row, Work, answer_cells, error_cells};
use imgcalc_infer::cascade::{Cascade, Progress};
use imgcalc_infer::net::Net;
use imgcalc_infer::planes::Prepared;
use imgcalc_infer::steps::{Step, Steps};
use imgcalc_infer::{Error, Image, Input, InputError, Prediction, Runtime};
use imgcalc_shared::model::AUDIT_SHARE;
use imgcalc_shared::package::Package;
use imgcalc_shared::predict::{Findings, Guess, Spent, Stage};
use imgcalc_shared::task::Failure;
use rayon::prelude::*;
use std::sync::Arc;

/// A GPU that fails on so many images at once is broken.
const FAILURES_MAX: usize = 8;

#[derive(Debug)]
pub(super) struct Lane {
    pub(super) runtime: Runtime,
    /// In the order in which they run.
    nets: Vec<Net>,
    cascade: Cascade,
    /// That of the last net.
    pub(super) package: Arc<Package>,
    pub(super) student: Option<Student>,
    pub(super) pace: Pace,
}

/// How a lane uses its machine.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pace {
    threads: usize,
    has_gpu: bool,
}

/// What a unit has given so far.
#[derive(Default)]
pub(super) struct Output {
    pub(super) rows: Vec<Row>,
    pub(super) findings: Findings,
    pub(super) lessons: Lessons,
}

/// An image that has no row yet.
pub(super) struct Open {
    pub(super) loaded: Loaded,
    /// `None` if its file cannot be read.
    pub(super) image: Option<Image>,
    /// See [`Work::has_full_masks`].
    has_full_masks: bool,
}

impl Pace {
    /// Seconds since some moment, in the unit of [`Findings`].
    pub(super) fn now(self) -> f64 {
        match (self.has_gpu, self.threads) {
            (false, 1) => cpu_time().as_secs_f64(),
            (false, threads) => wall_time().as_secs_f64() * threads as f64,
            (true, _) => wall_time().as_secs_f64() / super::LANES_OF_GPU as f64,
        }
    }

    /// On all cores, if the lane has more than one to itself.
    pub(super) fn each<T: Send>(
        self,
        images: &[&Open],
        work: impl Fn(&Image) -> Result<T, InputError> + Sync,
    ) -> Vec<Result<T, Error>> {
        let one = |open: &&Open| Ok(work(open.image.as_ref().ok_or(InputError::NotAFile)?)?);
        if self.has_gpu || self.threads > 1 {
            images.par_iter().map(one).collect()
        } else {
            images.iter().map(one).collect()
        }
    }

    /// One result for each image. The time is added to `spent`.
    pub(super) fn ask(
        self,
        net: &mut Net,
        images: &[&Open],
        spent: &mut Spent,
    ) -> Result<Vec<Result<Prediction, Error>>, Failure> {
        let start = self.now();
        let mut inputs: Vec<Prepared> = Vec::new();
        let package = &net.package;
        let prepared = self.each(images, |image| image.prepare(package));
        let errors: Vec<Option<Error>> = prepared
            .into_iter()
            .map(|own| own.map(|input| inputs.push(input)).err())
            .collect();
        let predictions = if inputs.is_empty() {
            Vec::new()
        } else {
            net.predict_each(&inputs)
        };
        let mut failures = predictions
            .iter()
            .filter_map(|own| own.as_ref().err().filter(|why| matches!(why, Error::Runtime(_))));
        if let Some(why) = failures.nth(FAILURES_MAX - 1).filter(|_| self.has_gpu) {
            return Err(Failure::machine(format!("the GPU fails on many images: {why}")));
        }
        spent.add(Spent {
            images: inputs.len() as u64,
            seconds: self.now() - start,
        });
        let mut predictions = predictions.into_iter();
        Ok(errors
            .into_iter()
            .filter_map(|error| error.map(Err).or_else(|| predictions.next()))
            .collect())
    }
}

impl Open {
    fn new(work: &Work, mut loaded: Loaded, package: &Arc<Package>, findings: &mut Findings) -> Open {
        findings.from_columns += u64::from(loaded.values.is_some());
        let image = loaded
            .values
            .take()
            .map(|values| Image::new(Input::Values(values), package));
        let mut open = Open {
            loaded,
            image,
            has_full_masks: work.has_full_masks(),
        };
        open.take_file(work, package, findings);
        open
    }

    /// Once it has been read, the file takes the place of the values.
    fn take_file(&mut self, work: &Work, package: &Arc<Package>, findings: &mut Findings) {
        if let Some(read) = &self.loaded.file {
            findings.bytes_read += read.as_ref().map_or(0, |file| file.len() as u64);
            self.image = read
                .as_ref()
                .ok()
                .map(|file| Image::new(Input::File(file.clone()), package).with_white(work.white()));
        }
    }

    /// Reads the files of those that have only values.
    pub(super) fn fetch(
        work: &Work,
        mut images: Vec<&mut Open>,
        package: &Arc<Package>,
        findings: &mut Findings,
    ) -> anyhow::Result<()> {
        images.retain(|open| open.loaded.file.is_none());
        work.fetch(images.iter_mut().map(|open| &mut open.loaded).collect())?;
        images
            .into_iter()
            .for_each(|open| open.take_file(work, package, findings));
        Ok(())
    }
}

impl Lane {
    pub(super) fn open(
        runtime: &Runtime,
        nets: &Nets,
        files: &[Bytes],
        threads: usize,
    ) -> anyhow::Result<Lane> {
        let (last, early) = files.split_first().context("the request names no net")?;
        let steps = match nets {
            Nets::Model(package) => Steps::of(
                runtime,
                runtime.open_described(last, *package.clone())?,
                early,
                AUDIT_SHARE,
            )?,
            Nets::Package(_) => Steps::open(runtime, last, AUDIT_SHARE)?.after(runtime, early)?,
        };
        Ok(Lane {
            runtime: runtime.clone(),
            package: Arc::new(steps.last.package.clone()),
            nets: steps.early.into_iter().chain([steps.last]).collect(),
            cascade: steps.cascade,
            student: None,
            pace: Pace {
                threads,
                has_gpu: runtime.has_gpu_batches(),
            },
        })
    }

    pub(super) fn last_net(&mut self) -> &mut Net {
        &mut self.nets[self.cascade.last()]
    }

    /// Adds what these images of a unit give.
    pub(super) fn answer(
        &mut self,
        work: &Work,
        unit: usize,
        images: Vec<Loaded>,
        output: &mut Output,
    ) -> anyhow::Result<()> {
        let package = self
            .student
            .as_ref()
            .map_or(&self.package, |student| &student.pictures);
        let images: Vec<Open> = images
            .into_iter()
            .map(|loaded| Open::new(work, loaded, package, &mut output.findings))
            .collect();
        match work.stage() {
            Stage::Package => self.through_steps(work, images, true, output),
            Stage::Model { .. } => self.through_steps(work, images, false, output),
            Stage::Teach { .. }
            | Stage::TeachUnsure(..)
            | Stage::Prove(_)
            | Stage::Cascade(_)
            | Stage::Learn(_) => self.with_student(work, unit, images, output),
        }
    }

    fn through_steps(
        &mut self,
        work: &Work,
        mut images: Vec<Open>,
        trusts_students: bool,
        output: &mut Output,
    ) -> anyhow::Result<()> {
        let findings = &mut output.findings;
        let has_students = self.package.students.is_some();
        let begin = |open: &Open| {
            let is_audited = has_students && trusts_students && open.loaded.is_drawn(AUDIT_SHARE);
            let mut progress = Progress::new(is_audited.then_some(()));
            if !trusts_students {
                progress.distrust_students();
            }
            Ok(progress)
        };
        let mut all: Vec<Result<Progress<()>, Error>> = images.iter().map(begin).collect();
        let last = self.cascade.last();
        for (step, net) in self.nets.iter_mut().enumerate() {
            let is_due: Vec<bool> = all
                .iter()
                .map(|own| own.as_ref().is_ok_and(|own| self.cascade.next(own) == Some(step)))
                .collect();
            let due = || (0..is_due.len()).filter(|&at| is_due[at]);
            if step == last && has_students {
                let unsure = images
                    .iter_mut()
                    .zip(&is_due)
                    .filter_map(|(open, is_due)| is_due.then_some(open));
                Open::fetch(work, unsure.collect(), &self.package, findings)?;
            }
            let spent = if step == last {
                &mut findings.model
            } else {
                &mut findings.student
            };
            let predictions = self
                .pace
                .ask(net, &due().map(|at| &images[at]).collect::<Vec<_>>(), spent)?;
            for (at, prediction) in due().zip(predictions) {
                let Ok(progress) = &mut all[at] else { continue };
                let audited =
                    match prediction.and_then(|prediction| self.cascade.record(progress, step, prediction)) {
                        Ok(audited) => audited,
                        Err(why) => {
                            let audited = self.cascade.record_error(progress, &why);
                            all[at] = Err(why);
                            audited
                        }
                    };
                if let Some(((), difference)) = audited {
                    let [before, classes] = difference.classes;
                    findings.classes.push(before);
                    findings.guesses.push(Guess {
                        confidence: 1.0,
                        classes,
                    });
                }
            }
        }
        for (open, progress) in images.iter().zip(all) {
            let answer =
                progress.map(|own| own.into_latest().expect("the last step answers all that is left"));
            let named = |step: usize| {
                if step == last {
                    Step::Last
                } else {
                    Step::Early(self.nets[step].package.format.keep())
                }
            };
            self.add_row(
                open,
                answer.map(|(step, prediction)| (named(step), prediction)),
                output,
            );
        }
        Ok(())
    }

    pub(super) fn add_row(
        &self,
        open: &Open,
        answer: Result<(Step, Prediction), Error>,
        output: &mut Output,
    ) {
        let mut row = match (&open.loaded.file, answer) {
            (Some(Err(why)), _) => open.loaded.row(error_cells(why)),
            (_, Err(why)) => {
                let mut row = open.loaded.row(error_cells(&why.to_string()));
                row.is_passing = matches!(why, Error::Runtime(_));
                row
            }
            (_, Ok((step, mut prediction))) => {
                let size = open.image.as_ref().and_then(Image::size);
                size.into_iter()
                    .for_each(|size| prediction.restore(&self.package, size));
                let mut cells = cells::of(&prediction, &self.package, size);
                if open.has_full_masks
                    && let Some(masks) =
                        size.and_then(|size| cells::full_masks(&prediction, &self.package, size))
                {
                    cells.insert(FULL_MASKS.into(), masks);
                }
                let mut row = open.loaded.row(answer_cells(cells, &step.to_string()));
                row.is_by_student = step != Step::Last;
                output.findings.answered += 1;
                row
            }
        };
        let levels = open.image.as_ref().and_then(Image::levels);
        row.levels = levels.map(|levels| (levels.brightest, levels.white));
        output.rows.push(row);
    }
}
