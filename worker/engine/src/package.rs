//! Writes trained nets as packages, which other programs run.

use crate::data::{Blocks, Input};
use crate::{EngineError, device, weights};
use imgcalc_shared::net;
use imgcalc_shared::package::{InputMap, Package};
use imgcalc_shared::training::Net;
use tch::Tensor;

/// Writes a package with the trained weights of `net`.
pub fn package(package: &Package, net: &Net, bytes: &[u8]) -> Result<Vec<u8>, EngineError> {
    if let Net::Torchscript { script } = net {
        return Err(EngineError::BadWeights(format!(
            "the script {script} cannot be written as ONNX; export it from the program that made it"
        )));
    }
    if net.detector().is_some() {
        return Err(EngineError::BadWeights(
            "a detector cannot be written as a package".into(),
        ));
    }
    let (shape, classes) = (package.shape(), package.classes.len() as u16);
    let variables = net::variables(net, shape.channels, classes)?;
    let read = weights::read(bytes, net, shape.channels, classes, &variables)?;
    let blocks = Blocks::from(package.format);
    let input = Input::new(
        &read.representation,
        &read.standard,
        blocks,
        shape,
        device::device(),
    )?;
    let layers = net::layers(net, shape.channels, classes)?;
    let written = package.write(&map(&input, shape.channels)?, &layers, &|name| {
        read.values.get(name).cloned()
    });
    written.map_err(EngineError::BadWeights)
}

