//! Batches as a GPU has them, on the CPU.

use crate::students::{LEVELS, body, described, file, plain, png, student};
use crate::support::SIZE;
use imgcalc_codec::Picture;
use imgcalc_infer::batches::Batches;
use imgcalc_infer::steps::{Step, Steps};
use imgcalc_infer::{Device, Input, Predictor, Runtime};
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
    assert_eq!(padded.filled(&planes[..3 * values]).len(), 4 * values);
    assert_eq!(padded.predict(&planes).unwrap(), exact.predict(&planes).unwrap());
    let [mut exact, mut padded] =
        [cpu, gpu].map(|runtime| runtime.open_student(&student(1, 1.0 / 128.0), &model).unwrap());
    assert_eq!(padded.predict(&planes).unwrap(), exact.predict(&planes).unwrap());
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
