//! Requests from workers and people as values that can be repeated, and their answers.

use crate::leader::{
    Directive, LeaderError, ProgressUpdate, Reply, Request, WorkReply, WorkerFacts, WorkerId,
};
use crate::ledger::Wanted;
use crate::replica::Change;
use crate::view::{BuildView, Overview};
use imgcalc_planning::build::{Amendment, Build, BuildId};
use imgcalc_shared::attempt::Verdict;
use imgcalc_shared::task::{Failure, Outcome, TaskId};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

#[derive(Clone, Debug)]
pub(super) enum Ask {
    Submit(Box<Build>),
    Direct(BuildId, Wanted),
    Amend(BuildId, Amendment),
    Retry(BuildId),
    Overview,
    View(BuildId),
    Register(WorkerFacts),
    Lease(WorkerId, u64, u64),
    Progress(Box<ProgressUpdate>),
    Complete(TaskId, u64, Box<Outcome>),
    Fail(TaskId, u64, Failure),
    Drain(String, bool),
    Leave(WorkerId),
    Change(Change),
}

#[derive(Debug)]
pub(super) enum Answer {
    Done,
    Overview(Box<Overview>),
    View(Box<BuildView>),
    WorkReply(WorkReply),
    Directive(Directive),
    Verdict(Verdict),
}

/// Returns `None` until the answer has arrived.
pub(super) type Pending = Box<dyn FnMut() -> Option<Result<Answer, LeaderError>>>;

/// A request in the form that a node accepts.
#[expect(clippy::large_enum_variant, reason = "nearly all inputs are requests")]
pub(super) enum Input {
    Request(Request),
    Change(Change, Reply<()>),
}

impl Ask {
    /// The build whose phase the request may change.
    pub(super) fn directs(&self) -> Option<BuildId> {
        match self {
            Ask::Submit(build) => Some(build.id()),
            Ask::Direct(build, _) | Ask::Retry(build) => Some(build.clone()),
            _ => None,
        }
    }

    /// The request for a node, and a function that returns its answer once there is one.
    pub(super) fn open(&self) -> (Input, Pending) {
        use Input::Request as In;
        match self.clone() {
            Ask::Submit(build) => {
                let (reply, answer) = channel(|_| Answer::Done);
                let priority = 0;
                (
                    In(Request::Submit {
                        build,
                        priority,
                        tokens_after: 0,
                        reply,
                    }),
                    answer,
                )
            }
            Ask::Direct(build, wanted) => {
                let (reply, answer) = channel(|()| Answer::Done);
                let (wanted, priority) = (Some(wanted), None);
                (
                    In(Request::Direct {
                        build,
                        wanted,
                        priority,
                        reply,
                    }),
                    answer,
                )
            }
            Ask::Amend(build, amendment) => {
                let (reply, answer) = channel(|_| Answer::Done);
                (
                    In(Request::Amend {
                        build,
                        amendment,
                        reply,
                    }),
                    answer,
                )
            }
            Ask::Retry(build) => {
                let (reply, answer) = channel(|_| Answer::Done);
                // The empty prefix matches every id, so this retries all tasks, even if that restarts finished trainings.
                let task = Some(String::new());
                (In(Request::Retry { build, task, reply }), answer)
            }
            Ask::Overview => {
                let (reply, answer) = channel(|overview| Answer::Overview(Box::new(overview)));
                (In(Request::Overview { reply }), answer)
            }
            Ask::View(build) => {
                let (reply, answer) = channel(|view| Answer::View(Box::new(view)));
                (In(Request::View { build, reply }), answer)
            }
            Ask::Register(worker) => {
                let (reply, answer) = channel(|()| Answer::Done);
                (In(Request::Register { worker, reply }), answer)
            }
            Ask::Lease(worker, wait_ms, sequence) => {
                let (reply, answer) = channel(Answer::WorkReply);
                let wait = Duration::from_millis(wait_ms);
                (
                    In(Request::Lease {
                        worker,
                        wait,
                        sequence,
                        reply,
                    }),
                    answer,
                )
            }
            Ask::Progress(update) => {
                let (reply, answer) = channel(Answer::Directive);
                (In(Request::Progress { update, reply }), answer)
            }
            Ask::Complete(task, token, outcome) => {
                let (reply, answer) = channel(Answer::Verdict);
                (
                    In(Request::Complete {
                        task,
                        token,
                        outcome,
                        reply,
                    }),
                    answer,
                )
            }
            Ask::Fail(task, token, failure) => {
                let (reply, answer) = channel(|()| Answer::Done);
                (
                    In(Request::Fail {
                        task,
                        token,
                        failure,
                        reply,
                    }),
                    answer,
                )
            }
            Ask::Drain(worker, cancel) => {
                let (reply, answer) = channel(|_| Answer::Done);
                (
                    In(Request::Drain {
                        worker,
                        cancel,
                        reply,
                    }),
                    answer,
                )
            }
            Ask::Leave(worker) => {
                let (reply, answer) = channel(|()| Answer::Done);
                (In(Request::Leave { worker, reply }), answer)
            }
            Ask::Change(change) => {
                let (reply, answer) = channel(|()| Answer::Done);
                (Input::Change(change, reply), answer)
            }
        }
    }
}

fn channel<T: 'static>(wrap: impl Fn(T) -> Answer + 'static) -> (Reply<T>, Pending) {
    let (reply, mut answer) = oneshot::channel::<Result<T, LeaderError>>();
    let pending: Pending = Box::new(move || match answer.try_recv() {
        Ok(answer) => Some(answer.map(&wrap)),
        Err(TryRecvError::Empty) => None,
        Err(TryRecvError::Closed) => Some(Err(LeaderError::Stopped("no answer".into()))),
    });
    (reply, pending)
}
