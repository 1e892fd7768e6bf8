//! What `imgcalc predict` needs of a spec, which it does not have: the model's set-up and its students.

use imgcalc_shared::field::FieldError;
use imgcalc_shared::format::{Format, Quantisation};
use imgcalc_shared::model::ModelFacts;

use super::testing;
use crate::methods::model::{DEAD_ZONE, ModelSetup};
use crate::methods::students::Student;
use crate::methods::students::recipe::FACTOR;
use crate::spec::model::setup;
use crate::spec::students::{FasterFacts, FasterSpec};

/// A model that takes fewer seconds for an image gets a smaller student, and no frozen net.
pub const LIGHT_SECONDS: f64 = 0.015;

fn faster_spec(facts: &ModelFacts) -> FasterSpec {
    FasterSpec {
        plain: vec![[16, if facts.seconds < LIGHT_SECONDS { 28 } else { 42 }]],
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

/// The small nets, and the format of their lessons. That is a prefix of `columns`, if given.
pub fn students(
    facts: &ModelFacts,
    setup: &ModelSetup,
    columns: Option<Format>,
) -> Result<(Vec<Student>, Format), FieldError> {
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
    let mut chosen = faster_spec(facts)
        .resolve(&FasterFacts::default(), setup, facts.seconds)?
        .students;
    chosen
        .iter_mut()
        .for_each(|own| own.keep = own.keep.min(whole.keep()));
    let keep = chosen.iter().map(|own| own.keep).max().unwrap_or(1);
    Ok((chosen, whole.prefix(keep).unwrap_or(whole)))
}
