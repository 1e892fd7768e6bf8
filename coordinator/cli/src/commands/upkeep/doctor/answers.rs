//! Runs `imgcalc predict` with a small model, alone and behind a student. Both nets tell bright pictures from dark ones, so the CPU's
//! answers can be checked too. A GPU's are compared with those.

use super::{Report, WORKER_LIMIT, limited, output};
use anyhow::{Context, ensure};
use imgcalc_codec::Picture;
use imgcalc_data::files::baseline;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{Kind, Model, Rules, Scores};
use imgcalc_shared::net::{Convolution, Layer, Role, Window};
use imgcalc_shared::package::{InputMap, InputType, Package, Students};
use imgcalc_shared::task::{Codec, Encoding, TaskId};
use serde::Deserialize;
use std::path::Path;
use tokio::process::Command;

const SIZE: Size = Size {
    height: 32,
    width: 32,
};
/// More than a batch, and no multiple of a GPU's sizes. Their levels of grey lie evenly around the middle.
const IMAGES: u8 = 50;
const CLASSES: [&str; 2] = ["bright", "dark"];
/// A GPU may compute a model in TF32, which has three digits.
const TOLERANCE: f64 = 0.01;

#[derive(Debug, Deserialize)]
struct Row {
    class: Option<String>,
    confidence: Option<f64>,
    step: Option<String>,
    error: Option<String>,
}

/// `devices` are those on which ONNX Runtime runs, the CPU first.
pub(super) async fn check(report: &mut Report, devices: &[&str]) {
    if devices.first() != Some(&"cpu") || imgcalc_cluster::find_program().is_err() {
        return report.skip("predict", "it needs the worker program, and ONNX Runtime");
    }
    let folder = match prepare() {
        Ok(folder) => folder,
        Err(error) => return report.add("predict", Err(error)),
    };
    for name in ["predict", "cascade"] {
        let mut of_cpu: Option<Vec<Row>> = None;
        for device in devices {
            let rows = limited(WORKER_LIMIT, table(folder.path(), name, device)).await;
            let found = rows.and_then(|rows| {
                let words = judge(&rows, of_cpu.as_deref(), name == "cascade")?;
                of_cpu.get_or_insert(rows);
                Ok(words)
            });
            report.add(&format!("{name} on {device}"), found);
        }
    }
}

fn level(image: u8) -> u8 {
    (5 + 5 * u16::from(image)) as u8
}

/// Writes the images, and a package for each check.
fn prepare() -> anyhow::Result<tempfile::TempDir> {
    let folder = tempfile::tempdir().context("cannot create a temporary folder")?;
    let pixels = (SIZE.height * SIZE.width) as usize;
    let pictures: Vec<Picture> = (0..IMAGES)
        .map(|image| Picture::new(SIZE, 1, vec![level(image); pixels]))
        .collect::<Result<_, _>>()?;
    std::fs::create_dir(folder.path().join("images"))?;
    for (image, file) in baseline::encode(&pictures, Encoding::divided(Codec::Jpeg(95), 1))?
        .into_iter()
        .enumerate()
    {
        std::fs::write(folder.path().join(format!("images/{image:02}.jpg")), file)?;
    }
    let (alone, with_student) = packages()?;
    std::fs::write(folder.path().join("predict.onnx"), alone)?;
    std::fs::write(folder.path().join("cascade.onnx"), with_student)?;
    Ok(folder)
}

fn packages() -> anyhow::Result<(Vec<u8>, Vec<u8>)> {
    let digest = Digest::of(b"doctor");
    let model = Model {
        digest,
        kind: Kind::Classifier,
        outputs: vec!["logits".into()],
        size: SIZE,
        channels: 1,
        resize: "stretch:bilinear".parse().map_err(anyhow::Error::msg)?,
        bgr: false,
        mean: [127.5; 3],
        std: [64.0; 3],
        threshold: 0.5,
        whole: None,
        via_input: false,
        detected: Vec::new(),
        whole_files: true,
        white: None,
        padded: None,
        rules: Rules {
            scores: Some(Scores::Logits),
            ..Rules::default()
        },
    };
    let with_keep = |keep: u16| -> anyhow::Result<Package> {
        Ok(Package {
            name: "doctor".into(),
            classes: CLASSES.map(String::from).into(),
            ..Package::of_model(
                &model,
                format!("1x1-b8-square-k{keep}-q8").parse()?,
                InputType::Int16,
                digest,
                TaskId(digest),
            )
        })
    };
    let small = Package {
        model: None,
        ..with_keep(1)?
    };
    let values = small.shape().values();
    let input = InputMap::Scaled {
        mean: vec![0.0; values],
        scale: vec![1.0 / 64.0; values],
    };
    let student = small
        .assemble(&input, &net(&small)?, None)
        .map_err(anyhow::Error::msg)?;
    let alone = with_keep(8)?;
    let body = net(&alone)?;
    let cascade = Package {
        students: Some(Students {
            keeps: vec![1],
            threshold: 0.6,
            changes_max: 0.01,
            takes_converted: false,
            deferred: Vec::new(),
            watched: Vec::new(),
            calibrations: Vec::new(),
            protected: Vec::new(),
            scaled_jpeg: true,
            recall: None,
        }),
        ..alone.clone()
    };
    Ok((alone.around(&body), cascade.around_with(&body, &[&student])))
}

