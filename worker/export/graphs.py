"""Reads, runs and joins ONNX graphs, whatever has exported them."""

import itertools
import json
import math
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy as np
import onnx
import onnx.inliner
import onnxruntime
from numpy.typing import NDArray
from onnx import helper, numpy_helper

# The same as in shared/src/package/onnx.rs.
OPSET = 17
IR_VERSION = 8
# The same as in shared/src/model.rs: the most that protobuf can hold.
MODEL_BYTES_MAX = (2 << 30) - 1
#: The inputs of one run, by name.
Run = dict[str, NDArray[Any]]


def read_runs(shapes: Path, values: Path) -> list[Run]:
    """`shapes` lists each run's names and shapes. The values stay on disk until they are used."""
    rest: NDArray[Any] = np.memmap(values, "<f4", "r")
    runs: list[Run] = []
    for inputs in json.loads(shapes.read_bytes()):
        runs.append({})
        for name, shape in inputs:
            own, rest = np.split(rest, [math.prod(shape)])
            runs[-1][name] = own.reshape(shape)
    return runs


def input_types(model: onnx.ModelProto) -> dict[str, Any]:
    return {value.name: helper.tensor_dtype_to_np_dtype(value.type.tensor_type.elem_type) for value in model.graph.input}


def typed(run: Run, types: dict[str, Any]) -> Run:
    return {name: np.asarray(run[name] if kind.kind == "f" else run[name].round(), kind) for name, kind in types.items()}


def session(file: bytes) -> onnxruntime.InferenceSession:
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    options.log_severity_level = 4
    return onnxruntime.InferenceSession(file, options, providers=["CPUExecutionProvider"])


def nested(graph: onnx.GraphProto) -> Iterator[onnx.GraphProto]:
    """A graph, and all its branches and loops."""
    yield graph
    for node in graph.node:
        for attribute in node.attribute:
            if attribute.HasField("g"):
                yield from nested(attribute.g)


def check_size(weight_bytes: int) -> None:
    if weight_bytes > MODEL_BYTES_MAX:
        raise ValueError(
            f"a model may have at most 2 GiB, and its weights take at least {weight_bytes / 2**30:.2f} GiB; "
            "use a smaller one, or an ONNX file with float16 or int8 weights"
        )


def joined(file: str) -> bytes:
    """A model together with the weights that it keeps in other files. Their size is checked before they are read."""
    model = onnx.load(file, load_external_data=False)
    arrays = [array for graph in nested(model.graph) for array in graph.initializer]
    arrays += [attribute.t for graph in nested(model.graph) for node in graph.node for attribute in node.attribute]

    def size(array: onnx.TensorProto) -> int:
        # The length is optional.
        stated = {entry.key: entry.value for entry in array.external_data}.get("length")
        return int(stated or math.prod(array.dims) * helper.tensor_dtype_to_np_dtype(array.data_type).itemsize)

    check_size(Path(file).stat().st_size + sum(size(array) for array in arrays if array.external_data))
    return bytes(onnx.load(file).SerializeToString())


def opset(model: onnx.ModelProto) -> int:
    return max(int(entry.version) for entry in model.opset_import if entry.domain in ("", "ai.onnx"))


def replace(field: Any, items: list[Any]) -> None:
    del field[:]
    field.extend(items)


def opened(file: bytes, opset_min: int = OPSET) -> onnx.ModelProto:
    """A model without local functions, and without weights among its inputs, which runtimes cannot treat as constants."""
    model = onnx.load_from_string(file)
    weights = {array.name for array in model.graph.initializer}
    replace(model.graph.input, [value for value in model.graph.input if value.name not in weights])
    model.ir_version = max(model.ir_version, IR_VERSION)
    if model.functions:
        model = onnx.inliner.inline_local_functions(model, convert_version=True)
    # Tools that make a batch dynamic often leave these shapes as they were.
    del model.graph.value_info[:]
    if opset(model) >= opset_min:
        return model
    try:
        newer = onnx.version_converter.convert_version(model, opset_min)
    except (RuntimeError, onnx.version_converter.ConvertError) as error:
        raise ValueError(f"opset {opset(model)} cannot become {opset_min}; export the model with {OPSET}: {error}") from error
    del newer.graph.value_info[:]
    # The converter fills in shapes.
    replace(newer.graph.output, list(model.graph.output))
    return newer


class Builder:
    """Adds nodes to a graph. All new names come from `names`, which its branches share."""

    def __init__(self, graph: onnx.GraphProto, names: Iterator[str] | None = None) -> None:
        taken = {value.name.split("/")[0] for value in [*graph.input, *graph.output]}
        self.graph = graph
        self.names: Iterator[str] = names or (f"v{nth}" for nth in itertools.count() if f"v{nth}" not in taken)

    def constant(self, value: Any) -> str:
        """Python's numbers become float32 and int64."""
        array = np.asarray(value)
        name = next(self.names)
        kind = {"f": np.float32, "i": np.int64}[array.dtype.kind]
        self.graph.initializer.append(numpy_helper.from_array(array.astype(kind), name))
        return name

    def several(self, count: int, operator: str, *inputs: Any, **attributes: Any) -> list[str]:
        """Adds a node with `count` outputs. Inputs are names or constants."""
        names = [value if isinstance(value, str) else self.constant(value) for value in inputs]
        outputs = list(itertools.islice(self.names, count))
        self.graph.node.append(helper.make_node(operator, names, outputs, outputs[0], **attributes))
        return outputs

    def __call__(self, operator: str, *inputs: Any, **attributes: Any) -> str:
        return self.several(1, operator, *inputs, **attributes)[0]

    def branch(self) -> "Builder":
        return Builder(onnx.GraphProto(name=next(self.names)), self.names)

    def returning(self, values: list[str]) -> onnx.GraphProto:
        self.graph.output.extend(onnx.ValueInfoProto(name=self("Identity", value)) for value in values)
        return self.graph

    def insert(self, graph: onnx.GraphProto, inputs: dict[str, str]) -> dict[str, str]:
        """Moves the contents of another graph into this one, and returns the new names of its outputs."""
        prefix = next(self.names)
        outputs = [value.name for value in graph.output]

        def renamed(name: str) -> str:
            return name and inputs.get(name, f"{prefix}/{name}")

        for part in nested(graph):
            del part.value_info[:]
            for value in [*part.input, *part.output, *part.initializer, *(array.values for array in part.sparse_initializer)]:
                value.name = renamed(value.name)
            for node in part.node:
                node.name = next(self.names)
                node.input[:] = map(renamed, list(node.input))
                node.output[:] = map(renamed, list(node.output))
        for field in ("node", "initializer", "sparse_initializer"):
            getattr(self.graph, field).extend(getattr(graph, field))
            graph.ClearField(field)
        return {name: renamed(name) for name in outputs}
