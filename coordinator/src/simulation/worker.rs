//! Workers that follow the protocol of the real agent: one request at a time, and results
//! are kept until a peer answers.

use super::ask::{Answer, Ask};
use super::peers::address;
use super::tournament;
use super::world::{Caller, Event};
use super::{World, builds};
use crate::leader::{LeaderError, Lease, ProgressUpdate, WorkReply, WorkerFacts, WorkerId};
use crate::replica::PeerId;
use imgcalc_shared::attempt::Reads;
use imgcalc_shared::task::{Failure, FailureClass, Outcome};

const HINTS_MAX: u32 = 3;

pub(super) struct SimWorker {
    name: String,
    machine: String,
    /// Incremented on every start, and unique across workers.
    process: u64,
    pub(super) runs: bool,
    /// Whether it runs the earlier release.
    pub(super) is_earlier: bool,
    pub(super) paused_until_ms: u64,
    /// The coordinator that it talks to.
    at: PeerId,
    hints: u32,
    registered: bool,
    drained: bool,
    sequence: u64,
    backoff_ms: u64,
    /// Its open request.
    call: Option<u64>,
    /// Its open progress report.
    beat: Option<u64>,
    next_beat_ms: u64,
    /// When it takes its next step.
    wakes_ms: u64,
    phase: Phase,
}

#[allow(clippy::large_enum_variant)] // There are only a few workers.
enum Phase {
    Idle,
    Working {
        lease: Box<Lease>,
        ends_ms: u64,
        /// How many times as long as usual it takes.
        slowness: f64,
        stop: bool,
    },
    HandingOver {
        lease: Box<Lease>,
        result: Result<Outcome, FailureClass>,
    },
    Leaving,
}

impl SimWorker {
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn id(&self) -> WorkerId {
        WorkerId {
            name: self.name.clone(),
            process: self.process as u32,
        }
    }
}

impl World {
    pub(super) fn add_worker(&mut self) {
        let number = self.workers.len();
        self.add_named(format!("w{number}"), format!("h{}", number / 2));
    }

    /// Adds a worker that runs on another machine but was mistakenly given the first worker's name.
    pub(super) fn add_twin(&mut self) {
        self.add_named("w0".into(), "twin".into());
    }

    fn add_named(&mut self, name: String, machine: String) {
        let number = self.workers.len();
        self.workers.push(SimWorker {
            name,
            machine,
            process: (number as u64) << 16,
            runs: false,
            is_earlier: true,
            paused_until_ms: 0,
            at: 1,
            hints: 0,
            registered: false,
            drained: false,
            sequence: 0,
            backoff_ms: 100,
            call: None,
            beat: None,
            next_beat_ms: 0,
            wakes_ms: 0,
            phase: Phase::Idle,
        });
        self.start_worker(number);
    }

    pub(super) fn start_worker(&mut self, number: usize) {
        if self.workers[number].runs {
            return;
        }
        let is_earlier = self.worker_stays_behind(self.workers[number].is_earlier);
        let worker = &mut self.workers[number];
        worker.is_earlier = is_earlier;
        worker.process += 1;
        (worker.runs, worker.registered, worker.drained) = (true, false, false);
        (worker.call, worker.beat, worker.phase) = (None, None, Phase::Idle);
        worker.wakes_ms = 0;
        self.wake_by(number, self.now + 1);
    }

    /// Makes sure that a worker takes its next step by `at_ms`. Only one step is scheduled at a time.
    fn wake_by(&mut self, number: usize, at_ms: u64) {
        let (now, worker) = (self.now, &mut self.workers[number]);
        if worker.wakes_ms <= now || at_ms < worker.wakes_ms {
            worker.wakes_ms = at_ms;
            let process = worker.process;
            self.at(at_ms, Event::Worker(number, process));
        }
    }

    pub(super) fn end_worker(&mut self, number: usize, down_ms: u64) {
        let worker = &mut self.workers[number];
        if let Phase::Working { lease, .. } | Phase::HandingOver { lease, .. } = &worker.phase {
            self.oracle.leaves(lease.token);
        }
        worker.runs = false;
        self.after(down_ms, Event::StartWorker(number));
    }

