//! ONNX Runtime, and the devices on which it runs nets.

use crate::Error;
use crate::devices::side_by_side;
use crate::model::{ImageInput, ModelSession};
use crate::net::{Net, Reading};
use crate::session::{OpenSessions, Session};
use imgcalc_shared::dataset::Truth;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::model::Model;
use imgcalc_shared::package::{Normalisation, Package, Precision, one_convolution};
use ort::environment::Environment;
use ort::ep::CUDA;
use ort::ep::cuda::ConvAlgorithmSearch;
use ort::session::builder::SessionBuilder;
use ort::value::Tensor;
use serde::Serialize;
use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::{Arc, Mutex, PoisonError};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Device {
    Cpu,
    /// The NVIDIA GPU with this number.
    Cuda(u8),
}

/// What a net computes with on a GPU.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Numbers {
    /// All 32 bits, without which one of our own nets would not give the answers that were tested.
    Exact,
    /// A model gets TF32, as it does by default.
    Tf32,
    /// Tensor cores need the channels of a pixel side by side. What remains in floats gets TF32.
    Float16,
}

#[derive(Clone, Debug)]
pub struct Runtime {
    environment: Environment,
    /// The CPU, or some GPUs. A batch runs on one of them.
    devices: Vec<Device>,
    /// Number of threads for each net.
    threads: usize,
    /// Whether batches have one of a few sizes, as on a GPU.
    keeps_shape: bool,
    /// Whether a GPU's convolutions are chosen as ONNX Runtime does by default. That delays the first batch of every shape.
    searches_algorithms: bool,
    /// On a GPU, a file that is opened again shares the session that it has.
    sessions: Arc<OpenSessions>,
}

impl fmt::Display for Device {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Device::Cpu => f.write_str("cpu"),
            Device::Cuda(number) => write!(f, "cuda:{number}"),
        }
    }
}

impl FromStr for Device {
    type Err = Error;

    fn from_str(text: &str) -> Result<Device, Self::Err> {
        let device = match text {
            "cpu" => Some(Device::Cpu),
            "cuda" => Some(Device::Cuda(0)),
            _ => text
                .strip_prefix("cuda:")
                .and_then(|number| number.parse().ok())
                .map(Device::Cuda),
        };
        device.ok_or(Error::UnknownDevice)
    }
}

impl Runtime {
    /// Loads ONNX Runtime from this file, or else from the one in ORT_DYLIB_PATH, or from the system's library search path. A process
    /// keeps the first library that it loads. Fails if it cannot use the device.
    pub fn load(library: Option<&Path>, device: Device, threads: usize) -> Result<Runtime, Error> {
        let runtime = Runtime {
            environment: environment(library)?,
            devices: vec![device],
            threads,
            keeps_shape: device != Device::Cpu,
            searches_algorithms: false,
            sessions: Arc::default(),
        };
        runtime.builder(device, Numbers::Exact)?;
        Ok(runtime)
    }

    /// The same library on these GPUs, which have passed [`Runtime::check_gpus`]. Without any, it is unchanged.
    pub fn on_gpus(self, numbers: &[u8]) -> Runtime {
        if numbers.is_empty() {
            return self;
        }
        Runtime {
            devices: numbers.iter().copied().map(Device::Cuda).collect(),
            keeps_shape: true,
            sessions: Arc::default(),
            ..self
        }
    }

    /// Runs a tiny net. Only that shows whether cuDNN loads, and whether the runtime has kernels for the GPU.
    pub fn check(&self) -> Result<(), Error> {
        self.devices.iter().try_for_each(|device| self.check_on(*device))
    }

    /// The same on each of these GPUs, all at once.
    pub fn check_gpus(&self, numbers: &[u8]) -> Vec<Result<(), Error>> {
        side_by_side(numbers, |number| self.check_on(Device::Cuda(*number)))
    }

    fn check_on(&self, device: Device) -> Result<(), Error> {
        let run = || {
            let pictures = Tensor::from_array(([1, 1, 4, 4], vec![0.0_f32; 16]))?;
            self.builder(device, Numbers::Exact)?
                .commit_from_memory(&one_convolution())?
                .run(ort::inputs![pictures])?;
            Ok(())
        };
        run().map_err(|why: Error| Error::Trial { cause: why.cause() })
    }

    /// The same runtime with another number of threads for each net.
    pub fn with_threads(self, threads: usize) -> Runtime {
        Runtime { threads, ..self }
    }

    /// The same runtime with the batches of a GPU, whatever its device. For tests.
    pub fn with_gpu_batches(self) -> Runtime {
        Runtime {
            keeps_shape: true,
            ..self
        }
    }

    /// The same runtime with all of ONNX Runtime's defaults for a model on a GPU, as in a user's own code.
    pub fn with_defaults(self) -> Runtime {
        Runtime {
            searches_algorithms: true,
            ..self
        }
    }

    /// Whether it has the batches of a GPU.
    pub fn has_gpu_batches(&self) -> bool {
        self.keeps_shape
    }

    /// Checks the file of a package, and prepares its net for running.
    pub fn open(&self, file: &[u8]) -> Result<Net, Error> {
        let package = Package::open(file)?;
        self.open_described(file, package)
    }

    /// The same for an ONNX file that would have this description in a package.
    pub fn open_described(&self, file: &[u8], package: Package) -> Result<Net, Error> {
        if let Some(model) = package.model.clone() {
            return Net::of_model(self.open_model_for(file, &model)?, model, package);
        }
        self.open_graph(file, package, Reading::AsPackaged)
    }

