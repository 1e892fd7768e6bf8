//! A step as one CUDA graph. Launching its kernels one by one takes several times as long as running them.
//!
//! ```text
//! CPU       draws of step n + 1: augmentation, dropout, rate
//! uploads                                    pinned ─▶ GPU ─┐
//! stream    graph of step n ─────────────▶ gather images ─▶ inputs ─▶ graph of step n + 1
//! ```
//!
//! The first step runs twice from the same state, plainly and as the graph. The graph is used only if both agree.

use super::Run;
use crate::augment::Drawn;
use crate::net::noise::{Choice, Given, Noise};
use crate::stream::{self, CudaGraph, Exclusive, OwnStream};
use crate::transfer::Mailbox;
use crate::{EngineError, device};
use std::time::Instant;
use tch::{Device, Kind, Tensor};

/// Fewer steps do not repay a capture.
const STEPS_MIN: u64 = 8;
/// The most by which the graph's loss, and each of its changes to the state, may differ from the plain step's, relative to their size.
/// A GPU adds gradients in no fixed order, and AdamW turns the noise in tiny ones into whole steps. Other images give about 1.4.
const LOSS_TOLERANCE: f64 = 0.01;
const CHANGE_TOLERANCE: f64 = 0.25;
const TIMED_REPLAYS: usize = 3;

/// How the steps of a training reach the GPU.
#[derive(Default)]
pub(super) struct Launches {
    captured: Option<Captured>,
    has_begun: bool,
    /// For the log.
    pub(super) note: Option<String>,
    /// Whether other trainings have used the GPU during any step.
    was_crowded: bool,
    stream: Option<OwnStream>,
}

struct Captured {
    graph: CudaGraph,
    values: Tensor,
    labels: Tensor,
    /// See [`Run::draw`].
    drawn: Mailbox,
    choices: Vec<Choice>,
    loss: Tensor,
    /// What a replay takes for each image while no other graph runs.
    image_seconds: f64,
}

impl Launches {
    /// `None` unless other trainings have slowed the steps down.
    pub(super) fn image_seconds_alone(&self) -> Option<f64> {
        Some(self.captured.as_ref().filter(|_| self.was_crowded)?.image_seconds)
    }
}

impl Captured {
    fn fill(&mut self, values: &Tensor, labels: &Tensor, drawn: &[Tensor]) -> Result<(), EngineError> {
        self.values.f_copy_(values)?;
        self.labels.f_copy_(labels)?;
        self.drawn.fill(drawn)
    }
}

