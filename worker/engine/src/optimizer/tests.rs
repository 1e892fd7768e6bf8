//! Compares steps with those of libtorch's own optimisers, which work tensor by tensor.

use super::*;
use crate::net::{Definition, Pass};
use imgcalc_shared::random::Random;
use imgcalc_shared::training::{InputShape, Net};
use tch::nn::{self, OptimizerConfig};
use tch::{Device, Kind};

fn network() -> Network {
    let net = Net::SmallResnet {
        width: 4,
        blocks: vec![1, 1],
    };
    let shape = InputShape {
        channels: 2,
        height: 6,
        width: 6,
    };
    let mut network = Network::new(&Definition::from(&net), shape, 3, Device::Cpu).unwrap();
    network.fill_from_seed(1).unwrap();
    network
}

/// Takes steps with our optimiser and with `theirs`, from the same weights with the same gradients. Returns
/// the largest difference in any weight.
fn largest_difference(hyper: &Hyper, theirs: impl OptimizerConfig, rate: fn(u64) -> f64) -> f64 {
    crate::set_threads(1);
    let mut network = network();
    let mut ours = Optimizer::new(&mut network, hyper).unwrap();
    let leaves = network.leaves().unwrap();
    let store = nn::VarStore::new(Device::Cpu);
    let copies: Vec<Tensor> = leaves
        .iter()
        .enumerate()
        .map(|(at, leaf)| store.root().var_copy(&format!("leaf{at}"), leaf))
        .collect();
    let mut theirs = theirs.build(&store, 0.1).unwrap();
    let input = Tensor::arange(5 * 72, (Kind::Float, Device::Cpu))
        .sin()
        .view([5, 2, 6, 6]);
    let labels = Tensor::from_slice(&[0_i64, 1, 2, 0, 1]);
    let mut largest = 0.0_f64;
    for number in 1..=20 {
        let pass = Pass::Train(&mut Random::new(0, "test"));
        let loss = network
            .forward(&input, pass)
            .unwrap()
            .cross_entropy_for_logits(&labels);
        ours.clear().unwrap();
        loss.backward();
        // Gives both optimisers the same gradients: they are the derivatives of this sum.
        let mut sum = Tensor::zeros([], (Kind::Float, Device::Cpu));
        for (copy, leaf) in copies.iter().zip(&leaves) {
            sum += (copy * leaf.grad().detach()).sum(Kind::Float);
        }
        theirs.set_lr(rate(number));
        theirs.backward_step(&sum);
        ours.step(rate(number), number).unwrap();
        for (copy, leaf) in copies.iter().zip(&leaves) {
            let difference = (copy.detach() - leaf.detach()).abs().max().double_value(&[]);
            largest = largest.max(difference);
        }
    }
    assert!(largest.is_finite());
    let moved = (network.fitted.detach() - self::network().fitted.detach())
        .abs()
        .max();
    assert!(moved.double_value(&[]) > 0.01, "the weights did not move");
    largest
}

#[test]
fn sgd_steps_as_libtorch_does() {
    for momentum in [0.9, 0.0] {
        let hyper = Hyper {
            weight_decay: 3e-4,
            momentum,
            ..Hyper::default()
        };
        let theirs = nn::Sgd {
            momentum,
            dampening: 0.0,
            wd: 3e-4,
            nesterov: false,
        };
        let difference = largest_difference(&hyper, theirs, |number| 0.1 / number as f64);
        assert!(difference < 1e-6, "momentum {momentum}: {difference}");
    }
}

#[test]
fn adamw_steps_as_libtorch_does() {
    let hyper = Hyper {
        optimizer: training::Optimizer::AdamW,
        weight_decay: 3e-2,
        ..Hyper::default()
    };
    let theirs = nn::AdamW {
        beta1: 0.9,
        beta2: SECOND_DECAY,
        wd: 3e-2,
        eps: EPSILON,
        amsgrad: false,
    };
    let difference = largest_difference(&hyper, theirs, |number| 0.03 / number as f64);
    assert!(difference < 1e-5, "{difference}");
}

#[test]
fn a_backward_pass_after_clearing_leaves_only_its_own_gradients() {
    let mut network = network();
    let mut optimizer = Optimizer::new(&mut network, &Hyper::default()).unwrap();
    assert_eq!(optimizer.gradient_norm().unwrap().double_value(&[]), 0.0);
    let leaves = network.leaves().unwrap();
    let mut norms = Vec::new();
    for _ in 0..2 {
        optimizer.clear().unwrap();
        let sums: Vec<Tensor> = leaves.iter().map(|leaf| leaf.sum(Kind::Float)).collect();
        Tensor::stack(&sums, 0).sum(Kind::Float).backward();
        norms.push(optimizer.gradient_norm().unwrap().double_value(&[]));
    }
    // All derivatives are 1.
    let numbers: i64 = leaves.iter().map(|leaf| leaf.numel() as i64).sum();
    assert!((norms[0] - (numbers as f64).sqrt()).abs() < 1e-3, "{norms:?}");
    assert_eq!(norms[0], norms[1]);
}

#[test]
fn a_scaled_loss_takes_the_same_step_and_an_overflow_takes_none() {
    for rule in [training::Optimizer::Sgd, training::Optimizer::AdamW] {
        let after = |is_scaled: bool, slopes: &[f64]| {
            let mut network = network();
            let hyper = Hyper {
                optimizer: rule,
                ..Hyper::default()
            };
            let mut optimizer = Optimizer::new(&mut network, &hyper).unwrap();
            if is_scaled {
                optimizer.scale_loss().unwrap();
            }
            for &slope in slopes {
                let loss = optimizer.leaves[0].sum(Kind::Float) * slope;
                optimizer.backward(&loss).unwrap();
                optimizer.step(0.1, 1).unwrap();
            }
            let factor = optimizer
                .scale
                .as_ref()
                .map(|scale| scale.factor.double_value(&[]));
            (optimizer.values(&network).unwrap(), factor)
        };
        let (expected, _) = after(false, &[0.5]);
        assert!(expected != after(false, &[]).0);
        assert!(
            after(true, &[0.5]) == (expected.clone(), Some(4096.0)),
            "{rule:?}"
        );
        assert!(after(true, &[1e36, 0.5]) == (expected, Some(2048.0)), "{rule:?}");
    }
}
