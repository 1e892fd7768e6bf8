//! ONNX Runtime, and the device on which it runs nets.

use crate::Error;
use crate::batches::Sessions;
use crate::model::ModelSession;
use crate::net::{Net, Reading};
use imgcalc_shared::model::Model;
use imgcalc_shared::package::{Package, one_convolution};
use ort::environment::Environment;
use ort::ep::CUDA;
use ort::ep::cuda::ConvAlgorithmSearch;
use ort::session::Session;
use ort::session::builder::SessionBuilder;
use ort::value::Tensor;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::{Mutex, PoisonError};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Device {
    Cpu,
    /// The NVIDIA GPU with this number.
    Cuda(u8),
}

#[derive(Clone, Debug)]
pub struct Runtime {
    environment: Environment,
    device: Device,
    /// Number of threads for each net.
    threads: usize,
    /// Whether batches have one of a few sizes, as on a GPU.
    keeps_shape: bool,
    /// Whether a GPU's convolutions are chosen as ONNX Runtime does by default. That delays the first batch of every shape.
    searches_algorithms: bool,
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
            device,
            threads,
            keeps_shape: device != Device::Cpu,
            searches_algorithms: false,
        };
        runtime.builder(false)?;
        Ok(runtime)
    }

    /// The same library on another device.
    pub fn on(&self, device: Device) -> Result<Runtime, Error> {
        Runtime::load(None, device, self.threads)
    }

    /// Runs a tiny net. Only that shows whether cuDNN loads, and whether the runtime has kernels for the GPU.
    pub fn check(&self) -> Result<(), Error> {
        let run = || {
            let pictures = Tensor::from_array(([1, 1, 4, 4], vec![0.0_f32; 16]))?;
            self.builder(false)?
                .commit_from_memory(&one_convolution())?
                .run(ort::inputs![pictures])?;
            Ok(())
        };
        run().map_err(|why: Error| Error::Trial {
            cause: why.to_string(),
        })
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

    pub fn device(&self) -> Device {
        self.device
    }

    /// Checks the file of a package, and prepares its net for running.
    pub fn open(&self, file: &[u8]) -> Result<Net, Error> {
        let package = Package::open(file)?;
        self.open_described(file, package)
    }

    /// The same for an ONNX file that would have this description in a package.
    pub fn open_described(&self, file: &[u8], package: Package) -> Result<Net, Error> {
        if let Some(model) = package.model.clone() {
            return Net::of_model(self.open_model(file)?, model, package);
        }
        self.open_graph(file, package, Reading::AsPackaged)
    }

    /// The same for a student, whose predictions are read like those of its model.
    pub fn open_student(&self, file: &[u8], model: &Model) -> Result<Net, Error> {
        self.open_graph(file, Package::open(file)?, Reading::like(model)?)
    }

    fn open_graph(&self, file: &[u8], package: Package, reading: Reading) -> Result<Net, Error> {
        let name = package.name.clone();
        let sessions = self.sessions(file, move |runtime, file| {
            if runtime.device != Device::Cpu {
                match runtime
                    .builder(false)?
                    .with_disable_cpu_fallback()?
                    .commit_from_memory(file)
                {
                    Ok(session) => return Ok(session),
                    // ONNX Runtime always computes shapes on the CPU, and transformers and detectors need some.
                    Err(why) => tracing::warn!(package = name, "some operators run on the CPU: {why}"),
                }
            }
            let mut builder = runtime.builder(false)?;
            if reading != Reading::AsPackaged {
                // A student's spinning threads would take the cores from the next step.
                builder = builder.with_intra_op_spinning(false)?;
            }
            Ok(builder.commit_from_memory(file)?)
        })?;
        Ok(Net::new(sessions, package, reading))
    }

    /// Prepares a user's ONNX file for running.
    pub fn open_model(&self, file: &[u8]) -> Result<ModelSession, Error> {
        ModelSession::new(self.sessions(file, |runtime, file| {
            // Spinning threads would take the cores from the codecs, which run between the batches.
            let builder = runtime.builder(true)?.with_intra_op_spinning(false);
            // A model could name any file below the working directory as one of its arrays.
            let builder = builder?.with_config_entry(
                "session.model_external_initializers_file_folder_path",
                "/dev/null",
            );
            Ok(builder?.commit_from_memory(file)?)
        })?)
    }

    fn sessions(
        &self,
        file: &[u8],
        open: impl Fn(&Runtime, &[u8]) -> Result<Session, Error> + Send + Sync + 'static,
    ) -> Result<Sessions, Error> {
        let first = open(self, file)?;
        if !self.keeps_shape {
            return Ok(Sessions::one(first));
        }
        let runtime = self.clone();
        let file = file.to_vec();
        Ok(Sessions::for_each_size(
            first,
            Box::new(move || open(&runtime, &file)),
        ))
    }

    /// A model gets TF32 on a GPU, as it does by default. With fewer digits, our own nets would not give the answers that were measured.
    fn builder(&self, allows_tf32: bool) -> Result<SessionBuilder, Error> {
        let builder = Session::builder(&self.environment)?.with_intra_threads(self.threads)?;
        let Device::Cuda(number) = self.device else {
            return Ok(builder);
        };
        let cuda = CUDA::default()
            .with_device_id(number.into())
            .with_tf32(allows_tf32);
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
