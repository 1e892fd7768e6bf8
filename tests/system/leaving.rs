//! Drop-in files against the codec, and modules for PyTorch against packages, with made-up weights.

use imgcalc_client::torch_module;
use imgcalc_codec::{Picture, Transform, place, ycbcr_of};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::net::{self, Layer};
use imgcalc_shared::package::{InputMap, InputType, Package, Variant};
use imgcalc_shared::random::Random;
use imgcalc_shared::task::TaskId;
use imgcalc_shared::training::{Net, Normalisation, Representation};
use imgcalc_tests::programs::{self, PATIENCE, python_with_nets};
use imgcalc_tests::sandbox::Sandbox;
use serde_json::json;
use std::collections::BTreeMap;
use std::process::Command;

const SIZE: Size = Size {
    height: 48,
    width: 96,
};

/// A few coefficients lie so close to a tie that floats round them the other way.
const COMPARE_PLANES: &str = "
import json, numpy, onnx, onnxruntime
for name in json.load(open('cases.json')):
    model = onnx.load(name + '.onnx')
    onnx.checker.check_model(model, full_check=True)
    model.graph.output.append(onnx.helper.make_tensor_value_info('planes', onnx.TensorProto.FLOAT, None))
    session = onnxruntime.InferenceSession(model.SerializeToString())
    pixels = numpy.fromfile(name + '.pixels', 'u1').reshape(1, *session.get_inputs()[0].shape[1:])
    planes = session.run(['planes'], {'pixels': pixels})[0].ravel()
    expected = numpy.fromfile(name + '.planes', '<i2')
    assert (expected != 0).mean() > 0.02 and (planes != expected).mean() < 0.003, (name, (planes != expected).mean())
";

const COMPARE_LOGITS: &str = "
import json, numpy, onnxruntime, runpy, torch
from safetensors.numpy import save_file
for name, shapes, takes_pictures in json.load(open('cases.json')):
    numbers = numpy.fromfile(name + '.weights', '<f4')
    parts = numpy.split(numbers, numpy.cumsum([numpy.prod(shape) for shape in shapes.values()])[:-1])
    save_file({key: part.reshape(shape) for (key, shape), part in zip(shapes.items(), parts)}, 'net.safetensors')
    module = runpy.run_path(name + '.py')
    assert module['CLASSES'] == ['a', '\"); exit()\\n', 'é\\u202e']
    shape = 2, module['CHANNELS'], module['HEIGHT'], module['WIDTH']
    planes = numpy.random.default_rng(0).integers(-128, 128, shape, 'int16')
    expected, _ = onnxruntime.InferenceSession(name + '.onnx').run(None, {'planes': planes})
    given = torch.tensor(planes).float()
    logits = module['load']('net.safetensors')((given + 128) / 255 if takes_pictures else given).detach().numpy()
    by_image = abs(expected[0] - expected[1]).max()
    assert abs(logits - expected).max() < 0.01 * by_image, (name, logits, expected)
";

/// Pillow resizes with another filter, so only the geometry can be the same.
const COMPARE_PICTURES: &str = "
import json, numpy, PIL.Image, PIL.ImageOps, runpy, struct, unittest
for name, height, width in json.load(open('cases.json')):
    image = PIL.Image.fromarray(numpy.fromfile(name + '.source', 'u1').reshape(height, width, 3))
    module = runpy.run_path(name + '.py')
    prepared = module['prepare'](image).permute(1, 2, 0).numpy() * 255
    assert prepared.shape == (module['HEIGHT'], module['WIDTH'], module['CHANNELS']), (name, prepared.shape)
    expected = numpy.fromfile(name + '.fitted', 'u1').reshape(prepared.shape)
    assert abs(prepared - expected).max() < 4, (name, abs(prepared - expected).max())
    for orientation in range(1, 9):
        turn = struct.pack('<HHII', 274, 3, 1, orientation)
        resolution_as_text = struct.pack('<HHI4s', 282, 2, 3, b'72')
        for file, tags in ('plain.png', [turn]), ('mistyped.png', [turn, resolution_as_text]):
            image.save(file, exif=struct.pack('<2sHIH', b'II', 42, 8, len(tags)) + b''.join(tags) + bytes(4))
        upright = PIL.ImageOps.exif_transpose(PIL.Image.open('plain.png'))
        assert module['prepare'](PIL.Image.open('mistyped.png')).equal(module['prepare'](upright)), (name, orientation)
    image.save('xmp.webp', lossless=True, xmp=b'<tiff:Orientation>6</tiff:Orientation>')
    assert module['prepare'](PIL.Image.open('xmp.webp')).equal(module['prepare'](image.transpose(PIL.Image.Transpose.ROTATE_270))), name
    white = module['prepare'](PIL.Image.new('RGB', image.size, 'white'))
    for mode in 'RGBA', 'LA':
        assert module['prepare'](PIL.Image.new(mode, image.size)).equal(white), (name, mode)
    for mode in 'I;16', 'I', 'F':
        with unittest.TestCase().assertRaisesRegex(ValueError, 'scale it to 8 bits'):
            module['prepare'](PIL.Image.new(mode, image.size, 4000))
