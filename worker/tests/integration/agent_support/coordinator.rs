//! A coordinator that assigns the tasks of a test and records all requests. It can stop and restart, and can
//! be part of a group with one leader.

use super::wait_until;
use imgcalc_proto::client::LEADER_KEY;
use imgcalc_proto::v1::workers_server::{Workers, WorkersServer};
use imgcalc_proto::v1::*;
use imgcalc_proto::{PROTOCOL, to_wire};
use imgcalc_shared::attempt::Verdict;
use imgcalc_shared::task::{Failure, Task};
use std::collections::VecDeque;
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::net::TcpSocket;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tonic::{Code, Request, Response, Status, Streaming};

/// Tasks to assign, recorded requests, and settings for the answers.
#[derive(Default)]
pub struct Book {
    pub work: VecDeque<Assignment>,
    pub registered: Vec<RegisterRequest>,
    /// Ids of registered workers. [`Coordinator::forget_workers`] removes them.
    pub known: Vec<String>,
    pub leases: usize,
    pub updates: Vec<ProgressUpdate>,
    pub completed: Vec<CompleteRequest>,
    pub failed: Vec<Failed>,
    /// While set, all attempts are told to stop for this reason.
    pub stop: Option<String>,
    /// Whether to drain workers.
    pub drain: bool,
    /// Ids of workers that signed off.
    pub left: Vec<String>,
    /// Sequence numbers of the requests for work.
    pub lease_numbers: Vec<u64>,
    /// Number of calls answered with the leader's address.
    pub hints: usize,
    /// Answer to outcomes. Defaults to committed.
    pub verdict: Option<Verdict>,
    /// Number of registrations to refuse because another worker has the name.
    pub name_taken: usize,
    /// Protocol version. Defaults to the current one.
    pub protocol: Option<u32>,
    role: Role,
}

/// An attempt that an agent ended without an outcome.
#[derive(Debug)]
pub struct Failed {
    pub worker: String,
    pub task: String,
    pub token: u64,
    pub failure: Failure,
}

/// Role in the group.
#[derive(Clone, Copy, Default)]
enum Role {
    #[default]
    Leads,
    Follows(Option<SocketAddr>),
}

/// Number of completed epochs in this update.
pub fn epoch(update: &ProgressUpdate) -> u32 {
    update.progress.as_ref().map_or(0, |progress| progress.epoch)
}

/// Makes one coordinator of a group the leader, or none. All of them learn of it immediately.
pub fn elect(group: &[Coordinator], leader: Option<usize>) {
    let address = leader.map(|leader| group[leader].address);
    for (index, coordinator) in group.iter().enumerate() {
        coordinator.book().role = match leader {
            Some(leader) if leader == index => Role::Leads,
            _ => Role::Follows(address),
        };
    }
}

pub struct Coordinator {
    pub address: SocketAddr,
    book: Arc<Mutex<Book>>,
    runtime: Option<Runtime>,
    /// Never listens. Reserves the port while the coordinator is stopped.
    _port: TcpSocket,
}

impl Coordinator {
    pub fn start() -> Coordinator {
        let port = TcpSocket::new_v4().unwrap();
        port.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        // Set only after binding, so that no other test gets the same port.
        port.set_reuseaddr(true).unwrap();
        let address = port.local_addr().unwrap();
        let book = Arc::new(Mutex::new(Book::default()));
        Coordinator {
            address,
            runtime: Some(serve(address, book.clone())),
            book,
            _port: port,
        }
    }

    pub fn book(&self) -> MutexGuard<'_, Book> {
        self.book.lock().unwrap()
    }

    pub fn assign(&self, build: &str, token: u64, base: &str, task: &Task) {
        self.hand_out(Assignment {
            lent_gpus: Vec::new(),
            task_json: to_wire(task),
            token,
            base: base.into(),
            build: build.into(),
            weights_json: None,
            task: task.id().to_string(),
        });
    }

    pub fn hand_out(&self, assignment: Assignment) {
        self.book().work.push_back(assignment);
    }

    /// Stops like a killed process: all connections break.
    pub fn go_away(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_timeout(Duration::from_secs(5));
        }
    }

    pub fn come_back(&mut self) {
        self.runtime = Some(serve(self.address, self.book.clone()));
    }

    pub fn forget_workers(&self) {
        self.book().known.clear();
    }
}

impl Drop for Coordinator {
    fn drop(&mut self) {
        self.go_away();
    }
}

/// Waits until an agent has tried to connect this many times. All of these coordinators must be stopped.
pub fn wait_until_missed(away: &[Coordinator], times: usize) {
    let listen = |one: &Coordinator| {
        let listener = TcpListener::bind(one.address).unwrap();
        listener.set_nonblocking(true).unwrap();
        listener
    };
    let listeners: Vec<TcpListener> = away.iter().map(listen).collect();
    let mut tries = 0;
    wait_until("the agent has tried to connect", || {
        // Accepted connections are closed immediately.
        tries += listeners
            .iter()
            .filter(|listener| listener.accept().is_ok())
            .count();
        tries >= times
    });
}

