//! Batches as a GPU has them, on the CPU.

use crate::students::{LEVELS, body, converted, described, file, plain, png, student};
use crate::support::SIZE;
use bytes::Bytes;
use imgcalc_codec::{Picture, prepare};
use imgcalc_infer::batches::Batches;
use imgcalc_infer::steps::{Step, Steps};
use imgcalc_infer::{Answered, Caller, Details, Device, Error, Input, InputError, Predictor, Route, Runtime};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::Kind;
use std::time::Duration;

fn runtimes() -> [Runtime; 2] {
    let cpu = Runtime::load(None, Device::Cpu, 1).unwrap();
    [cpu.clone(), cpu.with_gpu_batches()]
}

#[test]
fn batches_for_a_gpu_have_a_few_sizes_and_change_no_answer() {
    let [cpu, gpu] = runtimes();
    gpu.check().unwrap();
    let mut model = described(Kind::Classifier, false).model.unwrap();
    // The sums are exact in any order.
    let flat = |size: Size, level: u8| Picture::new(size, 1, vec![level; 1024]).unwrap();
    let pictures: Vec<Picture> = (110..145).map(|level| flat(SIZE, level)).collect();
    let pictures: Vec<&Picture> = pictures.iter().collect();
    let mut single = cpu.open_model(&body(8, 1.0 / 1024.0)).unwrap();
    let mut padded = gpu.open_model(&body(8, 1.0 / 1024.0)).unwrap();
    let computed = [1, 2, 5, 17].map(|count| padded.outputs(&model, &pictures[..count]).unwrap()[0].shape[0]);
    assert_eq!(computed, [1, 4, 16, 32]);
    assert_eq!(
        padded.predict(&model, &pictures).unwrap(),
        single.predict(&model, &pictures).unwrap()
    );

    model.resize = "none:bilinear".parse().unwrap();
    let wide = flat(
        Size {
            height: 16,
            width: 64,
        },
        0,
    );
    let mixed = [pictures[0], &wide, pictures[1], &wide];
    assert_eq!(padded.batches(&model, &mixed), [[1, 3], [0, 2]]);
    assert_eq!(single.batches(&model, &mixed), [[1], [3], [0], [2]]);

    let values = plain(1).shape().values();
    let planes: Vec<i16> = (0..35).flat_map(|level| vec![level; values]).collect();
    let mut exact = cpu.open(&student(1, 1.0 / 128.0)).unwrap();
    let mut padded = gpu.open(&student(1, 1.0 / 128.0)).unwrap();
    assert_eq!(padded.batches.padded(3), 4);
    assert_eq!(padded.predict(&planes).unwrap(), exact.predict(&planes).unwrap());
    let [mut exact, mut padded] =
        [cpu, gpu].map(|runtime| runtime.open_student(&student(1, 1.0 / 128.0), &model).unwrap());
    assert_eq!(padded.predict(&planes).unwrap(), exact.predict(&planes).unwrap());
}

#[test]
fn clones_of_a_predictor_answer_at_the_same_time_as_it_does_alone() {
    let [cpu, gpu] = runtimes();
    let inputs = || (100..160).map(|level| Input::File(png(level).into()));
    let answers =
        |predictor: &Predictor| Vec::from_iter(predictor.predict(inputs()).into_iter().map(Result::unwrap));
    for (runtime, batches) in [(cpu, Batches::Free(32)), (gpu, Batches::Full(32))] {
        let mut steps = Steps::open(&runtime, &file(&described(Kind::Classifier, false), 1.0), 0.0).unwrap();
        steps.last = steps.last.for_tables();
        assert_eq!(steps.last.batches, batches);
        let predictor = Predictor::new(steps, 1).unwrap();
        predictor.warm_up();
        let expected = answers(&predictor);
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| assert_eq!(answers(&predictor.clone()), expected));
            }
        });
    }
}

#[test]
fn a_model_whose_outputs_show_nothing_about_batches_runs_single_images() {
    let model = described(Kind::Classifier, false).model.unwrap();
    let [_, gpu] = runtimes();
    let sizes = [1.0, 0.0].map(|weight| {
        gpu.open_model(&body(8, weight))
            .unwrap()
            .batch_sizes(&model, SIZE)
    });
    assert_eq!(sizes, [Batches::Stepped(32), Batches::Free(1)]);
}

