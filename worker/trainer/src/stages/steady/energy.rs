//! Energy counters of the processors and the GPU.
//!
//! Linux exposes the counters of Intel and AMD processors (RAPL) under `/sys/class/powercap`, by default only to
//! root. NVIDIA's driver reports the energy use of Volta and later GPUs. Both include idle consumption.

use nvml_wrapper::Nvml;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

const ZONES: &str = "/sys/class/powercap";
/// The name without a version exists only where the development packages are installed.
const NVML: &str = "libnvidia-ml.so.1";

/// All counters that contribute to a measurement on this machine.
#[derive(Debug)]
pub(super) struct Meter {
    packages: Vec<Package>,
    gpu: Option<Gpu>,
}

/// The counter of one processor package.
#[derive(Debug)]
struct Package {
    counter: PathBuf,
    /// The counter wraps to 0 after this value, in µJ.
    last_uj: u64,
}

#[derive(Debug)]
struct Gpu {
    nvml: Nvml,
    bus: String,
}

/// The counters at one moment: µJ for each processor package, then for the GPU.
#[derive(Debug, PartialEq)]
pub(super) struct Reading(Vec<u64>);

impl Meter {
    /// Finds the counters of the processors and of the GPU at this PCI address, if nets run on one. An error explains
    /// why the energy per image cannot be measured here.
    pub(super) fn open(gpu: Option<String>) -> Result<Meter, String> {
        let packages = packages(Path::new(ZONES))?;
        let gpu = gpu.map(|bus| {
            let nvml = Nvml::builder().lib_path(NVML.as_ref()).init();
            let nvml = nvml.map_err(|error| format!("{NVML} cannot be used: {error}"))?;
            Ok::<_, String>(Gpu { nvml, bus })
        });
        let meter = Meter {
            packages,
            gpu: gpu.transpose()?,
        };
        meter.read()?;
        Ok(meter)
    }

    pub(super) fn read(&self) -> Result<Reading, String> {
        let mut reading = Vec::new();
        for package in &self.packages {
            reading.push(number(&package.counter)?);
        }
        if let Some(Gpu { nvml, bus }) = &self.gpu {
            let device = nvml.device_by_pci_bus_id(bus.as_str());
            let energy_mj = device.and_then(|device| device.total_energy_consumption());
            let energy_mj =
                energy_mj.map_err(|error| format!("the GPU at {bus} reports no energy use: {error}"))?;
            reading.push(energy_mj.saturating_mul(1000));
        }
        Ok(Reading(reading))
    }

    /// Energy in joules between two readings.
    pub(super) fn joules(&self, before: &Reading, after: &Reading) -> f64 {
        let last = self.packages.iter().map(|package| package.last_uj);
        let last = last.chain([u64::MAX]);
        let used = before.0.iter().zip(&after.0).zip(last);
        let used = used.map(|((before, after), last_uj)| match after.checked_sub(*before) {
            Some(used) => used,
            None => after + last_uj.saturating_sub(*before),
        });
        used.sum::<u64>() as f64 / 1e6
    }
}

fn packages(zones: &Path) -> Result<Vec<Package>, String> {
    // Newer Intel processors have a second zone for the same counter. AMD processors list a package's counter once
    // per die.
    let mut packages = BTreeMap::new();
    for zone in fs::read_dir(zones).into_iter().flatten().flatten() {
        let zone = zone.path();
        // Other zones are parts of a package, or contain it.
        let name = fs::read_to_string(zone.join("name")).unwrap_or_default();
        if let Some(number_and_die) = name.trim().strip_prefix("package-") {
            let number_of_package = number_and_die.split('-').next().unwrap_or_default().to_string();
            let package = Package {
                counter: zone.join("energy_uj"),
                last_uj: number(&zone.join("max_energy_range_uj"))?,
            };
            packages.entry(number_of_package).or_insert(package);
        }
    }
    match packages.is_empty() {
        true => Err(format!(
            "{} contains no processor energy counters",
            zones.display()
        )),
        false => Ok(packages.into_values().collect()),
    }
}

fn number(path: &Path) -> Result<u64, String> {
    let text =
        fs::read_to_string(path).map_err(|error| format!("{} cannot be read: {error}", path.display()))?;
    let number = text.trim().parse();
    number.map_err(|_| format!("{} contains {text:?} instead of a number", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_energy_of_all_processors_is_counted_even_if_a_counter_starts_again() {
        let folder = tempfile::tempdir().unwrap();
        let zone = |zone: &str, name: &str, uj: &str| {
            let zone = folder.path().join(zone);
            fs::create_dir_all(&zone).unwrap();
            fs::write(zone.join("name"), name).unwrap();
            fs::write(zone.join("energy_uj"), uj).unwrap();
            fs::write(zone.join("max_energy_range_uj"), "9000000\n").unwrap();
        };
        assert!(packages(folder.path()).is_err());
        zone("intel-rapl:0", "package-0\n", "1000000\n");
        zone("intel-rapl:0:0", "core\n", "1\n");
        zone("intel-rapl:1", "package-1-die-0\n", "8000000\n");
        zone("intel-rapl:2", "psys\n", "1\n");
        zone("intel-rapl-mmio:0", "package-0\n", "1000000\n");
        zone("intel-rapl:3", "package-1-die-1\n", "8000000\n");
        let meter = Meter {
            packages: packages(folder.path()).unwrap(),
            gpu: None,
        };
        let before = meter.read().unwrap();
        for same in ["intel-rapl:0", "intel-rapl-mmio:0"] {
            zone(same, "package-0\n", "3500000\n");
        }
        for same in ["intel-rapl:1", "intel-rapl:3"] {
            zone(same, "package-1\n", "500000\n");
        }
        let joules = meter.joules(&before, &meter.read().unwrap());
        assert!((joules - 4.0).abs() < 1e-9, "{joules}");
        zone("intel-rapl:1", "package-1\n", "many\n");
        assert!(meter.read().unwrap_err().contains("many"));
    }
}
