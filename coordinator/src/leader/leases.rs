//! Lease expiry: an attempt counts as lost only after its lease and a grace period have passed without a report.
//! [`super::LeaseTerms`] has the durations.

use super::core::Core;
use imgcalc_shared::task::{Failure, FailureClass};

impl Core {
    pub(crate) fn expire(&mut self, now_ms: u64) {
        let patience = (self.terms.lease + self.terms.grace).as_millis() as u64;
        // Reports cannot arrive while this process is suspended, and a clock change is no evidence that a worker has
        // failed. Such a gap does not count against a lease.
        let unseen_ms = now_ms.saturating_sub(std::mem::replace(&mut self.looked_at_ms, now_ms));
        let is_gap = u128::from(unseen_ms) > self.terms.heartbeat.as_millis();
        let missed_ms = if is_gap { unseen_ms } else { 0 };
        let mut lost = Vec::new();
        for (token, held) in self.workers.held.iter_mut() {
            held.heard_at_ms = held.heard_at_ms.saturating_add(missed_ms).min(now_ms);
            if held.heard_at_ms + patience <= now_ms {
                lost.push((token, held.task));
            }
        }
        let message = format!("the worker sent no report for {} s", patience / 1000);
        self.fail_these(lost, &Failure::new(FailureClass::WorkerLost, message), now_ms);
        self.settle_claims(missed_ms, now_ms);
    }
}