#[test]
fn unsure_images_wait_for_a_full_batch_and_cost_what_the_search_prices() {
    let [_, gpu] = runtimes();
    let mut steps = Steps::open(&gpu, &file(&described(Kind::Classifier, false), 1.0), 0.0).unwrap();
    // A run takes 1,000 µs for its launch, and 10 for each image.
    let mut times = steps
        .last
        .time(&[imgcalc_infer::planes::blank(&steps.last.package)], || {
            Duration::ZERO
        })
        .unwrap();
    times
        .rows
        .iter_mut()
        .for_each(|(images, us)| *us = f64::from(1000 + 10 * *images));
    let predictor = Predictor::new(steps, 1).unwrap();
    let levels: Vec<u8> = (0..350)
        .map(|at| LEVELS[if at % 10 == 0 { 2 } else { 0 }])
        .collect();
    let mut log = Vec::new();
    let mut job = predictor.timed_job(|| Duration::ZERO, 0, &mut log);
    for part in levels.chunks(50) {
        job.add(part.iter().map(|&level| Input::File(png(level).into())));
    }
    let answered: Vec<Step> = job.finish().into_iter().map(|own| own.unwrap().step).collect();
    let expected = levels.iter().map(|&level| {
        if level == LEVELS[0] {
            Step::Early(1)
        } else {
            Step::Last
        }
    });
    assert!(answered.into_iter().eq(expected));
    let runs: Vec<usize> = log
        .iter()
        .filter(|work| work.step == Step::Last)
        .map(|work| work.images)
        .collect();
    assert_eq!(runs, [32, 3]);
    assert_eq!(times.us(35), 1320.0 + 1040.0);
}

#[test]
fn large_pictures_are_decoded_a_few_at_a_time() {
    let [cpu, _] = runtimes();
    let mut package = described(Kind::Classifier, false);
    package.students = None;
    package.variant.input = imgcalc_shared::package::InputType::Pixels;
    package.model.as_mut().unwrap().resize = "none:bilinear".parse().unwrap();
    // The net then refuses the pictures at once.
    package.model.as_mut().unwrap().padded = Some(SIZE);
    let net = cpu.open_described(&body(8, 1.0), package).unwrap();
    let predictor = Predictor::new(Steps::of(&cpu, net, &[[0_u8; 0]; 0], 0.0).unwrap(), 1).unwrap();
    let page = Picture::new(Size::square(2048), 1, vec![0; 2048 * 2048]).unwrap();
    let mut log = Vec::new();
    let mut job = predictor.timed_job(|| Duration::ZERO, 0, &mut log);
    job.add(vec![Input::Pixels(page); 5]);
    assert_eq!(job.finish().len(), 5);
    assert_eq!(log.iter().map(|work| work.decoded).collect::<Vec<_>>(), [4, 1]);
}

#[derive(Default)]
struct Recorder {
    fetched: Vec<usize>,
    /// For each image, its step, whether it was audited, and whether it has a guess.
    results: std::collections::BTreeMap<usize, (Option<Step>, bool, bool)>,
}

impl Caller for Recorder {
    fn originals(&mut self, places: &[usize]) -> Vec<Result<Bytes, InputError>> {
        self.fetched.extend(places);
        let file = |&place: &usize| {
            (place < 4)
                .then(|| png(LEVELS[0]).into())
                .ok_or(InputError::NotAFile)
        };
        places.iter().map(file).collect()
    }

    fn take(&mut self, place: usize, answer: Result<Answered, Error>, details: Details) {
        let step = answer.ok().map(|answer| answer.step);
        self.results
            .insert(place, (step, details.audit.is_some(), details.guess.is_some()));
    }
}

#[test]
fn a_caller_chooses_the_routes_and_gives_only_the_originals_that_the_model_needs() {
    let [cpu, _] = runtimes();
    let steps = Steps::open(&cpu, &file(&described(Kind::Classifier, false), 1.0), 1.0).unwrap();
    let predictor = Predictor::new(steps, 1).unwrap();
    let values = prepare::values(&converted(LEVELS[0]), &plain(8)).unwrap();
    let mut log = Vec::new();
    let mut job = predictor.job_for(Recorder::default(), None, || Duration::ZERO, &mut log);
    let routes = [
        Route::Cascade,
        Route::Last,
        Route::Audit,
        Route::Compare,
        Route::Audit,
    ];
    for (place, route) in routes.into_iter().enumerate() {
        job.add_routed(place, Input::Values(values.clone()), route);
    }
    let recorder = job.end();
    assert_eq!(recorder.fetched, [1, 2, 3, 4]);
    let last = Some(Step::Last);
    assert_eq!(
        recorder.results.into_values().collect::<Vec<_>>(),
        [
            (Some(Step::Early(1)), false, false),
            (last, false, false),
            (last, true, false),
            (last, false, true),
            (None, false, false)
        ]
    );
}
