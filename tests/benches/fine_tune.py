"""Fine-tunes MobileNetV4 with plain PyTorch, as a user's own model for `imgcalc find --model`: `fine_tune.py CLASS_FOLDERS OUT`."""

import sys

import timm
import torch
from torchvision import datasets, transforms

EPOCHS = 3

torch.manual_seed(0)
images = datasets.ImageFolder(sys.argv[1])
net = timm.create_model("mobilenetv4_conv_small.e2400_r224_in1k", pretrained=True, num_classes=len(images.classes))
net.pretrained_cfg["crop_pct"] = 1.0
torch.nn.init.zeros_(net.get_classifier().weight)
prepare = timm.data.create_transform(**timm.data.resolve_model_data_config(net))
images.transform = transforms.Compose([transforms.RandomHorizontalFlip(), prepare])
batches = torch.utils.data.DataLoader(images, 32, shuffle=True, drop_last=True)
optimiser = torch.optim.AdamW(net.to(memory_format=torch.channels_last).parameters())
schedule = torch.optim.lr_scheduler.OneCycleLR(optimiser, 1e-3, EPOCHS * len(batches))
for _ in range(EPOCHS):
    for pictures, labels in batches:
        optimiser.zero_grad()
        torch.nn.functional.cross_entropy(net(pictures), labels, label_smoothing=0.1).backward()
        optimiser.step()
        schedule.step()
net.to(memory_format=torch.contiguous_format)
timm.models._hub.save_for_hf(net, sys.argv[2], model_config={"label_names": images.classes}, safe_serialization=True)
