//! Runs the training stage on images that are read window by window.

use crate::data_support::{idx_folder, import};
use crate::stage_support::{Stopper, context};
use imgcalc_codec::column::{self, Header};
use imgcalc_data::{Base, columns, dataset};
use imgcalc_shared::dataset::{Manifest, Subset};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Failure, FailureClass, Input, Outcome, Start, Task, TrainTask, Trained};
use imgcalc_shared::training::{Hyper, Net, Representation};
use imgcalc_trainer::stages::{self, Attempt, Context};
use tempfile::TempDir;

const EPOCHS: u32 = 2;
/// Three row groups, of 1,024 images or fewer.
const IMAGES: Subset = Subset::first(2300, 100, 0);
/// Size of an image, which is imported as 32 × 32 pixels: 4 × 4 blocks of 2 × 2 coefficients.
const IMAGE_BYTES: u64 = 2 * 8 * 8;

struct World {
    _folder: TempDir,
    base: Base,
    manifest: Manifest,
    format: Format,
}

fn world() -> World {
    let folder = tempfile::tempdir().unwrap();
    let source = folder.path().join("source");
    idx_folder(&source, IMAGES.train + IMAGES.validation, 10);
    let base = Base::open(&format!("file://{}", folder.path().join("base").display())).unwrap();
    let manifest = import(&base, &source, |_| {}).unwrap();
    let format: Format = "1x1-b8-k2-q20".parse().unwrap();
    columns::make(&base, &manifest, &[format], IMAGES, || false).unwrap();
    World {
        _folder: folder,
        base,
        manifest,
        format,
    }
}

fn train(world: &World, window_images: u64) -> Result<Trained, Failure> {
    let mut context = context(&world.base).with_window_bytes(window_images * IMAGE_BYTES);
    let images = Subset::first(
        IMAGES.train.min(world.manifest.splits.train),
        IMAGES.validation.min(world.manifest.splits.validation),
        0,
    );
    // Each window size gets its own task, because they must not share checkpoints.
    let input = Input::Format(world.format);
    train_on(world, input, images, window_images, &mut context)
}

fn train_on(
    world: &World,
    input: Input,
    images: Subset,
    seed: u64,
    context: &mut Context,
) -> Result<Trained, Failure> {
    let task = Task::Train(TrainTask {
        dataset: world.manifest.digest,
        images,
        input,
        net: Net::SmallResnet {
            width: 2,
            blocks: vec![1],
        },
        hyper: Hyper {
            learning_rate: 0.05,
            epochs: EPOCHS,
            seed,
            representation: match input {
                Input::Encoded(_) => Representation::Channels,
                Input::Format(_) | Input::Pixels => Representation::Coefficients,
            },
            ..Hyper::default()
        },
        start: Start::Scratch,
        threads: 1,
        range: None,
        mix: Vec::new(),
        lessons: None,
        teaching: None,
    });
    let attempt = Attempt {
        token: 1,
        weights: None,
    };
    match stages::run(&task, attempt, context, &mut Stopper::never())? {
        Outcome::Train(trained) => Ok(trained),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_training_larger_than_its_window_reads_its_images_in_every_epoch_and_is_repeatable() {
    let (one, other) = (world(), world());
    let whole = train(&one, 1 << 20).unwrap();
    let window = train(&one, 1024).unwrap();
    let again = train(&other, 1024).unwrap();
    assert_eq!(window.weights.digest, again.weights.digest);
    assert_eq!(window.curve, again.curve);
    assert_eq!(window.curve.len(), EPOCHS as usize);
    assert!(window.loss < window.curve[0].loss);
    // All images are read once for their mean and standard deviation, and once per epoch.
    let passes = window.bytes_read as f64 / whole.bytes_read as f64;
    let expected = f64::from(EPOCHS + 1);
    assert!(
        (passes / expected - 1.0).abs() < 0.2,
        "{passes} passes instead of {expected}"
    );
}

/// Bytes that these images would take in files made only for this format, estimated from a sample as in reports.
fn bytes_of_files(world: &World, format: Format, images: Subset) -> u64 {
    let sample = 0..64;
    let pictures = dataset::load_pictures(&world.base, &world.manifest, sample.clone()).unwrap();
    let families = [(format.family(), format.keep())];
    let values = columns::coefficients(&pictures, &families).unwrap().remove(0);
    let header = Header::of(&world.manifest, format, &sample);
    let file = column::write_coefficients(&header, &values).unwrap();
    file.len() as u64 * u64::from(images.total()) / 64
}

#[test]
fn trainings_on_a_few_images_read_fewer_bytes_than_files_of_each_format_would_take() {
    let world = world();
    let images = Subset::first(200, 50, 0);
    // The world's own columns, which hold many more images, serve none of these.
    let formats = ["k8-q24", "k4-q24", "k1-q24", "k8-q100", "k2-q100"];
    let formats = formats.map(|format| format!("1x1-b8-{format}").parse::<Format>().unwrap());
    columns::make(
        &world.base,
        &world.manifest,
        &[formats[0], formats[3]],
        images,
        || false,
    )
    .unwrap();
    let files = formats.map(|format| bytes_of_files(&world, format, images));
    let read = |context: &mut Context, number: usize| {
        let trained = train_on(
            &world,
            Input::Format(formats[number]),
            images,
            number as u64,
            context,
        );
        trained.unwrap().bytes_read
    };
    // A single worker still has the images of the denser formats.
    let mut one = context(&world.base);
    let all: u64 = (0..formats.len()).map(|number| read(&mut one, number)).sum();
    assert!(
        all > 0 && 4 * all < 3 * files.iter().sum::<u64>(),
        "{all} of {files:?}"
    );
    // Even if each training runs on a different worker, they read less than the files of all formats.
    let apart = [0, 1, 2, 3, 4].map(|number| read(&mut context(&world.base), number));
    assert!(
        apart.iter().sum::<u64>() < files.iter().sum(),
        "{apart:?} of {files:?}"
    );
}

#[test]
fn a_net_learns_from_the_coefficients_of_jpeg_files() {
    let world = world();
    let input = Input::Encoded("jpeg-dct-75".parse().unwrap());
    let images = Subset::first(600, 50, 0);
    let trained = train_on(&world, input, images, 1, &mut context(&world.base)).unwrap();
    assert!(trained.loss < trained.curve[0].loss, "{:?}", trained.curve);
}

#[test]
fn a_training_makes_damaged_columns_again_unless_their_pixels_are_damaged_too() {
    let (calm, world) = (world(), world());
    let flip = |key: &str| {
        let mut bytes = world.base.get(key).unwrap().to_vec();
        bytes[100] ^= 1;
        world.base.put(key, bytes).unwrap();
    };
    let key = column::key(&world.manifest.digest, world.format, 0);
    flip(&key);
    let [expected, found] = [&calm, &world].map(|world| train(world, 1024).unwrap());
    assert_eq!(found.weights.digest, expected.weights.digest);
    assert_eq!(world.base.get(&key), calm.base.get(&key));

    let pixels = &world.manifest.images[0].key;
    flip(&key);
    flip(pixels);
    let failure = train(&world, 1025).unwrap_err();
    assert_eq!(failure.class, FailureClass::BadData, "{failure}");
    assert!(failure.message.contains(pixels), "{failure}");
}
