//! A benchmark's builds, run through the command line in one data directory, where later ones reuse the trainings of
//! earlier ones.

use crate::programs;
use anyhow::{Context, ensure};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::path::{Path, PathBuf};
use std::process::Stdio;

pub struct Builds {
    root: PathBuf,
    /// Name of the dataset.
    dataset: String,
}

#[derive(Deserialize)]
struct Built {
    build: String,
}

impl Builds {
    /// Imports a folder of images, scaled to this many pixels on each side.
    pub fn prepare(root: &Path, images: &Path, side: u32) -> anyhow::Result<Builds> {
        let name = images.file_name().context("the folder of images has no name")?;
        let dataset = format!("{}-{side}", name.display());
        let builds = Builds {
            root: root.into(),
            dataset,
        };
        builds.imgcalc(&[
            "data",
            "import",
            &images.display().to_string(),
            &format!("--base=file://{}/base", root.display()),
            &format!("--name={}", builds.dataset),
            &format!("--size={side}"),
        ])?;
        Ok(builds)
    }

    /// For a dataset that `imgcalc find` imports.
    pub fn without_import(root: &Path, dataset: &str) -> Builds {
        Builds {
            root: root.into(),
            dataset: dataset.into(),
        }
    }

    /// Runs a build to completion and returns its id. `text` is the spec without name, base, dataset and workers.
    pub fn run(&self, name: &str, text: &str) -> anyhow::Result<String> {
        let Built { build } = self.answer(name, text)?;
        Ok(build)
    }

    /// The folder of the base, and the name of the dataset in it.
    pub fn dataset(&self) -> (PathBuf, &str) {
        (self.root.join("base"), &self.dataset)
    }

    /// The file with the spec of a build that has been run.
    pub fn spec(&self, name: &str) -> PathBuf {
        self.root.join(format!("{name}.toml"))
    }

    /// Like [`Builds::run`], but returns the build's answer, as `imgcalc build --json` prints it.
    pub fn answer<T: DeserializeOwned>(&self, name: &str, text: &str) -> anyhow::Result<T> {
        let head = format!(
            "name = \"{name}\"\nbase = \"base\"\ndataset = \"{}\"\n",
            self.dataset
        );
        let spec = self.spec(name);
        std::fs::write(
            &spec,
            format!("{head}{text}\n[workers]\ncount = 2\nthreads = 1\n"),
        )?;
        self.json(&["build", &spec.display().to_string(), "--json"])
    }

    /// Runs a build to completion and returns its id and status.
    pub fn status<T: DeserializeOwned>(&self, name: &str, text: &str) -> anyhow::Result<(String, T)> {
        let build = self.run(name, text)?;
        let status = self.json(&["status", &build, "--json"])?;
        Ok((build, status))
    }

    /// The output of a subcommand.
    pub fn json<T: DeserializeOwned>(&self, arguments: &[&str]) -> anyhow::Result<T> {
        let printed = self.imgcalc(arguments)?;
        serde_json::from_str(&printed).with_context(|| format!("imgcalc {}", arguments.join(" ")))
    }

    /// Runs `imgcalc` and returns its stdout. Its progress appears on stderr.
    pub fn imgcalc(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let mut command = programs::imgcalc();
        command
            .arg("--data-dir")
            .arg(&self.root)
            .args(arguments)
            .envs(programs::python_with_nets());
        let output = command.stderr(Stdio::inherit()).output()?;
        ensure!(output.status.success(), "imgcalc {} failed", arguments.join(" "));
        Ok(String::from_utf8(output.stdout)?)
    }
}
