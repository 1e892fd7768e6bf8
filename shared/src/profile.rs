//! Profiles: the measured cost of a format, a net or a baseline on one hardware class.

use crate::format::Format;
use crate::training::InputShape;
use serde::{Deserialize, Serialize};

/// Measured time per image.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Timing {
    /// Median in µs per image.
    pub median_us: f64,
    /// 95th percentile in µs per image.
    pub p95_us: f64,
    /// Number of measurements after the warm-up.
    pub repeats: u32,
    /// Share of processor time lost to other work during the measurement, 0 to 1.
    pub disturbance: f64,
    /// Mean power draw of the processors and the GPU during the measurement, in W. Absent if their energy counters
    /// cannot be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watts: Option<f64>,
}

/// Largest [`Timing::disturbance`] of a reliable measurement.
pub(crate) const DISTURBANCE_MAX: f64 = 0.1;
/// Largest ratio of the 95th percentile to the median in a reliable measurement.
const SPREAD_MAX: f64 = 3.0;

/// Cost of moving images of one format from the base to the input of a net.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Access {
    /// Time from stored bytes to bytes in memory.
    pub read: Timing,
    /// Time from bytes in memory to integer planes (for a baseline: to pixels).
    pub decode: Timing,
    /// Time from planes to a standardised tensor on the device, ready for the net.
    pub transfer: Timing,
    /// Bytes stored and read per image.
    pub bytes: f64,
}

/// Access cost for batches, which are read from columns, and for single images, which are read from single-image files.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccessProfile {
    /// Cost per image when a whole batch is read from one column object (for a baseline: from its files).
    pub batch: Access,
    /// Cost of reading one image from its own file.
    pub single: Access,
}

/// The [`AccessProfile`] of one format.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FormatAccess {
    /// The measured format.
    pub format: Format,
    /// Time and size per image, in batches and one image at a time.
    pub access: AccessProfile,
}

/// Cost of running a net on inputs of one shape.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExecuteProfile {
    /// Shape of one input.
    pub shape: InputShape,
    /// Time per image when images are processed in batches.
    pub batch: Timing,
    /// Time to process one image on its own.
    pub single: Timing,
    /// Number of trainable parameters of the net.
    pub parameters: u64,
}

/// Inference time for one image in µs, by phase.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InferenceTime {
    /// From stored bytes to bytes in memory.
    pub read_us: f64,
    /// From bytes in memory to integer planes.
    pub decode_us: f64,
    /// From planes to a tensor on the device.
    pub transfer_us: f64,
    /// Forward pass of the net.
    pub execute_us: f64,
}

impl InferenceTime {
    /// A forward pass alone. A coarse clock may have given it no time, which no result may have.
    pub fn of_net(execute_us: f64) -> Self {
        InferenceTime {
            read_us: 0.0,
            decode_us: 0.0,
            transfer_us: 0.0,
            execute_us: execute_us.max(1e-3),
        }
    }

    /// Combines the medians of access and execution.
    pub fn median(access: &Access, execute: &Timing) -> Self {
        InferenceTime {
            read_us: access.read.median_us,
            decode_us: access.decode.median_us,
            transfer_us: access.transfer.median_us,
            execute_us: execute.median_us,
        }
    }

    /// Combines the 95th percentiles of access and execution. Their sum is the p95 of the total if all phases
    /// are slow at the same time; otherwise it is usually larger, which errs on the safe side.
    pub fn p95(access: &Access, execute: &Timing) -> Self {
        InferenceTime {
            read_us: access.read.p95_us,
            decode_us: access.decode.p95_us,
            transfer_us: access.transfer.p95_us,
            execute_us: execute.p95_us,
        }
    }

    /// Whether other work probably interfered with these access and execution measurements, meaning that an image would
    /// take less time on an idle machine.
    pub fn is_doubtful(access: &Access, execute: &Timing) -> bool {
        let parts = [access.read, access.decode, access.transfer, *execute];
        let whole = Timing {
            median_us: InferenceTime::median(access, execute).total_us(),
            p95_us: InferenceTime::p95(access, execute).total_us(),
            repeats: 1,
            disturbance: parts.iter().map(|part| part.disturbance).fold(0.0, f64::max),
            watts: None,
        };
        whole.is_doubtful()
    }

    /// Energy per image in µJ: the sum of each phase's median time multiplied by its measured power. `None` if the
    /// power is unknown.
    pub fn energy_uj(access: &Access, execute: &Timing) -> Option<f64> {
        let phases = [access.read, access.decode, access.transfer, *execute];
        phases
            .iter()
            .map(|phase| Some(phase.median_us * phase.watts?))
            .sum()
    }

