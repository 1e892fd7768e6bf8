//! Maps values to positions on the page, and finds round values for ticks.

/// Values that a logarithmic axis can show. All times and sizes lie in this range.
const LOG_RANGE: std::ops::RangeInclusive<f64> = 1e-9..=1e18;

/// An axis that maps the values from `low` to `high` to the positions from `from` to `to`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scale {
    spacing: Spacing,
    low: f64,
    high: f64,
    from: f64,
    to: f64,
}

/// How the ticks on an axis are spaced. All variants but the first are logarithmic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Spacing {
    Even,
    Decades,
    /// Powers of two, which are round numbers of KiB or MiB.
    Doublings,
}

impl Scale {
    /// A linear axis over these values, with a small margin.
    pub(super) fn linear(values: impl IntoIterator<Item = f64>, from: f64, to: f64) -> Scale {
        let (low, high) = extent(values.into_iter().filter(|value| value.is_finite())).unwrap_or((0.0, 1.0));
        let padding = if high > low {
            0.05 * (high - low)
        } else {
            (0.1 * high.abs()).max(1e-6)
        };
        Scale {
            spacing: Spacing::Even,
            low: low - padding,
            high: high + padding,
            from,
            to,
        }
    }

    /// A linear axis for proportions. It extends beyond 0 and 1 only as far as a mark needs.
    pub(super) fn share(values: impl IntoIterator<Item = f64>, from: f64, to: f64) -> Scale {
        let scale = Scale::linear(values, from, to);
        let middle = (scale.low + scale.high) / 2.0;
        let least = 0.01;
        Scale {
            low: scale.low.min(middle - least).max(-0.02),
            high: scale.high.max(middle + least).min(1.02),
            ..scale
        }
    }

    /// A linear axis that starts at zero.
    pub(super) fn from_zero(values: impl IntoIterator<Item = f64>, from: f64, to: f64) -> Scale {
        let high = extent(values.into_iter().filter(|value| value.is_finite())).map_or(1.0, |(_, high)| high);
        Scale {
            spacing: Spacing::Even,
            low: 0.0,
            high: if high > 0.0 { high } else { 1.0 },
            from,
            to,
        }
    }

    /// A logarithmic axis over these values, with a small margin. Values outside [`LOG_RANGE`] are ignored.
    pub(super) fn log(values: impl IntoIterator<Item = f64>, from: f64, to: f64) -> Scale {
        let positive = values.into_iter().filter(|value| LOG_RANGE.contains(value));
        let (low, high) = extent(positive).unwrap_or((1.0, 10.0));
        let padding = (high / low).powf(0.04).max(1.05);
        Scale {
            spacing: Spacing::Decades,
            low: low / padding,
            high: high * padding,
            from,
            to,
        }
    }

    /// Like [`Scale::log`], for byte counts.
    pub(super) fn log_bytes(values: impl IntoIterator<Item = f64>, from: f64, to: f64) -> Scale {
        Scale {
            spacing: Spacing::Doublings,
            ..Scale::log(values, from, to)
        }
    }

    /// The position of a value. Values beyond either end of the axis are clamped to that end; `None` if a value
    /// cannot be shown.
    pub(super) fn at(&self, value: f64) -> Option<f64> {
        let log = self.spacing != Spacing::Even;
        if !value.is_finite() || (log && !LOG_RANGE.contains(&value)) {
            return None;
        }
        let share = match log {
            true => (value / self.low).ln() / (self.high / self.low).ln(),
            false => (value - self.low) / (self.high - self.low),
        };
        let place = self.from + share.clamp(0.0, 1.0) * (self.to - self.from);
        place.is_finite().then_some(place)
    }

    /// About `wanted` round values on the axis, in ascending order.
    pub(super) fn ticks(&self, wanted: usize) -> Vec<f64> {
        match self.spacing {
            Spacing::Even => self.even_ticks(wanted),
            Spacing::Decades => self.log_ticks(wanted),
            Spacing::Doublings => {
                let (first, last) = (self.low.log2().ceil() as i32, self.high.log2().floor() as i32);
                let every = (last - first + 1).max(0) as usize / (wanted + 2) + 1;
                let ticks: Vec<f64> = (first..=last)
                    .step_by(every)
                    .map(|power| 2f64.powi(power))
                    .collect();
                if ticks.len() < 3 {
                    self.even_ticks(wanted)
                } else {
                    ticks
                }
            }
        }
    }