";

const COMPARE_STORED: &str = "
import json, numpy, PIL.Image, runpy
for name, channels in json.load(open('cases.json')):
    pixels = numpy.fromfile(name + '.pixels', 'u1').reshape(48, 96, channels)
    prepared = runpy.run_path(name + '.py')['prepare'](PIL.Image.fromarray(pixels.squeeze())).permute(1, 2, 0).numpy() * 255
    expected = numpy.fromfile(name + '.picture', 'u1').reshape(pixels.shape)
    lost, error = abs(expected - pixels.astype(int)).mean(), abs(prepared.clip(0, 255) - expected).mean()
    assert lost > 2 and error < 0.4, (name, lost, error)
";

pub fn python(sandbox: &Sandbox, program: &str) -> String {
    let mut command = sandbox.marked(Command::new(&python_with_nets()[0].1), &["-c", program]);
    programs::start(command.envs(python_with_nets()))
        .finish(PATIENCE)
        .ok()
        .stdout
}

fn package(format: &str, channels: u16) -> Package {
    Package {
        name: "made-up".into(),
        format: format.parse().unwrap(),
        size: SIZE,
        fit: Fit::Stretch,
        channels,
        classes: ["a", "\"); exit()\n", "é\u{202e}"].map(String::from).into(),
        accuracy: 0.5,
        images: 1,
        dataset: Digest::of(b"d"),
        task: TaskId(Digest::of(b"t")),
        first: None,
        codebook: None,
        variant: Variant::default(),
        model: None,
        students: None,
    }
}

fn scaled(package: &Package, mean: f32, scale: f32) -> InputMap {
    let values = package.shape().values();
    InputMap::Scaled {
        mean: vec![mean; values],
        scale: vec![scale; values],
    }
}

fn planes(picture: &Picture, format: Format) -> Vec<i16> {
    let mut transform = Transform::new(format.family(), SIZE, picture.channels).unwrap();
    let values = transform.values(picture, format).unwrap();
    let mut planes = vec![0; transform.layout().plane_values(format.keep())];
    place(
        &values,
        format.family(),
        SIZE,
        picture.channels,
        format.keep(),
        &mut planes,
    )
    .unwrap();
    planes
}

#[test]
fn a_drop_in_file_stores_pixels_as_the_codec_does() {
    let sandbox = Sandbox::new();
    let inner = Size {
        height: 41,
        width: 90,
    };
    let cases = [
        ("1x1-b8-k8-q1", 1, Fit::Stretch),
        ("1x1-b8-k11-q20", 3, Fit::Inset(inner)),
        ("2x2-r-b8-wide-k6-q5", 3, Fit::Stretch),
        ("2x2-c-b4-tall-k3-q5", 1, Fit::Stretch),
        ("4x4-b8-lower-left-k9-q3-z20", 3, Fit::Stretch),
        ("1x1-b8-upper-right-k5-q3", 3, Fit::Stretch),
        ("1x1-b12-square-k6.3.3-q5.8.8-g200-z30", 3, Fit::Stretch),
        (
            "1x1-b16-square-k16-q8-z20-tgba9889c.cacbdgik.b9cbdhko-p66667.65456.64456.65456.66666",
            3,
            Fit::Crop,
        ),
    ];
    let mut random = Random::new(1, "pixels");
    for (format, channels, fit) in cases {
        let package = Package {
            fit,
            ..package(format, channels)
        };
        let output = Layer::Linear {
            name: "output".into(),
            input: channels.into(),
            output: 3,
            weight: net::Role::Constant(0.0),
            bias: net::Role::Constant(0.0),
        };
        let zeros = |name: &str| {
            let shape = if name.ends_with("bias") {
                vec![3]
            } else {
                vec![3, channels.into()]
            };
            let count = shape.iter().product::<i64>() as usize;
            Some((shape, vec![0.0; count]))
        };
        let file = package
            .write(&scaled(&package, 0.0, 1.0), &[Layer::Mean, output], &zeros)
            .unwrap();
        let drop_in = package.drop_in(&file, ycbcr_of).unwrap();
        assert!(!Package::is_one(&drop_in));

        let window = fit.placement(package.drop_in_size(), SIZE).target;
        let mut pixels = Vec::new();
        let mut samples = Vec::new();
        for at in 0..SIZE.height * SIZE.width * u32::from(channels) {
            let pixel = at / u32::from(channels);
            let is_inside = (pixel / SIZE.width).wrapping_sub(window.top) < window.size.height
                && (pixel % SIZE.width).wrapping_sub(window.left) < window.size.width;
            let sample = (128.0 + random.symmetric(127.0)) as u8;
            pixels.extend(is_inside.then_some(sample));
            samples.push(if is_inside { sample } else { 0 });
        }
        let expected = planes(
            &Picture {
                size: SIZE,
                channels,
                samples,
            },
            package.format,
        );
        let expected = expected.iter().flat_map(|value| value.to_le_bytes()).collect();
        for (extension, bytes) in [("onnx", drop_in), ("pixels", pixels), ("planes", expected)] {
            std::fs::write(sandbox.path(&format!("{format}.{extension}")), bytes).unwrap();
        }
    }
    std::fs::write(
        sandbox.path("cases.json"),
        json!(cases.map(|case| case.0)).to_string(),
    )
    .unwrap();
    python(&sandbox, COMPARE_PLANES);
}

