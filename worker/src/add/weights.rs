//! Checks a weights file and adds it to a base, for trainings to start from.

mod torchvision;

use anyhow::{Context, bail, ensure};
use imgcalc_data::{Base, hub, local_files, nets};
use imgcalc_engine::{Definition, as_safetensors, representation_of, weights_file_of};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::net::{WEIGHTS_BYTES_MAX, WeightsFacts};
use imgcalc_shared::training::{Net, Normalisation, Representation};
use std::path::PathBuf;

/// Name of a model's weights file on the Hub.
const WEIGHTS_FILE: &str = "model.safetensors";
const CONFIG_BYTES_MAX: u64 = 1 << 20;

/// Arguments that `imgcalc weights add` passes on; its help explains them.
#[derive(Debug, clap::Args)]
pub struct Args {
    file: PathBuf,
    #[arg(long)]
    base: String,
    #[arg(long)]
    name: String,
    #[arg(long)]
    net: String,
    #[arg(long, value_delimiter = ',')]
    mean: Vec<f64>,
    #[arg(long, value_delimiter = ',')]
    std: Vec<f64>,
}

pub fn add(args: &Args) -> anyhow::Result<WeightsFacts> {
    let base = Base::open(&args.base)?;
    base.check_conditions()?;
    nets::check_name(&args.name)?;
    let (definition, known) = net(&base, &args.net)?;
    let (bytes, expected) = args.load(definition.net())?;
    let refused = || format!("cannot add {}", args.file.display());
    let bytes = as_safetensors(bytes).with_context(refused)?;
    let (channels, classes) = weights_file_of(&definition, known, &bytes).with_context(refused)?;
    let facts = WeightsFacts {
        digest: Digest::of(&bytes),
        bytes: bytes.len() as u64,
        net: definition.net().clone(),
        channels,
        classes,
        representation: args.representation(&bytes, expected)?,
    };
    nets::publish_weights(&base, &args.name, &facts, bytes)?;
    Ok(facts)
}

impl Args {
    /// The weights, from a file, from torchvision or from the Hugging Face Hub, which may also provide their
    /// normalisation.
    fn load(&self, net: &Net) -> anyhow::Result<(Vec<u8>, Option<Normalisation>)> {
        let name = self.file.to_string_lossy();
        if let Some(weights) = name.strip_prefix("torchvision:") {
            return Ok((torchvision::download(net, weights)?, None));
        }
        if self.file.exists() || !hub::is_model(&name) {
            return Ok((local_files::read(&self.file, WEIGHTS_BYTES_MAX)?, None));
        }
        let missing = || {
            format!(
                "{name} is not a local file, and the Hugging Face Hub has no {WEIGHTS_FILE} in a model of that name"
            )
        };
        let bytes = hub::download(&name, WEIGHTS_FILE, WEIGHTS_BYTES_MAX)?.with_context(missing)?;
        let config = hub::download(&name, "config.json", CONFIG_BYTES_MAX)?.unwrap_or_default();
        Ok((bytes, normalisation_of(&config)))
    }

    /// What the weights were trained on. For pictures, a normalisation given on the command line overrides the
    /// `expected` one.
    fn representation(
        &self,
        bytes: &[u8],
        expected: Option<Normalisation>,
    ) -> anyhow::Result<Representation> {
        let representation = representation_of(bytes)?;
        let Representation::Picture(default) = representation else {
            ensure!(
                self.mean.is_empty() && self.std.is_empty(),
                "these weights were trained on coefficients, so --mean and --std do not apply to them"
            );
            return Ok(representation);
        };
        let Normalisation { mean, std } = expected.unwrap_or(default);
        let of = |option: &str, given: &[f64], default: [f64; 3]| match *given {
            [] => Ok(default),
            [grey] => Ok([grey; 3]),
            [red, green, blue] => Ok([red, green, blue]),
            _ => bail!(
                "--{option} has {} values: give one each for red, green and blue, or one for all",
                given.len()
            ),
        };
        let normalisation = Normalisation {
            mean: of("mean", &self.mean, mean)?,
            std: of("std", &self.std, std)?,
        };
        normalisation.check()?;
        Ok(Representation::Picture(normalisation))
    }
}

/// The normalisation in the `config.json` of a timm model.
fn normalisation_of(config: &[u8]) -> Option<Normalisation> {
    let config: serde_json::Value = serde_json::from_slice(config).ok()?;
    serde_json::from_value(serde_json::json!({
        "mean": config["pretrained_cfg"]["mean"],
        "std": config["pretrained_cfg"]["std"],
    }))
    .ok()
}

/// The net given by name or as JSON. For a script, also its channels and classes.
fn net(base: &Base, text: &str) -> anyhow::Result<(Definition, Option<(u16, u16)>)> {
    let net = match text.trim_start().starts_with('{') {
        true => serde_json::from_str(text).with_context(|| format!("{text} is not a net"))?,
        false => match Net::PUBLISHED.into_iter().find(|net| net.name() == text) {
            Some(net) => net,
            None => Net::Torchscript { script: text.into() },
        },
    };
    let Net::Torchscript { script } = &net else {
        return Ok(((&net).into(), None));
    };
    ensure!(
        script != "small_resnet",
        "a small_resnet has a width and blocks: give --net '{{\"name\": \"small_resnet\", \"width\": 16, \"blocks\": [1, 1, 1]}}'"
    );
    ensure!(
        !matches!(script.as_str(), "resnet_like" | "mobile_like"),
        "a {script} has a stem and stages: pass the spec's net to --net as JSON, {{\"name\": \"{script}\", …}}"
    );
    let facts = nets::script_by_name(base, script)?;
    let bytes = nets::load_script(base, &facts.digest)?;
    let known = Some((facts.channels, facts.classes));
    Ok((Definition::of_script(&*bytes), known))
}
