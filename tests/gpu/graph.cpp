// The stand-in's CUDA graphs. A replay runs the recorded CPU kernels again, on the same memory and with the same host values.

struct GraphNode {
    std::string name;
    std::function<std::vector<Tensor>()> kernel;
    std::vector<Tensor> results;
    // The memory of the arguments. A real graph has a pool that no other tensor uses.
    std::vector<c10::Storage> kept;
};

namespace {

using Nodes = std::vector<GraphNode>;
thread_local Nodes *capturing;

// For work that makes the host wait, or reads its memory.
void refuse_in_capture() { TORCH_CHECK(!capturing, "CUDA error: operation not permitted when stream is capturing"); }

bool is_optimiser(const std::string &name) { return name == "_fused_sgd_" || name == "_fused_adamw_"; }

void end_step() {
    static const int step_ms = std::stoi(setting("STANDIN_STEP_MS", "0"));
    usleep(1000 * step_ms);
    report("step");
}

} // namespace

// As libtorch's headers declare them, so that the compiler gives them the real symbols.
enum cudaStreamCaptureMode {};

namespace c10::cuda {
struct CUDAStream {
    void *stream() const;
};
void *CUDAStream::stream() const { return nullptr; }
} // namespace c10::cuda

extern "C" int cudaStreamBeginCapture(void *, cudaStreamCaptureMode) { return 1; }

namespace at::cuda {

struct CUDAGraph {
    Nodes nodes;
    CUDAGraph(bool);
    ~CUDAGraph();
    void capture_begin(c10::MempoolId_t, cudaStreamCaptureMode);
    void capture_end();
    void replay();
};

CUDAGraph::CUDAGraph(bool) {}

CUDAGraph::~CUDAGraph() {}

void CUDAGraph::capture_begin(c10::MempoolId_t, cudaStreamCaptureMode) {
    TORCH_CHECK(current_stream != 0, "CUDA graphs must be captured on a non-default stream.");
    capturing = &nodes;
}

void CUDAGraph::capture_end() {
    capturing = nullptr;
    TORCH_CHECK(setting("STANDIN_GRAPH") != "refused", "CUDA error: operation failed due to a previous error during capture");
    report("capture");
}

void CUDAGraph::replay() {
    ::launch("graph");
    const at::AutoDispatchBelowADInplaceOrView below;
    for (const GraphNode &node : nodes) {
        if (is_optimiser(node.name) && setting("STANDIN_GRAPH") == "wrong") continue;
        const std::vector<Tensor> results = node.kernel();
        for (size_t at = 0; at < results.size(); ++at)
            if (results[at].defined() && !results[at].is_alias_of(node.results[at])) node.results[at].copy_(results[at]);
    }
    end_step();
}

} // namespace at::cuda
