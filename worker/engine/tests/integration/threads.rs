//! Trains with several threads, which must not write out of bounds. This is a separate program, because the
//! number of threads applies to the whole process.

use crate::support::*;
use imgcalc_engine::{Init, Wish, set_threads};
use imgcalc_shared::training::{Hyper, InputShape, Net};
use std::process::Command;

/// Environment variable that is set in the process that trains.
const INSIDE: &str = "IMGCALC_TEST_INSIDE";

/// Runs `work` in another process, whose allocator checks every freed block for out-of-bounds writes. Otherwise, most
/// such writes would go unnoticed or crash a later test.
fn watched(test: &str, work: impl FnOnce()) {
    if std::env::var_os(INSIDE).is_some() {
        return work();
    }
    let inside = Command::new(std::env::current_exe().unwrap())
        .args([
            "--exact",
            &format!("threads::{test}"),
            "--nocapture",
            "--test-threads",
            "1",
        ])
        .env(INSIDE, "1")
        .env("MALLOC_CHECK_", "3")
        .env("LD_PRELOAD", "libc_malloc_debug.so.0")
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&inside.stdout);
    let log = String::from_utf8_lossy(&inside.stderr);
    assert!(inside.status.success(), "{}: {printed}{log}", inside.status);
    assert!(printed.contains("1 passed"), "{printed}");
    // The allocator is a glibc library. The dynamic linker only warns if it is missing.
    assert!(!log.contains("cannot be preloaded"), "{log}");
}

fn images(shape: InputShape, train_images: usize) -> TrainData {
    let part = |images: usize, seed| {
        let mut part = samples(images, 12, 1, seed);
        part.shape = shape;
        let values = shape.values() * images;
        part.values = part.values.iter().copied().cycle().take(values).collect();
        part
    };
    TrainData {
        train: part(train_images, 1),
        validation: part(8, 2),
        test: None,
        classes: CLASSES,
    }
}

/// Trains for one epoch with this many batches.
fn trains(net: &Net, batches: usize, side: u16, batch: usize) {
    println!("{net:?}, side {side}, batch {batch}");
    set_threads(2);
    let shape = InputShape {
        channels: 3,
        height: side,
        width: side,
    };
    let hyper = Hyper {
        learning_rate: 1e-4,
        batch_size: batch as u32,
        ..hyper(1)
    };
    // Large nets have large checkpoints, so none is written.
    let mut quiet = Keeper {
        at: vec![(position(1, 0), Wish::Continue)],
        ..Keeper::default()
    };
    let data = images(shape, batches * batch);
    let trained = train(net, &hyper, &data, Init::Scratch, None, &mut quiet).unwrap();
    assert!(trained.loss.is_finite(), "{net:?} {shape}");
}

#[test]
fn nets_with_few_channels_train_with_two_threads() {
    watched("nets_with_few_channels_train_with_two_threads", || {
        for (width, side) in [(4, 16), (8, 14), (12, 28), (16, 28), (24, 28)] {
            let net = Net::SmallResnet {
                width,
                blocks: vec![1, 1],
            };
            for batch in [3, 16] {
                trains(&net, 4, side, batch);
            }
        }
    });
}

#[test]
fn every_published_net_trains_with_two_threads() {
    watched("every_published_net_trains_with_two_threads", || {
        for net in Net::PUBLISHED {
            for side in [8, 28] {
                // A single step runs every kernel.
                trains(&net, 1, side, 3);
            }
        }
    });
}
