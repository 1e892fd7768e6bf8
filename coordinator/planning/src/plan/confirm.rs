//! The tasks of a confirmation. Only the latest request of a build is planned; earlier results are reused.
//!
//! The reference and the search among ordinary files start after the profile, and after any choice of a recipe. The search among
//! formats also waits for the method's estimates. Finalists are timed last, because that needs a machine to itself.

mod cut;
pub(crate) mod fields;
pub(crate) mod judge;
mod ladders;
pub(crate) mod sides;
mod times;

use super::draft::Draft;
use super::method::Purpose;
use super::pending::{Pending, all, both, wait_until};
use super::{Stage, Work, recipe, training};
use crate::confirm::field::nearly_lossless;
use crate::confirm::paired::Score;
use crate::confirm::result::{Avif, beats_guessing};
use crate::confirm::search::{Searched, Tried};
use crate::confirm::{Confirm, FINALISTS_MAX, Goal, Reference};
use crate::detours::PlanStep;
use imgcalc_shared::dataset::Subset;
use imgcalc_shared::task::{
    Answers, Codec, ColumnsTask, Encoding, EvaluateTask, Evaluated, Input, Outcome, Storage, Task, TaskId,
};
use imgcalc_shared::training::Net;
pub(crate) use sides::{Side, Sides};
pub(crate) use times::finalists_timing;

/// Maximum number of validation images for the curve of a short training on files. Its net is scored on all of them afterwards.
const CURVE_IMAGES: u32 = 128;

/// How far a confirmation has come.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ConfirmProgress {
    /// Whether it needs no more tasks.
    pub is_over: bool,
    /// The most that its trainings not yet planned can cost, in trainings on images of full size.
    pub trainings_unknown: usize,
    /// The expected work of its tasks that are not planned yet.
    pub ahead: Work,
}

/// The nets of a finalist or of the reference, one per seed.
pub(crate) struct Nets<'a> {
    pub(crate) storage: Storage,
    /// The training of the first seed.
    pub(crate) task: TaskId,
    pub(crate) evaluated: Vec<&'a Evaluated>,
}

/// What a search has tried, and the nets of its finalists.
pub(crate) struct Finalists<'a> {
    pub(crate) tried: Vec<Tried>,
    pub(crate) nets: Vec<Nets<'a>>,
}

pub(crate) struct Confirming<'d, 'a> {
    pub(crate) draft: &'d mut Draft<'a>,
    pub(crate) request: &'d Confirm,
    /// See [`ConfirmProgress::trainings_unknown`].
    pub(crate) unknown: usize,
    pub(crate) ahead: Sides<Work>,
    pub(crate) avif: Avif,
}

/// Replaces the searches among formats and among ordinary files.
pub(crate) struct OtherSearches {
    pub(crate) formats: fn(&mut Confirming) -> Result<Searched, Pending>,
    pub(crate) files: fn(&mut Confirming) -> Result<Searched, Pending>,
}

/// Plans the confirmation, if the build has one.
pub(super) fn plan(draft: &mut Draft) -> ConfirmProgress {
    let Some(request) = draft.build.confirmation() else {
        draft.restate_missing();
        return ConfirmProgress {
            is_over: true,
            ..ConfirmProgress::default()
        };
    };
    let mut confirming = Confirming::new(draft, request);
    confirming.unknown = request.trainings_max();
    confirming.ahead = Sides::from_fn(|side| confirming.expected(side, None));
    let found = confirming.draft.build.method().confirm(&mut confirming);
    if confirming.draft.cuts.end_choices() {
        confirming.unknown = 0;
    }
    let (is_over, unknown) = (!matches!(found, Err(Pending::Waits)), confirming.unknown);
    let mut ahead = Work::default();
    confirming
        .ahead
        .iter()
        .for_each(|&side| ahead.add(f64::from(!is_over), side));
    draft.restate_missing();
    match found {
        Err(Pending::Missing(what)) => draft
            .findings
            .missing
            .push(format!("the confirmation, for lack of {what}")),
        Err(Pending::Waits) | Ok(()) => {}
    }
    ConfirmProgress {
        is_over,
        trainings_unknown: if is_over { 0 } else { unknown },
        ahead,
    }
}

impl<'d, 'a> Confirming<'d, 'a> {
    /// A confirmation that expects no further work.
    pub(crate) fn new(draft: &'d mut Draft<'a>, request: &'d Confirm) -> Self {
        Confirming {
            draft,
            request,
            unknown: 0,
            ahead: Sides::default(),
            avif: Avif::NotCompared,
        }
    }

