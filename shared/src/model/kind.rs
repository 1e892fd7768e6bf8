//! The kinds of model, and the one table of what is known about each.

use crate::fit::{Frame, Padding};
use serde::{Deserialize, Serialize};

/// What a model's outputs mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// A logit or a probability for each class.
    Classifier,
    /// A vector. Of several tokens, the first counts.
    Embedder,
    /// Logits, the last for "no object", and boxes as centre and sides from 0 to 1.
    Detr,
    /// The same with an independent logit for each class, as in RT-DETR and Deformable DETR.
    DetrSigmoid,
    /// Corners in pixels, labels and scores.
    Torchvision,
    /// (4 + classes) × anchors, before non-maximum suppression.
    Yolo,
    /// Anchors × (5 + classes), before non-maximum suppression.
    Yolov5,
    /// Objects × 6: corners in pixels, score and class.
    YoloNms,
    /// Queries × 6: centre and sides from 0 to 1, score and class, as Ultralytics exports RT-DETR.
    Rtdetr,
    /// Queries × (4 + classes), as its earlier versions do.
    RtdetrScores,
    /// An independent score for each of one or more labels.
    Labels,
    /// Any numbers, such as an age, key points or depth.
    Numbers,
    /// A class, or a score for each class, at each pixel.
    Segmenter,
    /// The same at each step of a line of text.
    Text,
    /// Anchors × (5 + classes), whose boxes are offsets from the cells of a grid, and logarithms of sides.
    Yolox,
    /// A probability for each box and class, and the boxes in another output, before non-maximum suppression, as in SSD.
    ScoredBoxes,
}

/// What a model says about an image. It determines how two answers are compared, named and served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The most probable class.
    Class,
    /// The nearest image of a gallery.
    Neighbour,
    /// The objects that reach the threshold.
    Objects,
    /// The labels that reach the threshold.
    Labels,
    /// All values, to within a tolerance.
    Numbers,
    /// The region of each class.
    Regions,
    /// The decoded text.
    Text,
}

impl Answer {
    /// Whether it consists of classes.
    pub fn has_classes(self) -> bool {
        match self {
            Answer::Class | Answer::Labels | Answer::Objects | Answer::Regions | Answer::Text => true,
            Answer::Neighbour | Answer::Numbers => false,
        }
    }

    /// Whether its classes have places in the image, so that a list of them does not show all that is lost.
    pub fn has_places(self) -> bool {
        match self {
            Answer::Objects | Answer::Regions => true,
            Answer::Class | Answer::Labels | Answer::Text | Answer::Neighbour | Answer::Numbers => false,
        }
    }
}

/// A row of [`Kind::facts`].
#[derive(Debug)]
pub struct KindFacts {
    /// As `--kind` takes it.
    pub name: &'static str,
    /// What its outputs are read as.
    pub answer: Answer,
    /// How its library resizes images, if the model takes any size.
    pub frame: Frame,
    /// Whether its library applies ImageNet's mean and deviation before the model.
    pub is_normalised: bool,
    /// Whether its library gives it blue first, and levels up to 255.
    pub takes_bgr_levels: bool,
    /// The default of `--threshold`.
    pub threshold: f64,
    /// Non-maximum suppression removes boxes that overlap a better one by more than this.
    pub overlap_max: f32,
    /// Whether it also does so if their classes differ.
    pub suppresses_across_classes: bool,
}

impl Kind {
    /// Every kind.
    pub const ALL: [Kind; 16] = [
        Kind::Classifier,
        Kind::Embedder,
        Kind::Detr,
        Kind::DetrSigmoid,
        Kind::Torchvision,
        Kind::Yolo,
        Kind::Yolov5,
        Kind::YoloNms,
        Kind::Rtdetr,
        Kind::RtdetrScores,
        Kind::Labels,
        Kind::Numbers,
        Kind::Segmenter,
        Kind::Text,
        Kind::Yolox,
        Kind::ScoredBoxes,
    ];

    /// Its row of the table.
    pub fn facts(self) -> KindFacts {
        let row = |name, answer, frame| KindFacts {
            name,
            answer,
            frame,
            is_normalised: true,
            takes_bgr_levels: false,
            suppresses_across_classes: false,
            threshold: 0.5,
            overlap_max: f32::INFINITY,
        };
        let yolo = |name, overlap_max| KindFacts {
            is_normalised: false,
            threshold: 0.25,
            overlap_max,
            ..row(name, Answer::Objects, Frame::Letterbox)
        };
        let plain = |name, answer| KindFacts {
            ..row(name, answer, Frame::Stretch)
        };
        let rtdetr = |name| KindFacts {
            frame: Frame::Stretch,
            ..yolo(name, f32::INFINITY)
        };
        match self {
            Kind::Classifier => row("classifier", Answer::Class, Frame::Stretch),
            Kind::Embedder => row("embedder", Answer::Neighbour, Frame::Stretch),
            Kind::Detr => row("detr", Answer::Objects, Frame::Shorter(800, 1333)),
            Kind::DetrSigmoid => row("detr-sigmoid", Answer::Objects, Frame::Shorter(800, 1333)),
            Kind::Torchvision => KindFacts {
                is_normalised: false,
                ..row("torchvision", Answer::Objects, Frame::Unchanged)
            },
            Kind::Yolo => yolo("yolo", 0.7),
            Kind::Yolov5 => yolo("yolov5", 0.45),
            Kind::YoloNms => yolo("yolo-nms", f32::INFINITY),
            Kind::Rtdetr => rtdetr("rtdetr"),
            Kind::RtdetrScores => rtdetr("rtdetr-scores"),
            Kind::Labels => plain("labels", Answer::Labels),
            Kind::Numbers => plain("numbers", Answer::Numbers),
            Kind::Segmenter => plain("segmenter", Answer::Regions),
            Kind::Text => plain("text", Answer::Text),
            // As in YOLOX's demo for ONNX Runtime.
            Kind::Yolox => KindFacts {
                frame: Frame::Padded(Padding {
                    is_at_end: true,
                    ..Padding::USUAL
                }),
                takes_bgr_levels: true,
                threshold: 0.3,
                suppresses_across_classes: true,
                ..yolo("yolox", 0.45)
            },
            Kind::ScoredBoxes => KindFacts {
                overlap_max: 0.45,
                ..row("scored-boxes", Answer::Objects, Frame::Stretch)
            },
        }
    }

    /// As `--kind` takes it.
    pub fn name(self) -> &'static str {
        self.facts().name
    }

    /// Whether it is a detector.
    pub fn detects(self) -> bool {
        self.facts().answer == Answer::Objects
    }
}
