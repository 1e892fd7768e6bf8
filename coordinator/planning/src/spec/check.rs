//! Checks the fields of a spec, as far as possible without the dataset.

pub(super) mod training;

use super::Spec;
use crate::build::is_class;
use imgcalc_shared::dataset::{NAME_RULE, is_name};
use imgcalc_shared::field::{FieldError, ensure, within};

const WORKERS_MAX: u16 = 1024;
const SEGMENTS_MAX: u16 = WORKERS_MAX;

pub(super) fn check(spec: &Spec) -> Result<(), FieldError> {
    ensure(is_name(&spec.name), "name", &spec.name, NAME_RULE)?;
    ensure(is_name(&spec.dataset), "dataset", &spec.dataset, NAME_RULE)?;
    let allowed = "use a URL like file:///data or s3://bucket/prefix, or a path";
    ensure(!spec.base.is_empty(), "base", "\"\"", allowed)?;
    super::space::check(spec)?;
    training::net(&spec.net)?;
    training::training(&spec.training)?;
    buckets(spec)?;
    within(
        "chain.segments",
        spec.chain.segments.unwrap_or(1),
        1..=SEGMENTS_MAX,
    )?;
    crate::spec::design::check(spec)?;
    crate::spec::embedding::check(spec)?;
    crate::spec::sensitivity::check(spec)?;
    super::search::check(spec)?;
    crate::spec::joint::check(spec)?;
    profile(spec)?;
    if let Some(confirm) = &spec.confirm {
        confirm.check().map_err(|error| error.of("confirm"))?;
    }
    for budget in &spec.answer.spaces {
        let holds = budget.is_finite() && *budget > 0.0;
        ensure(holds, "answer.spaces", budget, "every budget must be above 0")?;
    }
    within("workers.count", spec.workers.count, 1..=WORKERS_MAX)?;
    within("workers.threads", spec.workers.threads, 1..=256)
}

fn positive(field: &str, value: f64, below: f64) -> Result<(), FieldError> {
    let holds = value.is_finite() && value > 0.0 && value < below;
    ensure(holds, field, value, format!("must be above 0 and below {below}"))
}

fn buckets(spec: &Spec) -> Result<(), FieldError> {
    let buckets = &spec.buckets;
    within("buckets.count", buckets.count, 1..=4096)?;
    within("buckets.sampled", buckets.sampled, 1..=buckets.count)?;
    let formats = buckets.formats_per_bucket;
    within("buckets.formats_per_bucket", formats, 1..=u16::MAX)
}

fn profile(spec: &Spec) -> Result<(), FieldError> {
    if let Some(batch) = spec.profile.batch {
        within("profile.batch", batch, 1..=1024)?;
    }
    if let Some(hardware) = &spec.profile.hardware {
        let allowed = "must be a hardware class as printed by `imgcalc-worker hardware`";
        ensure(
            is_class(hardware),
            "profile.hardware",
            format!("{hardware:?}"),
            allowed,
        )?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {

    use crate::spec::SpecError;
    use crate::spec::testing::parse;
    use imgcalc_shared::training::Net;

    #[test]
    fn a_spec_of_three_lines_is_complete() {
        let spec = parse("").unwrap();
        assert_eq!((spec.buckets.count, spec.workers.count), (16, 1));
    }

    #[test]
    fn a_published_net_needs_only_its_name() {
        for net in Net::PUBLISHED {
            let name = net.name();
            assert_eq!(parse(&format!("[net]\nname = \"{name}\"")).unwrap().net, net);
            assert_eq!(
                serde_json::to_string(&net).unwrap(),
                format!(r#"{{"name":"{name}"}}"#)
            );
        }
    }

    #[test]
    fn errors_name_the_field_the_value_and_what_is_allowed() {
        for (extra, field) in [
            ("[training]\nepochs = 0", "training.epochs = 0"),
            ("[training]\nlearning_rate = nan", "training.learning_rate = NaN"),
            ("[training]\nmomentum = 1.0", "training.momentum = 1"),
            ("[training]\nbatch_size = 0", "training.batch_size = 0"),
            ("[training]\nepochs_transfer = 0", "training.epochs_transfer = 0"),
            ("[training]\nwarmup_epochs = 210", "training.warmup_epochs = 210"),
            (
                "[training]\nlabel_smoothing = 1.0",
                "training.label_smoothing = 1",
            ),
            (
                "[training.schedule]\nstep = { every = 0, factor = 0.1 }",
                "training.schedule.step.every = 0",
            ),
            (
                "[training.schedule]\nstep = { every = 1, factor = 1.5 }",
                "training.schedule.step.factor = 1.5",
            ),
            (
                "[training]\ncompare = [\"dense_to_sparse\"]",
                "training.compare = \"dense_to_sparse\"",
            ),
            (
                "[training]\ncompare = [\"scratch\", \"scratch\"]",
                "training.compare = \"scratch\"",
            ),
            (
                "[training]\nstart = { weights = \"../x\" }",
                "training.start.weights = \"../x\"",
            ),
            (
                "[training.augment]\nhorizontal_flip = 1.5",
                "training.augment.horizontal_flip = 1.5",
            ),
            (
                "[net]\nname = \"torchscript\"\nscript = \"\"",
                "net.script = \"\"",
            ),
            ("[training]\ntrain_images = 0", "training.train_images = 0"),
            ("[space]\npreset = \"sigmod\"", "space.preset = \"sigmod\""),
            ("[space]\nblocks = [1]", "space.blocks = 1"),
            ("[space]\nquants = []", "space.quants = []"),
            ("[space]\nkeeps = { list = [0] }", "space.keeps = 0"),
            (
                "[space]\nkeeps = { percent = [14, 20] }",
                "space.keeps.percent = [14, 20]: blocks of 8",
            ),
            ("[buckets]\nsampled = 17", "buckets.sampled = 17"),
            ("[buckets]\ncount = 0", "buckets.count = 0"),
            ("[chain]\nsegments = 0", "chain.segments = 0"),
            ("[profile]\nbatch = 0", "profile.batch = 0"),
            ("[answer]\nspaces = [-1.0]", "answer.spaces = -1"),
            ("[workers]\nthreads = 0", "workers.threads = 0"),
            (
                "[net]\nname = \"small_resnet\"\nwidth = 0\nblocks = [1]",
                "net.width = 0",
            ),
        ] {
            let error = parse(extra).unwrap_err();
            assert!(matches!(error, SpecError::Field(_)), "{extra}: {error}");
            assert!(error.to_string().starts_with(field), "{extra}: {error}");
        }
    }

    #[test]
    fn errors_for_unknown_keys_and_nets_name_the_line_and_alternatives() {
        let error = parse("[training]\nepoch = 3").unwrap_err().to_string();
        assert!(
            error.contains("epoch") && error.contains("epochs_transfer") && error.contains("line 5"),
            "{error}"
        );
        let error = parse("[net]\nname = \"vgg\"\nwidth = 1\nblocks = [1]")
            .unwrap_err()
            .to_string();
        assert!(error.contains("vgg") && error.contains("small_resnet"), "{error}");
        let stages = "stages = [{ width = 8, depth = 1, kernel = 4 }]";
        let error = parse(&format!("[net]\nname = \"resnet_like\"\nstem = 8\n{stages}"))
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("net = resnet_like") && error.contains("use 3 or 5"),
            "{error}"
        );
        let error = parse("[net]\nname = \"resnet18\"\nwidth = 1")
            .unwrap_err()
            .to_string();
        assert!(error.contains("width"), "{error}");
    }
}
