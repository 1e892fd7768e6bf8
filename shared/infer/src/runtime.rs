//! ONNX Runtime, and the device on which it runs nets.

use crate::Error;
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

#[derive(Debug)]
pub struct Runtime {
    environment: Environment,
    device: Device,
    /// Number of threads for each net.
    threads: usize,
    /// Whether batches keep one shape. On a GPU, every change of shape plans all convolutions again.
    keeps_shape: bool,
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
        };
        runtime.builder()?;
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
            self.builder()?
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

    pub fn device(&self) -> Device {
        self.device
    }

    /// Checks the file of a package, and prepares its net for running.
    pub fn open(&self, file: &[u8]) -> Result<Net, Error> {
        let package = Package::open(file)?;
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
        if self.device != Device::Cpu {
            match self
                .builder()?
                .with_disable_cpu_fallback()?
                .commit_from_memory(file)
            {
                Ok(session) => return Ok(Net::new(session, package, reading, self.keeps_shape)),
                // ONNX Runtime always computes shapes on the CPU, and transformers and detectors need some.
                Err(why) => tracing::warn!(package = package.name, "some operators run on the CPU: {why}"),
            }
        }
        let mut builder = self.builder()?;
        if reading != Reading::AsPackaged {
            // A student's spinning threads would take the cores from the next step.
            builder = builder.with_intra_op_spinning(false)?;
        }
        Ok(Net::new(
            builder.commit_from_memory(file)?,
            package,
            reading,
            self.keeps_shape,
        ))
    }

    /// Prepares a user's ONNX file for running.
    pub fn open_model(&self, file: &[u8]) -> Result<ModelSession, Error> {
        // Spinning threads would take the cores from the codecs, which run between the batches.
        let builder = self.builder()?.with_intra_op_spinning(false);
        // A model could name any file below the working directory as one of its arrays.
        let builder = builder?.with_config_entry(
            "session.model_external_initializers_file_folder_path",
            "/dev/null",
        );
        ModelSession::new(builder?.commit_from_memory(file)?, self.keeps_shape)
    }

    fn builder(&self) -> Result<SessionBuilder, Error> {
        let builder = Session::builder(&self.environment)?.with_intra_threads(self.threads)?;
        let Device::Cuda(number) = self.device else {
            return Ok(builder);
        };
        let cuda = CUDA::default()
            .with_device_id(number.into())
            // With fewer digits, the answers would differ from those that were measured.
            .with_tf32(false)
            // The default search would delay the first batch of every size.
            .with_conv_algorithm_search(ConvAlgorithmSearch::Heuristic);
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
