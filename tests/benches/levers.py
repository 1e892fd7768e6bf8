"""Tries ways to store fewer bytes for a net that is not trained again: `levers.py IMAGES NET STEP [LEVER…]`.

NET is a timm name, or a folder from `fine_tune.py`. A lever is a list of `Coder`'s fields, such as `table=error,dead_zone=0`.
Each line gives the bytes at the distance of a flat STEP, by interpolation. The distance is Hellinger's, between the outputs for the
pixels and for the decoded picture. Bytes are estimates: the entropy of the values, given their neighbours.
"""

import io
import random
import sys
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import numpy as np
import onnxruntime
import timm
import torch
from PIL import Image, ImageOps
from torch.nn.functional import avg_pool2d, interpolate, pad

SIDE = 224
PROBED = 48
PROBE_STEP = 40
TESTED = 320
COUNTED = 64
REGIONS = 5
KNOTS = np.array([0, 16, 32, 48, 80, 128, 192, 256]) / 256
YCBCR = torch.tensor([[0.299, 0.587, 0.114], [-0.168736, -0.331264, 0.5], [0.5, -0.418688, -0.081312]])
MEAN = torch.tensor([0.485, 0.456, 0.406])[:, None, None] * 255 - 128
STD = torch.tensor([0.229, 0.224, 0.225])[:, None, None] * 255

torch.set_num_threads(1)
torch.manual_seed(0)
STEP = float(sys.argv[3])
files = random.Random(0).sample(sorted(Path(sys.argv[1]).rglob("*.[jJ]*[gG]")), PROBED + TESTED)
pixels = np.stack([ImageOps.fit(Image.open(file).convert("RGB"), (SIDE, SIDE)) for file in files])
probed, tested = (torch.tensor(pixels).permute(0, 3, 1, 2).contiguous() - 128.0).split([PROBED, TESTED])
net = timm.create_model(("local-dir:" if Path(sys.argv[2]).is_dir() else "") + sys.argv[2], pretrained=True).eval().requires_grad_(False)
exported = io.BytesIO()
torch.onnx.export(net, probed[:1], exported, input_names=["pictures"], dynamo=False)
options = onnxruntime.SessionOptions()
options.intra_op_num_threads = 1
session = onnxruntime.InferenceSession(exported.getvalue(), options)


def outputs(picture):
    logits = session.run(None, {"pictures": ((picture.round().clamp(-128, 127) - MEAN) / STD)[None].numpy()})[0][0]
    return (torch.tensor(logits).softmax(0) / 2).sqrt()


