//! Writes a built-in classifier as a Python module that needs none of this project's code. Its parameters have the names of the stored
//! weights.

mod stored;

use crate::lead::reading::literal;
use imgcalc_shared::fit::{self, Geometry};
use imgcalc_shared::format::Size;
use imgcalc_shared::net::{self, Activation, Layer, Window};
use imgcalc_shared::package::Package;
use imgcalc_shared::training::{Net, Representation};

const HELPERS: &str = r#"    def add(self, name: str, layer: nn.Module) -> None:
        *parents, last = name.split(".")
        module = self
        for parent in parents:
            if parent not in dict(module.named_children()):
                module.add_module(parent, nn.Module())
            module = module.get_submodule(parent)
        module.add_module(last, layer)
"#;

/// The function that makes the net's input of an image. `None` if Pillow cannot resize it as the import does.
fn preparation(package: &Package) -> Option<String> {
    let Size { height, width } = package.size;
    let size = format!("({width}, {height})");
    let fitting = match package.fit.geometry() {
        Geometry::Stretch => format!("image.resize({size}, PIL.Image.BILINEAR)"),
        Geometry::Crop => format!("PIL.ImageOps.fit(image, {size}, PIL.Image.BILINEAR)"),
        Geometry::Pad => format!("PIL.ImageOps.pad(image, {size}, PIL.Image.BILINEAR)"),
        Geometry::Inset(_) => {
            let inner = package.drop_in_size();
            let fit::Window { top, left, .. } = package.fit.placement(inner, package.size).target;
            format!(
                "image.resize(({}, {}), PIL.Image.BILINEAR).crop((-{left}, -{top}, {}, {}))",
                inner.width,
                inner.height,
                width - left,
                height - top
            )
        }
        Geometry::Model(_) => return None,
    };
    let mode = if package.channels == 1 { "L" } else { "RGB" };
    let (storing, picture) = if package.reads_pixels() {
        (String::new(), "pixels")
    } else {
        (stored::function(package), "stored(pixels)")
    };
    Some(format!(
        r#"{storing}def prepare(image: PIL.Image.Image) -> torch.Tensor:
    """An 8-bit image of any size, resized and stored as the training images were, as CHANNELS × HEIGHT × WIDTH."""
    if image.mode.startswith(("I", "F")):
        raise ValueError(f"this image has the mode {{image.mode}}; scale it to 8 bits first, with the white level of the import")
    # Unlike `exif_transpose`, this survives other tags of a wrong type. Pillow turns a TIFF file as it loads it.
    image.load()
    exif = image.getexif()
    image = image.convert("RGBA")
    turns = {{2: "FLIP_LEFT_RIGHT", 3: "ROTATE_180", 4: "FLIP_TOP_BOTTOM", 5: "TRANSPOSE", 6: "ROTATE_270", 7: "TRANSVERSE", 8: "ROTATE_90"}}
    if turn := turns.get(exif.get(PIL.ExifTags.Base.Orientation)):
        image = image.transpose(PIL.Image.Transpose[turn])
    image = PIL.Image.alpha_composite(PIL.Image.new("RGBA", image.size, "white"), image).convert("{mode}")
    if image.size != {size}:
        image = {fitting}
    pixels = torch.tensor(numpy.atleast_3d(image)).permute(2, 0, 1)
    return {picture}.float() / 255


"#
    ))
}

/// `package` is that of the trained net. Fails with the reason if the net is not a built-in classifier.
pub fn of(package: &Package, net: &Net, representation: &Representation) -> Result<String, String> {
    if net.detector().is_some() {
        return Err("it is a detector".into());
    }
    if matches!(net, Net::Torchscript { .. }) {
        return Err("it is your own net, into which the weights load by their names".into());
    }
    let shape = package.shape();
    let layers =
        net::layers(net, package.channels, package.classes.len() as u16).map_err(|why| why.to_string())?;
    let mut writer = Writer::default();
    writer.layers(&layers, 0);
    let (input, buffers, prepared, loaded) = match representation {
        Representation::Picture(normalisation) => {
            let of_channels = |numbers: [f64; 3]| match package.channels {
                1 => vec![numbers.iter().sum::<f64>() / 3.0],
                _ => numbers.to_vec(),
            };
            let buffer = |name: &str, numbers: [f64; 3]| {
                format!(
                    "        self.register_buffer(\"{name}\", torch.tensor({:?}).view(-1, 1, 1), persistent=False)\n",
                    of_channels(numbers)
                )
            };
            (
                "pictures with values from 0 to 1",
                buffer("mean", normalisation.mean) + &buffer("std", normalisation.std),
                "(x - self.mean) / self.std".to_string(),
                "    del weights[\"input.mean\"], weights[\"input.scale\"]\n",
            )
        }
        Representation::Coefficients => {
            let side = if package.reads_pixels() {
                1
            } else {
                package.format.side()
            };
            let buffer = |name: &str| {
                format!(
                    "        self.register_buffer(\"{name}\", torch.zeros({}, {side}, {side}))\n",
                    package.channels
                )
            };
            let tiled = format!(".repeat(1, {}, {})", shape.height / side, shape.width / side);
            (
                "the stored integers that the package takes",
                buffer("mean") + &buffer("scale"),
                format!("(x - self.mean{tiled}) * self.scale{tiled}"),
                "    weights[\"mean\"] = weights.pop(\"input.mean\")\n    weights[\"scale\"] = weights.pop(\"input.scale\")\n",
            )
        }
        Representation::Channels | Representation::Gated { .. } => {
            return Err("it reads each frequency as a channel".into());
        }
    };
    let takes_pictures = matches!(representation, Representation::Picture(_));
    let (imports, preparation) = match preparation(package).filter(|_| takes_pictures) {
        Some(function) => (
            "import numpy\nimport PIL.ExifTags\nimport PIL.Image\nimport PIL.ImageOps\n",
            function,
        ),
        None => ("", String::new()),
    };
    let classes: String = package
        .classes
        .iter()
        .map(|name| format!("    {},\n", literal(name)))
        .collect();
    Ok(format!(
        r#""""{title}, as `imgcalc deploy --weights` has written it."""

{imports}import torch
from safetensors.torch import load_file
from torch import nn
from torch.nn import functional

# The training images were resized by the rule {fit}.
CHANNELS = {channels}
HEIGHT = {height}
WIDTH = {width}
CLASSES = [
{classes}]


{preparation}class Net(nn.Module):
    """Takes {input}, as images × CHANNELS × HEIGHT × WIDTH. Returns a logit for each class."""

    def __init__(self) -> None:
        super().__init__()
{buffers}{definitions}
    def forward(self, x: torch.Tensor) -> torch.Tensor:
        layer = self.get_submodule
        x0 = {prepared}
{steps}        return x0.flatten(1)

{HELPERS}

def load(path: str) -> Net:
    """The trained net, in evaluation mode."""
    weights = load_file(path)
{loaded}    net = Net()
    net.load_state_dict(weights)
    return net.eval()
"#,
        title = net.title(),
        fit = package.fit,
        channels = shape.channels,
        height = shape.height,
        width = shape.width,
        definitions = writer.definitions,
        steps = writer.steps,
    ))
}

