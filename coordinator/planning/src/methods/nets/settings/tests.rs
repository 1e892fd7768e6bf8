use super::*;

fn search(algorithm: &str) -> NetSearch {
    let text = format!(
        "algorithm = {{ {algorithm} }}\nepochs = 3\nbudget = {{ trainings = 24 }}\ncandidates = 60\nparallel = 4\nseed = 5\n\
         [space]\nnames = [\"resnet_like\", \"mobile_like\"]\nstages = [1, 2, 3]\nwidths = [8, 16, 24]\ndepths = [1, 2]\n\
         kernels = [3, 5]\nexpansions = [2, 4]"
    );
    toml::from_str(&text).unwrap()
}

/// The accuracy of a net: wider and deeper is better, up to a point.
fn worth(space: &NetSpace, point: &Point) -> f64 {
    let features = space.features(point).unwrap();
    let sum: f64 = features.iter().sum::<f64>() / features.len() as f64;
    0.5 + 0.4 * (1.0 - (sum - 0.6).abs())
}

fn seen(search: &NetSearch) -> Vec<CandidateFacts> {
    let candidates = search.draw_candidates();
    let each = candidates.into_iter().map(|point| {
        let value = worth(&search.space, &point);
        let proxies = Proxies {
            synflow: 10.0 * value,
            grad_norm: 1.0 - value,
            jacobian_covariance: value,
            naswot: 100.0 * value,
        };
        CandidateFacts {
            parameters: (1e6 * value) as u64,
            flops: 1,
            proxies: Some(proxies),
            supernet: Some(value / 2.0),
            result: None,
            point,
        }
    });
    each.collect()
}

#[test]
fn candidates_are_drawn_once_and_all_different() {
    let search = search("name = \"random\"");
    assert_eq!(search.check(), Ok(()));
    let candidates = search.draw_candidates();
    assert_eq!(candidates.len(), 60);
    assert!(
        candidates
            .iter()
            .enumerate()
            .all(|(at, point)| !candidates[..at].contains(point))
    );
    assert_eq!(candidates, search.draw_candidates());
}

#[test]
fn equal_scores_share_a_rank() {
    assert_eq!(ranks(&[0.5, 0.9, 0.5, 0.1]), [2.0, 1.0, 2.0, 4.0]);
    assert_eq!(ranks(&[f64::NEG_INFINITY; 2]), [1.0, 1.0]);
    assert!(ranks(&[]).is_empty());
}

#[test]
fn the_most_promising_are_trained_first() {
    let search = search("name = \"proxies\", by = \"synflow\"");
    let mut seen = seen(&search);
    let chosen = search.choose(&seen);
    assert_eq!(chosen.len(), 24);
    let value = |chosen: &Chosen| worth(&search.space, &seen[chosen.at].point);
    assert!(chosen.is_sorted_by(|a, b| value(a) >= value(b)));
    assert!(chosen[0].why.to_string().starts_with("rank 1 of 60 by synflow"));
    // The gradient norm ranks the nets in reverse, but the mean over all four proxies still puts the same net first.
    let ranks = NetSearch {
        algorithm: NetAlgorithm::Proxies { by: NetScore::Ranks },
        ..search.clone()
    };
    assert_eq!(ranks.choose(&seen)[0].at, chosen[0].at);
    // A net whose scoring failed comes last.
    seen[7].proxies = None;
    let all = NetSearch {
        budget: Budget {
            trainings: Some(60),
            ..Budget::default()
        },
        ..ranks
    };
    let last = all.choose(&seen).pop().unwrap();
    assert_eq!(last.at, 7);
    assert!(last.why.to_string().ends_with("(it could not be scored)"));
}

#[test]
fn the_best_nets_with_shared_weights_are_trained_first_and_unknown_nets_last() {
    let search = search("name = \"supernet\"");
    assert_eq!(search.algorithm.supernet_epochs(6), Some(6));
    let mut seen = seen(&search);
    seen[7].supernet = None;
    let chosen = search.choose(&seen);
    assert_eq!(chosen.len(), 24);
    let value = |chosen: &Chosen| seen[chosen.at].supernet.unwrap();
    assert!(chosen.is_sorted_by(|a, b| value(a) >= value(b)));
    let best = format!(
        "rank 1 of 60 in the supernet ({:.1} %)",
        100.0 * value(&chosen[0])
    );
    assert_eq!(chosen[0].why.to_string(), best);
    let all = NetSearch {
        budget: Budget {
            trainings: Some(60),
            ..Budget::default()
        },
        ..search
    };
    assert_eq!(
        all.choose(&seen).last(),
        Some(&Chosen {
            at: 7,
            why: Reason::Drawn
        })
    );
}

#[test]
fn a_round_is_chosen_when_the_previous_one_has_finished_and_by_predictions_as_soon_as_possible() {
    let search = search("name = \"predictor\"");
    let mut seen = seen(&search);
    let mut rounds = 0;
    loop {
        let chosen = search.choose(&seen);
        let open: Vec<usize> = chosen
            .iter()
            .map(|chosen| chosen.at)
            .filter(|&at| seen[at].result.is_none())
            .collect();
        if open.is_empty() {
            assert_eq!(chosen.len(), 24);
            break;
        }
        rounds += 1;
        assert_eq!(open.len(), 4);
        // One training is still running, so the next round is not chosen yet.
        for &at in &open[1..] {
            seen[at].result = Some(Some(worth(&search.space, &seen[at].point)));
        }
        assert_eq!(search.choose(&seen), chosen);
        // Let one training fail in the second round.
        seen[open[0]].result = Some((rounds != 2).then(|| worth(&search.space, &seen[open[0]].point)));
    }
    assert_eq!(rounds, 6);
    let chosen = search.choose(&seen);
    let predicted = |chosen: &&Chosen| {
        matches!(
            chosen.why,
            Reason::Predicted {
                accuracy: Some(_),
                ..
            }
        )
    };
    assert_eq!(
        chosen.iter().filter(predicted).count(),
        12,
        "predictions start in the fourth round"
    );
    let best = |part: &[Chosen]| {
        part.iter()
            .map(|one| worth(&search.space, &seen[one.at].point))
            .fold(0.0, f64::max)
    };
    assert!(best(&chosen[12..]) >= best(&chosen[..12]));
}

#[test]
fn invalid_searches_over_nets_are_refused_with_their_field() {
    let refused = |change: fn(&mut NetSearch)| {
        let mut search = search("name = \"random\"");
        change(&mut search);
        search.check().unwrap_err().to_string()
    };
    assert!(refused(|search| search.budget.trainings = Some(0)).contains("budget.trainings = 0"));
    assert!(refused(|search| search.candidates = 10).contains("candidates = 10: must be at least 24"));
    assert!(refused(|search| search.epochs = 0).contains("epochs = 0"));
    assert!(refused(|search| search.space.widths.clear()).contains("widths"));
    let nothing = |search: &mut NetSearch| search.algorithm = NetAlgorithm::Supernet { epochs: Some(0) };
    assert!(refused(nothing).contains("algorithm.epochs = 0: must be from 1"));
    let alone = |search: &mut NetSearch| {
        search.algorithm = NetAlgorithm::Supernet { epochs: None };
        let space = &mut search.space;
        space.names.truncate(1);
        space.expansions.clear();
        for list in [
            &mut space.stages,
            &mut space.widths,
            &mut space.depths,
            &mut space.kernels,
        ] {
            list.truncate(1);
        }
    };
    assert!(refused(alone).contains("algorithm = supernet: a single net has no other"));
}
