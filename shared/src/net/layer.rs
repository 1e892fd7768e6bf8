//! The layers of nets, and the initialisation of their variables.

/// One layer of a net: a function of one image's channels × rows × columns, with named variables.
#[derive(Clone, Debug, PartialEq)]
pub enum Layer {
    /// A two-dimensional convolution, padded with zeros.
    Convolution(Convolution),
    /// Batch normalisation with `name.weight`, `.bias`, `.running_mean` and `.running_var`.
    Norm {
        /// Prefix of the names of its variables.
        name: String,
        /// Number of channels, the same for input and output.
        channels: u32,
        /// Added to the variance to avoid division by zero.
        epsilon: f64,
        /// Weight of the newest batch in the running statistics.
        momentum: f64,
    },
    /// Applies a function to each value. The shape does not change.
    Activation(Activation),
    /// Maximum of each window in each channel. The padding is never the maximum.
    MaxPool(Window),
    /// Global average pooling: the mean of each channel. The result has one row and one column.
    Mean,
    /// A linear layer with `name.weight` and `.bias`. Its input has one row and one column.
    Linear {
        /// Prefix of the names of its variables.
        name: String,
        /// Input channels.
        input: u32,
        /// Output channels. The last layer has one per class.
        output: u32,
        /// Initialisation of the weight, whose shape is output × input.
        weight: Role,
        /// Initialisation of the bias, which every linear layer has.
        bias: Role,
    },
    /// During training, sets values to 0 with this probability and scales up the others to compensate.
    Dropout(f64),
    /// A residual connection: adds the results of two branches that receive the same input.
    Sum {
        /// The residual branch. It must not be empty or consist only of dropout, because the sum is computed in place,
        /// overwriting the branch's result.
        body: Vec<Layer>,
        /// The shortcut. If it is empty, the input itself is added.
        shortcut: Vec<Layer>,
        /// Probability of dropping the residual branch for an image during training. A branch that is kept is
        /// scaled up to compensate (stochastic depth per image).
        drop: f64,
    },
    /// Multiplies each channel of the input by a factor that these layers compute from the input
    /// (squeeze-and-excitation).
    Scale(Vec<Layer>),
    /// Two parallel branches whose output channels are interleaved: the first channel of the left branch, the first of
    /// the right branch, and so on.
    Shuffle {
        /// If `None`, the first half of the input channels passes through unchanged, and the right branch gets only
        /// the second half.
        left: Option<Vec<Layer>>,
        /// Its result must have the same shape as that of the left branch.
        right: Vec<Layer>,
    },
}

/// A convolution with `name.weight` and, if it has a bias, `name.bias`.
#[derive(Clone, Debug, PartialEq)]
pub struct Convolution {
    /// Prefix of the names of its variables.
    pub name: String,
    /// Input channels.
    pub input: u32,
    /// Output channels.
    pub output: u32,
    /// Side, stride and padding, which are the same for rows and columns.
    pub window: Window,
    /// Number of groups that the channels are split into. Each group sees only its own input channels.
    pub groups: u32,
    /// Initialisation of the weight, whose shape is output × input / groups × side × side.
    pub weight: Role,
    /// Initialisation of the bias. `None` if there is no bias, as is usual before batch normalisation.
    pub bias: Option<Role>,
}

/// A square window that slides over rows and columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    /// Rows and columns that the window covers.
    pub side: u32,
    /// Distance between neighbouring positions of the window, in rows or columns.
    pub stride: u32,
    /// Rows and columns added on each side.
    pub padding: u32,
}

/// A function that is applied to each value separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activation {
    /// max(x, 0)
    Relu,
    /// x · hard sigmoid(x)
    HardSwish,
    /// x · sigmoid(x)
    Silu,
    /// 1 / (1 + e⁻ˣ)
    Sigmoid,
    /// x / 6 + 1/2, clamped to the range from 0 to 1
    HardSigmoid,
}

/// Initial value of a variable, and whether it is trained.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Role {
    /// Trained; drawn uniformly from ± this bound.
    Uniform(f64),
    /// Trained; drawn from a normal distribution with mean 0 and this standard deviation.
    Normal(f64),
    /// Trained; initially this value everywhere.
    Constant(f32),
    /// A running statistic, not trained; initially this value everywhere.
    Buffer(f32),
}

