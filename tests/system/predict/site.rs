//! Three coordinators and a worker with an S3 server, behind a proxy that can keep a job in any of its steps.

use imgcalc_data::Base;
use imgcalc_tests::group::Group;
use imgcalc_tests::processes::{self, within};
use imgcalc_tests::programs::{PATIENCE, ProgramOutput, python_with_nets};
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::store::{Fault, FaultProxy, Plan, S3Server, env};
use rustix::process::Signal;
use serde_json::Value;

const WORKER: &str = "worker";

/// The start of a task's description, and words of a request without which that task cannot end.
pub(super) type KillPoint = (&'static str, &'static str);

pub(super) struct Site<'a> {
    pub(super) group: Group<'a>,
    pub(super) proxy: FaultProxy,
    /// `s3://place/all`, without the proxy.
    pub(super) store: Base,
    _server: S3Server,
}

pub(super) fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

impl<'a> Site<'a> {
    pub(super) fn start(sandbox: &'a Sandbox) -> Site<'a> {
        let server = S3Server::start();
        let proxy = FaultProxy::start(&server.address());
        let mut variables = env(&proxy.address());
        variables.extend(python_with_nets().map(|(name, value)| (name.into(), value)));
        // A short lease gives frequent heartbeats, so a restarted worker soon gets its name back. With this grace, only
        // that restart ends an attempt, however late a report is.
        let terms = ["--lease-seconds", "2", "--grace-seconds", "86400"];
        let mut group = Group::new(sandbox, 3, &terms);
        group.set_env(variables);
        group.start();
        group.start_worker(WORKER, &[]);
        Site {
            group,
            proxy,
            store: Base::open_with(&server.url("all"), &server.env(), Default::default()).unwrap(),
            _server: server,
        }
    }

    pub(super) fn ask(&self, line: &str) -> ProgramOutput {
        self.group.ask(&words(line))
    }

    /// Returns the id of the job's build, once its client has ended.
    pub(super) fn detach(&self, line: &str) -> String {
        let submitted = self.ask(&format!("{line} --detach --json")).json();
        submitted["build"].as_str().unwrap().into()
    }

    pub(super) fn status(&self, id: &str) -> Value {
        self.group.ask(&["status", id, "--json"]).json()
    }

    /// Waits until a job no longer runs on any worker, and checks its state.
    pub(super) fn settled(&self, id: &str, state: &str) -> Value {
        let mut status = Value::Null;
        let has_settled = within(PATIENCE, || {
            status = self.status(id);
            status["state"] != "running" && status["workers"] == 0
        });
        assert!(has_settled && status["state"] == state, "{status}");
        status
    }

    pub(super) fn text(&self, key: &str) -> String {
        String::from_utf8(self.store.get(key).unwrap().to_vec()).unwrap()
    }

    /// Runs a job without a client, and kills the leader and the worker at each point. Returns its final status.
    pub(super) fn run_with_kills(&mut self, line: &str, points: &[KillPoint]) -> Value {
        let mut held = self.hold(points.first());
        let id = self.detach(line);
        for (position, (task, request)) in points.iter().enumerate() {
            let is_held = || self.proxy.spoiled() > held;
            within(PATIENCE, || {
                within(PATIENCE / 100, is_held) || self.status(&id)["state"] != "running"
            });
            let status = self.status(&id);
            let running = status["running"][0]["what"].as_str().unwrap_or_default();
            assert!(
                is_held() && running.starts_with(task),
                "{task}, {request}: {status}"
            );

            let leader = self.group.leader();
            self.group.kill_coordinator(leader);
            processes::signal(&self.group.worker_with_runner(WORKER), Signal::KILL);
            self.group.reap_worker(WORKER);
            assert!(within(PATIENCE, || self.group.runners().is_empty()));
            self.group.start_coordinator(leader);
            held = self.hold(points.get(position + 1));
            self.group.start_worker(WORKER, &[]);
        }
        let done = self.settled(&id, "done");
        assert_eq!(done["failed_attempts"], points.len(), "{done}");
        done
    }

    /// Returns the number of requests that were held before.
    fn hold(&self, point: Option<&KillPoint>) -> u32 {
        self.proxy
            .set(point.map_or(Plan::Calm, |(_, request)| Plan::Matching(request, Fault::Hang)));
        self.proxy.spoiled()
    }
}
