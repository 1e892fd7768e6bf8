// Sums tensors across the processes of a multi-device training, using libtorch's Gloo on CPUs and NCCL on GPUs.

#include "native.h"

#include <ATen/core/Tensor.h>
#include <algorithm>
#include <chrono>
#include <cstdint>
#include <dlfcn.h>
#include <memory>
#include <string>
#include <vector>

// The torch wheel has ProcessGroupGloo.hpp, but not Gloo's headers, which it includes. build.rs puts empty
// files in their place. libtorch holds all of these objects by pointer, so these declarations are enough.
namespace gloo {
struct Context {
    void setTimeout(std::chrono::milliseconds);
};
namespace rendezvous {
struct Store {
    virtual ~Store();
    virtual void set(const std::string &, const std::vector<char> &) = 0;
    virtual std::vector<char> get(const std::string &) = 0;
    virtual void wait(const std::vector<std::string> &) = 0;
    virtual void wait(const std::vector<std::string> &, const std::chrono::milliseconds &) = 0;
};
} // namespace rendezvous
namespace transport {
struct Device;
struct UnboundBuffer;
} // namespace transport
} // namespace gloo

#define USE_C10D_GLOO
#include <torch/csrc/distributed/c10d/FileStore.hpp>
#include <torch/csrc/distributed/c10d/ProcessGroupGloo.hpp>

namespace {

using Store = c10::intrusive_ptr<c10d::Store>;

// Processes wait for each other while the first one writes a checkpoint, which can block for as long as the base is
// unreachable. Gloo notices immediately if a process has exited.
constexpr std::chrono::hours PATIENCE(24);

struct Team {
    virtual ~Team() = default;
    virtual void sum(at::Tensor &tensor) = 0;
};

class OnCpus : public Team {
    c10::intrusive_ptr<c10d::ProcessGroupGloo> group;

  public:
    OnCpus(const Store &store, int number, int size) {
        auto options = c10d::ProcessGroupGloo::Options::create(PATIENCE);
        options->devices.push_back(c10d::ProcessGroupGloo::createDeviceForHostname("127.0.0.1"));
        group = c10::make_intrusive<c10d::ProcessGroupGloo>(store, number, size, options);
    }

    void sum(at::Tensor &tensor) override {
        std::vector<at::Tensor> tensors{tensor};
        group->allreduce(tensors)->wait();
    }
};

// The part of NCCL's C interface that is used here.
struct NcclId {
    char bytes[128];
};
using NcclComm = void *;
using GetUniqueId = int(NcclId *);
using CommInitRank = int(NcclComm *, int size, NcclId, int number);
using AllReduce = int(const void *from, void *to, size_t count, int type, int operation, NcclComm, void *stream);
using CommAbort = int(NcclComm);
using GetErrorString = const char *(int);

// Looks up an NCCL function at run time to avoid linking against NCCL, which libtorch's CUDA library has already loaded.
template <typename F> F *nccl(const char *name) {
    void *const found = dlsym(RTLD_DEFAULT, name);
    TORCH_CHECK(found != nullptr, "NCCL is missing, or has no function ", name);
    return reinterpret_cast<F *>(found);
}

void check_nccl(int result) {
    TORCH_CHECK(result == 0, "NCCL: ", nccl<GetErrorString>("ncclGetErrorString")(result));
}

int nccl_type(const at::Tensor &tensor) {
    switch (tensor.scalar_type()) {
    case at::kByte: return 1;
    case at::kLong: return 4;
    case at::kFloat: return 7;
    default: TORCH_CHECK(false, "cannot sum tensors of type ", tensor.scalar_type());
    }
}

class OnGpus : public Team {
    NcclComm comm = nullptr;
    AllReduce *all_reduce = nccl<AllReduce>("ncclAllReduce");
    CommAbort *abort = nccl<CommAbort>("ncclCommAbort");

  public:
    OnGpus(const Store &store, int number, int size) {
        NcclId id{};
        if (number == 0) {
            check_nccl(nccl<GetUniqueId>("ncclGetUniqueId")(&id));
            store->set("nccl", std::vector<uint8_t>(std::begin(id.bytes), std::end(id.bytes)));
        } else {
            const std::vector<uint8_t> bytes = store->get("nccl");
            TORCH_CHECK(bytes.size() == sizeof id.bytes, "NCCL's id has ", bytes.size(), " bytes");
            std::copy(bytes.begin(), bytes.end(), id.bytes);
        }
        check_nccl(nccl<CommInitRank>("ncclCommInitRank")(&comm, size, id, number));
    }

    // `ncclCommDestroy` would wait for processes that may have exited.
    ~OnGpus() override { abort(comm); }

    void sum(at::Tensor &tensor) override {
        constexpr int SUM = 0;
        // All of this crate's work is queued on the default stream, whose handle is null.
        void *const stream = nullptr;
        void *const data = tensor.data_ptr();
        check_nccl(all_reduce(data, data, tensor.numel(), nccl_type(tensor), SUM, comm, stream));
    }
};

} // namespace

// Joins the processes that use the same file, and waits for them.
extern "C" const char *imgcalc_team_join(const char *path, int number, int size, int cuda, Team **team) {
    return guarded([&] {
        const Store store = c10::make_intrusive<c10d::FileStore>(path, size);
        if (cuda) {
            *team = new OnGpus(store, number, size);
        } else {
            *team = new OnCpus(store, number, size);
        }
    });
}

// Replaces a contiguous tensor with its sum across all processes.
extern "C" const char *imgcalc_team_sum(Team *team, at::Tensor *tensor) {
    return guarded([&] { team->sum(*tensor); });
}

extern "C" void imgcalc_team_leave(Team *team) { delete team; }
