//! What the audited images say about the rate of changed answers.
//!
//! The alarm is an e-detector (Shin, Ramdas and Rinaldo, arXiv:2203.03532), so a long quiet time does not delay it. Its guarantee
//! holds however the share of audited images depends on earlier results.

/// The rates that are watched for, as multiples of the limit's odds.
const ODDS: [f64; 3] = [1.5, 3.0, 6.0];
/// At or under the limit, a false alarm takes on average at least this many audited images.
const FALSE_ALARM_IMAGES: f64 = 1e6;
/// Above this evidence, the audited share grows in proportion.
const SUSPICIOUS: f64 = 5.0;
const EFFORT_MAX: f64 = 10.0;
/// The probability that the interval ever misses a constant rate.
const MISS: f64 = 0.05;

#[derive(Clone, Copy, Debug)]
pub struct Evidence {
    pub limit: f64,
    pub images: u64,
    pub changes: u64,
    watched: [Watched; ODDS.len()],
    /// The logarithm of the probability of the results so far, if all rates are equally likely.
    log_mixture: f64,
}

#[derive(Clone, Copy, Debug)]
struct Watched {
    /// The likelihood ratios of an equal and of a changed answer.
    ratios: [f64; 2],
    /// The divergence of the limit from this rate. It gives the sums of all rates and limits the same scale.
    weight: f64,
    /// The weighted likelihood ratios of all moments at which this rate may have begun.
    sum: f64,
}

impl Evidence {
    /// The limit is above 0 and below 1.
    pub fn new(limit: f64) -> Evidence {
        let watched = ODDS.map(|odds| {
            let scale = 1.0 + limit * (odds - 1.0);
            Watched {
                ratios: [1.0 / scale, odds / scale],
                weight: scale.ln() - limit * odds.ln(),
                sum: 0.0,
            }
        });
        Evidence {
            limit,
            images: 0,
            changes: 0,
            watched,
            log_mixture: 0.0,
        }
    }

    pub fn add(&mut self, is_changed: bool) {
        let alike = if is_changed {
            self.changes
        } else {
            self.images - self.changes
        };
        self.log_mixture += ((alike + 1) as f64 / (self.images + 2) as f64).ln();
        self.images += 1;
        self.changes += u64::from(is_changed);
        for own in &mut self.watched {
            own.sum = (own.sum + own.weight) * own.ratios[usize::from(is_changed)];
        }
    }

    fn strength(&self) -> f64 {
        self.watched.iter().map(|own| own.sum).sum()
    }

    /// Whether the limit is clearly passed.
    pub fn is_alarming(&self) -> bool {
        self.strength() > FALSE_ALARM_IMAGES * self.watched.iter().map(|own| own.weight).sum::<f64>()
    }

    /// How many times the usual share should be audited now.
    pub fn effort(&self) -> f64 {
        (self.strength() / SUSPICIOUS).clamp(1.0, EFFORT_MAX)
    }

    pub fn rate(&self) -> f64 {
        self.changes as f64 / self.images.max(1) as f64
    }

    /// A 95 % interval of a constant rate, which may be read at any time.
    pub fn interval(&self) -> [f64; 2] {
        let equal = (self.images - self.changes) as f64;
        [0.0, 1.0].map(|mut outside: f64| {
            let mut inside = self.rate();
            for _ in 0..40 {
                let rate = outside.midpoint(inside);
                if self.changes as f64 * rate.ln() + equal * (1.0 - rate).ln() > self.log_mixture + MISS.ln()
                {
                    inside = rate;
                } else {
                    outside = rate;
                }
            }
            outside
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARE: f64 = 0.01;
    /// The coins of a request are tossed before any of its results is known.
    const REQUEST: u64 = 250;

    struct Stream(u64);

    impl Stream {
        fn unit(&mut self) -> f64 {
            self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (self.0 >> 11) as f64 / (1_u64 << 53) as f64
        }

        /// Whether this many images raise the alarm.
        fn alarms(&mut self, evidence: &mut Evidence, rate: f64, images: u64) -> bool {
            for _ in 0..images / REQUEST {
                let log_skipped = (1.0 - SHARE * evidence.effort()).ln();
                let mut at = 0.0;
                loop {
                    at += (self.unit().ln() / log_skipped).ceil();
                    if at > REQUEST as f64 {
                        break;
                    }
                    evidence.add(self.unit() < rate);
                    if evidence.is_alarming() {
                        return true;
                    }
                }
            }
            false
        }
    }

    #[test]
    fn a_clear_rise_is_noticed_within_20_000_images_also_after_a_quiet_time() {
        let mut stream = Stream(1);
        for (limit, rate, least) in [
            (0.01, 0.128, 998),
            (0.03, 0.128, 995),
            (0.05, 0.128, 990),
            (0.5, 0.75, 995),
        ] {
            let noticed = (0..1000).filter(|run| {
                let mut evidence = Evidence::new(limit);
                assert!(!stream.alarms(&mut evidence, limit / 2.0, run % 2 * 50_000));
                stream.alarms(&mut evidence, rate, 20_000)
            });
            let noticed = noticed.count();
            assert!(noticed >= least, "{limit}: {noticed}");
        }
    }

    #[test]
    fn within_the_limit_alarms_are_rare_the_share_stays_low_and_the_interval_holds() {
        let mut stream = Stream(2);
        for limit in [0.01, 0.05, 0.5] {
            for (rate, alarms_max, effort_max) in [(0.6 * limit, 0, 1.1), (limit, 1, 1.4 + limit)] {
                let mut alarms = 0;
                let mut audited = 0;
                let mut missed = 0;
                for _ in 0..200 {
                    let mut evidence = Evidence::new(limit);
                    alarms += u32::from(stream.alarms(&mut evidence, rate, 100_000));
                    audited += evidence.images;
                    let [low, high] = evidence.interval();
                    assert!(high - low < 0.3 * limit.sqrt(), "{low} to {high}");
                    missed += u32::from(!(low..=high).contains(&rate));
                }
                let effort = audited as f64 / (200.0 * 100_000.0 * SHARE);
                assert!(
                    alarms <= alarms_max && effort < effort_max && missed <= 10,
                    "{rate} of {limit}: {alarms}, {effort}, {missed}"
                );
            }
        }
    }
}
