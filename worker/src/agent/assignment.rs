//! Reads an assignment. A task from another release is handed back, and that does not count against the task.

use imgcalc_proto::v1::Assignment;
use imgcalc_proto::{BadField, from_wire};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::task::{Failure, Task, Versions};

/// The task, and the weights that it starts from.
pub(super) fn read(assignment: &Assignment) -> Result<(Task, Option<ObjectRef>), Failure> {
    let unreadable = |what: BadField| {
        Failure::machine(format!(
            "the worker cannot read the task; do the worker and coordinator versions differ? {what}"
        ))
    };
    let task: Task = from_wire("task_json", &assignment.task_json).map_err(unreadable)?;
    let weights = assignment.weights_json.as_deref();
    let weights = weights.map(|json| from_wire("weights_json", json)).transpose();
    // A coordinator that ignores the versions of its workers may send any task.
    if task.id().to_string() != assignment.task {
        let kind = task.kind_name();
        return Err(Failure::machine(format!(
            "the worker runs version {} of `{kind}` tasks, but was given another; upgrade the coordinators first, then the workers",
            Versions::current().of(kind)
        )));
    }
    Ok((task, weights.map_err(unreadable)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_proto::to_wire;
    use imgcalc_shared::dataset::Subset;
    use imgcalc_shared::digest::Digest;
    use imgcalc_shared::task::{ColumnsTask, FailureClass, TaskId};

    #[test]
    fn a_task_of_another_version_is_handed_back() {
        let task = Task::Columns(ColumnsTask {
            dataset: Digest::of(b"d"),
            formats: Vec::new(),
            images: Subset::first(1, 1, 0),
            row_groups: None,
        });
        let given = |id: TaskId| {
            read(&Assignment {
                task_json: to_wire(&task),
                task: id.to_string(),
                ..Assignment::default()
            })
        };
        assert_eq!(given(task.id()), Ok((task.clone(), None)));
        assert_eq!(given(task.id_at(99)).unwrap_err().class, FailureClass::Machine);
    }
}