    /// The same for a student, whose predictions are read like those of its model.
    pub fn open_student(&self, file: &[u8], model: &Model) -> Result<Net, Error> {
        self.open_graph(file, Package::open(file)?, Reading::like(model)?)
    }

    fn open_graph(&self, file: &[u8], package: Package, reading: Reading) -> Result<Net, Error> {
        let is_student = reading != Reading::AsPackaged;
        let is_staged = !is_student && package.variant.finds == Truth::Classes;
        let numbers = if package.variant.precision == Precision::Float16 {
            Numbers::Float16
        } else {
            Numbers::Exact
        };
        let open = || {
            if self.devices != [Device::Cpu] {
                match self.session(file, numbers, |builder| Ok(builder.with_disable_cpu_fallback()?)) {
                    Ok(session) => return Ok(session),
                    // ONNX Runtime always computes shapes on the CPU, and transformers and detectors need some.
                    Err(why) => {
                        tracing::warn!(package = package.name, "some operators run on the CPU: {why}")
                    }
                }
            }
            self.session(file, numbers, |builder| {
                // A student's spinning threads would take the cores from the next step.
                Ok(if is_student {
                    builder.with_intra_op_spinning(false)?
                } else {
                    builder
                })
            })
        };
        let session = self.shared(file, ("graph", is_student), || {
            open().map(|session| if is_staged { session.staged() } else { session })
        })?;
        Ok(Net::new(session, package, reading))
    }

    /// Prepares a user's ONNX file for running, with any preprocessing.
    pub fn open_model(&self, file: &[u8]) -> Result<ModelSession, Error> {
        ModelSession::new(self.shared(file, "model", || self.model_session(file))?, None)
    }

    /// The same for this model's normalisation only. A GPU then gets the pixels as bytes, if the file allows that.
    pub fn open_model_for(&self, file: &[u8], model: &Model) -> Result<ModelSession, Error> {
        let input = self.keeps_shape.then(|| ImageInput::of_floats(file)).flatten();
        let normalisation = Normalisation::of(model);
        // Shrunk variants are timed in turns, and together they have more shapes than a session keeps plans for.
        let session = self.shared(file, (normalisation, model.rules.shrink), || {
            // An old set of operators may lack one that is needed.
            let changed = input
                .as_ref()
                .and_then(|input| input.taking_pixels(file, normalisation));
            let opened = changed.and_then(|changed| self.model_session(&changed).ok());
            opened.map_or_else(|| self.model_session(file), Ok)
        })?;
        ModelSession::new(session, input.map(|input| (input, normalisation)))
    }

    fn model_session(&self, file: &[u8]) -> Result<Session, Error> {
        self.session(file, Numbers::Tf32, |builder| {
            // Spinning threads would take the cores from the codecs, which run between the batches.
            let builder = builder.with_intra_op_spinning(false)?;
            // A model could name any file below the working directory as one of its arrays.
            Ok(builder.with_config_entry(
                "session.model_external_initializers_file_folder_path",
                "/dev/null",
            )?)
        })
    }

    /// `settings` stands for all that `open` does besides opening the file.
    fn shared(
        &self,
        file: &[u8],
        settings: impl Serialize,
        open: impl FnOnce() -> Result<Session, Error>,
    ) -> Result<Arc<Session>, Error> {
        if !self.keeps_shape {
            return open().map(Arc::new);
        }
        let key = Digest::of_value(&(Digest::of(file), settings, self.searches_algorithms));
        self.sessions.get_or_open(key, open)
    }

    fn session(
        &self,
        file: &[u8],
        numbers: Numbers,
        configure: impl Fn(SessionBuilder) -> Result<SessionBuilder, Error> + Sync,
    ) -> Result<Session, Error> {
        Session::open(&self.devices, self.keeps_shape, |device| {
            Ok(configure(self.builder(device, numbers)?)?.commit_from_memory(file)?)
        })
    }

    fn builder(&self, device: Device, numbers: Numbers) -> Result<SessionBuilder, Error> {
        let builder = ort::session::Session::builder(&self.environment)?
            .with_intra_threads(self.threads)?
            // After a run, its threads would spin for tens of milliseconds, and slow down every other net.
            .with_config_entry("session.force_spinning_stop", "1")?;
        let Device::Cuda(number) = device else {
            return Ok(builder);
        };
        let cuda = CUDA::default()
            .with_device_id(number.into())
            .with_tf32(numbers != Numbers::Exact)
            .with_prefer_nhwc(numbers == Numbers::Float16);
        let cuda = if self.searches_algorithms {
            cuda
        } else {
            cuda.with_conv_algorithm_search(ConvAlgorithmSearch::Heuristic)
        };
        let builder = builder.with_execution_providers([cuda.build().error_on_failure()]);
        builder.map_err(|why| Error::Gpu {
            number,
            cause: why.to_string(),
        })
    }
}

/// It is kept for good, because a process cannot make a second one.
fn environment(library: Option<&Path>) -> Result<Environment, Error> {
    static LOADED: Mutex<Option<Environment>> = Mutex::new(None);
    let mut loaded = LOADED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(environment) = &*loaded {
        return Ok(environment.clone());
    }
    let named = library
        .map(PathBuf::from)
        .or_else(|| std::env::var_os("ORT_DYLIB_PATH").map(PathBuf::from));
    let path = named.unwrap_or("libonnxruntime.so".into());
    let builder = ort::init_from(path.clone()).map_err(|why| Error::Library {
        path,
        cause: why.to_string(),
    })?;
    Ok(loaded.insert(builder.with_telemetry(false).build()?).clone())
}
