//! Placement decides which ready task goes to which waiting worker. It maps a problem to a solution, both
//! plain values, and reads no clock.
//!
//! The rules:
//!
//! 1. **No worker is idle while a task fits it.** Only rules 3 and 6 hold a worker back, and only for a
//!    limited time. Rules 7 and 8 decide which tasks fit.
//! 2. **Priority first, then fair shares.** Builds with a higher priority take every worker they can use; the
//!    others get the rest. Within a priority, the build with the fewest running tasks is next; on a tie, the
//!    one that was served longest ago. So a new build gets its share as soon as workers become free, and no
//!    build waits forever.
//! 3. **A profile runs alone on its machine,** on the hardware class it is valid for. Every idle machine of the
//!    class may run one. While profiles of a given priority are waiting, one machine of their class is reserved for them: no
//!    other work of the same or a lower priority starts there. The machine with the fewest running tasks is chosen.
//!    It runs the profiles one after another, because draining a machine for each of them would take longer than all
//!    the profiles together.
//! 4. **The longest path goes first.** Within a build, the task with the longest path of dependent tasks is
//!    next. Tasks that nothing depends on fill the remaining workers.
//! 5. **A worker reuses what it has loaded.** Of the free workers, a training goes to the one that just ran
//!    its parent (the weights are still in the runner), otherwise to one that last read the same columns, or
//!    else to one that last worked for the build. Among equals, a worker that another ready task prefers is
//!    taken last.
//! 6. **A task does not wait for a preferred worker,** unless that worker has just finished the task's parent
//!    and is about to ask for work: see [`Worker::returning`].
//! 7. **A closed worker gets nothing,** and an excluded pair is never assigned. A task that failed on a machine
//!    goes to another machine if any other could ever take it.
//! 8. **A worker that is bound to a base** gets only tasks whose data is there, and those of predictions and conversions.
//! 9. **The training that most work waits for gets the most GPUs.** Before rules 5 and 6, a training takes the free
//!    worker with the most GPUs, and by rule 4 the longest path chooses first. Baselines and compared strategies may be ready
//!    earlier, so they leave one such worker free if another will do. Other tasks use one GPU, and take the worker with the fewest.
//! 10. **A training that is planned for several GPUs borrows them** from idle workers of the same group, which then get no task. The
//!     largest such trainings choose first, each the fullest group that has enough. With too few, it starts on those, unless
//!     the group's workers are still registering.
//!
//! The same problem always has the same solution.

mod board;
#[cfg(test)]
mod tests;

use crate::plan::{Planned, Stage};
use board::Board;
use imgcalc_shared::format::Family;
use imgcalc_shared::profile::{class_devices, class_has_gpu};
use imgcalc_shared::task::{Task, TaskId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The input to placement. Pairs are (index of a task, index of a worker).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Problem {
    /// Builds that have ready tasks, in the order in which they were submitted.
    pub builds: Vec<Share>,
    pub tasks: Vec<Ready>,
    /// All workers, including busy ones.
    pub workers: Vec<Worker>,
    pub excluded: BTreeSet<(usize, usize)>,
    /// Tasks that failed on the machine of a worker. They are assigned there only if no other worker could ever
    /// take them.
    pub failed: BTreeSet<(usize, usize)>,
}

/// What a build has received so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Share {
    /// Higher priorities go first.
    pub priority: i32,
    /// Number of its tasks that are running.
    pub held: usize,
    /// Sequence number of its latest lease, counted across all builds; 0 if it has never had one.
    pub served: u64,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Ready {
    /// Index of the build that wants it.
    pub build: usize,
    /// Estimated work along the longest path of tasks that depend on it, itself included: [`Planned::path`].
    pub path: f64,
    /// Whether it must run alone on its machine.
    pub exclusive: bool,
    /// Hardware class it must run on; `None` if any will do.
    pub hardware: Option<String>,
    /// The base that holds its data; `None` if workers of any base may take it.
    pub base: Option<Arc<str>>,
    /// The task whose weights it starts from.
    pub parent: Option<TaskId>,
    /// The family whose columns it reads or makes.
    pub family: Option<Family>,
    pub gpus: GpuDemand,
    /// The most GPUs that it borrows from other workers.
    pub borrowed_gpus: usize,
}

/// Which worker suits a task, if workers differ in their GPUs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GpuDemand {
    /// It cannot use several.
    One,
    /// A training that the searches or the answer wait for.
    Most,
    /// A training that runs beside those.
    Spare,
}

