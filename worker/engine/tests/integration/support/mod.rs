//! A small problem that can be learnt, and an observer that keeps all reports and checkpoints.

use imgcalc_engine::{
    Blocks, Course, Definition, EngineError, Feed, Feeds, Init, Observer, Planes, Position, Trained, Wish,
};
use imgcalc_shared::attempt::Progress;
use imgcalc_shared::training::{Hyper, InputShape, Net};

pub const CLASSES: u16 = 3;

/// Labelled images.
#[derive(Clone, Debug)]
pub struct Samples {
    pub shape: InputShape,
    pub blocks: Blocks,
    pub values: Vec<i16>,
    pub labels: Vec<u16>,
}

#[derive(Clone, Debug)]
pub struct TrainData {
    pub train: Samples,
    pub validation: Samples,
    pub test: Option<Samples>,
    pub classes: u16,
}

impl Samples {
    pub fn planes(&self) -> Result<Planes, EngineError> {
        Planes::new(&self.values, self.shape, self.blocks)
    }
}

impl TrainData {
    pub fn feeds(&self) -> Result<Feeds, EngineError> {
        let feed = |samples: &Samples| {
            let groups = vec![samples.labels.len() as u32];
            Ok::<_, EngineError>(Feed::resident(samples.planes()?, samples.labels.clone(), groups))
        };
        Ok(Feeds {
            train: feed(&self.train)?,
            validation: feed(&self.validation)?,
            test: self.test.as_ref().map(feed).transpose()?,
            classes: self.classes,
            window_bytes: u64::MAX,
        })
    }
}

pub fn train<'a>(
    net: impl Into<Definition>,
    course: impl Into<Course<'a>>,
    data: &TrainData,
    init: Init,
    resume: Option<&[u8]>,
    observer: &mut dyn Observer,
) -> Result<Trained, EngineError> {
    imgcalc_engine::train(&net.into(), course, &mut data.feeds()?, init, resume, observer)
}

/// The classes that a net with these weights predicts.
pub fn predict(
    net: impl Into<Definition>,
    weights: &[u8],
    samples: &Samples,
) -> Result<Vec<u16>, EngineError> {
    imgcalc_engine::predict(net, weights, &samples.planes()?, CLASSES)
}

pub fn net() -> Net {
    Net::SmallResnet {
        width: 4,
        blocks: vec![1, 1],
    }
}

pub fn hyper(epochs: u32) -> Hyper {
    Hyper {
        learning_rate: 0.1,
        momentum: 0.9,
        weight_decay: 1e-4,
        batch_size: 16,
        epochs,
        seed: 7,
        ..Hyper::default()
    }
}

/// Noise images. In one third of the rows, chosen by the class, every other pixel is brighter.
pub fn samples(images: usize, side: u16, block: u16, seed: u32) -> Samples {
    let shape = InputShape {
        channels: 1,
        height: side,
        width: side,
    };
    let mut state = seed;
    let mut noise = move || {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        (state >> 26) as i16 - 32
    };
    let labels: Vec<u16> = (0..images)
        .map(|image| (image % CLASSES as usize) as u16)
        .collect();
    let mut values = Vec::new();
    for &label in &labels {
        for row in 0..side {
            let bright = row * CLASSES / side == label;
            values.extend(
                (0..side).map(|column| noise() + if bright && column % 2 == label % 2 { 100 } else { 0 }),
            );
        }
    }
    Samples {
        shape,
        blocks: Blocks::triangle(block, 2 * block - 1, 1),
        values,
        labels,
    }
}

pub fn data(side: u16, block: u16) -> TrainData {
    TrainData {
        train: samples(90, side, block, 1),
        validation: samples(30, side, block, 2),
        test: Some(samples(30, side, block, 3)),
        classes: CLASSES,
    }
}

/// Keeps all reports and checkpoints. Requests a checkpoint after each epoch, unless `at` says otherwise.
#[derive(Default)]
pub struct Keeper {
    pub reports: Vec<Progress>,
    pub checkpoints: Vec<(Position, Vec<u8>)>,
    pub at: Vec<(Position, Wish)>,
    pub refuse: bool,
    pub notes: Vec<String>,
}

impl Observer for Keeper {
    fn progress(&mut self, progress: &Progress) {
        self.reports.push(*progress);
    }

    fn note(&mut self, text: &str) {
        self.notes.push(text.into());
    }

    fn wish(&self, position: Position) -> Wish {
        match self.at.iter().find(|(at, _)| *at == position) {
            Some((_, wish)) => *wish,
            None if position.step == 0 => Wish::Checkpoint,
            None => Wish::Continue,
        }
    }

    fn checkpoint(&mut self, position: Position, bytes: Vec<u8>) -> Result<(), String> {
        if self.refuse {
            return Err("the disk is full".into());
        }
        assert!(self.checkpoints.last().is_none_or(|(last, _)| *last < position));
        self.checkpoints.push((position, bytes));
        Ok(())
    }
}

pub fn position(epoch: u32, step: u64) -> Position {
    Position { epoch, step }
}

pub fn run<'a>(
    course: impl Into<Course<'a>>,
    data: &TrainData,
    init: Init,
    resume: Option<&[u8]>,
) -> Result<(Trained, Keeper), EngineError> {
    let mut keeper = Keeper::default();
    let trained = train(&net(), course, data, init, resume, &mut keeper)?;
    Ok((trained, keeper))
}

/// All tests in a program must use the same number of threads.
pub fn setup() {
    imgcalc_engine::set_threads(1);
}