    /// Takes the worker's next step and schedules the one after it.
    pub(super) fn wake_worker(&mut self, number: usize, process: u64) {
        let (now, worker) = (self.now, &mut self.workers[number]);
        // The worker has since exited or restarted, or an earlier step replaced this one.
        if !worker.runs || worker.process != process || worker.wakes_ms != now {
            return;
        }
        if worker.paused_until_ms > now {
            let until = worker.paused_until_ms;
            return self.wake_by(number, until);
        }
        if let Phase::Working {
            lease,
            ends_ms,
            slowness,
            stop,
        } = &worker.phase
            && (*ends_ms <= now || *stop || worker.drained)
        {
            let lease = lease.clone();
            let result = if *ends_ms <= now && self.options.tournament {
                Ok(tournament::work(&lease.task, *slowness).0)
            } else if *ends_ms <= now {
                Ok(builds::outcome(&lease))
            } else {
                Err(FailureClass::Preempted)
            };
            let result = match result {
                Ok(_) if !self.healed && self.dice.chance(self.trouble.fail_per_mille) => {
                    let classes = [FailureClass::Storage, FailureClass::Preempted];
                    Err(self.dice.pick(&classes))
                }
                Ok(_) if !self.healed && self.trouble.numeric > 0 && self.dice.chance(30) => {
                    self.trouble.numeric -= 1;
                    Err(FailureClass::Numeric)
                }
                result => result,
            };
            if result.is_err() {
                self.oracle.leaves(lease.token);
            }
            let worker = &mut self.workers[number];
            worker.phase = Phase::HandingOver { lease, result };
        }
        self.tell_progress(number);
        self.ask_next(number);
        let worker = &self.workers[number];
        let wait = match &worker.phase {
            // It wakes up when its report is answered or times out.
            Phase::Working { ends_ms, .. } if worker.beat.is_some() => (*ends_ms).max(now + 1) - now,
            Phase::Working { ends_ms, .. } => (*ends_ms).min(worker.next_beat_ms).max(now + 1) - now,
            _ => 500,
        };
        if worker.runs {
            self.wake_by(number, now + wait);
        }
    }

    fn tell_progress(&mut self, number: usize) {
        let (now, heartbeat) = (self.now, self.options.terms.heartbeat.as_millis() as u64);
        let worker = &mut self.workers[number];
        let Phase::Working { lease, .. } = &worker.phase else {
            return;
        };
        if worker.beat.is_some() || worker.next_beat_ms > now {
            return;
        }
        // While nothing can happen, some reports are skipped.
        let idle = now + heartbeat * self.options.pace.idle_heartbeats;
        worker.next_beat_ms = idle.min(self.stalls.next_activity_ms(now)).max(now + heartbeat);
        let update = ProgressUpdate {
            worker: worker.id(),
            task: lease.id,
            token: lease.token,
            progress: None,
            reads: Reads::default(),
            log: String::new(),
            warnings: Default::default(),
        };
        let (peer, caller) = (worker.at, Caller::Worker(number, worker.process, true));
        let limit = self.options.pace.report_limit_ms;
        let call = self.call(caller, peer, Ask::Progress(Box::new(update)), limit);
        self.workers[number].beat = Some(call);
    }

    fn ask_next(&mut self, number: usize) {
        let worker = &self.workers[number];
        if worker.call.is_some() || matches!(worker.phase, Phase::Working { .. }) {
            return;
        }
        let versions = self.release(worker.is_earlier).versions;
        let (pace, worker) = (self.options.pace, &mut self.workers[number]);
        let (id, mut limit) = (worker.id(), pace.call_limit_ms);
        let ask = match &worker.phase {
            Phase::Working { .. } => return,
            Phase::HandingOver { lease, result } => match result {
                Ok(outcome) => {
                    let ask = Ask::Complete(lease.id, lease.token, Box::new(outcome.clone()));
                    self.oracle.hands_in(lease.token, outcome);
                    ask
                }
                Err(class) => Ask::Fail(lease.id, lease.token, Failure::new(*class, "fails")),
            },
            Phase::Leaving => Ask::Leave(id),
            Phase::Idle if !worker.registered => Ask::Register(WorkerFacts {
                id,
                machine: worker.machine.as_str().into(),
                hardware: "cpu".into(),
                base: None,
                temporary: false,
                gpu: None,
                seats: 1,
                versions,
            }),
            Phase::Idle if worker.drained => {
                worker.phase = Phase::Leaving;
                Ask::Leave(id)
            }
            Phase::Idle => {
                worker.sequence += 1;
                limit += pace.lease_wait_ms;
                Ask::Lease(id, pace.lease_wait_ms, worker.sequence)
            }
        };
        let (peer, caller) = (worker.at, Caller::Worker(number, worker.process, false));
        let call = self.call(caller, peer, ask, limit);
        self.workers[number].call = Some(call);
    }

