//! Tests the examples that start workers on other systems. EC2 is replaced by a server that speaks its protocol but
//! starts no machines, PBS by Slurm with PBS-compatible commands, and SkyPilot by a mock of its library.

use imgcalc_tests::group::Group;
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{self, PATIENCE, ProgramOutput};
use imgcalc_tests::root;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::slurm::Slurm;
use imgcalc_tests::store::S3Server;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

const TEMPLATE: &str = "
import boto3
ec2 = boto3.client('ec2')
image = ec2.describe_images()['Images'][0]['ImageId']
ec2.create_launch_template(LaunchTemplateName='workers', LaunchTemplateData={'ImageId': image, 'InstanceType': 'g5.xlarge'})
";
/// Slurm does not provide this PBS command.
const QSELECT: &str = "#!/bin/sh\nexec squeue --me --noheader --format=%i ${4:+--name=$4}\n";

/// Runs an example, given as its file name and its own argument, with the arguments that `imgcalc scale` adds.
fn call(env: &[(String, String)], example: &[&str], arguments: &[&str]) -> ProgramOutput {
    let mut command = Command::new(root().join("cluster/examples").join(example[0]));
    command.env("PYTHONDONTWRITEBYTECODE", "1");
    command.args(&example[1..]).args(arguments);
    programs::run(command.envs(env.iter().cloned()))
}

#[test]
fn ec2_instances_are_started_listed_and_ended_by_their_names() {
    let server = S3Server::start();
    let packages = root().join(".deps/python").display().to_string();
    let more = [
        ("PYTHONPATH", packages),
        ("AWS_DEFAULT_REGION", "us-east-1".into()),
        ("AWS_ENDPOINT_URL", format!("http://{}", server.address())),
        ("NO_PROXY", "127.0.0.1".into()),
    ];
    let mut env = server.env();
    env.extend(more.map(|(name, value)| (name.to_string(), value)));
    let mut template = Command::new("python3");
    programs::run(template.args(["-c", TEMPLATE]).envs(env.iter().cloned())).ok();
    let call = |arguments: &[&str]| call(&env, &["ec2.py", "workers"], arguments).ok().stdout;
    assert_eq!(call(&["list"]), "");
    call(&["start", "a-1", "--name", "a-1"]);
    call(&["start", "a-2", "--name", "a-2", "--base", "s3://a b/c"]);
    call(&["stop", "a-1"]);
    let listed = call(&["list"]);
    let lines: Vec<&str> = listed.lines().map(str::trim).collect();
    assert_eq!(lines.len(), 2, "{listed}");
    assert!(
        lines[0].starts_with("a-1 ended@") && lines[1].starts_with("a-2 running@"),
        "{listed}"
    );
}

mod skypilot {
    use super::*;

    /// Follows SkyPilot 0.14.3. Each file in `cloud` holds the status of a launch, its cluster and its job, with `-` for
    /// none, and then any of the words `spot`, `old` (launched an hour ago) and `locked` (it cannot be deleted).
    const SKY: &str = r#"
import enum, os, sys, time
from pathlib import Path
from types import SimpleNamespace as Record

CLOUD = Path(__file__).with_name('cloud')
ClusterStatus = enum.Enum('ClusterStatus', {name: name for name in ['INIT', 'UP', 'STOPPED', 'AUTOSTOPPING']})
StatusRefreshMode = Record(AUTO='AUTO')
class ClusterDoesNotExist(ValueError): pass
class ResourcesUnavailableError(Exception): pass
sys.modules['sky.exceptions'] = Record(ClusterDoesNotExist=ClusterDoesNotExist)
sys.modules['sky.server.common'] = Record(get_server_url=lambda: 'http://server')
print('D a line of the log', flush=True)

def names(): return sorted(os.listdir(CLOUD))
def read(name): return (CLOUD / name).read_text().split()
def write(name, words): (CLOUD / name).write_text(' '.join(words))
def launched(name): return time.time() - 3600 * ('old' in read(name))

class Task:
    @staticmethod
    def from_yaml(yaml_path):
        Path(yaml_path).read_text()
        return Task()

def launch(task, cluster_name, idle_minutes_to_autostop=None, down=False):
    print('Running on cluster:', cluster_name)
    CLOUD.with_name('launched').write_text(f'{task.run}; down={down} after {idle_minutes_to_autostop}')
    write(cluster_name, ['PENDING', '-', '-'])
    return f'launch:{cluster_name}'

def api_status(request_ids=None):
    found = []
    for key in request_ids or [f'launch:{name}' for name in names()]:
        verb, name = key.split(':')[:2]
        state = read(name)[0] if verb == 'launch' else 'SUCCEEDED'
        is_active = state in ('PENDING', 'RUNNING')
        if state != '-' and (request_ids or is_active):
            found.append(Record(request_id=key, name=f'sky.{verb}', cluster_name=name, status=state, status_msg=None,
                                error='null', finished_at=None if is_active else launched(name)))
    return found

def api_cancel(request_ids):
    for name in (key.split(':')[1] for key in request_ids):
        write(name, ['CANCELLED', *read(name)[1:]])
    return 'api_cancel:'

def status(refresh):
    os.system('echo a child process prints')
    return 'status:'

def job_status(cluster_name, job_ids): return f'job_status:{cluster_name}'

def tail_logs(cluster_name, job_id, follow, tail, output_stream):
    output_stream.write('\x1b[36m(pid=7)\x1b[0m no space\nleft\n')

def down(cluster_name):
    words = read(cluster_name)
    outcome = 'locked' if 'locked' in words else 'absent' if words[1] == '-' else 'done'
    if outcome == 'done':
        write(cluster_name, [words[0], '-', '-'])
    return f'down:{cluster_name}:{outcome}'

def get(request_id):
    verb, name, *outcome = request_id.split(':')
    if verb == 'status':
        return [Record(name=name, status=ClusterStatus(read(name)[1]), launched_at=launched(name),
                       handle=Record(launched_resources=Record(use_spot='spot' in read(name))))
                for name in names() if read(name)[1] != '-']
    if verb == 'launch':
        assert read(name)[0] not in ('PENDING', 'RUNNING'), 'this would block'
        if read(name)[0] != 'SUCCEEDED':
            raise ResourcesUnavailableError('\x1b[31mNo machine.\x1b[0m\n  Found no quota\n')
    if verb == 'job_status':
        if read(name)[2] == 'unreachable':
            raise RuntimeError('ssh failed')
        return {1: None if read(name)[2] == '-' else Record(value=read(name)[2])}
    if outcome == ['absent']:
        raise ClusterDoesNotExist(name)
    if outcome == ['locked']:
        raise RuntimeError('keys\nexpired')
"#;