/// The lines of `__init__` and of `forward`.
#[derive(Default)]
struct Writer {
    definitions: String,
    steps: String,
}

impl Writer {
    /// The layers change the variable with this number. Their branches use higher ones.
    fn layers(&mut self, layers: &[Layer], variable: usize) {
        for layer in layers {
            let result = self.layer(layer, variable);
            self.assign(variable, &result);
        }
    }

    fn assign(&mut self, variable: usize, value: &str) {
        self.steps += &format!("        x{variable} = {value}\n");
    }

    /// Returns the variable that holds the result.
    fn branch(&mut self, layers: &[Layer], input: &str, variable: usize) -> String {
        self.assign(variable, input);
        self.layers(layers, variable);
        format!("x{variable}")
    }

    /// Returns the call.
    fn module(&mut self, name: &str, definition: &str, input: &str) -> String {
        self.definitions += &format!("        self.add(\"{name}\", nn.{definition})\n");
        format!("layer(\"{name}\")({input})")
    }

    /// Returns the expression for its result.
    fn layer(&mut self, layer: &Layer, variable: usize) -> String {
        let x = format!("x{variable}");
        let window = |Window {
                          side,
                          stride,
                          padding,
                      }: Window| format!("{side}, {stride}, {padding}");
        match layer {
            Layer::Convolution(own) => {
                let bias = if own.bias.is_some() { "True" } else { "False" };
                let definition = format!(
                    "Conv2d({}, {}, {}, groups={}, bias={bias})",
                    own.input,
                    own.output,
                    window(own.window),
                    own.groups
                );
                self.module(&own.name, &definition, &x)
            }
            Layer::Norm {
                name,
                channels,
                epsilon,
                momentum,
            } => self.module(
                name,
                &format!("BatchNorm2d({channels}, eps={epsilon}, momentum={momentum})"),
                &x,
            ),
            Layer::Linear {
                name, input, output, ..
            } => self.module(
                name,
                &format!("Linear({input}, {output})"),
                &format!("{x}.flatten(1)"),
            ),
            Layer::Activation(activation) => {
                let function = match activation {
                    Activation::Relu => "relu",
                    Activation::HardSwish => "hardswish",
                    Activation::Silu => "silu",
                    Activation::Sigmoid => "sigmoid",
                    Activation::HardSigmoid => "hardsigmoid",
                };
                format!("functional.{function}({x})")
            }
            Layer::MaxPool(own) => format!("functional.max_pool2d({x}, {})", window(*own)),
            Layer::Mean => format!("{x}.mean((2, 3), keepdim=True)"),
            Layer::Dropout(share) => format!("functional.dropout({x}, {share}, self.training)"),
            Layer::Sum { body, shortcut, .. } => {
                let long = self.branch(body, &x, variable + 1);
                let short = if shortcut.is_empty() {
                    x
                } else {
                    self.branch(shortcut, &x, variable + 2)
                };
                format!("{long} + {short}")
            }
            Layer::Scale(inner) => format!("{x} * {}", self.branch(inner, &x, variable + 1)),
            Layer::Shuffle { left, right } => {
                let inputs = match left {
                    Some(_) => [x.clone(), x],
                    None => [0, 1].map(|half| format!("{x}.chunk(2, 1)[{half}]")),
                };
                let left = self.branch(left.as_deref().unwrap_or_default(), &inputs[0], variable + 1);
                let right = self.branch(right, &inputs[1], variable + 2);
                format!("torch.stack(({left}, {right}), 2).flatten(1, 2)")
            }
        }
    }
}
