use super::*;
use crate::data::{Feed, Feeds};
use crate::{Init, Observer, Position, Wish, train};
use imgcalc_codec::{Picture, Transform, place};
use imgcalc_shared::attempt::Progress;
use imgcalc_shared::format::{Format, Quantisation, Size};
use imgcalc_shared::training::{Hyper, Net, Normalisation};

const SIZE: Size = Size { height: 8, width: 8 };
const SHAPE: InputShape = InputShape {
    channels: 3,
    height: 8,
    width: 8,
};

struct Silent;

impl Observer for Silent {
    fn progress(&mut self, _: &Progress) {}

    fn wish(&self, _: Position) -> Wish {
        Wish::Continue
    }

    fn checkpoint(&mut self, _: Position, _: Vec<u8>) -> Result<(), String> {
        Ok(())
    }
}

/// Grey noise, which takes many bytes and says nothing. The class is in a faint red or green tint.
fn images(format: Format, seed: u64, count: u16) -> (Planes, Vec<u16>) {
    let (mut random, mut planes) = (
        Random::new(seed, "images"),
        vec![0; usize::from(count) * SHAPE.values()],
    );
    let mut transform = Transform::new(format.family(), SIZE, 3).unwrap();
    let labels = Vec::from_iter((0..count).map(|image| image % 2));
    for (out, label) in planes.chunks_mut(SHAPE.values()).zip(&labels) {
        let tint = (2.0 * f64::from(*label) - 1.0) * (4.0 + random.symmetric(2.0));
        let pixel = |_| {
            let grey = 128.0 + random.symmetric(60.0);
            [grey + tint, grey - tint / 2.0, grey].map(|level| level.round() as u8)
        };
        let picture = Picture::new(SIZE, 3, (0..64).flat_map(pixel).collect()).unwrap();
        place(
            &transform.values(&picture, format).unwrap(),
            format.family(),
            SIZE,
            3,
            8,
            out,
        )
        .unwrap();
    }
    (Planes::new(&planes, SHAPE, format.into()).unwrap(), labels)
}

fn trained(format: Format) -> SharedNet {
    crate::set_threads(1);
    let net = Definition::from(&Net::SmallResnet {
        width: 4,
        blocks: vec![1],
    });
    let feed = |seed| {
        let (planes, labels) = images(format, seed, 256);
        Feed::resident(planes, labels, vec![256])
    };
    let mut feeds = Feeds {
        train: feed(0),
        validation: feed(1),
        test: None,
        classes: 2,
        window_bytes: u64::MAX,
    };
    let hyper = Hyper {
        epochs: 16,
        batch_size: 16,
        learning_rate: 0.1,
        representation: Representation::Picture(Normalisation::default()),
        ..Hyper::default()
    };
    let weights = train(&net, &hyper, &mut feeds, Init::Scratch, None, &mut Silent)
        .unwrap()
        .weights;
    SharedNet::new(&net, &weights, SHAPE, 2).unwrap()
}

#[test]
fn calibration_gives_the_statistics_that_many_passes_converge_to() {
    let format = "1x1-b8-square-k8-q1".parse().unwrap();
    let (mut net, (planes, _)) = (trained(format), images(format, 2, 16));
    let _ = net.network.statistics.fill_(7.0);
    net.calibrate(&planes).unwrap();
    let calibrated = net.network.statistics.copy();
    let _ = net.network.statistics.fill_(7.0);
    let pictures = net
        .input(planes.blocks())
        .unwrap()
        .prepare(planes.range(0, 16).unwrap().to_kind(Kind::Float))
        .unwrap();
    for _ in 0..200 {
        let _ = net
            .network
            .forward(&pictures, Pass::Train(&mut Random::new(0, "test")))
            .unwrap();
    }
    assert!(calibrated.allclose(&net.network.statistics, 1e-3, 1e-4, false));
    assert!(calibrated.min().double_value(&[]) < 6.0);
}

#[test]
fn a_table_spends_its_bytes_on_what_the_task_needs() {
    check_table(40, 40);
}

#[test]
fn one_pass_finds_such_a_table_too() {
    check_table(0, 4);
}

fn check_table(steps: u32, batches: u64) {
    let flat: Format = "1x1-b8-square-k8-q60".parse().unwrap();
    let exact = TableLearner::undivided(flat);
    let mut learner = TableLearner::new(trained(exact), flat, steps).unwrap();
    for seed in 10..10 + batches {
        let (planes, labels) = images(exact, seed, 32);
        learner.step(&planes, &labels, &[1.0; 32]).unwrap();
    }
    let learned = flat
        .family()
        .format(
            8,
            Quantisation {
                table: learner.table(),
                ..flat.quant()
            },
        )
        .unwrap();
    let [(flat_right, flat_values), (right, values)] = [flat, learned].map(|format| {
        let (planes, labels) = images(format, 3, 200);
        let right = learner
            .net
            .judge(&planes, &labels)
            .unwrap()
            .iter()
            .inspect(|judged| assert_eq!(judged.is_right, judged.margin > 0.0))
            .filter(|judged| judged.is_right)
            .count();
        (
            right,
            planes
                .range(0, 200)
                .unwrap()
                .count_nonzero(None::<i64>)
                .int64_value(&[]),
        )
    });
    assert!(
        flat_right < 150 && right > 180,
        "{learned}: {flat_right} and {right} of 200"
    );
    assert!(
        values < flat_values * 5 / 4,
        "{learned}: {flat_values} and {values} values"
    );
}
