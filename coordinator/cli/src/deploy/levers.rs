//! What the format, incremental inference and int8 each save and lose, and whether they may be used.

use super::net::confirmed_answers;
use anyhow::ensure;
use imgcalc_client::units::percent;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::{Base, dataset};
use imgcalc_planning::confirm::levers::{Cascade, Check};
use imgcalc_planning::confirm::paired::Score;
use imgcalc_planning::confirm::result::Confirmation;
use imgcalc_shared::dataset::{Manifest, Subset};
use imgcalc_shared::package::Precision;
use imgcalc_shared::package::order::{Cost, Delivery, Order};
use imgcalc_shared::task::{Answers, Storage};
use imgcalc_shared::training::Measure;
use serde::Serialize;
use tokio::task::block_in_place;

const LOSE: f64 = 0.01;
/// A second package is written only if it brings the time or the bytes down to this share.
const WORTHWHILE: f64 = 0.9;

/// What a deployment is held to.
pub(super) struct Standard {
    /// The answers of the confirmation's reference. Without them, the deployed net in floats is the reference.
    jpeg: Option<Answers>,
    pub(super) images: Subset,
    /// The group of each answer; empty if the images have none.
    groups: Vec<u32>,
    measure: Measure,
    lose: f64,
}

#[derive(Serialize)]
pub(super) struct Levers {
    /// JPEG files first, then the format with more and more levers. The last row is what was deployed.
    #[serde(rename = "levers")]
    pub(super) rows: Vec<Row>,
    /// What the differences are from.
    pub(super) reference: Storage,
    pub(super) lose: f64,
    #[serde(skip)]
    pub(super) cascade: Option<Effect>,
}

/// One way to serve the net. What was not measured is `None`.
#[derive(Serialize)]
pub(super) struct Row {
    pub(super) input: Storage,
    pub(super) incremental: bool,
    pub(super) precision: Precision,
    pub(super) bytes: f64,
    /// Medians over the rounds: the time, and that on JPEG files divided by it, in floats and in the same precision.
    pub(super) time_us: Option<f64>,
    pub(super) speedup: Option<f64>,
    pub(super) speedup_same_precision: Option<f64>,
    pub(super) accuracy: Option<f64>,
    /// The accuracy minus the reference's, and the one-sided 95 % bound of that.
    pub(super) difference: Option<f64>,
    pub(super) difference_low: Option<f64>,
}

/// Two packages that answer one after the other, compared with the last one alone.
#[derive(Clone, Copy, Serialize)]
pub(super) struct Effect {
    pub(super) threshold: f32,
    /// Share of images that the first one answers, 0 to 1.
    pub(super) sure: f64,
    accuracy: f64,
    accuracy_alone: f64,
    /// Bytes sent per image.
    bytes: f64,
    bytes_alone: f64,
}

impl Standard {
    /// `confirmation` is the one that the deployed net comes from.
    pub(super) fn new(
        view: &BuildView,
        confirmation: Option<&Confirmation>,
        manifest: &Manifest,
        lose: Option<f64>,
    ) -> anyhow::Result<Standard> {
        let mut standard = match confirmation.zip(view.build.confirmation()) {
            Some((found, request)) => Standard {
                jpeg: confirmed_answers(view, found.reference.task),
                images: request.images,
                groups: Vec::new(),
                measure: request.measure,
                lose: lose.unwrap_or(request.lose),
            },
            None => Standard {
                jpeg: None,
                images: Subset::first(0, 0, manifest.splits.test),
                measure: view.build.scratch.measure,
                groups: Vec::new(),
                lose: lose.unwrap_or(LOSE),
            },
        };
        if let Some(groups) = &manifest.groups {
            standard.groups = block_in_place(|| {
                dataset::load_groups_by_class(
                    &Base::open_existing(&view.build.base)?,
                    manifest,
                    groups,
                    standard.images,
                )
            })?;
        }
        Ok(standard)
    }

    pub(super) fn check_provable(&self, dataset: &str) -> anyhow::Result<()> {
        ensure!(
            self.lose > 0.0,
            "--lose 0%: no test can prove that nothing is lost; allow a small loss, such as 1%"
        );
        let (least, images) = (Check::images_min(self.lose), self.images.total());
        ensure!(
            f64::from(images) >= least,
            "--lose {}: at least {least} test images are needed to prove this, but dataset {dataset} has {images}; add some, or allow a larger loss",
            percent(Some(self.lose))
        );
        Ok(())
    }

