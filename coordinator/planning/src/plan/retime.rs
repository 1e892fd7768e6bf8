//! Measures a build's profiles again. This comes last in a plan, so the new times are shown but choose no other trainings.

use super::draft::Draft;
use super::{Planned, Stage, profile};
use crate::build::plain_class;
use crate::explore::{Findings, NetStatus};
use imgcalc_shared::profile::InferenceTime;
use imgcalc_shared::task::Outcome;
use imgcalc_shared::training::{InputShape, Net};
use std::collections::BTreeMap;

impl Planned {
    /// The hardware class of the workers that may run it. Only timings have one.
    pub fn class(&self) -> Option<&str> {
        self.task.hardware().map(plain_class)
    }
}

/// The earlier times stay in the findings until all of them can be replaced.
pub(super) fn plan(draft: &mut Draft) {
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
    let mut fresh = Findings::default();
    let mut has_ended = true;
    for task in profile::inference_tasks(draft, class) {
        let wanted = draft.want(task.clone(), Stage::Profile);
        has_ended &= wanted.has_ended();
        if let Some(outcome) = wanted.outcome {
            profile::record(outcome, &task, &mut fresh);
        }
    }

    let found_net = draft.net();
    let found_shapes = Vec::from_iter(draft.findings.execute_found.keys().copied());
    let mut search = draft.findings.nets.clone();
    let mut is_whole = true;
    let mut execute = |net: &Net, shape: InputShape| {
        let wanted = draft.want(profile::execute(build, net, shape, class), Stage::Profile);
        has_ended &= wanted.has_ended();
        let Some(Outcome::ProfileExecute(profile)) = wanted.outcome else {
            is_whole = false;
            return None;
        };
        Some(*profile)
    };
    let of_found_net: BTreeMap<_, _> = found_shapes
        .into_iter()
        .filter_map(|shape| Some((shape, execute(&found_net, shape)?)))
        .collect();
    // A joint search times its nets as packages, and only its finalists are timed again.
    if let Some(search) = search.as_mut().filter(|_| build.joint.is_none()) {
        let access = fresh.access.get(&search.format);
        for candidate in search
            .candidates
            .iter_mut()
            .filter(|candidate| candidate.time_us.is_some())
        {
            if let Some((net, access)) = execute(&candidate.net, build.shape(search.format)).zip(access) {
                candidate.time_us = Some(InferenceTime::median(&access.batch, &net.batch).total_us());
                candidate.doubtful = InferenceTime::is_doubtful(&access.batch, &net.batch);
            }
        }
        search.time_us = search
            .time
            .and_then(|time| time.us(&fresh.references(build)))
            .or(search.time_us);
        search.fit = search.measured.saturating_sub(search.count(NetStatus::TooSlow));
    }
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
    findings.execute_found = of_found_net;
    findings.nets = search;
}
