//! The trainings of a folder's small nets, and the best of them so far.

use imgcalc_shared::dataset::{ObjectRef, Subset};
use imgcalc_shared::format::Format;
use imgcalc_shared::predict::{Course, Gate, Learned, Stage, StudentKind};
use imgcalc_shared::task::{Input, Lesson, Lessons, Start, TaskId, TrainTask};

use super::guesses::Guesses;
use super::{Job, Next};
use crate::methods::students::recipe::BATCH;
use crate::methods::students::{Student, recipe};

/// More epochs teach a small net nothing more.
const EPOCHS_MAX: u32 = 80;
/// A training starts, exports its net and tries it in about this time.
const OVERHEAD_SECONDS: f64 = 2.0;
/// The other workers answer at most this share of the open images meanwhile.
const MEANWHILE_MAX: f64 = 0.1;
/// A training is followed by another only if it has left at most this share of the time.
const IMPROVED: f64 = 0.85;
/// The most images to learn from; the latest count.
const LESSONS_MAX: u32 = 40_000;

/// A student after a training, as its validation shows it.
pub(super) struct Taught<'a> {
    student: &'a Student,
    format: Format,
    learned: &'a Learned,
    /// Whether it comes from the latest round of trainings, and is clearly better than those before.
    pub(super) has_improved: bool,
    /// The share of the images that it would leave to the model.
    pub(super) model_share: f64,
    /// For an image, without the model's share and with it.
    pub(super) student_seconds: f64,
    pub(super) seconds: f64,
}

impl Taught<'_> {
    /// It leaves about this share of the images to the model.
    pub(super) fn gate_for(&self, share: f64) -> Gate {
        let mut confidences: Vec<f32> = self
            .learned
            .guesses
            .iter()
            .map(|guess| guess.confidence)
            .collect();
        confidences.sort_by(f32::total_cmp);
        let at = (share * confidences.len() as f64).ceil() as usize;
        Gate {
            threshold: confidences.get(at).copied().unwrap_or(1.0),
            ..Gate::open(self.learned.student.clone(), StudentKind::Net, self.format)
        }
    }
}

impl<'a> Job<'a> {
    /// The one that promises the least time.
    pub(super) fn best(&self) -> Option<Taught<'a>> {
        let validation = &self.random_lessons().next()?.findings;
        let mut all: Vec<Taught> = Vec::new();
        for round in self.rounds {
            let Stage::Learn(courses) = &round.stage else {
                continue;
            };
            all.iter_mut().for_each(|earlier| earlier.has_improved = false);
            let before = all
                .iter()
                .map(|earlier| earlier.seconds)
                .fold(f64::INFINITY, f64::min);
            all.extend(round.findings.students.iter().filter_map(|learned| {
                let task = &courses.get(learned.course)?.task;
                let is_it = |student: &&Student| {
                    student.net == task.net && Input::Format(self.format_of(student)) == task.input
                };
                let student = self.students.iter().find(is_it)?;
                if task.lessons.as_ref()?.validation != validation.lessons {
                    return None;
                }
                let model_share = Guesses::new(self, validation.classes.iter().zip(&learned.guesses))
                    .hoped_share(self.limits.lose);
                let student_seconds = self.decoding_seconds() + learned.net_seconds;
                let seconds = student_seconds + model_share * self.model_seconds();
                Some(Taught {
                    student,
                    format: self.format_of(student),
                    learned,
                    has_improved: seconds <= IMPROVED * before,
                    model_share,
                    student_seconds,
                    seconds,
                })
            }));
        }
        all.into_iter()
            .min_by(|one, other| one.seconds.total_cmp(&other.seconds))
    }

    /// Each net learns for so many seconds.
    pub(super) fn first_courses(&self, seconds: f64) -> Next {
        let courses = self
            .students
            .iter()
            .map(|student| self.course(student, None, seconds));
        self.learning(courses.collect(), seconds)
    }

    pub(super) fn further_course(&self, best: &Taught, seconds: f64) -> Next {
        self.learning(
            vec![self.course(best.student, Some(&best.learned.weights), seconds)],
            seconds,
        )
    }

    /// The cores or GPUs that train nothing let the model answer random images, which are further lessons.
    fn learning(&self, courses: Vec<Course>, seconds: f64) -> Next {
        let free = (self.width() - courses.len() as f64).max(0.0);
        let images = free * (seconds + OVERHEAD_SECONDS) / self.model_seconds();
        let images = images.min(MEANWHILE_MAX * self.open as f64) as u64;
        self.sample(Stage::Learn(courses), images.min(LESSONS_MAX.into()))
    }

    fn course(&self, student: &Student, weights: Option<&ObjectRef>, seconds: f64) -> Course {
        let start = weights.map_or(Start::Scratch, |file| Start::Weights(TaskId(file.digest)));
        let mut task = self.task(student, self.lessons(), EPOCHS_MAX, start);
        task.hyper.learning_rate = student.leg_rate();
        Course {
            task,
            weights: weights.cloned(),
            backbone: None,
            seconds,
        }
    }

    fn task(&self, student: &Student, lessons: Lessons, epochs: u32, start: Start) -> TrainTask {
        let format = self.format_of(student);
        let images = |some: &[Lesson]| some.iter().map(|lesson| lesson.images).sum();
        let mut hyper = student.hyper(&lessons, format, self.setup.model.stored_size(), BATCH, epochs);
        hyper.seed = self.rounds.len() as u64;
        TrainTask {
            dataset: self.listing,
            images: Subset::first(images(&lessons.train), images(&lessons.validation), 0),
            input: Input::Format(format),
            net: student.net.clone(),
            hyper,
            start,
            threads: 1,
            range: None,
            mix: Vec::new(),
            teaching: None,
            lessons: Some(lessons.into()),
        }
    }

    fn format_of(&self, student: &Student) -> Format {
        self.format.prefix(student.keep).unwrap_or(self.format)
    }

    fn lessons(&self) -> Lessons {
        let rounds = self
            .rounds
            .iter()
            .filter(|round| round.stage.lesson_format() == Some(self.format));
        let mut rounds = rounds
            .map(|round| &round.findings.lessons)
            .filter(|own| !own.is_empty());
        let validation = rounds.next().cloned().unwrap_or_default();
        let mut train: Vec<Lesson> = rounds.flatten().cloned().collect();
        let invariance = train.iter().find_map(|lesson| lesson.invariance);
        let mut images: u32 = train.iter().map(|lesson| lesson.images).sum();
        train.retain(|lesson| {
            let fits = images <= LESSONS_MAX;
            images -= lesson.images;
            fits
        });
        if let Some(first) = train.first_mut() {
            first.invariance = invariance;
        }
        recipe::lessons(self.setup, train, validation)
    }
}