    /// Sum of the four phases, in µs.
    pub fn total_us(&self) -> f64 {
        self.read_us + self.decode_us + self.transfer_us + self.execute_us
    }
}

impl Timing {
    /// Median and 95th percentile (nearest rank) of durations in µs. Each duration covers `images` images.
    ///
    /// # Panics
    /// If there are no durations.
    pub fn of(mut durations_us: Vec<f64>, images: u32) -> Timing {
        assert!(!durations_us.is_empty(), "a timing needs a measurement");
        durations_us.sort_by(f64::total_cmp);
        let rank = |share: f64| {
            let index = (share * durations_us.len() as f64).ceil() as usize;
            durations_us[index.clamp(1, durations_us.len()) - 1] / f64::from(images)
        };
        Timing {
            median_us: rank(0.5),
            p95_us: rank(0.95),
            repeats: durations_us.len() as u32,
            disturbance: 0.0,
            watts: None,
        }
    }

    /// Whether other work probably interfered with the measurement.
    pub fn is_doubtful(&self) -> bool {
        self.disturbance > DISTURBANCE_MAX || self.p95_us > SPREAD_MAX * self.median_us
    }

    /// Whether times and power are finite and not negative, the p95 is at least the median, and the disturbance is
    /// between 0 and 1.
    pub fn is_sane(&self) -> bool {
        self.median_us.is_finite()
            && self.p95_us.is_finite()
            && 0.0 <= self.median_us
            && self.median_us <= self.p95_us
            && (0.0..=1.0).contains(&self.disturbance)
            && self.watts.is_none_or(|watts| watts.is_finite() && watts >= 0.0)
    }
}

/// Hardware class of a machine without a GPU: the processor according to `/proc/cpuinfo` and the number of
/// threads that a net may use. Times measured on one machine of a class are valid for all others.
pub fn hardware_class(cpuinfo: &str, threads: u16) -> String {
    let named = |name: &str| {
        let mut lines = cpuinfo.lines().filter_map(|line| line.split_once(':'));
        let line = lines.find(|(key, _)| key.trim() == name);
        line.map(|(_, value)| value.trim())
            .filter(|value| !value.is_empty())
    };
    // ARM kernels do not report a model name.
    let model = named("model name")
        .or_else(|| named("CPU part"))
        .unwrap_or("unknown");
    format!("cpu-{}-t{threads}", class_words(model))
}

/// Hardware class of a machine whose nets run on a GPU, or a slice of one, with this model and number of multiprocessors.
/// It ends with the class of the `processor`, which reads and decodes the images.
pub fn hardware_class_gpu(model: &str, multiprocessors: u32, processor: &str) -> String {
    format!("gpu-{}-{multiprocessors}sm-{processor}", class_words(model))
}

/// Whether the nets of this class run on a GPU.
pub fn class_has_gpu(class: &str) -> bool {
    class.starts_with("gpu-")
}

/// The classes that release af1066c7 gave to a machine of this class, if they differ from it. For a GPU, it named neither
/// the slice nor the processor, and in some containers not even the model.
pub fn earlier_classes(class: &str) -> Option<[String; 2]> {
    let (gpu, processor) = class.strip_prefix("gpu-")?.split_once("sm-cpu-")?;
    let (model, _) = gpu.split_once("-mig-").or_else(|| gpu.rsplit_once('-'))?;
    let (_, counts) = processor.rsplit_once("-t")?;
    Some([model, "unknown"].map(|model| format!("gpu-{model}-t{counts}")))
}

/// Whether a worker of class `own` may measure for the class `wanted`, which may come from a stored build.
pub fn class_serves(own: &str, wanted: &str) -> bool {
    own == wanted || earlier_classes(own).is_some_and(|earlier| earlier.iter().any(|class| class == wanted))
}

/// The class on which to time, given one for each worker or pool: the commonest, and one with a GPU if there is any.
pub fn commonest_class(mut classes: Vec<&str>) -> Option<&str> {
    classes.sort_unstable();
    let runs = classes.chunk_by(|one, other| one == other).rev();
    runs.max_by_key(|run| (class_has_gpu(run[0]), run.len()))
        .map(|run| run[0])
}

/// Hardware class of a worker whose trainings use several devices of this class together.
pub fn hardware_class_devices(class: String, devices: u16) -> String {
    match devices {
        1 => class,
        _ => format!("{class}-d{devices}"),
    }
}

/// The number of devices that a worker of this class uses for a training.
pub fn class_devices(class: &str) -> u16 {
    let count = class.rsplit_once("-d").and_then(|(_, count)| count.parse().ok());
    count.unwrap_or(1)
}

