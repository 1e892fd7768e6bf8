//! The weights from which a build starts, and the defaults that follow from them.

use super::Surroundings;
use crate::spec::{InputSpec, Method, Spec, StartSpec, TrainingPreset};
use imgcalc_shared::field::FieldError;
use imgcalc_shared::net::ScriptFacts;
use imgcalc_shared::task::Start;
use imgcalc_shared::training::{Net, Normalisation, Representation};

impl Spec {
    /// The same spec with the defaults for its script and its method. A pretrained script gets the same presets as
    /// weights from the base.
    pub fn for_script(&self, script: Option<&ScriptFacts>) -> Spec {
        let mut spec = self.clone();
        if script.is_some_and(|script| script.pretrained.is_some()) {
            let training = &mut spec.training;
            if *training.preset.get_or_insert(TrainingPreset::FineTuning) == TrainingPreset::FineTuning {
                training.learning_rate = training
                    .learning_rate
                    .or(script.and_then(|script| script.learning_rate));
            }
            if spec.method != Method::Design {
                spec.space.preset.get_or_insert_with(|| "pictures".into());
            }
        }
        if spec.method == Method::Design {
            spec.set_design_training();
        }
        spec
    }

    /// The form in which the net receives images: as set in the spec, or else the form that the weights were trained on.
    pub(super) fn representation(&self, surroundings: &Surroundings) -> Representation {
        let of_script = surroundings.script.as_ref().and_then(|facts| facts.pretrained);
        let of_weights = surroundings.weights.as_ref().map(|facts| facts.representation);
        let trained_on = of_weights.or(of_script.map(Representation::Picture));
        match (self.training.input, trained_on) {
            (Some(InputSpec::Coefficients), _) => Representation::Coefficients,
            (Some(InputSpec::Picture), Some(Representation::Picture(normalisation))) => {
                Representation::Picture(normalisation)
            }
            (Some(InputSpec::Picture), _) => Representation::Picture(Normalisation::default()),
            (None, trained_on) => trained_on.unwrap_or_default(),
        }
    }

    /// The weights from which trainings "from scratch" start.
    pub(super) fn start_of(&self, surroundings: &Surroundings, net: &Net) -> Result<Start, FieldError> {
        let name = match &self.training.start {
            StartSpec::Scratch => return Ok(Start::Scratch),
            StartSpec::Task(task) => return Ok(Start::Weights(*task)),
            StartSpec::Weights(name) => name,
        };
        let refused =
            |allowed: String| FieldError::new("training.start.weights", format!("{name:?}"), allowed);
        let missing = || {
            refused(format!(
                "the base {} has no weights of that name",
                surroundings.base
            ))
        };
        let facts = surroundings.weights.as_ref().ok_or_else(missing)?;
        let dataset = &surroundings.dataset;
        let classes = u16::try_from(dataset.classes).unwrap_or(u16::MAX);
        let served = facts.serves(net, dataset.channels, classes);
        served.map_err(|error| refused(error.to_string()))?;
        Ok(Start::File(facts.digest))
    }
}
