//! Finds the build that a user means by an id, a name or a prefix.

use anyhow::{Context, anyhow, bail};
use imgcalc_coordinator::ledger::BuildPhase;
use imgcalc_coordinator::view::{BuildSummary, JobSummary};
use imgcalc_planning::build::BuildId;
use imgcalc_planning::job::JobKind;
use imgcalc_program::printable;

/// What is known of a build without its plan.
#[derive(Clone, Debug)]
pub struct ListedBuild {
    pub id: BuildId,
    /// `None` for a search.
    pub job: Option<JobSummary>,
    /// Whether it searches for a faster model.
    pub is_faster: bool,
    /// Whether it is running or paused.
    pub is_unfinished: bool,
}

impl From<&BuildSummary> for ListedBuild {
    fn from(summary: &BuildSummary) -> ListedBuild {
        ListedBuild {
            id: summary.id.clone(),
            job: summary.job.clone(),
            is_faster: summary.faster,
            is_unfinished: matches!(summary.phase, BuildPhase::Running | BuildPhase::Paused),
        }
    }
}

/// Finds a build by its id, by its name, or by a prefix that only one id has. Without `text`, returns the last of `builds`.
///
/// A name stands for its last build. Jobs share their names, so theirs stands for the unfinished job, and is refused if there are several.
pub fn find<'a>(builds: &'a [ListedBuild], text: Option<&str>) -> anyhow::Result<&'a ListedBuild> {
    let Some(text) = text else {
        return builds
            .last()
            .context("there is no build yet; start one with `imgcalc find`");
    };
    if let Some(build) = builds.iter().find(|build| build.id.0 == text) {
        return Ok(build);
    }
    let named = Vec::from_iter(builds.iter().filter(|build| build.id.name() == text));
    if named.iter().any(|build| build.job.is_some()) {
        let unfinished = Vec::from_iter(named.iter().copied().filter(|build| build.is_unfinished));
        match unfinished[..] {
            [] => {}
            [build] => return Ok(build),
            _ => bail!(
                "{text:?} is the name of several unfinished builds; give one of these ids: {}",
                list(unfinished)
            ),
        }
    }
    if let Some(&build) = named.last() {
        return Ok(build);
    }
    // An unset shell variable gives an empty string, which is a prefix of every id.
    let matching = Vec::from_iter(
        builds
            .iter()
            .filter(|build| !text.is_empty() && build.id.0.starts_with(text)),
    );
    match matching[..] {
        [build] => Ok(build),
        [] if builds.is_empty() => {
            bail!("there is no build {text:?}: there are no builds yet; start one with `imgcalc find`")
        }
        [] if let Some(build) = builds
            .iter()
            .rfind(|build| build.id.name() == name_for_folder(text)) =>
        {
            bail!(
                "there is no build {text:?}; the search of such a folder is called {}",
                build.id.name()
            )
        }
        [] => bail!("there is no build {text:?}; there are: {}", list(builds)),
        _ => bail!("{text:?} matches several builds: {}", list(matching)),
    }
}

/// Like [`find`], but skips jobs. If only a job fits, it is refused.
pub fn find_search(builds: &[ListedBuild], text: Option<&str>) -> anyhow::Result<BuildId> {
    let searches = Vec::from_iter(builds.iter().filter(|build| build.job.is_none()).cloned());
    let build = find(&searches, text).or_else(|_| find(builds, text))?;
    match &build.job {
        Some(job) => Err(not_a_search(&build.id, job.kind)),
        None => Ok(build.id.clone()),
    }
}

/// The refusal of a job where a search is needed.
pub fn not_a_search(id: &BuildId, kind: JobKind) -> anyhow::Error {
    anyhow!(
        "build {id} is a {kind}, not a search; `imgcalc status {id}` shows it, and `imgcalc find` starts a search"
    )
}

fn list<'a>(builds: impl IntoIterator<Item = &'a ListedBuild>) -> String {
    let describe = |build: &ListedBuild| match &build.job {
        Some(job) => format!("{} ({})", build.id, printable(&job.out)),
        None => build.id.to_string(),
    };
    Vec::from_iter(builds.into_iter().map(describe)).join(", ")
}

/// What a search is called after the folder with its images. It may be no valid name.
pub fn name_for_folder(folder: &str) -> String {
    let folder = imgcalc_shared::model::composed(folder);
    let words = folder.split(|letter: char| !letter.is_ascii_alphanumeric());
    let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
    let name = words.join("-");
    // Different folders must get different names.
    if name.len() <= 40 && folder.is_ascii() {
        return name;
    }
    let digest = imgcalc_shared::digest::Digest::of(folder.as_bytes());
    format!(
        "{:.32}-{:.6}",
        if name.is_empty() { "images" } else { &name },
        digest.to_string()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn builds() -> [ListedBuild; 4] {
        [
            ("photos-1", None),
            ("photos-2", None),
            ("predict-1", Some("/a.csv")),
            ("predict-2", Some("/b\n.csv")),
        ]
        .map(|(id, out)| ListedBuild {
            id: BuildId(id.into()),
            job: out.map(|out| JobSummary {
                kind: JobKind::Prediction,
                out: out.into(),
            }),
            is_faster: false,
            is_unfinished: true,
        })
    }

    #[test]
    fn different_folders_get_different_names() {
        let long = "a".repeat(50);
        let folders = ["细胞", "水果", "été", "ètè", "t", &long, &long[1..], "my photos"];
        let names = folders.map(name_for_folder);
        assert!(
            names.iter().all(|name| imgcalc_shared::dataset::is_name(name)),
            "{names:?}"
        );
        assert_eq!(std::collections::BTreeSet::from_iter(&names).len(), folders.len());
        assert_eq!(
            (&*names[7], &names[2]),
            ("my-photos", &name_for_folder("e\u{301}te\u{301}"))
        );
    }

    #[test]
    fn a_folder_leads_to_the_name_of_its_search() {
        let error = find(&builds(), Some("./photos/")).unwrap_err().to_string();
        assert!(
            error.ends_with("the search of such a folder is called photos"),
            "{error}"
        );
    }

    #[test]
    fn the_name_of_several_unfinished_jobs_is_refused_with_their_tables() {
        let mut builds = builds();
        let error = find(&builds, Some("predict")).unwrap_err().to_string();
        assert!(
            error.ends_with(r"predict-1 (/a.csv), predict-2 (/b\n.csv)"),
            "{error}"
        );
        assert_eq!(find(&builds, Some("predict-1")).unwrap().id.0, "predict-1");
        assert_eq!(find(&builds, Some("photos")).unwrap().id.0, "photos-2");
        builds[3].is_unfinished = false;
        assert_eq!(find(&builds, Some("predict")).unwrap().id.0, "predict-1");
        builds[2].is_unfinished = false;
        assert_eq!(find(&builds, Some("predict")).unwrap().id.0, "predict-2");
    }

    #[test]
    fn commands_for_searches_skip_jobs_or_refuse_them() {
        let builds = builds();
        assert_eq!(find(&builds, None).unwrap().id.0, "predict-2");
        assert_eq!(find_search(&builds, None).unwrap().0, "photos-2");
        for refused in [
            find_search(&builds, Some("predict-1")),
            find_search(&builds[2..], None),
        ] {
            assert!(
                refused
                    .unwrap_err()
                    .to_string()
                    .contains("is a prediction, not a search")
            );
        }
    }
}