    /// The example with the mock, and a worker `a-1` that has just been started.
    struct Sky(Sandbox);

    impl Sky {
        fn new() -> Sky {
            let sky = Sky(Sandbox::new());
            std::fs::create_dir(sky.0.path("cloud")).expect("an empty folder");
            std::fs::write(sky.0.path("sky.py"), SKY).expect("the mock is written");
            sky.call(&["start", "a-1", "--base", "s3://a b/c"]).ok();
            sky
        }

        fn call(&self, arguments: &[&str]) -> ProgramOutput {
            let folder = self.0.path("").display().to_string();
            let env = ["PYTHONPATH", "XDG_DATA_HOME"].map(|name| (name.to_string(), folder.clone()));
            let task = root().join("cluster/examples/skypilot.yaml");
            call(&env, &["skypilot.py", &task.display().to_string()], arguments)
        }

        fn set(&self, name: &str, words: &str) {
            std::fs::write(self.0.path("cloud").join(name), words).expect("the state is written");
        }

        fn read(&self, file: &str) -> String {
            std::fs::read_to_string(self.0.path(file)).expect("the mock has written it")
        }

        fn list(&self) -> String {
            self.call(&["list"]).ok().stdout
        }

        fn has_machine(&self) -> bool {
            !self.read("cloud/a-1").ends_with("- -")
        }
    }

    #[test]
    fn a_worker_is_in_setup_from_when_it_has_a_machine_and_nothing_else_is_printed() {
        let sky = Sky::new();
        let launched = "imgcalc-worker --base 's3://a b/c'; down=True after 5";
        assert_eq!(sky.read("launched"), launched);
        for (words, state) in [
            ("PENDING - -", "queued"),
            ("RUNNING INIT -", "setup"),
            ("RUNNING UP -", "setup"),
            ("SUCCEEDED UP unreachable", "setup its machine does not answer"),
            ("SUCCEEDED UP SETTING_UP", "setup its setup is running"),
            ("SUCCEEDED UP RUNNING", "running"),
            ("SUCCEEDED UP unreachable", "running"),
            ("SUCCEEDED INIT RUNNING", "running"),
            ("- UP RUNNING old", "running"),
        ] {
            sky.set("a-1", words);
            assert_eq!(sky.list(), format!("a-1 {state}\n"), "{words}");
            assert_eq!(sky.read("cloud/a-1"), words);
        }
    }

    #[test]
    fn a_worker_that_ends_keeps_its_reason_and_loses_its_machine() {
        let quota = "its launch failed: ResourcesUnavailableError: No machine. Found no quota";
        for (words, reason) in [
            ("FAILED - -", quota),
            ("FAILED INIT - spot", quota),
            ("FAILED UP - spot", quota),
            (
                "SUCCEEDED UP FAILED_SETUP",
                "its setup failed: (pid=7) no space left",
            ),
            ("SUCCEEDED UP SETTING_UP old", "its setup took over 30 minutes"),
            ("SUCCEEDED UP FAILED spot", "imgcalc-worker failed: (pid=7) no"),
            ("SUCCEEDED UP SUCCEEDED spot", "imgcalc-worker exited"),
            ("SUCCEEDED - -", "its machine has shut down"),
            ("- UP -", "its launch was interrupted"),
            ("- - -", "SkyPilot has neither"),
        ] {
            let sky = Sky::new();
            sky.set("a-1", words);
            let listed = sky.list();
            assert!(listed.starts_with(&format!("a-1 ended {reason}")), "{listed}");
            assert_eq!(listed.lines().count(), 1, "{listed}");
            assert!(!sky.has_machine(), "{words}");
            assert_eq!(sky.list(), listed);
        }
    }

