//! torchvision's weights for the built-in nets, by name. All of them expect the default normalisation.

use anyhow::{Context, bail, ensure};
use imgcalc_data::hub;
use imgcalc_shared::net::WEIGHTS_BYTES_MAX;
use imgcalc_shared::training::Net;

/// Net, name of the weights, and file, from torchvision 0.26. The last entry of each net is its default.
const FILES: [[&str; 3]; 6] = [
    ["resnet18", "IMAGENET1K_V1", "resnet18-f37072fd.pth"],
    ["resnet50", "IMAGENET1K_V1", "resnet50-0676ba61.pth"],
    ["resnet50", "IMAGENET1K_V2", "resnet50-11ad3fa6.pth"],
    [
        "mobilenet_v3_small",
        "IMAGENET1K_V1",
        "mobilenet_v3_small-047dcff4.pth",
    ],
    [
        "efficientnet_b3",
        "IMAGENET1K_V1",
        "efficientnet_b3_rwightman-b3899882.pth",
    ],
    [
        "shufflenet_v2_x1_0",
        "IMAGENET1K_V1",
        "shufflenetv2_x1-5666bf0f80.pth",
    ],
];

pub(super) fn download(net: &Net, weights: &str) -> anyhow::Result<Vec<u8>> {
    let of_net = || FILES.iter().filter(|[name, ..]| *name == net.name());
    ensure!(
        of_net().next().is_some(),
        "torchvision has no weights for a net of the kind {}; for nets of torchvision that are not built in, use \
         `export_net.py --torchvision NAME --weights {weights}`",
        net.name()
    );
    let Some([.., file]) = of_net().rfind(|[_, name, _]| *name == weights || weights == "DEFAULT") else {
        let names: Vec<&str> = of_net().map(|[_, name, _]| *name).collect();
        bail!(
            "torchvision has no weights {weights:?} for {}; use DEFAULT or {}",
            net.name(),
            names.join(" or ")
        );
    };
    hub::download_from_pytorch(file, WEIGHTS_BYTES_MAX)?.with_context(|| {
        format!("PyTorch's server has no {file}; save the weights in Python, and add the file")
    })
}
