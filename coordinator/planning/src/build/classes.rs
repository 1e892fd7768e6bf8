//! The hardware classes of a build. It begins on one, and [moves](Amendment::Hardware) to another if that has no workers left.

use super::{Amendment, Build};

pub(crate) fn is_class(text: &str) -> bool {
    (1..=200).contains(&text.len()) && text.chars().all(|c| c.is_ascii_graphic())
}

impl Amendment {
    fn class(&self) -> Option<&str> {
        if let Amendment::Hardware { class, .. } = self {
            Some(class)
        } else {
            None
        }
    }
}

impl Build {
    /// The classes that it has moved to, in order.
    pub fn moves(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.amendments.iter().filter_map(Amendment::class)
    }

    /// The class on which its searches measure the times that they still lack.
    pub fn class(&self) -> &str {
        self.moves().next_back().unwrap_or(&self.hardware)
    }

    /// The class on which its latest confirmation is timed.
    pub fn confirming_class(&self) -> &str {
        let latest_first = self.amendments.iter().rev();
        let moved = latest_first
            .take_while(|one| !matches!(one, Amendment::Confirm(_)))
            .find_map(Amendment::class);
        moved
            .or(self.confirmation().map(|request| request.hardware.as_str()))
            .unwrap_or(self.class())
    }

    /// Every class whose times may count; none unless it has moved.
    pub(crate) fn past_classes(&self) -> Vec<&str> {
        let is_anew = |one: &Amendment| matches!(one, Amendment::Hardware { anew: true, .. });
        if let Some(at) = self.amendments.iter().rposition(is_anew) {
            return self.amendments[at..]
                .iter()
                .filter_map(Amendment::class)
                .collect();
        }
        if self.moves().next().is_none() {
            return Vec::new();
        }
        let requests = self.confirm.iter().chain(self.confirmation());
        let of_requests = requests.map(|request| request.hardware.as_str());
        self.moves()
            .chain(of_requests)
            .chain([self.hardware.as_str()])
            .collect()
    }
}
