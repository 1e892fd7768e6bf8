//! What `imgcalc predict` needs of a spec, which it does not have: the model's set-up and its students.

use imgcalc_shared::field::FieldError;
use imgcalc_shared::format::{Format, Quantisation};
use imgcalc_shared::model::ModelFacts;
use imgcalc_shared::net::{self, WeightsFacts};
use imgcalc_shared::training::InputShape;

use super::faster::{FLOPS, FasterFacts, FasterSpec};
use super::resolve::model::setup;
use super::testing;
use crate::confirm::model::{DEAD_ZONE, ModelSetup};
use crate::students::Student;
use crate::students::recipe::FACTOR;

/// A model that takes fewer seconds for an image gets a smaller student, and no pretrained one.
pub const LIGHT_SECONDS: f64 = 0.015;
/// A pretrained student gets larger pictures while it takes at most this share of the model's time.
const TIME_SHARE_MAX: f64 = 0.05;

fn faster_spec(facts: &ModelFacts) -> FasterSpec {
    FasterSpec {
        plain: vec![[16, if facts.seconds < LIGHT_SECONDS { 28 } else { 42 }]],
        pretrained_sides: vec![112, 160, 224],
        skip_empty: facts.model.kind.detects() && facts.model.takes_students(),
        ..FasterSpec::default()
    }
}

/// For a model on original files. Its students get the pictures that they would get in a search.
pub fn model_setup(facts: &ModelFacts) -> ModelSetup {
    let mut own = setup(
        facts,
        &testing::surroundings(32).dataset,
        None,
        Some(&faster_spec(facts)),
    );
    own.model.whole_files = true;
    own
}

/// A small student and, with weights, a pretrained one; and the format of their lessons. That is a prefix of `columns`, if given.
pub fn students(
    facts: &ModelFacts,
    setup: &ModelSetup,
    weights: Option<WeightsFacts>,
    columns: Option<Format>,
) -> Result<(Vec<Student>, Format), FieldError> {
    let spec = FasterSpec {
        weights: weights.iter().map(|own| own.net.name().into()).collect(),
        ..faster_spec(facts)
    };
    let known = FasterFacts {
        weights: weights.into_iter().collect(),
        ..FasterFacts::default()
    };
    let quantisation = Quantisation {
        dead_zone: DEAD_ZONE,
        ..FACTOR.into()
    };
    let whole = match columns.filter(|own| own.family() == setup.family()) {
        Some(own) => own,
        None => setup
            .family()
            .format(setup.block, quantisation)
            .map_err(|why| FieldError::new("faster", true, why.to_string()))?,
    };
    let seconds = |student: &Student| {
        let plane = whole.prefix(student.keep)?.plane(setup.model.stored_size());
        let shape = InputShape {
            channels: setup.model.channels,
            height: plane.height as u16,
            width: plane.width as u16,
        };
        Some(net::facts(&student.net, shape, 1).ok()?.flops as f64 / FLOPS)
    };
    let all = spec.resolve(&known, setup, facts.seconds)?.students;
    let (mut chosen, pretrained): (Vec<_>, Vec<_>) = all.into_iter().partition(Student::is_small);
    chosen
        .iter_mut()
        .for_each(|own| own.keep = own.keep.min(whole.keep()));
    let fitting = pretrained.into_iter().enumerate().rfind(|(nth, own)| {
        seconds(own).is_some_and(|seconds| *nth == 0 || seconds <= TIME_SHARE_MAX * facts.seconds)
    });
    chosen.extend(fitting.map(|(_, own)| own));
    let keep = chosen.iter().map(|own| own.keep).max().unwrap_or(1);
    Ok((chosen, whole.prefix(keep).unwrap_or(whole)))
}
