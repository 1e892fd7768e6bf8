//! The detector and the size that `imgcalc find` chooses for a dataset with boxes.

use super::net::Named;
use anyhow::bail;
use imgcalc_planning::confirm::USUAL_SIDE;
use imgcalc_shared::detection::BoxStatistics;
use imgcalc_shared::format::Size;
use imgcalc_shared::training::{Backbone, Detector, Net};

/// The side that small objects should have, in pixels. The feature map has one position for every eight.
pub(super) const OBJECT_PIXELS: f64 = 12.0;
/// The longest side that is chosen for their sake.
const SIDE_MAX: u32 = 1024;
/// Several proposals land on each object.
const PROPOSALS_PER_OBJECT: usize = 3;

/// Faster R-CNN with this net as its backbone. If the net is a detector already, it only gets anchors.
pub(super) fn around(net: &Named, boxes: BoxStatistics) -> anyhow::Result<Named> {
    let mut net = net.in_spec();
    let backbone = match &mut net {
        Net::FasterRcnn(detector) | Net::MaskRcnn(detector) => {
            detector.anchors.get_or_insert(boxes.anchors);
            return Ok(Named::BuiltIn(net));
        }
        Net::Resnet18 {} => Backbone::Resnet18 {},
        Net::Resnet50 {} => Backbone::Resnet50 {},
        Net::SmallResnet { width, blocks } => Backbone::SmallResnet {
            width: *width,
            blocks: blocks.clone(),
        },
        _ => bail!(
            "the images have boxes, so --net names the backbone of a detector: resnet18, resnet50 or a small_resnet; --model tests a detector of your own"
        ),
    };
    let proposals = (PROPOSALS_PER_OBJECT * boxes.objects)
        .next_multiple_of(8)
        .clamp(32, (*Detector::PROPOSALS.end()).into());
    Ok(Named::BuiltIn(Net::FasterRcnn(Detector {
        backbone,
        proposals: proposals as u16,
        anchors: Some(boxes.anchors),
    })))
}

/// The usual size, or more of the source's if small objects need it.
pub(super) fn size(source: Size, boxes: BoxStatistics) -> Size {
    let needed = ((OBJECT_PIXELS / boxes.anchors.sizes[0]) as u32).clamp(USUAL_SIDE, SIDE_MAX);
    let [height, width] =
        [source.height, source.width].map(|side| side.clamp(32, needed).next_multiple_of(16));
    Size { height, width }
}