/// A worker, waiting or busy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Worker {
    pub machine: Arc<str>,
    pub hardware: Arc<str>,
    /// The only base it works on; `None` if it works on any.
    pub base: Option<Arc<str>>,
    /// Whether it is asking for work.
    pub waiting: bool,
    /// Whether it has just finished a task and is about to ask for the next one.
    pub returning: bool,
    /// Whether it is barred from getting tasks, because it is shutting down, or tasks that succeed elsewhere fail on
    /// its machine.
    pub closed: bool,
    pub busy: Option<Busy>,
    /// The task it finished last, whose data may still be loaded.
    pub last: Option<Last>,
    /// `None` if no other worker can use its GPU.
    pub gpu: Option<SharedGpu>,
    /// Whether it has registered so recently that other workers of its machine may still follow.
    pub is_new: bool,
}

/// A GPU that its worker can lend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedGpu {
    /// The same for all workers of a machine that can use each other's GPUs.
    pub group: Arc<str>,
    /// What those call it. Workers that share a GPU have the same name.
    pub name: Arc<str>,
}

/// A task and its worker, by their indices.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placed {
    pub task: usize,
    pub worker: usize,
    /// The workers whose GPUs it uses too.
    pub lenders: Vec<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Busy {
    /// A profile: nothing else may start on its machine.
    Profile,
    /// Any other task.
    Work,
}

impl Worker {
    /// Whether it has a GPU, and the devices that its trainings use.
    fn devices(&self) -> (bool, u16) {
        (class_has_gpu(&self.hardware), class_devices(&self.hardware))
    }
}

impl Busy {
    /// `profile` says whether the task is a profile.
    pub fn of(profile: bool) -> Busy {
        if profile { Busy::Profile } else { Busy::Work }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Last {
    pub task: TaskId,
    /// Index of the build it was done for. A runner stays warm only within one build.
    pub build: usize,
    /// The family whose columns it read or made.
    pub family: Option<Family>,
}

impl Ready {
    /// Extracts what placement needs from a planned task.
    pub fn of(planned: &Planned, build: usize, base: &Arc<str>) -> Ready {
        Ready {
            build,
            path: planned.path,
            exclusive: planned.task.is_profile(),
            hardware: planned.class().map(str::to_string),
            base: (planned.stage != Stage::Job).then(|| base.clone()),
            parent: planned.task.parent(),
            family: planned.task.family(),
            gpus: match (&planned.task, planned.stage) {
                (Task::Train(_), Stage::Baseline | Stage::Compared) => GpuDemand::Spare,
                (Task::Train(_), _) => GpuDemand::Most,
                _ => GpuDemand::One,
            },
            borrowed_gpus: usize::from(planned.task.gpus()) - 1,
        }
    }
}

/// Assigns tasks to waiting workers. Each task and each worker occurs at most once.
pub fn place(problem: &Problem) -> Vec<Placed> {
    let mut board = Board::of(problem);
    // By priority, then by build. The tasks of a build are sorted below.
    let mut levels: BTreeMap<i32, BTreeMap<usize, Vec<usize>>> = BTreeMap::new();
    for (index, task) in problem.tasks.iter().enumerate() {
        let level = levels.entry(problem.builds[task.build].priority).or_default();
        level.entry(task.build).or_default().push(index);
    }
    for level in levels.values_mut().rev() {
        for queue in level.values_mut() {
            // The sort is stable: tasks with equal paths stay in the order of their plan.
            queue.sort_by(|a, b| {
                let [a, b] = [a, b].map(|task| &problem.tasks[*task]);
                b.borrowed_gpus
                    .cmp(&a.borrowed_gpus)
                    .then(b.path.total_cmp(&a.path))
            });
        }
        for queue in level.values() {
            board.reserve_machines(queue);
        }
        while board.has_free() {
            let left = level.iter_mut().filter(|(_, queue)| !queue.is_empty());
            let Some((_, queue)) = left.min_by_key(|(build, _)| board.turn(**build)) else {
                break;
            };
            // If no worker takes a task now, none will later in this round, because workers only fill up.
            match queue.iter().position(|task| board.assign(*task)) {
                Some(at) => drop(queue.drain(..=at)),
                None => queue.clear(),
            }
        }
    }
    board.assignments
}
