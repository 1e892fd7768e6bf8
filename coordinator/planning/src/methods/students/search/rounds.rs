//! The trainings of students. Time goes to those that make the fastest cascades, for as long as it raises their speed.
//!
//! ```text
//! pretrained nets ─▶ features ─▶ fitted heads ─┬▶ the 4 most hopeful learn on ─▶ the 2 most hopeful learn on
//! small nets ─▶ a sixteenth of their budget ───┘  (at most one pretrained net in each leg)
//!   one goes first, and the others only if it keeps up with the heads
//! students of an earlier search ─▶ tried ─▶ only if they have become slower, they learn on in the same way
//! ```
//!
//! Each leg is a whole training, whose rate falls to zero. While the rate is high, a student cannot be judged.

pub(crate) mod judge;

use std::ops::Range;

use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::profile::class_has_gpu;
use imgcalc_shared::task::{
    Backbone, CascadeStep, FasterStep, LastStep, Lessons, ModelStep, Outcome, Start, StepCost, TaskId,
    TrainTask,
};

use super::images_for_choosing;
use super::tasks::{self, Clock, FACTOR, LESSON_IMAGES, Trial, Trials, flat, optional};
use crate::methods::model::runs::Runner;
use crate::methods::students::estimate::{Estimate, Estimator};
use crate::methods::students::{Faster, LEGS, Student, recipe};
use crate::plan::pending::{Pending, all, both};
use judge::Judged;

/// Maximum numbers of images on which students are judged, and scored after each epoch, and to which a head is fitted.
const JUDGED: u32 = 1024;
const SCORED: u32 = 128;
const FITTED: u32 = 2048;
/// A pretrained net takes about so many times as long to learn from an image as to answer it.
const TRAINING_FACTOR: f64 = 5.0;
/// Wrong answers fall about with this power of the epochs, if a few are added to them.
const LEARNING_POWER: f64 = 0.35;
const ADDED_EPOCHS: f64 = 3.0;
/// A cascade is outdone if it cannot hope for this share of the best one's speed.
const HOPE_MIN: f64 = 0.8;
/// Training ends after a leg that has raised the speed by less.
const RAISE_MIN: f64 = 1.05;
/// It goes on all the same if the leg has made its pretrained net this many times as fast when that is the only student.
const OWN_RAISE_MIN: f64 = 1.25;
/// Earlier students need not learn if they keep this share of their speed-up. Chance alone takes up to a fifth.
const KEPT_MIN: f64 = 0.75;
/// A detector's students cannot gain enough if fewer images are empty.
const EMPTY_MIN: f64 = 1.0 / 3.0;

/// A pretrained student with the files of its features.
type WithFeatures<'s> = (&'s Student, Vec<ObjectRef>);

pub(crate) struct Search<'r, 'c, 'd, 'a> {
    runner: &'r mut Runner<'c, 'd, 'a>,
    pub(crate) faster: &'a Faster,
    judged: Range<u32>,
    /// See [`TRAINING_FACTOR`].
    pub(crate) training_factor: f64,
    /// Known once any student has been judged.
    estimator: Option<Estimator>,
    /// For each of [`Faster::students`], the epochs that fit into its budget; `None` for a pretrained or an untimed one.
    budgets: Vec<Option<u32>>,
    trials: Trials,
}

pub(super) fn search<'a>(runner: &mut Runner<'_, '_, 'a>, faster: &'a Faster) -> Result<Trials, Pending> {
    search_with(runner, faster, Search::learn)
}

/// `learn` gets the students of an earlier search, if there was one, and returns all that compete.
pub(crate) fn search_with<'r, 'c, 'd, 'a>(
    runner: &'r mut Runner<'c, 'd, 'a>,
    faster: &'a Faster,
    learn: fn(&mut Search<'r, 'c, 'd, 'a>, Vec<Judged>) -> Result<Vec<Judged>, Pending>,
) -> Result<Trials, Pending> {
    let chosen = images_for_choosing(runner);
    let mut search = Search {
        runner,
        faster,
        judged: chosen.start..chosen.end.min(chosen.start.saturating_add(JUDGED)),
        training_factor: TRAINING_FACTOR,
        estimator: None,
        budgets: vec![None; faster.students.len()],
        trials: Trials::default(),
    };
    if faster.students.is_empty() || search.has_few_empty_images()? {
        return Ok(search.trials);
    }
    let mut students = search.earlier()?;
    if faster
        .earlier
        .is_none_or(|before| search.speedup(&students) < KEPT_MIN * before)
    {
        search.trials.images = tasks::learned_images(search.runner);
        match learn(&mut search, students.clone()) {
            Err(pending) if pending.is_cut() => {}
            learned => students = learned?,
        }
    }
    Ok(search.end(students))
}

