//! Runs the main job on drawn images, from `imgcalc find --time` to `imgcalc deploy`: on the CPU, and then on all GPUs.

use super::{Report, limited, output};
use anyhow::{Context, ensure};
use imgcalc_client::units::{self, grouped, percent};
use imgcalc_codec::Picture;
use imgcalc_data::files::baseline;
use imgcalc_shared::format::Size;
use imgcalc_shared::random::Random;
use imgcalc_shared::serving::Serving;
use imgcalc_shared::task::{Codec, Encoding};
use serde_json::Value;
use std::path::Path;
use std::time::Duration;
use tokio::process::Command;

const SIDE: u32 = 16;
/// Enough for batches of 256.
const IMAGES: u32 = 1_600;
/// Each class has stripes in one direction, which no flip changes.
const CLASSES: [&str; 3] = ["across", "down", "checked"];
const NET: &str = r#"{"name": "plain", "width": 8}"#;
/// The worker seconds on the CPU; and on GPUs, whose tasks start more slowly, a fixed part and a part for each.
const CPU_SECONDS: usize = 30;
const GPU_SECONDS: [usize; 2] = [40, 15];
/// Time limit for each command.
const LIMIT: Duration = Duration::from_secs(600);
/// The two searches train other nets for other times.
const ACCURACY_TOLERANCE: f64 = 0.1;

/// What a search and its package have achieved.
struct Delivered {
    accuracy: f64,
    /// The best speed of a net's training on one worker. `None` if the budget ended before the search did.
    images_per_second: Option<f64>,
    /// Of the package, for an image.
    time_us: f64,
    serving: Serving,
}

impl Delivered {
    fn words(&self) -> String {
        let training = match self.images_per_second {
            Some(speed) => format!("a worker trains on {} images a second", grouped(speed as u64)),
            None => "the budget ended before the search did".into(),
        };
        format!(
            "accuracy {}; {training}; the package answers {} images a second ({} each) on {}",
            percent(Some(self.accuracy)),
            grouped((1e6 / self.time_us) as u64),
            units::time(self.time_us),
            self.serving
        )
    }
}

/// `gpus` is their number; 0 if there is none, or if they have failed a simpler check.
pub(super) async fn check(report: &mut Report, gpus: usize) {
    if gpus == 0 {
        return report.skip(
            "search",
            "it needs ONNX Runtime, and GPUs that have passed the checks above",
        );
    }
    let folder = match draw() {
        Ok(folder) => folder,
        Err(error) => return report.add("search", Err(error)),
    };
    let on_cpu = deliver(folder.path(), "cpu", CPU_SECONDS).await;
    let of_cpu = on_cpu.as_ref().ok().map(|delivered| delivered.accuracy);
    report.add("search on cpu", on_cpu.map(|delivered| delivered.words()));
    let on_gpus = deliver(folder.path(), "cuda", GPU_SECONDS[0] + GPU_SECONDS[1] * gpus).await;
    report.add(
        "search on cuda",
        on_gpus.and_then(|delivered| judge(&delivered, of_cpu)),
    );
}

fn judge(on_gpus: &Delivered, accuracy_of_cpu: Option<f64>) -> anyhow::Result<String> {
    let words = on_gpus.words();
    ensure!(
        accuracy_of_cpu.is_none_or(|of_cpu| on_gpus.accuracy >= of_cpu - ACCURACY_TOLERANCE),
        "{words}, but the CPU has an accuracy of {}",
        percent(accuracy_of_cpu)
    );
    Ok(words)
}

/// Writes a folder of JPEG files for each class.
fn draw() -> anyhow::Result<tempfile::TempDir> {
    let folder = tempfile::tempdir().context("cannot create a temporary folder")?;
    let mut random = Random::new(0, "the doctor's images");
    for (image, class) in (0..IMAGES).zip(CLASSES.iter().enumerate().cycle()) {
        let (place, name) = class;
        let shift = random.below(8) as u32;
        let grey = |pixel: u32| {
            let [row, column] = [pixel / SIDE, pixel % SIDE].map(|at| (at + shift) / 4 % 2);
            let stripe = [row, column, row ^ column][place];
            (48 + 96 * stripe) as u8 + random.below(64) as u8
        };
        let picture = Picture::new(Size::square(SIDE), 1, (0..SIDE * SIDE).map(grey).collect())?;
        let file = baseline::encode(&[picture], Encoding::divided(Codec::Jpeg(90), 1))?.concat();
        let class_folder = folder.path().join("stripes").join(name);
        std::fs::create_dir_all(&class_folder)?;
        std::fs::write(class_folder.join(format!("{image}.jpg")), file)?;
    }
    Ok(folder)
}

async fn deliver(folder: &Path, device: &str, seconds: usize) -> anyhow::Result<Delivered> {
    let imgcalc = async |arguments: &[&str]| {
        let mut command = Command::new(std::env::current_exe()?);
        command
            .args(["--data-dir", device])
            .args(arguments)
            .arg("--json")
            .current_dir(folder)
            .env("IMGCALC_DEVICE", device)
            .env_remove("IMGCALC_TO");
        let printed = limited(LIMIT, output(&mut command)).await;
        let printed = printed.with_context(|| format!("`imgcalc {}` failed", arguments[0]))?;
        anyhow::Ok(serde_json::from_slice::<Value>(&printed)?)
    };
    let budget = format!("--budget={seconds}s");
    let size = format!("--size={SIDE}");
    let answer = imgcalc(&[
        "find",
        "stripes",
        "--time=4x jpeg",
        &budget,
        &size,
        "--net",
        NET,
        "--weights=none",
        "--shelf=none",
    ])
    .await?;
    let package = imgcalc(&["deploy", "stripes"]).await?;
    let entrants = answer["joint"]["tournament"]["entrants"]
        .as_array()
        .into_iter()
        .flatten();
    let speeds = entrants.filter_map(|entrant| entrant["images_per_second"].as_f64());
    let rows = package["levers"].as_array().and_then(|rows| rows.last());
    Ok(Delivered {
        accuracy: package["package"]["accuracy"]
            .as_f64()
            .context("the package has no accuracy")?,
        images_per_second: speeds.reduce(f64::max),
        time_us: rows
            .and_then(|row| row["time_us"].as_f64())
            .context("the package was not timed")?,
        serving: serde_json::from_value(package["serving"].clone())?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_on_gpus_must_come_near_the_accuracy_of_the_cpu() {
        let on_gpus = Delivered {
            accuracy: 0.85,
            images_per_second: Some(20_000.0),
            time_us: 25.0,
            serving: Serving::one_core(16),
        };
        let words = judge(&on_gpus, Some(0.9)).unwrap();
        assert!(
            words.contains("20,000 images a second") && words.contains("answers 40,000"),
            "{words}"
        );
        assert!(judge(&on_gpus, Some(1.0)).is_err());
    }
}
