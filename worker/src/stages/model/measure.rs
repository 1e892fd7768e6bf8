//! Times a whole cascade in the predictor, from files on disk to answers, in turns with the unchanged model.

use anyhow::Context;
use bytes::Bytes;
use imgcalc_data::dataset::load_originals;
use imgcalc_infer::batches::Batches;
use imgcalc_infer::steps::{Step, Steps};
use imgcalc_infer::{Input, Predictor, Work, planes};
use imgcalc_shared::model::AUDIT_SHARE;
use imgcalc_shared::task::{Cascade, Failure, LastStep, Measured, ModelTask};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::bench::{Bench, each_us};
use super::{Loaded, cascade};
use crate::stages::{Observer, stop_if_asked};

/// The two sides alternate so often in a pass over the images.
const TURNS: usize = 8;
/// There are up to so many passes, until the cascade has run this long.
const PASSES_MAX: usize = 3;
const LEAST_TIME: Duration = Duration::from_millis(250);
/// There are up to so many, until the model has had so many calls. One call of a slow model may take half as long again as the next.
const SLOW_PASSES_MAX: usize = 8;
const MODEL_CALLS_MIN: usize = 16;
/// On a GPU, so many threads call the predictor, so that one decodes while the other's images run. Each makes several calls in a turn.
const GPU_CALLERS: usize = 2;
const GPU_CALLS: usize = 4;
/// An audit with this limit raises no alarm.
const ANY_CHANGES: f64 = 0.99;

/// A predictor with its files, and what it has done so far.
struct Side {
    predictor: Predictor,
    files: Vec<PathBuf>,
    at_once: usize,
    calls: usize,
    time: Duration,
    work: Vec<Work>,
}

pub(super) fn measure(
    loaded: &Loaded,
    task: &ModelTask,
    timed: &Cascade,
    at_once: usize,
    is_converted: bool,
    observer: &dyn Observer,
) -> anyhow::Result<Measured> {
    let bench = Bench::of(loaded);
    let folder = tempfile::tempdir().map_err(no_room)?;
    let sources = load_originals(&loaded.base, &loaded.manifest, task.images.clone())?;
    let sources = written(folder.path(), "source", &sources)?;
    let files = if is_converted {
        let files = cascade::converted(&loaded.decode(task.images.clone())?, Some(timed.format))?;
        written(folder.path(), "converted", &files)?
    } else {
        sources.clone()
    };
    let students: Vec<Bytes> = timed
        .students
        .iter()
        .map(|file| loaded.base.get_verified(file))
        .collect::<Result<_, _>>()?;
    let described = timed.described(ANY_CHANGES, is_converted);
    let last = cascade::last_net(loaded, &bench.runtime, task, &timed.last, timed.format, described)?;
    let own = Steps::of(&bench.runtime, last, &students, AUDIT_SHARE)?;
    let defaults = bench.runtime.clone().with_defaults();
    let unchanged = cascade::last_net(loaded, &defaults, task, &LastStep::default(), timed.format, None)?;
    let model = Steps::of(&defaults, unchanged, &students[..0], 0.0)?;
    in_turns(&bench, [(own, files), (model, sources)], at_once, observer)
}

/// The sides are the cascade and the model, each with its files.
fn in_turns(
    bench: &Bench,
    sides: [(Steps, Vec<PathBuf>); 2],
    at_once: usize,
    observer: &dyn Observer,
) -> anyhow::Result<Measured> {
    let [(own, files), (model, sources)] = sides;
    let shorter = shorter_call(model.last.batches, at_once);
    let mut own = Side::new(bench, own, files, at_once)?;
    let mut model = Side::new(
        bench,
        model,
        sources,
        if bench.decoders.is_some() {
            at_once
        } else {
            shorter
        },
    )?;
    let callers = bench.decoders.filter(|_| at_once > 1).map_or(1, |_| GPU_CALLERS);
    let least = if callers > 1 { callers * GPU_CALLS } else { 1 };
    let calls = own.files.len().div_ceil(at_once).max(least);
    let turns = (calls / least).min(TURNS);
    for pass in 1..=SLOW_PASSES_MAX {
        for turn in 0..turns {
            stop_if_asked(observer)?;
            own.run(bench, turn * calls / turns..(turn + 1) * calls / turns, callers)?;
            // The model gets as much time, so that a machine whose speed changes slows both alike.
            while model.calls == 0 || model.time < own.time && model.images() < own.images() {
                stop_if_asked(observer)?;
                model.run(bench, model.calls..model.calls + least, callers)?;
            }
        }
        let is_slow = model.calls < MODEL_CALLS_MIN && model.time >= LEAST_TIME;
        if !is_slow && (own.time >= LEAST_TIME || pass >= PASSES_MAX) {
            break;
        }
    }
    let part = |of: fn(&Work) -> Duration| each_us(own.work.iter().map(of).sum(), own.images());
    Ok(Measured {
        model_us: each_us(model.time, model.images()),
        time_us: each_us(own.time, own.images()),
        decoding_us: part(|work| work.decoding),
        students_us: part(|work| work.net * u32::from(work.step != Step::Last)),
        last_us: part(|work| work.net * u32::from(work.step == Step::Last)),
        conditions: bench.conditions(),
    })
}

/// A number of images for which the model on a CPU takes as long for each as for `at_once`. A slow one would need minutes for those.
fn shorter_call(batches: Batches, at_once: usize) -> usize {
    if batches.is_padded() && !at_once.is_multiple_of(batches.largest()) {
        at_once
    } else {
        at_once.min(batches.largest())
    }
}

