//! User-facing descriptions of searches over nets: the algorithm, the score and the reason for a choice.

use super::{NetAlgorithm, NetScore, Reason};

impl std::fmt::Display for NetAlgorithm {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            NetAlgorithm::Random {} => f.pad("random"),
            NetAlgorithm::Proxies { by } => write!(f, "most promising by {by}"),
            NetAlgorithm::Predictor {} => f.pad("predictor"),
            NetAlgorithm::Supernet { .. } => f.pad("supernet"),
        }
    }
}

impl std::fmt::Display for NetScore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            NetScore::Synflow => "synflow",
            NetScore::GradNorm => "gradient norm",
            NetScore::JacobianCovariance => "Jacobian covariance",
            NetScore::Naswot => "naswot",
            NetScore::Parameters => "parameters",
            NetScore::Flops => "operations",
            NetScore::Ranks => "mean rank over all proxies",
        })
    }
}

impl std::fmt::Display for Reason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Reason::Drawn => f.pad("next in the random order"),
            Reason::Shortlisted => f.pad("its costs suit the budgets"),
            Reason::Promises { by, score, rank, of } => {
                write!(f, "rank {rank} of {of} by {by} ")?;
                match by {
                    _ if !score.is_finite() => f.write_str("(it could not be scored)"),
                    NetScore::Ranks => write!(f, "({:.1})", -score),
                    NetScore::Parameters | NetScore::Flops => write!(f, "({score:.0})"),
                    _ => write!(f, "({score:.4})"),
                }
            }
            Reason::Shares { accuracy, rank, of } => {
                write!(
                    f,
                    "rank {rank} of {of} in the supernet ({:.1} %)",
                    100.0 * accuracy
                )
            }
            Reason::Predicted {
                round,
                results,
                accuracy: Some(accuracy),
                deviation,
            } => write!(
                f,
                "round {round}: {:.1} ± {:.1} % expected from {results} results",
                100.0 * accuracy,
                100.0 * deviation.unwrap_or(0.0)
            ),
            Reason::Predicted { round, .. } => {
                write!(
                    f,
                    "round {round}: next in the random order, since no prediction is possible yet"
                )
            }
        }
    }
}
