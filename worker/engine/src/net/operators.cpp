// Takes the operators that read and write files out of TorchScript.

#include "../native.h"

#include <torch/csrc/jit/runtime/operator.h>

extern "C" const char *imgcalc_remove_file_operators() {
    return guarded([] {
        for (const char *name : {"aten::from_file", "aten::save"}) {
            // A copy, because the list shrinks.
            const auto overloads = torch::jit::getAllOperatorsFor(c10::Symbol::fromQualString(name));
            for (const auto &overload : overloads) torch::jit::deregisterOperator(overload->schema());
        }
    });
}
