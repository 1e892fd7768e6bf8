//! The only base that a worker uses, if it is limited to one.

use super::Options;
use imgcalc_data::{Base, Reach};
use imgcalc_shared::task::Failure;

/// A folder of the base that is always empty. Listing it is the cheapest way to find out whether the worker
/// may read the base.
const EMPTY_FOLDER: &str = "nothing";

/// A base that was readable when the worker started.
#[derive(Clone, Debug)]
pub(super) struct Home {
    /// As shown in messages and sent to coordinators.
    url: String,
}

/// Limits this process and its runners to the base and the allowed places, or says that there is no limit.
pub(super) fn limit_reach(options: &Options) -> Result<(), Failure> {
    let Some(base) = &options.base else {
        let words = "this worker has no --base, so every client can have it read and write any file or store that it can";
        // Otherwise all clients are on this machine, as with the workers that a command starts for itself.
        if options.credentials.is_some()
            && !options
                .coordinators
                .iter()
                .all(|address| address.starts_with("127.0.0.1:"))
        {
            tracing::warn!("{words}");
        } else {
            tracing::info!("{words}");
        }
        return Ok(());
    };
    let places = [std::slice::from_ref(base), &options.allow].concat();
    let reach = Reach::of(&places)?.with_links_followed();
    tracing::info!("tasks may reach only {}", reach.urls().join(", "));
    reach.enforce();
    Ok(())
}

impl Home {
    /// Opens the base and reads from it. Blocks.
    pub(super) fn check(url: &str) -> Result<Home, Failure> {
        let base = Base::open_existing(url)?;
        base.list(EMPTY_FOLDER)?;
        Ok(Home {
            url: base.url().to_string(),
        })
    }

    pub(super) fn url(&self) -> &str {
        &self.url
    }

    /// The failure to report for a task whose data is in another base.
    pub(super) fn refuses(&self, base: &str) -> Option<Failure> {
        (base != self.url).then(|| {
            Failure::storage(format!(
                "this worker uses only the base {}, but the task's data is in {base}",
                self.url
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_base_is_refused_and_not_created() {
        let folder = tempfile::tempdir().unwrap();
        let missing = format!("file://{}/missing", folder.path().display());
        let refusal = Home::check(&missing).unwrap_err().message;
        assert!(
            refusal.contains(&missing) && refusal.contains("mounted"),
            "{refusal}"
        );
        assert!(!folder.path().join("missing").exists());
        assert!(Home::check("nonsense").unwrap_err().message.contains("nonsense"));
    }

    #[test]
    fn a_task_of_another_base_is_refused_with_both_urls() {
        let folder = tempfile::tempdir().unwrap();
        let url = format!("file://{}", folder.path().display());
        let home = Home::check(&format!("{url}/")).unwrap();
        assert_eq!(home.url(), url);
        assert!(home.refuses(&url).is_none());
        let refusal = home.refuses("s3://other/base").unwrap().message;
        assert!(
            refusal.contains(&url) && refusal.contains("s3://other/base"),
            "{refusal}"
        );
    }
}
