//! Weights from the Hugging Face Hub, with what their configuration says about them.

use anyhow::{Context, ensure};
use imgcalc_data::hub;
use imgcalc_shared::net::WEIGHTS_BYTES_MAX;
use imgcalc_shared::training::{Net, Normalisation};
use serde_json::{Value, json};

/// Names of a model's weights file, the preferred one first.
const FILES: [&str; 2] = ["model.safetensors", "pytorch_model.bin"];
const CONFIG_BYTES_MAX: u64 = 16 << 20;

pub(super) fn download(model: &str, net: &Net) -> anyhow::Result<(Vec<u8>, Option<Normalisation>)> {
    let json = |file: &str| -> anyhow::Result<Value> {
        let bytes = hub::download(model, file, CONFIG_BYTES_MAX)?.unwrap_or_default();
        Ok(serde_json::from_slice(&bytes).unwrap_or_default())
    };
    let config = json("config.json")?;
    check_architecture(&config, net).with_context(|| format!("cannot add {model}"))?;
    let mut files = FILES
        .iter()
        .filter_map(|file| hub::download(model, file, WEIGHTS_BYTES_MAX).transpose());
    let bytes = files.next().with_context(|| {
        format!(
            "{model} is not a local file, and the Hugging Face Hub has no {} in a model of that name",
            FILES[0]
        )
    })??;
    let of = |mean: &Value, std: &Value| serde_json::from_value(json!({"mean": mean, "std": std})).ok();
    // Older configurations of timm have these fields at the top, and transformers has them in another file.
    let mut found = [&config["pretrained_cfg"], &config]
        .into_iter()
        .find_map(|fields| of(&fields["mean"], &fields["std"]));
    if found.is_none() && config["model_type"].is_string() {
        let processor = json("preprocessor_config.json")?;
        found = of(&processor["image_mean"], &processor["image_std"]);
    }
    Ok((bytes, found))
}

/// Layers without weights, such as blurring before a stride, make another net with the same arrays.
fn check_architecture(config: &Value, net: &Net) -> anyhow::Result<()> {
    let is_of_timm = !Net::PUBLISHED.contains(net);
    if is_of_timm && imgcalc_shared::training::WholeNet::of(net).is_none() {
        return Ok(());
    }
    let (name, stated) = (net.name(), config["architecture"].as_str());
    let is_same = |stated: &str| {
        // Those with `tf_` in front pad in another way.
        if is_of_timm {
            return stated.replace('_', "") == name.replace('_', "");
        }
        format!("_{stated}_")
            .replace("_100_", "_")
            .replace("v3", "_v3")
            .contains(&format!("_{name}_"))
    };
    ensure!(
        stated.is_none_or(is_same),
        "its configuration says that it is a {}, which computes something else than a {name}; add it as a net of its own with \
         `imgcalc nets add`",
        stated.unwrap_or_default()
    );
    for (field, usual) in [
        ("downsample_in_bottleneck", json!(false)),
        ("downsample_in_first_stage", json!(false)),
        ("hidden_act", json!("relu")),
    ] {
        let is_usual = config["model_type"] != "resnet" || config[field].is_null() || config[field] == usual;
        ensure!(
            is_usual,
            "its configuration has {field} = {}, so it computes something else than a {name}",
            config[field]
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_net_with_the_same_arrays_but_other_layers_is_refused() {
        for (config, is_same) in [
            (json!(null), true),
            (json!({"architecture": "resnet50"}), true),
            (json!({"architecture": "swsl_resnet50"}), true),
            (json!({"architecture": "resnetblur50"}), false),
            (json!({"architecture": "resnetaa50"}), false),
            (
                json!({"model_type": "resnet", "hidden_act": "relu", "downsample_in_first_stage": false}),
                true,
            ),
            (
                json!({"model_type": "resnet", "downsample_in_bottleneck": true}),
                false,
            ),
        ] {
            assert_eq!(
                check_architecture(&config, &Net::Resnet50 {}).is_ok(),
                is_same,
                "{config}"
            );
        }
        for (net, name) in [
            (Net::EfficientnetB0 {}, "efficientnet_b0"),
            (Net::MobilenetV4ConvSmall {}, "mobilenetv4_conv_small"),
        ] {
            assert!(check_architecture(&json!({"architecture": name}), &net).is_ok());
            assert!(check_architecture(&json!({"architecture": format!("tf_{name}")}), &net).is_err());
        }
    }
}
