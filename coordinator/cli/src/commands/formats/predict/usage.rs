//! The part of the summary that names the devices of a run, and what limited it.

use imgcalc_client::units::percent;
use imgcalc_program::printable;
use imgcalc_shared::predict::Usage;
use serde::Serialize;

/// The field names are part of the public interface.
#[derive(Serialize)]
pub(super) struct UsageSummary {
    /// Empty if no net has run.
    devices: Vec<String>,
    devices_left_out: Vec<LeftOutDevice>,
    /// The smallest batch that a shortage of memory has led to.
    halved_batch: Option<usize>,
    /// The largest of the `time_shares`.
    limited_by: Option<&'static str>,
    time_shares: Option<TimeShares>,
}

#[derive(Serialize)]
struct LeftOutDevice {
    device: String,
    machine: String,
    reason: String,
}

/// Of the elapsed time of all lanes.
#[derive(Clone, Copy, Serialize)]
struct TimeShares {
    reading: f64,
    decoding: f64,
    model: f64,
}

fn name(gpu: Option<u8>) -> String {
    gpu.map_or("cpu".into(), |number| format!("cuda:{number}"))
}

impl TimeShares {
    fn named(self) -> [(&'static str, f64); 3] {
        [
            ("reading", self.reading),
            ("decoding", self.decoding),
            ("model", self.model),
        ]
    }
}

impl UsageSummary {
    pub(super) fn of(usage: &Usage) -> UsageSummary {
        let times = [usage.reading, usage.decoding, usage.nets].map(|time| time.as_secs_f64());
        let all: f64 = times.iter().sum();
        let time_shares = (!usage.devices.is_empty() && all > 0.0).then(|| TimeShares {
            reading: times[0] / all,
            decoding: times[1] / all,
            model: times[2] / all,
        });
        let shares = time_shares.into_iter().flat_map(TimeShares::named);
        let left_out = usage.left_out().iter().map(|left_out| LeftOutDevice {
            device: name(Some(left_out.gpu)),
            machine: left_out.machine.clone(),
            reason: left_out.reason.clone(),
        });
        UsageSummary {
            devices: usage.devices.iter().copied().map(name).collect(),
            devices_left_out: left_out.collect(),
            halved_batch: usage.halved_batch,
            limited_by: shares
                .max_by(|one, other| one.1.total_cmp(&other.1))
                .map(|(name, _)| name),
            time_shares,
        }
    }

    pub(super) fn facts(&self) -> Vec<(&'static str, String)> {
        let mut facts =
            Vec::from_iter((!self.devices.is_empty()).then(|| ("devices", self.devices.join(", "))));
        for left_out in &self.devices_left_out {
            let [machine, reason] = [&left_out.machine, &left_out.reason].map(printable);
            facts.push(("left out", format!("{} on {machine}: {reason}", left_out.device)));
        }
        if let Some(images) = self.halved_batch {
            facts.push(("batch", format!("halved to {images}, for lack of memory")));
        }
        if let Some((limit, shares)) = self.limited_by.zip(self.time_shares) {
            let shares = shares
                .named()
                .map(|(name, share)| format!("{name} {}", percent(Some(share))));
            let article = if limit == "model" { "the " } else { "" };
            facts.push(("limited by", format!("{article}{limit} ({})", shares.join(", "))));
        }
        facts
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn the_longest_wait_is_the_limit_unless_no_net_has_run() {
        for (seconds, limit) in [
            ([5, 1, 2], "reading"),
            ([1, 5, 2], "decoding"),
            ([1, 2, 5], "model"),
        ] {
            let mut usage = Usage::default();
            [usage.reading, usage.decoding, usage.nets] = seconds.map(Duration::from_secs);
            assert!(UsageSummary::of(&usage).facts().is_empty());
            usage.devices.insert(None);
            assert_eq!(UsageSummary::of(&usage).limited_by, Some(limit));
        }
    }
}
