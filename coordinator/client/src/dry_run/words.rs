//! Descriptions of trainings and searches in the output of a dry run.

use imgcalc_planning::build::Build;
use imgcalc_planning::explore::{NetSearchFacts, SearchFacts};
use imgcalc_planning::methods::chain::Strategy;
use imgcalc_planning::methods::design::{Design, DesignFacts};
use imgcalc_planning::methods::embedding::EmbeddingFacts;
use imgcalc_planning::methods::model::ModelSetup;
use imgcalc_planning::methods::nets::settings::{NetAlgorithm, NetSearch};
use imgcalc_planning::plan::Scaling;
use imgcalc_planning::research::sensitivity::{Sensitivity, levels_in_words};
use imgcalc_planning::spec::{Method, Spec};
use imgcalc_planning::spec::{StartSpec, TrainingSpec};
use imgcalc_shared::task::Start;
use imgcalc_shared::training::{Augment, Optimizer, Precision, Representation, Schedule};

/// Preset, epochs, optimiser, schedule and batch size.
pub(super) fn training(spec: &TrainingSpec, build: &Build) -> String {
    let (scratch, transfer) = (&build.scratch, &build.transfer);
    let optimizer = match scratch.optimizer {
        Optimizer::Sgd => "SGD",
        Optimizer::AdamW => "AdamW",
    };
    let batch = match scratch.batch_auto {
        true => "the batch size measured to be fastest".to_string(),
        false => format!("{} images per step", scratch.batch_size),
    };
    let schedule = match scratch.schedule {
        Schedule::Cosine => "cosine".to_string(),
        Schedule::Constant => "constant".to_string(),
        Schedule::Step { every, factor } => format!("times {factor} every {every} epochs"),
    };
    let start = match build.start {
        Start::Scratch => "scratch",
        Start::Weights(_) | Start::File(_) | Start::State(_) => "the given weights",
    };
    let further = if build.design().is_some() {
        "from the shared net"
    } else {
        "per link"
    };
    let mut words = format!(
        "preset {}: {} epochs from {start}, {} {further}, {optimizer} with learning rates {} and {}, {schedule}, {batch}",
        spec.preset().name(),
        scratch.epochs,
        transfer.epochs,
        scratch.learning_rate,
        transfer.learning_rate,
    );
    if scratch.warmup_epochs > 0 {
        words += &format!(
            ", {} and {} epochs of warm-up",
            scratch.warmup_epochs, transfer.warmup_epochs
        );
    }
    if scratch.label_smoothing > 0.0 {
        words += &format!(", label smoothing {}", scratch.label_smoothing);
    }
    if scratch.precision == Precision::Bf16 {
        words += ", bf16";
    }
    if scratch.deterministic {
        words += ", deterministic";
    }
    words
}

/// What a build does with a model, which takes one core these seconds.
pub(super) fn model(setup: &ModelSetup, choice_images: u32) -> Vec<(&'static str, String)> {
    let claim = if setup.outputs.is_empty() && setup.faster.iter().all(|faster| faster.labels.is_empty()) {
        "changed answers"
    } else {
        "accuracy"
    };
    let mut facts = vec![
        (
            "model",
            format!("{}, tested as it is for {claim}", setup.model.kind.name()),
        ),
        ("preprocessing", setup.model.to_string()),
    ];
    facts.extend((!setup.assumed.is_empty()).then(|| ("assumed", setup.assumed.join(" "))));
    facts.extend(setup.unused_labels.clone().map(|why| ("labels unused", why)));
    if let Some(faster) = &setup.faster {
        facts.push(("images at once", faster.at_once().to_string()));
        facts.push(("labels from the table", faster.labels.len().to_string()));
        facts.push((
            "students",
            format!(
                "{}, with up to {} of training each",
                faster.students.len(),
                crate::units::duration(faster.seconds)
            ),
        ));
    }
    facts.push(("chosen on", format!("{choice_images} images")));
    facts
}

/// What a design does. `shared` is the cost of its shared net.
pub(super) fn design(design: &Design, facts: &DesignFacts, shared: f64) -> String {
    format!(
        "{} about {shared:.1} epochs on pixels that more workers will not shorten; then {} tables and {} scores \
         in parallel, for {} picture sizes in blocks of {}",
        if design.has_net_on_pixels() {
            "a net on pixels beside the shared net,"
        } else {
            "one shared net,"
        },
        design.starts().len(),
        facts.scored.len(),
        design.keeps.len(),
        design.block
    )
}

