//! What the ledger holds: a search, a prediction or a conversion.

use crate::budget::{Grant, Limit};
use crate::build::{Amendment, Build};
use crate::job::Job;
use crate::versions::BuildVersions;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

/// A build of any kind. A search is stored without a tag, as every release has stored it.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub enum AnyBuild {
    Search(Box<Build>),
    Job(Box<Job>),
}

// A derived implementation would hide which field is unknown, and so the data of a newer release would look damaged.
impl<'de> Deserialize<'de> for AnyBuild {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<AnyBuild, D::Error> {
        let value = serde_json::Value::deserialize(deserializer)?;
        let build = if value.get("work").is_some() {
            serde_json::from_value(value).map(AnyBuild::Job)
        } else {
            serde_json::from_value(value).map(AnyBuild::Search)
        };
        build.map_err(D::Error::custom)
    }
}

impl AnyBuild {
    pub fn search(&self) -> Option<&Build> {
        match self {
            AnyBuild::Search(build) => Some(build),
            AnyBuild::Job(_) => None,
        }
    }

    pub fn job(&self) -> Option<&Job> {
        match self {
            AnyBuild::Search(_) => None,
            AnyBuild::Job(job) => Some(job),
        }
    }

    /// The URL of the base in which its tasks keep their objects.
    pub fn base(&self) -> &str {
        match self {
            AnyBuild::Search(build) => &build.base,
            AnyBuild::Job(job) => &job.run().base,
        }
    }

    /// Whether a worker that is bound to this base, if to any, may take its tasks. Every worker may take those of a job.
    pub fn admits(&self, bound_to: Option<&str>) -> bool {
        self.search()
            .zip(bound_to)
            .is_none_or(|(build, base)| build.base == base)
    }

    pub fn versions(&self) -> &BuildVersions {
        match self {
            AnyBuild::Search(build) => &build.versions,
            AnyBuild::Job(job) => &job.versions,
        }
    }

    pub fn versions_mut(&mut self) -> &mut BuildVersions {
        match self {
            AnyBuild::Search(build) => &mut build.versions,
            AnyBuild::Job(job) => &mut job.versions,
        }
    }

    /// The grant of the present budget.
    pub fn grant(&self) -> Option<Grant> {
        match self {
            AnyBuild::Search(build) => build.grants().pop(),
            AnyBuild::Job(job) => job.budget,
        }
    }

    pub fn limit(&self) -> Option<Limit> {
        self.grant().map(|grant| grant.limit)
    }

    /// Why it cannot accept an amendment, or `None` if it can.
    pub fn unfit(&self, amendment: &Amendment) -> Option<String> {
        match self {
            AnyBuild::Search(build) => build.unfit(amendment),
            AnyBuild::Job(job) => job.unfit(amendment),
        }
    }

    /// Whether earlier requests already cover an amendment.
    pub fn covers(&self, amendment: &Amendment) -> bool {
        match (self, amendment) {
            (AnyBuild::Search(build), _) => build.covers(amendment),
            (AnyBuild::Job(job), Amendment::Grant(grant)) => job
                .limit()
                .is_some_and(|limit| limit.amount >= grant.limit.amount),
            (AnyBuild::Job(_), _) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::build;

    #[test]
    fn a_search_keeps_its_bytes_and_names_an_unknown_field() {
        let stored = serde_json::to_string(&build()).unwrap();
        let read: AnyBuild = serde_json::from_str(&stored).unwrap();
        assert_eq!(read.search(), Some(&build()));
        assert_eq!(serde_json::to_string(&read).unwrap(), stored);
        let newer = stored.replacen('{', "{\"later\":1,", 1);
        let error = serde_json::from_str::<AnyBuild>(&newer).unwrap_err().to_string();
        assert!(error.starts_with("unknown field `later`"), "{error}");
    }
}
