//! What `imgcalc find --time` adds to a search: its options, and their checks.

use super::Args;
use crate::run::{gpus, source};
use anyhow::ensure;
use clap::builder::{OsStringValueParser, TypedValueParser};
use imgcalc_client::target::Target;
use imgcalc_shared::serving::{Serving, ServingDevice};
use imgcalc_shared::training::WholeNet;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub(super) struct TournamentArgs {
    /// With --time, the pretrained nets that compete beside --net, or `none` [default: all].
    ///
    /// They are mobilenet_v4_conv_small, mobilenetv3_small_100, mobilenetv3_large_100, efficientnet_b0, resnet18 and resnet50.
    #[arg(long, value_name = "NET,…", requires = "time", value_parser = parse_shelf)]
    pub(super) shelf: Option<Shelf>,
    /// With --time, more images to learn from, which need no labels. A teacher labels them.
    ///
    /// They may be in any kind of source. None becomes a validation or test image, and near-duplicates of those are left out.
    #[arg(long, alias = "unlabeled", value_name = "SOURCE", requires = "time", value_parser = OsStringValueParser::new().try_map(source::place), value_hint = clap::ValueHint::Other)]
    pub(super) unlabelled: Option<PathBuf>,
    /// With --time, the most bytes for an image, such as 2kB. This comes before --lose.
    #[arg(long, value_name = "SIZE", requires = "time", value_parser = imgcalc_client::units::parse_bytes)]
    pub(super) bytes: Option<f64>,
    /// With --time, the device on which the net will be served, and is timed: cpu or cuda [default: that of the workers].
    #[arg(long, value_name = "DEVICE", requires = "time", value_parser = parse_device)]
    pub(super) serve_on: Option<ServingDevice>,
    /// With --time, the cores that will serve it. They decode the images, and on a CPU also run the net [default: 1, or for a GPU
    /// those of a worker].
    #[arg(long, value_name = "N", requires = "time", value_parser = clap::value_parser!(u16).range(1..=i64::from(Serving::CORES_MAX)))]
    pub(super) serve_cores: Option<u16>,
    /// Seed for the first weights, the order of the images and their augmentation [default: 0].
    #[arg(long, value_name = "N", conflicts_with = "model")]
    pub(super) seed: Option<u32>,
}

#[derive(Clone, Debug)]
pub(super) struct Shelf(pub(super) Vec<WholeNet>);

fn parse_shelf(text: &str) -> Result<Shelf, String> {
    if text == "all" {
        return Ok(Shelf(WholeNet::SHELF.into()));
    }
    let names = WholeNet::SHELF.map(|net| net.net().name());
    let net = |name: &str| {
        let place = names.iter().position(|known| *known == name.trim());
        place.map(|place| WholeNet::SHELF[place]).ok_or_else(|| {
            format!(
                "write all, none, or some of {}, with commas between them",
                names.join(", ")
            )
        })
    };
    let named = text.split(',').filter(|_| text != "none");
    named.map(net).collect::<Result<_, _>>().map(Shelf)
}

fn parse_device(text: &str) -> Result<ServingDevice, String> {
    match text.to_lowercase().as_str() {
        "cpu" => Ok(ServingDevice::Cpu),
        "cuda" | "gpu" => Ok(ServingDevice::Cuda),
        _ => Err("write cpu, or cuda for one GPU of the kind that the workers have".into()),
    }
}

impl Args {
    /// Refuses what this machine cannot time, before any image is imported.
    pub(super) fn check_serving(&self) -> anyhow::Result<()> {
        if !self.site.is_here() || self.spec_only {
            return Ok(());
        }
        let cores = super::cores();
        let wanted = self.tournament.serve_cores.unwrap_or(1);
        ensure!(
            wanted <= cores,
            "--serve-cores {wanted}: this machine offers only {cores} to time the nets on"
        );
        ensure!(
            self.tournament.serve_on != Some(ServingDevice::Cuda) || gpus::count() > 0,
            "--serve-on cuda: this process has no GPU to time the nets on; `imgcalc doctor` says why"
        );
        Ok(())
    }

    /// A joint search from before version 0.6.0 continues only on the same sample and split.
    pub(super) async fn is_tournament(&self, target: &Target) -> anyhow::Result<bool> {
        if self.time.is_none() || !target.has_ledger()? {
            return Ok(self.time.is_some());
        }
        let name = self.name()?;
        let mut source = target.source().await?;
        for (id, _) in source
            .searches()
            .await?
            .iter()
            .filter(|(id, _)| id.name() == name)
        {
            let build = source.view(id).await?.build;
            if build.joint().is_some() && build.tournament().is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shelf_is_named_by_its_nets_or_as_none() {
        assert_eq!(parse_shelf("none").unwrap().0, []);
        assert_eq!(parse_shelf("all").unwrap().0, WholeNet::SHELF);
        assert_eq!(
            parse_shelf("resnet50, efficientnet_b0").unwrap().0,
            [WholeNet::Resnet50, WholeNet::EfficientnetB0]
        );
        for wrong in ["", "none,resnet18", "efficientnet_b3"] {
            assert!(parse_shelf(wrong).unwrap_err().contains("mobilenetv3_large_100"));
        }
    }
}
