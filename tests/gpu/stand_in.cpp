// A stand-in for libtorch_cuda.so. It lets a program take its CUDA branches on a machine without a GPU.
//
// "Device" memory is host memory whose address has bit 62 set, so that a read on the host crashes. Every operator that
// has a CUDA kernel checks the devices of its arguments, and then runs the CPU kernel on aliases of the same memory.
// Everything above the kernels is the real libtorch: autograd's device threads, autocast, the choice of cuDNN, pinning.
//
//   STANDIN_GPUS=1             GPUs in the machine; CUDA_VISIBLE_DEVICES selects among them
//   STANDIN_MODEL=NAME         their model
//   STANDIN_CAPABILITY=7       their compute capability; from 8 on, they have bfloat16
//   STANDIN_DRIVER=13000       the newest CUDA that the driver supports
//   STANDIN_MIB=81920          memory of each; "a,b" gives each GPU its own size
//   STANDIN_STEP_MS=0          a delay in each optimiser step, so that a small training lasts long without using the CPU
//   STANDIN_LOG=FOLDER         one file per process, with counts after each optimiser step and each synchronize()
//   STANDIN_TRACE=1            also logs every launch
//   STANDIN_FAIL=N:TEXT        launch N and all later work fail with this text, as after a fatal CUDA error
//   STANDIN_FAIL_SYNC=N:TEXT   the same from the Nth synchronize() on
//   STANDIN_GRAPH=refused      no graph can be captured; "wrong": a replay leaves out the optimiser's kernel
//   STANDIN_FAIL_GPU=N         failures happen on this GPU only
//
// It is synchronous, so it finds no races, and its times mean nothing.

#include <ATen/ATen.h>
#include <ATen/CPUGeneratorImpl.h>
#include <ATen/EmptyTensor.h>
#include <ATen/core/dispatch/Dispatcher.h>
#include <ATen/detail/CUDAHooksInterface.h>
#include <ATen/native/ConvUtils.h>
#include <ATen/native/ForeachUtils.h>
#include <c10/core/CPUAllocator.h>
#include <c10/core/CachingDeviceAllocator.h>
#include <c10/core/impl/alloc_cpu.h>
#include <torch/library.h>

#include <atomic>
#include <fcntl.h>
#include <map>
#include <mutex>
#include <set>
#include <sys/mman.h>
#include <unistd.h>

// One unit, so that libtorch's headers are parsed only once.
#include "settings.h"

#include "device.cpp"
#include "graph.cpp"
#include "kernels.cpp"
#include "nccl.cpp"
