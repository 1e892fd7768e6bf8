"""Draws the pictures of docs/guide/formats.md: `draw_format.py IMAGE CODEBOOK AVIF_QUALITY`."""

import io
import sys
from pathlib import Path

import imgcalc
import matplotlib.pyplot as plt
import numpy as np
from PIL import Image

FOLDER = Path(__file__).parents[2] / "docs/pictures"
source, codebook, quality = Path(sys.argv[1]), imgcalc.Codebook(sys.argv[2]), int(sys.argv[3])


def save(figure, name):
    figure.savefig(drawn := io.BytesIO(), dpi=90, bbox_inches="tight")
    Image.open(drawn).convert("RGB").save(FOLDER / name, quality=92)


image = Image.open(source)
image.save(avif := io.BytesIO(), "AVIF", quality=quality, subsampling="4:4:4", speed=6, advanced={"tune": "ssim"})
small = codebook.encode(np.asarray(image))
shown = [("source", source.read_bytes(), image), ("AVIF", avif.getvalue(), Image.open(avif))]
figure, axes = plt.subplots(1, 3, figsize=(7.8, 2.9), layout="constrained")
for axis, (name, file, picture) in zip(axes, [*shown, ("format", small, codebook.decode_image(small))], strict=True):
    axis.imshow(picture)
    axis.set_title(f"{name}: {len(file):,} bytes")
    axis.set_axis_off()
save(figure, "cell.webp")

parts = {part[0]: part[1:] for part in str(codebook.format).split("-")}
digits = np.array([[int(digit, 36) for digit in channel] for channel in parts["t"].split(".")])
steps = int(parts["q"]) * 2 ** ((digits - 16) / 4)
figure, axis = plt.subplots(figsize=(5.5, 2))
axis.imshow(digits, cmap="Blues_r", vmin=digits.min() - 6)
for (row, column), step in np.ndenumerate(steps):
    axis.text(column, row, f"{step:.0f}", ha="center", va="center")
axis.set_yticks(range(3), ["brightness", "blue or yellow", "red or green"])
axis.set_xticks([0, 7], ["mean", "finest detail"])
save(figure, "table.webp")