    pub(super) fn worker_answered(
        &mut self,
        number: usize,
        process: u64,
        beat: bool,
        call: u64,
        answer: Result<Answer, LeaderError>,
    ) {
        let (now, pace) = (self.now, self.options.pace);
        let worker = &mut self.workers[number];
        let slot = if beat { &mut worker.beat } else { &mut worker.call };
        if !worker.runs || worker.process != process || *slot != Some(call) {
            return;
        }
        if worker.paused_until_ms > now {
            let until = worker.paused_until_ms;
            return self.at(
                until,
                Event::Answered(call, Caller::Worker(number, process, beat), answer),
            );
        }
        *slot = None;
        let wait = match answer {
            Ok(answer) => {
                (worker.hints, worker.backoff_ms) = (0, 100);
                self.worker_hears(number, answer);
                1
            }
            Err(LeaderError::NotLeader { leader: Some(hint) }) if self.follow(number, &hint) => 1,
            Err(LeaderError::NameTaken { name, .. }) => {
                self.workers[number].name = format!("{name}-{now}");
                1
            }
            Err(_) => {
                let peers = self.living_peers();
                let worker = &mut self.workers[number];
                let next = peers.iter().find(|peer| **peer > worker.at);
                worker.at = *next.unwrap_or(&peers[0]);
                worker.backoff_ms = (worker.backoff_ms * 2).min(pace.backoff_ms_max);
                let step = worker.backoff_ms;
                self.dice.between(step / 2, step)
            }
        };
        // A report that did not arrive is resent without waiting for the next heartbeat.
        if beat && wait > 1 {
            self.workers[number].next_beat_ms = self.now + wait;
        }
        self.wake_by(number, self.now + wait);
    }

    fn follow(&mut self, number: usize, hint: &str) -> bool {
        let known = self.peers.keys().copied().find(|peer| address(*peer) == hint);
        let worker = &mut self.workers[number];
        match known {
            Some(at) if at != worker.at && worker.hints < HINTS_MAX => {
                (worker.hints, worker.at) = (worker.hints + 1, at);
                true
            }
            _ => {
                worker.hints = 0;
                false
            }
        }
    }

    /// Whether a worker derives the id that it was given.
    pub(super) fn can_run(&self, number: usize, lease: &Lease) -> bool {
        let versions = self.release(self.workers[number].is_earlier).versions;
        lease.task.id_at(versions.of(lease.task.kind_name())) == lease.id
    }

    fn worker_hears(&mut self, number: usize, answer: Answer) {
        let now = self.now;
        let can_run =
            !matches!(&answer, Answer::WorkReply(WorkReply::Lease(lease)) if !self.can_run(number, lease));
        let worker = &mut self.workers[number];
        match answer {
            Answer::WorkReply(WorkReply::Lease(lease)) if !can_run => {
                let result = Err(FailureClass::Machine);
                worker.phase = Phase::HandingOver { lease, result };
            }
            Answer::WorkReply(WorkReply::Lease(lease)) => {
                self.oracle.starts(lease.token);
                let (work_ms, slowness) = if self.options.tournament {
                    let slowness = self.slowness(number);
                    (tournament::work(&lease.task, slowness).1, slowness)
                } else {
                    (self.options.pace.work_ms(&mut self.dice, &lease.task), 1.0)
                };
                let worker = &mut self.workers[number];
                worker.next_beat_ms = now;
                let ends_ms = now + work_ms;
                worker.phase = Phase::Working {
                    lease,
                    ends_ms,
                    slowness,
                    stop: false,
                };
            }
            Answer::WorkReply(WorkReply::UnknownWorker) => worker.registered = false,
            Answer::WorkReply(WorkReply::Drain) => worker.drained = true,
            Answer::WorkReply(WorkReply::Nothing | WorkReply::Lending) => {}
            Answer::Directive(directive) => {
                worker.drained |= directive.drain;
                worker.registered &= !directive.unknown_worker;
                if let Phase::Working { stop, lease, .. } = &mut worker.phase
                    && directive.stop.is_some()
                {
                    *stop = true;
                    self.oracle.leaves(lease.token);
                }
            }
            Answer::Done | Answer::Verdict(_) => match std::mem::replace(&mut worker.phase, Phase::Idle) {
                Phase::Idle => worker.registered = true,
                Phase::Leaving => {
                    let down_ms = self.dice.between(100, 3_000);
                    self.end_worker(number, down_ms);
                }
                Phase::HandingOver {
                    lease,
                    result: Ok(outcome),
                } => {
                    self.oracle.leaves(lease.token);
                    self.perhaps_again(number, &lease, outcome);
                }
                Phase::HandingOver { .. } => {}
                working @ Phase::Working { .. } => worker.phase = working,
            },
            Answer::Overview(_) | Answer::View(_) => unreachable!("workers send no such requests"),
        }
    }

    /// Submits some results a second time, late.
    fn perhaps_again(&mut self, number: usize, lease: &Lease, outcome: Outcome) {
        if !self.healed && self.dice.chance(100) {
            let ask = Ask::Complete(lease.id, lease.token, Box::new(outcome));
            let wait = self.dice.between(1, 15_000);
            self.after(wait, Event::Late(ask.into(), number));
        }
    }
}
