//! `method = "sensitivity"` and `[sensitivity]`: measures how much each primitive of the format matters.

use crate::methods::chain::Strategy;
use crate::research::sensitivity::{BadDesign, Design, Sensitivity, choose};
use crate::spec::{Method, Spec};
use imgcalc_shared::field::{FieldError, ensure, within};
use imgcalc_shared::format::Format;
use imgcalc_shared::space::Space;
use serde::{Deserialize, Serialize};

const TRAININGS_MAX: u16 = 1024;

/// `[sensitivity]`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SensitivitySpec {
    /// Number of trainings.
    pub trainings: u16,
    /// Which formats are trained: `factorial` or `one_at_a_time`.
    pub design: Design,
    /// The centre of a one-at-a-time design; every other format differs from it in one primitive. Default: the densest
    /// format that has such neighbours.
    pub around: Option<Format>,
    /// Largest difference in accuracy that is considered negligible, 0 to 1.
    pub difference: f64,
    /// Largest loss of accuracy that is acceptable for a faster or smaller format, 0 to 1.
    pub loss: f64,
    /// Seed for a factorial design.
    pub seed: u64,
}

impl Default for SensitivitySpec {
    fn default() -> Self {
        SensitivitySpec {
            trainings: 32,
            design: Design::Factorial,
            around: None,
            difference: 0.01,
            loss: 0.1,
            seed: 0,
        }
    }
}

impl Spec {
    /// The sensitivity analysis over the formats that fit the images, densest first; `None` if the spec uses
    /// another method.
    pub(crate) fn sensitivity_of(
        &self,
        space: &Space,
        feasible: &[Format],
    ) -> Result<Option<Sensitivity>, FieldError> {
        if self.method != Method::Sensitivity {
            return Ok(None);
        }
        let spec = &self.sensitivity;
        let holds = matches!(space.channel_quants[..], [[100, _, _]]);
        let allowed = "a sensitivity analysis cannot vary the factors by channel; give a single entry whose first number is 100";
        ensure(
            holds,
            "space.channel_quants",
            format!("{:?}", space.channel_quants),
            allowed,
        )?;
        // Rounding would make a percentage mean something different at each keep.
        let is_exact = |format: &Format| {
            let mut shares = space.channel_keeps.iter().flatten();
            shares.all(|&share| (u32::from(format.keep()) * u32::from(share)).is_multiple_of(100))
        };
        let exact: Vec<Format> = feasible.iter().copied().filter(is_exact).collect();
        let allowed = "a sensitivity analysis needs keeps for which these percentages give whole numbers; use 50 with even keeps, for example";
        ensure(
            !exact.is_empty(),
            "space.channel_keeps",
            format!("{:?}", space.channel_keeps),
            allowed,
        )?;
        let formats = choose(spec.design, &exact, spec.trainings.into(), spec.around, spec.seed);
        let refused = |error: BadDesign| {
            let (field, value) = match (&error, spec.around) {
                (BadDesign::TooFew { .. }, _) => ("sensitivity.trainings", spec.trainings.to_string()),
                (BadDesign::OffGrid { .. } | BadDesign::Unreachable { .. }, Some(around)) => {
                    ("sensitivity.around", around.to_string())
                }
                _ => ("space", format!("{} formats", feasible.len())),
            };
            FieldError::new(field, value, error.to_string())
        };
        Ok(Some(Sensitivity {
            design: spec.design,
            formats: formats.map_err(refused)?,
            difference: spec.difference,
            loss: spec.loss,
        }))
    }
}

