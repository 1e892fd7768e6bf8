//! The least that a method needs, as a pattern for new ones. Only tests have it.
//!
//! It trains some formats from scratch, and lets the usual confirmation choose among them.

pub(super) mod examples;

use crate::build::Build;
use crate::plan::confirm::Confirming;
use crate::plan::draft::Draft;
use crate::plan::forecast::unplanned::{SecondsAhead, Unplanned};
use crate::plan::method::{Candidates, Estimated, Method};
use crate::plan::pending::{Pending, all};
use crate::plan::{Stage, profile, training};
use imgcalc_shared::format::{Format, spread};
use imgcalc_shared::task::{Input, Outcome};
use serde::{Deserialize, Serialize};

/// `method = { name = "example", formats = 3 }`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// Number of formats to train.
    formats: usize,
}

/// Its findings: the validation accuracy of each format, once all are trained.
#[derive(Clone, Debug, PartialEq)]
struct Accuracies(Vec<(Format, f64)>);

impl Method for Settings {
    fn plan(&self, draft: &mut Draft) -> Result<(), Pending> {
        profile::plan(draft)?;
        let formats = spread(draft.feasible, self.formats);
        let trained = all(formats.into_iter().map(|format| train(draft, format)))?;
        draft
            .findings
            .own
            .set(Accuracies(trained.into_iter().flatten().collect()));
        Ok(())
    }

    /// All trainings of the search are planned at once, so only the confirmation lies ahead.
    fn seconds_ahead(&self, rest: &Unplanned) -> SecondsAhead {
        SecondsAhead {
            confirmation: rest.confirmation(rest.net_of_spec()),
            ..SecondsAhead::default()
        }
    }

    fn candidates(&self) -> &dyn Candidates {
        self
    }
}

impl Candidates for Settings {
    fn formats(&self, confirming: &Confirming) -> Result<Vec<Estimated>, Pending> {
        let Accuracies(trained) = confirming.draft.findings.own.get().ok_or(Pending::Waits)?;
        let estimated = |&(format, accuracy)| Some((confirming.candidate(format)?, Some(accuracy)));
        Ok(trained.iter().filter_map(estimated).collect())
    }
}

/// `None` if the training or its columns have failed, or the budget has left it out.
fn train(draft: &mut Draft, format: Format) -> Result<Option<(Format, f64)>, Pending> {
    if draft.columns_of(format).is_abandoned() {
        return Ok(None);
    }
    let task = training(draft.build, Input::Format(format), None, draft.findings.batch);
    let wanted = draft.want(task, Stage::Chain);
    wanted.ended()?;
    Ok(wanted
        .outcome
        .and_then(Outcome::trained)
        .map(|trained| (format, trained.accuracy)))
}

#[test]
fn its_settings_are_checked_and_stored_with_the_build() {
    let build = examples::examples().remove(0).build;
    let stored = serde_json::to_string(&build).unwrap();
    assert!(
        stored.contains(r#""method":{"name":"example","formats":3}"#),
        "{stored}"
    );
    assert_eq!(serde_json::from_str::<Build>(&stored).unwrap(), build);

    let newer = serde_json::from_str::<Build>(&stored.replace("\"example\"", "\"later\""));
    assert!(
        newer
            .unwrap_err()
            .to_string()
            .starts_with("unknown variant `later`")
    );
    for (fields, words) in [
        (
            "method = { name = 'example', format = 3 }",
            "unknown field `format`",
        ),
        (
            "method = { name = 'example', formats = 3 }\nmodel = 'm'",
            "does not apply",
        ),
    ] {
        let error = crate::spec::testing::parse(fields).unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
}
