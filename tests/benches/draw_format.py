"""Draws the pictures of docs/guide/formats.md: `draw_format.py`. It needs imgcalc, Matplotlib and scikit-image.

The image comes with scikit-image. It is by the Center for Microscopy and Molecular Imaging, and has no known copyright restrictions.
"""

import io
from pathlib import Path

import imgcalc
import matplotlib.pyplot as plt
import numpy as np
from PIL import Image
from skimage import data

FOLDER = Path(__file__).parents[2] / "docs/pictures"
FORMAT = "1x1-b16-square-k16-q76-z20-tebca99ab.b9bb9cff.7689dedg"


def save(figure, name):
    figure.savefig(drawn := io.BytesIO(), dpi=90, bbox_inches="tight")
    Image.open(drawn).convert("RGB").save(FOLDER / name, quality=92)


image = np.ascontiguousarray(data.immunohistochemistry()[:224, :224])
Image.fromarray(image).save(jpeg := io.BytesIO(), "JPEG", quality=85)
whole = imgcalc.encode(image, FORMAT)
coarse = imgcalc.decode_image(imgcalc.encode(image, imgcalc.Format(FORMAT).prefix(2)))
shown = {
    f"JPEG 85: {jpeg.tell():,} bytes": Image.open(jpeg),
    f"a format: {len(whole):,} bytes": imgcalc.decode_image(whole),
    "for a student: 28×28 pixels": Image.fromarray(coarse).reduce(8),
}
figure, axes = plt.subplots(1, 3, figsize=(7.8, 2.9), layout="constrained")
for axis, (title, picture) in zip(axes, shown.items(), strict=True):
    axis.imshow(picture)
    axis.set_title(title)
    axis.set_axis_off()
save(figure, "format.webp")

parts = {part[0]: part[1:] for part in FORMAT.split("-")}
digits = np.array([[int(digit, 36) for digit in channel] for channel in parts["t"].split(".")])
steps = int(parts["q"]) * 2 ** ((digits - 16) / 4)
figure, axis = plt.subplots(figsize=(5.5, 2))
axis.imshow(digits, cmap="Blues_r", vmin=digits.min() - 6)
for (row, column), step in np.ndenumerate(steps):
    axis.text(column, row, f"{step:.0f}", ha="center", va="center")
axis.set_yticks(range(3), ["brightness", "blue or yellow", "red or green"])
axis.set_xticks([0, 7], ["mean", "finest detail"])
save(figure, "table.webp")