impl<'a> Search<'_, '_, '_, 'a> {
    fn has_few_empty_images(&mut self) -> Result<bool, Pending> {
        let model = &self.runner.setup.model;
        if !model.kind.detects() {
            return Ok(false);
        }
        let runs = self.runner.try_steps(
            vec![CascadeStep::Last(LastStep::default(), None)],
            self.judged.clone(),
        )?;
        let answers = runs[0].answers(model);
        let empty = answers.iter().filter(|one| one.before.is_empty()).count() as f64 / answers.len() as f64;
        if empty < EMPTY_MIN {
            self.trials.left_out.push(format!(
                "students, which skip empty images: only {:.0} % of the images are empty, so none was trained. `--detect` names the classes that count",
                100.0 * empty
            ));
        }
        Ok(empty < EMPTY_MIN)
    }

    /// The students of an earlier search, as they are. Empty if there was none.
    fn earlier(&mut self) -> Result<Vec<Judged>, Pending> {
        let taught = self
            .faster
            .students
            .iter()
            .filter(|_| self.faster.earlier.is_some());
        let trials = taught.filter_map(|student| {
            let weights = student.weights.clone()?;
            let start = Start::File(weights.digest);
            let trial = Trial {
                student: student.clone(),
                task: TaskId(weights.digest),
                weights,
                agreement: 0.0,
                epochs: 0,
            };
            Some((trial, start))
        });
        let students = self.judge(trials.collect(), &[])?;
        self.report(&students);
        Ok(students)
    }

    /// Without `students`, all of the build's begin. A head that its tuned net replaces is returned too, before all others.
    fn learn(&mut self, mut students: Vec<Judged>) -> Result<Vec<Judged>, Pending> {
        let mut small = Vec::from_iter(self.faster.students.iter().filter(|one| one.is_small()));
        let has_heads = self.faster.earlier.is_none() && small.len() < self.faster.students.len();
        let mut later = Vec::new();
        if has_heads && !small.is_empty() {
            later = std::mem::take(&mut small);
            later.sort_by_key(|one| one.rough_cost());
            small.push(later.remove(later.len() / 2));
        }
        let (features, lessons) = self.prepare(&small)?;
        if self.faster.earlier.is_none() {
            students = self.begin(&lessons, features, &small)?;
        }
        if !later.is_empty() && !self.heads_outdo_small_nets(&students) {
            self.report(&students);
            self.find_budgets(&later)?;
            students.extend(self.begin_small(&lessons, &later)?);
        }
        let mut heads = students.clone();
        for (leg, &(_, most)) in LEGS.iter().enumerate().skip(1) {
            let mut places = self.hopeful(&students, usize::MAX);
            // Of nets that promise about the same, the cheapest gets the most epochs. The others serve behind it as heads.
            let is_small = |at: usize| students[at].trial.student.is_small();
            let pretrained = places.iter().copied().filter(|&at| !is_small(at));
            let tuned = pretrained.min_by_key(|&at| students[at].tried.cost.net.image_us() as u64);
            places.retain(|&at| is_small(at) || Some(at) == tuned);
            places.truncate(most);
            let alone = |search: &Self, students: &[Judged]| {
                tuned.map_or(1.0, |at| search.speedup(&students[at..=at]))
            };
            let before = alone(self, &students);
            let has_raised = self.learn_on(&lessons, &mut students, &places, leg)?;
            if !has_raised && alone(self, &students) < OWN_RAISE_MIN * before {
                break;
            }
        }
        heads.retain(|head| {
            !head.trial.student.is_small() && students.iter().all(|other| other.trial.task != head.trial.task)
        });
        Ok([heads, students].concat())
    }

    /// The features of the new pretrained students, the lessons, and the budgets of these small nets.
    pub(crate) fn prepare(
        &mut self,
        small: &[&Student],
    ) -> Result<(Vec<WithFeatures<'a>>, Lessons), Pending> {
        let faster = self.faster;
        let pretrained = faster
            .students
            .iter()
            .filter(|one| faster.earlier.is_none() && !one.is_small());
        let features = all(pretrained.map(|student| {
            let found = self.features(student);
            Ok(optional(found, &mut self.trials.left_out)?.map(|own| (student, own)))
        }));
        let lessons = tasks::lessons(self.runner, faster, FasterStep::TeachScaled, SCORED);
        let (features, (lessons, ())) = both(features, both(lessons, self.find_budgets(small)))?;
        Ok((features.into_iter().flatten().collect(), lessons))
    }

    /// Fits the heads, and gives these small nets their first leg.
    pub(crate) fn begin(
        &mut self,
        lessons: &Lessons,
        seen: Vec<WithFeatures>,
        small: &[&Student],
    ) -> Result<Vec<Judged>, Pending> {
        let heads = self.fit_heads(lessons, seen);
        self.report(heads.as_deref().unwrap_or_default());
        let (heads, small) = both(heads, self.begin_small(lessons, small))?;
        Ok([heads, small].concat())
    }

    /// Whether the small net among these students, however long it learned, would be slower than the heads are now, and of
    /// little use in front of them.
    fn heads_outdo_small_nets(&self, students: &[Judged]) -> bool {
        let Some(small) = students.iter().position(|own| own.trial.student.is_small()) else {
            return false;
        };
        let mut heads = students.to_vec();
        let alone = self.hoped(&[heads.remove(small)]);
        let is_too_slow = |alone: &Estimate| alone.speedup() < HOPE_MIN * self.speedup(&heads);
        let best_hope = |students: &[Judged]| self.hoped(students).first().map_or(0.0, Estimate::speedup);
        alone.first().is_some_and(is_too_slow) && HOPE_MIN * best_hope(students) < best_hope(&heads)
    }

    /// Gives the students at these places a leg, and keeps what has become better. Returns whether that has clearly raised the speed.
    pub(crate) fn learn_on(
        &mut self,
        lessons: &Lessons,
        students: &mut [Judged],
        places: &[usize],
        leg: usize,
    ) -> Result<bool, Pending> {
        self.report(students);
        let before = self.speedup(students);
        let next = all(places.iter().map(|&at| {
            let Judged { trial, tried, start } = &students[at];
            let budget = self.epochs(&trial.student, Some(&tried.cost));
            self.train(lessons, &trial.student, *start, [trial.epochs, budget], leg)
        }))?;
        for own in self.judge(next.into_iter().flatten().collect(), students)? {
            if let Some(earlier) = students
                .iter_mut()
                .find(|other| other.trial.student == own.trial.student)
            {
                let [new, old] = [&own, &*earlier].map(|one| self.speedup(std::slice::from_ref(one)));
                if new >= old {
                    *earlier = own;
                }
            }
        }
        Ok(self.speedup(students) >= RAISE_MIN * before)
    }

    fn features(&mut self, student: &Student) -> Result<Vec<ObjectRef>, Pending> {
        let setup = self.runner.setup;
        let step = ModelStep::Faster(FasterStep::See(Backbone {
            net: student.net.clone(),
            weights: student.weights.as_ref().map(|file| file.digest),
            normalisation: student.normalisation,
            format: flat(setup, student.keep, FACTOR)?,
        }));
        let end = self.trials.images.min(FITTED);
        all((0..end).step_by(LESSON_IMAGES as usize).map(|first| {
            let images = first..end.min(first + LESSON_IMAGES);
            match self
                .runner
                .outcome(&setup.model.only_geometry(), step.clone(), images)?
            {
                (_, Outcome::Exported { file }) => Ok(file.clone()),
                _ => Err(Pending::Waits),
            }
        }))
    }

    /// Sets [`Search::budgets`] for these small nets.
    fn find_budgets(&mut self, small: &[&Student]) -> Result<(), Pending> {
        let students = self.faster.students.iter().enumerate();
        let each = students
            .filter(|(_, one)| small.contains(one))
            .map(|(at, student)| {
                self.budgets[at] = Some(self.budget(student)?);
                Ok(())
            });
        all(each).map(drop)
    }

    /// A student that cannot be timed gets no epochs.
    fn budget(&mut self, student: &Student) -> Result<u32, Pending> {
        let step = optional(
            tasks::step_time(self.runner, student, Clock::Cpu),
            &mut self.trials.left_out,
        )?;
        let has_gpu = class_has_gpu(&self.runner.confirming.draft.build.hardware);
        self.trials.is_disturbed |= has_gpu && step.is_some_and(|step| step.is_doubtful());
        Ok(step.map_or(0, |step| {
            self.faster
                .epochs_within(step.median_us, self.trials.images)
                .max(2)
        }))
    }

    /// Those that fit into a student's budget of time.
    fn epochs(&self, student: &Student, cost: Option<&StepCost>) -> u32 {
        let at = self.faster.students.iter().position(|own| own == student);
        let guessed = cost.map(|cost| {
            self.faster
                .epochs_within(self.training_factor * cost.net.image_us(), self.trials.images)
        });
        at.and_then(|at| self.budgets[at]).or(guessed).unwrap_or(0)
    }

    /// About those that the remaining legs have together.
    fn epochs_left(&self, done: u32, budget: u32) -> u32 {
        let all = LEGS
            .iter()
            .map(|(share, _)| share * f64::from(budget))
            .sum::<f64>() as u32;
        all.min(self.faster.epochs).saturating_sub(done)
    }

    fn fit_heads(&mut self, lessons: &Lessons, seen: Vec<WithFeatures>) -> Result<Vec<Judged>, Pending> {
        let heads = all(seen.into_iter().map(|(student, features)| {
            let lessons = Lessons {
                features,
                ..recipe::for_head(lessons, &self.runner.setup.model)
            };
            let start = student
                .weights
                .as_ref()
                .map_or(Start::Scratch, |file| Start::File(file.digest));
            let task = tasks::training(self.runner, &lessons, student, 1, start)?;
            self.run(student, task, 0)
        }))?;
        self.judge(heads.into_iter().flatten().collect(), &[])
    }

    fn begin_small(&mut self, lessons: &Lessons, small: &[&Student]) -> Result<Vec<Judged>, Pending> {
        let begun = all(small.iter().map(|student| {
            self.train(
                lessons,
                student,
                Start::Scratch,
                [0, self.epochs(student, None)],
                0,
            )
        }))?;
        self.judge(begun.into_iter().flatten().collect(), &[])
    }

    /// A leg, after `done` of the `budget`'s epochs. `None` if no epoch is left, or if the training has failed.
    fn train(
        &mut self,
        lessons: &Lessons,
        student: &Student,
        start: Start,
        [done, budget]: [u32; 2],
        leg: usize,
    ) -> Result<Option<(Trial, Start)>, Pending> {
        if self.epochs_left(done, budget) == 0 {
            return Ok(None);
        }
        let epochs = ((LEGS[leg].0 * f64::from(budget)).ceil() as u32)
            .max(2)
            .min(self.faster.epochs - done);
        let lessons = student.lessons(lessons, &self.runner.setup.model);
        let mut task = tasks::training(self.runner, &lessons, student, epochs, start)?;
        task.hyper.seed = leg as u64;
        task.hyper.warmup_epochs = task
            .hyper
            .warmup_epochs
            .max(u32::from(!student.is_small() && epochs > 1));
        task.hyper.learning_rate = student.leg_rate();
        self.run(student, task, done + epochs)
    }

    /// The student after a training, with all its `epochs` so far, and where its next leg starts. `None` if the training has failed.
    fn run(
        &mut self,
        student: &Student,
        task: TrainTask,
        epochs: u32,
    ) -> Result<Option<(Trial, Start)>, Pending> {
        let trial = optional(
            tasks::train(self.runner, student, task),
            &mut self.trials.left_out,
        )?;
        Ok(trial.map(|trial| {
            let start = Start::Weights(trial.task);
            (Trial { epochs, ..trial }, start)
        }))
    }

    fn epochs_to_come(&self, own: &Judged) -> u32 {
        let budget = self.epochs(&own.trial.student, Some(&own.tried.cost));
        self.epochs_left(own.trial.epochs, budget)
    }

    /// Their cascades as they may be after all legs, the best first.
    fn hoped(&self, students: &[Judged]) -> Vec<Estimate> {
        self.ranked(students, |own| {
            let done = f64::from(own.trial.epochs) + ADDED_EPOCHS;
            libm::pow(
                done / (done + f64::from(self.epochs_to_come(own))),
                LEARNING_POWER,
            )
        })
    }

    /// The places of the students that learn on: those of the cascade that promises most, and then those of the best one without them.
    pub(crate) fn hopeful(&self, students: &[Judged], most: usize) -> Vec<usize> {
        let ranked = self.hoped(students);
        let mut places: Vec<usize> = Vec::new();
        for cascade in &ranked {
            if cascade.speedup() >= HOPE_MIN * ranked[0].speedup()
                && cascade.students.iter().all(|at| !places.contains(at))
            {
                places.extend(&cascade.students);
            }
        }
        places.retain(|&at| self.epochs_to_come(&students[at]) > 0);
        places.truncate(most);
        places
    }
}