    fn log_ticks(&self, wanted: usize) -> Vec<f64> {
        for factors in [&[1.0, 2.0, 5.0][..], &[1.0, 3.0][..], &[1.0][..]] {
            let ticks = self.decade_ticks(factors);
            if ticks.len() < 3 {
                // If the axis spans less than about a decade, even steps are easier to read than a single power of ten.
                return if factors.len() == 3 {
                    self.even_ticks(wanted)
                } else {
                    ticks
                };
            }
            if ticks.len() <= wanted + 2 {
                return ticks;
            }
        }
        let ticks = self.decade_ticks(&[1.0]);
        let every = ticks.len().div_ceil(wanted.max(1));
        ticks.into_iter().step_by(every).collect()
    }

    fn decade_ticks(&self, factors: &[f64]) -> Vec<f64> {
        let (first, last) = (self.low.log10().floor() as i32, self.high.log10().ceil() as i32);
        let ticks = (first..=last).flat_map(|power| factors.iter().map(move |f| f * 10f64.powi(power)));
        ticks
            .filter(|tick| (self.low..=self.high).contains(tick))
            .collect()
    }

    fn even_ticks(&self, wanted: usize) -> Vec<f64> {
        let rough = (self.high - self.low) / wanted.max(1) as f64;
        let power = 10f64.powf(rough.log10().floor());
        if !power.is_normal() {
            return Vec::new();
        }
        let step = [1.0, 2.0, 5.0, 10.0]
            .into_iter()
            .find(|f| f * power >= rough * 0.999);
        let step = step.unwrap_or(10.0) * power;
        let (first, last) = ((self.low / step).ceil() as i64, (self.high / step).floor() as i64);
        (first..=last.min(first.saturating_add(50)))
            .map(|index| index as f64 * step)
            .collect()
    }
}

fn extent(values: impl Iterator<Item = f64>) -> Option<(f64, f64)> {
    values.fold(None, |extent, value| {
        let (low, high) = extent.unwrap_or((value, value));
        Some((low.min(value), high.max(value)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_are_round_and_not_too_many() {
        assert_eq!(
            Scale::log([10.0, 1000.0], 0.0, 1.0).ticks(8),
            [10.0, 20.0, 50.0, 100.0, 200.0, 500.0, 1000.0]
        );
        assert_eq!(Scale::log([1.0, 1e6], 0.0, 1.0).ticks(8).len(), 7);
        assert_eq!(
            Scale::log([100.0, 120.0], 0.0, 1.0).ticks(4),
            [100.0, 110.0, 120.0]
        );
        assert_eq!(
            Scale::log_bytes([100.0, 5000.0], 0.0, 1.0).ticks(8),
            [128.0, 256.0, 512.0, 1024.0, 2048.0, 4096.0]
        );
        assert_eq!(
            Scale::log_bytes([1.0, 1e6], 0.0, 1.0).ticks(8),
            [0, 3, 6, 9, 12, 15, 18].map(|power| f64::from(1 << power))
        );
        let shares: Vec<String> = Scale::share([0.5, 0.9], 0.0, 1.0)
            .ticks(5)
            .iter()
            .map(|t| format!("{t:.1}"))
            .collect();
        assert_eq!(shares, ["0.5", "0.6", "0.7", "0.8", "0.9"]);
    }

    #[test]
    fn too_few_or_extreme_values_still_make_an_axis() {
        for values in [
            vec![],
            vec![3.0],
            vec![0.0],
            vec![f64::NAN],
            vec![f64::MIN_POSITIVE, f64::MAX],
        ] {
            for scale in [
                Scale::linear(values.clone(), 0.0, 9.0),
                Scale::log(values.clone(), 0.0, 9.0),
                Scale::log_bytes(values.clone(), 0.0, 9.0),
                Scale::share(values, 0.0, 9.0),
            ] {
                assert!(scale.ticks(5).len() <= 51);
                assert!(scale.at(3.0).is_none_or(|place| (0.0..=9.0).contains(&place)));
                assert_eq!(scale.at(f64::NAN), None);
            }
        }
    }
}
