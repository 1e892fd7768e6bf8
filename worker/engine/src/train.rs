//! Trains a net in epochs of shuffled batches, records its curve, and can write a checkpoint between any two
//! steps.

mod annotated;
pub(crate) mod course;
mod frozen;
mod gate;
mod health;
mod mix;
pub(crate) mod run;
pub(crate) mod sandwich;

use crate::data::Feeds;
use crate::head::{Examples, Head, Linear, pretrained};
use crate::{Definition, EngineError, device, weights};
pub use course::Course;
pub use frozen::{fit_head_to_labels, test_mirrors};
use imgcalc_shared::attempt::Progress;
use imgcalc_shared::detection::Detected;
use imgcalc_shared::task::EpochPoint;
use imgcalc_shared::training::{Hyper, Net};
pub(crate) use run::Run;
use run::checkpoint;

/// Where the initial weights come from.
#[derive(Clone, Copy, Debug)]
pub enum Init<'a> {
    /// Generated from the seed.
    Scratch,
    /// From a predecessor with the same net, channels and classes; its images may have a different size and format.
    Weights(&'a [u8]),
    /// From a user's file: safetensors with the names of the net's variables, or trained weights for the same net. If
    /// the number of classes differs, the output layer of a built-in net is initialised from the seed.
    File(&'a [u8]),
    /// From the end of a leg of a training of the same net on the same images: weights, running statistics
    /// and the optimiser's state, which starts from zero if the optimiser differs. The hyper-parameters may change at
    /// this point.
    State(&'a [u8]),
}

/// A position between two steps of a training.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// Completed epochs.
    pub epoch: u32,
    /// Steps completed in the current epoch; 0 between epochs.
    pub step: u64,
}

/// What a training does between two steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wish {
    Continue,
    /// Write a checkpoint, then continue.
    Checkpoint,
    /// Write a checkpoint, then stop with [`EngineError::Stopped`].
    CheckpointAndStop,
    /// Stop immediately with [`EngineError::Stopped`].
    Stop,
}

/// Monitors and controls a training.
pub trait Observer {
    /// Called regularly, and at the end of each epoch.
    fn progress(&mut self, progress: &Progress);
    /// Called with messages for the user.
    fn note(&mut self, _text: &str) {}
    /// Called before every step, and after the last.
    fn wish(&self, position: Position) -> Wish;
    /// Stores the state at `position`; an error ends the training. Not called before this run has completed a
    /// step, because there would be nothing new to store.
    fn checkpoint(&mut self, position: Position, bytes: Vec<u8>) -> Result<(), String>;
}

