//! Compares rankings of untrained nets with the accuracies of these nets after training.
//!
//! Nets of both families are drawn at random, and all of them are trained. The mean accuracy of each over the seeds, on test
//! images, is the ground truth. From each ranking's top five nets, the one that is most accurate on validation images
//! is chosen.

use crate::SEEDS;
use crate::measures::{Run, tau};
use anyhow::{Context, ensure};
use imgcalc_bench::{Bench, Table, short};
use imgcalc_planning::explore::{NetCandidate, NetSearchFacts};
use imgcalc_planning::search::{
    Budget, CandidateFacts, Judged, NetAlgorithm, NetScore, NetSearch, NetSpace, Predictor, Reason,
};
use imgcalc_shared::training::Net;
use imgcalc_tests::builds::Builds;
use imgcalc_tests::dice::Dice;
use serde::Deserialize;

const NETS: u32 = 42;
/// Number of highest-ranked nets that are trained.
const TOP: usize = 5;
const DRAWS: u64 = 2000;
/// Random splits of the nets for each seed: the predictor learns from one half and predicts the other.
const SPLITS: u64 = 50;

const SPACE: &str = "stem = 16\nstages = [1, 2, 3]\nwidths = [8, 16, 32]\ndepths = [1, 2]\nkernels = [3, 5]\n\
    expansions = [2, 4]\nnames = [\"resnet_like\", \"mobile_like\"]\n";
const BUILD: &str = "[space]\nsamplings = [\"1x1\"]\nblocks = [8]\nkeeps = { list = [4] }\nquants = [20]\n\
    [buckets]\ncount = 1\nsampled = 1\nformats_per_bucket = 1\n\
    [training]\npreset = \"small-images\"\nepochs = 5\ntrain_images = 3000\nvalidation_images = 1000\n\
    test_images = 5000\n";

/// Criteria that rank untrained nets.
const SCORES: [NetScore; 7] = [
    NetScore::Synflow,
    NetScore::GradNorm,
    NetScore::JacobianCovariance,
    NetScore::Naswot,
    NetScore::Ranks,
    NetScore::Parameters,
    NetScore::Flops,
];

#[derive(Deserialize)]
struct Status {
    nets: NetSearchFacts,
}

/// All nets, trained.
struct Pool {
    /// The results of the search for each seed, with the same nets in the same order.
    seeds: Vec<Vec<NetCandidate>>,
    /// Mean accuracy on test images, in points.
    truth: Vec<f64>,
}

/// A row for each ranking.
pub fn run(bench: &Bench, builds: &mut Builds) -> anyhow::Result<Vec<Table>> {
    let seeds = bench.quick_or(&SEEDS[..1], &SEEDS[..2]);
    let seeds = seeds
        .iter()
        .map(|&seed| trained(builds, seed))
        .collect::<anyhow::Result<_>>()?;
    let pool = Pool::of(seeds);
    let title = format!("{} nets ranked before they are trained", pool.truth.len());
    let top = format!("best of its top {TOP}, %");
    let mut table = Table::new(
        title,
        ["tau", "95 %", "tau within a family", &top, "nets trained first"],
    );
    let mut add = |name: &str, trained: usize, runs: Vec<(usize, Run)>| {
        let picks: f64 = runs.iter().map(|(seed, run)| pool.pick(*seed, &run.scores)).sum();
        let best = picks / runs.len() as f64;
        let runs: Vec<Run> = runs.into_iter().map(|(_, run)| run).collect();
        let [all, low, high] = tau(&runs, |_, _| true);
        let [within, ..] = tau(&runs, |a, b| pool.is_residual(a) == pool.is_residual(b));
        let interval = format!("{low:.2} – {high:.2}");
        table.row(
            name,
            [
                short(all),
                interval,
                short(within),
                short(best),
                trained.to_string(),
            ],
        );
    };
    for by in SCORES {
        add(&by.to_string(), 0, pool.runs(|nets| promised(nets, by))?);
    }
    let shared = pool.runs(|nets| Ok(nets.iter().map(|net| net.supernet).collect()))?;
    add("supernet, one for each family", 0, shared);
    for (name, with_proxies) in [
        ("predictor, fitted on half of the nets", true),
        ("predictor without proxies", false),
    ] {
        let mut runs = Vec::new();
        for split in 0..SPLITS {
            runs.extend(pool.runs(|nets| predicted(nets, with_proxies, split))?);
        }
        add(name, pool.truth.len() / 2, runs);
    }
    let random = (0..DRAWS).map(|draw| {
        let mut places: Vec<usize> = (0..pool.truth.len()).collect();
        Dice::new(draw).shuffle(&mut places);
        let scores: Vec<Option<f64>> = places.into_iter().map(|place| Some(place as f64)).collect();
        pool.pick(draw as usize % pool.seeds.len(), &scores)
    });
    let best = pool.truth.iter().copied().fold(f64::MIN, f64::max);
    let mean = pool.truth.iter().sum::<f64>() / pool.truth.len() as f64;
    for (name, accuracy) in [
        ("random nets", random.sum::<f64>() / DRAWS as f64),
        ("all nets, mean", mean),
        ("all nets, best", best),
    ] {
        table.row(name, ["–", "–", "–", &short(accuracy)]);
    }
    Ok(vec![table])
}

