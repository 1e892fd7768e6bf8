//! The columns of a whole dataset, which `imgcalc data columns` asks the workers for.

use super::draft::Draft;
use super::{Readiness, Stage};
use crate::build::Amendment;
use imgcalc_shared::task::{ColumnsTask, Task};

/// Minimum number of row groups in a task, and maximum number of tasks for one format.
const GROUPS_MIN: u32 = 2;
const TASKS_MAX: u32 = 256;

pub(crate) fn plan(draft: &mut Draft) {
    let build = draft.build;
    for amendment in &build.amendments {
        let Amendment::Columns {
            format,
            images,
            row_groups,
        } = *amendment
        else {
            continue;
        };
        let each = row_groups.div_ceil(TASKS_MAX).max(GROUPS_MIN);
        let mut is_missing = false;
        for first in (0..row_groups).step_by(each as usize) {
            let task = ColumnsTask {
                dataset: build.dataset,
                formats: vec![format],
                images: images.into(),
                row_groups: Some([first, first.saturating_add(each).min(row_groups)]),
            };
            is_missing |= draft.want(Task::Columns(task), Stage::Columns).status == Readiness::Quarantined;
        }
        draft
            .findings
            .missing
            .extend(is_missing.then(|| format!("some columns of {format} for the whole dataset")));
    }
}