/// Acts on the observer's wish between two steps. `state` returns the bytes to store, or `None` if there
/// is nothing new.
pub(crate) fn obey(
    observer: &mut dyn Observer,
    position: Position,
    state: impl FnOnce() -> Result<Option<Vec<u8>>, EngineError>,
) -> Result<(), EngineError> {
    let wish = observer.wish(position);
    match wish {
        Wish::Continue => return Ok(()),
        Wish::Stop => return Err(EngineError::Stopped),
        Wish::Checkpoint | Wish::CheckpointAndStop => {}
    }
    if let Some(bytes) = state()? {
        let stored = observer.checkpoint(position, bytes);
        stored.map_err(EngineError::Checkpoint)?;
    }
    match wish {
        Wish::CheckpointAndStop => Err(EngineError::Stopped),
        _ => Ok(()),
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Trained {
    /// The weights and the standardisation of the input, as safetensors; equal weights give equal bytes.
    pub weights: Vec<u8>,
    /// The state at the end of a leg, for [`Init::State`].
    pub state: Option<Vec<u8>>,
    pub loss: f64,
    /// Accuracy on the validation images after the last epoch.
    pub accuracy: f64,
    /// The same for the five most probable classes, if there are more than five.
    pub top5_accuracy: Option<f64>,
    /// Accuracy on the test images, if there are any and the training is complete.
    pub test_accuracy: Option<f64>,
    /// The results of a detector on the validation images. Its accuracies are mean average precisions.
    pub detected: Option<Detected>,
    /// All epochs of the training or leg, including those completed before it was resumed.
    pub curve: Vec<EpochPoint>,
    pub parameters: u64,
    /// What the steps of a tuning took for each image since it was started or resumed, if it has taken any. If other
    /// trainings have shared the GPU, it is what they take without those.
    pub image_seconds: Option<f64>,
}

/// Trains a net, or runs one leg of a training. With `resume`, it continues from a checkpoint of the same
/// training or leg. On a CPU with the same number of threads, the result is then bit-identical to an
/// uninterrupted run. The same holds for a training that is split into legs, each of which continues from the
/// previous leg's state.
///
/// All processes of a team call this with the same definition, course and images. `init` and `resume` matter only
/// for the first one, which sends its state to the others. The observers of the others must not request a stop, and
/// can ignore all other calls.
pub fn train<'a>(
    definition: &Definition,
    course: impl Into<Course<'a>>,
    feeds: &mut Feeds,
    init: Init,
    resume: Option<&[u8]>,
    observer: &mut dyn Observer,
) -> Result<Trained, EngineError> {
    let course = course.into();
    course.check(feeds)?;
    let _frees = device::FreesMemory;
    let net = definition.net();
    let run = Run::new(definition, course, feeds);
    let mut run = match course.team {
        Some(team) => team.agree(run)?,
        None => run?,
    };
    match (resume, init) {
        _ if course.team.is_some_and(|team| !team.leads()) => {}
        (Some(bytes), _) => checkpoint::restore(bytes, &mut run)?,
        (None, Init::Scratch | Init::Weights(_) | Init::File(_)) if course.after() > 0 => {
            let after = course.after();
            let why = format!("a leg that starts after epoch {after} needs the state at that epoch");
            return Err(EngineError::BadData(why));
        }
        (None, _) => fill(&mut run, net, feeds, init, observer)?,
    }
    if let Some(team) = course.team {
        checkpoint::spread(&mut run, team)?;
    }
    while run.position().epoch < course.until() {
        run.epoch(feeds, observer)?;
    }
    run.obey(observer)?;
    if let Some(gate) = &run.gate {
        observer.note(&format!("the gate selects the channels {:?}", gate.chosen()?));
    }
    run.finish(net, feeds)
}

/// Gives the net its first weights.
fn fill(
    run: &mut Run,
    net: &Net,
    feeds: &Feeds,
    init: Init,
    observer: &mut dyn Observer,
) -> Result<(), EngineError> {
    let hyper = run.course.hyper;
    let channels = feeds.train.shape().channels;
    match init {
        Init::Scratch => run.network.fill_from_seed(hyper.seed),
        Init::State(bytes) => checkpoint::continue_from(bytes, run),
        Init::Weights(bytes) => {
            let read = weights::read(bytes, net, channels, feeds.classes, run.network.variables())?;
            read.check_representation(&hyper.representation)?;
            run.network.fill(&read.values)
        }
        Init::File(bytes)
            if hyper.tuning.is_some()
                && let Some(values) = weights::for_other_classes(bytes, net, &run.network)? =>
        {
            run.network.fill(&values)
        }
        // The nets of the shelf are for colour.
        Init::File(bytes)
            if hyper.tuning.is_some() && channels == 1 && !matches!(net, Net::Torchscript { .. }) =>
        {
            run.network.fill(&pretrained(bytes, net, &run.network)?)
        }
        Init::File(bytes) => {
            let file = weights::read_file(bytes, net, run.network.variables(), hyper.seed)?;
            file.note().iter().for_each(|text| observer.note(text));
            run.network.fill(&file.values)
        }
    }
}

/// Gives a pretrained net the head that `learn` fits to the outputs of [`crate::features`] for the first training images. That counts
/// as one epoch.
pub fn fit_head(
    definition: &Definition,
    hyper: &Hyper,
    feeds: &mut Feeds,
    weights: Option<&[u8]>,
    features: &[impl AsRef<[u8]>],
    learn: impl FnOnce(Examples) -> Linear,
) -> Result<Trained, EngineError> {
    let _frees = device::FreesMemory;
    let mut run = Run::new(definition, hyper.into(), feeds)?;
    if let Some(file) = weights {
        run.network
            .fill(&pretrained(file, definition.net(), &run.network)?)?;
    }
    let (head, targets) = Head::of(&run.network)
        .zip(feeds.train.targets.as_ref())
        .ok_or_else(|| EngineError::BadData("only the linear head of a student can be fitted".into()))?;
    head.fit(&mut run.network, features, targets, learn)?;
    run.finish_without_steps(definition.net(), feeds)
}
