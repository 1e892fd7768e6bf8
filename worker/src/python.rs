//! Runs the Python code in `worker/export`, for what only PyTorch's and ONNX Runtime's own tools can do. The code is part of this
//! program, so it works however that was installed.

use anyhow::{Context, bail};
use bytes::Bytes;
use imgcalc_infer::model::Array;
use imgcalc_program::printable;
use imgcalc_shared::training::InputShape;
use std::ffi::OsStr;
use std::path::Path;
use std::process::{Command, Stdio};

macro_rules! sources {
    ($($name:literal),*) => { [$(($name, include_bytes!(concat!("../export/", $name)))),*] };
}

const SOURCES: [(&str, &[u8]); 15] = sources!(
    "drop_in.py",
    "drop_in_time.py",
    "export_net.py",
    "graphs.py",
    "hub_nets.py",
    "model_input.py",
    "net_sources.py",
    "preprocessing.py",
    "prompts.py",
    "quantise.py",
    "run.py",
    "scores.py",
    "to_onnx.py",
    "traced_net.py",
    "unchanged.py"
);

#[derive(Debug, thiserror::Error)]
#[error("{0} ended without a result ({1})")]
pub(crate) struct NoResult(String, std::process::ExitStatus);

/// A TorchScript file of a model on the Hub or in a folder.
pub fn convert(model: &Path, side_max: u16) -> anyhow::Result<Vec<u8>> {
    run(
        "convert",
        &[model.as_os_str(), side_max.to_string().as_ref()],
        &[],
    )
}

/// An ONNX file of a model on the Hub or in a folder. Its metadata says what the model's files say. With prompts for each of some
/// classes, it is a classifier of those.
pub(crate) fn as_onnx(model: &Path, prompts: &[Vec<String>]) -> anyhow::Result<Vec<u8>> {
    run("as_onnx", &[model], &[("prompts", &serde_json::to_vec(prompts)?)])
}

/// That metadata alone, to be appended to an ONNX file.
pub(crate) fn describe(folder: &Path) -> anyhow::Result<Vec<u8>> {
    run("describe", &[folder], &[])
}

/// Whether [`as_onnx`] has to take capitals or punctuation out of these prompts.
pub(crate) fn rewrites_prompts(model: &Path, prompts: &[Vec<String>]) -> anyhow::Result<bool> {
    let result = run(
        "rewrites_prompts",
        &[model],
        &[("prompts", &serde_json::to_vec(prompts)?)],
    )?;
    Ok(serde_json::from_slice(&result)?)
}

/// An ONNX file together with the weights that lie in other files.
pub(crate) fn inline(file: &Path) -> anyhow::Result<Vec<u8>> {
    run("inline", &[file], &[])
}

/// A script as the body of a package, with trained weights or else its own.
pub fn export(script: &[u8], weights: Option<&[u8]>, shape: InputShape) -> anyhow::Result<Vec<u8>> {
    let mut inputs = vec![("script", script)];
    inputs.extend(weights.map(|weights| ("weights", weights)));
    run("export", &sides(shape), &inputs).context("the net cannot be exported to ONNX")
}

/// A body in 8-bit integers, calibrated on these inputs.
pub fn quantise(body: &[u8], pictures: &[f32], shape: InputShape) -> anyhow::Result<Vec<u8>> {
    let pictures = Vec::from_iter(pictures.iter().flat_map(|number| number.to_le_bytes()));
    run(
        "quantise",
        &sides(shape),
        &[("body", body), ("pictures", &pictures)],
    )
    .context("the net cannot be quantised")
}

/// A user's model in 8-bit integers. `sample` has its inputs for each of several runs.
pub(crate) fn quantise_model(model: &[u8], sample: &[Vec<Array>]) -> anyhow::Result<Vec<u8>> {
    on_sample("quantise_model", sample, &[("model", model)])
}

