//! Engine errors, grouped by how a caller reacts to them.

use imgcalc_shared::field::FieldError;
use imgcalc_shared::net::NetError;
use imgcalc_shared::task::{Failure, FailureClass};
use tch::TchError;

/// Why a training or measurement did not finish.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// The training diverged: the hyper-parameters do not suit the net and the data.
    #[error("the training failed numerically at epoch {epoch}, step {step}: {evidence}")]
    Numeric {
        /// Numbered from 1.
        epoch: u32,
        /// Within the epoch, numbered from 1.
        step: u64,
        /// What was observed, and what to do about it.
        evidence: String,
    },
    /// The bytes given as weights are damaged or belong to another net.
    #[error("bad weights: {0}")]
    BadWeights(String),
    /// The bytes given as a checkpoint are damaged or belong to another training.
    #[error("bad checkpoint: {0}")]
    BadCheckpoint(String),
    /// A newer release wrote the weights, the checkpoint or the script. Another worker may be able to read it.
    #[error("{0}")]
    Newer(String),
    /// The samples, the net or the hyper-parameters contradict each other or exceed a limit.
    #[error("bad data: {0}")]
    BadData(String),
    #[error("stopped on request")]
    Stopped,
    #[error("out of memory: {0}")]
    OutOfMemory(String),
    /// The GPU or its driver is not working.
    #[error("this machine's GPU cannot be used: {0}; `imgcalc doctor` checks it and its driver")]
    Device(String),
    #[error("images cannot be read: {0}")]
    Images(String),
    #[error("a checkpoint could not be stored: {0}")]
    Checkpoint(String),
    /// Another process in a multi-device training has probably exited.
    #[error("the processes on the other devices are not responding: {0}")]
    Team(String),
    #[error("libtorch: {0}")]
    Torch(String),
}

impl From<FieldError> for EngineError {
    fn from(error: FieldError) -> Self {
        EngineError::BadData(error.to_string())
    }
}

impl From<NetError> for EngineError {
    fn from(error: NetError) -> Self {
        EngineError::BadData(error.to_string())
    }
}

impl From<TchError> for EngineError {
    fn from(error: TchError) -> Self {
        let text = match error {
            TchError::Torch(text) => text,
            other => other.to_string(),
        };
        // The first line is the reason. The rest is libtorch's stack trace.
        let reason = text.lines().next().unwrap_or_default().to_string();
        EngineError::of_resources(&reason, &reason).unwrap_or(EngineError::Torch(reason))
    }
}

impl EngineError {
    /// The error with this `reason`, if libtorch's `text` says that memory has run out or that the GPU has failed.
    pub fn of_resources(text: &str, reason: &str) -> Option<EngineError> {
        if is_out_of_memory(text) {
            return Some(EngineError::OutOfMemory(reason.into()));
        }
        is_device_failure(text).then(|| EngineError::Device(reason.into()))
    }
}

/// Whether libtorch reports that it has run out of memory.
fn is_out_of_memory(text: &str) -> bool {
    let lower = text.to_lowercase();
    let phrases = [
        "out of memory",
        "not enough memory",
        "can't allocate memory",
        "cannot allocate memory",
        "cublas_status_alloc_failed",
        "cudnn_status_alloc_failed",
        "_allocation_failed",
        // cuDNN has no algorithm whose workspace fits.
        "unable to find an engine",
    ];
    phrases.iter().any(|phrase| lower.contains(phrase))
}

/// Whether libtorch reports that the GPU or its driver is missing or broken, as opposed to an error in the code
/// that runs on it.
fn is_device_failure(text: &str) -> bool {
    let lower = text.to_lowercase();
    let phrases = [
        "busy or unavailable",
        "cublas_status_not_initialized",
        "cuda driver error",
        "cuda driver initialization failed",
        "cuda driver version is insufficient",
        "cuda error: initialization error",
        "cuda error: unknown error",
        "cuda unknown error",
        "cudnn_status_not_initialized",
        "driver shutting down",
        "driver/library version mismatch",
        "invalid device ordinal",
        "launch timed out",
        "no cuda gpus are available",
        "no cuda-capable device",
        "no kernel image is available",
        "no nvidia driver",
        "system not yet initialized",
        "uncorrectable ecc error",
        "uncorrectable nvlink error",
        "unspecified launch failure",
        "unsupported display driver",
    ];
    phrases.iter().any(|phrase| lower.contains(phrase))
}

impl From<EngineError> for Failure {
    fn from(error: EngineError) -> Self {
        let class = match error {
            EngineError::Numeric { .. } => FailureClass::Numeric,
            EngineError::BadWeights(_) | EngineError::BadCheckpoint(_) | EngineError::BadData(_) => {
                FailureClass::BadData
            }
            EngineError::Stopped => FailureClass::Preempted,
            EngineError::OutOfMemory(_) => FailureClass::OutOfMemory,
            EngineError::Device(_) => FailureClass::Machine,
            EngineError::Checkpoint(_) | EngineError::Images(_) | EngineError::Newer(_) => {
                FailureClass::Storage
            }
            EngineError::Team(_) => FailureClass::WorkerLost,
            EngineError::Torch(_) => FailureClass::Application,
        };
        Failure::new(class, error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tch::{Device, Kind, Tensor};

    #[test]
    fn a_failed_allocation_is_out_of_memory() {
        let error = Tensor::f_zeros([1_i64 << 50], (Kind::Float, Device::Cpu)).unwrap_err();
        assert!(matches!(EngineError::from(error), EngineError::OutOfMemory(_)));
    }

    #[test]
    fn a_broken_gpu_is_a_failure_of_the_machine_and_an_error_in_the_code_is_not() {
        let class = |text: &str| Failure::from(EngineError::from(TchError::Torch(text.into()))).class;
        for text in [
            "CUDA error: no CUDA-capable device is detected",
            "CUDA driver version is insufficient for CUDA runtime version",
            "Found no NVIDIA driver on your system.",
            "CUDA error: uncorrectable ECC error encountered",
            "CUDA error: CUDA-capable device(s) is/are busy or unavailable",
            "CUDA error: uncorrectable NVLink error detected during the execution",
            "CUDA error: unspecified launch failure",
            "CUDA error: the launch timed out and was terminated",
        ] {
            assert_eq!(class(text), FailureClass::Machine, "{text}");
        }
        for text in [
            "CUDA error: CUBLAS_STATUS_ALLOC_FAILED when calling `cublasCreate(handle)`",
            "cuDNN error: CUDNN_STATUS_INTERNAL_ERROR_DEVICE_ALLOCATION_FAILED",
            "FIND was unable to find an engine to execute this computation",
        ] {
            assert_eq!(class(text), FailureClass::OutOfMemory, "{text}");
        }
        for text in ["CUDA error: device-side assert triggered", "shapes differ"] {
            assert_eq!(class(text), FailureClass::Application, "{text}");
        }
    }

    #[test]
    fn another_failure_of_libtorch_keeps_its_reason() {
        let (a, b) = (
            Tensor::from_slice(&[1.0_f32; 2]),
            Tensor::from_slice(&[1.0_f32; 3]),
        );
        let error = EngineError::from(a.f_mul(&b).unwrap_err());
        assert!(
            matches!(&error, EngineError::Torch(reason) if reason.contains("size of tensor")),
            "{error}"
        );
    }
}