/// Converts to lower case, keeps letters and digits, and replaces everything else with single hyphens; at most 12 words.
/// The result is safe in a key, a path and a label.
fn class_words(model: &str) -> String {
    let plain = model.to_lowercase().replace("(r)", " ").replace("(tm)", " ");
    let words = plain
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty());
    let words: Vec<&str> = words.take(12).collect();
    words.join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_and_p95_are_per_image_by_nearest_rank() {
        let timing = Timing::of((1..=100).rev().map(f64::from).collect(), 2);
        assert_eq!(
            (timing.median_us, timing.p95_us, timing.repeats),
            (25.0, 47.5, 100)
        );
        let one = Timing::of(vec![3.0], 1);
        assert_eq!((one.median_us, one.p95_us), (3.0, 3.0));
    }

    #[test]
    fn a_measurement_is_doubtful_if_other_work_took_its_time_or_its_repeats_differ() {
        let timing = |p95_us: f64, disturbance: f64| Timing {
            median_us: 10.0,
            p95_us,
            repeats: 15,
            disturbance,
            watts: None,
        };
        let (quiet, stolen, uneven) = (timing(12.0, 0.02), timing(12.0, 0.8), timing(100.0, 0.0));
        assert!(!quiet.is_doubtful() && stolen.is_doubtful() && uneven.is_doubtful());
        let access = |decode: Timing| Access {
            read: quiet,
            decode,
            transfer: quiet,
            bytes: 1.0,
        };
        for (decode, execute, is_doubtful) in [
            (quiet, quiet, false),
            (stolen, quiet, true),
            (quiet, stolen, true),
            (uneven, quiet, true),
            // This phase varies widely, but not enough to make the total doubtful.
            (timing(40.0, 0.0), quiet, false),
        ] {
            assert_eq!(InferenceTime::is_doubtful(&access(decode), &execute), is_doubtful);
        }
    }

    #[test]
    fn the_energy_of_an_image_is_known_if_the_power_of_every_phase_is() {
        let timing = |median_us: f64, watts: Option<f64>| Timing {
            watts,
            ..Timing::of(vec![median_us], 1)
        };
        let access = |read: Timing| Access {
            read,
            decode: timing(10.0, Some(30.0)),
            transfer: timing(1.0, Some(20.0)),
            bytes: 1.0,
        };
        let energy = |read, execute| InferenceTime::energy_uj(&access(read), &execute);
        assert_eq!(
            energy(timing(2.0, Some(10.0)), timing(5.0, Some(100.0))),
            Some(840.0)
        );
        assert_eq!(energy(timing(2.0, None), timing(5.0, Some(100.0))), None);
    }

    #[test]
    fn a_hardware_class_names_processor_and_threads() {
        let cpuinfo =
            "processor\t: 0\nmodel name\t: Intel(R) Xeon(R) Gold 6148 CPU @ 2.40GHz\nflags\t\t: fpu\n";
        assert_eq!(
            hardware_class(cpuinfo, 4),
            "cpu-intel-xeon-gold-6148-cpu-2-40ghz-t4"
        );
        assert_eq!(hardware_class("CPU part\t: 0xd0c\n", 1), "cpu-0xd0c-t1");
        assert_eq!(hardware_class("", 1), "cpu-unknown-t1");
        let gpu = hardware_class_gpu("NVIDIA H200", 132, "cpu-amd-epyc-t8");
        assert_eq!(gpu, "gpu-nvidia-h200-132sm-cpu-amd-epyc-t8");
        assert_eq!(hardware_class_devices(gpu.clone(), 4), format!("{gpu}-d4"));
        assert_eq!(hardware_class_devices(gpu.clone(), 1), gpu);
    }

    #[test]
    fn a_gpu_serves_the_class_that_it_had_before_but_no_other_slice_or_processor() {
        let whole = hardware_class_gpu("Tesla T4", 40, "cpu-amd-threadripper-t8");
        let slice = hardware_class_gpu("NVIDIA A100 MIG 1g.5gb", 14, "cpu-amd-epyc-t2-d4");
        for (own, wanted, serves) in [
            (whole.as_str(), whole.as_str(), true),
            (&whole, "gpu-tesla-t4-t8", true),
            (&whole, "gpu-unknown-t8", true),
            (&whole, "gpu-tesla-t4-t4", false),
            (&whole, "gpu-tesla-t4-40sm-cpu-amd-epyc-t8", false),
            ("gpu-tesla-t4-t8", &whole, false),
            (&slice, "gpu-nvidia-a100-t2-d4", true),
            (&slice, "gpu-nvidia-a100-108sm-cpu-amd-epyc-t2-d4", false),
            ("cpu-amd-epyc-t8", "gpu-unknown-t8", false),
        ] {
            assert_eq!(class_serves(own, wanted), serves, "{own} {wanted}");
        }
    }
}