#[test]
fn the_module_for_pytorch_gives_the_logits_of_the_package() {
    let sandbox = Sandbox::new();
    let picture = Representation::Picture(Normalisation {
        mean: [0.4; 3],
        std: [0.25; 3],
    });
    let nets = [
        (
            json!({"name": "truncated", "whole": "resnet18", "stride": 8}),
            3,
            picture,
        ),
        (
            json!({"name": "truncated", "whole": "efficientnet_b0", "stride": 8}),
            1,
            picture,
        ),
        (
            json!({"name": "zoomed", "whole": "mobilenetv3_small_100", "stride": 16, "factor": 2}),
            3,
            picture,
        ),
        (json!({"name": "mobilenet_v4_conv_small"}), 3, picture),
        (json!({"name": "mobilenet_v3_small"}), 3, picture),
        (json!({"name": "shufflenet_v2_x1_0"}), 3, picture),
        (
            json!({"name": "small_resnet", "width": 4, "blocks": [1, 1]}),
            3,
            Representation::Coefficients,
        ),
    ];
    let mut cases = Vec::new();
    for (at, (net, channels, representation)) in nets.into_iter().enumerate() {
        let net: Net = serde_json::from_value(net).unwrap();
        let name = format!("{at}-{}", net.name());
        let mut package = package("1x1-b8-k4-q1", channels);
        let mut random = Random::new(1, &name);
        let mut values = BTreeMap::new();
        for variable in net::variables(&net, channels, 3).unwrap() {
            let inputs = variable.shape[1..].iter().product::<i64>() as f64;
            let (centre, spread) = match variable.shape.len() {
                1 if variable.name.ends_with("weight") || variable.name.ends_with("var") => (1.0, 0.3),
                1 => (0.0, 0.1),
                _ => (0.0, (6.0 / inputs).sqrt()),
            };
            let numbers = (0..variable.count()).map(|_| (centre + random.symmetric(spread)) as f32);
            values.insert(
                variable.name.clone(),
                (variable.shape.clone(), Vec::from_iter(numbers)),
            );
        }
        let takes_pictures = representation == picture;
        let (mean, scale) = if takes_pictures {
            (0.4 * 255.0 - 128.0, 1.0 / (255.0 * 0.25))
        } else {
            (3.0, 0.02)
        };
        if takes_pictures {
            package.variant.input = InputType::Pixels;
        }
        for (key, number) in [("input.mean", mean), ("input.scale", scale)] {
            values.insert(
                key.into(),
                (
                    vec![channels.into(), 4, 4],
                    vec![number; 16 * usize::from(channels)],
                ),
            );
        }
        let layers = net::layers(&net, channels, 3).unwrap();
        let file = package.write(&scaled(&package, mean, scale), &layers, &|key| {
            values.get(key).cloned()
        });
        let module = torch_module::of(&package, &net, &representation).unwrap();
        let weights = values
            .values()
            .flat_map(|(_, numbers)| numbers)
            .flat_map(|number| number.to_le_bytes());
        for (extension, bytes) in [
            ("onnx", file.unwrap()),
            ("py", module.into()),
            ("weights", weights.collect()),
        ] {
            std::fs::write(sandbox.path(&format!("{name}.{extension}")), bytes).unwrap();
        }
        let shapes = BTreeMap::from_iter(values.iter().map(|(key, (shape, _))| (key, shape)));
        cases.push(json!([name, shapes, takes_pictures]));
    }
    std::fs::write(sandbox.path("cases.json"), json!(cases).to_string()).unwrap();
    python(&sandbox, COMPARE_LOGITS);
}

