//! A model on a GPU gets bytes, and its graph normalises them. Here the CPU runs that graph.

use crate::students::described;
use imgcalc_codec::Picture;
use imgcalc_infer::{Device, Error, InputError, Runtime};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{Kind, Model};

const FLOAT: u8 = 1;
const UINT8: u8 = 2;
const FLOAT16: u8 = 10;

/// A field of a protobuf message, with fewer than 128 bytes.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    [&[8 * number + 2, content.len() as u8], content].concat()
}

/// An ONNX file whose output `logits` is its input. A side of 0 is not fixed.
fn identity(element: u8, sides: &[u8], operators: u8) -> Vec<u8> {
    let side = |&length: &u8| field(1, &[8, length][..if length == 0 { 0 } else { 2 }]);
    let shape = Vec::from_iter(sides.iter().flat_map(side));
    let tensor = field(2, &field(1, &[vec![8, element], field(2, &shape)].concat()));
    let value = |name: &[u8]| [field(1, name), tensor.clone()].concat();
    let node = [field(1, b"x"), field(2, b"logits"), field(4, b"Identity")].concat();
    let graph = [
        field(1, &node),
        field(11, &value(b"x")),
        field(12, &value(b"logits")),
    ];
    let version = if operators < 9 { 3 } else { 7 };
    [
        vec![8, version],
        field(7, &graph.concat()),
        field(8, &[16, operators]),
    ]
    .concat()
}

#[test]
fn the_graph_normalises_like_the_cpu_and_leaves_to_it_what_it_cannot_do() {
    let cpu = Runtime::load(None, Device::Cpu, 1).unwrap();
    let gpu = cpu.clone().with_gpu_batches();
    let size = Size { height: 8, width: 32 };
    let padded = Some(Size { height: 9, width: 34 });
    for (element, sides, operators, padded, takes_bytes) in [
        (FLOAT, &[1, 3, 8, 32][..], 17, None, true),
        (FLOAT, &[2, 3, 0, 0], 7, None, true),
        (FLOAT, &[1, 8, 32, 3], 21, None, true),
        (FLOAT, &[3, 8, 32], 17, None, true),
        (FLOAT, &[1, 1, 8, 32], 17, None, true),
        (FLOAT16, &[1, 3, 8, 32], 17, None, true),
        (FLOAT, &[1, 3, 9, 34], 11, padded, true),
        (FLOAT16, &[9, 34, 3], 17, padded, true),
        (FLOAT, &[1, 3, 9, 34], 10, padded, false),
        (UINT8, &[1, 8, 32, 3], 17, None, false),
    ] {
        for bgr in [false, true] {
            let channels = if sides.contains(&3) { 3 } else { 1 };
            let model = Model {
                size,
                channels,
                bgr,
                mean: [123.675, 116.28, 103.53],
                std: [58.395, 57.12, 57.375],
                padded,
                ..described(Kind::Classifier, false).model.unwrap()
            };
            // Each channel has every level.
            let samples = (0..256 * usize::from(channels)).map(|at| (at * 7) as u8);
            let picture = Picture::new(size, channels, samples.collect()).unwrap();
            let file = identity(element, sides, operators);
            let mut sessions = [&cpu, &gpu].map(|runtime| runtime.open_model_for(&file, &model).unwrap());
            let [expected, found] = sessions
                .each_mut()
                .map(|session| session.outputs(&model, &[&picture]).unwrap().remove(0));
            let tolerance = if element == FLOAT16 { 2e-3 } else { 5e-7 };
            let mut pairs = expected.values.iter().zip(&found.values);
            assert_eq!((&found.shape, found.element), (&expected.shape, expected.element));
            assert!(
                pairs.all(|(one, other)| (one - other).abs() <= tolerance),
                "{sides:?}"
            );
            let [_, mut on_gpu] = sessions;
            assert_eq!(
                on_gpu.input_arrays(&model, &picture).unwrap()[0].values,
                expected.values
            );

            // Only a graph that normalises is tied to one model.
            let other = on_gpu.outputs(&Model { bgr: !bgr, ..model }, &[&picture]);
            let is_tied = matches!(other, Err(Error::Input(InputError::OtherNet)));
            assert_eq!(is_tied, takes_bytes, "{sides:?} {operators}");
        }
    }
}