    /// The usual confirmation: it searches the method's formats and ordinary files, and tests the finalists of both.
    pub(crate) fn run(&mut self) -> Result<(), Pending> {
        wait_until(self.draft.is_profiled && !self.draft.awaits_recipe && self.draft.refused.is_none())?;
        let reference = Storage::Files(self.draft.build.reference());
        let searched = self.evaluate(reference, 0, self.request.search_images, false);
        let reference = match (searched, self.nets(reference, true)) {
            (Err(why @ Pending::Missing(_)), _) | (_, Err(why @ Pending::Missing(_))) => return Err(why),
            (_, nets) => nets,
        };
        self.unknown = 0;
        let formats = self.formats();
        let formats = self.with_searched_format(formats);
        let formats = self.paid_formats(formats);
        let mut files = self.paid_rivals();
        self.ahead.formats = self.expected(Side::Formats, formats.as_ref().ok());
        self.ahead.files = self.expected(Side::Files, files.as_ref().ok());
        // With another recipe than the reference's, nearly lossless files are no safe first test, and their failure would end all tests.
        if self.request.detours.keeps(PlanStep::StrongRivals)
            && self.request.trainings > 0
            && !self.has_two_recipes()
            && self.can_pay_for(nearly_lossless(self.draft.build.channels))
        {
            let first = nearly_lossless(self.draft.build.channels);
            // Planned now, because it does not wait for the search.
            let _ = self.nets(first, false);
            if let Ok(Searched {
                finalists: Some(finalists),
                ..
            }) = &mut files
            {
                finalists.insert(0, first);
            }
        }
        let (formats, files) = both(self.finalists(formats), self.finalists(files))?;
        self.draft.findings.confirmation = Some(self.judge(&reference?, &Sides { formats, files })?);
        Ok(())
    }

    /// The work that the search among formats or files, and the tests of its finalists, will probably still add.
    fn expected(&self, side: Side, searched: Option<&Searched>) -> Work {
        let build = self.draft.build;
        let request = self.request;
        let mut work = Work::default();
        if request.trainings == 0 || searched.is_some_and(|searched| searched.finalists.is_some()) {
            return work;
        }
        let usual = match request.goal {
            Goal::Bytes if side == Side::Files && request.terms.is_some_and(|terms| terms.has_avif) => {
                Encoding::divided(Codec::Avif(50), 1)
            }
            Goal::Bytes => Encoding::divided(Codec::Raw, 1),
            Goal::Time => Encoding::divided(Codec::Raw, 2),
        };
        let ahead = searched.and_then(|searched| searched.ahead);
        let (input, trainings) = ahead.map_or(
            (Input::Encoded(usual), request.trainings.min(5).into()),
            |(storage, trainings)| (storage.input(), trainings),
        );
        let again = request.compared_seeds().filter(|seed| *seed > 0).count();
        if self.draft.cuts.end_choices() {
            let trainings = again + usize::from(!build.facts().trains_first_finalist);
            let finalists = f64::from(side == Side::Formats);
            work.add(finalists * trainings as f64, Work::of_training(build, input));
            work.add(
                finalists * again.max(1) as f64,
                Work::of_running(build, input, request.images.total()),
            );
            return work;
        }
        work.add(
            trainings + (again * FINALISTS_MAX) as f64,
            Work::of_training(build, input),
        );
        work.add(
            trainings,
            Work::of_running(build, input, request.search_images.total()),
        );
        work.add(
            (again.max(1) * FINALISTS_MAX) as f64,
            Work::of_running(build, input, request.images.total()),
        );
        work
    }

    fn formats(&mut self) -> Result<Searched, Pending> {
        if !self.request.formats.is_empty() {
            wait_until(!self.draft.is_learning_formats)?;
            let named = self.named();
            // Their scores say where they belong among the tests of the files.
            let is_ranked = self.request.detours.keeps(PlanStep::StrongRivals) && self.request.trainings > 0;
            let tried = all(named.iter().filter(|_| is_ranked).map(|&name| self.tried(name)))?;
            return Ok(Searched {
                tried,
                finalists: Some(named),
                ..Searched::default()
            });
        }
        match self.request.detours.replacement() {
            Some(OtherSearches { formats, .. }) => formats(self),
            None => self.bisect_formats(),
        }
    }

