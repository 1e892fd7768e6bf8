//! Tests how specs resolve to builds, and which specs are refused because of the dataset or a file.

use super::*;
use crate::spec::testing::surroundings;
use imgcalc_shared::task::Start;
use imgcalc_shared::training::{Normalisation, Representation};

fn spec(extra: &str) -> Spec {
    Spec::parse(&format!("name = \"n\"\nbase = \"b\"\ndataset = \"d\"\n{extra}")).unwrap()
}

fn resolve(extra: &str, side: u32) -> Result<Build, FieldError> {
    spec(extra).resolve(&surroundings(side))
}

#[test]
fn a_link_has_a_tenth_of_the_epochs_by_default() {
    assert_eq!(
        resolve("[training]\nepochs = 210", 32).unwrap().transfer.epochs,
        21
    );
    assert_eq!(
        resolve("[training]\nepochs = 6\nepochs_transfer = 2", 32)
            .unwrap()
            .transfer
            .epochs,
        2
    );
    assert_eq!(resolve("[training]\nepochs = 6", 32).unwrap().transfer.epochs, 1);
}

#[test]
fn a_small_dataset_has_smaller_batches() {
    assert_eq!(resolve("", 32).unwrap().batch, 64);
    let mut small = surroundings(32);
    (small.dataset.splits.train, small.dataset.splits.validation) = (20, 10);
    assert_eq!(spec("").resolve(&small).unwrap().batch, 20);
}

#[test]
fn what_the_dataset_does_not_have_is_refused_by_field() {
    let error = |extra: &str, side| resolve(extra, side).unwrap_err().to_string();
    assert!(
        error("", 28).starts_with("space = 6048 formats"),
        "{}",
        error("", 28)
    );
    assert!(error("[training]\ntrain_images = 801", 32).starts_with("training.train_images = 801"));
    assert!(error("[training]\ntest_images = 1", 32).starts_with("training.test_images = 1"));
    assert!(error("[profile]\nbatch = 1000", 32).starts_with("profile.batch = 1000"));
}

#[test]
fn a_multiple_of_the_jpeg_time_needs_a_jpeg_baseline() {
    let with = |time: &str, baselines: &str| {
        resolve(
            &format!("[answer]\ntimes = [\"{time}\"]\n[baselines]\nfiles = [{baselines}]"),
            32,
        )
    };
    assert!(with("0.5x jpeg", "'jpeg-75'").is_ok() && with("2x fastest", "").is_ok());
    for baselines in ["", "'jpeg-75/2'"] {
        let error = with("0.5x jpeg", baselines).unwrap_err().to_string();
        assert!(
            error.starts_with("answer.times = 0.5x jpeg: no JPEG files"),
            "{error}"
        );
    }
}

