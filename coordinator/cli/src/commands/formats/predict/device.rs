//! `--device`: where the nets of a prediction on this machine run.

use crate::run::worker_program::DEVICE;
use anyhow::{Context, ensure};
use std::collections::BTreeSet;
use std::str::FromStr;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Device {
    Auto,
    Cpu,
    /// The GPUs with these numbers, or all if there are none.
    Cuda(BTreeSet<u8>),
}

#[derive(Debug, thiserror::Error)]
#[error("expected auto, cpu, cuda, or cuda with the numbers of GPUs, such as cuda:0,3")]
pub(super) struct UnknownDevice;

impl FromStr for Device {
    type Err = UnknownDevice;

    fn from_str(text: &str) -> Result<Device, UnknownDevice> {
        Ok(match text {
            "auto" => Device::Auto,
            "cpu" => Device::Cpu,
            "cuda" => Device::Cuda(BTreeSet::new()),
            _ => {
                let numbers = text.strip_prefix("cuda:").ok_or(UnknownDevice)?.split(',');
                let numbers: Result<_, _> = numbers.map(str::parse).collect();
                Device::Cuda(numbers.or(Err(UnknownDevice))?)
            }
        })
    }
}

impl Device {
    /// From the option, or else from the environment. That is also read by workers, so it is no error if they do the job.
    pub(super) fn of(option: Option<&Device>, is_for_workers: bool) -> anyhow::Result<Device> {
        if is_for_workers {
            ensure!(
                option.is_none_or(|device| *device == Device::Auto),
                "--device applies only to a run without a coordinator; with --to, --pools, --detach, --priority or --budget, each \
                 worker uses its own --device"
            );
            return Ok(Device::Auto);
        }
        match (option, std::env::var(DEVICE)) {
            (Some(device), _) => Ok(device.clone()),
            (None, Ok(text)) if !text.is_empty() => {
                text.parse().with_context(|| format!("{DEVICE}={text:?}"))
            }
            (None, _) => Ok(Device::Auto),
        }
    }

    /// The value of a worker's `--device`.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Device::Auto => "auto",
            Device::Cpu => "cpu",
            Device::Cuda(_) => "cuda",
        }
    }

    /// The GPUs that were named.
    pub(super) fn gpus(&self) -> Vec<u8> {
        match self {
            Device::Auto | Device::Cpu => Vec::new(),
            Device::Cuda(numbers) => numbers.iter().copied().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_is_a_kind_or_a_list_of_gpus_and_is_refused_for_workers() {
        let device: Device = "cuda:3,0,3".parse().unwrap();
        assert_eq!((device.kind(), device.gpus()), ("cuda", vec![0, 3]));
        for text in ["", "gpu", "cuda:", "cuda:0,", "cuda:-1", "cuda:256", "cpu:0"] {
            assert!(text.parse::<Device>().is_err(), "{text}");
        }
        assert_eq!(Device::of(Some(&device), false).unwrap(), device);
        assert!(Device::of(Some(&Device::Cpu), true).is_err());
        assert_eq!(Device::of(Some(&Device::Auto), true).unwrap(), Device::Auto);
    }
}
