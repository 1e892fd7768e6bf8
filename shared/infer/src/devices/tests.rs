use super::*;
use std::cell::RefCell;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

const FULL: &str = "Failed to allocate memory for requested buffer of size 1";

fn gpus(count: u8) -> Devices {
    Devices::new((0..count).map(|number| (Device::Cuda(number), None)).collect())
}

fn request(images: usize, values: usize) -> Request {
    Request {
        images,
        values,
        batches: Batches::Stepped(32),
        is_steady: false,
    }
}

/// Answers all images. Returns the device and the computed images of each attempt.
fn attempts(
    devices: &Devices,
    mut request: Request,
    error: impl Fn(usize, usize) -> Option<&'static str>,
) -> Result<Vec<(usize, usize)>, Error> {
    let log = RefCell::new(Vec::new());
    let run = |position: usize, batch: &Batch| {
        log.borrow_mut().push((position, batch.computed));
        error(position, batch.computed).map_or(Ok(()), |why| Err(why.to_string()))
    };
    while request.images > 0 {
        request.images -= devices.run(request, Ok, run)?.1.taken;
    }
    Ok(log.into_inner())
}

/// Returns once this number of threads have come, or else false after a long time.
fn meet(arrived: &AtomicUsize, threads: usize) -> bool {
    arrived.fetch_add(1, SeqCst);
    (0..60_000).any(|_| {
        std::thread::sleep(Duration::from_millis(1));
        arrived.load(SeqCst) >= threads
    })
}

#[test]
fn gpus_take_turns_and_only_the_last_batch_is_padded() {
    let log = attempts(&gpus(3), request(101, 1), |_, _| None).unwrap();
    assert_eq!(log, [(0, 32), (1, 32), (2, 32), (0, 16)]);
}

#[test]
fn a_shortage_halves_the_batch_for_good_but_not_for_smaller_pictures() {
    let devices = gpus(1);
    let log = attempts(&devices, request(32, 100), |_, images| {
        (images > 8).then_some(FULL)
    })
    .unwrap();
    assert_eq!(log, [32, 16, 8, 8, 8, 8].map(|images| (0, images)));
    assert_eq!(devices.report().halved_batch, Some(8));
    let sizes = [100, 25].map(|values| devices.fitting(Batches::Stepped(32), values).largest());
    assert_eq!(sizes, [8, 32]);
}

#[test]
fn a_gpu_with_less_memory_does_not_shrink_the_batches_of_another() {
    let devices = gpus(2);
    let error = |gpu, images| (gpu == 0 && images > 16).then_some(FULL);
    let log = attempts(&devices, request(96, 1), error).unwrap();
    assert_eq!(log, [(0, 32), (1, 32), (0, 16), (1, 32), (0, 16)]);
    assert_eq!(
        attempts(&devices, Request::whole(32, 1), error).unwrap(),
        [(1, 32)]
    );
    assert_eq!(
        attempts(&devices, Request::whole(32, 1), error).unwrap(),
        [(1, 32)]
    );
    assert!(devices.report().left_out.is_empty());
}

#[test]
fn a_gpu_that_fails_or_is_full_is_left_out_and_another_gets_its_batch() {
    for (why, tries) in [("CUDA failure 719", 1), (FULL, 6)] {
        let devices = gpus(2);
        let log = attempts(&devices, request(320, 1), |gpu, _| (gpu == 0).then_some(why)).unwrap();
        assert_eq!(log.iter().filter(|(gpu, _)| *gpu == 0).count(), tries);
        assert_eq!(log.iter().filter(|run| **run == (1, 32)).count(), 10);
        let expected = DeviceReport {
            used: vec![Device::Cuda(1)],
            left_out: vec![(Device::Cuda(0), why.into())],
            halved_batch: None,
        };
        assert_eq!(devices.report(), expected);
    }
}

#[test]
fn an_image_that_fails_everywhere_costs_no_gpu() {
    let devices = gpus(2);
    let error = attempts(&devices, request(1, 1), |_, _| Some(FULL)).unwrap_err();
    assert_eq!(error.to_string(), format!("on cuda:0, cuda:1: {FULL}"));
    assert_eq!(devices.report(), gpus(2).report());
    assert_eq!(devices.fitting(Batches::Stepped(32), 1).largest(), 32);
}

#[test]
fn all_gpus_warm_up_together_and_once() {
    let devices = gpus(4);
    let arrived = AtomicUsize::new(0);
    let run = |gpu: usize, _: &Batch| {
        assert!(meet(&arrived, 4));
        if gpu == 2 { Err("broken".into()) } else { Ok(()) }
    };
    assert!(devices.warm_up(request(32, 1), Ok, run) && devices.warm_up(request(32, 1), Ok, run));
    assert_eq!(arrived.into_inner(), 4);
    assert_eq!(devices.report().left_out, [(Device::Cuda(2), "broken".into())]);
}

#[test]
fn the_cpu_runs_batches_at_once_and_a_gpu_one_after_the_other() {
    let cpu = Devices::new(vec![(Device::Cpu, None)]);
    let running = AtomicUsize::new(0);
    let met = side_by_side(&[(); 3], |()| {
        cpu.run(request(1, 1), Ok, |_, _| Ok(meet(&running, 3)))
    });
    assert!(met.into_iter().all(|met| met.unwrap().0));

    let gpu = gpus(1);
    let running = AtomicUsize::new(0);
    let count = |_: usize, _: &Batch| {
        running.fetch_add(1, SeqCst);
        std::thread::sleep(Duration::from_millis(5));
        Ok(running.fetch_sub(1, SeqCst))
    };
    let counts = side_by_side(&[(); 4], |()| gpu.run(request(1, 1), Ok, count).unwrap().0);
    assert_eq!(counts, [1; 4]);
}
