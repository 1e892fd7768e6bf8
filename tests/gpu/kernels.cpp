// The stand-in's operators.

namespace {

// ---- Running CPU kernels on device tensors ----

Tensor on(DispatchKey key, c10::Storage storage, const Tensor &like) {
    Tensor made = at::detail::make_tensor<c10::TensorImpl>(std::move(storage), c10::DispatchKeySet(key), like.dtype());
    made.unsafeGetTensorImpl()->set_sizes_and_strides(like.sizes(), like.strides(), like.storage_offset());
    return made;
}

// The CPU aliases of one call's device tensors. Tensors that share a storage get aliases that share one too.
class Call {
    std::string name;
    std::vector<std::pair<Tensor, Tensor>> tensors;
    std::map<c10::StorageImpl *, c10::Storage> to_host, to_device;
    std::optional<c10::Device> device;
    bool has_host_tensor = false;
    at::AutoDispatchBelowADInplaceOrView below;

  public:
    explicit Call(std::string name) : name(std::move(name)) {}

    Tensor host(const Tensor &tensor, bool may_be_on_host = false) {
        if (!tensor.defined()) return tensor;
        if (tensor.is_cuda()) {
            TORCH_CHECK(device.value_or(tensor.device()) == tensor.device(),
                        "Expected all tensors to be on the same device, but found two GPUs in ", name);
            device = tensor.device();
        } else {
            has_host_tensor |= !may_be_on_host && !tensor.unsafeGetTensorImpl()->is_wrapped_number();
        }
        if (device && has_host_tensor) note("MIXED %s", name.c_str());
        TORCH_CHECK(!(device && has_host_tensor),
                    "Expected all tensors to be on the same device, but found at least two devices, cuda:0 and cpu! (in ", name, ")");
        if (!tensor.is_cuda()) return tensor;
        for (auto &[original, alias] : tensors)
            if (original.is_same(tensor)) return alias;
        const c10::Storage &storage = tensor.storage();
        c10::Storage &alias = to_host[storage.unsafeGetStorageImpl()];
        if (!alias) {
            alias = c10::Storage({}, storage.nbytes(), {untagged(storage.data()), c10::kCPU}, c10::GetCPUAllocator(), true);
            to_device[alias.unsafeGetStorageImpl()] = storage;
        }
        return tensors.emplace_back(tensor, on(DispatchKey::CPU, alias, tensor)).second;
    }
    Maybe host(const Maybe &tensor) { return tensor ? Maybe(host(*tensor)) : tensor; }

    // `kernel` holds aliases, and returns its results. Unlike on a GPU, it also runs during a capture.
    std::vector<Tensor> run(std::function<std::vector<Tensor>()> kernel) {
        std::vector<Tensor> results = kernel();
        if (capturing) {
            capturing->push_back({name, std::move(kernel), results, {}});
            for (auto &[alias, storage] : to_device) capturing->back().kept.push_back(storage);
        }
        return results;
    }

    // Passes on what the kernel did to the sizes of an argument that it may write to.
    void update(const Tensor &written) {
        for (auto &[original, alias] : tensors) {
            if (!original.is_same(written)) continue;
            if (alias.storage().data() != untagged(original.storage().data())) {
                original.storage().set_data_ptr_noswap(adopt(alias.storage()));
                original.storage().set_nbytes(alias.storage().nbytes());
            }
            if (alias.sizes() != original.sizes() || alias.strides() != original.strides())
                original.unsafeGetTensorImpl()->set_sizes_and_strides(alias.sizes(), alias.strides(), alias.storage_offset());
        }
    }