/// Trains all nets in two searches: one also measures proxies, and the other also trains a supernet. Both train
/// the same nets, so each is trained only once.
fn trained(builds: &Builds, seed: u64) -> anyhow::Result<Vec<NetCandidate>> {
    let searched = |name: &str, algorithm: &str| -> anyhow::Result<Vec<NetCandidate>> {
        let search = format!(
            "{BUILD}seed = {seed}\n[search.nets]\nformat = \"1x1-b8-k4-q20\"\nparallel = 2\n\
             algorithm = {{ {algorithm} }}\nbudget = {{ trainings = {NETS} }}\ncandidates = {NETS}\n\
             [search.nets.space]\n{SPACE}"
        );
        let (_, status): (_, Status) = builds.status(&format!("{name}-{seed}"), &search)?;
        ensure!(
            status.nets.candidates.len() > 1,
            "the search found no nets; see its log for the reason"
        );
        Ok(status.nets.candidates)
    };
    let mut nets = searched("nets", "name = \"proxies\", by = \"naswot\"")?;
    let shared = searched("supernet", "name = \"supernet\"")?;
    for net in &mut nets {
        let twin = shared.iter().find(|shared| shared.point == net.point);
        net.supernet = twin.and_then(|twin| twin.supernet);
    }
    Ok(nets)
}

impl Pool {
    /// Leaves out nets whose training failed with any seed.
    fn of(mut seeds: Vec<Vec<NetCandidate>>) -> Pool {
        let whole = |at: usize| seeds.iter().all(|nets| nets[at].test_accuracy.is_some());
        let whole: Vec<bool> = (0..seeds[0].len()).map(whole).collect();
        for nets in &mut seeds {
            let mut whole = whole.iter();
            nets.retain(|_| whole.next() == Some(&true));
        }
        let tested = |at: usize| {
            seeds
                .iter()
                .filter_map(|nets| nets[at].test_accuracy)
                .sum::<f64>()
        };
        let truth = (0..seeds[0].len()).map(|at| 100.0 * tested(at) / seeds.len() as f64);
        Pool {
            truth: truth.collect(),
            seeds,
        }
    }

    fn is_residual(&self, at: usize) -> bool {
        matches!(self.seeds[0][at].net, Net::ResnetLike { .. })
    }

    /// Scores the nets of each seed.
    fn runs(
        &self,
        scores: impl Fn(&[NetCandidate]) -> anyhow::Result<Vec<Option<f64>>>,
    ) -> anyhow::Result<Vec<(usize, Run)>> {
        let run = |(seed, nets): (usize, &Vec<NetCandidate>)| {
            let truth = self.truth.clone();
            Ok((
                seed,
                Run {
                    scores: scores(nets)?,
                    truth,
                },
            ))
        };
        self.seeds.iter().enumerate().map(run).collect()
    }

    /// The true accuracy of the chosen net if those with the highest scores are trained.
    fn pick(&self, seed: usize, scores: &[Option<f64>]) -> f64 {
        let mut order: Vec<(f64, usize)> = scores
            .iter()
            .zip(0..)
            .filter_map(|(score, at)| Some(((*score)?, at)))
            .collect();
        order.sort_by(|a, b| b.0.total_cmp(&a.0));
        let validated = |at: usize| self.seeds[seed][at].accuracy.unwrap_or(0.0);
        let top = order.iter().take(TOP).map(|(_, at)| *at);
        let taken = top.max_by(|&a, &b| validated(a).total_cmp(&validated(b)));
        taken.map_or(f64::NAN, |at| self.truth[at])
    }
}

/// The scores by which the search itself would choose among untrained nets.
fn promised(nets: &[NetCandidate], by: NetScore) -> anyhow::Result<Vec<Option<f64>>> {
    let count = nets.len() as u32;
    let search = NetSearch {
        space: toml::from_str(SPACE)?,
        algorithm: NetAlgorithm::Proxies { by },
        format: None,
        time: None,
        epochs: 1,
        budget: Budget {
            trainings: Some(count),
            ..Budget::default()
        },
        candidates: count,
        parallel: 1,
        seed: 0,
    };
    let untrained = nets.iter().map(|net| CandidateFacts {
        point: net.point.clone(),
        parameters: net.parameters,
        flops: net.flops,
        proxies: net.proxies,
        supernet: None,
        result: None,
    });
    let mut scores = vec![None; nets.len()];
    for chosen in search.choose(&untrained.collect::<Vec<_>>()) {
        if let Reason::Promises { score, .. } = chosen.why {
            scores[chosen.at] = Some(score);
        }
    }
    ensure!(
        scores.iter().all(Option::is_some),
        "{by} does not score every net"
    );
    Ok(scores)
}

/// Fits a predictor to the accuracies of one half of the nets and predicts the other half.
fn predicted(nets: &[NetCandidate], with_proxies: bool, split: u64) -> anyhow::Result<Vec<Option<f64>>> {
    let space: NetSpace = toml::from_str(SPACE)?;
    let proxies = |net: &NetCandidate| net.proxies.filter(|_| with_proxies);
    let mut order: Vec<usize> = (0..nets.len()).collect();
    Dice::new(split).shuffle(&mut order);
    let (learned, held_out) = order.split_at(nets.len() / 2);
    let judged = learned.iter().map(|&at| Judged {
        point: nets[at].point.clone(),
        proxies: proxies(&nets[at]),
        accuracy: nets[at].accuracy.unwrap_or(f64::NAN),
    });
    let predictor = Predictor::fit(&space, &judged.collect::<Vec<_>>(), split)
        .context("half of the nets is not enough to fit a predictor")?;
    let mut scores = vec![None; nets.len()];
    for &at in held_out {
        let prediction = predictor.predict(&nets[at].point, proxies(&nets[at]).as_ref());
        scores[at] = prediction.map(|prediction| prediction.accuracy);
    }
    Ok(scores)
}