fn map(input: &Input, channels: u16) -> Result<InputMap, EngineError> {
    let numbers = |tensor: &Tensor| -> Result<Vec<f32>, EngineError> {
        Ok(Vec::try_from(
            tensor.f_reshape([-1])?.f_to_device(tch::Device::Cpu)?,
        )?)
    };
    Ok(match input {
        // Weights for a net with one channel per frequency have different shapes, so they were refused above.
        Input::Scaled { mean, scale, .. } => InputMap::Scaled {
            mean: numbers(mean)?,
            scale: numbers(scale)?,
        },
        Input::Picture {
            factors,
            inverse,
            colours,
            offsets,
            ..
        } => InputMap::Picture {
            side: inverse.size()[0] as u32,
            factors: match factors {
                Some(factors) => Some(numbers(&factors.f_expand([i64::from(channels), -1, -1], false)?)?),
                None => None,
            },
            inverse: numbers(inverse)?,
            colours: numbers(colours)?,
            offsets: numbers(offsets)?,
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Planes;
    use crate::data::Standardisation;
    use crate::net::{Network, Pass};
    use crate::random::Random;
    use imgcalc_shared::digest::Digest;
    use imgcalc_shared::format::Size;
    use imgcalc_shared::task::TaskId;
    use imgcalc_shared::training::{Normalisation, Representation};
    use std::path::Path;
    use std::process::Command;
    use tch::{Device, Kind};

    const IMAGES: usize = 3;
    const CLASSES: u16 = 7;

    /// Runs each package with ONNX Runtime and prints the largest difference, relative to the largest logit.
    const PROGRAM: &str = "
import sys, numpy, onnxruntime
for name in sys.argv[1:]:
    net = onnxruntime.InferenceSession(name + '.onnx', providers=['CPUExecutionProvider'])
    shape = [-1] + net.get_inputs()[0].shape[1:]
    planes = numpy.fromfile(name + '.planes', '<i2').reshape(shape)
    expected = numpy.fromfile(name + '.logits', '<f4')
    logits, probabilities = net.run(None, {'planes': planes})
    assert numpy.allclose(probabilities.sum(axis=1), 1, atol=1e-4)
    print(abs(logits.ravel() - expected).max() / abs(expected).max())
";

    /// Writes a package for an untrained net, images of random integers, and the engine's logits for those images.
    fn write(net: &Net, representation: &Representation, format: &str, path: &Path) {
        let format = format.parse().unwrap();
        let package = Package {
            name: net.name().into(),
            format,
            size: Size {
                height: 96,
                width: 96,
            },
            channels: 3,
            classes: (0..CLASSES).map(|class| class.to_string()).collect(),
            accuracy: 0.5,
            images: 1,
            dataset: Digest::of(b"d"),
            task: TaskId(Digest::of(b"t")),
            codebook: None,
            fit: Default::default(),
            first: None,
        };
        let (shape, blocks, mut random) = (package.shape(), Blocks::from(format), Random::new(1, net.name()));
        let mut network = Network::new(&net.into(), shape, CLASSES, Device::Cpu).unwrap();
        network.fill_from_seed(1).unwrap();
        // Initial statistics are all 0 or 1, which would hide a normalisation layer that uses the wrong ones.
        let count = network.statistics.size()[0];
        let varied: Vec<f32> = (0..count)
            .map(|_| 1.0 + 0.3 * random.symmetric(1.0) as f32)
            .collect();
        tch::no_grad(|| network.statistics.copy_(&Tensor::from_slice(&varied)));
        let values: Vec<i16> = (0..IMAGES * shape.values())
            .map(|_| (20.0 * random.normal()) as i16)
            .collect();
        let planes = Planes::new(&values, shape, blocks).unwrap();
        let cells = usize::from(shape.channels) * usize::from(blocks.side()).pow(2);
        let standard = Standardisation {
            channels: shape.channels,
            side: blocks.side(),
            mean: (0..cells).map(|at| at as f32 / 50.0).collect(),
            scale: (0..cells).map(|at| 1.0 / (10.0 + at as f32)).collect(),
        };
        let weights = weights::write(net, CLASSES, &network, &standard, *representation).unwrap();
        let input = Input::new(representation, &standard, blocks, shape, Device::Cpu).unwrap();
        let floats = planes.range(0, IMAGES).unwrap().to_kind(Kind::Float);
        let logits = tch::no_grad(|| {
            network
                .forward(&input.prepare(floats).unwrap(), Pass::Evaluate)
                .unwrap()
        });
        let logits = Vec::<f32>::try_from(logits.reshape([-1])).unwrap();
        let bytes = |end: &str| path.with_extension(end);
        std::fs::write(bytes("onnx"), super::package(&package, net, &weights).unwrap()).unwrap();
        let values: Vec<u8> = values.iter().flat_map(|value| value.to_le_bytes()).collect();
        std::fs::write(bytes("planes"), values).unwrap();
        let logits: Vec<u8> = logits.iter().flat_map(|logit| logit.to_le_bytes()).collect();
        std::fs::write(bytes("logits"), logits).unwrap();
    }

    #[test]
    fn onnx_runtime_gives_the_logits_of_the_engine_for_every_net() {
        crate::set_threads(1);
        let folder = tempfile::tempdir().unwrap();
        let mut nets = Net::PUBLISHED.to_vec();
        nets.push(Net::SmallResnet {
            width: 4,
            blocks: vec![1, 2],
        });
        for text in [
            r#"{"name": "resnet_like", "stem": 8, "stages": [{"width": 8, "depth": 2, "kernel": 3}]}"#,
            r#"{"name": "mobile_like", "stem": 8, "stages": [{"width": 8, "depth": 2, "kernel": 5, "expansion": 3}]}"#,
        ] {
            nets.push(serde_json::from_str(text).unwrap());
        }
        let mut names = Vec::new();
        for net in &nets {
            let picture = Representation::Picture(Normalisation::default());
            for (kind, representation, format) in [
                ("coefficients", &Representation::Coefficients, "1x1-b8-k4-q20"),
                ("picture", &picture, "1x1-b16-k8-q50"),
            ] {
                let name = folder.path().join(format!("{}-{kind}", net.name()));
                write(net, representation, format, &name);
                names.push(name);
            }
        }
        for format in [
            "1x1-b12-square-k6.3.3-q50.80.80-g200-z30",
            "1x1-b12-square-k6-q50-z30-tkiihhfgj.jijhefjk.7bcbijjk",
            "1x1-b16-k8-q50-g200",
            "1x1-b16-k4-q50",
        ] {
            let name = folder.path().join(format.replace('.', "_"));
            let picture = Representation::Picture(Normalisation::default());
            write(&nets[nets.len() - 1], &picture, format, &name);
            names.push(name);
        }
        let deps = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.deps");
        let packages = ["onnxruntime", "python"].map(|name| deps.join(name).display().to_string());
        let output = Command::new("python3")
            .args(["-c", PROGRAM])
            .args(&names)
            .env("PYTHONPATH", packages.join(":"))
            .output()
            .unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        let differences: Vec<f64> = printed.lines().map(|line| line.parse().unwrap()).collect();
        assert_eq!(differences.len(), names.len());
        for (name, difference) in names.iter().zip(differences) {
            assert!(difference < 1e-4, "{}: {difference}", name.display());
        }
    }
}
