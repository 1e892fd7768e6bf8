//! The net that `imgcalc find` trains, and its pretrained weights.

use super::spec::Recipe;
use crate::run::weights::{CHEAP, add_script, add_weights, name_of};
use crate::show::output::Exit;
use anyhow::ensure;
use imgcalc_data::{Base, hub};
use imgcalc_planning::spec::preset;
use imgcalc_program::{note, printable};
use imgcalc_shared::format::Size;
use imgcalc_shared::training::{Net, WholeNet};
use std::path::Path;
use std::process::Stdio;

/// The value of `--net`.
#[derive(Clone, Debug)]
pub(super) enum Named {
    BuiltIn(Net),
    /// What `imgcalc nets add` takes.
    Added(String),
}

impl Named {
    pub(super) fn parse(text: &str) -> Result<Named, String> {
        let published = WholeNet::all().map(WholeNet::net).find(|net| net.name() == text);
        if text.to_lowercase().ends_with(".onnx") {
            return Err("an ONNX file cannot be trained; --model tests it as it is".into());
        }
        match published.or_else(|| serde_json::from_str(text).ok()) {
            Some(Net::Torchscript { .. }) => {
                Err("give the script's file, or the model that it was made from".into())
            }
            Some(net) => Ok(Named::BuiltIn(net)),
            None if hub::is_model(text) || Path::new(text).exists() => Ok(Named::Added(text.into())),
            None => Err(format!(
                "write one of {}, a model on the Hub such as {CHEAP}, or JSON such as {}",
                Vec::from_iter(WholeNet::all().map(|net| net.net().name())).join(", "),
                r#"'{"name": "small_resnet", "width": 16, "blocks": [1, 1, 1]}'"#
            )),
        }
    }

    pub(super) fn in_spec(&self) -> Net {
        match self {
            Named::BuiltIn(net) => net.clone(),
            Named::Added(source) => Net::Torchscript {
                script: name_of("net", source),
            },
        }
    }

    pub(super) fn how_to_save_time(&self) -> String {
        let is_cheap = matches!(self, Named::Added(source) if source == CHEAP)
            || matches!(self, Named::BuiltIn(Net::MobilenetV3Small {}));
        let net = if is_cheap || self.in_spec().detector().is_some() {
            String::new()
        } else {
            format!("a cheaper net, such as --net {CHEAP}, or ")
        };
        format!(
            "if time is short, use {net}a lower --limit; a smaller --size would hide what shrinking loses"
        )
    }

    /// Puts the net or its weights into the base, unless a download is there already, and tells the recipe. Returns the number of
    /// channels that the net needs, if it needs any.
    pub(super) fn add(
        &self,
        base: &Base,
        weights: Option<&str>,
        size: Size,
        recipe: &mut Recipe,
    ) -> anyhow::Result<Option<u16>> {
        let net = match self {
            Named::BuiltIn(net) => net,
            Named::Added(source) => {
                ensure!(
                    weights.is_none(),
                    "--weights is for built-in nets; {} has its own",
                    printable(source)
                );
                let facts = add_script(base, source, name_of("net", source), size, Stdio::inherit())?;
                recipe.script_rate = preset::script_rate(&facts);
                return Ok((!facts.adapts).then_some(facts.channels));
            }
        };
        let net = &net.backbone().unwrap_or(net.clone());
        let published = WholeNet::of(net).map(|whole| whole.hub_model().unwrap_or("torchvision:DEFAULT"));
        let Some(source) = weights.or(published).filter(|source| *source != "none") else {
            note!("the net starts from random weights; --weights gives it pretrained ones");
            return Ok(None);
        };
        // A tournament uses what it has.
        let is_optional = weights.is_none() && recipe.joint.is_some_and(|joint| joint.time.is_some());
        let stderr = if is_optional {
            Stdio::piped()
        } else {
            Stdio::inherit()
        };
        match add_weights(base, net, source, "--weights takes a file instead", stderr) {
            Ok(facts) => {
                recipe.weights = Some(name_of(net.name(), source));
                Ok(Some(facts.channels))
            }
            Err(why) if is_optional && !why.is::<Exit>() => {
                let why = format!("{why:#}");
                note!(
                    "warning: {} starts from random weights, because its own cannot be had: {}",
                    net.title(),
                    printable(&why)
                );
                Ok(None)
            }
            Err(why) => Err(why),
        }
    }
}
