//! Trains the published nets and the nets used in searches on the smallest images they accept and on larger ones.

use crate::support::*;
use imgcalc_engine::{Init, Wish};
use imgcalc_shared::net::facts;
use imgcalc_shared::training::{Augment, Hyper, InputShape, MobileStage, Net, Optimizer, ResnetStage};

/// 8 training images: two steps per epoch.
fn small(height: u16, width: u16, channels: u16) -> TrainData {
    let part = |images: usize, seed| {
        let mut part = samples(images * usize::from(channels), 12, 1, seed);
        part.shape = InputShape {
            channels,
            height,
            width,
        };
        part.labels.truncate(images);
        // As many values as images of this shape have.
        let values = part.shape.values() * images;
        part.values = part.values.iter().copied().cycle().take(values).collect();
        part
    };
    TrainData {
        train: part(8, 1),
        validation: part(3, 2),
        test: None,
        classes: CLASSES,
    }
}

fn hyper_of(optimizer: Optimizer, augment: Augment) -> Hyper {
    Hyper {
        learning_rate: if optimizer == Optimizer::AdamW { 1e-3 } else { 0.01 },
        batch_size: 4,
        optimizer,
        augment,
        ..hyper(2)
    }
}

/// All nine augmentations.
fn every_augmentation() -> Augment {
    Augment {
        horizontal_flip: 0.5,
        vertical_flip: 0.5,
        rotation: 0.5,
        crop: 0.5,
        translation: 0.25,
        cutout: 0.25,
        brightness: 0.1,
        contrast: 0.2,
        chroma: 0.3,
    }
}

/// An optimiser treats the weights of all nets alike, so one optimiser is enough for a large net.
fn trains_and_resumes_bit_for_bit(net: Net, optimizers: &[Optimizer]) {
    setup();
    let keeper = |at| Keeper {
        at,
        ..Keeper::default()
    };
    // Large nets have large checkpoints, so only one is written, between two steps.
    let quiet = vec![(position(1, 0), Wish::Continue), (position(2, 0), Wish::Continue)];
    let data = small(16, 16, 3);
    for &optimizer in optimizers {
        let hyper = hyper_of(optimizer, every_augmentation());
        let trained = |keeper: &mut Keeper, resume: Option<&[u8]>| {
            train(&net, &hyper, &data, Init::Scratch, resume, keeper).unwrap()
        };
        let mut kept = keeper([vec![(position(0, 1), Wish::Checkpoint)], quiet.clone()].concat());
        let whole = trained(&mut kept, None);
        let losses = whole.curve.iter().map(|point| point.loss);
        assert!(losses.into_iter().all(|loss| loss.is_finite() && loss > 0.0));
        let shape = data.train.shape;
        assert_eq!(whole.parameters, facts(&net, shape, CLASSES).unwrap().parameters);
        let [(_, checkpoint)] = kept.checkpoints.as_slice() else {
            panic!("{} checkpoints", kept.checkpoints.len());
        };
        let resumed = trained(&mut keeper(quiet.clone()), Some(checkpoint));
        assert!(resumed == whole, "{optimizer:?}");
    }
    // Images that are not square, and images with only one pixel.
    for (height, width, channels) in [(12, 20, 3), (1, 1, 1)] {
        let hyper = hyper_of(Optimizer::Sgd, Augment::default());
        let data = small(height, width, channels);
        let mut keeper = keeper(quiet.clone());
        let trained = train(&net, &hyper, &data, Init::Scratch, None, &mut keeper).unwrap();
        assert!(trained.loss.is_finite());
    }
}

fn resnet_like(stem: u16, widths: [u16; 2]) -> Net {
    let stage = |width| ResnetStage {
        width,
        depth: 2,
        kernel: 5,
    };
    Net::ResnetLike {
        stem,
        stages: widths.map(stage).to_vec(),
    }
}

fn mobile_like(stem: u16, widths: [u16; 2]) -> Net {
    let stage = |(width, expansion)| MobileStage {
        width,
        depth: 2,
        kernel: 5,
        expansion,
    };
    let stages = widths.into_iter().zip([1, 3]).map(stage).collect();
    Net::MobileLike { stem, stages }
}

#[test]
fn nets_of_stages_train_and_resume_in_both_memory_layouts() {
    for (stem, widths) in [(4, [6, 9]), (16, [16, 24]), (16, [8, 4])] {
        for net in [resnet_like(stem, widths), mobile_like(stem, widths)] {
            trains_and_resumes_bit_for_bit(net, &[Optimizer::Sgd, Optimizer::AdamW]);
        }
    }
}

#[test]
fn resnet18_trains_and_resumes() {
    trains_and_resumes_bit_for_bit(Net::Resnet18 {}, &[Optimizer::Sgd]);
}

#[test]
fn mobilenet_v3_small_trains_and_resumes() {
    trains_and_resumes_bit_for_bit(Net::MobilenetV3Small {}, &[Optimizer::Sgd]);
}

#[test]
fn shufflenet_v2_x1_0_trains_and_resumes() {
    trains_and_resumes_bit_for_bit(Net::ShufflenetV2X1_0 {}, &[Optimizer::AdamW]);
}

#[test]
fn resnet50_trains_and_resumes() {
    trains_and_resumes_bit_for_bit(Net::Resnet50 {}, &[Optimizer::Sgd]);
}

#[test]
fn efficientnet_b3_trains_and_resumes() {
    trains_and_resumes_bit_for_bit(Net::EfficientnetB3 {}, &[Optimizer::AdamW]);
}
