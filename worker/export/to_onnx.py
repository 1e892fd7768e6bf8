"""Exports a TorchScript net to ONNX with PyTorch's exporter, for pictures of one size and batches of any.

The exporter cannot read the branches and loops of most scripts. So the script is run, and the operators that it calls are recorded
and replayed for the exporter. What does not depend on the pictures, such as resized position embeddings or attention masks, becomes a
constant. Two recordings with different batches show which numbers depend on the batch size.
"""

import dataclasses
import io
from typing import Any

import torch
from net_sources import Refused
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils._pytree import tree_flatten, tree_leaves, tree_unflatten

# The same as in shared/src/package/onnx.rs.
OPSET = 17
# The batch of the first recording. The second has one more image.
IMAGES = 2


@dataclasses.dataclass
class Call:
    operator: Any
    #: The leaves of its arguments, and how they are nested.
    arguments: list[Any]
    nesting: Any
    results: list[Any]


class Recording(TorchDispatchMode):  # type: ignore[misc]
    """One run of a script. It keeps all tensors, so their ids stay unique."""

    def __init__(self, script: torch.jit.ScriptModule, pictures: torch.Tensor) -> None:
        super().__init__()
        self.pictures = pictures
        self.calls: list[Call] = []
        # Without autograd, operators such as layer_norm arrive whole.
        with torch.inference_mode(), torch.jit.optimized_execution(False), self:
            self.logits = script(pictures)

    def __torch_dispatch__(self, operator: Any, _: Any, args: Any = (), kwargs: Any = None) -> Any:
        result = operator(*args, **(kwargs or {}))
        arguments, nesting = tree_flatten((args, kwargs or {}))
        # Sizes and other numbers appear in the arguments of later calls.
        if any(isinstance(leaf, torch.Tensor) for leaf in tree_leaves(result)):
            self.calls.append(Call(operator, arguments, nesting, tree_leaves(result)))
        return result


class Replay(torch.nn.Module):  # type: ignore[misc]
    def __init__(self, script: torch.jit.ScriptModule, shape: list[int]) -> None:
        super().__init__()
        self.run, larger = (Recording(script, torch.randn(images, *shape)) for images in (IMAGES, IMAGES + 1))
        if [call.operator for call in self.run.calls] != [call.operator for call in larger.calls]:
            raise Refused("the net runs other operators for other images")
        #: The calls that depend on the pictures, with what each image adds to each argument.
        self.calls: list[tuple[Call, list[int]]] = []
        self.constants: dict[int, str] = {}
        varying = {id(self.run.pictures)}
        for call, other in zip(self.run.calls, larger.calls, strict=True):
            growth = [b - a if isinstance(a, int) else 0 for a, b in zip(call.arguments, other.arguments, strict=True)]
            tensors = [argument for argument in call.arguments if isinstance(argument, torch.Tensor)]
            # These read only the type of their tensor.
            is_new = call.operator.__name__.startswith("new_")
            if not any(growth) and (is_new or varying.isdisjoint(map(id, tensors))):
                continue
            for tensor in tensors:
                if id(tensor) not in varying:
                    name = self.constants.setdefault(id(tensor), f"constant{len(self.constants)}")
                    self.register_buffer(name, tensor.detach().clone())
            varying.update(map(id, call.results))
            self.calls.append((call, growth))

    def forward(self, pictures: torch.Tensor) -> torch.Tensor:
        values = {key: getattr(self, name) for key, name in self.constants.items()} | {id(self.run.pictures): pictures}
        for call, growth in self.calls:
            name = call.operator.overloadpacket.__name__
            arguments = [values.get(id(argument), argument) for argument in call.arguments]
            if name in ("view", "reshape") and sum(map(bool, growth)) == 1:
                # A constant shape lets runtimes fuse more.
                sides = zip(call.results[0].shape, growth[1:], strict=True)
                results = arguments[0].reshape([-1 if step else side for side, step in sides])
            else:
                pairs = zip(arguments, growth, strict=True)
                grown = [value + step * (pictures.size(0) - IMAGES) if step else value for value, step in pairs]
                args, kwargs = tree_unflatten(grown, call.nesting)
                # The tracer follows a size only through PyTorch's Python functions.
                function = getattr(torch, name, None) or getattr(torch.Tensor, name) if any(growth) else call.operator
                results = function(*args, **kwargs)
            values.update(zip(map(id, call.results), tree_leaves(results), strict=True))
        return values[id(self.run.logits)]


def exported(script_file: bytes, weights: dict[str, torch.Tensor], shape: list[int]) -> bytes:
    """The graph from `pictures`, each of this shape, to `logits`. `weights` replace the script's own."""
    script = torch.jit.load(io.BytesIO(script_file), map_location="cpu").eval()
    for name, parameter in script.named_parameters():
        parameter.data = weights.get(name, parameter.data)
    file = io.BytesIO()
    torch.onnx.export(
        Replay(script, shape),
        (torch.zeros(IMAGES, *shape),),
        file,
        dynamo=False,
        opset_version=OPSET,
        input_names=["pictures"],
        output_names=["logits"],
        dynamic_axes={"pictures": {0: "images"}, "logits": {0: "images"}},
    )
    return file.getvalue()
