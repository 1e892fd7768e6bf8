//! A tournament on made-up nodes of GPUs, in virtual time. The planner and the placement are the real ones.

mod costs;
#[cfg(test)]
mod tests;

use super::settings::Node;
use super::testing::build_in;
use crate::budget::Grant;
use crate::build::Build;
use crate::placement::{Busy, Placed, Problem, Ready, Share, SharedGpu, Worker, place};
use crate::plan::rehearsal::{end, took};
use crate::plan::{Plan, Planned, Readiness, plan};
use crate::spec::Surroundings;
use crate::spec::testing::surroundings;
use costs::Costs;
use imgcalc_shared::task::{Outcome, Task};
use imgcalc_shared::training::WholeNet;
use std::collections::BTreeMap;

/// The training images of ImageNet.
pub const IMAGENET: u32 = 1_281_167;
/// A search whose limit leaves room for all nets of the shelf, served by a GPU with eight cores.
pub const FIELDS: &str = "net.name = 'resnet18'\nsearch.joint.time = '1x jpeg'\nsearch.joint.serve_cores = 8\nsearch.joint.beyond_epochs = true";

const CLASS: &str = "gpu-simulated-132sm-cpu-simulated-t12";
const ROW_GROUP: u32 = 256;

/// A search on images of 224×224 pixels, with the whole shelf.
#[derive(Clone, Copy, Debug)]
pub struct Search<'a> {
    pub train_images: u32,
    /// Fields of a spec with the preset of `find`.
    pub fields: &'a str,
    pub budget: Grant,
}

/// How a simulated search went. Times are in seconds.
pub struct Simulated {
    pub plan: Plan,
    /// By the clock.
    pub length: f64,
    /// Of all GPUs together, and the part of that for timings.
    pub work: f64,
    pub timings: f64,
    /// Each task with its start, its end and its GPUs.
    pub tasks: Vec<(Task, f64, f64, usize)>,
}

struct Running {
    planned: Planned,
    placed: Placed,
    outcome: Outcome,
    since: f64,
    until: f64,
}

impl Search<'_> {
    fn build(&self, nodes: u16, gpus: u16) -> Result<Build, String> {
        let mut surroundings = Surroundings {
            hardware: CLASS.into(),
            ..surroundings(224)
        };
        surroundings.dataset.source.row_group = ROW_GROUP;
        let fields = format!("workers.threads = 12\n{}", self.fields);
        let mut build = build_in(surroundings, self.train_images, &fields, &WholeNet::SHELF)?;
        build.budget = Some(self.budget);
        Ok(build.on_workers((nodes * gpus).into()).on_nodes(Node {
            gpus,
            billed_workers: gpus,
        }))
    }

    /// Runs it on so many nodes with so many GPUs each, and a worker for each GPU.
    pub fn run(&self, nodes: u16, gpus: u16) -> Result<Simulated, String> {
        let build = self.build(nodes, gpus)?;
        let mut costs = Costs::new(&build);
        let mut workers = Vec::from_iter((0..nodes * gpus).map(|number| Worker {
            machine: (number / gpus).to_string().into(),
            hardware: CLASS.into(),
            waiting: true,
            gpu: Some(SharedGpu {
                group: "node".into(),
                name: (number % gpus).to_string().into(),
            }),
            ..Worker::default()
        }));
        let mut results = BTreeMap::new();
        let mut running: Vec<Running> = Vec::new();
        let mut tasks = Vec::new();
        let mut now = 0.0;
        loop {
            let plan = plan(&build, &results);
            let is_ready = |planned: &&Planned| {
                planned.status == Readiness::Ready && running.iter().all(|one| one.planned.id != planned.id)
            };
            let ready = Vec::from_iter(plan.tasks.iter().filter(is_ready));
            let problem = Problem {
                builds: vec![Share::default()],
                tasks: ready
                    .iter()
                    .map(|planned| Ready::of(planned, 0, &"base".into()))
                    .collect(),
                workers: workers.clone(),
                ..Problem::default()
            };
            for placed in place(&problem) {
                let planned = ready[placed.task].clone();
                let (outcome, seconds) = costs.run(&planned.task, 1 + placed.lenders.len());
                for &worker in placed.lenders.iter().chain([&placed.worker]) {
                    workers[worker].busy = Some(Busy::of(planned.task.is_profile()));
                }
                running.push(Running {
                    planned,
                    placed,
                    outcome,
                    since: now,
                    until: now + seconds,
                });
            }
            let Some(next) = running.iter().map(|one| one.until).min_by(f64::total_cmp) else {
                return Simulated::of(plan, now, tasks);
            };
            now = next;
            for one in running.extract_if(.., |one| one.until <= now) {
                let Placed { worker, lenders, .. } = one.placed;
                lenders
                    .iter()
                    .chain([&worker])
                    .for_each(|&worker| workers[worker].busy = None);
                let (id, mut time) = took(&build.id(), one.since, now - one.since);
                time.lent_ms = lenders.len() as u64 * time.device_ms();
                end(&mut results, one.planned.id, one.outcome, Some((id, time)));
                tasks.push((one.planned.task, one.since, now, 1 + lenders.len()));
            }
        }
    }
}

impl Simulated {
    fn of(plan: Plan, length: f64, tasks: Vec<(Task, f64, f64, usize)>) -> Result<Simulated, String> {
        if plan.findings.confirmation.is_none() {
            return Err(plan
                .refused
                .unwrap_or("the search has ended without a test".into()));
        }
        let work = |counts: fn(&Task) -> bool| {
            let counted = tasks.iter().filter(|(task, ..)| counts(task));
            counted
                .map(|(_, since, until, gpus)| (until - since) * *gpus as f64)
                .sum()
        };
        Ok(Simulated {
            plan,
            length,
            work: work(|_| true),
            timings: work(Task::is_profile),
            tasks,
        })
    }

    /// The images that the winner has been trained on, counted once for each time.
    pub fn winner_images(&self) -> u64 {
        let winner = self
            .plan
            .findings
            .standings()
            .and_then(|standings| standings.entrants.first());
        winner.map_or(0, |winner| winner.images_seen)
    }
}
