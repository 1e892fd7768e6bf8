//! How Slurm's programs are run: on which clusters, and with which environment.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::process::Command;

pub(super) type Variables = BTreeMap<OsString, OsString>;

/// Prefixes of the variables with which users filter their own lists and cancellations.
const FILTERS: [&str; 2] = ["SQUEUE_", "SCANCEL_"];
/// Prefixes of the variables that describe a job to the programs in it. A job that is submitted from there inherits them, and
/// its `srun` takes them for its own.
const OF_JOB: [&str; 11] = [
    "SLURM_",
    "SLURMD_",
    "SRUN_",
    "SBATCH_CPU_BIND",
    "SBATCH_MEM_BIND",
    "PMI_",
    "PMIX_",
    "CUDA_VISIBLE_DEVICES",
    "GPU_DEVICE_ORDINAL",
    "ROCR_VISIBLE_DEVICES",
    "ZE_AFFINITY_MASK",
];
/// Exceptions to [`OF_JOB`]: they say how to reach Slurm.
const OF_SITE: [&str; 4] = ["SLURM_CONF", "SLURM_CLUSTERS", "SLURM_JWT", "SLURM_SACK_"];

/// Has no `Debug`, because the variables may hold secrets.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Site {
    /// Where `sbatch` sends the jobs, separated by commas; `None` means the default cluster.
    pub(super) clusters: Option<String>,
    variables: Variables,
}

impl Site {
    /// `arguments` are those for `sbatch`.
    pub(super) fn new(arguments: &[String], mut variables: Variables) -> Site {
        let text = |name: &str| Some(variables.get(OsStr::new(name))?.to_str()?.to_string());
        let job = text("SLURM_JOB_ID");
        // `sbatch` accepts the singular too.
        let named = value(arguments, &["--clusters", "--cluster", "-M"]).map(String::from);
        let clusters = named.or_else(|| text("SBATCH_CLUSTERS"));
        variables.retain(|name, value| {
            let name = name.to_string_lossy();
            let is_among = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
            let is_of_job = job.as_deref().is_some_and(|job| {
                // Many sites give each job a folder that is deleted when the job ends.
                let is_its_folder = name == "TMPDIR" && value.to_string_lossy().contains(job);
                is_its_folder || (is_among(&OF_JOB) && !is_among(&OF_SITE))
            });
            !is_of_job && !is_among(&FILTERS)
        });
        Site { clusters, variables }
    }

    pub(super) fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env_clear().envs(&self.variables);
        command
    }

    /// `squeue` or `scancel`, for this user's jobs on the clusters that `sbatch` sends them to.
    pub(super) fn for_own_jobs(&self, program: &str) -> Command {
        let mut command = self.command(program);
        // `scancel` has had `--me` only since Slurm 22.05.
        command.arg(format!("--user={}", rustix::process::getuid().as_raw()));
        command.args(self.clusters.iter().map(|names| format!("--clusters={names}")));
        command
    }

    /// Whether `sbatch` with these arguments asks for CPUs. If not, a job gets one.
    pub(super) fn requests_cpus(&self, arguments: &[String]) -> bool {
        let value = |names: &[&str]| value(arguments, names);
        let tasks = value(&["--ntasks", "-n", "--ntasks-per-node", "--ntasks-per-gpu"]);
        value(&["--cpus-per-task", "-c", "--cpus-per-gpu", "--mincpus"]).is_some()
            || value(&["--tres-per-task"]).is_some_and(|resources| resources.contains("cpu"))
            || tasks.is_some_and(|tasks| tasks != "1")
            || self.variables.contains_key(OsStr::new("SBATCH_CPUS_PER_GPU"))
    }
}

/// The last value of an option that has these names: `--long=VALUE`, `--long VALUE`, `-sVALUE` or `-s VALUE`.
fn value<'a>(arguments: &'a [String], names: &[&str]) -> Option<&'a str> {
    arguments.iter().enumerate().rev().find_map(|(at, argument)| {
        names.iter().find_map(|name| match argument.strip_prefix(name)? {
            "" => arguments.get(at + 1).map(String::as_str),
            rest if name.starts_with("--") => rest.strip_prefix('='),
            rest => Some(rest),
        })
    })
}
