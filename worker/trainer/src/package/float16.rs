//! Decides whether a net is served in float16. Its activations may leave that range, which only a GPU shows: on a CPU, ONNX Runtime
//! computes most of such a net in 32 bits.

use super::Images;
use super::net::LoadedNet;
use crate::stages::stored;
use anyhow::{bail, ensure};
use imgcalc_data::dataset;
use imgcalc_infer::Prediction::Probabilities;
use imgcalc_infer::Runtime;
use imgcalc_shared::package::Precision;
use imgcalc_shared::package::order::Order;
use std::collections::HashMap;

/// Rounding changes an answer only where two classes are all but tied, so it is the probabilities that are compared. This is the most
/// that may move to other classes, on average over the images.
const MOVED_SHARE_MAX: f32 = 0.01;

/// Fails with the reason unless all nets of the order give the same answers in float16 as in float32, on the GPU of this runtime.
pub(super) fn check(runtime: &Runtime, order: &Order, images: &Images) -> anyhow::Result<()> {
    let Images { base, manifest, .. } = images;
    for ordered in &order.nets {
        ensure!(
            ordered.net.detector().is_none(),
            "the boxes of a detector need more digits"
        );
        let net = LoadedNet::new(images, ordered)?;
        let open =
            |precision| anyhow::Ok(runtime.open(&net.files(&[precision], &[], &mut HashMap::new())?[0])?);
        let (mut wide, mut narrow) = (open(Precision::Float32)?, open(Precision::Float16)?);
        let (mut moved, mut count) = (0.0, 0);
        for run in manifest
            .subset(order.compared)
            .iter()
            .flat_map(|range| manifest.cut(range))
        {
            for pictures in dataset::load_pictures(base, manifest, run)?.chunks(narrow.images_at_once()) {
                let values = stored::planes(pictures, ordered.storage.input())?;
                let found = narrow.predict(&values)?;
                for pair in wide.predict(&values)?.iter().zip(&found) {
                    let (Probabilities(expected), Probabilities(found)) = pair else {
                        bail!("the net gives no probabilities");
                    };
                    moved += expected
                        .iter()
                        .zip(found)
                        .map(|(a, b)| (a - b).abs() / 2.0)
                        .sum::<f32>();
                    count += 1;
                }
            }
        }
        let share = moved / count as f32;
        ensure!(
            share <= MOVED_SHARE_MAX,
            "float16 moves {:.1} % of the probability to other classes, on {count} validation images",
            100.0 * share
        );
    }
    Ok(())
}