#[test]
fn the_module_for_pytorch_resizes_an_image_as_the_import_does() {
    const FULL: &str = "1x1-b8-square-k8-q1";
    let sandbox = Sandbox::new();
    let net = json!({"name": "truncated", "whole": "resnet18", "stride": 8});
    let net: Net = serde_json::from_value(net).unwrap();
    let representation = Representation::Picture(Normalisation {
        mean: [0.4; 3],
        std: [0.25; 3],
    });
    let square = Size {
        height: 120,
        width: 120,
    };
    let cases = [
        ("stretch", 3, square, FULL),
        ("stretch", 3, square, "1x1-b8-square-k4-q1"),
        ("crop", 1, square, FULL),
        ("pad", 3, square, FULL),
        ("inset-41x90", 3, square, FULL),
        ("inset-41x90", 1, SIZE, FULL),
    ];
    let mut names = Vec::new();
    for (at, (fit, channels, size, format)) in cases.into_iter().enumerate() {
        let package = Package {
            fit: fit.parse().unwrap(),
            ..package(format, channels)
        };
        let samples = Vec::from_iter((0..size.height * size.width).flat_map(|pixel| {
            [pixel / size.width + 100, pixel % size.width + 100, 200].map(|level| level as u8)
        }));
        let fitted = Picture::new(size, 3, samples.clone())
            .and_then(|picture| picture.with_channels(channels)?.fitted(SIZE, package.fit))
            .and_then(|picture| picture.scaled(package.format.plane(SIZE)))
            .unwrap();
        let module = torch_module::of(&package, &net, &representation).unwrap();
        let name = format!("{at}-{fit}");
        for (extension, bytes) in [
            ("source", samples),
            ("fitted", fitted.samples),
            ("py", module.into()),
        ] {
            std::fs::write(sandbox.path(&format!("{name}.{extension}")), bytes).unwrap();
        }
        names.push(json!([name, size.height, size.width]));
    }
    std::fs::write(sandbox.path("cases.json"), json!(names).to_string()).unwrap();
    python(&sandbox, COMPARE_PICTURES);
}

#[test]
fn the_module_for_pytorch_gives_its_net_the_picture_that_the_format_keeps() {
    let sandbox = Sandbox::new();
    let net = serde_json::from_value(json!({"name": "truncated", "whole": "resnet18", "stride": 8})).unwrap();
    let representation = Representation::Picture(Normalisation {
        mean: [0.4; 3],
        std: [0.25; 3],
    });
    let cases = [
        ("1x1-b8-k8-q20", 1),
        ("1x1-b12-square-k12.3.3-q5.8.8-g200-z30", 3),
        (
            "1x1-b16-square-k16-q8-z20-tgba9889c.cacbdgik.b9cbdhko-p66667.65456.64456.65456.66666",
            3,
        ),
    ];
    let mut random = Random::new(1, "pixels");
    for (name, channels) in cases {
        let package = package(name, channels);
        let format = package.format;
        let count = SIZE.height * SIZE.width * u32::from(channels);
        let samples = (0..count).map(|_| 64 + random.below(128) as u8).collect();
        let picture = Picture::new(SIZE, channels, samples).unwrap();
        let mut transform = Transform::new(format.family(), SIZE, channels).unwrap();
        let values = transform.values(&picture, format).unwrap();
        let kept = transform.picture(&values, format.keep(), format.quant()).unwrap();
        let module = torch_module::of(&package, &net, &representation).unwrap();
        for (extension, bytes) in [
            ("pixels", picture.samples),
            ("picture", kept.samples),
            ("py", module.into()),
        ] {
            std::fs::write(sandbox.path(&format!("{name}.{extension}")), bytes).unwrap();
        }
    }
    std::fs::write(sandbox.path("cases.json"), json!(cases).to_string()).unwrap();
    python(&sandbox, COMPARE_STORED);
}