/// A named array of a net.
#[derive(Clone, Debug, PartialEq)]
pub struct Variable {
    /// The name that torchvision uses, if the net is one of torchvision's.
    pub name: String,
    /// Dimensions of the array, outermost first. For a weight, the first dimension is the output channels.
    pub shape: Vec<i64>,
    /// How it is initialised, and whether it is trained.
    pub role: Role,
}

impl Variable {
    /// Whether it is a running statistic of batch normalisation, which is not trained.
    pub fn is_buffer(&self) -> bool {
        matches!(self.role, Role::Buffer(_))
    }

    /// Number of elements.
    pub fn count(&self) -> u64 {
        self.shape.iter().map(|&side| side as u64).product()
    }
}

impl Window {
    /// A window with an odd side length, padded to preserve the size if the stride is 1.
    pub(super) fn centred(side: u32, stride: u32) -> Self {
        let padding = side / 2;
        Window {
            side,
            stride,
            padding,
        }
    }

    /// Number of output rows or columns for an input with this side length. `None` if the window does not fit.
    pub fn over(self, side: u32) -> Option<u32> {
        let room = (side + 2 * self.padding).checked_sub(self.side)?;
        Some(room / self.stride + 1)
    }
}

impl Convolution {
    /// Number of input values that contribute to one output value.
    pub fn fan_in(&self) -> u32 {
        self.input / self.groups * self.window.side * self.window.side
    }

    /// A convolution without bias, initialised so that gradients keep their magnitude through ReLU (He et al., 2015).
    pub(super) fn he(name: String, (input, output): (u32, u32), window: Window, groups: u32) -> Self {
        let fan_out = output * window.side * window.side;
        Convolution {
            name,
            input,
            output,
            window,
            groups,
            weight: Role::Normal((2.0 / f64::from(fan_out)).sqrt()),
            bias: None,
        }
    }
}

impl Layer {
    /// Batch normalisation with PyTorch's default constants.
    pub(super) fn norm(name: String, channels: u32) -> Self {
        Layer::Norm {
            name,
            channels,
            epsilon: 1e-5,
            momentum: 0.1,
        }
    }

    /// A linear layer with PyTorch's default initialisation.
    pub(super) fn linear(name: &str, input: u32, output: u32) -> Self {
        let start = Role::Uniform(1.0 / f64::from(input).sqrt());
        Layer::Linear {
            name: name.into(),
            input,
            output,
            weight: start,
            bias: start,
        }
    }
}

/// A convolution followed by batch normalisation with this name.
pub(super) fn normed(conv: Convolution, norm: String) -> Vec<Layer> {
    let norm = Layer::norm(norm, conv.output);
    vec![Layer::Convolution(conv), norm]
}

pub(super) fn relu() -> Layer {
    Layer::Activation(Activation::Relu)
}

/// Squeeze-and-excitation with `name.fc1` and `.fc2`: multiplies each channel by a factor computed from the
/// means of all channels.
pub(super) fn squeeze(name: &str, channels: u32, narrow: u32, inner: Activation, outer: Activation) -> Layer {
    let conv = |part: &str, channels| {
        let name = format!("{name}.{part}");
        let mut conv = Convolution::he(name, channels, Window::centred(1, 1), 1);
        conv.bias = Some(Role::Constant(0.0));
        Layer::Convolution(conv)
    };
    Layer::Scale(vec![
        Layer::Mean,
        conv("fc1", (channels, narrow)),
        Layer::Activation(inner),
        conv("fc2", (narrow, channels)),
        Layer::Activation(outer),
    ])
}

/// Rounds to the nearest multiple of 8, or to the next higher one if rounding would remove more than 10 % of
/// the channels.
pub(super) fn divisible(channels: f64) -> u32 {
    let nearest = ((channels as u32 + 4) / 8 * 8).max(8);
    if f64::from(nearest) < 0.9 * channels {
        nearest + 8
    } else {
        nearest
    }
}
