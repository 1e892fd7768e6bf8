//! The service for workers.

use super::results::Results;
use super::status;
use crate::leader::{self, WorkReply, WorkerFacts, WorkerId};
use crate::peer::Peer;
use imgcalc_planning::placement::SharedGpu;
use imgcalc_proto::v1::workers_server::Workers;
use imgcalc_proto::v1::*;
use imgcalc_proto::{BadField, PROTOCOL, from_wire, required, task_id_from_wire, to_wire};
use imgcalc_shared::attempt::{Progress, Verdict, Warnings};
use imgcalc_shared::task::{Failure, Versions};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

/// Maximum time that a request waits for work; longer waits are capped at this value.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// Maximum length of a worker name, machine name or hardware class.
const TEXT_BYTES_MAX: usize = 256;
/// Maximum number of kinds of task that a worker may list.
const KINDS_MAX: usize = 256;
/// Maximum length of a base's URL.
const BASE_BYTES_MAX: usize = 4096;
/// Longer warnings are cut.
const WARNING_CHARS_MAX: usize = 1000;

pub(super) struct Service {
    peer: Peer,
    results: Results,
}

impl Service {
    pub(super) fn new(peer: Peer) -> Service {
        Service {
            peer,
            results: Results::default(),
        }
    }

    fn reads(&self, token: u64, reads: Option<Reads>) {
        if let Some(reads) = reads {
            self.peer.reads(token, reads.into());
        }
    }
}

fn assignment(lease: crate::leader::Lease) -> Assignment {
    Assignment {
        task_json: to_wire(&lease.task),
        token: lease.token,
        base: lease.base,
        build: lease.build.0,
        task: lease.id.to_string(),
        weights_json: lease.weights.as_ref().map(to_wire),
        lent_gpus: lease.lent_gpus,
    }
}

#[tonic::async_trait]
impl Workers for Service {
    type ProgressStream = ReceiverStream<Result<Directive, Status>>;

    async fn register(&self, request: Request<RegisterRequest>) -> Result<Response<RegisterReply>, Status> {
        let RegisterRequest {
            protocol,
            name,
            machine,
            hardware,
            threads: _,
            base,
            process,
            temporary,
            versions,
            gpu,
            seats,
        } = request.into_inner();
        if protocol != PROTOCOL {
            let message = format!(
                "worker {name:?} speaks protocol {protocol}, but this coordinator speaks {PROTOCOL}; use the same release"
            );
            return Err(Status::failed_precondition(message));
        }
        if base.as_ref().is_some_and(|base| base.len() > BASE_BYTES_MAX) {
            return Err(Status::invalid_argument(format!(
                "base must be at most {BASE_BYTES_MAX} bytes long"
            )));
        }
        let of_gpu = gpu
            .iter()
            .flat_map(|gpu| [("gpu.group", &gpu.group), ("gpu.name", &gpu.name)]);
        for (field, text) in of_gpu.chain([("name", &name), ("machine", &machine), ("hardware", &hardware)]) {
            if text.is_empty() || text.len() > TEXT_BYTES_MAX {
                return Err(Status::invalid_argument(format!(
                    "{field} must be 1 to {TEXT_BYTES_MAX} bytes long"
                )));
            }
        }
        if versions.len() > KINDS_MAX || versions.keys().any(|kind| kind.len() > TEXT_BYTES_MAX) {
            return Err(Status::invalid_argument(format!(
                "versions must name at most {KINDS_MAX} kinds of task, each with at most {TEXT_BYTES_MAX} bytes"
            )));
        }
        let id = WorkerId { name, process };
        let worker = id_to_wire(&id);
        let facts = WorkerFacts {
            id,
            machine: machine.into(),
            hardware: hardware.into(),
            base: base.map(Into::into),
            temporary,
            seats: seats.max(1) as usize,
            gpu: gpu.map(|gpu| SharedGpu {
                group: gpu.group.into(),
                name: gpu.name.into(),
            }),
            versions: if versions.is_empty() {
                Versions::unstated()
            } else {
                Versions(versions.into_iter().collect())
            },
        };
        self.peer.register(facts).await.map_err(status)?;
        let terms = self.peer.options().terms;
        let millis = |duration: Duration| duration.as_millis() as u64;
        Ok(Response::new(RegisterReply {
            worker,
            lease_ms: millis(terms.lease),
            heartbeat_ms: millis(terms.heartbeat),
            orphan_ms: millis(terms.orphan),
        }))
    }

