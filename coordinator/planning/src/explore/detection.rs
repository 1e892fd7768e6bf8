//! What the accuracies in the answer for a detector stand for.

use super::Answer;
use imgcalc_shared::detection::MeanPrecision;

impl Answer {
    /// Whether the net is a detector and has been trained.
    pub fn detects(&self) -> bool {
        self.any_map().is_some()
    }

    /// The name of what the accuracies measure, for headings.
    pub fn measure(&self) -> &'static str {
        match self.any_map() {
            None => self.measure.words(),
            Some(MeanPrecision { masks_50: None, .. }) => "box mAP@50",
            Some(_) => "mask mAP@50",
        }
    }

    fn any_map(&self) -> Option<MeanPrecision> {
        let formats = self.candidates.iter().map(|candidate| candidate.map);
        let baselines = self.baselines.iter().map(|baseline| baseline.map);
        baselines.chain(formats).flatten().next()
    }
}