pub(crate) fn check(spec: &Spec) -> Result<(), FieldError> {
    if spec.method != Method::Sensitivity {
        let allowed =
            "the spec has a [sensitivity] table: set `method = \"sensitivity\"`, or leave the table out";
        let is_unused = spec.sensitivity == SensitivitySpec::default();
        return ensure(is_unused, "method", format!("{:?}", spec.method.name()), allowed);
    }
    let SensitivitySpec {
        trainings,
        design,
        around,
        difference,
        loss,
        ..
    } = spec.sensitivity;
    within("sensitivity.trainings", trainings, 2..=TRAININGS_MAX)?;
    if let (Design::Factorial, Some(around)) = (design, around) {
        let allowed = "only a one-at-a-time design has a centre; set `design = \"one_at_a_time\"`, or leave `around` out";
        return Err(FieldError::new("sensitivity.around", around, allowed));
    }
    for (field, value) in [("difference", difference), ("loss", loss)] {
        let holds = value > 0.0 && value < 1.0;
        let allowed = "must be above 0 and below 1; 0.01 is one percentage point";
        ensure(holds, format!("sensitivity.{field}"), value, allowed)?;
    }
    let strategy = spec.training.strategy;
    let allowed = "a sensitivity analysis trains every format in the same way, from the same initial weights; leave this field out";
    let holds = [Strategy::default(), Strategy::Scratch].contains(&strategy);
    ensure(
        holds,
        "training.strategy",
        format!("{:?}", strategy.name()),
        allowed,
    )?;
    let compared = spec.training.compare.first();
    compared.map_or(Ok(()), |other| {
        Err(FieldError::new(
            "training.compare",
            format!("{:?}", other.name()),
            allowed,
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::testing::surroundings;

    /// The error from parsing a spec or from resolving it for 32×32 images.
    fn error(extra: &str) -> String {
        let text = format!("name = \"n\"\nbase = \"b\"\ndataset = \"d\"\n{extra}");
        match Spec::parse(&text) {
            Err(error) => error.to_string(),
            Ok(spec) => spec.resolve(&surroundings(32)).unwrap_err().to_string(),
        }
    }

    #[test]
    fn an_analysis_has_defaults_and_trains_from_scratch() {
        let text = "name = \"n\"\nbase = \"b\"\ndataset = \"d\"\nmethod = \"sensitivity\"";
        let build = Spec::parse(text).unwrap().resolve(&surroundings(32)).unwrap();
        assert_eq!(build.strategy, Strategy::Scratch);
        let sensitivity = build.sensitivity().unwrap();
        assert_eq!(
            (sensitivity.design, sensitivity.formats.len()),
            (Design::Factorial, 32)
        );
    }

    #[test]
    fn invalid_settings_are_refused_by_field() {
        let around = "design = \"one_at_a_time\"\naround = \"1x1-b8-k7-q20\"";
        for (settings, rest, expected) in [
            ("trainings = 1", "", "sensitivity.trainings = 1: must be from 2"),
            (
                "trainings = 11",
                "",
                "sensitivity.trainings = 11: must be at least 12 to compare sampling 1x1, ",
            ),
            (
                "difference = 0.0",
                "",
                "sensitivity.difference = 0: must be above 0",
            ),
            ("loss = 10.0", "", "sensitivity.loss = 10: must be above 0"),
            (
                "around = \"1x1-b8-k8-q20\"",
                "",
                "sensitivity.around = 1x1-b8-k8-q20: only a one-at-a-time",
            ),
            (
                around,
                "",
                "sensitivity.around = 1x1-b8-k7-q20: is not one of the formats that are compared",
            ),
            ("design = \"sobol\"", "", "`factorial` or `one_at_a_time`"),
            (
                "",
                "[training]\nstrategy = \"from_densest\"",
                "training.strategy = \"from_densest\": a sens",
            ),
            (
                "",
                "[training]\ncompare = [\"scratch\"]",
                "training.compare = \"scratch\": a sens",
            ),
            (
                "",
                "[space]\nkeeps = { list = [8] }",
                "space = 27 formats: too few combinations",
            ),
        ] {
            let error = error(&format!(
                "method = \"sensitivity\"\n[sensitivity]\n{settings}\n{rest}"
            ));
            assert!(error.contains(expected), "{settings} {rest}: {error}");
        }
        let unused = error("[sensitivity]\ntrainings = 3");
        assert!(
            unused.starts_with("method = \"chain\": the spec has a [sensitivity]"),
            "{unused}"
        );
    }
}