    pub(super) fn accuracy(&self, answers: &Answers) -> f64 {
        Score::of(&[answers], self.measure).accuracy
    }
}

impl Levers {
    /// Fails if int8 was ordered and does not hold.
    pub(super) fn judge(order: &Order, delivery: &Delivery, standard: &Standard) -> anyhow::Result<Levers> {
        let (last, wanted) = (&delivery.packages[0], order.precisions.len() - 1);
        let (files, format) = (
            Storage::Files(order.reference),
            Storage::Format(order.nets[0].package.format),
        );
        let reference = if standard.jpeg.is_some() { files } else { format };
        let check = standard
            .jpeg
            .as_ref()
            .or(last[0].answers.as_ref())
            .map(|reference| Check {
                reference,
                measure: standard.measure,
                images: standard.images.total(),
                groups: &standard.groups,
                lose: standard.lose,
            });
        // `at` is the index of a precision.
        let row = |input: Storage, incremental: bool, at: usize, cost: &Cost, answers: Option<&Answers>| {
            let compared = answers.filter(|_| (input, incremental, at) != (reference, false, 0));
            let paired = check
                .as_ref()
                .zip(compared)
                .map(|(check, answers)| check.paired(answers));
            Row {
                input,
                incremental,
                precision: order.precisions[at],
                bytes: cost.bytes,
                time_us: median(cost.times_us.clone()),
                speedup: delivery.reference.first().and_then(|jpeg| ratio(jpeg, cost)),
                speedup_same_precision: delivery.reference.get(at).and_then(|jpeg| ratio(jpeg, cost)),
                accuracy: answers.map(|answers| standard.accuracy(answers)),
                difference: paired.as_ref().map(|paired| paired.difference),
                difference_low: paired.map(|paired| paired.bounds()[0]),
            }
        };
        let of_jpeg = |(at, cost)| row(files, false, at, cost, standard.jpeg.as_ref().filter(|_| at == 0));
        let mut rows = Vec::from_iter(delivery.reference.iter().enumerate().map(of_jpeg));
        rows.extend(
            last.iter()
                .enumerate()
                .map(|(at, one)| row(format, false, at, &one.cost, one.answers.as_ref())),
        );
        let mut levers = Levers {
            rows,
            reference,
            lose: standard.lose,
            cascade: None,
        };
        let Some((check, answers)) = check.as_ref().zip(last[wanted].answers.as_ref()) else {
            return Ok(levers);
        };
        if wanted > 0 && !check.holds(answers) {
            levers
                .text()
                .lines()
                .for_each(|line| imgcalc_program::note!("{line}"));
            anyhow::bail!(
                "in int8, the net may lose more than the {} allowed, so nothing was written; raise --lose, choose a denser format, or leave --precision out",
                percent(Some(standard.lose))
            );
        }

        let Some(first) = delivery.packages.get(1) else {
            return Ok(levers);
        };
        let cascades = first.iter().zip(last).filter_map(|(first, last)| {
            Some(Cascade {
                first: first.answers.as_ref()?,
                confidences: &first.confidences,
                last: last.answers.as_ref()?,
            })
        });
        let cascades = Vec::from_iter(cascades);
        let Some(threshold) = check.threshold(&cascades[wanted]) else {
            return Ok(levers);
        };
        let cost = |at: usize| together(&first[at].cost, &last[at].cost, cascades[at].sure(threshold));
        let (both, alone) = (cost(wanted), &last[wanted].cost);
        if both.bytes <= WORTHWHILE * alone.bytes
            || ratio(&both, alone).is_some_and(|share| share <= WORTHWHILE)
        {
            let rows = (0..=wanted).map(|at| {
                row(
                    format,
                    true,
                    at,
                    &cost(at),
                    Some(&cascades[at].answers(threshold)),
                )
            });
            levers.rows.extend(rows);
            levers.cascade = Some(Effect {
                threshold,
                sure: cascades[wanted].sure(threshold),
                accuracy: standard.accuracy(&cascades[wanted].answers(threshold)),
                accuracy_alone: standard.accuracy(answers),
                bytes: both.bytes,
                bytes_alone: alone.bytes,
            });
        }
        Ok(levers)
    }
}