/// Its logits are plus and minus the mean of its input. The convolution makes a GPU use cuDNN.
fn net(package: &Package) -> anyhow::Result<Vec<u8>> {
    let layers = [
        Layer::Convolution(Convolution {
            name: "blur".into(),
            input: 1,
            output: 2,
            window: Window {
                side: 3,
                stride: 1,
                padding: 0,
            },
            groups: 1,
            weight: Role::Constant(0.0),
            bias: None,
        }),
        Layer::Mean,
        Layer::Linear {
            name: "last".into(),
            input: 2,
            output: 2,
            weight: Role::Constant(0.0),
            bias: Role::Constant(0.0),
        },
    ];
    let values = |name: &str| match name {
        "blur.weight" => Some((vec![2, 1, 3, 3], vec![1.0 / 9.0; 18])),
        "last.weight" => Some((vec![2, 2], vec![1.0, 0.0, 0.0, -1.0])),
        "last.bias" => Some((vec![2], vec![0.0; 2])),
        _ => None,
    };
    package.body(&layers, &values).map_err(anyhow::Error::msg)
}

async fn table(folder: &Path, name: &str, device: &str) -> anyhow::Result<Vec<Row>> {
    // Beside the table of another device, it would take over those answers.
    let out = format!("{name}-{device}/table.jsonl");
    let mut command = Command::new(std::env::current_exe()?);
    command
        .args([
            "predict",
            "images",
            &format!("--model={name}.onnx"),
            &format!("--out={out}"),
        ])
        .current_dir(folder)
        .env("IMGCALC_DEVICE", device)
        .env_remove("IMGCALC_TO");
    std::fs::create_dir(folder.join(&out).with_file_name(""))?;
    output(&mut command).await?;
    let text = std::fs::read_to_string(folder.join(out))?;
    Ok(text.lines().map(serde_json::from_str).collect::<Result<_, _>>()?)
}

fn judge(rows: &[Row], of_cpu: Option<&[Row]>, has_student: bool) -> anyhow::Result<String> {
    ensure!(
        rows.len() == usize::from(IMAGES),
        "the table has {} rows for {IMAGES} images",
        rows.len()
    );
    for (image, row) in (0..).zip(rows) {
        let expected = CLASSES[usize::from(level(image) < 128)];
        let said = row.error.as_deref().or(row.class.as_deref()).unwrap_or_default();
        ensure!(
            said == expected,
            "image {image} is {expected}, but the table says: {said}"
        );
    }
    let by_student = rows
        .iter()
        .filter(|row| row.step.as_deref() != Some("model"))
        .count();
    ensure!(
        !has_student || (1..rows.len()).contains(&by_student),
        "the student has answered {by_student} of {IMAGES} images, but should leave only some to the model"
    );
    let mut words = format!("{IMAGES} right answers");
    if has_student {
        words += &format!(", {by_student} of them by the student");
    }
    let Some(of_cpu) = of_cpu else { return Ok(words) };
    let mut most: f64 = 0.0;
    for (image, (row, other)) in rows.iter().zip(of_cpu).enumerate() {
        let difference = row
            .confidence
            .zip(other.confidence)
            .map_or(f64::INFINITY, |(own, other)| (own - other).abs());
        ensure!(
            row.step == other.step && difference <= TOLERANCE,
            "image {image} has {row:?}, but on the CPU {other:?}"
        );
        most = most.max(difference);
    }
    Ok(format!(
        "{words}; the confidences are within {most:.4} of the CPU's"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(change: impl Fn(&mut Row)) -> Vec<Row> {
        let row = |image: u8| Row {
            class: Some(CLASSES[usize::from(image < IMAGES / 2)].into()),
            confidence: Some(0.9),
            step: Some(if image < 10 { "keep-1" } else { "model" }.into()),
            error: None,
        };
        let mut rows: Vec<Row> = (0..IMAGES).map(row).collect();
        change(&mut rows[7]);
        rows
    }

    #[test]
    fn a_gpu_must_give_the_classes_steps_and_confidences_of_the_cpu() {
        let holds = |change: &dyn Fn(&mut Row)| judge(&rows(change), Some(&rows(|_| {})), true).is_ok();
        assert!(holds(&|row| row.confidence = Some(0.905)));
        assert!(!holds(&|row| row.confidence = Some(0.92)));
        assert!(!holds(&|row| row.confidence = None));
        assert!(!holds(&|row| row.step = Some("model".into())));
        assert!(!holds(&|row| row.class = Some("bright".into())));
    }
}