@dataclass(frozen=True)
class Transform:
    """Between a picture and its coefficients: channel, row of blocks, i, column of blocks, j."""

    block: int
    colours: str
    lapped: float

    @cache  # noqa: B019
    def matrices(self):
        at = torch.arange(self.block)
        waves = torch.cos((2 * at + 1) * at[:, None] * np.pi / 2 / self.block) * (2 / self.block) ** 0.5
        waves[0] /= 2**0.5
        # Widens the differences across each edge of a block, so that the inverse smooths them.
        edges = torch.eye(SIDE)
        for edge in range(self.block, SIDE, self.block):
            for depth in range(4):
                pair = torch.tensor([edge - 1 - depth, edge + depth])
                edges[pair[:, None], pair] += self.lapped / (1 + depth) ** 1.5 * torch.tensor([[1, -1], [-1, 1]])
        axis = torch.block_diag(*[waves] * (SIDE // self.block)) @ edges
        colours = YCBCR.clone()
        if self.colours == "predicted":
            detail = YCBCR @ avg_pool2d(probed, 4).diff().transpose(0, 1).flatten(1)
            colours[1:] -= (detail[1:] @ detail[0] / detail[0].square().sum())[:, None] * colours[0]
        return axis, colours, axis.inverse(), colours.inverse()

    def forward(self, picture):
        axis, colours, _, _ = self.matrices()
        return (axis @ torch.tensordot(colours, picture, 1) @ axis.T).view(3, -1, self.block, SIDE // self.block, self.block)

    def inverse(self, coefficients):
        _, _, axis, colours = self.matrices()
        return torch.tensordot(colours, axis @ coefficients.reshape(3, SIDE, SIDE) @ axis.T, 1)

    def parts(self, of):
        """The share of each band or region in each coefficient."""
        if of == "regions":
            each = torch.eye(REGIONS**2).view(-1, 1, REGIONS, REGIONS)
            return interpolate(each, SIDE // self.block, mode="bilinear")[:, :, :, None, :, None]
        radius = np.hypot(*np.mgrid[: self.block, : self.block]) / self.block
        bands = torch.tensor(np.stack([np.interp(radius, KNOTS, one) for one in np.eye(len(KNOTS))])).float()
        return (torch.eye(3)[:, None, :, None, None] * bands[:, None]).flatten(0, 1)[:, :, None, :, None, :]


@cache
def multipliers(transform, of, method):
    """Inverse to the net's sensitivity: by its `gradient`, or by its response to `noise` or to the `error` of a flat factor."""
    parts = transform.parts(of)
    responses = energies = 0
    for picture in probed:
        clean = transform.forward(picture)
        error = (clean / PROBE_STEP).round() * PROBE_STEP - clean if method == "error" else STEP / 6 * torch.randn_like(clean)
        if method == "gradient":
            net(((transform.inverse(clean.requires_grad_()) - MEAN) / STD)[None]).topk(2).values.diff().backward()
            moved = (parts * clean.grad.square()).flatten(1).sum(1)
        else:
            before = outputs(picture)
            moved = torch.stack([(outputs(transform.inverse(clean + part.sqrt() * error)) - before).square().sum() for part in parts])
        responses += moved / moved.sum()
        energies += (parts * error.square()).flatten(1).sum(1)
    octaves = (energies / responses).log2() / 2
    # Small blocks have no frequency in some bands, and a faint error vanishes in 8-bit pixels.
    octaves = octaves.where(octaves.isfinite(), octaves[octaves.isfinite()].median())
    print(" ", of, method, (4 * (octaves - octaves.min())).round().int().tolist(), file=sys.stderr)
    return torch.tensordot(octaves - octaves.min(), parts, 1).exp2()


def entropy(values):
    """Bytes per image. A context is the channel, the band, and the size of the values before it in frequency and space."""
    means = values[:, :, :, 0, :, 0]
    means[:] = torch.cat([means[..., :1].diff(dim=2, prepend=0 * means[:, :, :1, :1]), means.diff()], 3)
    sizes = values.abs().clamp(max=127).short().permute(0, 1, 3, 5, 2, 4).contiguous()
    near = torch.zeros_like(sizes)
    for axis, back, weight in (2, 1, 3), (3, 1, 3), (2, 2, 2), (3, 2, 2), (4, 1, 2), (5, 1, 2), (1, 1, 1):
        length = sizes.shape[axis] - back
        near.narrow(axis, back, length).add_(sizes.narrow(axis, 0, length), alpha=weight)
    at = torch.arange(sizes.shape[2])
    bands = torch.arange(3)[:, None, None] * 16 + (3 * (at[:, None] + at).log1p()).long()
    levels = (3 * np.log1p(np.arange(2048))).astype(np.int32) * 128
    first = (bands[..., None, None] * 24 * 128).numpy()
    pairs = zip(near.numpy(), sizes.numpy(), strict=True)
    counts = sum(np.bincount((first + levels[one] + own).ravel(), minlength=48 * 24 * 128) for one, own in pairs)
    counts = counts.reshape(-1, 128)
    return (counts[:, 1:].sum() - (counts * np.log2(counts.clip(1) / counts.sum(1, keepdims=True).clip(1))).sum()) / 8 / len(values)


@dataclass
class Coder:
    block: int = 16
    dead_zone: float = 0.2
    #: How the table and the factors for positions are found; see `multipliers`.
    table: str = ""
    positions: str = ""
    #: Steps grow with this power of a block's contrast. The bytes for that are not counted.
    busy: float = 0.0
    #: The dead zone of a value whose neighbours are all zero, which is costly to store.
    lonely: float = 0.0
    #: Magnitudes are decoded with this share of a step added.
    shift: float = 0.0
    #: `predicted` takes from each colour what the brightness says about it.
    colours: str = ""
    lapped: float = 0.0
    #: The share of a small step between two blocks that is smoothed away.
    deblock: float = 0.0

    def coded(self, picture, factor):
        transform = Transform(self.block, self.colours, self.lapped)
        clean = transform.forward(picture)
        is_detail = (torch.arange(self.block**2) > 0).view(self.block, 1, self.block)
        steps = factor * (multipliers(transform, "bands", self.table) if self.table else 1)
        if self.positions:
            steps = steps * torch.where(is_detail, (2 * multipliers(transform, "regions", self.positions)).round() / 2, 1)
        if self.busy:
            contrast = (clean[:1] * is_detail).square().mean((2, 4), keepdim=True).sqrt()
            steps = steps * torch.where(is_detail, ((contrast + 2) / 12) ** self.busy, 1)
        exact = clean.abs() / steps
        sizes = (exact + (0.5 - self.dead_zone / 2 * is_detail)).floor()
        if self.lonely:
            wide = pad(sizes, (1, 1, 0, 0, 1, 1))
            around = sum(wide[:, :, i : i + self.block, :, j : j + self.block] for i, j in np.ndindex(3, 3))
            sizes *= (around > 1) | (exact > 0.5 + self.lonely / 2) | ~is_detail
        values = sizes.copysign(clean)
        decoded = transform.inverse((values + self.shift * is_detail * values.sign()) * steps)
        for view in (decoded, decoded.mT) if self.deblock else ():
            a, b, c, d = (view[..., self.block + at :: self.block][..., : SIDE // self.block - 1] for at in range(-2, 2))
            jump = self.deblock * (1.5 * (c - b) - (d - a) / 2).clamp(-STEP / 5, STEP / 5)
            for line, share in (a, 0.2), (b, 0.4), (c, -0.4), (d, -0.2):
                line.add_(share * jump)
        return values, decoded

    def point(self, factor, images=TESTED):
        """The logarithms of the distance and of the bytes."""
        counted = []
        distance = 0
        for picture, before in zip(tested[:images], references, strict=False):
            values, decoded = self.coded(picture, factor)
            distance += (outputs(decoded) - before).norm().item() / images
            counted += [values.short()][: COUNTED - len(counted)]
        return np.log([distance, entropy(torch.stack(counted))])


references = [outputs(picture) for picture in tested]
fine, coarse = (Coder().point(STEP * scale) for scale in (0.7, 1.4))
middle = (fine + coarse) / 2
slope = (coarse - fine)[1] / (coarse - fine)[0]
few = Coder().point(STEP, 8)[1]
print(f"flat: {np.exp(middle[1]):.0f} bytes at a distance of {np.exp(middle[0]):.4f}, slope {slope:.2f}")
for lever in sys.argv[4:]:
    coder = Coder(**{name: type(getattr(Coder, name))(value) for name, value in (field.split("=") for field in lever.split(","))})
    factor = STEP
    for _ in range(3):
        factor *= np.exp(1.2 * (coder.point(factor, 8)[1] - few))
    first = coder.point(factor)
    second = coder.point(factor * np.exp(middle[0] - first[0]) * 1.1)
    distance, size = (first + 2 * second) / 3
    print(f"{lever}: {np.exp(size + slope * (middle[0] - distance) - middle[1]):.2f} of flat", flush=True)