/// The mean cost of an image if the first net is sure about this share. The others need the last net, and only the missing bytes.
fn together(first: &Cost, last: &Cost, sure: f64) -> Cost {
    let rounds = first.times_us.iter().zip(&last.times_us);
    Cost {
        bytes: first.bytes + (1.0 - sure) * (last.bytes - first.bytes),
        times_us: rounds.map(|(first, last)| first + (1.0 - sure) * last).collect(),
    }
}

/// One time divided by the other in the same round.
fn ratio(one: &Cost, other: &Cost) -> Option<f64> {
    median(
        one.times_us
            .iter()
            .zip(&other.times_us)
            .map(|(one, other)| one / other)
            .collect(),
    )
}

fn median(mut figures: Vec<f64>) -> Option<f64> {
    figures.sort_by(f64::total_cmp);
    figures.get(figures.len() / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::digest::Digest;
    use imgcalc_shared::package::order::Measured;
    use imgcalc_shared::task::Bits;
    use serde_json::json;

    const IMAGES: u32 = 10_000;

    /// The first images are the hardest.
    fn answers(wrong: u32) -> Answers {
        Answers::Classes {
            sizes: vec![IMAGES],
            right: Bits::of(&Vec::from_iter((0..IMAGES).map(|image| image >= wrong))),
        }
    }

    fn cost(bytes: f64, time_us: f64) -> Cost {
        Cost {
            bytes,
            times_us: vec![time_us],
        }
    }

    /// The format loses 0.6 points against a perfect net on JPEG files, and the first net 20.
    fn judged(is_confirmed: bool, wrong_in_int8: u32) -> anyhow::Result<Levers> {
        let (digest, images) = (Digest::of(b""), Subset::first(0, 0, IMAGES));
        let package = json!({
            "name": "n", "format": "1x1-b8-k4-q20", "size": {"height": 8, "width": 8}, "channels": 1, "classes": [],
            "accuracy": 0, "images": 0, "dataset": digest, "task": digest,
        });
        let order = serde_json::from_value(json!({
            "base": "", "precisions": ["float32", "int8"], "images": images, "reference": "jpeg-75",
            "nets": [{"package": package, "net": {"name": "resnet18"}, "weights": {"key": "k", "bytes": 0, "digest": digest}}],
        }));
        let measured = |wrong, cost| Measured {
            file: "".into(),
            answers: Some(answers(wrong)),
            confidences: (0..IMAGES).map(|image| image as f32).collect(),
            logit_difference: None,
            cost,
        };
        let delivery = Delivery {
            packages: vec![
                vec![
                    measured(60, cost(600.0, 100.0)),
                    measured(wrong_in_int8, cost(600.0, 50.0)),
                ],
                vec![
                    measured(2000, cost(100.0, 20.0)),
                    measured(2000, cost(100.0, 10.0)),
                ],
            ],
            reference: vec![cost(900.0, 400.0), cost(900.0, 200.0)],
        };
        let standard = Standard {
            jpeg: is_confirmed.then(|| answers(0)),
            groups: Vec::new(),
            images,
            measure: Measure::default(),
            lose: 0.01,
        };
        Levers::judge(&order.unwrap(), &delivery, &standard)
    }

    #[test]
    fn the_loss_of_a_confirmed_format_counts_towards_the_limit() {
        assert!(judged(false, 120).is_ok());
        assert!(judged(true, 120).is_err_and(|why| why.to_string().contains("nothing was written")));
    }

    #[test]
    fn the_format_is_not_credited_with_the_gain_of_int8() {
        let levers = judged(true, 70).unwrap();
        let speedups = levers
            .rows
            .iter()
            .map(|row| [row.speedup, row.speedup_same_precision].map(|times| times.unwrap().round() as u8));
        assert_eq!(
            Vec::from_iter(speedups),
            [[1, 1], [2, 1], [4, 4], [8, 4], [10, 10], [20, 10]]
        );
        let effect = levers.cascade.unwrap();
        assert_eq!(
            (effect.sure, effect.bytes.round(), effect.accuracy),
            (0.8, 200.0, 0.993)
        );
    }
}
