//! Detectors on images that show a bright disc or a dark square.

mod package;

use crate::support::{self, Keeper, position, setup};
use imgcalc_engine::{Blocks, EngineError, Feed, Feeds, Init, Planes, Trained, Wish};
use imgcalc_shared::detection::{Edges, Instance, Mask};
use imgcalc_shared::training::{Augment, Backbone, Detector, Hyper, InputShape, Net, Optimizer};

/// The pixels of some images, and their objects.
fn scenes(images: std::ops::Range<u32>, side: u16) -> (Vec<i16>, Vec<Vec<Instance>>) {
    let instance = |image: u32| {
        let share = |prime: u32| (image * prime % 101) as f32 / 101.0;
        let (size, is_disc) = (0.3 + 0.15 * share(37), image.is_multiple_of(2));
        // Always in the left part, so a net finds them only if their boxes follow the flips.
        let (left, top) = (0.1 * share(59), 0.55 * share(17));
        let inside = |row: usize, column: usize| (row as f32 - 15.5).hypot(column as f32 - 15.5) < 16.0;
        vec![Instance {
            class: u16::from(is_disc),
            edges: Edges([left, top, left + size, top + size]),
            crowd: false,
            mask: Some(if is_disc { Mask::of(inside) } else { Mask::FULL }),
        }]
    };
    let instances: Vec<Vec<Instance>> = images.map(instance).collect();
    let pixels = usize::from(side);
    let mut values = Vec::new();
    for instance in instances.iter().flatten() {
        let covers = |at: usize| instance.covers(Edges::WHOLE.cell(pixels, at / pixels, at % pixels));
        values.extend(
            (0..pixels * pixels).map(|at| i16::from(covers(at)) * [-90, 90][usize::from(instance.class)]),
        );
    }
    (values, instances)
}

fn feed(images: std::ops::Range<u32>, side: u16) -> Feed {
    let (count, (values, instances)) = (images.len(), scenes(images, side));
    let shape = InputShape {
        channels: 1,
        height: side,
        width: side,
    };
    let planes = Planes::new(&values, shape, Blocks::PIXELS).unwrap();
    let mut feed = Feed::resident(planes, vec![0; count], vec![count as u32]);
    feed.annotate(&instances);
    feed
}

fn mask_rcnn() -> Net {
    let backbone = Backbone::SmallResnet {
        width: 8,
        blocks: vec![1, 1, 1],
    };
    Net::MaskRcnn(Detector {
        anchors: Some(imgcalc_shared::detection::Anchors {
            sizes: [0.1, 0.2, 0.35, 0.6],
            ratios: [0.6, 1.0, 1.8],
        }),
        backbone,
        proposals: 8,
    })
}

fn train(
    (net, side, epochs): (&Net, u16, u32),
    init: Init,
    resume: Option<&[u8]>,
    keeper: &mut Keeper,
) -> Result<Trained, EngineError> {
    let hyper = Hyper {
        optimizer: Optimizer::AdamW,
        learning_rate: 0.005,
        batch_size: 4,
        augment: Augment {
            horizontal_flip: 0.5,
            ..Augment::default()
        },
        ..support::hyper(epochs)
    };
    let mut feeds = Feeds {
        train: feed(0..160, side),
        validation: feed(160..200, side),
        test: None,
        classes: 2,
        window_bytes: u64::MAX,
    };
    imgcalc_engine::train(&net.into(), &hyper, &mut feeds, init, resume, keeper)
}

#[test]
fn a_detector_learns_boxes_and_masks_is_packaged_and_resumes_bit_for_bit() {
    setup();
    let net = mask_rcnn();
    let mut keeper = Keeper {
        at: vec![(position(5, 30), Wish::Checkpoint)],
        ..Keeper::default()
    };
    let whole = train((&net, 24, 6), Init::Scratch, None, &mut keeper).unwrap();
    let detected = whole.detected.as_ref().unwrap();
    assert!(detected.is_possible(), "{detected:?}");
    let map = detected.map;
    assert!(
        map.boxes_50 > 0.9 && map.boxes_75 > 0.5 && whole.accuracy > 0.9,
        "{map:?}"
    );
    assert_eq!(map.masks_50, Some(whole.accuracy));
    package::assert_finds_the_same(&net, &whole.weights, &scenes(160..200, 24).0);
    for (at, checkpoint) in &keeper.checkpoints[5..] {
        let resumed = train(
            (&net, 24, 6),
            Init::Scratch,
            Some(checkpoint),
            &mut Keeper::default(),
        );
        assert!(resumed.unwrap() == whole, "{at:?}");
    }
    // The weights serve smaller planes too, as the next link of a chain needs.
    let link = train(
        (&net, 16, 1),
        Init::Weights(&whole.weights),
        None,
        &mut Keeper::default(),
    )
    .unwrap();
    assert!(link.accuracy > 0.7, "{}", link.accuracy);
}

#[test]
fn a_detector_starts_from_its_backbone_and_a_classifier_refuses_boxes() {
    setup();
    let (net, mut keeper) = (mask_rcnn(), Keeper::default());
    let backbone = net.detector().unwrap().backbone.net();
    let refused = train((&backbone, 8, 1), Init::Scratch, None, &mut keeper).unwrap_err();
    assert!(refused.to_string().contains("a classifier needs"), "{refused}");
    let (hyper, data) = (support::hyper(1), support::data(6, 2));
    let classifier = support::train(&backbone, &hyper, &data, Init::Scratch, None, &mut keeper).unwrap();
    let from = |init| {
        train((&net, 8, 1), init, None, &mut Keeper::default())
            .unwrap()
            .weights
    };
    assert!(from(Init::File(&classifier.weights)) != from(Init::Scratch));
}
