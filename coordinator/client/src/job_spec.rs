//! The spec of a prediction or a conversion: a table whose keys are the options of its command.

use anyhow::{Context, anyhow, bail, ensure};
use clap::{Arg, ArgAction, Command};
use imgcalc_planning::budget::Limit;
use imgcalc_planning::job::JobKind;
use imgcalc_program::{arguments, printable};
use std::path::{Path, PathBuf};
use toml::{Table, Value};

/// Options that say how the command runs, not what the job does.
const COMMAND_LINE_ONLY: [&str; 8] = [
    "budget", "detach", "json", "part", "pools", "priority", "verify", "withdraw",
];

#[derive(Debug)]
pub struct JobSpec {
    pub kind: JobKind,
    pub budget: Option<Limit>,
    options: Table,
    /// Paths are relative to this folder.
    folder: PathBuf,
}

impl JobSpec {
    /// `None` unless the text is TOML with `[predict]` or `[convert]`.
    pub fn parse(text: &str, folder: &Path) -> anyhow::Result<Option<JobSpec>> {
        let mut fields: Table = text.parse().unwrap_or_default();
        let mut kinds = [JobKind::Prediction, JobKind::Conversion].into_iter();
        let Some((kind, options)) = kinds.find_map(|kind| Some((kind, fields.remove(kind.command())?)))
        else {
            return Ok(None);
        };
        let name = kind.command();
        let Value::Table(options) = options else {
            bail!(
                "`{name}` must be one table; write [{name}], with the options of `imgcalc {name}` below it"
            );
        };
        let budget = fields.remove("budget").map(|budget| budget.try_into::<Limit>());
        let budget = budget
            .transpose()
            .map_err(|error| anyhow!("budget: {}", error.message()))?;
        if let Some(key) = fields.keys().next() {
            bail!("unknown field {key:?}: beside [{name}], a spec has only `budget`");
        }
        Ok(Some(JobSpec {
            kind,
            budget,
            options,
            folder: folder.into(),
        }))
    }

    /// The arguments of the job's command. `words` are further options, as on a command line.
    pub fn arguments<A: clap::Args>(&self, mut words: Vec<String>) -> anyhow::Result<A> {
        let name = self.kind.command();
        let command = A::augment_args(Command::new(name).no_binary_name(true));
        let allowed = Vec::from_iter(
            command
                .get_arguments()
                .filter(|option| !COMMAND_LINE_ONLY.contains(&key_of(option).as_str())),
        );
        let mut positional = vec!["--".to_string()];
        for (key, value) in &self.options {
            ensure!(key != "budget", "{name}.budget: write it above [{name}]");
            let option = allowed
                .iter()
                .find(|option| key_of(option) == key.replace('-', "_"));
            let option = option.with_context(|| {
                let keys = Vec::from_iter(allowed.iter().copied().map(key_of));
                format!(
                    "unknown field {key:?} in [{name}]; it may have: {}",
                    keys.join(", ")
                )
            })?;
            let given = self
                .words(option, value)
                .with_context(|| printable(format!("{name}.{key} = {value}")))?;
            if option.is_positional() {
                positional.extend(given);
            } else {
                words.extend(given);
            }
        }
        for key in allowed
            .into_iter()
            .filter(|option| option.is_required_set())
            .map(key_of)
        {
            ensure!(
                self.options.contains_key(&key),
                "[{name}] needs the field `{key}`"
            );
        }
        words.extend(self.budget.map(|budget| format!("--budget={budget}")));
        words.extend(positional);
        let parsed = command
            .try_get_matches_from(words)
            .and_then(|matches| A::from_arg_matches(&matches));
        parsed.map_err(|error| {
            // The later paragraphs are about the command line.
            let message = error.to_string();
            let reason = message
                .split("\n\n")
                .next()
                .unwrap_or_default()
                .trim_start_matches("error: ");
            anyhow!("[{name}] has the options of `imgcalc {name}`: {reason}")
        })
    }