/// How formats are chosen by embedding instead of sampling.
pub(super) fn embedding(build: &Build, facts: &EmbeddingFacts) -> String {
    let verified = match build.embedding() {
        Some(search) if search.verify => "and trained",
        _ => "but not trained",
    };
    let sampled = match build.embedding() {
        Some(search) if search.with_chain => format!(" ({} sampled by the chain)", build.buckets_sampled),
        _ => String::new(),
    };
    format!(
        "{}{sampled}, with one format in each recommended by embedding {verified}; the embedding costs {:.1} epochs on pixels",
        build.buckets, facts.cost_epochs
    )
}

/// How formats are chosen for a sensitivity analysis.
pub(super) fn sensitivity(build: &Build, sensitivity: &Sensitivity) -> String {
    format!(
        "{}, none sampled: the formats form a design ({}) over {}",
        build.buckets,
        sensitivity.design.words(),
        levels_in_words(&sensitivity.formats)
    )
}

/// What a search over hyper-parameters costs, according to the rehearsal.
pub(super) fn trials(facts: &SearchFacts) -> String {
    format!(
        "{} ({}, {} at once), about {} epochs in total and at most {} each, on {}",
        facts.trials.len(),
        facts.algorithm,
        facts.parallel,
        facts.epochs_spent,
        facts.epochs.max,
        facts.format
    )
}

/// What a search over nets costs if all of its candidates are fast enough.
pub(super) fn nets(facts: &NetSearchFacts, search: &NetSearch) -> String {
    let of = match search.space.count() {
        Some(count) => format!(" out of {count} nets"),
        None => String::new(),
    };
    let scored = match search.algorithm.needs_proxies() {
        true => " and scored untrained",
        false => "",
    };
    let fast = match search.time {
        Some(budget) => format!(" within {budget},"),
        None => String::new(),
    };
    let rounds = match search.algorithm {
        NetAlgorithm::Predictor {} => format!(" in rounds of {}", search.parallel),
        _ => String::new(),
    };
    format!(
        "{} candidates{of} measured{scored}, {}{fast} trained for {} epochs each{} ({}{rounds}), on {}",
        facts.candidates.len(),
        facts.chosen().len(),
        facts.epochs,
        facts.pretrained_words(),
        facts.algorithm_words(),
        facts.input_words()
    )
}

/// The enabled augmentations with their strengths; `None` if there are none.
pub(super) fn augment(augment: &Augment) -> Option<String> {
    let on = augment
        .strengths()
        .into_iter()
        .filter(|(_, strength)| *strength > 0.0);
    let words = |(field, strength): (&str, f64)| format!("{} {strength}", field.replace('_', " "));
    let on: Vec<String> = on.map(words).collect();
    (!on.is_empty()).then(|| on.join(", "))
}

/// How trainings pass on weights, what the first one starts from, and which strategies are compared.
pub(super) fn strategy(build: &Build, start: &StartSpec) -> String {
    let mut words = build.strategy.words().to_string();
    match start {
        StartSpec::Scratch => {}
        StartSpec::Weights(name) => words += &format!(", starting from the weights {name:?}"),
        StartSpec::Task(task) => words += &format!(", starting from the training {}", task.0.short()),
    }
    let compared: Vec<&str> = build
        .compared
        .iter()
        .map(|strategy| Strategy::words(*strategy))
        .collect();
    if !compared.is_empty() {
        words += &format!("; compared with {}", compared.join(", "));
    }
    words
}

