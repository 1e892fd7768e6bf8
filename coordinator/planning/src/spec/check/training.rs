//! Checks the net and the training settings of a spec.

use super::positive;
use crate::methods::chain::Strategy;
use crate::spec::{StartSpec, TrainingSpec};
use imgcalc_shared::dataset::{NAME_RULE, is_name};
use imgcalc_shared::field::{FieldError, ensure, within};
use imgcalc_shared::net;
use imgcalc_shared::training::{Detector, Hyper, Net};

pub(super) fn net(net: &Net) -> Result<(), FieldError> {
    fields(net)?;
    if matches!(net, Net::Torchscript { .. }) {
        return Ok(());
    }
    // The net checks its own limits, and its error names the one that is exceeded.
    let size = net::parameters(net, 1, 1).map(drop);
    size.map_err(|error| FieldError::new("net", net.name(), error.to_string()))
}

fn fields(net: &Net) -> Result<(), FieldError> {
    let (width, blocks) = match net {
        Net::SmallResnet { width, blocks } => (width, blocks),
        Net::Torchscript { script } => {
            return ensure(is_name(script), "net.script", format!("{script:?}"), NAME_RULE);
        }
        Net::FasterRcnn(detector) | Net::MaskRcnn(detector) => {
            within("net.proposals", detector.proposals, Detector::PROPOSALS)?;
            return fields(&detector.backbone.net()).map_err(|error| FieldError {
                field: error.field.replacen("net", "net.backbone", 1),
                ..error
            });
        }
        _ => return Ok(()),
    };
    within("net.width", *width, 1..=512)?;
    let shown = format!("{blocks:?}");
    let allowed = "give 1 to 5 stages, for example [1, 1, 1]";
    ensure((1..=5).contains(&blocks.len()), "net.blocks", &shown, allowed)?;
    let holds = blocks.iter().all(|&count| (1..=32).contains(&count));
    ensure(holds, "net.blocks", shown, "a stage has 1 to 32 blocks")
}

pub(super) fn training(training: &TrainingSpec) -> Result<(), FieldError> {
    let (scratch, _) = training.hypers();
    scratch.check().map_err(|error| error.of("training"))?;
    if let Some(epochs) = training.epochs_transfer {
        within("training.epochs_transfer", epochs, 1..=Hyper::EPOCHS_MAX)?;
    }
    if let Some(rate) = training.learning_rate_transfer {
        positive("training.learning_rate_transfer", rate, Hyper::RATE_BELOW)?;
    }
    let augment = scratch.augment.check_ranges();
    augment.map_err(|error| error.of("training.augment"))?;
    strategies(training)?;
    if let StartSpec::Weights(name) = &training.start {
        let value = format!("{name:?}");
        ensure(is_name(name), "training.start.weights", value, NAME_RULE)?;
    }
    let counts = [
        ("training.train_images", training.train_images),
        ("training.validation_images", training.validation_images),
    ];
    for (field, images) in counts {
        let allowed = "must be at least 1; leave it out to use all";
        ensure(images != Some(0), field, 0, allowed)?;
    }
    Ok(())
}

/// Checks that every compared strategy is named only once and differs from the build's own.
fn strategies(training: &TrainingSpec) -> Result<(), FieldError> {
    for (at, strategy) in training.compare.iter().enumerate() {
        let named = training.compare[..at].contains(strategy) || *strategy == training.strategy;
        let others = Strategy::ALL
            .into_iter()
            .filter(|other| *other != training.strategy);
        let others: Vec<&str> = others.map(Strategy::name).collect();
        let allowed = format!(
            "is named twice; `training.strategy` is {}, and each of {} can be compared with it once",
            training.strategy.name(),
            others.join(", ")
        );
        let value = format!("{:?}", strategy.name());
        ensure(!named, "training.compare", value, allowed)?;
    }
    Ok(())
}
