//! Reads the file that defines the worker pools.

use anyhow::Context;
use imgcalc_cluster::scale::PoolsFile;
use imgcalc_planning::spec::toml_error;
use std::path::Path;

/// Reads and checks a file.
pub(crate) fn read(path: &Path) -> anyhow::Result<PoolsFile> {
    let name = || path.display().to_string();
    let text = std::fs::read_to_string(path).with_context(name)?;
    let mut file = parse(&text).with_context(name)?;
    file.resolve(path.parent().unwrap_or(path));
    Ok(file)
}

fn parse(text: &str) -> anyhow::Result<PoolsFile> {
    let table: toml::Table = text.parse().unwrap_or_default();
    match table.get("pool") {
        Some(toml::Value::Table(_)) => anyhow::bail!("write [[pool]], with two brackets, above each pool"),
        Some(toml::Value::Array(pools)) if pools.iter().any(|pool| pool.get("coordinator").is_some()) => {
            anyhow::bail!("move `coordinator` above the first [[pool]]")
        }
        _ => {}
    }
    let file: PoolsFile = toml::from_str(text).map_err(|error| anyhow::anyhow!(toml_error(text, &error)))?;
    file.check()?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pool_needs_a_name_a_maximum_and_threads() {
        let pools = parse("[[pool]]\nname = \"a\"\nmax = 2\nthreads = 1")
            .unwrap()
            .pool;
        assert!(pools[0].is_local());
        for (text, why) in [
            ("[pool]\nname = 'a'", "two brackets"),
            ("[[pool]]\ncoordinator = 'h'", "move `coordinator`"),
            ("[[pool]]\nname = \"a-b\"\nmax = 2\nthreads = 1", "pool.name"),
            ("[[pool]]\nname = \"a\"\nmax = 0\nthreads = 1", "pool.max = 0"),
            (
                "[[pool]]\nname = \"a\"\nmin = 3\nmax = 2\nthreads = 1",
                "pool.min = 3",
            ),
            ("[[pool]]\nname = \"a\"\nmax = 2", "threads"),
            (
                "[[pool]]\nname = \"a\"\nmax = 2\nthreads = 1\ndevices = 0",
                "pool.devices = 0",
            ),
            (
                "[[pool]]\nname = \"a\"\nmax = 2\nthreads = 1\nidle_seconds = 604800",
                "pool.idle_seconds = 604800: must be at most 86400",
            ),
            (
                "[[pool]]\nname = \"a\"\nmax = 2\nthreads = 1\nslrum = []",
                "slrum",
            ),
            (
                "[[pool]]\nname = \"a\"\nmax = 2\nthreads = 1\nslurm = []\ncommand = [\"x\"]",
                "at most one",
            ),
            (
                "[[pool]]\nname = \"a\"\nmax = 6\nthreads = 1\nworkers_per_machine = 4",
                "multiple of 4",
            ),
            (
                "hours = 0\n[[pool]]\nname = \"a\"\nmax = 2\nthreads = 1",
                "hours = 0",
            ),
            (
                "[[pool]]\nname = \"a\"\nmax = 2\nthreads = 1\nworker = [\"--threads=3\"]",
                "--threads",
            ),
            (
                "[[pool]]\nname = \"a\"\nmax = 2\nthreads = 1\nenv = { \"A B\" = \"1\" }",
                "pool.env = \"A B\": must be letters",
            ),
            (
                "[[pool]]\nname = \"a\"\nmax = 2\nthreads = 1\nenv = { A = \"1\" }\ncommand = [\"x\"]",
                "cannot reach the workers",
            ),
            (
                "[[pool]]\nname = \"a\"\nmax = 2\nthreads = 1\nslurm = []\nsqueue_seconds = 121",
                "must be at most 120",
            ),
            (
                "[[pool]]\nname = \"a\"\nmax = 2\nthreads = 1\nsqueue_seconds = 60",
                "only to pools with `slurm`",
            ),
            ("", "pool"),
        ] {
            let error = format!("{:#}", parse(text).unwrap_err());
            assert!(error.contains(why), "{error}");
        }
    }
}