    Tensor result(const Tensor &tensor) {
        if (!tensor.defined()) return tensor;
        for (auto &[original, alias] : tensors)
            if (alias.is_same(tensor)) return original;
        c10::Storage &storage = to_device[tensor.storage().unsafeGetStorageImpl()];
        if (!storage) storage = c10::Storage({}, tensor.storage().nbytes(), adopt(tensor.storage()), &memory, true);
        return on(DispatchKey::CUDA, storage, tensor);
    }
};

bool among(const std::string &name, std::initializer_list<const char *> names) {
    return std::any_of(names.begin(), names.end(), [&](const char *one) { return name == one; });
}

// What CUDA's kernels refuse although the CPU's accept it.
void check_cuda_rules(const std::string &name, c10::ArrayRef<c10::IValue> arguments) {
    if (among(name, {"mm", "bmm", "addmm", "baddbmm", "mv", "addmv", "dot"}))
        TORCH_CHECK(arguments[0].toTensor().is_floating_point(), "\"", name, "_cuda\" not implemented for integers");
    if (is_optimiser(name)) {
        std::vector<std::vector<Tensor>> lists;
        for (int at = 0; at < (name == "_fused_sgd_" ? 3 : 4); ++at)
            if (auto list = arguments[at].toTensorVector(); !list.empty()) lists.push_back(list);
        const std::vector<at::TensorList> views(lists.begin(), lists.end());
        TORCH_CHECK(lists.empty() || at::native::check_fast_path_restrictions(views),
                    "params, grads and states must have same dtype, device, and layout");
    }
    if (among(name, {"_adaptive_avg_pool2d_backward", "adaptive_max_pool2d_backward", "nll_loss2d_forward",
                     "grid_sampler_2d_backward", "upsample_bicubic2d_backward", "histc"}))
        at::globalContext().alertNotDeterministic(name + "_cuda");
}

void on_cpu(const c10::OperatorHandle &op, torch::jit::Stack *stack) {
    const c10::FunctionSchema &schema = op.schema();
    const std::string name = schema.name().substr(strlen("aten::"));
    const size_t count = schema.arguments().size(), first = stack->size() - count;
    check_cuda_rules(name, torch::jit::last(*stack, count));
    const bool takes_host_scalars = op.hasTag(at::Tag::pointwise) ||
        among(name, {"fill_", "masked_fill_", "_index_put_impl_", "where", "eq_", "threshold_backward"});
    Call call(name);
    std::vector<Tensor> written;
    for (size_t at = 0; at < count; ++at) {
        c10::IValue &value = (*stack)[first + at];
        const c10::AliasInfo *info = schema.arguments()[at].alias_info();
        const bool writes = info && info->isWrite();
        if (value.isTensor()) {
            const Tensor tensor = value.toTensor();
            if (!tensor.defined()) continue;
            if (writes) written.push_back(tensor);
            value = call.host(tensor, takes_host_scalars && !writes && tensor.dim() == 0);
        } else if (value.isTensorList()) {
            c10::List<Tensor> list;
            for (const Tensor &tensor : value.toTensorVector()) list.push_back(call.host(tensor));
            value = list;
        } else if (value.isList()) { // indices, which may be on the host; isOptionalTensorList() misses TorchScript's lists
            c10::impl::GenericList list = value.toList().copy();
            for (size_t nth = 0; nth < list.size(); ++nth)
                if (list.get(nth).isTensor()) list.set(nth, call.host(list.get(nth).toTensor(), true));
            value = list;
        } else if (value.isDevice()) {
            value = c10::Device(c10::kCPU);
        }
    }
    if (among(name, {"_local_scalar_dense", "equal", "nonzero", "masked_select"})) {
        fail_if_due(nullptr, 0);
        refuse_in_capture();
        ++counts.items;
        trace("WAIT " + name);
    } else {
        launch(name);
    }
    const auto returned = std::make_shared<torch::jit::Stack>();
    call.run([op, returned, arguments = torch::jit::pop(*stack, count)] {
        op.redispatchBoxed(c10::DispatchKeySet(DispatchKey::CPU), &(*returned = arguments));
        std::vector<Tensor> results;
        for (const c10::IValue &value : *returned) {
            if (value.isTensor()) results.push_back(value.toTensor());
            if (value.isTensorList())
                for (const Tensor &tensor : value.toTensorVector()) results.push_back(tensor);
        }
        return results;
    });
    stack->insert(stack->end(), returned->begin(), returned->end());
    for (const Tensor &tensor : written) call.update(tensor);
    for (size_t at = first; at < stack->size(); ++at) {
        c10::IValue &value = (*stack)[at];
        if (value.isTensor()) {
            value = call.result(value.toTensor());
        } else if (value.isTensorList()) {
            c10::List<Tensor> list;
            for (const Tensor &tensor : value.toTensorVector()) list.push_back(call.result(tensor));
            value = list;
        }
    }
    if (is_optimiser(name) && !capturing) end_step();
}

// For kernels that only change sizes and strides.
void as_it_is(const c10::OperatorHandle &op, torch::jit::Stack *stack) {
    op.redispatchBoxed(c10::DispatchKeySet(DispatchKey::CPU), stack);
}

// ---- Kernels of their own ----

template <typename T> using Or = std::optional<T>;

Tensor filled_if_deterministic(Tensor made) {
    if (at::globalContext().deterministicAlgorithms() && at::globalContext().deterministicFillUninitializedMemory() && made.numel())
        made.fill_(made.is_floating_point() ? at::Scalar(NAN) : at::Scalar(1));
    return made;
}

Tensor empty(IntArrayRef size, Or<at::ScalarType> kind, Or<at::Layout>, Or<at::Device> device, Or<bool>, Or<at::MemoryFormat> format) {
    at::globalContext().lazyInitDevice(c10::kCUDA);
    const c10::DeviceGuard guard(device.value_or(gpu()));
    return filled_if_deterministic(
        at::detail::empty_generic(size, &memory, c10::DispatchKeySet(DispatchKey::CUDA), c10::dtype_or_default(kind), format));
}

Tensor empty_strided(IntArrayRef size, IntArrayRef stride, Or<at::ScalarType> kind, Or<at::Layout>, Or<at::Device> device, Or<bool>) {
    at::globalContext().lazyInitDevice(c10::kCUDA);
    const c10::DeviceGuard guard(device.value_or(gpu()));
    return filled_if_deterministic(
        at::detail::empty_strided_generic(size, stride, &memory, c10::DispatchKeySet(DispatchKey::CUDA), c10::dtype_or_default(kind)));
}

const Tensor &resize(const Tensor &self, IntArrayRef size, Or<at::MemoryFormat> format) {
    Call call("resize_");
    call.host(self).resize_(size, format);
    call.update(self);
    return self;
}

Tensor &copy(Tensor &to, const Tensor &from, bool non_blocking) {
    fail_if_due(nullptr, 0);
    if (to.numel() == 0) return to;
    if (to.is_cuda() != from.is_cuda()) refuse_in_capture();
    if (to.is_cuda() && from.is_cuda()) {
        launch(to.scalar_type() == from.scalar_type() ? "copy_" : "copy_ (cast)");
    } else if (to.is_cuda()) {
        // Without non_blocking, libtorch follows the copy with cudaStreamSynchronize.
        const bool is_async = non_blocking && Pinned::has(from.storage().data());
        ++(is_async ? counts.uploads_async : counts.uploads);
        counts.upload_bytes += to.nbytes();
        if (to.scalar_type() == at::kByte) note_once("uploads bytes");
        trace((is_async ? "upload " : "WAIT upload ") + std::to_string(to.nbytes()));
    } else {
        ++counts.downloads;
        counts.download_bytes += to.nbytes();
        trace("WAIT download " + std::to_string(to.nbytes()));
    }
    Call call("copy_");
    call.run([to = call.host(to, true), from = call.host(from, true)] { return std::vector{to.copy_(from)}; });
    return to;
}

// Like tensor cores, convolutions add in 32 bits and round the sums. Most CPUs are very slow in 16 bits.
Tensor wide(const Tensor &tensor) { return tensor.element_size() == 2 ? tensor.to(at::kFloat) : tensor; }

// As in libtorch's cuDNN wrappers, both operands are first copied to a common layout if they are not in it.
Tensor convolve(const char *name, const Tensor &input, const Tensor &weight, const Maybe &bias, IntArrayRef stride,
                IntArrayRef padding, IntArrayRef dilation, int64_t groups, at::MemoryFormat format) {
    counts.weight_copies += !weight.is_contiguous(format);
    const Tensor x = input.contiguous(format), w = weight.contiguous(format);
    launch(name);
    Call call(name);
    const auto kernel = [=, x = call.host(x), w = call.host(w), b = call.host(bias.value_or(Tensor())), stride = stride.vec(),
                         padding = padding.vec(), dilation = dilation.vec()] {
        const Tensor made = at::convolution(wide(x), wide(w), b.defined() ? wide(b) : b, stride, padding, dilation, false, {0, 0}, groups);
        return std::vector{made.to(x.scalar_type()).contiguous(format)};
    };
    return call.result(call.run(kernel)[0]);
}

std::tuple<Tensor, Tensor> convolve_back(const char *name, const Tensor &input, const Tensor &gradient, const Tensor &weight,
                                         IntArrayRef stride, IntArrayRef padding, IntArrayRef dilation, int64_t groups,
                                         std::array<bool, 2> wanted, at::MemoryFormat format) {
    const Tensor g = gradient.contiguous(format), x = input.contiguous(format), w = wanted[0] ? weight.contiguous(format) : weight;
    launch(name, wanted[0] + wanted[1]);
    Call call(name);
    const auto made = call.run([=, g = call.host(g), x = call.host(x), w = call.host(w), stride = stride.vec(), padding = padding.vec(),
                                dilation = dilation.vec()] {
        // The default layout, because oneDNN can write out of bounds with few channels in the other.
        auto plain = [](const Tensor &tensor) { return wide(tensor).clone(at::MemoryFormat::Contiguous); };
        auto [of_input, of_weight, unused] = at::convolution_backward(plain(g), plain(x), plain(w), std::nullopt, stride, padding,
                                                                      dilation, false, {0, 0}, groups, {wanted[0], wanted[1], false});
        auto laid_out = [&](const Tensor &made, bool is_wanted) { return is_wanted ? made.to(x.scalar_type()).clone(format) : Tensor(); };
        return std::vector{laid_out(of_input, wanted[0]), laid_out(of_weight, wanted[1])};
    });
    return {call.result(made[0]), call.result(made[1])};
}

Tensor cudnn_convolution(const Tensor &input, const Tensor &weight, IntArrayRef padding, IntArrayRef stride, IntArrayRef dilation,
                         int64_t groups, bool benchmark, bool deterministic, bool tf32) {
    note_once(c10::str("cudnn ", input.scalar_type(), " benchmark=", benchmark, " deterministic=", deterministic,
                       " gradients=", at::GradMode::is_enabled(), " tf32=", tf32));
    return convolve("cudnn_convolution", input, weight, {}, stride, padding, dilation, groups,
                    at::native::cudnn_conv_suggest_memory_format(input, weight));
}

std::tuple<Tensor, Tensor> cudnn_convolution_backward(const Tensor &input, const Tensor &gradient, const Tensor &weight,
                                                      IntArrayRef padding, IntArrayRef stride, IntArrayRef dilation,
                                                      int64_t groups, bool, bool, bool, std::array<bool, 2> wanted) {
    return convolve_back("cudnn_convolution_backward", input, gradient, weight, stride, padding, dilation, groups, wanted,
                         at::native::cudnn_conv_suggest_memory_format(input, weight));
}

Tensor depthwise(const Tensor &input, const Tensor &weight, IntArrayRef, const Maybe &bias, IntArrayRef stride,
                 IntArrayRef padding, IntArrayRef dilation) {
    return convolve("_conv_depthwise2d", input, weight, bias, stride, padding, dilation, input.size(1), at::MemoryFormat::Contiguous);
}

std::tuple<Tensor, Tensor> depthwise_backward(const Tensor &gradient, const Tensor &input, const Tensor &weight, IntArrayRef,
                                              IntArrayRef stride, IntArrayRef padding, IntArrayRef dilation, std::array<bool, 2> wanted) {
    return convolve_back("_conv_depthwise2d_backward", input, gradient, weight, stride, padding, dilation, input.size(1), wanted,
                         at::MemoryFormat::Contiguous);
}

std::tuple<Tensor, Tensor, Tensor, Tensor> cudnn_batch_norm(const Tensor &input, const Tensor &weight, const Maybe &bias, const Maybe &mean,
                                                            const Maybe &variance, bool trains, double momentum, double epsilon) {
    launch("cudnn_batch_norm");
    Call call("cudnn_batch_norm");
    const auto made = call.run([=, x = call.host(input), w = call.host(weight), b = call.host(bias), mean = call.host(mean),
                                variance = call.host(variance)] {
        auto [made, saved_mean, saved_scale] = at::native_batch_norm(x, w, b, mean, variance, trains, momentum, epsilon);
        return std::vector{made, saved_mean, saved_scale};
    });
    return {call.result(made[0]), call.result(made[1]), call.result(made[2]), call.result(at::empty({0}, at::kByte))};
}

std::tuple<Tensor, Tensor, Tensor> cudnn_batch_norm_backward(const Tensor &input, const Tensor &gradient, const Tensor &weight,
                                                             const Maybe &mean, const Maybe &variance, const Maybe &saved_mean,
                                                             const Maybe &saved_scale, double epsilon, const Tensor &) {
    launch("cudnn_batch_norm_backward");
    Call call("cudnn_batch_norm_backward");
    const auto made = call.run([=, g = call.host(gradient), x = call.host(input), w = call.host(weight), mean = call.host(mean),
                                variance = call.host(variance), saved_mean = call.host(saved_mean), saved_scale = call.host(saved_scale)] {
        auto [a, b, c] = at::native_batch_norm_backward(g, x, w, mean, variance, saved_mean, saved_scale, true, epsilon, {true, true, true});
        return std::vector{a, b, c};
    });
    return {call.result(made[0]), call.result(made[1]), call.result(made[2])};
}

// Names of the operators for which the real library has a kernel; build.sh takes them from the headers.
const char *const WITH_CUDA_KERNEL[] = {
#include "cuda_ops.inc"
};

const bool registered = [] {
    c10::impl::registerDeviceGuard(c10::kCUDA, new Guard);
    c10::SetAllocator(c10::kCUDA, &memory);
    at::native::cudnn_convolution_backward_stub.set_cuda_dispatch_ptr(cudnn_convolution_backward);
    at::native::conv_depthwise2d_backward_stub.set_cuda_dispatch_ptr(depthwise_backward);
    auto &library = *new torch::Library(torch::Library::IMPL, "aten", DispatchKey::CUDA, __FILE__, __LINE__);
    library.impl("empty.memory_format", TORCH_FN(empty));
    library.impl("empty_strided", TORCH_FN(empty_strided));
    library.impl("resize_", TORCH_FN(resize));
    library.impl("copy_", TORCH_FN(copy));
    library.impl("cudnn_convolution", TORCH_FN(cudnn_convolution));
    library.impl("_conv_depthwise2d", TORCH_FN(depthwise));
    library.impl("cudnn_batch_norm", TORCH_FN(cudnn_batch_norm));
    library.impl("cudnn_batch_norm_backward", TORCH_FN(cudnn_batch_norm_backward));
    // One kernel per operator, not a backend fallback: libtorch would prefer its composite kernels to a fallback.
    const std::set<std::string> real(std::begin(WITH_CUDA_KERNEL), std::end(WITH_CUDA_KERNEL));
    auto &dispatcher = c10::Dispatcher::singleton();
    for (const c10::OperatorName &full : dispatcher.getAllOpNames()) {
        const auto op = dispatcher.findSchema(full);
        if (!op || full.name.rfind("aten::", 0) != 0) continue;
        if (!op->hasKernelForDispatchKey(DispatchKey::CPU) || op->hasKernelForDispatchKey(DispatchKey::CUDA)) continue;
        const std::string name = full.name.substr(strlen("aten::"));
        std::string header = name;
        if (header.rfind("__", 0) == 0) header = header.substr(2 + (header[2] == 'i'));
        while (header.back() == '_') header.pop_back();
        if (!real.count(header)) continue;
        const bool is_view = among(name, {"as_strided", "view", "_reshape_alias", "unfold", "set_", "is_set_to"});
        library.impl(c10::toString(full).c_str(), is_view ? torch::CppFunction::makeFromBoxedFunction<as_it_is>()
                                                          : torch::CppFunction::makeFromBoxedFunction<on_cpu>());
    }
    return true;
}();

} // namespace
