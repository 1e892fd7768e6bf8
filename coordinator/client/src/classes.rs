//! Advice before a build, for datasets with unequal classes or too few images of a kind.

use imgcalc_planning::build::Build;
use imgcalc_planning::confirm::recall::Classes;
use imgcalc_planning::confirm::recall::images_needed;
use imgcalc_planning::spec::DatasetFacts;
use imgcalc_shared::dataset::{Truth, are_unequal, class_sizes};
use imgcalc_shared::training::Measure;

pub(crate) const ADVICE: &str = "The classes are very unequal, so plain accuracy hides what the small ones lose. Set \
                                 measure = \"balanced_accuracy\" under [training]";

/// Suggests balanced accuracy if a build with this measure should use it.
pub fn advice(labels: &[u16], truth: Truth, measure: Measure) -> Option<String> {
    let sizes = class_sizes(labels);
    let guessing = crate::units::percent(Some(measure.guessing(&sizes)));
    let is_due = truth == Truth::Classes && measure.is_plain() && are_unequal(&sizes);
    is_due.then(|| format!("{ADVICE}. Always answering with the largest class scores {guessing}."))
}

/// Warns if a model's test images will be too few for the recall of a named class, or too alike for any proof.
pub fn shortages(build: &Build, dataset: &DatasetFacts) -> Vec<String> {
    let Some((setup, request)) = build.model().zip(build.confirm.as_ref()) else {
        return Vec::new();
    };
    let images = request.images.total() as usize;
    let warning = |class: &u16| {
        let needed = images_needed(request.named_recall());
        let tested = dataset
            .labels
            .iter()
            .skip(setup.first_tested as usize)
            .take(images);
        let most = if setup.outputs.is_empty() || setup.model.needs_boxes() {
            images
        } else {
            tested
                .filter(|&&label| setup.outputs.get(usize::from(label)) == Some(class))
                .count()
        };
        (most < needed as usize).then(|| {
            format!(
                "warning: probably nothing will hold. A recall of {} needs at least {needed} test images of {:?}, but there are at most {most}",
                crate::units::limit(request.named_recall()),
                setup.counted_class(*class)
            )
        })
    };
    let groups = images
        .saturating_sub(images * dataset.source.near_duplicates as usize / dataset.splits.total() as usize);
    let needed = images_needed(1.0 - request.lose);
    let copies = (request.groups_count_once() && groups < needed as usize).then(|| {
        format!(
            "warning: probably nothing will hold. Near-duplicates leave about {groups} independent test images, but a limit of {} needs at least {needed}",
            crate::units::limit(request.lose)
        )
    });
    request.protect.iter().filter_map(warning).chain(copies).collect()
}
