//! A small training on made-up images, which every working device learns.

use crate::stages::Silent;
use imgcalc_engine::{Blocks, Course, Definition, EngineError, Feed, Feeds, Init, Planes, Team};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::training::{Hyper, InputShape, Net};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

const CLASSES: u16 = 3;
const SHAPE: InputShape = InputShape {
    channels: CLASSES,
    height: 8,
    width: 8,
};

/// See [`Team::join`].
#[derive(Debug, clap::Args)]
pub struct TrialArgs {
    #[arg(long)]
    meeting: Option<PathBuf>,
    #[arg(long, default_value_t = 0)]
    number: u16,
    #[arg(long, default_value_t = 1)]
    size: u16,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Trained {
    /// The mean loss of the first epoch, in which rounding has had little time to add up.
    pub(super) first_loss: f64,
    pub(super) accuracy: f64,
    pub(super) weights: Digest,
}

impl Trained {
    pub(super) fn words(&self) -> String {
        format!(
            "first loss {:.4}, accuracy {:.1} %",
            self.first_loss,
            100.0 * self.accuracy
        )
    }
}

pub fn train(args: &TrialArgs) -> Result<Trained, EngineError> {
    imgcalc_engine::set_threads(1);
    let mut feeds = Feeds {
        train: feed(0..1024)?,
        validation: feed(1024..1280)?,
        test: None,
        classes: CLASSES,
        window_bytes: u64::MAX,
    };
    let mut hyper = Hyper {
        learning_rate: 0.02,
        epochs: 3,
        ..Hyper::default()
    };
    hyper.augment.horizontal_flip = 0.5;
    let join = |file: &PathBuf| Team::join(file, args.number, args.size);
    let team = args.meeting.as_ref().map(join).transpose()?;
    let course = Course {
        hyper: &hyper,
        leg: None,
        team: team.as_ref(),
    };
    let net = Net::SmallResnet {
        width: 16,
        blocks: vec![1, 1],
    };
    let trained = imgcalc_engine::train(
        &Definition::from(&net),
        course,
        &mut feeds,
        Init::Scratch,
        None,
        &mut Silent,
    )?;
    Ok(Trained {
        first_loss: trained.curve[0].loss,
        accuracy: trained.accuracy,
        weights: Digest::of(&trained.weights),
    })
}

/// Noise in which the channel of the image's class is brighter.
fn feed(images: std::ops::Range<usize>) -> Result<Feed, EngineError> {
    let (classes, plane) = (usize::from(CLASSES), SHAPE.values() / usize::from(CLASSES));
    let value = |at: usize| {
        let noise = ((at as u32).wrapping_mul(2_654_435_761) >> 26) as i16;
        noise + 32 * i16::from(at / plane % classes == at / SHAPE.values() % classes)
    };
    let values = Vec::from_iter((images.start * SHAPE.values()..images.end * SHAPE.values()).map(value));
    let labels = images.clone().map(|image| (image % classes) as u16).collect();
    let planes = Planes::new(&values, SHAPE, Blocks::PIXELS)?;
    Ok(Feed::resident(planes, labels, vec![images.len() as u32]))
}
