//! What can go wrong between a package's file and an answer. Each message is complete, with its cause.

use std::io;
use std::path::PathBuf;

use imgcalc_codec::CodecError;
use imgcalc_shared::dataset::SIDE_MAX;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::Kind;
use imgcalc_shared::package::BadPackage;

use crate::image::FILE_BYTES_MAX;

/// Why a package cannot run, or an image has no answer.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot read {}: {cause}", path.display())]
    Read { path: PathBuf, cause: io::Error },
    #[error(transparent)]
    Package(#[from] BadPackage),
    #[error(
        "it needs the package of {0}, whose net answers first; keep the files that `imgcalc deploy` wrote together, under their names"
    )]
    EarlyStep(String),
    #[error("a model of the kind {} cannot have students, because its answers have no probabilities", .0.name())]
    NoProbabilities(Kind),
    #[error("a student can be added only to a plain model, with a package that describes just those two")]
    OtherStudent,
    #[error("the audit's share must be a number from 0 to 1, such as 0.01 for one image in a hundred")]
    AuditShare,
    #[error("the device must be cpu, cuda, or cuda:N for the GPU with number N")]
    UnknownDevice,
    #[error(
        "cannot load ONNX Runtime from {} (install it with `pip install 'onnxruntime>=1.19.2'`, and name the file \
         onnxruntime/capi/libonnxruntime.so.… in ORT_DYLIB_PATH, or with the host's --onnxruntime): {cause}", path.display()
    )]
    Library { path: PathBuf, cause: String },
    #[error(
        "cannot use the device cuda:{number}; it needs an NVIDIA GPU, cuDNN 9, and the library from \
         `pip install onnxruntime-gpu` with its version of CUDA; otherwise, use the device cpu: {cause}"
    )]
    Gpu { number: u8, cause: String },
    #[error(
        "ONNX Runtime cannot run a trial net; on a GPU, it needs cuDNN 9 in LD_LIBRARY_PATH, and one of the GPUs in \
         docs/guide/gpu.md: {cause}"
    )]
    Trial { cause: String },
    /// ONNX Runtime's own message.
    #[error("{0}")]
    Runtime(String),
    #[error("cannot start threads: {0}")]
    Threads(rayon::ThreadPoolBuildError),
    #[error(
        "its inputs are {}; export it with one input of float32, float16, uint8, int8 or int32, such as images × 3 × height × width",
        .0.join(", ")
    )]
    ModelInputs(Vec<String>),
    #[error("the model has no output {0:?}")]
    MissingOutput(String),
    #[error("the model's output {0:?} is not a number; check --mean, --std and --range")]
    NotANumber(String),
    #[error("the model's output {0:?} is infinite, not a finite number; check --mean, --std and --range")]
    Infinite(String),
    #[error("the outputs {} are not those of the kind {}: {cause}", outputs.join(", "), kind.name())]
    Outputs {
        outputs: Vec<String>,
        kind: Kind,
        cause: OutputError,
    },
    #[error("its net does not have one output per class")]
    Classes,
    #[error("its net does not return a box and a known class for each score")]
    Objects,
    #[error(transparent)]
    Input(#[from] InputError),
}

/// Why one image cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum InputError {
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error("it is not a regular file; for a folder, pass the files in it")]
    NotAFile,
    #[error("it has {0} bytes, but at most {FILE_BYTES_MAX} are allowed")]
    FileTooLarge(u64),
    /// The decoder's own message.
    #[error("{0}")]
    Undecodable(String),
    #[error(transparent)]
    Codec(#[from] CodecError),
    #[error("its columns cannot be read: {0}")]
    Column(#[from] imgcalc_codec::column::ColumnError),
    #[error("this net was deployed with --files, and takes only ordinary image files")]
    NeedsOrdinaryFile,
    #[error("this model's limit was not proved for converted images; send the original image files")]
    NeedsOriginal,
    #[error("it has {found} values, but the package's format has {needed}")]
    Values { found: usize, needed: usize },
    #[error("its images are {found}, but the net needs {needed}")]
    OtherFormat { found: String, needed: String },
    #[error("it was prepared for another net")]
    OtherNet,
    #[error("the model would get {}x{} pixels; the limit is {SIDE_MAX} a side", .0.height, .0.width)]
    TooManyPixels(Size),
    #[error("the picture is larger than the size that it is padded to")]
    BeyondPadding,
}

/// Why a model's outputs cannot be read as those of its kind.
#[derive(Clone, Copy, Debug, PartialEq, thiserror::Error)]
pub enum OutputError {
    #[error("their shapes do not fit, or a class is not a whole number from 0")]
    Shapes,
    #[error("their first axis must count the images; export the model for one image")]
    FirstAxis,
    #[error(
        "{0} is no probability; they may be logits (--scores logits), percentages (--scores percentages) or plain numbers (--tolerance)"
    )]
    Probability(f32),
    #[error("{0} is not the number of a class")]
    Class(f32),
    #[error("a score is above 1")]
    Score,
    #[error("the corners of the boxes are out of order")]
    Corners,
    #[error("the boxes lie far outside the picture")]
    Outside,
    #[error("the boxes have no area")]
    NoArea,
    #[error(
        "the boxes must be in pixels, but none of their numbers is above {0:.2}. They may be shares of the picture, or offsets from a grid \
         as in YOLOX; export the model with decoded boxes in pixels"
    )]
    NotPixels(f32),
    #[error(
        "the boxes must be shares of the picture, from 0 to 1, but their numbers reach {0:.0}; export the model with such boxes"
    )]
    NotShares(f32),
}

impl Error {
    /// The message without the advice for a GPU.
    pub fn cause(&self) -> String {
        match self {
            Error::Gpu { cause, .. } | Error::Trial { cause } | Error::Runtime(cause) => cause.trim().into(),
            other => other.to_string(),
        }
    }
}

impl<R> From<ort::Error<R>> for Error {
    fn from(error: ort::Error<R>) -> Error {
        Error::Runtime(error.to_string())
    }
}
