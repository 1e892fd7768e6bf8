//! Requests for a confirmation, and what is known about one before it runs.

use crate::lead::{points, speedup};
use crate::source::Source;
use crate::spec_file;
use crate::units::grouped;
use imgcalc_coordinator::view::{BuildView, Overview};
use imgcalc_data::{Base, dataset};
use imgcalc_planning::build::{Build, plain_class};
use imgcalc_planning::confirm::curve::spans;
use imgcalc_planning::confirm::{Confirm, Goal};
use imgcalc_planning::plan::{Plan, Work};
use imgcalc_planning::spec::ConfirmSpec;
use imgcalc_program::note;
use imgcalc_shared::profile::class_serves;
use serde::Serialize;
use tokio::task::block_in_place;

/// A confirmation before it runs. The field names are part of the public interface.
#[derive(Serialize)]
pub struct Forecast {
    lose: f64,
    #[serde(rename = "for")]
    goal: Goal,
    seeds: u16,
    images: u32,
    unseen: bool,
    /// The number of images with which a format that loses nothing usually holds.
    images_wanted: u64,
    /// The most that its trainings can cost, in epochs on pixels.
    pub cost_epochs_max: f64,
    /// About how often a model runs on an image, for all images together.
    #[serde(skip_serializing_if = "Option::is_none")]
    model_runs: Option<u64>,
    /// Whether it only tests the nets that a joint search has trained.
    #[serde(skip)]
    is_joint: bool,
}

/// The confirmation that a user asks for, with the rest of its settings filled in.
pub async fn request(view: &BuildView, asked: &ConfirmSpec, source: &mut Source) -> anyhow::Result<Confirm> {
    let build = &view.build;
    let facts = block_in_place(|| {
        let base = Base::open_existing(&build.base)?;
        spec_file::facts(&base, &dataset::load_manifest(&base, &build.dataset)?)
    })?;
    let Plan {
        feasible: known,
        findings,
        ..
    } = view.plan();
    let wrong = findings
        .confirmation
        .as_ref()
        .and_then(|found| found.wrong_reference);
    let mut request = asked.resolve_after(build, &facts, wrong.is_some())?;
    if let Some(wrong) = wrong {
        note!(
            "the stored confirmation has the wrong reference, and is replaced: {}",
            speedup::fault(wrong)
        );
    }
    if let Some(format) = request
        .formats
        .iter()
        .find(|format| build.model().is_none() && !build.confirms_anew() && !spans(&known, **format))
    {
        anyhow::bail!(
            "the design has not learned {format}; `imgcalc explore {} --all` lists its formats",
            view.id
        );
    }
    // A finished confirmation is not timed again just because it is read on another machine.
    if build.confirmation() != Some(&request)
        || findings.confirmation.is_none() && findings.faster().is_none()
    {
        request.hardware = match source {
            Source::Running(_) => timing_class(&source.overview().await?, plain_class(build.class())),
            Source::Offline(_) => imgcalc_cluster::hardware_class(build.worker_threads(), 1)?,
        };
    }
    Ok(request)
}

/// The hardware class on which finalists are timed: `wanted`, unless all workers and pools are of others. A build with a
/// recorded profile may never see its own class.
pub(crate) fn timing_class(overview: &Overview, wanted: &str) -> String {
    let classes = crate::submit::classes(overview).into_iter().map(|class| {
        if class_serves(class, wanted) {
            wanted
        } else {
            class
        }
    });
    classes
        .min_by_key(|class| (*class != wanted, *class))
        .unwrap_or(wanted)
        .into()
}

fn model_runs(build: &Build, request: &Confirm) -> f64 {
    if build.faster().is_some() {
        return Work::runs_for_speed(build, request);
    }
    (Work::of_model(build, request).epochs * f64::from(build.images.train)).round()
}

impl Forecast {
    pub fn of(build: &Build, request: &Confirm) -> Forecast {
        let mut trainings = request.trainings_max();
        let mut epochs = build.confirm_epochs();
        let mut images = build.confirm_images();
        // A found recipe is trained in full, and its format is one more finalist.
        if build.compares_recipes() {
            trainings += 1 + request.compared_seeds().filter(|seed| *seed > 0).count();
            epochs = epochs.max(build.scratch.epochs);
            images = build.images.train;
        }
        Forecast {
            is_joint: build.joint().is_some() && request.suits_joint_test(),
            lose: request.lose,
            goal: request.goal,
            seeds: request.seeds,
            images: request.images.total(),
            unseen: request.is_unseen(build.images),
            images_wanted: request.images_wanted(),
            model_runs: build.model().map(|_| model_runs(build, request) as u64),
            cost_epochs_max: trainings as f64 * f64::from((1_u32 << build.lookahead()) - 1)
                / f64::from(build.lookahead())
                * f64::from(build.model().is_none())
                * f64::from(epochs)
                * f64::from(images)
                / f64::from(build.images.train),
        }
    }

    /// What it will do, and then any warning.
    pub fn lines(&self) -> Vec<String> {
        let (lose, images) = (points(self.lose), grouped(self.images.into()));
        let (cost, kind) = (
            self.cost_epochs_max,
            if self.unseen { "unseen" } else { "already used" },
        );
        if self.is_joint {
            return vec![format!(
                "the winner against the reference and shrunk JPEG files, on up to {images} {kind} images"
            )];
        }
        let least = if self.goal == Goal::Time {
            "the least time"
        } else {
            "the fewest bytes"
        };
        let cost = self
            .model_runs
            .map_or(format!("at most {cost:.0} epochs on pixels"), |runs| {
                format!("about {} runs of the model", grouped(runs))
            });
        let plan =
            format!("{least} at a loss of at most {lose} points, decided on {images} {kind} images; {cost}");
        // A model disagrees with itself less than two trainings do, so fewer images are often enough. By the rule of
        // three, though, even no change at all proves only a loss below 3 ÷ images.
        let will = if self.model_runs.is_some() && f64::from(self.images) * self.lose >= 3.0 {
            "may"
        } else {
            "will probably"
        };
        let warning = format!(
            "warning: the confirmation {will} be undecided; to prove a loss below {lose} points usually takes about {} images. Allow a \
             larger loss, or import more test images",
            grouped(self.images_wanted)
        );
        let is_short = u64::from(self.images) < self.images_wanted;
        [plan].into_iter().chain(is_short.then_some(warning)).collect()
    }
}
