"""What timm and transformers do to an image before a model gets it, in the words of `imgcalc find --model`."""

import dataclasses
from collections.abc import Callable
from typing import Any

import numpy as np
import torch
from PIL import Image

#: By Pillow's numbers.
FILTERS = {0: "nearest", 1: "lanczos", 2: "bilinear", 3: "bicubic"}
#: ConvNeXt's processor stretches pictures from this side on.
CROPPED_BELOW = 384
# The same as in worker/src/add/model/pattern.rs.
PATTERN_SIZE = (371, 500)
PATTERN_STRIDE = 97


@dataclasses.dataclass
class Preprocessing:
    #: The library's own code. It gives channels x rows x columns.
    run: Callable[[Image.Image], torch.Tensor]
    #: `resize` and `filter`; either is None if it is not known. With `padded`, `run` leaves the padding out.
    geometry: dict[str, Any]

    def colours(self) -> dict[str, Any]:
        """Measured on plain pictures, because some processors do more than their settings say."""

        def middle(colour: str) -> torch.Tensor:
            values = self.run(Image.new("RGB", (256, 256), colour)).double()
            return values[:, values.shape[1] // 2, values.shape[2] // 2].expand(3)

        def rounded(values: torch.Tensor) -> list[float]:
            return [float(f"{value:.6g}") + 0.0 for value in values.tolist()]

        black = middle("black")
        std = 1 / (middle("white") - black)
        red = (middle("red") - black) * std
        return {"range": 1, "mean": rounded(-black * std), "std": rounded(std), "bgr": bool(red[2] > red[0] + 0.5)}

    def settings(self) -> dict[str, Any]:
        """With some of the values for a test pattern, against which the worker checks its own preprocessing."""
        values = self.run(pattern())
        size = {"height": values.shape[1], "width": values.shape[2]}
        return self.geometry | self.colours() | {"size": size, "expected": values.flatten()[::PATTERN_STRIDE].tolist()}


def pattern() -> Image.Image:
    row, column, channel = np.indices((*PATTERN_SIZE, 3))
    return Image.fromarray((column * (channel + 1) + 2 * row + 90 * ((column // 37 + row // 29) % 2)).astype(np.uint8))


def of_timm(trained: dict[str, Any]) -> Preprocessing:
    """`trained` is the model's `pretrained_cfg`."""
    import timm

    config = timm.data.resolve_data_config(trained)
    transform = timm.data.create_transform(**config)
    channels, height, width = config["input_size"]
    frame = {"center": "crop", "squash": "squash"}.get(config["crop_mode"])
    resize = f"{frame}-{int(height / config['crop_pct'])}" if frame and height == width else None
    geometry = {"resize": resize, "filter": config["interpolation"] if config["interpolation"] in FILTERS.values() else None}
    return Preprocessing(lambda image: transform(image.convert("L" if channels == 1 else "RGB")), geometry)


def of_processor(processor: Any) -> Preprocessing:
    """For an image processor of transformers."""
    name = FILTERS.get(getattr(processor, "resample", -1))
    if name in ("bilinear", "bicubic") and getattr(processor, "backend", None) == "torchvision":
        name = f"torch-{name}"
    mode = "L" if np.shape(getattr(processor, "image_mean", [])) == (1,) else "RGB"
    geometry: dict[str, Any] = {"resize": frame_of(processor), "filter": name}
    options: dict[str, Any] = {"return_tensors": "pt"}
    if padded := padding_of(processor):
        geometry["padded"] = padded
        options["do_pad"] = False
    if "spatial_shapes" in processor.model_input_names:
        return Preprocessing(lambda image: joined(processor(image.convert(mode), **options), processor.patch_size), geometry)
    return Preprocessing(lambda image: processor(image.convert(mode), **options)["pixel_values"][0], geometry)


def joined(inputs: Any, side: int) -> torch.Tensor:
    """The picture that the processor of SigLIP 2 NaFlex has cut into patches."""
    rows, columns = inputs["spatial_shapes"][0].tolist()
    patches = inputs["pixel_values"][0][: rows * columns].reshape(rows, columns, side, side, -1)
    return patches.permute(4, 0, 2, 1, 3).reshape(-1, rows * side, columns * side)


def of_pose_processor(saved: dict[str, Any]) -> dict[str, Any]:
    """It cuts out the boxes that a detector has found, so it says nothing about how a whole image is resized."""
    colours = {"range": 1, "mean": saved.get("image_mean"), "std": saved.get("image_std"), "bgr": False}
    is_usual = saved and saved.get("do_rescale", True) and saved.get("do_normalize", True)
    return (colours if is_usual else {}) | ({"size": sides_of(saved["size"])} if "size" in saved else {})


def sides_of(size: Any) -> dict[str, int]:
    return {side: size.get(side) for side in ("height", "width")}


def padding_of(processor: Any) -> dict[str, int] | None:
    """The size up to which a detector's processor adds zeros, on the right and below."""
    size = getattr(processor, "pad_size", None)
    if not (size and getattr(processor, "do_pad", False) and "pixel_mask" in processor.model_input_names):
        return None
    return None if processor.do_resize and sides_of(size) == sides_of(processor.size) else sides_of(size)


def frame_of(processor: Any) -> str | None:
    if not getattr(processor, "do_resize", False):
        return "none"
    family = type(processor).__name__.partition("ImageProcessor")[0]
    if family == "GLPN":
        return f"multiple-{processor.size_divisor}"
    if family == "Siglip2":
        return f"patches-{processor.max_num_patches}-{processor.patch_size}"
    size = processor.size
    shorter = size.get("shortest_edge")
    crops = getattr(processor, "do_center_crop", False)
    if size.get("max_height"):
        return f"within-{size.get('max_height')}x{size.get('max_width')}"
    if getattr(processor, "keep_aspect_ratio", False) and size.get("height") and not crops:
        return f"near-{size.get('height')}x{size.get('width')}-{getattr(processor, 'ensure_multiple_of', 1)}"
    if not shorter:
        height = processor.size.get("height")
        return f"squash-{height}" if crops and height and processor.crop_size.get("height") != height else "stretch"
    if family == "Yolos":
        return f"shorter-{shorter}-{size.get('longest_edge')}-16"
    if family == "Levit":
        shorter = int(256 / 224 * shorter)
    if share := getattr(processor, "crop_pct", None):
        return f"crop-{int(shorter / share)}-floor" if shorter < CROPPED_BELOW else "stretch"
    return f"crop-{shorter}-floor" if crops else f"shorter-{shorter}-{processor.size.get('longest_edge') or 4096}"