/// The form in which the nets receive images, and the reason for it. `is_pretrained` is set for a pretrained script.
pub(super) fn input(build: &Build, spec: &TrainingSpec, is_pretrained: bool) -> String {
    let what = match build.scratch.representation {
        Representation::Coefficients => "coefficients",
        Representation::Picture(_) => "a small picture made from the coefficients",
        Representation::Channels => "coefficients, with a channel for each frequency",
        Representation::Gated { .. } => "coefficients, with a channel for each selected frequency",
    };
    let why = match (spec.input, &spec.start) {
        _ if build.design().is_some() => "as in every design".to_string(),
        (Some(_), _) => "as set in training.input".to_string(),
        (None, StartSpec::Weights(name)) => format!("because the weights {name:?} were trained that way"),
        (None, _) if is_pretrained => "because the script is pretrained on pictures".to_string(),
        (None, StartSpec::Scratch) => "the default for nets that are trained from scratch".to_string(),
        (None, StartSpec::Task(_)) => {
            "the default; if the training in training.start used pictures, set training.input".to_string()
        }
    };
    format!("{what}, {why}")
}

/// The longest sequence and the speed-up. `seconds` is what one core takes for the build of a model.
pub(super) fn scaling(scaling: Option<Scaling>, seconds: Option<f64>) -> Vec<(&'static str, String)> {
    let Some(scaling) = scaling else {
        return vec![(
            "speed-up",
            "unknown: the build has too many steps to simulate".into(),
        )];
    };
    let length = seconds.map_or(
        format!("{:.1} epochs on pixels", scaling.cost_in_sequence),
        |seconds| crate::units::duration(seconds / scaling.speedup_max),
    );
    let mut sequence = format!(
        "{} task(s), about {length}, however many workers there are",
        scaling.tasks_in_sequence
    );
    if 2.0 * scaling.cost_longest > scaling.cost_in_sequence {
        sequence += &format!(
            "; one takes {:.0} % of that, which only a worker's --devices can shorten",
            100.0 * scaling.cost_longest / scaling.cost_in_sequence
        );
    }
    let own = match scaling.workers {
        1 => String::new(),
        workers => format!("{:.1}× on {workers} workers, and ", scaling.speedup),
    };
    vec![
        ("in sequence", sequence),
        (
            "speed-up",
            format!("{own}at most {:.1}×, against one worker", scaling.speedup_max),
        ),
        ("useful workers", format!("about {}", scaling.workers_useful)),
    ]
}

/// Advice for a spec that runs the chain.
pub(super) fn preset(spec: &Spec) -> Option<(&'static str, String)> {
    let advice = "this spec runs the chain; `preset = \"find\"` instead gives the search of `imgcalc find`, which also learns tables and confirms its answer";
    (spec.method == Method::Chain).then(|| ("advice", advice.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_planning::spec::{InputSpec, TrainingPreset};
    use imgcalc_planning::testing;
    use imgcalc_shared::training::Normalisation;

    #[test]
    fn a_dry_run_mentions_only_settings_that_differ_from_the_defaults() {
        let mut build = testing::build();
        let mut spec = TrainingSpec {
            preset: Some(TrainingPreset::SmallImages),
            ..TrainingSpec::default()
        };
        assert_eq!(
            training(&spec, &build),
            "preset small-images: 20 epochs from scratch, 2 per link, SGD with learning rates 0.1 and 0.1, cosine, \
             64 images per step"
        );
        assert_eq!(augment(&build.scratch.augment), None);
        assert_eq!(strategy(&build, &spec.start), "dense to sparse");
        assert_eq!(
            input(&build, &spec, false),
            "coefficients, the default for nets that are trained from scratch"
        );
        assert!(input(&build, &spec, true).ends_with("because the script is pretrained on pictures"));
        build.scratch.augment.crop = 0.2;
        build.scratch.precision = Precision::Bf16;
        build.scratch.batch_auto = true;
        build.compared = vec![Strategy::Scratch, Strategy::FromSparsest];
        spec.start = StartSpec::Weights("imagenet".into());
        assert!(training(&spec, &build).ends_with("measured to be fastest, bf16"));
        assert_eq!(augment(&build.scratch.augment).unwrap(), "crop 0.2");
        assert_eq!(
            strategy(&build, &spec.start),
            "dense to sparse, starting from the weights \"imagenet\"; compared with all from scratch, \
             all from the sparsest"
        );
        build.scratch.representation = Representation::Picture(Normalisation::default());
        assert!(
            input(&build, &spec, true).ends_with("because the weights \"imagenet\" were trained that way")
        );
        spec.input = Some(InputSpec::Picture);
        assert!(input(&build, &spec, true).ends_with("as set in training.input"));
    }
}
