//! Tests the examples that start workers on other systems. EC2 is replaced by a server that speaks its protocol but
//! starts no machines, and PBS by Slurm with PBS-compatible commands.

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
        lines[0].starts_with("a-1 ended") && lines[1] == "a-2 running",
        "{listed}"
    );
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
