//! Tests with a script in place of Slurm's programs, for what the real cluster of the system tests cannot show.

use super::*;
use crate::WorkerState;
use crate::provider::tests::{program, worker};
use std::fs;
use std::process::Command;
use tempfile::TempDir;

/// Records its call and its environment, and prints the file `PROGRAM.output`. Fails if there is none.
const SCRIPT: &str = r#"echo "${0##*/} $*" >>"${0%/*}/calls"; env >"$0.env"; cat "$0.output""#;

struct Fake(TempDir);

impl Fake {
    fn new(jobs: &str) -> Fake {
        let fake = Fake(tempfile::tempdir().unwrap());
        let script = program(fake.0.path(), SCRIPT);
        for (name, output) in [
            ("sbatch", "a greeting\n17;far\n"),
            ("squeue", jobs),
            ("scancel", ""),
        ] {
            std::os::unix::fs::symlink(&script, fake.path(name)).unwrap();
            fs::write(fake.path(&format!("{name}.output")), output).unwrap();
        }
        fake
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Both lists are separated by spaces.
    fn slurm(&self, arguments: &str, variables: &str) -> Slurm {
        let path = format!("{}:/usr/bin:/bin", self.0.path().display());
        let variables = variables.split(' ').filter_map(|pair| pair.split_once('='));
        let variables = variables.chain([("PATH", path.as_str())]);
        Slurm::new(
            "/opt/it's here/worker".into(),
            self.path("logs"),
            arguments.split_whitespace().map(String::from).collect(),
            variables
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
        )
    }

    /// The calls since the last time, with `ME` for the option that names this user.
    fn calls(&self) -> Vec<String> {
        let calls = fs::read_to_string(self.path("calls")).unwrap_or_default();
        fs::write(self.path("calls"), "").unwrap();
        let user = format!("--user={}", rustix::process::getuid().as_raw());
        calls.lines().map(|call| call.replace(&user, "ME")).collect()
    }
}

#[test]
fn the_script_survives_any_argument_and_passes_on_the_cpus_and_the_variables() {
    let worker = Worker {
        arguments: vec!["--base".into(), "file:///a b/$HOME".into()],
        env: [("A", "it's $HOME"), ("OMP_WAIT_POLICY", "ACTIVE")]
            .map(|(name, value)| (name.into(), value.into()))
            .into(),
        ..worker(1)
    };
    let script = Fake::new("").slurm("", "").script(&worker).replace(
        "exec srun --ntasks=1 --export=ALL",
        "printenv A OMP_WAIT_POLICY OMP_NUM_THREADS; printf '%s\\n'",
    );
    let mut shell = Command::new("sh");
    let output = shell
        .args(["-c", &script])
        .env("SLURM_CPUS_PER_TASK", "8")
        .output();
    let lines = String::from_utf8(output.unwrap().stdout).unwrap();
    let expected = "it's $HOME\nACTIVE\n1\n--cpus-per-task=8\n/opt/it's here/worker\n--coordinators\n127.0.0.1:1\n\
                    --threads\n1\n--name\nlocal-1\n--base\nfile:///a b/$HOME\n";
    assert_eq!(lines, expected);
}

#[test]
fn only_final_states_end_a_job() {
    let queued = |why: &str| WorkerState::Queued(why.into());
    let (start, end) = (Some(5_000), Some(9_000));
    for (line, state, since_ms) in [
        ("PENDING|None", queued(""), None),
        ("PENDING|Resources", queued("Resources"), None),
        (
            "CONFIGURING|None",
            WorkerState::SettingUp("CONFIGURING".into()),
            start,
        ),
        ("SPECIAL_EXIT|held", queued("SPECIAL_EXIT, held"), None),
        ("OF_A_LATER_RELEASE|None", queued("OF_A_LATER_RELEASE"), None),
        ("RUNNING|None", WorkerState::Running, start),
        ("STOPPED|None", WorkerState::Running, start),
        ("PREEMPTED|None", WorkerState::Preempted, end),
        (
            "TIMEOUT|TimeLimit",
            WorkerState::Ended("TIMEOUT; see /logs/a|1.log".into()),
            end,
        ),
    ] {
        let fake = Fake::new(&format!("CLUSTER: far\na|1|{line}|5|9\n"));
        let mut slurm = fake.slurm("", "");
        slurm.logs = "/logs".into();
        let name = "a|1".into();
        assert_eq!(
            slurm.list().unwrap(),
            [Listed {
                name,
                state,
                since_ms
            }]
        );
    }
}

#[test]
fn jobs_are_listed_and_cancelled_on_the_clusters_that_they_were_sent_to() {
    for (arguments, variables) in [
        (
            "--clusters=far,near --cluster-constraint=x",
            "SBATCH_CLUSTERS=other",
        ),
        ("--cluster far,near", ""),
        ("-M other -Mfar,near", ""),
        ("", "SBATCH_CLUSTERS=far,near"),
    ] {
        let fake = Fake::new("a|PENDING|None|N/A|N/A\nb|CONFIGURING|None|5|9\n");
        let mut slurm = fake.slurm(arguments, variables);
        slurm.list().unwrap();
        slurm.withdraw("a").unwrap();
        slurm.withdraw("b").unwrap();
        let expected = [
            "squeue ME --clusters=far,near --all --noheader --states=all --format=%j|%T|%r|%S|%e",
            "scancel ME --clusters=far,near --state=PENDING --name a",
            "scancel ME --clusters=far,near --name b",
        ];
        assert_eq!(fake.calls(), expected, "{arguments}");
    }
}

#[test]
fn a_job_that_was_never_listed_is_cancelled_by_its_id() {
    let fake = Fake::new("local-1|RUNNING|None|5|9\n");
    let mut slurm = fake.slurm("", "");
    slurm.start(&worker(1)).unwrap();
    slurm.start(&worker(2)).unwrap();
    slurm.list().unwrap();
    slurm.stop("local-1").unwrap();
    slurm.stop("local-2").unwrap();
    assert_eq!(
        fake.calls()[3..],
        ["scancel ME --name local-1", "scancel --clusters=far 17"]
    );
}

#[test]
fn pools_share_the_answers_of_squeue_and_its_failures() {
    let fake = Fake::new("a|RUNNING|None|5|9\n");
    let mut pools = ["-p one", "-p other", "-M far"].map(|arguments| fake.slurm(arguments, ""));
    for pool in &mut pools {
        assert_eq!(pool.list_within(Duration::MAX).unwrap().len(), 1);
    }
    assert_eq!(fake.calls().len(), 2);
    fs::remove_file(fake.path("squeue.output")).unwrap();
    assert!(pools[0].list().is_err() && pools[1].list_within(Duration::MAX).is_err());
    assert_eq!(fake.calls().len(), 1);
    assert!(pools[0].preview(&worker(1)).is_err());
}

#[test]
fn workers_inherit_nothing_that_describes_the_job_of_the_scaler() {
    let kept = "SLURM_CONF=/c SLURM_CONF_SERVER=s SBATCH_ACCOUNT=a AWS_PROFILE=p";
    let of_job = "SLURM_MEM_PER_NODE=1 SLURM_CPU_BIND=x SRUN_CPUS_PER_TASK=1 CUDA_VISIBLE_DEVICES=3 TMPDIR=/scratch/4711";
    let filters = "SQUEUE_PARTITION=p SCANCEL_INTERACTIVE=1";
    for job in ["SLURM_JOB_ID=4711", ""] {
        let fake = Fake::new("");
        let mut slurm = fake.slurm("", &[kept, of_job, filters, job].join(" "));
        slurm.start(&worker(1)).unwrap();
        let env = fs::read_to_string(fake.path("sbatch.env")).unwrap();
        for (pairs, is_there) in [(kept, true), (of_job, job.is_empty()), (filters, false)] {
            for pair in pairs.split(' ') {
                assert_eq!(env.lines().any(|line| line == pair), is_there, "{pair}, {job}");
            }
        }
    }
}

#[test]
fn cpus_are_requested_unless_the_user_has_done_so() {
    let fake = Fake::new("");
    let worker = Worker {
        cpus: Some(32),
        ..worker(1)
    };
    for (arguments, variables, is_added) in [
        (
            "--gpus=4 --constraint=a100 --ntasks=1 --ntasks-per-core=2",
            "",
            true,
        ),
        ("--tres-per-task=gres/gpu:1", "", true),
        ("--cpus-per-task=8", "", false),
        ("-c 8", "", false),
        ("--cpus-per-gpu=8", "", false),
        ("--tres-per-task=cpu=8", "", false),
        ("-n8", "", false),
        ("", "SBATCH_CPUS_PER_GPU=8", false),
    ] {
        fake.slurm(arguments, variables).start(&worker).unwrap();
        assert_eq!(
            fake.calls()[0].contains("--cpus-per-task=32"),
            is_added,
            "{arguments}"
        );
    }
}