    #[test]
    fn a_spot_machine_that_vanishes_was_preempted() {
        for (before, after) in [
            ("SUCCEEDED UP RUNNING spot", "SUCCEEDED - -"),
            ("SUCCEEDED UP SETTING_UP spot", "SUCCEEDED STOPPED -"),
            ("RUNNING UP - spot", "FAILED - -"),
        ] {
            let sky = Sky::new();
            sky.set("a-1", before);
            sky.list();
            sky.set("a-1", after);
            assert_eq!(sky.list(), "a-1 preempted\n", "{before}");
            assert!(!sky.has_machine(), "{before}");
        }
    }

    #[test]
    fn stopping_cancels_a_launch_and_other_clusters_are_left_alone() {
        let sky = Sky::new();
        sky.set("mine", "FAILED UP FAILED");
        sky.call(&["stop", "a-1"]).ok();
        assert_eq!(sky.read("cloud/a-1"), "CANCELLED - -");
        assert_eq!(sky.list(), "a-1 ended it was stopped\nmine running\n");
        assert_eq!(sky.read("cloud/mine"), "FAILED UP FAILED");
    }

    #[test]
    fn a_deletion_that_fails_is_reported_and_repeated() {
        let sky = Sky::new();
        sky.set("a-1", "SUCCEEDED UP RUNNING locked");
        let refused = sky.call(&["stop", "a-1"]);
        assert!(
            refused.code == Some(1) && refused.stderr.contains("RuntimeError: keys expired"),
            "{refused:?}"
        );
        sky.set("a-1", "SUCCEEDED UP RUNNING");
        assert!(sky.list().contains("cannot be deleted: RuntimeError: keys"));
        assert!(!sky.has_machine());
    }
}

/// Writes a program into a folder.
fn program(folder: &Path, name: &str, text: &str) {
    let path = folder.join(name);
    std::fs::write(&path, text).expect("the program is written");
    std::fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).expect("it can be executed");
}

/// Needs Slurm.
mod extended {
    use super::*;

    #[test]
    fn the_scaler_starts_pbs_jobs_which_are_listed_and_ended_by_their_names() {
        let (sandbox, slurm) = (Sandbox::new(), Slurm::start());
        let folder = sandbox.path("bin");
        std::fs::create_dir(&folder).expect("an empty folder");
        let told = sandbox.path("told");
        let worker = format!(
            "#!/bin/sh\nprintf '%s\\n' \"$@\" >{}\nexec sleep 60\n",
            told.display()
        );
        program(&folder, "imgcalc-worker", &worker);
        program(&folder, "qselect", QSELECT);
        let mut env = slurm.env_of_pbs();
        for (_, path) in env.iter_mut().filter(|(name, _)| name == "PATH") {
            *path = format!("{}:{path}", folder.display());
        }
        let log = format!("-q main -o {}", sandbox.path("log").display());
        let call = |arguments: &[&str]| call(&env, &["pbs.py", &log], arguments);
        assert_eq!(call(&["list"]).ok().stdout, "");
        let refused = self::call(&env, &["pbs.py", "-q nowhere"], &["start", "a-1"]);
        assert!(
            refused.code == Some(1) && refused.stderr.contains("nvalid partition"),
            "{refused:?}"
        );

        let example = root().join("cluster/examples/pbs.py");
        let pools = format!(
            "[[pool]]\nname = \"a\"\nmax = 1\nthreads = 1\nworker = [\"--base\", \"s3://a b/c\"]\ncommand = [{example:?}, {log:?}]\n"
        );
        std::fs::write(sandbox.path("pools.toml"), pools).expect("the pools are written");
        let mut group = Group::new(&sandbox, 1, &[]);
        group.start();
        group.set_env([env.clone(), vec![("PYTHONDONTWRITEBYTECODE".into(), "1".into())]].concat());
        // It starts a worker straight away, to find out the hardware class.
        let scaler = group.asking(&["scale", "pools.toml"]);
        let arguments = || std::fs::read_to_string(&told).unwrap_or_default();
        let is_started = within(PATIENCE, || arguments().contains("\n--base\ns3://a b/c\n"));
        assert!(is_started, "{}\n{}", arguments(), scaler.stderr());
        drop(scaler);
        let listed = || call(&["list"]).ok().stdout;
        let line = listed();
        let name = line.trim().strip_suffix(" running").expect("the job is running");
        assert!(arguments().contains(&format!("--name\n{name}\n")), "{line}");
        call(&["stop", name]).ok();
        assert!(within(PATIENCE, || !listed().contains("running")));
    }
}