    async fn lease(&self, request: Request<LeaseRequest>) -> Result<Response<LeaseReply>, Status> {
        let LeaseRequest {
            worker,
            wait_ms,
            sequence,
        } = request.into_inner();
        let (worker, wait) = (
            id_from_wire(&worker),
            Duration::from_millis(wait_ms).min(WAIT_MAX),
        );
        let reply = match self.peer.lease(worker, wait, sequence).await.map_err(status)? {
            WorkReply::Nothing => LeaseReply::default(),
            WorkReply::Lending => LeaseReply {
                is_lending: true,
                ..LeaseReply::default()
            },
            WorkReply::UnknownWorker => LeaseReply {
                unknown_worker: true,
                ..LeaseReply::default()
            },
            WorkReply::Drain => LeaseReply {
                drain: true,
                ..LeaseReply::default()
            },
            WorkReply::Lease(mut lease) => LeaseReply {
                beside: lease.beside.drain(..).map(assignment).collect(),
                assignment: Some(assignment(*lease)),
                ..LeaseReply::default()
            },
        };
        Ok(Response::new(reply))
    }

    async fn progress(
        &self,
        request: Request<Streaming<ProgressUpdate>>,
    ) -> Result<Response<Self::ProgressStream>, Status> {
        let mut updates = request.into_inner();
        let (directives, receiver) = mpsc::channel(4);
        let peer = self.peer.clone();
        tokio::spawn(async move {
            while let Ok(Some(update)) = updates.message().await {
                let answer = match read(update) {
                    Ok(update) => peer.progress(update).await.map_err(status),
                    Err(bad) => Err(bad.into()),
                };
                let directive = answer.map(|reply| Directive {
                    stop: reply.stop,
                    drain: reply.drain,
                    unknown_worker: reply.unknown_worker,
                });
                let failed = directive.is_err();
                if directives.send(directive).await.is_err() || failed {
                    break;
                }
            }
        });
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    async fn complete(&self, request: Request<CompleteRequest>) -> Result<Response<CompleteReply>, Status> {
        let CompleteRequest {
            task,
            token,
            outcome_json,
            reads,
            worker: _,
        } = request.into_inner();
        self.reads(token, reads);
        let task = task_id_from_wire(&task)?;
        let outcome = from_wire("outcome_json", &outcome_json)?;
        let base = self.peer.base_of(task, token).await.map_err(status)?;
        if let Some(base) = base
            && let Some(missing) = self.results.missing(&base, &outcome).await
        {
            // Tasks that need the missing object would fail later, so fail this attempt now instead. The worker
            // has probably written to a local folder where the base should be mounted.
            let failure = Failure::storage(format!(
                "{missing}; does the worker see the same base as the coordinators?"
            ));
            self.peer.fail(task, token, failure).await.map_err(status)?;
            return Ok(Response::new(Verdict::Refused(missing).into()));
        }
        let verdict = self.peer.complete(task, token, outcome).await.map_err(status)?;
        Ok(Response::new(verdict.into()))
    }

    async fn fail(&self, request: Request<FailRequest>) -> Result<Response<FailReply>, Status> {
        let FailRequest {
            task,
            token,
            failure,
            reads,
            worker: _,
        } = request.into_inner();
        self.reads(token, reads);
        let task = task_id_from_wire(&task)?;
        let failure = Failure::try_from(required("failure", failure)?)?;
        self.peer.fail(task, token, failure).await.map_err(status)?;
        Ok(Response::new(FailReply {}))
    }

    async fn leave(&self, request: Request<LeaveRequest>) -> Result<Response<LeaveReply>, Status> {
        let worker = id_from_wire(&request.into_inner().worker);
        self.peer.leave(worker).await.map_err(status)?;
        Ok(Response::new(LeaveReply {}))
    }
}

/// The id that a worker uses in its calls, for example `00c0ffee-w1`.
fn id_to_wire(worker: &WorkerId) -> String {
    format!("{:08x}-{}", worker.process, worker.name)
}

/// A malformed id is treated as an unknown worker, which then has to register.
fn id_from_wire(text: &str) -> WorkerId {
    let parts = text.split_once('-');
    let id = parts.and_then(|(process, name)| Some((u32::from_str_radix(process, 16).ok()?, name)));
    let (process, name) = id.unwrap_or((0, text));
    WorkerId {
        name: name.into(),
        process,
    }
}

fn read(update: ProgressUpdate) -> Result<leader::ProgressUpdate, BadField> {
    let cut = |text: String| text.chars().take(WARNING_CHARS_MAX).collect::<String>();
    Ok(leader::ProgressUpdate {
        task: task_id_from_wire(&update.task)?,
        worker: id_from_wire(&update.worker),
        token: update.token,
        progress: update.progress.map(Progress::try_from).transpose()?,
        reads: update.reads.unwrap_or_default().into(),
        log: update.log,
        warnings: Warnings {
            silent_store: update.silent_store.map(cut),
            cpu_fallback: update.cpu_fallback.map(cut),
        },
    })
}
