//! `imgcalc find --faster`: its options, and the table of the spec that they become.

use super::Args;
use crate::run::build::Cost;
use crate::run::weights::add_script;
use crate::run::weights::{CHEAP, add_weights, name_of};
use crate::run::worker_program::ask_with;
use crate::show::output::Exit;
use anyhow::{Context, ensure};
use imgcalc_client::label_table;
use imgcalc_data::Base;
use imgcalc_planning::methods::students::Faster;
use imgcalc_program::note;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::ModelFacts;
use imgcalc_shared::training::Net;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use toml::{Table, Value};

/// The sides of the pictures of pretrained students. None gets larger ones than the model.
const SIDES: [u16; 3] = [112, 160, 224];
/// The default students, each with the least seconds that a model must take for an image to get it. They need no Python.
const DEFAULTS: [(Net, &str, f64); 2] = [
    (Net::MobilenetV4ConvSmall {}, CHEAP, 0.0),
    (Net::Resnet50 {}, "timm/resnet50.a1_in1k", 0.3),
];

#[derive(Debug, clap::Args)]
pub(super) struct FasterArgs {
    /// Make the model faster, with small nets that answer the easy images.
    ///
    /// These students answer when they are sure, and leave the other images to the model. Without --model, the net is trained first.
    #[arg(long, conflicts_with = "store")]
    pub(super) faster: bool,
    /// A pretrained net that competes with the small students, as for `imgcalc nets add`, or `none`; may be repeated [default:
    /// MobileNetV4, and for a slow model also ResNet-50].
    #[arg(long, value_name = "NET", requires = "faster")]
    student: Vec<String>,
    /// The time of a student's longest training, such as 90s [default: 4m].
    #[arg(long, value_name = "TIME", requires = "faster", value_parser = humantime::parse_duration)]
    student_time: Option<Duration>,
    /// The number of images that you have at once, up to 4096; the nets are chosen and timed for it.
    ///
    /// It needs --faster or --time [default: 32 with --faster; with --time, 4 to 16 on a CPU, and 32 on a GPU].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=Faster::BATCH_MAX.into()))]
    pub(super) batch: Option<u32>,
}

impl FasterArgs {
    pub(super) fn check(&self, goal: Cost, has_time: bool) -> anyhow::Result<()> {
        ensure!(
            self.faster || self.student.is_empty() && self.student_time.is_none(),
            "--student and --student-time need --faster"
        );
        ensure!(
            self.faster || has_time || self.batch.is_none(),
            "--batch needs --faster or --time"
        );
        ensure!(
            !self.faster || matches!(goal, Cost::Time),
            "--faster minimises time; leave it or --for bytes out"
        );
        ensure!(
            self.named().is_empty() || !self.student.iter().any(|net| net == "none"),
            "--student none contradicts the other students; leave it out"
        );
        ensure!(
            self.student_time != Some(Duration::ZERO),
            "--student-time must be above 0, such as 4m"
        );
        if !self.named().is_empty() {
            can_package("export").context("--student")?;
        }
        Ok(())
    }

    fn named(&self) -> BTreeSet<&str> {
        self.student
            .iter()
            .map(String::as_str)
            .filter(|net| *net != "none")
            .collect()
    }

    /// Adds the pretrained students to the base, and names them in the table.
    fn add_students(&self, base: &Base, model_seconds: f64, table: &mut Table) -> anyhow::Result<()> {
        let mut scripts = Vec::new();
        for source in self.named() {
            // As --net, the same net has other sides, and one must not replace the other.
            let name = name_of("student", source);
            add_script(
                base,
                source,
                name.clone(),
                Size::square(SIDES[2].into()),
                Stdio::inherit(),
            )?;
            scripts.push(name);
        }
        let mut weights = Vec::new();
        for (net, source, _) in DEFAULTS
            .iter()
            .filter(|(.., least)| self.student.is_empty() && model_seconds >= *least)
        {
            match add_weights(
                base,
                net,
                source,
                "--student names other students, or none",
                Stdio::piped(),
            ) {
                Ok(_) => weights.push(name_of(net.name(), source)),
                Err(why) if why.is::<Exit>() => return Err(why),
                Err(why) => note!(
                    "going on with the small students, and without {}: {why:#}",
                    net.as_student()
                ),
            }
        }
        if !scripts.is_empty() || !weights.is_empty() {
            table.insert(
                "pretrained_sides".into(),
                Value::from(SIDES.map(u32::from).to_vec()),
            );
        }
        table.insert("pretrained".into(), scripts.into());
        table.extend((!weights.is_empty()).then(|| ("weights".into(), weights.into())));
        Ok(())
    }
}

/// Fails with advice unless this machine has the Python packages for that work.
fn can_package(work: &str) -> anyhow::Result<()> {
    ask_with(Stdio::piped(), "can-package", [], Path::new(work))
}

impl Args {
    pub(super) fn label_table(&self, data_dir: &Path) -> anyhow::Result<PathBuf> {
        Ok(std::path::absolute(label_table::path(
            data_dir,
            &self.name_with_model()?,
        ))?)
    }

    /// The text of `[faster]`. The students that it names are then in the base. Without `facts`, the model is still to be trained.
    pub(super) fn faster_table(&self, facts: Option<&ModelFacts>, data_dir: &Path) -> anyhow::Result<String> {
        let speed = &self.speed;
        let mut table = Table::new();
        if facts.is_none_or(|own| own.model.takes_students()) {
            speed.add_students(
                &self.base(data_dir)?,
                facts.map_or(0.0, |own| own.seconds),
                &mut table,
            )?;
            if facts.is_none_or(|own| own.model.has_probabilities()) {
                table.insert("labels".into(), Value::try_from(self.label_table(data_dir)?)?);
            } else {
                table.insert("skip_empty".into(), Value::from(true));
            }
        } else {
            ensure!(
                speed.named().is_empty() && speed.student_time.is_none(),
                "students serve only classifiers, and detectors with --loss images; leave --student and --student-time out"
            );
        }
        if let Some(time) = speed.student_time {
            table.insert("seconds".into(), Value::from(time.as_secs_f64()));
        }
        if let Some(batch) = speed.batch {
            table.insert("batch".into(), Value::from(batch));
        }
        match can_package("quantise") {
            Err(why) if !why.is::<Exit>() => {
                note!(
                    "the model will not be tried in int8 or float16, which needs imgcalc with the extra `onnx`"
                );
                table.insert("int8".into(), Value::from(false));
            }
            checked => checked?,
        }
        Ok(format!("\n[faster]\n{table}"))
    }
}