/// A user's model, or the body of a package, in float16.
pub fn halve_model(model: &[u8]) -> anyhow::Result<Vec<u8>> {
    run("halve_model", &[""; 0], &[("model", model)])
}

/// The times of a drop-in file and of its model, as JSON. `drop_in_time.py` describes `order`, which lists these files.
pub(crate) fn time_drop_in(
    drop_in: &[u8],
    model: &[u8],
    order: &str,
    files: &[(String, Bytes)],
) -> anyhow::Result<Vec<u8>> {
    let mut inputs = vec![
        ("drop-in", drop_in),
        ("model", model),
        ("order", order.as_bytes()),
    ];
    inputs.extend(files.iter().map(|(name, file)| (name.as_str(), &file[..])));
    run("time_drop_in", &[""; 0], &inputs)
}

/// One file with the inputs and outputs of a model, and these students before it. `drop_in.py` describes `cascade`.
pub(crate) fn drop_in(
    model: &[u8],
    students: &[Bytes],
    cascade: &str,
    sample: &[Vec<Array>],
) -> anyhow::Result<Vec<u8>> {
    let names: Vec<_> = (0..students.len()).map(|at| format!("student-{at}")).collect();
    let mut inputs = vec![("model", model), ("cascade", cascade.as_bytes())];
    inputs.extend(
        names
            .iter()
            .zip(students)
            .map(|(name, file)| (name.as_str(), &file[..])),
    );
    on_sample("drop_in", sample, &inputs)
}

fn on_sample(verb: &str, sample: &[Vec<Array>], inputs: &[(&str, &[u8])]) -> anyhow::Result<Vec<u8>> {
    let shapes: Vec<Vec<_>> = sample
        .iter()
        .map(|run| run.iter().map(|array| (&array.name, &array.shape)).collect())
        .collect();
    let shapes = serde_json::to_vec(&shapes)?;
    let values: Vec<u8> = sample
        .iter()
        .flatten()
        .flat_map(|array| &array.values)
        .flat_map(|value| value.to_le_bytes())
        .collect();
    run(
        verb,
        &[""; 0],
        &[inputs, &[("shapes", &shapes), ("values", &values)]].concat(),
    )
}

/// Fails with advice unless these packages are installed.
pub fn need(packages: &[&str]) -> anyhow::Result<()> {
    run("need", packages, &[]).map(drop)
}

fn sides(shape: InputShape) -> [String; 3] {
    [shape.channels, shape.height, shape.width].map(|side| side.to_string())
}

fn run(verb: &str, arguments: &[impl AsRef<OsStr>], inputs: &[(&str, &[u8])]) -> anyhow::Result<Vec<u8>> {
    let folder = tempfile::tempdir().context("cannot create a temporary folder")?;
    let path = |name: &str| folder.path().join(name);
    for (name, bytes) in SOURCES.iter().chain(inputs) {
        std::fs::write(path(name), bytes)
            .with_context(|| format!("cannot write {}", path(name).display()))?;
    }
    let python = std::env::var_os("IMGCALC_PYTHON")
        .filter(|value| !value.is_empty())
        .unwrap_or("python3".into());
    let mut child = Command::new(&python)
        .arg(path("run.py"))
        .arg(verb)
        .args(arguments)
        // PyTorch would name this folder after the user, who has no name in a container.
        .env("TORCHINDUCTOR_CACHE_DIR", path("inductor"))
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .with_context(|| {
            format!(
                "cannot start {}; set IMGCALC_PYTHON to a Python",
                python.display()
            )
        })?;
    // Python ends when this pipe is closed, so also if this process is killed.
    let _alive = child.stdin.take();
    let status = child.wait()?;
    if let Ok(why) = std::fs::read_to_string(path("error")) {
        bail!("{}", printable(&why));
    }
    let result = std::fs::read(path("result")).ok().filter(|_| status.success());
    result.with_context(|| NoResult(python.display().to_string(), status))
}
