//! One run of a benchmark: the chosen sections, and the file that collects their tables.
//!
//! The results go to `docs/benchmarks/results/NAME.json`, and from there to the pages. If the run is quick, the machine is busy or
//! the tree has changes, they go only to `target/bench/NAME.json`.

use crate::{Results, Run, SETTINGS, Table, machine, root, setting};
use anyhow::Context;

use std::path::{Path, PathBuf};
use std::time::Instant;

/// Share of processor capacity that other work may use if the figures are to be kept.
const BUSY_MAX: f64 = 0.1;

/// A section's name, and the function that measures it.
pub type Section<S> = (&'static str, fn(&Bench, &mut S) -> anyhow::Result<Vec<Table>>);

/// What every section can use.
pub struct Bench {
    /// Whether the run should be short, with figures that are too rough to keep.
    pub quick: bool,
    /// A folder under `target/bench` that is kept between runs.
    pub folder: PathBuf,
    name: String,
    results: PathBuf,
    is_published: bool,
    /// Date, commit and machine.
    made: String,
    notes: String,
    began: Instant,
}

/// Runs the sections that the program's arguments name, or all of them. `main` is the benchmark's `file!()`;
/// `prepare` creates what the sections share.
pub fn run<S>(
    main: &str,
    sections: &[Section<S>],
    prepare: impl FnOnce(&mut Bench) -> anyhow::Result<S>,
) -> anyhow::Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    // `cargo test --all-targets` starts benchmarks too, but without this argument.
    if !words.iter().any(|word| word == "--bench") {
        eprintln!("this is a benchmark: start it with `make` or `cargo bench`");
        return Ok(());
    }
    let chosen = choose(sections, words)?;
    let mut bench = Bench::new(main)?;
    let mut shared = prepare(&mut bench)?;
    for (name, measure) in chosen {
        bench.progress(name);
        let tables = measure(&bench, &mut shared)?;
        bench.write(name, sections.len() > 1, &tables)?;
    }
    bench.progress(&format!("done; the tables are in {}", bench.results.display()));
    Ok(())
}

fn choose<S>(sections: &[Section<S>], mut words: Vec<String>) -> anyhow::Result<Vec<Section<S>>> {
    words.retain(|word| word != "--bench");
    let names: Vec<&str> = sections.iter().map(|(name, _)| *name).collect();
    if let Some(unknown) = words.iter().find(|word| !names.contains(&word.as_str())) {
        anyhow::bail!("there is no section {unknown}; choose from {}", names.join(", "));
    }
    let chosen = sections
        .iter()
        .filter(|(name, _)| words.is_empty() || words.iter().any(|word| word == name));
    Ok(chosen.copied().collect())
}

impl Bench {
    fn new(main: &str) -> anyhow::Result<Bench> {
        let main = Path::new(main);
        let place = match main.parent() {
            Some(folder) if main.ends_with("main.rs") => folder,
            _ => main,
        };
        let name = place
            .file_stem()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        let folder = root().join("target/bench").join(&name);
        std::fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
        let folder = folder.canonicalize()?;
        let quick = setting("QUICK").is_some_and(|value| value == "1");
        let busy = machine::busy();
        let commit = machine::commit();
        let is_published = !quick && busy <= BUSY_MAX && !commit.ends_with("changes");
        let results = if is_published {
            root()
                .canonicalize()?
                .join(format!("docs/benchmarks/results/{name}.json"))
        } else {
            folder.with_extension("json")
        };
        if busy > BUSY_MAX {
            eprintln!(
                "{:.0} % of this machine is busy with other work, so these figures are not worth keeping",
                100.0 * busy
            );
        }
        let made = format!("{}, {commit}; {}", machine::date(), machine::described());
        Ok(Bench {
            quick,
            folder,
            name,
            results,
            is_published,
            made,
            notes: String::new(),
            began: Instant::now(),
        })
    }

    /// Adds a sentence above the tables of every section.
    pub fn note(&mut self, sentence: &str) {
        self.notes += &format!(" {sentence}");
    }

    /// Returns the first value for a quick run, otherwise the second.
    pub fn quick_or<T>(&self, quick: T, whole: T) -> T {
        if self.quick { quick } else { whole }
    }

    /// Prints the next step to stderr, and how long the run has taken so far.
    pub fn progress(&self, what: &str) {
        eprintln!("{:4.0} s  {what}", self.began.elapsed().as_secs_f64());
    }

    /// Prints the tables of a section and writes them to the results file.
    fn write(&self, section: &str, is_one_of_many: bool, tables: &[Table]) -> anyhow::Result<()> {
        let mut command = format!("make bench-{}", self.name);
        let set = SETTINGS.iter().filter_map(|name| Some((name, setting(name)?)));
        for (name, mut value) in set {
            // The results are published, and the rest of a path means nothing on another machine.
            if matches!(*name, "PHOTOS" | "BOXES" | "MODEL" | "SEARCHES") {
                let folders = value
                    .split(' ')
                    .filter_map(|path| Path::new(path).file_name()?.to_str());
                value = Vec::from_iter(folders).join(" ");
            }
            command += &format!(" {name}='{value}'");
        }
        if is_one_of_many {
            command += &format!(" SECTIONS={section}");
        }
        let run = Run {
            command,
            made: self.made.clone(),
            notes: self.notes.trim().into(),
            tables: tables.into(),
        };
        println!("\n## {section}\n{run}");
        let mut results = Results::read(&self.results)?;
        results.0.insert(section.into(), run);
        std::fs::write(&self.results, serde_json::to_string_pretty(&results)? + "\n")?;
        if self.is_published {
            let page = root().join(format!("docs/benchmarks/{}.md", self.name));
            let old = std::fs::read_to_string(&page).unwrap_or_else(|_| format!("# {}\n", self.name));
            std::fs::write(&page, results.on_page(old))
                .with_context(|| format!("cannot write {}", page.display()))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_name_all_sections_are_run_and_an_unknown_name_is_refused() {
        let measure: fn(&Bench, &mut ()) -> anyhow::Result<Vec<Table>> = |_, ()| Ok(Vec::new());
        let sections = [("bytes", measure), ("reads", measure)];
        let chosen = |words: &[&str]| -> anyhow::Result<Vec<&str>> {
            let words = words.iter().map(ToString::to_string).collect();
            Ok(choose(&sections, words)?
                .into_iter()
                .map(|(name, _)| name)
                .collect())
        };
        assert_eq!(chosen(&["--bench"]).unwrap(), ["bytes", "reads"]);
        assert_eq!(chosen(&["reads", "--bench"]).unwrap(), ["reads"]);
        let refused = chosen(&["writes"]).unwrap_err().to_string();
        assert!(
            refused.contains("writes") && refused.contains("bytes, reads"),
            "{refused}"
        );
    }
}
