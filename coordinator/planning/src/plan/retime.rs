//! Measures a build's profiles again. This comes last in a plan, so the new times are shown but choose no other trainings.

use super::draft::Draft;
use super::{Planned, Stage, profile};
use crate::build::plain_class;
use crate::findings::Findings;
use imgcalc_shared::profile::ExecuteProfile;
use imgcalc_shared::task::Outcome;
use imgcalc_shared::training::{InputShape, Net};

impl Planned {
    /// The hardware class of the workers that may run it. Only timings have one.
    pub fn class(&self) -> Option<&str> {
        self.task.hardware().map(plain_class)
    }
}

pub(crate) struct Retiming<'d, 'a> {
    pub(crate) draft: &'d mut Draft<'a>,
    class: &'a str,
    /// The new times so far.
    pub(crate) fresh: Findings,
    has_ended: bool,
    /// Whether every net has a new time.
    is_whole: bool,
}

impl Retiming<'_, '_> {
    /// Times a net again. Returns its profile once that is known.
    pub(crate) fn execute(&mut self, net: &Net, shape: InputShape) -> Option<ExecuteProfile> {
        let task = profile::execute(self.draft.build, net, shape, self.class);
        let wanted = self.draft.want(task, Stage::Profile);
        self.has_ended &= wanted.has_ended();
        let Some(Outcome::ProfileExecute(profile)) = wanted.outcome else {
            self.is_whole = false;
            return None;
        };
        Some(*profile)
    }

    /// Repeats the profile, also with a found net.
    fn profile(&mut self) {
        for task in profile::inference_tasks(self.draft, self.class) {
            let wanted = self.draft.want(task.clone(), Stage::Profile);
            self.has_ended &= wanted.has_ended();
            if let Some(outcome) = wanted.outcome {
                profile::record(outcome, &task, &mut self.fresh);
            }
        }
        let found_net = self.draft.net();
        for shape in Vec::from_iter(self.draft.findings.execute_found.keys().copied()) {
            if let Some(profile) = self.execute(&found_net, shape) {
                self.fresh.execute_found.insert(shape, profile);
            }
        }
    }
}

/// The earlier times stay in the findings until all of them can be replaced.
pub(crate) fn plan(draft: &mut Draft) {
    let build = draft.build;
    let class = build.class();
    if !build.is_retimed()
        || draft
            .findings
            .hardware
            .as_deref()
            .is_none_or(|shown| shown == class)
    {
        return;
    }
    let mut retiming = Retiming {
        draft,
        class,
        fresh: Findings::default(),
        has_ended: true,
        is_whole: true,
    };
    retiming.profile();
    for method in build.methods() {
        method.requests().retime(&mut retiming);
    }
    let Retiming {
        fresh,
        has_ended,
        mut is_whole,
        ..
    } = retiming;
    if !has_ended {
        return;
    }

    let findings = &mut draft.findings;
    is_whole &= findings
        .access
        .keys()
        .all(|format| fresh.access.contains_key(format))
        && findings
            .execute
            .keys()
            .all(|shape| fresh.execute.contains_key(shape))
        && findings.files.len() <= fresh.files.len();
    if !is_whole {
        findings
            .missing
            .push(format!("the new times on {}", plain_class(class)));
        return;
    }
    findings.hardware = Some(class.into());
    findings.access = fresh.access;
    findings.execute = fresh.execute;
    findings.files = fresh.files;
    findings.unpacked_read_us = fresh.unpacked_read_us;
    findings.execute_found = fresh.execute_found;
    findings.own.replace_with(fresh.own);
}
