"""Pretrained nets, and the training loop that all measurements share."""

import copy
import importlib
import time

import timm
import torch
from torch import nn

BATCH = 32
# Ridge regression on features: the penalty per photograph.
PENALTY = 0.1
# Distillation (Hinton et al., 2015): the temperature of the teacher's answers.
TEMPERATURE = 4


class Pretrained:
    """A pretrained net, and the pixel mean and standard deviation that its weights expect."""

    def __init__(self, name):
        if name.startswith("efficientnet_lite"):
            # The package has the same variables as timm's net, in the same order, under other names.
            package = importlib.import_module(f"{name}_pytorch_model")
            file = getattr(package, f"EfficientnetLite{name.removeprefix('efficientnet_lite')}ModelFile")
            net = timm.create_model(f"tf_{name}")
            net.load_state_dict(dict(zip(net.state_dict(), torch.load(file.get_model_file_path()).values(), strict=True)))
            self.mean, self.std = (0.498,) * 3, (0.502,) * 3
        else:
            net = timm.create_model(name, pretrained=True)
            self.mean, self.std = net.pretrained_cfg["mean"], net.pretrained_cfg["std"]
        # PyTorch recommends this layout for convolutions on a CPU.
        self.net = net.to(memory_format=torch.channels_last).eval()

    def for_classes(self, labels, seed):
        """A copy with a new output layer."""
        torch.manual_seed(seed)
        net = copy.deepcopy(self.net)
        net.reset_classifier(int(labels.max()) + 1)
        return net


def forward(net, inputs):
    """Logits, and the features from which the output layer computes them."""
    features = net.forward_head(net.forward_features(inputs), pre_logits=True)
    return net.get_classifier()(features), features


@torch.no_grad()
def answers(net, inputs):
    """`forward` for any number of images, in evaluation mode."""
    net.eval()
    return [torch.cat(parts) for parts in zip(*(forward(net, batch) for batch in inputs.split(BATCH)))]


@torch.no_grad()
def tested(net, inputs, labels):
    """The accuracy, and the CPU time per image in µs."""
    net.eval()
    begin = time.process_time()
    chosen = torch.cat([net(batch).argmax(-1) for batch in inputs.split(BATCH)])
    return float((chosen == labels).float().mean()), 1e6 * (time.process_time() - begin) / len(labels)


def probe(features, labels, seed):
    """Accuracy of a linear classifier on one half of the photographs, fitted to the other half."""
    order = torch.randperm(len(labels), generator=torch.Generator().manual_seed(seed))
    fitted, held_out = order.chunk(2)
    mean, std = features[fitted].mean(0), features[fitted].std(0) + 1e-6
    x = (features - mean) / std
    targets = nn.functional.one_hot(labels).float() - 1 / (labels.max() + 1)
    gram = x[fitted].T @ x[fitted] + PENALTY * len(fitted) * torch.eye(x.shape[1])
    weights = torch.linalg.solve(gram, x[fitted].T @ targets[fitted])
    return float(((x[held_out] @ weights).argmax(-1) == labels[held_out]).float().mean())


def train(net, inputs, labels, epochs, sgd=None, augment=False, teacher=None):
    """Trains with a cosine schedule: with AdamW as in the preset `fine-tuning`, or with SGD at the learning rate `sgd`.
    `teacher` holds the `answers` of another net for the same photographs."""
    if sgd:
        optimiser = torch.optim.SGD(net.parameters(), lr=sgd, momentum=0.9, weight_decay=1e-4, fused=True)
    else:
        optimiser = torch.optim.AdamW(net.parameters(), lr=1e-3, weight_decay=0.01, fused=True)
    steps = len(labels) // BATCH
    schedule = torch.optim.lr_scheduler.CosineAnnealingLR(optimiser, epochs * steps)
    # Depthwise convolutions are slower in bfloat16, and so is everything on processors that have to emulate it.
    is_dense = all(module.groups == 1 for module in net.modules() if isinstance(module, nn.Conv2d))
    uses_bfloat16 = is_dense and torch.cpu._is_avx512_bf16_supported()
    net.train()
    for _ in range(epochs):
        for batch in torch.randperm(len(labels)).split(BATCH)[:steps]:
            images = augmented(inputs[batch]) if augment else inputs[batch]
            with torch.autocast("cpu", enabled=uses_bfloat16):
                logits, features = forward(net, images) if teacher else (net(images), None)
            loss = nn.functional.cross_entropy(logits.float(), labels[batch])
            if teacher:
                wanted = (teacher[0][batch] / TEMPERATURE).softmax(-1)
                loss = loss + TEMPERATURE**2 * nn.functional.cross_entropy(logits.float() / TEMPERATURE, wanted)
                loss = loss / 2 + (1 - nn.functional.cosine_similarity(features.float(), teacher[1][batch])).mean()
            optimiser.zero_grad()
            loss.backward()
            optimiser.step()
            schedule.step()
    return net


def augmented(pictures):
    """Flips half of the pictures, and shifts each by up to an eighth of its side."""
    side = pictures.shape[-1]
    padded = nn.functional.pad(pictures, [side // 8] * 4, mode="replicate")
    corners = torch.randint(2 * (side // 8) + 1, (len(pictures), 2)).tolist()
    shifted = torch.stack([one[:, top : top + side, left : left + side] for one, (top, left) in zip(padded, corners)])
    flipped = torch.where(torch.rand(len(pictures), 1, 1, 1) < 0.5, shifted.flip(-1), shifted)
    return flipped.contiguous(memory_format=torch.channels_last)
