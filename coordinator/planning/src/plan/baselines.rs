//! The baseline trainings: on the dataset's pixels, and on the contents of the baseline files. All of them train the net in full, or
//! are tuned like the method's finalists, so that no baseline is put at a disadvantage.

use super::draft::Draft;
use super::method::Purpose;
use super::{Readiness, Stage, training};
use imgcalc_shared::task::{Input, Outcome};

/// Returns the number of trainings that cannot be planned yet. They wait only for their batch size, or for the net that they are tuned from.
pub(super) fn plan(draft: &mut Draft) -> usize {
    let build = draft.build;
    let facts = build.facts();
    if !facts.has_baselines || draft.refused.is_some() {
        return 0;
    }
    if !draft.is_profiled && (build.scratch.batch_auto || facts.fine_tunes) {
        return build.baseline_inputs().len();
    }
    for input in build.baseline_inputs() {
        let Ok(parent) = build
            .method()
            .candidates()
            .parent(draft, input, Purpose::Baseline)
        else {
            break;
        };
        let task = training(build, input, parent, draft.findings.batch);
        let wanted = draft.want(task, Stage::Baseline);
        match (wanted.outcome, input) {
            (Some(Outcome::Train(trained)), Input::Encoded(encoding)) => {
                draft.findings.files_trained.insert(encoding, trained.clone());
            }
            (Some(Outcome::Train(trained)), _) => draft.findings.pixels = Some(trained.clone()),
            _ if wanted.status == Readiness::Quarantined => {
                draft.findings.missing.push(format!("the training on {input}"));
            }
            _ => {}
        }
    }
    0
}
