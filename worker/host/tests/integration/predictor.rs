//! The predictor against the host, on the same packages.

use crate::students::{LEVELS, ask, converted, described, file, metric, png};
use crate::support::{self, Host, SIZE, infer, output, package};
use image::codecs::jpeg::JpegEncoder;
use image::{GrayImage, Luma};
use imgcalc_codec::{Picture, prepare};
use imgcalc_infer::planes::{self, Prepared};
use imgcalc_infer::steps::{Step, Steps};
use imgcalc_infer::{Answered, Device, Error, Input, InputError, Predictor, Runtime};
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::Kind;
use imgcalc_shared::package::First;
use imgcalc_shared::random::Random;
use serde_json::Value;

const STEPS: [Step; 3] = [Step::Early(1), Step::Early(2), Step::Last];

fn open(file: &[u8], audit: f64, threads: usize) -> Predictor {
    let runtime = Runtime::load(None, Device::Cpu, 1).unwrap();
    Predictor::new(Steps::open(&runtime, file, audit).unwrap(), threads).unwrap()
}

fn answers(predictor: &Predictor, files: &[Vec<u8>]) -> Vec<Answered> {
    let results = predictor.predict(files.iter().map(|file| Input::File(file.clone().into())));
    results.into_iter().map(Result::unwrap).collect()
}

/// The last digits depend on the size of a batch.
fn assert_close(answers: &[Answered], served: &[Value]) {
    let own: Vec<&f32> = answers
        .iter()
        .flat_map(|own| own.prediction.probabilities().unwrap())
        .collect();
    assert_eq!(own.len(), served.len());
    for (own, served) in own.into_iter().zip(served) {
        assert!(
            (f64::from(*own) - served.as_f64().unwrap()).abs() < 1e-5,
            "{own} and {served}"
        );
    }
}

#[test]
fn three_thousand_images_get_the_answers_and_the_steps_of_the_host() {
    let file = file(&described(Kind::Classifier, true), -1.0);
    let host = Host::start_file(&file, &["--audit", "0"]);
    let mut random = Random::new(1, "levels");
    let files: Vec<_> = (0..3000)
        .map(|at| [png, converted][at % 2](random.below(256) as u8))
        .collect();
    let answers = answers(&open(&file, 0.0, 2), &files);
    for (files, answers) in files.chunks(250).zip(answers.chunks(250)) {
        assert_close(answers, output(&ask(&host, files, None), "probabilities"));
    }
    let counts = STEPS.map(|step| answers.iter().filter(|own| own.step == step).count() as f64);
    assert!(counts.iter().all(|&count| count > 100.0), "{counts:?}");
    assert_eq!(metric(&host, "answers_total"), counts);
}

#[test]
fn each_form_of_an_image_is_read_only_as_far_as_its_step_needs() {
    let package = described(Kind::Labels, true);
    let predictor = open(&file(&package, 1.0), 0.0, 1);
    let one = |input: Input| predictor.predict([input]).remove(0);
    let folder = tempfile::tempdir().unwrap();
    for (level, step) in LEVELS.into_iter().zip(STEPS) {
        let path = folder.path().join(level.to_string());
        let (first, _) = prepare::prefix_and_size(&converted(level), &package, 2).unwrap();
        let columns = Input::Prefix(first, path.clone());
        assert_eq!(one(columns.clone()).is_ok(), step != Step::Last);

        std::fs::write(&path, png(level)).unwrap();
        let expected = answers(&predictor, &[png(level), converted(level)]);
        assert_eq!(expected[0].step, step);
        let pixels = Picture::new(Size::square(50), 3, vec![level; 7500]).unwrap();
        for input in [columns, Input::Path(path), Input::Pixels(pixels)] {
            assert_eq!(one(input).unwrap(), expected[0]);
        }
        let values = prepare::values(&converted(level), &package).unwrap();
        assert_eq!(one(Input::Values(values)).unwrap(), expected[1]);
    }
}

