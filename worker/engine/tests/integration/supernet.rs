//! Nets that are trained with shared weights: they learn, and interruptions do not change the result.

use crate::support::*;
use imgcalc_engine::research::supernet;
use imgcalc_engine::{EngineError, Init, Position, Wish};
use imgcalc_planning::search::{NetName, NetSpace};
use imgcalc_shared::task::EpochPoint;
use imgcalc_shared::training::{Hyper, Net, Optimizer, Precision};

fn nets(name: NetName) -> Vec<Net> {
    let space = NetSpace {
        names: vec![name],
        stem: 4,
        stages: vec![1, 2],
        widths: vec![4, 8],
        depths: vec![1, 2],
        kernels: vec![1, 3],
        expansions: match name {
            NetName::ResnetLike | NetName::SmallResnet | NetName::Plain => Vec::new(),
            NetName::MobileLike => vec![1, 2],
        },
    };
    let count = space.count().unwrap();
    let indices = (0..count).step_by(count as usize / 9);
    indices
        .map(|index| space.net(&space.nth(index).unwrap()).unwrap())
        .collect()
}

type Scored = (Vec<f64>, Vec<EpochPoint>);

fn run(
    nets: &[Net],
    hyper: &Hyper,
    data: &TrainData,
    resume: Option<&[u8]>,
    at: Vec<(Position, Wish)>,
) -> (Result<Scored, EngineError>, Keeper) {
    let mut keeper = Keeper {
        at,
        ..Keeper::default()
    };
    let mut feeds = data.feeds().unwrap();
    (supernet(nets, hyper, &mut feeds, resume, &mut keeper), keeper)
}

#[test]
fn nets_with_shared_weights_learn_with_repeatable_results() {
    setup();
    let data = data(6, 2);
    for name in [NetName::ResnetLike, NetName::MobileLike] {
        let nets = nets(name);
        let found = run(&nets, &hyper(12), &data, None, vec![]).0.unwrap();
        let (accuracies, curve) = &found;
        assert_eq!((accuracies.len(), curve.len()), (nets.len(), 12));
        // Guessing is right for a third of the images; nets with 1×1 kernels can hardly tell which rows are bright.
        let best = accuracies.iter().copied().fold(0.0, f64::max);
        assert!(best > 0.6, "{name:?}: {accuracies:?}");
        let mean = accuracies.iter().sum::<f64>() / nets.len() as f64;
        assert!(mean > 0.45, "{name:?}: {accuracies:?}");
        assert!(found == run(&nets, &hyper(12), &data, None, vec![]).0.unwrap());
        let other = Hyper { seed: 8, ..hyper(12) };
        assert!(found != run(&nets, &other, &data, None, vec![]).0.unwrap());
    }
}

#[test]
fn a_supernet_stopped_anywhere_and_resumed_equals_an_uninterrupted_one_bit_for_bit() {
    setup();
    let data = data(6, 1);
    let nets = nets(NetName::ResnetLike);
    for optimizer in [Optimizer::Sgd, Optimizer::AdamW] {
        let hyper = Hyper {
            optimizer,
            learning_rate: 0.01,
            precision: Precision::F32,
            ..hyper(3)
        };
        let (whole, kept) = run(&nets, &hyper, &data, None, vec![]);
        let whole = whole.unwrap();
        // In the middle of an epoch, between two epochs, and at the end of the training.
        for at in [position(0, 2), position(1, 0), position(2, 5), position(3, 0)] {
            let (stopped, mut keeper) = run(&nets, &hyper, &data, None, vec![(at, Wish::CheckpointAndStop)]);
            assert!(matches!(stopped, Err(EngineError::Stopped)), "{at:?}");
            let (last, bytes) = keeper.checkpoints.pop().unwrap();
            assert_eq!(last, at);
            let (resumed, again) = run(&nets, &hyper, &data, Some(&bytes), vec![]);
            assert!(resumed.unwrap() == whole, "{at:?}");
            if at.epoch < 3 {
                assert!(again.checkpoints.last() == kept.checkpoints.last(), "{at:?}");
            }
        }
    }
}

#[test]
fn a_checkpoint_of_other_nets_is_refused() {
    setup();
    let data = data(6, 1);
    let nets = nets(NetName::ResnetLike);
    let (_, kept) = run(&nets, &hyper(1), &data, None, vec![]);
    let (_, bytes) = kept.checkpoints.last().unwrap();
    // A different choice of nets with the same largest and smallest net.
    let repeated: Vec<Net> = nets.iter().chain(&nets[..1]).cloned().collect();
    let refused = run(&repeated, &hyper(1), &data, Some(bytes), vec![])
        .0
        .unwrap_err();
    assert!(
        matches!(&refused, EngineError::BadCheckpoint(reason) if reason.contains("choice of nets")),
        "{refused}"
    );
    let alone = train(
        &nets[0],
        &hyper(1),
        &data,
        Init::Scratch,
        Some(bytes),
        &mut Keeper::default(),
    );
    assert!(matches!(alone, Err(EngineError::BadCheckpoint(_))));
}

#[test]
fn nets_that_share_nothing_and_impossible_settings_are_bad_data() {
    setup();
    let data = data(6, 1);
    let stages = nets(NetName::ResnetLike);
    let mixed = [stages[0].clone(), nets(NetName::MobileLike)[0].clone()];
    for nets in [&[][..], &[Net::Resnet18 {}], &mixed] {
        let refused = run(nets, &hyper(1), &data, None, vec![]).0.unwrap_err();
        assert!(matches!(refused, EngineError::BadData(_)), "{refused}");
    }
    let refused = run(&stages, &hyper(0), &data, None, vec![]).0.unwrap_err();
    assert!(refused.to_string().contains("epochs = 0"), "{refused}");
}
