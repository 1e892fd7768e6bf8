//! ONNX Runtime, and the device on which it runs nets.

use anyhow::Context;
use ort::environment::Environment;
use ort::ep::CUDA;
use ort::ep::cuda::ConvAlgorithmSearch;
use ort::session::Session;
use ort::session::builder::SessionBuilder;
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
                "cannot load ONNX Runtime from {} (install it with `pip install onnxruntime`, and pass the file \
                 onnxruntime/capi/libonnxruntime.so.… with --onnxruntime)",
                library.display()
            )
        })?;
        let runtime = Runtime {
            environment: loaded.build()?,
            device,
            threads,
        };
        runtime.builder()?;
        Ok(runtime)
    }

    /// Prepares the net in an ONNX file for running.
    pub(crate) fn session(&self, file: &[u8]) -> anyhow::Result<Session> {
        Ok(self.builder()?.commit_from_memory(file)?)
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
        let builder = builder.and_then(SessionBuilder::with_disable_cpu_fallback);
        builder.map_err(ort::Error::<()>::from).with_context(|| {
            format!(
                "cannot use --device cuda:{number}; it needs an NVIDIA GPU, CUDA, cuDNN, and the library from \
                 `pip install onnxruntime-gpu`, passed with --onnxruntime; otherwise, use --device cpu"
            )
        })
    }
}