#[test]
fn a_bad_image_fails_alone() {
    let package = described(Kind::Classifier, false);
    let file = file(&package, 1.0);
    let predictor = open(&file, 0.0, 1);
    let folder = tempfile::tempdir().unwrap();
    let bad = [
        Input::Path(folder.path().join("absent")),
        Input::Path(folder.path().into()),
        Input::File(png(9)[..60].to_vec().into()),
        Input::File(converted(248).into()),
        Input::Values(vec![0; 1024]),
        Input::Prefix(vec![0; 17], folder.path().into()),
        Input::Pixels(Picture {
            size: SIZE,
            channels: 4,
            samples: vec![0; 4096],
        }),
    ];
    let good: Vec<_> = LEVELS.into_iter().cycle().take(bad.len()).map(png).collect();
    let mixed = bad
        .into_iter()
        .zip(&good)
        .flat_map(|(bad, good)| [bad, Input::File(good.clone().into())]);
    let mut results = predictor.predict(mixed).into_iter();
    let mut errors = Vec::new();
    for expected in answers(&predictor, &good) {
        if let Some(Err(Error::Input(why))) = results.next() {
            errors.push(why);
        }
        assert_eq!(results.next().unwrap().unwrap().step, expected.step);
    }
    use InputError::*;
    assert!(
        matches!(
            errors[..],
            [
                Read(_),
                NotAFile,
                Undecodable(_),
                NeedsOriginal,
                NeedsOriginal,
                Values { .. },
                Codec(_)
            ]
        ),
        "{errors:?}"
    );

    // The model itself refuses this size.
    let small = Prepared::Picture(Picture::new(Size::square(2), 1, vec![0; 4]).unwrap());
    let mut net = Runtime::load(None, Device::Cpu, 1).unwrap().open(&file).unwrap();
    let results = net.predict_each(&[planes::blank(&package), small, planes::blank(&package)]);
    assert!(
        matches!(results[..], [Ok(_), Err(Error::Runtime(_)), Ok(_)]),
        "{results:?}"
    );
}

#[test]
fn after_the_alarm_the_model_answers_every_image() {
    let predictor = open(&file(&described(Kind::Classifier, true), -1.0), 0.5, 1);
    let answers = answers(&predictor, &vec![png(96); 256]);
    let is_right = |own: &Answered| own.prediction.best().unwrap().0 == 1;
    assert!(answers[..64].iter().all(|own| is_right(own) == own.is_audited));
    assert!(answers[192..].iter().all(|own| is_right(own) && !own.is_audited));
    assert!(predictor.audit().unwrap().alarm().is_some());
}

#[test]
fn an_incremental_package_brings_its_early_nets_or_is_refused() {
    let first = First {
        model: "tiny-first".into(),
        keep: 2,
        threshold: 0.8,
    };
    let packages = [
        package("tiny", "1x1-b8-k9-q2", Some(first)),
        package("tiny-first", "1x1-b8-k2-q2", None),
    ];
    let host = Host::start(&packages, &[]);
    let open = || Predictor::open(host.path("tiny.onnx"), Device::Cpu);
    assert!(matches!(open(), Err(Error::EarlyStep(_))));
    std::fs::write(
        host.path("tiny.first.onnx"),
        support::file(&package("tiny-first", "1x1-b8-k3-q2", None)),
    )
    .unwrap();
    assert!(matches!(open(), Err(Error::EarlyStep(_))));
    std::fs::write(host.path("tiny.first.onnx"), support::file(&packages[1])).unwrap();

    let predictor = open().unwrap();
    let mut early = 0;
    for seed in 0..40 {
        let (values, file) = support::image(packages[0].format, seed);
        let begin = prepare::batch(&[&values], &packages[0], 0..2).unwrap();
        let [begun, whole] = [&begin, &file].map(|sent| host.ask(&infer("tiny", &[sent], "", "")).1);
        let is_sure = output(&begun, "sure")[0] == true;
        early += usize::from(is_sure);
        assert_close(
            &answers(&predictor, &[file]),
            output(if is_sure { &begun } else { &whole }, "probabilities"),
        );
    }
    assert!((1..40).contains(&early));
}

#[test]
fn only_a_package_that_says_so_reads_jpeg_files_at_a_smaller_scale() {
    // A scaled decoding averages these stripes to 128. The model's filter takes only the dark ones.
    let stripes = GrayImage::from_fn(512, 512, |x, _| {
        Luma([if matches!(x % 16, 6..10) { 8 } else { 168 }])
    });
    let mut jpeg = Vec::new();
    stripes
        .write_with_encoder(JpegEncoder::new_with_quality(&mut jpeg, 100))
        .unwrap();
    let cut = [&jpeg[..jpeg.len() / 2], &[0xFF, 0xD9]].concat();
    let sent = [jpeg];
    let mut package = described(Kind::Classifier, false);
    let model = package.model.as_mut().unwrap();
    model.resize = "stretch:opencv".parse().unwrap();
    package.fit = Fit::Model(model.storing());
    for (students, model, step, is_dark) in [
        (false, false, Step::Early(1), true),
        (true, false, Step::Last, true),
        (true, true, Step::Last, false),
    ] {
        package.students.as_mut().unwrap().scaled_jpeg = students;
        package.model.as_mut().unwrap().rules.scaled_jpeg = model;
        let file = file(&package, 1.0);
        let predictor = open(&file, 0.0, 1);
        let own = answers(&predictor, &sent);
        assert_eq!(
            (own[0].step, own[0].prediction.probabilities().unwrap()[1] > 0.9),
            (step, is_dark)
        );
        let host = Host::start_file(&file, &["--audit", "0"]);
        assert_close(&own, output(&ask(&host, &sent, None), "probabilities"));
        let failed = predictor.predict([Input::File(cut.clone().into())]).remove(0);
        assert!(failed.unwrap_err().to_string().contains("truncated"));
    }
}