    /// Makes the format that the recipe was found on a finalist, unless the user has named them. It follows those that seem at least
    /// as accurate, because it would stop their tests if it failed.
    fn with_searched_format(&mut self, searched: Result<Searched, Pending>) -> Result<Searched, Pending> {
        let recipes = self.draft.findings.recipes.as_ref();
        let Some(recipes) = recipes.filter(|_| self.request.formats.is_empty()) else {
            return searched;
        };
        let name = Storage::Format(recipes.format);
        let own = self.tried(name);
        let mut searched = searched?;
        if let Some(finalists) = &mut searched.finalists
            && !finalists.contains(&name)
        {
            let own = own?;
            if own.accuracy.is_some() {
                let is_safer = |other: &Storage| {
                    let mut all = searched.tried.iter();
                    all.any(|tried| tried.name == *other && tried.accuracy >= own.accuracy)
                };
                let at = finalists.iter().rposition(is_safer).map_or(0, |at| at + 1);
                finalists.insert(at, name);
            }
            if !searched.tried.contains(&own) {
                searched.tried.push(own);
            }
        }
        Ok(searched)
    }

    fn rivals(&mut self) -> Result<Searched, Pending> {
        if self.request.trainings == 0 {
            return Ok(Searched {
                finalists: Some(Vec::new()),
                ..Searched::default()
            });
        }
        match self.request.detours.replacement() {
            Some(OtherSearches { files, .. }) => files(self),
            None => self.bisect_files(
                self.request
                    .terms
                    .unwrap_or(Reference::plain(self.draft.build.reference())),
            ),
        }
    }

