//! ONNX Runtime, and the device on which it runs nets.

use crate::model::ModelSession;
use crate::net::Net;
use anyhow::Context;
use imgcalc_shared::package::{Package, one_convolution};
use ort::environment::Environment;
use ort::ep::CUDA;
use ort::ep::cuda::ConvAlgorithmSearch;
use ort::session::Session;
use ort::session::builder::SessionBuilder;
use ort::value::Tensor;
use std::path::Path;
use std::str::FromStr;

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
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Device, Self::Err> {
        let device = match text {
            "cpu" => Some(Device::Cpu),
            "cuda" => Some(Device::Cuda(0)),
            _ => text
                .strip_prefix("cuda:")
                .and_then(|number| number.parse().ok())
                .map(Device::Cuda),
        };
        device.ok_or("must be cpu, cuda, or cuda:N for the GPU with number N")
    }
}

impl Runtime {
    /// Loads ONNX Runtime from this file, or from the system's library search path. Fails if it cannot use the device.
    pub fn load(library: Option<&Path>, device: Device, threads: usize) -> anyhow::Result<Runtime> {
        let library = library.unwrap_or(Path::new("libonnxruntime.so"));
        let loaded = ort::init_from(library).with_context(|| {
            format!(
                "cannot load ONNX Runtime from {} (install it with `pip install 'onnxruntime>=1.19.2'`, and pass the file \
                 onnxruntime/capi/libonnxruntime.so.… with --onnxruntime)",
                library.display()
            )
        })?;
        let runtime = Runtime {
            environment: loaded.build()?,
            device,
            threads,
            keeps_shape: device != Device::Cpu,
        };
        runtime.builder()?;
        Ok(runtime)
    }

    /// The same library on another device. A process can load it only once.
    pub fn on(&self, device: Device) -> anyhow::Result<Runtime> {
        let runtime = Runtime {
            environment: self.environment.clone(),
            device,
            threads: self.threads,
            keeps_shape: device != Device::Cpu,
        };
        runtime.builder()?;
        Ok(runtime)
    }

    /// Runs a tiny net. Only that shows whether cuDNN loads, and whether the runtime has kernels for the GPU.
    pub fn check(&self) -> anyhow::Result<()> {
        let run = || {
            let pictures = Tensor::from_array(([1, 1, 4, 4], vec![0.0_f32; 16]))?;
            self.builder()?
                .commit_from_memory(&one_convolution())?
                .run(ort::inputs![pictures])?;
            anyhow::Ok(())
        };
        run().context("ONNX Runtime cannot run a trial net; on a GPU, it needs cuDNN 9 in LD_LIBRARY_PATH, and one of the GPUs in docs/guide/gpu.md")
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
    pub fn open(&self, file: &[u8]) -> anyhow::Result<Net> {
        let package = Package::open(file)?;
        if let Some(model) = package.model.clone() {
            return Ok(Net::of_model(self.open_model(file)?, model, package));
        }
        if self.device != Device::Cpu {
            let strict = self.builder()?.with_disable_cpu_fallback();
            match strict.map_err(ort::Error::<()>::from)?.commit_from_memory(file) {
                Ok(session) => return Ok(Net::new(session, package, self.keeps_shape)),
                // ONNX Runtime always computes shapes on the CPU, and transformers and detectors need some.
                Err(why) => tracing::warn!(package = package.name, "some operators run on the CPU: {why}"),
            }
        }
        Ok(Net::new(
            self.builder()?.commit_from_memory(file)?,
            package,
            self.keeps_shape,
        ))
    }

    /// Prepares a user's ONNX file for running.
    pub fn open_model(&self, file: &[u8]) -> anyhow::Result<ModelSession> {
        // Spinning threads would take the cores from the codecs, which run between the batches.
        let builder = self.builder()?.with_intra_op_spinning(false);
        // A model could name any file below the working directory as one of its arrays.
        let builder = builder.map_err(ort::Error::<()>::from)?.with_config_entry(
            "session.model_external_initializers_file_folder_path",
            "/dev/null",
        );
        ModelSession::new(
            builder
                .map_err(ort::Error::<()>::from)?
                .commit_from_memory(file)?,
            self.keeps_shape,
        )
    }

    fn builder(&self) -> anyhow::Result<SessionBuilder> {
        let builder = Session::builder(&self.environment)?.with_intra_threads(self.threads);
        let builder = builder.map_err(ort::Error::<()>::from)?;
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
        builder.map_err(ort::Error::<()>::from).with_context(|| {
            format!(
                "cannot use --device cuda:{number}; it needs an NVIDIA GPU, CUDA 13, cuDNN 9, and the library from \
                 `pip install onnxruntime-gpu`, passed with --onnxruntime; otherwise, use --device cpu"
            )
        })
    }
}