impl Run<'_> {
    /// Whether all steps on this GPU launch the same kernels, once their batches are padded.
    pub(super) fn has_fixed_shapes(&self) -> bool {
        self.network.fitted.device().is_cuda()
            && self.course.team.is_none()
            && self.gate.is_none()
            && self.mixer.is_none()
            && self.sandwich.is_none()
            && self.annotated.is_none()
    }

    /// The batches of an epoch differ by one image. The smaller ones get their first image twice, each time with another augmentation.
    pub(super) fn step_of_fixed_shape(
        &mut self,
        values: &Tensor,
        labels: &Tensor,
        done: u64,
    ) -> Result<Tensor, EngineError> {
        let is_first = !std::mem::replace(&mut self.launches.has_begun, true);
        if is_first {
            self.launches.stream = OwnStream::enter()?;
        }
        self.launches.was_crowded |= stream::is_crowded();
        let missing = self.images.div_ceil(self.pass_steps) as i64 - values.size()[0];
        let padded = |batch: &Tensor| match missing {
            0 => Ok(batch.shallow_clone()),
            _ => Tensor::f_cat(&[batch, &batch.f_narrow(0, 0, missing)?], 0),
        };
        let (values, labels) = (&padded(values)?, &padded(labels)?);
        if is_first && done + STEPS_MIN <= u64::from(self.course.until()) * self.steps {
            return self.first_step(values, labels, done);
        }
        let Some(mut captured) = self.launches.captured.take() else {
            return self.plain_step(values, labels, done, &mut Vec::new());
        };
        captured.fill(
            values,
            labels,
            &self.draw(&captured.choices, values.size()[0], done)?,
        )?;
        {
            let _turn = stream::shared();
            captured.graph.replay()?;
        }
        let loss = captured.loss.f_detach_copy()?;
        self.launches.captured = Some(captured);
        Ok(loss)
    }

    /// All that a step needs besides its images, in main memory: the rate with the step's number, the masks of dropout, and any
    /// augmentation.
    fn draw(&self, choices: &[Choice], images: i64, done: u64) -> Result<Vec<Tensor>, EngineError> {
        let mut drawn = vec![Tensor::f_from_slice(&[
            self.rate(done) as f32,
            self.optimizer_steps as f32,
        ])?];
        let mut random = self.random("dropout", done);
        for choice in choices {
            drawn.extend(random.choose(choice.clone(), Device::Cpu)?);
        }
        if let Some(augmenter) = &self.augmenter {
            drawn.extend(augmenter.draw(images, &mut self.random("augmentation", done))?);
        }
        Ok(drawn)
    }

    /// A whole step on tensors that are on the device. It depends on nothing else that changes between steps.
    fn compute(&mut self, values: &Tensor, labels: &Tensor, drawn: &[Tensor]) -> Result<Tensor, EngineError> {
        let _fast = self.tf32();
        let mut values = values.f_to_kind(Kind::Float)?;
        if let Some(augmenter) = &self.augmenter {
            let tables: &Drawn = drawn.last_chunk().expect("the augmentation was drawn");
            values = augmenter.compute(values, tables)?;
        }
        let logits = self.logits(&self.input.prepare(values)?, &mut Given(drawn[1..].iter()))?;
        let loss = self.loss_of_classes(&logits, labels)?;
        self.optimizer.backward(&loss)?;
        self.optimizer.step_by(&drawn[0])?;
        Ok(loss.f_detach()?)
    }

    /// Leaves the state of the plain step, whatever becomes of the graph.
    fn first_step(&mut self, values: &Tensor, labels: &Tensor, done: u64) -> Result<Tensor, EngineError> {
        let mut state = self.optimizer.changed(&self.network);
        let before = copies(&state)?;
        let mut choices = Vec::new();
        let loss = self.plain_step(values, labels, done, &mut choices)?;
        let plain = Outcome {
            loss: loss.f_double_value(&[])?,
            before,
            after: copies(&state)?,
        };
        let start = Instant::now();
        match self.capture(values, labels, done, choices, &plain) {
            Ok(captured) => {
                let seconds = start.elapsed().as_secs_f64();
                self.launches.note = Some(format!(
                    "each step is one CUDA graph; capturing and checking it took {seconds:.2} s"
                ));
                self.launches.captured = Some(captured);
            }
            Err(why) => {
                self.launches.note = Some(format!(
                    "the steps run without a CUDA graph, which is slower: {why}"
                ));
                self.optimizer.clear()?;
            }
        }
        restore(&mut state, &plain.after)?;
        Ok(loss)
    }

    fn capture(
        &mut self,
        values: &Tensor,
        labels: &Tensor,
        done: u64,
        choices: Vec<Choice>,
        plain: &Outcome,
    ) -> Result<Captured, EngineError> {
        let images = values.size()[0];
        // The inputs are zeros during the capture, so a graph that has kept any value of this step fails the comparison.
        let mut captured = Captured {
            graph: CudaGraph::empty(),
            values: values.f_zeros_like()?,
            labels: labels.f_zeros_like()?,
            drawn: Mailbox::like(&self.draw(&choices, images, done)?, values.device())?,
            choices,
            loss: Tensor::new(),
            image_seconds: f64::INFINITY,
        };
        self.optimizer.clear()?;
        let exclusive = Exclusive::acquire();
        // A graph has memory of its own, and cannot take what the plain step has left in libtorch's cache.
        device::free_unused_memory_within(&exclusive);
        let step = || self.compute(&captured.values, &captured.labels, &captured.drawn.tensors);
        captured.loss = captured.graph.capture(&exclusive, step)?;

        let mut state = self.optimizer.changed(&self.network);
        restore(&mut state, &plain.before)?;
        captured.fill(values, labels, &self.draw(&captured.choices, images, done)?)?;
        captured.graph.replay()?;
        plain.check(captured.loss.f_double_value(&[])?, &state)?;
        for _ in 0..TIMED_REPLAYS {
            device::synchronize()?;
            let start = Instant::now();
            captured.graph.replay()?;
            stream::finish_stream()?;
            captured.image_seconds = captured
                .image_seconds
                .min(start.elapsed().as_secs_f64() / images as f64);
        }
        Ok(captured)
    }
}

/// What the plain step has done.
struct Outcome {
    loss: f64,
    before: Vec<Tensor>,
    after: Vec<Tensor>,
}

impl Outcome {
    /// Fails unless a step with this loss and this state after it has done the same.
    fn check(&self, loss: f64, state: &[Tensor]) -> Result<(), EngineError> {
        let is_same_loss = (loss - self.loss).abs() <= LOSS_TOLERANCE * self.loss.abs().max(0.1);
        if !is_same_loss {
            return Err(EngineError::Torch(format!(
                "the graph's loss is {loss}, but the plain step's is {}",
                self.loss
            )));
        }
        let distance =
            |a: &Tensor, b: &Tensor| a.f_sub(b)?.f_to_kind(Kind::Float)?.f_norm()?.f_double_value(&[]);
        for ((before, after), found) in self.before.iter().zip(&self.after).zip(state) {
            let (change, error) = (distance(after, before)?, distance(after, found)?);
            let is_same_change = error <= CHANGE_TOLERANCE * change;
            if !is_same_change {
                let why = format!(
                    "the graph's result is {error:.2e} from the plain step's, which changes the state by {change:.2e}"
                );
                return Err(EngineError::Torch(why));
            }
        }
        Ok(())
    }
}

fn copies(tensors: &[Tensor]) -> Result<Vec<Tensor>, EngineError> {
    Ok(tensors
        .iter()
        .map(Tensor::f_detach_copy)
        .collect::<Result<_, _>>()?)
}

fn restore(state: &mut [Tensor], from: &[Tensor]) -> Result<(), EngineError> {
    tch::no_grad(|| {
        state
            .iter_mut()
            .zip(from)
            .try_for_each(|(to, from)| to.f_copy_(from))
    })?;
    Ok(())
}