    /// The trainings of a search, and the nets of its finalists.
    fn finalists(&mut self, searched: Result<Searched, Pending>) -> Result<Finalists<'a>, Pending> {
        let left = searched
            .as_ref()
            .map_or(self.request.trainings.into(), |searched| searched.left);
        let Some(finalists) = searched
            .as_ref()
            .ok()
            .and_then(|searched| searched.finalists.clone())
        else {
            let again = self.request.compared_seeds().filter(|seed| *seed > 0).count();
            self.unknown += left.ceil() as usize + again * FINALISTS_MAX;
            return Err(searched.err().unwrap_or(Pending::Waits));
        };
        let nets = all(finalists.into_iter().map(|storage| self.nets(storage, false)))?;
        let tried = searched?.tried;
        Ok(Finalists { tried, nets })
    }

    /// Trains and scores a candidate of a search, and compares it with the reference.
    pub(crate) fn tried(&mut self, name: Storage) -> Result<Tried, Pending> {
        let (request, reference) = (self.request, Storage::Files(self.draft.build.reference()));
        let (measure, images) = (request.measure, request.search_images);
        let [own, reference] = [name, reference].map(|storage| {
            match self.optional_if(storage != reference, |step| {
                step.evaluate(storage, 0, images, false)
            }) {
                Ok((_, evaluated)) => Ok(Some([&evaluated.answers])),
                Err(Pending::Missing(_)) => Ok(None),
                Err(Pending::Waits) => Err(Pending::Waits),
            }
        });
        let is_cut = self.draft.cuts.end_choices() && matches!(own, Ok(None));
        let reference = if is_cut { Ok(None) } else { reference };
        let (own, reference) = (own?, reference?);
        let accuracy = |answers: [&Answers; 1]| Score::of(&answers, measure).accuracy;
        let qualifies = own.zip(reference).is_some_and(|(own, reference)| {
            // Accuracies are quotients of counts, so a candidate can lose exactly what is allowed.
            let is_close = accuracy(own) >= accuracy(reference) - request.search_loss() - 1e-9;
            // A net that only guesses is close if the other classes are rare, or if the reference has learned nothing either.
            is_close && beats_guessing(&own, measure, images.total())
        });
        Ok(Tried {
            name,
            accuracy: own.map(accuracy),
            qualifies,
        })
    }

    /// Whether the finalists get a found recipe while the reference keeps the spec's.
    fn has_two_recipes(&self) -> bool {
        self.request.detours.keeps(PlanStep::OwnReference) && self.draft.found_training().is_some()
    }

    fn keeps_recipe_of_spec(&self, storage: Storage) -> bool {
        self.has_two_recipes() && storage == Storage::Files(self.draft.build.reference())
    }

    /// Plans an equal training, with the build's seed increased by `seed`. Fails if it was abandoned.
    fn train(&mut self, storage: Storage, seed: u64) -> Result<TaskId, Pending> {
        let keeps_recipe_of_spec = self.keeps_recipe_of_spec(storage);
        let draft = &mut *self.draft;
        let missing = || Pending::Missing(format!("the training on {storage}"));
        let columns = storage.format().map(|format| draft.columns_of(format));
        if columns.is_some_and(|columns| columns.is_abandoned()) {
            return Err(missing());
        }
        let has_strong_rivals = self.request.detours.keeps(PlanStep::StrongRivals);
        let mut parent = None;
        // A method's own net has the spec's layers and settings, so a found recipe is trained in full instead, and so is its reference.
        let mut task = if keeps_recipe_of_spec {
            training(draft.build, storage.input(), None, draft.findings.batch)
        } else if let Some(found) = draft.found_training() {
            Task::Train(recipe::on_input(draft.build, found, storage.input()))
        } else {
            let purpose = Purpose::Confirmation { has_strong_rivals };
            parent = draft
                .build
                .method()
                .candidates()
                .parent(draft, storage.input(), purpose)?;
            training(draft.build, storage.input(), parent, draft.findings.batch)
        };
        if let Task::Train(task) = &mut task {
            task.hyper.seed = task.hyper.seed.wrapping_add(seed);
            if has_strong_rivals && parent.is_some() && task.input.codec().is_some() {
                task.images.validation = task.images.validation.min(CURVE_IMAGES);
            }
        }
        let wanted = draft.want(task, Stage::Confirm);
        if wanted.is_abandoned() {
            Err(missing())
        } else {
            Ok(wanted.id)
        }
    }

    /// The nets that are compared on the unseen images.
    fn nets(&mut self, storage: Storage, is_reference: bool) -> Result<Nets<'a>, Pending> {
        let (seeds, images) = (self.request.compared_seeds(), self.request.images);
        let first = *seeds.start();
        let each =
            all(seeds.map(|seed| self.evaluate(storage, seed, images, is_reference && seed == first)))?;
        Ok(Nets {
            storage,
            task: each[0].0,
            evaluated: each.into_iter().map(|(_, evaluated)| evaluated).collect(),
        })
    }

    /// Trains a net and runs it on these images. Also returns the id of the training.
    fn evaluate(
        &mut self,
        storage: Storage,
        seed: u64,
        images: Subset,
        names: bool,
    ) -> Result<(TaskId, &'a Evaluated), Pending> {
        let weights = self.train(storage, seed)?;
        let net = if self.keeps_recipe_of_spec(storage) {
            self.draft.build.net.clone()
        } else {
            self.draft.net()
        };
        Ok((weights, self.run_net(storage, net, weights, images, names)?))
    }

    /// Runs the net of a planned training on these images.
    pub(crate) fn run_net(
        &mut self,
        storage: Storage,
        net: Net,
        weights: TaskId,
        images: Subset,
        names: bool,
    ) -> Result<&'a Evaluated, Pending> {
        let build = self.draft.build;
        let columns = storage.format().map(|format| {
            let task = ColumnsTask {
                dataset: build.dataset,
                formats: vec![format],
                images,
                row_groups: None,
            };
            self.draft.want(Task::Columns(task), Stage::Columns)
        });
        if columns.is_some_and(|columns| columns.is_abandoned()) {
            return Err(Pending::Missing(format!("the columns of {storage}")));
        }
        let task = Task::Evaluate(EvaluateTask {
            dataset: build.dataset,
            images,
            input: storage.input(),
            confusions: build.facts().keeps_answer && net.detector().is_none(),
            net,
            weights,
            threads: build.threads,
            names,
            groups: self.request.groups.clone().filter(|_| names),
        });
        match self.outcome(columns.map(|columns| columns.id), task)? {
            Outcome::Evaluate(evaluated) => Ok(evaluated),
            _ => Err(Pending::Waits),
        }
    }

    /// Plans a task, and returns its outcome. It reads the columns that the task `columns` makes.
    fn outcome(&mut self, columns: Option<TaskId>, task: Task) -> Result<&'a Outcome, Pending> {
        let what = task.to_string();
        let wanted = self.draft.want_after(columns, task, Stage::Confirm);
        if wanted.is_abandoned() {
            return Err(Pending::Missing(format!("the task “{what}”")));
        }
        wanted.outcome.ok_or(Pending::Waits)
    }
}