    /// One field as it would be typed.
    fn words(&self, option: &Arg, value: &Value) -> anyhow::Result<Vec<String>> {
        let flag = option.get_long().map(|long| format!("--{long}"));
        if !option.get_action().takes_values() {
            let is_set = value.as_bool().context("it must be true or false")?;
            return Ok(Vec::from_iter(flag.filter(|_| is_set)));
        }
        let key = key_of(option);
        let is_place = ["source", "out", "columns"].contains(&key.as_str());
        ensure!(
            value.is_str() || !(is_place || key == "model"),
            "it must be one path or URL, in quotes"
        );
        let items = value
            .as_array()
            .map_or(std::slice::from_ref(value), Vec::as_slice);
        ensure!(!items.is_empty(), "the list is empty; leave the field out");
        let mut texts = items.iter().map(text_of).collect::<anyhow::Result<Vec<_>>>()?;
        if !matches!(option.get_action(), ArgAction::Append) {
            let has_comma = texts.iter().any(|text| text.contains(','));
            ensure!(
                !(value.is_array() && has_comma),
                "an item of this list cannot contain a comma"
            );
            texts = vec![texts.join(",")];
        }
        // These may also be names, such as that of a model on the Hub.
        let may_be_file = key == "labels"
            || (texts.len() == 1 && ["model", "model_classes", "prompts"].contains(&key.as_str()));
        for text in &mut texts {
            if let Ok(path) = arguments::local(text.as_str())
                && (is_place || (may_be_file && (path.exists() || self.folder.join(&path).exists())))
            {
                let mut path = self.folder.join(path);
                if text.ends_with('/') {
                    path.push("");
                }
                *text = path
                    .to_str()
                    .context("the path of the spec's folder is not UTF-8")?
                    .into();
            }
            if let Some(flag) = &flag {
                *text = format!("{flag}={text}");
            }
        }
        Ok(texts)
    }
}

/// The name of an option in a spec.
fn key_of(option: &Arg) -> String {
    option
        .get_long()
        .unwrap_or(option.get_id().as_str())
        .replace('-', "_")
}

fn text_of(value: &Value) -> anyhow::Result<String> {
    match value {
        Value::String(text) if text.is_empty() => bail!("it must not be empty"),
        Value::String(text) => Ok(text.clone()),
        Value::Integer(number) => Ok(number.to_string()),
        Value::Float(number) => Ok(number.to_string()),
        _ => bail!("it must be a string, a number, or a list of them"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Default, PartialEq, clap::Args)]
    struct Options {
        source: String,
        #[arg(long)]
        model: Option<PathBuf>,
        #[arg(long)]
        mean: Option<String>,
        #[arg(long, num_args = 1..)]
        prompts: Vec<String>,
        #[arg(long)]
        scaled_jpeg: bool,
        #[arg(long)]
        white: Option<u16>,
        #[arg(long)]
        budget: Option<Limit>,
        #[arg(long)]
        detach: bool,
    }

    fn options(text: &str, folder: &Path) -> anyhow::Result<Options> {
        JobSpec::parse(text, folder)?
            .context("no job")?
            .arguments(Vec::new())
    }

    #[test]
    fn fields_become_options_with_paths_beside_the_spec() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        std::fs::write(folder.join("cat"), "").unwrap();
        let text = "budget = '90min'\n[predict]\nsource = 'photos/'\nmodel = 'cat'\nmean = [-0.5, 1]\nprompts = ['cat', '--detach']\nscaled_jpeg = true";
        let expected = Options {
            source: format!("{}/photos/", folder.display()),
            model: Some(folder.join("cat")),
            mean: Some("-0.5,1".into()),
            prompts: vec!["cat".into(), "--detach".into()],
            scaled_jpeg: true,
            budget: Some("90min".parse().unwrap()),
            ..Options::default()
        };
        assert_eq!(options(text, folder).unwrap(), expected);
        let text = "[convert]\nsource = 's3://images/all'\nmodel = 'owner/net'\nscaled-jpeg = false";
        let expected = Options {
            source: "s3://images/all".into(),
            model: Some("owner/net".into()),
            ..Options::default()
        };
        assert_eq!(options(text, folder).unwrap(), expected);
    }

    #[test]
    fn wrong_fields_are_refused() {
        for (above, below, expected) in [
            ("name = 'n'", "", "unknown field \"name\""),
            ("[convert]", "", "unknown field \"convert\""),
            ("budget = 'much'", "", "such as 30min"),
            ("", "budget = '1h'", "above [predict]"),
            ("", "detach = true", "it may have: source, model,"),
            ("", "scaled_jpeg = 'no'", "true or false"),
            ("", "mean = true", "a string, a number"),
            ("", "mean = ['1,2']", "comma"),
            ("", "source = ['a', 'b']", "one path or URL"),
            ("", "source = ''", "not be empty"),
            ("", "", "needs the field `source`"),
            ("", "source = 'a'\nwhite = -1", "invalid value '-1'"),
        ] {
            let error = options(&format!("{above}\n[predict]\n{below}"), Path::new("")).unwrap_err();
            assert!(format!("{error:#}").contains(expected), "{error:#}");
        }
    }
}
