//! The scaler: tells the leader about pools, and lets them act on its demand.

use imgcalc_cluster::scale::{Coordinators, Demand, ONLOOKER, Pool, PoolView, WorkerView};
use imgcalc_program::note;
use imgcalc_proto::client::LeaderClient;
use imgcalc_proto::v1::builds_client::BuildsClient;
use imgcalc_proto::v1::{DrainRequest, ScaleRequest};
use imgcalc_proto::{from_wire, to_wire};
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::task::block_in_place;
use tokio::time::timeout;

/// Interval between checks of the tasks and the workers.
pub(crate) const POLL: Duration = Duration::from_secs(5);
/// Interval between reports during a check. A worker may be registered for only ten seconds, and must not be missed.
const REPORT: Duration = Duration::from_secs(2);

pub(crate) struct Scaling {
    group: LeaderClient,
    id: u64,
    /// GPU hours that all pools together may use.
    hours: Option<f64>,
    begin: Instant,
    is_silent: bool,
    /// `None` until a coordinator has answered.
    coordinators: Option<Coordinators>,
    /// Workers that the leader has reported during the previous check and this one.
    met: Arc<Mutex<Vec<WorkerView>>>,
}

impl Scaling {
    pub(crate) fn new(group: LeaderClient, hours: Option<f64>) -> Scaling {
        Scaling {
            group,
            // Some JSON readers represent integers exactly only up to 2^53.
            id: ONLOOKER + 1 + (RandomState::new().hash_one(()) >> 12),
            hours,
            begin: Instant::now(),
            is_silent: false,
            coordinators: None,
            met: Arc::default(),
        }
    }

    /// Starts and withdraws workers, once. `coordinators` gets the id of the group.
    pub(crate) async fn check(
        &mut self,
        pools: &mut [Pool],
        coordinators: impl FnOnce(String) -> Coordinators,
    ) {
        let group = &self.group;
        let met = &self.met;
        match self.report(pools).await {
            Ok((mut demand, id)) => {
                self.is_silent = false;
                Pool::count_hours(pools, &demand, self.hours);
                let coordinators = coordinators(id);
                let views = pools.iter().map(Pool::view).collect();
                let now = self.begin.elapsed();
                let of_last_check = met.lock().unwrap_or_else(PoisonError::into_inner).len();
                let reports = tokio::spawn(keep_reporting(group.clone(), self.id, views, met.clone()));
                let step = |pool: &mut Pool| pool.step(&mut demand, met, &coordinators, now);
                let leaving: Vec<String> = block_in_place(|| pools.iter_mut().flat_map(step).collect());
                reports.abort();
                met.lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .drain(..of_last_check);
                for worker in leaving {
                    let cancel = false;
                    // If this fails, the next check tries again.
                    let _ = group
                        .call(BuildsClient::drain, DrainRequest { worker, cancel })
                        .await;
                }
                self.coordinators = Some(coordinators);
                // The bill and the tasks of ended workers must not wait for the next check, which repeats a report that fails.
                let _ = self.report(pools).await;
            }
            // Without an answer, nothing is known about the tasks, so nothing is started or withdrawn.
            Err(error) if !self.is_silent => {
                note!("no workers will be started until a coordinator answers: {error:#}");
                self.is_silent = true;
            }
            Err(_) => {}
        }
    }

    /// Tells the leader about the pools, and watches their machines until it answers. Returns what [`ask`] returns.
    pub(crate) async fn report(&self, pools: &mut [Pool]) -> anyhow::Result<(Demand, String)> {
        let views = pools.iter().map(Pool::view).collect();
        let gone = pools.iter_mut().flat_map(Pool::gone).collect();
        let mut asking = std::pin::pin!(ask(&self.group, self.id, views, gone));
        if let Ok(answer) = timeout(REPORT, &mut asking).await {
            return answer.inspect(|_| pools.iter_mut().for_each(Pool::reported));
        }
        loop {
            if let Some(coordinators) = &self.coordinators {
                block_in_place(|| pools.iter_mut().for_each(|pool| pool.watch(coordinators)));
            }
            if let Ok(answer) = timeout(REPORT, &mut asking).await {
                return answer;
            }
        }
    }
}

/// Repeats the last report during a long check. Otherwise, the leader would give the pools to another scaler. Adds the
/// workers that the leader reports to `met`.
async fn keep_reporting(
    group: LeaderClient,
    scaler: u64,
    pools: Vec<PoolView>,
    met: Arc<Mutex<Vec<WorkerView>>>,
) {
    let mut names = BTreeSet::new();
    loop {
        tokio::time::sleep(REPORT).await;
        if let Ok((demand, _)) = ask(&group, scaler, pools.clone(), Vec::new()).await {
            let workers = demand.workers.into_iter();
            let new = workers.filter(|worker| names.insert(worker.name.clone()));
            met.lock().unwrap_or_else(PoisonError::into_inner).extend(new);
        }
    }
}

/// Tells the leader about the pools and about workers that have exited. Returns the demand and the id of the group.
pub(crate) async fn ask(
    group: &LeaderClient,
    scaler: u64,
    pools: Vec<PoolView>,
    gone: Vec<String>,
) -> anyhow::Result<(Demand, String)> {
    let request = ScaleRequest {
        scaler,
        pools_json: to_wire(&pools),
        gone,
    };
    let reply = group.call(BuildsClient::scale, request).await?;
    Ok((from_wire("demand", &reply.demand_json)?, reply.group))
}
