//! The pools that scalers report. Each pool is served by one scaler at a time.

use crate::scale::PoolView;
use std::collections::BTreeMap;

/// A scaler that is silent for this many ms loses its pools to another scaler.
const SILENT_MS_MAX: u64 = 15_000;

/// The reported pools, by name.
#[derive(Debug, Default)]
pub struct Pools(BTreeMap<String, Reported>);

#[derive(Debug)]
struct Reported {
    scaler: u64,
    heard_at_ms: u64,
    view: PoolView,
}

impl Reported {
    fn is_recent(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.heard_at_ms) < SILENT_MS_MAX
    }
}

impl Pools {
    /// Stores a scaler's report. Returns the names of the pools that another scaler is serving.
    pub fn report(&mut self, scaler: u64, views: Vec<PoolView>, now_ms: u64) -> Vec<String> {
        self.0.retain(|_, pool| pool.is_recent(now_ms));
        let mut taken = Vec::new();
        for view in views {
            match self.0.get(&view.name) {
                Some(pool) if pool.scaler != scaler => taken.push(view.name),
                _ => {
                    let reported = Reported {
                        scaler,
                        heard_at_ms: now_ms,
                        view: PoolView { census: None, ..view },
                    };
                    self.0.insert(reported.view.name.clone(), reported);
                }
            }
        }
        taken
    }

    /// The pools of all scalers that were heard from recently.
    pub fn views(&self, now_ms: u64) -> Vec<PoolView> {
        let pools = self.0.values().filter(|pool| pool.is_recent(now_ms));
        pools.map(|pool| pool.view.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pool_belongs_to_one_scaler_until_that_one_is_silent() {
        let pool = |name: &str| PoolView {
            name: name.into(),
            ..PoolView::default()
        };
        let mut pools = Pools::default();
        let none: [String; 0] = [];
        assert_eq!(pools.report(1, vec![pool("a")], 0), none);
        assert_eq!(pools.report(2, vec![pool("a"), pool("b")], 5_000), ["a"]);
        assert_eq!(pools.report(1, vec![pool("a"), pool("b")], 10_000), ["b"]);
        assert_eq!(pools.report(2, vec![pool("a")], 24_999), ["a"]);
        assert_eq!(pools.report(2, vec![pool("a")], 25_000), none);
    }
}