impl Side {
    /// Warms all nets up.
    fn new(bench: &Bench, mut steps: Steps, files: Vec<PathBuf>, at_once: usize) -> anyhow::Result<Side> {
        for net in steps.early.iter_mut().chain([&mut steps.last]) {
            net.time(&[planes::blank(&net.package)], bench.clock)?;
        }
        Ok(Side {
            predictor: Predictor::new(steps, bench.decoders.map_or(1, usize::from))?,
            files,
            at_once,
            calls: 0,
            time: Duration::ZERO,
            work: Vec::new(),
        })
    }

    fn images(&self) -> usize {
        self.calls * self.at_once
    }

    fn run(&mut self, bench: &Bench, calls: Range<usize>, callers: usize) -> anyhow::Result<()> {
        let share = |caller: usize| {
            let mut work = Vec::new();
            for nth in calls.clone().skip(caller).step_by(callers) {
                let first = nth * self.at_once;
                let mut job = self.predictor.timed_job(bench.clock, first, &mut work);
                job.add(
                    (first..first + self.at_once)
                        .map(|at| Input::Path(self.files[at % self.files.len()].clone())),
                );
                job.finish().into_iter().try_for_each(|result| result.map(drop))?;
            }
            anyhow::Ok(work)
        };
        let start = (bench.clock)();
        let work = std::thread::scope(|scope| {
            let others: Vec<_> = (1..callers)
                .map(|caller| scope.spawn(move || share(caller)))
                .collect();
            let mut work = share(0)?;
            for other in others {
                work.extend(other.join().ok().context("a thread has crashed")??);
            }
            anyhow::Ok(work)
        })?;
        self.time += (bench.clock)() - start;
        self.calls += calls.len();
        self.work.extend(work);
        Ok(())
    }
}

fn written(folder: &Path, kind: &str, files: &[Bytes]) -> Result<Vec<PathBuf>, Failure> {
    let write = |(nth, file): (usize, &Bytes)| {
        let path = folder.join(format!("{kind}-{nth}"));
        std::fs::write(&path, file).map(|()| path).map_err(no_room)
    };
    files.iter().enumerate().map(write).collect()
}

fn no_room(why: std::io::Error) -> Failure {
    Failure::machine(format!("the timed files cannot be written to TMPDIR: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stages::Progress;
    use imgcalc_infer::{Device, Runtime};
    use imgcalc_shared::digest::Digest;
    use imgcalc_shared::model::Model;
    use imgcalc_shared::net::{Layer, Role};
    use imgcalc_shared::package::{InputType, Package};
    use imgcalc_shared::task::TaskId;
    use serde_json::json;
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    struct Idle;

    impl Observer for Idle {
        fn progress(&mut self, _: &Progress) {}

        fn should_stop(&self) -> bool {
            false
        }
    }

    /// Each reading takes a millisecond, so a run of a net seems to take at least that for its launch.
    fn launches() -> Duration {
        static READINGS: AtomicU64 = AtomicU64::new(0);
        Duration::from_millis(READINGS.fetch_add(1, Relaxed))
    }

    /// A model that adds up 8×8 grey pixels.
    fn steps(runtime: &Runtime) -> Steps {
        let digest = Digest::of(b"m");
        let model = json!({
            "digest": digest, "kind": "classifier", "outputs": ["logits"], "size": {"height": 8, "width": 8}, "channels": 1,
            "resize": "stretch:bilinear", "bgr": false, "mean": [0, 0, 0], "std": [1, 1, 1], "threshold": 0.5,
        });
        let model: Model = serde_json::from_value(model).unwrap();
        let format = "1x1-b8-k1-q1".parse().unwrap();
        let mut package = Package::of_model(&model, format, InputType::Pixels, digest, TaskId(digest));
        package.classes = vec![String::new(); 2];
        let layer = Layer::Linear {
            name: "sum".into(),
            input: 64,
            output: 2,
            weight: Role::Constant(0.0),
            bias: Role::Constant(0.0),
        };
        let ones = |name: &str| {
            Some(if name == "sum.weight" {
                (vec![2, 64], vec![1.0; 128])
            } else {
                (vec![2], vec![1.0; 2])
            })
        };
        let file = package.body(&[layer], &ones).unwrap();
        Steps::of(
            runtime,
            runtime.open_described(&file, package).unwrap(),
            &[[]; 0],
            0.0,
        )
        .unwrap()
    }

    #[test]
    fn on_a_gpu_a_launch_is_shared_by_the_images_of_a_call() {
        let library = Path::new(env!("CARGO_MANIFEST_DIR")).join("../.deps/onnxruntime/libonnxruntime.so");
        let runtime = Runtime::load(Some(&library), Device::Cpu, 1)
            .unwrap()
            .with_gpu_batches();
        let mut bench = Bench::on(runtime, 3);
        bench.clock = launches;
        let folder = tempfile::tempdir().unwrap();
        let picture =
            imgcalc_codec::Picture::new(imgcalc_shared::format::Size::square(8), 1, vec![7; 64]).unwrap();
        let file = Bytes::from(imgcalc_data::decode::png(&picture).unwrap());
        let files = written(folder.path(), "grey", &vec![file; 40]).unwrap();
        let [single, together] = [1, 32].map(|at_once| {
            let sides = [0; 2].map(|_| (steps(&bench.runtime), files.clone()));
            in_turns(&bench, sides, at_once, &Idle).unwrap()
        });
        assert_eq!((single.last_us, single.conditions.decoders), (1000.0, Some(3)));
        // The other caller's readings count too.
        assert!((1000.0 / 32.0..200.0).contains(&together.last_us), "{together:?}");
        assert!(together.model_us < single.model_us / 10.0 && together.students_us == 0.0);
    }
}