#[test]
fn small_files_are_baselines_if_the_net_takes_their_images() {
    let baselines = |extra: &str, side| {
        let build = resolve(extra, side)?;
        let texts = build.baselines.iter().map(|files| files.to_string());
        Ok::<_, FieldError>(texts.collect::<Vec<_>>().join(" "))
    };
    let all = "jpeg-75 jpeg-96 jpeg-75/2 webp-75/2 jpeg-75/4 webp-75/4";
    assert_eq!(baselines("", 32).unwrap(), all);
    let named = "[baselines]\nfiles = ['webp-50/4', 'jpeg-75', 'webp-50/4']";
    assert_eq!(baselines(named, 32).unwrap(), "jpeg-75 webp-50/4");
    let error = baselines("[baselines]\nfiles = ['jpeg-source']", 32)
        .unwrap_err()
        .to_string();
    assert!(error.contains("not imported from JPEG"), "{error}");
    let swept = "[baselines]\nfiles = ['png']\njpeg_qualities = [0, 80]\njpeg_divisors = [2, 1]";
    assert_eq!(
        baselines(swept, 32).unwrap(),
        "jpeg-80 jpeg-0 png jpeg-0/2 jpeg-80/2"
    );
    for (fields, reason) in [
        ("jpeg_qualities = [101]", "from 0 to 100"),
        ("jpeg_qualities = [5]\njpeg_divisors = [3]", "1, 2, 4 or 8"),
        ("jpeg_divisors = [2]", "one quality"),
        ("files = ['jpeg-dct-75-top200']", "select fewer"),
    ] {
        let error = baselines(&format!("[baselines]\n{fields}"), 32)
            .unwrap_err()
            .to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn lossy_files_that_a_spec_names_have_their_own_trainings() {
    let inputs = |fields: &str| {
        let inputs = resolve(&format!("[baselines]\n{fields}"), 32)
            .unwrap()
            .baseline_inputs();
        inputs
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(" ")
    };
    assert_eq!(inputs(""), "pixels jpeg-75/2 webp-75/2 jpeg-75/4 webp-75/4");
    let named = "files = ['jpeg-75', 'jpeg-5', 'tfrecord-5', 'png', 'gzip']";
    assert_eq!(inputs(named), "jpeg-75 jpeg-5 pixels");
    assert_eq!(inputs(&format!("{named}\nown_training = false")), "pixels");
}

#[test]
fn a_net_that_can_be_changed_to_read_coefficients_is_a_baseline() {
    let refused = |extra: &str, side| {
        let build = resolve(&format!("{extra}\n[baselines]\nfiles = ['jpeg-dct-75']"), side);
        build.err().map(|error| error.to_string()).unwrap_or_default()
    };
    assert_eq!(refused("", 32), "");
    let weights = format!("[training]\nstart = {{ task = \"{}\" }}", Digest::of(b"t"));
    assert!(
        refused(&weights, 32).contains("names weights for the unchanged net"),
        "{}",
        refused(&weights, 32)
    );
    let cropped = refused("[space]\nblocks = [8]\n[training.augment]\ncrop = 0.1", 32);
    assert!(cropped.contains("crop"), "{cropped}");
}

#[test]
fn the_id_of_a_build_depends_on_its_content_only() {
    let build = resolve("", 32).unwrap();
    let moved = Build {
        base: "s3://x".into(),
        ..build.clone()
    };
    assert_eq!(build.id(), moved.id());
    assert_ne!(build.id(), resolve("[training]\nseed = 1", 32).unwrap().id());
}

#[test]
fn a_default_that_is_written_out_gives_the_same_build() {
    let small =
        |extra: &str| resolve(&format!("[training]\npreset = \"small-images\"\n{extra}"), 32).unwrap();
    let cut = |segments| small(&format!("[chain]\nsegments = {segments}")).id();
    assert_eq!(cut(1), small("").id());
    assert_ne!(cut(2), cut(1));
    assert_ne!(small("compare = [\"scratch\"]").id(), small("").id());
    assert_ne!(small("batch_size = \"auto\"").id(), small("").id());
    assert_eq!(small("start = \"scratch\"").id(), small("").id());
}

#[test]
fn an_augmentation_that_does_not_fit_a_format_is_refused() {
    let augment =
        |extra: &str, space: &str| resolve(&format!("[training.augment]\n{extra}\n[space]\n{space}"), 32);
    let small = "blocks = [8]\nsamplings = [\"1x1\"]";
    let build = augment("horizontal_flip = 0.5\ncrop = 0.5", small).unwrap();
    assert_eq!(
        (build.transfer.augment.horizontal_flip, build.scratch.augment.crop),
        (0.5, 0.5)
    );
    // A block of 32 covers the whole image, so it cannot be moved by whole blocks.
    let error = augment("translation = 0.25", "blocks = [32]")
        .unwrap_err()
        .to_string();
    assert!(
        error.starts_with("training.augment.translation = 0.25: ") && error.contains("b32"),
        "{error}"
    );
    let error = augment("chroma = 0.1", small).unwrap_err().to_string();
    assert!(error.starts_with("training.augment.chroma = 0.1: "), "{error}");
}

fn script(sides: &[(u16, u16)]) -> ScriptFacts {
    ScriptFacts {
        digest: Digest::of(b"script"),
        bytes: 6,
        parameters: 9,
        channels: 1,
        classes: 10,
        sides: sides
            .iter()
            .map(|&(first, last)| imgcalc_shared::net::Sides { first, last })
            .collect(),
        pretrained: None,
        class_names: Vec::new(),
        adapts: false,
        learning_rate: None,
    }
}

fn with_script(extra: &str, facts: ScriptFacts) -> Result<Build, String> {
    let surroundings = Surroundings {
        script: Some(facts),
        ..surroundings(32)
    };
    let text = format!("[net]\nname = \"torchscript\"\nscript = \"swin\"\n{extra}");
    spec(&text)
        .resolve(&surroundings)
        .map_err(|error| error.to_string())
}

#[test]
fn a_script_is_named_by_its_digest_and_must_fit_the_dataset() {
    let build = with_script("", script(&[(1, 1024)])).unwrap();
    let digest = Digest::of(b"script").to_string();
    assert_eq!(build.net, Net::Torchscript { script: digest });
    let mut other = script(&[(1, 1024)]);
    other.classes = 1000;
    let error = with_script("", other).unwrap_err();
    assert!(
        error.starts_with("net.script = \"swin\": the script distinguishes 1000 classes")
            && error.contains("--classes 10"),
        "{error}"
    );
    let mut other = script(&[(1, 1024)]);
    other.channels = 3;
    let error = with_script("", other).unwrap_err();
    assert!(
        error.contains("images with 3 channels") && error.contains("--channels 1"),
        "{error}"
    );
}

#[test]
fn a_pretrained_script_is_fine_tuned_on_pictures_unless_the_spec_says_otherwise() {
    let normalisation = Normalisation {
        mean: [0.5; 3],
        std: [0.25; 3],
    };
    let pretrained = ScriptFacts {
        pretrained: Some(normalisation),
        ..script(&[(1, 1024)])
    };
    let named = "[space]\npreset = \"pictures\"\n[training]\npreset = \"fine-tuning\"\ninput = \"picture\"";
    let build = with_script("", pretrained.clone()).unwrap();
    assert_eq!(build, with_script(named, pretrained.clone()).unwrap());
    assert_eq!(
        build.transfer.representation,
        Representation::Picture(normalisation)
    );
    let other = "[space]\npreset = \"sigmod24\"\n[training]\npreset = \"sigmod24\"\ninput = \"coefficients\"";
    assert_eq!(
        with_script(other, pretrained.clone()),
        with_script("", script(&[(1, 1024)]))
    );
    let error = with_script("[training]\nwarmup_epochs = 100", pretrained).unwrap_err();
    assert!(error.starts_with("training.warmup_epochs = 100"), "{error}");
}

#[test]
fn a_transformer_from_the_hub_fits_any_dataset_and_sizes_that_it_does_not_tile_are_infeasible() {
    let vit = ScriptFacts {
        classes: 1000,
        channels: 3,
        class_names: Vec::new(),
        adapts: true,
        pretrained: Some(Normalisation::default()),
        learning_rate: Some(5e-5),
        ..script(&[(16, 16), (32, 32)])
    };
    let space = |keeps: &str| format!("[space]\nblocks = [8]\nquants = [50]\nkeeps = {{ list = {keeps} }}\n");
    let build = with_script(&space("[4, 6, 8]"), vit.clone()).unwrap();
    let (feasible, infeasible) = build.space.split(build.size);
    assert_eq!(
        Vec::from_iter(feasible.iter().map(|format| format.keep())),
        [8, 4]
    );
    assert_eq!(
        infeasible[0].1.to_string(),
        "the net does not take an input of 24x24"
    );
    assert!(!build.can_have(infeasible[0].0));
    assert_eq!(
        [build.scratch.learning_rate, build.transfer.learning_rate],
        [5e-5; 2]
    );

    let build = with_script(&(space("[4, 8]") + "[training]\nlearning_rate = 0.01"), vit).unwrap();
    assert!(build.space.sides.is_empty());
    assert_eq!(build.scratch.learning_rate, 0.01);
}

#[test]
fn an_error_about_a_plane_too_small_for_the_net_names_the_keeps_that_work() {
    let error = with_script(
        "[space]\nblocks = [8, 32]\nsamplings = [\"1x1\"]\nkeeps = { list = [1] }",
        script(&[(8, 1024)]),
    )
    .unwrap_err();
    for expected in [
        "space.keeps = 1: the plane of 1x1-b32-k1-",
        "is 1x1x1",
        "2 with blocks of 8, 8 with blocks of 32",
        "list = [8]",
    ] {
        assert!(error.contains(expected), "no {expected:?} in {error}");
    }
    // A net for images of 64x64 pixels accepts no plane of a 32x32 image.
    let error = with_script("[space]\nblocks = [8]", script(&[(64, 1024)])).unwrap_err();
    assert!(error.starts_with("net.script = \"swin\": "), "{error}");
}

#[test]
fn weights_in_the_base_must_fit_the_net_and_its_channels() {
    let facts = |net: Net, channels| WeightsFacts {
        digest: Digest::of(b"weights"),
        bytes: 1,
        net,
        channels,
        classes: 1000,
        representation: Representation::Picture(Normalisation::default()),
    };
    let start = |facts: WeightsFacts| {
        let surroundings = Surroundings {
            weights: Some(facts),
            ..surroundings(32)
        };
        spec("[net]\nname = \"resnet18\"\n[training]\nstart = { weights = \"imagenet\" }")
            .resolve(&surroundings)
    };
    let build = start(facts(Net::Resnet18 {}, 1)).unwrap();
    assert_eq!(build.start, Start::File(Digest::of(b"weights")));
    for bad in [facts(Net::Resnet50 {}, 1), facts(Net::Resnet18 {}, 3)] {
        let error = start(bad).unwrap_err().to_string();
        assert!(
            error.starts_with("training.start.weights = \"imagenet\": "),
            "{error}"
        );
    }
    // Nets receive the representation that the weights were trained on, unless the spec says otherwise.
    assert!(matches!(
        build.transfer.representation,
        Representation::Picture(_)
    ));
    let picture = resolve("[training]\ninput = \"picture\"", 32).unwrap();
    assert_eq!(
        picture.scratch.representation,
        Representation::Picture(Normalisation::default())
    );
    let coefficients = resolve("", 32).unwrap();
    assert_eq!(coefficients.scratch.representation, Representation::Coefficients);
    let task = "ab".repeat(32);
    let build = resolve(&format!("[training]\nstart = {{ task = \"{task}\" }}"), 32).unwrap();
    assert_eq!(
        build.start,
        Start::Weights(imgcalc_shared::task::TaskId(task.parse().unwrap()))
    );
}

#[test]
fn the_preset_gives_the_build_of_find_and_written_fields_win() {
    let surroundings = surroundings(32);
    let build = |text: &str| spec(text).resolve(&surroundings).unwrap();
    let tables = crate::spec::preset::find(&spec("").net, None, None, None, None, &surroundings.dataset);
    let written = build(&format!("method = 'design'\n{tables}"));
    assert_eq!(build("preset = 'find'"), written);
    let own = build("preset = 'find'\n[training]\nepochs = 2\nlabel_smoothing = 0").scratch;
    assert_eq!((own.epochs, own.label_smoothing, own.batch_size), (2, 0.0, 32));
}
