//! Moves a build to another hardware class when its timings wait for one that is gone.

use super::agenda::Agenda;
use super::core::Core;
use super::request::LeaderError;
use imgcalc_planning::build::{Amendment, Build, BuildId, plain_class};
use imgcalc_shared::profile::{class_has_gpu, class_serves, commonest_class};
use std::collections::BTreeMap;

/// Interval between searches for such builds, in ms.
const LOOK_MS: u64 = 1_000;

/// The builds that could move, each with the time since when.
#[derive(Debug, Default)]
pub(super) struct Stranded {
    since_ms: BTreeMap<BuildId, u64>,
    looked_at_ms: u64,
}

impl Core {
    /// Waits as long as a lease lasts, so that a new leader has heard from all workers and scalers.
    pub(super) fn move_stranded(&mut self, now_ms: u64) {
        if self.stranded.looked_at_ms.abs_diff(now_ms) < LOOK_MS {
            return;
        }
        self.stranded.looked_at_ms = now_ms;
        let refuge = |(id, agenda): (&BuildId, &Agenda)| {
            let ready = agenda.ready().into_iter().flatten();
            let wanted = ready.filter_map(|planned| planned.class());
            Some((
                id.clone(),
                self.refuge(self.state.search(id)?, wanted.collect(), now_ms)?,
            ))
        };
        let moves: Vec<(BuildId, String)> = self.running_agendas().filter_map(refuge).collect();
        let before = std::mem::take(&mut self.stranded.since_ms);
        for (id, class) in moves {
            let since_ms = before.get(&id).copied().unwrap_or(now_ms);
            if now_ms.saturating_sub(since_ms) < self.terms.lease.as_millis() as u64 {
                self.stranded.since_ms.insert(id, since_ms);
            } else {
                // Refused while a coordinator is too old to read it. The build then waits, and says for what.
                let _ = self.amend(id, Amendment::Hardware { class, anew: false }, now_ms);
            }
        }
    }

    /// Brings a build back that has moved, if the user has now named its first class.
    pub(super) fn call_back(&mut self, id: &BuildId, now_ms: u64) -> Result<(), LeaderError> {
        if let Some(build) = self.state.search(id)
            && build.is_pinned
            && plain_class(build.class()) != build.hardware
        {
            let class = build.hardware.clone();
            self.amend(id.clone(), Amendment::Hardware { class, anew: true }, now_ms)?;
        }
        Ok(())
    }

    /// Where a build can go, if one of the `wanted` classes has neither a worker nor a pool. Times on a GPU say nothing about a CPU.
    fn refuge(&self, build: &Build, wanted: Vec<&str>, now_ms: u64) -> Option<String> {
        wanted.first().filter(|_| !build.is_pinned)?;
        let has_base = |only: Option<&str>| only.is_none_or(|only| only == build.base);
        let workers =
            self.workers.known.iter().filter(|(name, known)| {
                !self.workers.is_draining(name) && has_base(known.facts.base.as_deref())
            });
        let mut offered: Vec<&str> = workers.map(|(_, known)| &*known.facts.hardware).collect();
        let pools = self.pools.views(now_ms);
        for pool in pools
            .iter()
            .filter(|pool| pool.paused.is_none() && has_base(pool.base.as_deref()))
        {
            // Its first worker may be of the wanted class.
            offered.push(pool.hardware.as_deref()?);
        }
        let gone = wanted
            .into_iter()
            .find(|class| !offered.iter().any(|own| class_serves(own, class)))?;
        offered.retain(|own| class_has_gpu(own) == class_has_gpu(gone));
        commonest_class(offered).map(String::from)
    }
}

#[cfg(test)]
mod tests {
    use super::super::scaling::tests::{core_with, worker};
    use super::*;
    use crate::leader::WorkerFacts;
    use crate::view::PoolView;
    use imgcalc_planning::testing::build;

    /// The class of a build for `cpu` just before a lease has passed, and after it.
    fn classes(build: Build, workers: &[&str], pools: &[Option<&str>]) -> [String; 2] {
        let facts = |(nth, class): (usize, &&str)| WorkerFacts {
            hardware: (*class).into(),
            base: None,
            ..worker(&format!("w{nth}"), false)
        };
        let pool = |(nth, class): (usize, &Option<&str>)| PoolView {
            name: format!("p{nth}"),
            hardware: class.map(String::from),
            ..PoolView::default()
        };
        let id = build.id();
        let mut core = core_with(vec![build]);
        for worker in workers.iter().enumerate().map(facts) {
            core.workers.register(worker, 0);
        }
        [0..29, 29..40].map(|seconds| {
            for now_ms in seconds.map(|second| 1000 * second) {
                core.demand(1, pools.iter().enumerate().map(pool).collect(), now_ms);
                core.advance(now_ms);
            }
            core.state.search(&id).unwrap().class().into()
        })
    }

    #[test]
    fn a_build_moves_only_when_its_class_is_gone() {
        let moved = |workers: &[&str], pools: &[Option<&str>]| classes(build(), workers, pools);
        assert_eq!(moved(&["cpu-a", "cpu-b", "cpu-b"], &[]), ["cpu", "cpu-b"]);
        assert_eq!(moved(&[], &[Some("cpu-a")]), ["cpu", "cpu-a"]);
        for (workers, pools) in [
            (&["cpu-a", "cpu"][..], &[][..]),
            (&["cpu-a"], &[Some("cpu")]),
            (&["cpu-a"], &[None]),
            (&["gpu-a"], &[]),
            (&[], &[]),
        ] {
            assert_eq!(moved(workers, pools), ["cpu"; 2], "{workers:?} {pools:?}");
        }
    }

    #[test]
    fn a_build_waits_for_the_class_that_the_user_has_named() {
        let pinned = Build {
            is_pinned: true,
            ..build()
        };
        assert_eq!(classes(pinned.clone(), &["cpu-a"], &[]), ["cpu"; 2]);
        let id = pinned.id();
        let mut core = core_with(vec![build()]);
        let class = "cpu-a".into();
        core.amend(id.clone(), Amendment::Hardware { class, anew: false }, 0)
            .unwrap();
        core.submit(pinned.into(), 0, 0, 0).unwrap();
        assert_eq!(core.state.search(&id).unwrap().class(), "cpu");
    }
}
