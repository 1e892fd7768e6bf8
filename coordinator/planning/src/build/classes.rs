//! The hardware classes of a build. It begins on one, and [moves](Amendment::Hardware) to another if that has no workers left.
//!
//! A result is never computed twice. So to measure its times again, a build moves to a class with a stamp, such as `cpu-x-t2#1798900000000`,
//! which gives its timings new ids. Workers and users see only the [`plain_class`].

use super::{Amendment, Build};
use imgcalc_shared::format::Size;
use imgcalc_shared::profile::{class_has_gpu, class_serves, commonest_class, earlier_classes};

/// Number of images in a batch when times are measured, if the dataset has that many.
const PROFILE_BATCH: u32 = 64;
/// On a GPU, a batch has this many pixels, within these numbers of images. With fewer, all small planes would take the
/// same time: that of launching the kernels.
const PROFILE_PIXELS_GPU: u64 = 1 << 24;
const PROFILE_BATCH_GPU_MAX: u32 = 512;

/// The default number of images in a batch when times are measured on this hardware class.
pub(crate) fn profile_batch(hardware: &str, size: Size) -> u32 {
    // The batch is part of a build's id, so the classes of earlier releases keep theirs.
    if earlier_classes(hardware).is_none() {
        return PROFILE_BATCH;
    }
    let images = PROFILE_PIXELS_GPU / (u64::from(size.height) * u64::from(size.width)).max(1);
    (images as u32).clamp(PROFILE_BATCH, PROFILE_BATCH_GPU_MAX)
}

/// A class without its stamp.
pub fn plain_class(class: &str) -> &str {
    let parts = class.rsplit_once('#');
    parts
        .filter(|(_, stamp)| stamp.parse::<u64>().is_ok())
        .map_or(class, |(plain, _)| plain)
}

fn has_stamp(class: &str) -> bool {
    plain_class(class) != class
}

/// Whether a worker of one of the `offered` classes can measure for this class.
pub fn is_served(class: &str, offered: &[&str]) -> bool {
    offered
        .iter()
        .any(|worker| class_serves(worker, plain_class(class)))
}

/// A hardware class ends with its threads, and then with its devices if it has several.
pub fn class_threads(class: &str) -> Option<u16> {
    plain_class(class)
        .rsplit_once("-t")?
        .1
        .split('-')
        .next()?
        .parse()
        .ok()
}

pub(crate) fn is_class(text: &str) -> bool {
    (1..=200).contains(&text.len()) && text.chars().all(|c| c.is_ascii_graphic())
}

impl Amendment {
    /// Measures a build's times again on a class. The stamp must be new to the ledger, as the time of day is. With `anew`, the new
    /// times also decide again, which can lift a refusal.
    pub fn retiming(class: &str, stamp: u64, anew: bool) -> Amendment {
        Amendment::Hardware {
            class: format!("{}#{stamp}", plain_class(class)),
            anew,
        }
    }

    fn class(&self) -> Option<&str> {
        if let Amendment::Hardware { class, .. } = self {
            Some(class)
        } else {
            None
        }
    }
}

impl Build {
    /// The classes that it has moved to, in order.
    pub fn moves(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.amendments.iter().filter_map(Amendment::class)
    }

    /// The class on which its searches measure the times that they still lack.
    pub fn class(&self) -> &str {
        self.moves().next_back().unwrap_or(&self.hardware)
    }

    /// The class on which its latest confirmation is timed.
    pub fn confirming_class(&self) -> &str {
        let latest_first = self.amendments.iter().rev();
        let moved = latest_first
            .take_while(|one| !matches!(one, Amendment::Confirm(_)))
            .find_map(Amendment::class);
        // A later confirmation must not bring back the times that were replaced.
        let requested = self.confirmation().map(|request| request.hardware.as_str());
        moved
            .or(requested.filter(|class| *class != plain_class(self.class())))
            .unwrap_or(self.class())
    }

    /// Whether its times have been requested again.
    pub fn is_retimed(&self) -> bool {
        self.moves().any(has_stamp)
    }

    /// The class on which workers of the `offered` classes would time it: its own if they can. `None` if they all have a GPU and the
    /// build has none, or the other way round.
    pub fn class_among<'a>(&'a self, offered: &[&'a str]) -> Option<&'a str> {
        if is_served(self.class(), offered) {
            return Some(self.class());
        }
        let alike = offered
            .iter()
            .copied()
            .filter(|class| class_has_gpu(class) == class_has_gpu(self.class()));
        commonest_class(alike.collect())
    }

    /// The threads for local workers that continue it without its spec: those of the machine that it last ran on.
    pub fn worker_threads(&self) -> u16 {
        self.moves()
            .next_back()
            .and_then(class_threads)
            .unwrap_or(self.threads)
    }

    /// Every class whose times may count; none unless it has moved.
    pub(crate) fn past_classes(&self) -> Vec<&str> {
        let is_anew = |one: &Amendment| matches!(one, Amendment::Hardware { anew: true, .. });
        if let Some(at) = self.amendments.iter().rposition(is_anew) {
            return self.amendments[at..]
                .iter()
                .filter_map(Amendment::class)
                .collect();
        }
        if self.moves().next().is_none() {
            return Vec::new();
        }
        let requests = self.confirm.iter().chain(self.confirmation());
        let of_requests = requests.map(|request| request.hardware.as_str());
        self.moves()
            .chain(of_requests)
            .chain([self.hardware.as_str()])
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::profile::{hardware_class, hardware_class_devices, hardware_class_gpu};

    #[test]
    fn a_class_tells_its_threads() {
        let class = hardware_class_gpu("Tesla T4", 40, &hardware_class("", 12));
        assert_eq!(class_threads(&class), Some(12));
        assert_eq!(class_threads(&format!("{class}#7")), Some(12));
        assert_eq!(class_threads(&hardware_class_devices(class, 2)), Some(12));
    }
}
