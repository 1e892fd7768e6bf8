"""What an expert would write to fine-tune a timm net on one GPU: the images stay there, and the whole step is a CUDA graph.

    tuned.py PHOTOS MODEL

It takes orders on stdin, so that several processes can start together. `SIDE BATCH` captures a step; `SECONDS` then trains, and prints
the images a second.
"""

import math
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import numpy as np
import timm
import torch
import torch.nn.functional as F
from PIL import Image, ImageOps

# The speed of a step does not depend on how many images there are to draw from.
IMAGES = 512
RATE = 3e-4


class Training:
    def __init__(self, files: list[Path], model: str, side: int, batch: int) -> None:
        stored, classes = side * 8 // 7, sorted({file.parent.name for file in files})
        with ThreadPoolExecutor() as pool:
            images = list(pool.map(lambda file: np.asarray(ImageOps.fit(Image.open(file).convert("RGB"), (stored, stored))), files))
        self.images = torch.from_numpy(np.stack(images)).cuda().permute(0, 3, 1, 2)
        self.labels = torch.tensor([classes.index(file.parent.name) for file in files]).cuda()
        self.mean, self.spread = (torch.tensor(one).view(3, 1, 1).cuda() * 255 for one in ([0.485, 0.456, 0.406], [0.229, 0.224, 0.225]))
        self.line = (torch.arange(side, device="cuda") + 0.5) * 2 / side - 1
        self.batch = batch
        (weights,) = Path("hub").glob(f"models--{model.replace('/', '--')}/snapshots/*/model.safetensors")
        net = timm.create_model(model.split("/")[1], pretrained=True, num_classes=len(classes), pretrained_cfg_overlay={"file": str(weights)})
        self.net = net.cuda().to(memory_format=torch.channels_last).train()
        rate = torch.tensor(0.0, device="cuda")
        self.optimiser = torch.optim.AdamW(self.net.parameters(), rate, weight_decay=0.05, fused=True, capturable=True)
        stream, self.graph = torch.cuda.Stream(), torch.cuda.CUDAGraph()
        torch.cuda.synchronize()
        with torch.cuda.stream(stream):
            self.step()
            self.step()
        torch.cuda.synchronize()
        with torch.cuda.graph(self.graph, stream=stream):
            self.step()

    def step(self) -> None:
        chosen, draws = torch.randint(len(self.images), (self.batch,), device="cuda"), torch.rand(4, self.batch, device="cuda")
        scale, flip, shift = (0.3 + 0.7 * draws[0]).sqrt(), (draws[1] < 0.5) * 2.0 - 1, draws[2:] * 2 - 1
        zero = torch.zeros_like(scale)
        theta = torch.stack([scale * flip, zero, shift[0] * (1 - scale), zero, scale, shift[1] * (1 - scale)], 1).view(-1, 1, 1, 2, 3)
        grid = theta[..., 0] * self.line[None, None, :, None] + theta[..., 1] * self.line[None, :, None, None] + theta[..., 2]
        images = F.grid_sample((self.images[chosen] - self.mean) / self.spread, grid, align_corners=False)
        self.optimiser.zero_grad()
        with torch.autocast("cuda", torch.bfloat16, cache_enabled=False):
            loss = F.cross_entropy(self.net(images.contiguous(memory_format=torch.channels_last)), self.labels[chosen], label_smoothing=0.1)
        loss.backward()
        self.optimiser.step()

    def images_per_second(self, seconds: float) -> float:
        start, steps = time.perf_counter(), 0
        while (done := (time.perf_counter() - start) / seconds) < 1:
            self.optimiser.param_groups[0]["lr"].fill_(RATE * min(done / 0.1 + 0.01, (1 + math.cos(math.pi * done)) / 2))
            for _ in range(4):
                self.graph.replay()
            torch.cuda.synchronize()
            steps += 4
        return steps * self.batch / (time.perf_counter() - start)


def main() -> None:
    files = sorted(Path(sys.argv[1]).rglob("*.jp*g"))
    files = files[:: max(len(files) // IMAGES, 1)]
    torch.zeros(1, device="cuda")
    print(0, flush=True)
    while order := sys.stdin.readline().split():
        training = Training(files, sys.argv[2], *map(int, order))
        print(0, flush=True)
        print(training.images_per_second(float(sys.stdin.readline())), flush=True)


if __name__ == "__main__":
    main()
