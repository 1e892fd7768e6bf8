//! Untrained nets. They take as long to run as trained ones.

use anyhow::Context;
use imgcalc_codec::Picture;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::net::{self, Role};
use imgcalc_shared::package::{InputMap, Package};
use imgcalc_shared::task::TaskId;
use imgcalc_shared::training::Net;
use imgcalc_tests::dice::Dice;

const CLASSES: u16 = 10;

/// The contents of a package with the net of docs/examples/fashion-mnist.toml, for pictures like this one in this format.
pub fn package(picture: &Picture, format: Format) -> anyhow::Result<Vec<u8>> {
    let package = Package {
        name: "net".into(),
        format,
        size: picture.size,
        channels: picture.channels,
        classes: (0..CLASSES).map(|class| format!("class {class}")).collect(),
        accuracy: 0.0,
        images: 0,
        dataset: Digest::of(b"none"),
        task: TaskId(Digest::of(b"none")),
        codebook: None,
        fit: Default::default(),
        model: None,
        students: None,
        variant: Default::default(),
        first: None,
    };
    let net = Net::SmallResnet {
        width: 16,
        blocks: vec![1, 1, 1],
    };
    let layers = net::layers(&net, picture.channels, CLASSES)?;
    let variables = net::variables(&net, picture.channels, CLASSES)?;
    let values = |name: &str| {
        let variable = variables.iter().find(|variable| variable.name == name)?;
        let mut dice = Dice::new(variable.count());
        let mut value = || match variable.role {
            Role::Uniform(bound) | Role::Normal(bound) => (bound * (2.0 * dice.share() - 1.0)) as f32,
            Role::Constant(value) | Role::Buffer(value) => value,
        };
        let values = (0..variable.count()).map(|_| value()).collect();
        Some((variable.shape.clone(), values))
    };
    let input = InputMap::Scaled {
        mean: vec![0.0; package.shape().values()],
        scale: vec![0.01; package.shape().values()],
    };
    package
        .write(&input, &layers, &values)
        .map_err(anyhow::Error::msg)
        .context("cannot write the package")
}