fn serve(address: SocketAddr, book: Arc<Mutex<Book>>) -> Runtime {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(address).unwrap();
    let listener = runtime.block_on(async { socket.listen(64) }).unwrap();
    let service = WorkersServer::new(Service { book });
    runtime.spawn(async move {
        let server = tonic::transport::Server::builder().add_service(service);
        server
            .serve_with_incoming(TcpListenerStream::new(listener))
            .await
            .unwrap();
    });
    runtime
}

struct Service {
    book: Arc<Mutex<Book>>,
}

impl Service {
    /// The book, if this coordinator is the leader.
    fn book(&self) -> Result<MutexGuard<'_, Book>, Status> {
        let mut book = self.book.lock().unwrap();
        let Role::Follows(leader) = book.role else {
            return Ok(book);
        };
        let mut status = Status::unavailable("this coordinator does not lead");
        if let Some(leader) = leader {
            book.hints += 1;
            let leader = leader.to_string().parse().unwrap();
            status.metadata_mut().insert(LEADER_KEY, leader);
        }
        Err(status)
    }

    /// The book, if this coordinator is the leader and knows the worker.
    fn known(&self, worker: &str) -> Result<MutexGuard<'_, Book>, Status> {
        let book = self.book()?;
        if book.known.iter().any(|known| known == worker) {
            Ok(book)
        } else {
            Err(Status::not_found(format!("worker {worker} is unknown")))
        }
    }
}

#[tonic::async_trait]
impl Workers for Service {
    type ProgressStream = ReceiverStream<Result<Directive, Status>>;

    async fn register(&self, request: Request<RegisterRequest>) -> Result<Response<RegisterReply>, Status> {
        let request = request.into_inner();
        let mut book = self.book()?;
        let protocol = book.protocol.unwrap_or(PROTOCOL);
        if request.protocol != protocol {
            return Err(Status::failed_precondition(format!(
                "worker {:?} speaks protocol {}, but this coordinator speaks {protocol}; use the same release",
                request.name, request.protocol
            )));
        }
        if book.name_taken > 0 {
            book.name_taken -= 1;
            let message = format!("there is already a running worker {:?}", request.name);
            return Err(Status::already_exists(message));
        }
        book.registered.push(request);
        let worker = format!("w{}", book.registered.len());
        book.known.push(worker.clone());
        Ok(Response::new(RegisterReply {
            worker,
            lease_ms: 2000,
            heartbeat_ms: 50,
            orphan_ms: 600_000,
        }))
    }

    async fn lease(&self, request: Request<LeaseRequest>) -> Result<Response<LeaseReply>, Status> {
        let LeaseRequest {
            worker,
            wait_ms,
            sequence,
        } = request.into_inner();
        self.book()?.lease_numbers.push(sequence);
        for _ in 0..wait_ms.min(500) / 10 {
            {
                let mut book = match self.known(&worker) {
                    Err(status) if status.code() == Code::NotFound => {
                        let unknown_worker = true;
                        return Ok(Response::new(LeaseReply {
                            unknown_worker,
                            ..LeaseReply::default()
                        }));
                    }
                    known => known?,
                };
                if book.drain {
                    let drain = true;
                    return Ok(Response::new(LeaseReply {
                        drain,
                        ..LeaseReply::default()
                    }));
                }
                if let Some(assignment) = book.work.pop_front() {
                    book.leases += 1;
                    return Ok(Response::new(LeaseReply {
                        assignment: Some(assignment),
                        ..LeaseReply::default()
                    }));
                }
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(Response::new(LeaseReply::default()))
    }

    async fn progress(
        &self,
        request: Request<Streaming<ProgressUpdate>>,
    ) -> Result<Response<Self::ProgressStream>, Status> {
        let mut updates = request.into_inner();
        let (directives, receiver) = mpsc::channel(4);
        let book = self.book.clone();
        tokio::spawn(async move {
            while let Ok(Some(update)) = updates.message().await {
                let directive = match (Service { book: book.clone() }).known(&update.worker) {
                    Ok(mut book) => {
                        book.updates.push(update);
                        Ok(Directive {
                            stop: book.stop.clone(),
                            drain: book.drain,
                            unknown_worker: false,
                        })
                    }
                    Err(status) => Err(status),
                };
                let ends = directive.is_err();
                if directives.send(directive).await.is_err() || ends {
                    return;
                }
            }
        });
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    async fn complete(&self, request: Request<CompleteRequest>) -> Result<Response<CompleteReply>, Status> {
        let request = request.into_inner();
        let mut book = self.known(&request.worker)?;
        book.completed.push(request);
        let verdict = book.verdict.clone().unwrap_or(Verdict::Committed);
        Ok(Response::new(verdict.into()))
    }

    async fn fail(&self, request: Request<FailRequest>) -> Result<Response<FailReply>, Status> {
        let FailRequest {
            worker,
            task,
            token,
            failure,
            ..
        } = request.into_inner();
        let failed = Failed {
            failure: failure.expect("a failure is given").try_into()?,
            worker,
            task,
            token,
        };
        self.known(&failed.worker)?.failed.push(failed);
        Ok(Response::new(FailReply {}))
    }

    async fn leave(&self, request: Request<LeaveRequest>) -> Result<Response<LeaveReply>, Status> {
        let worker = request.into_inner().worker;
        self.known(&worker)?.left.push(worker);
        Ok(Response::new(LeaveReply {}))
    }
}
