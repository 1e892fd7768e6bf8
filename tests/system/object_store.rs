//! The main workflow with its base in an object store. The result must be the same as on disk, even if requests
//! fail or credentials expire.

use imgcalc_tests::answers::Outcome;
use imgcalc_tests::dice::{Dice, SEED_VARIABLE};
use imgcalc_tests::programs::{self, PATIENCE, ProgramOutput};
use imgcalc_tests::sandbox::{Sandbox, fashion_import};
use imgcalc_tests::spec::Spec;
use imgcalc_tests::store::{self, Fault, FaultProxy, Plan, S3Server};
use std::collections::HashSet;
use std::process::Command;

const IMAGES: u32 = 1000;

/// A `credential_process` whose credentials last one to two seconds. It notes which process asked.
const SHORT_LIVED: &str = r#"echo $PPID >> "$0.asked"
end=$(($(date +%s) + 2))
printf '{"Version": 1, "AccessKeyId": "key", "SecretAccessKey": "secret", "SessionToken": "until-%s", "Expiration": "%s"}' \
    $end "$(date -u -d @$end +%FT%TZ)""#;

/// Runs programs that use the store at one address.
pub struct Client<'a> {
    pub sandbox: &'a Sandbox,
    pub env: Vec<(String, String)>,
}

impl Client<'_> {
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = self.sandbox.command(arguments);
        command.envs(self.env.iter().cloned());
        command
    }

    pub fn run(&self, arguments: &[&str]) -> ProgramOutput {
        programs::start(&mut self.command(arguments)).finish(PATIENCE)
    }

    pub fn import(&self, url: &str) -> ProgramOutput {
        self.run(&fashion_import(url, &IMAGES.to_string()))
    }

    /// Runs a build with the profile from the on-disk build.
    pub fn build(&self, data_dir: &str, url: &str) -> ProgramOutput {
        let spec = Spec::tiny().with("base", url);
        let spec = self.sandbox.spec(&format!("{data_dir}.toml"), &spec);
        self.run(&["--data-dir", data_dir, "build", &spec, "--profile", "profile"])
    }
}

/// Imports and builds on disk, and exports the profile. Returns the dataset's digest and the build's outcome.
pub fn on_disk(sandbox: &Sandbox) -> (serde_json::Value, Outcome) {
    let imported = sandbox.import_fashion("base", IMAGES);
    let spec = sandbox.spec("spec.toml", &Spec::tiny());
    sandbox.built("disk", &spec, &[]);
    sandbox
        .ask("disk", &["profile", "export", "--out", "profile"])
        .ok();
    (imported["digest"].clone(), Outcome::of(sandbox, "disk"))
}

/// The settings for a store at this address, with credentials from [`SHORT_LIVED`].
fn with_short_lived_credentials(sandbox: &Sandbox, address: &str) -> Vec<(String, String)> {
    let (script, config) = (sandbox.path("keys.sh"), sandbox.path("aws-config"));
    std::fs::write(&script, SHORT_LIVED).unwrap();
    let profile = format!(
        "[profile short]\ncredential_process = exec sh '{}'\n",
        script.display()
    );
    std::fs::write(&config, profile).unwrap();
    let more = [
        ("AWS_ACCESS_KEY_ID", ""),
        ("AWS_SECRET_ACCESS_KEY", ""),
        ("AWS_SESSION_TOKEN", ""),
        ("AWS_PROFILE", "short"),
        ("AWS_CONFIG_FILE", config.to_str().unwrap()),
    ];
    [
        store::env(address),
        more.map(|(name, value)| (name.into(), value.into())).into(),
    ]
    .concat()
}

#[test]
fn a_build_on_an_object_store_gives_the_result_of_one_on_disk() {
    let sandbox = Sandbox::new();
    let (digest, expected) = on_disk(&sandbox);

    let server = S3Server::start();
    let url = server.url("calm");
    // It refuses expired credentials.
    let guard = FaultProxy::start(&server.address());
    let client = Client {
        sandbox: &sandbox,
        env: with_short_lived_credentials(&sandbox, &guard.address()),
    };
    let summary = client.import(&url).json();
    assert_eq!(summary["digest"], digest, "{summary}");
    client.build("calm", &url).ok();
    assert_eq!(Outcome::of(&sandbox, "calm"), expected);
    sandbox.assert_nothing_runs("a build on an object store");
    let asked = std::fs::read_to_string(sandbox.path("keys.sh.asked")).unwrap();
    let processes: HashSet<&str> = asked.lines().collect();
    assert!(
        asked.lines().count() > processes.len(),
        "no process renewed its credentials: {asked}"
    );
    let inspected = client
        .run(&["inspect", "fashion", "--base", &url, "--deep", "--json"])
        .json();
    assert_eq!(inspected["intact"], true, "{inspected}");

    // The same again, through a proxy that makes one request in ten fail.
    let seed = Dice::thrown().seed;
    eprintln!("{SEED_VARIABLE}={seed}");
    let proxy = FaultProxy::start(&server.address());
    let faults = vec![
        Fault::Status(500),
        Fault::Overloaded,
        Fault::Close,
        Fault::CutAnswer,
        Fault::LoseAnswer,
    ];
    proxy.set(Plan::Share {
        percent: 10,
        seed,
        faults,
    });
    let client = Client {
        sandbox: &sandbox,
        env: store::env(&proxy.address()),
    };
    let url = server.url("stormy");
    assert_eq!(client.import(&url).json()["digest"], digest);
    client.build("stormy", &url).ok();
    assert_eq!(
        Outcome::of(&sandbox, "stormy"),
        expected,
        "{SEED_VARIABLE}={seed}"
    );
    assert!(proxy.spoiled() > 0, "{SEED_VARIABLE}={seed}");
    sandbox.assert_nothing_runs("a build on an unreliable store");
}

#[test]
fn a_missing_place_is_reported_at_once_and_without_secrets() {
    let sandbox = Sandbox::new();
    let server = S3Server::start();
    let client = Client {
        sandbox: &sandbox,
        env: server.env(),
    };
    let refusal = client.import("s3://nowhere/base").refused();
    for part in ["s3://nowhere/base", "no such S3 bucket", "AWS_ENDPOINT"] {
        assert!(refusal.contains(part), "no {part:?} in {refusal}");
    }
    assert!(!refusal.contains("test-secret"), "{refusal}");
}

#[test]
fn a_folder_without_hard_links_is_refused_before_the_import() {
    // Answers as gcsfuse and blobfuse do.
    const NO_LINKS: &str = "#include <errno.h>\nint linkat(void) { errno = ENOSYS; return -1; }\n";
    let sandbox = Sandbox::new();
    std::fs::write(sandbox.path("links.c"), NO_LINKS).unwrap();
    let compile = ["-shared", "-fPIC", "-o", "links.so", "links.c"];
    programs::run(&mut sandbox.marked(Command::new("cc"), &compile)).ok();
    let client = Client {
        sandbox: &sandbox,
        env: vec![(
            "LD_PRELOAD".into(),
            sandbox.path("links.so").display().to_string(),
        )],
    };
    let refusal = client.import("mounted").refused();
    for part in ["cannot hold a base", "hard links", "gs://"] {
        assert!(refusal.contains(part), "no {part:?} in {refusal}");
    }
    let base = imgcalc_data::Base::open(sandbox.path("mounted").to_str().unwrap()).unwrap();
    assert_eq!(base.objects().unwrap(), []);
}

#[test]
fn a_source_in_an_object_store_gives_the_dataset_of_its_folder() {
    let (sandbox, server) = (Sandbox::new(), S3Server::start());
    let url = server.url("sources");
    let store = imgcalc_data::Base::open_with(&url, &server.env(), Default::default()).unwrap();
    let (folder, mut dice) = (tempfile::tempdir().unwrap(), Dice::thrown());
    for number in 0..12 {
        let picture =
            crate::odd_images::picture(&mut dice, imgcalc_shared::format::Size { height: 9, width: 14 });
        let (name, file) = (
            format!("pets/{}/{number}.png", ["a cat", "dog"][number % 2]),
            crate::odd_images::file(&picture, false),
        );
        imgcalc_data::local_files::write(&folder.path().join(&name), &file).unwrap();
        store.put(&format!("loose/{name}"), file).unwrap();
    }
    let archives = [
        ("zipfile", "pets.zip"),
        ("tarfile", "pets.tar"),
        ("tarfile", "pets.tar.gz"),
    ];
    for (module, name) in archives {
        programs::run(
            Command::new("python3")
                .args(["-m", module, "-c", name, "pets"])
                .current_dir(folder.path()),
        )
        .ok();
        store
            .put(name, std::fs::read(folder.path().join(name)).unwrap())
            .unwrap();
    }
    let client = Client {
        sandbox: &sandbox,
        env: server.env(),
    };
    let import = |source: &str| {
        client.run(&[
            "data",
            "import",
            source,
            "--base=base",
            "--name=x",
            "--size=8",
            "--json",
        ])
    };
    let expected = import(folder.path().join("pets.zip").to_str().unwrap()).json()["digest"].clone();
    for name in ["loose", "pets.zip", "pets.tar", "pets.tar.gz"] {
        assert_eq!(
            import(&format!("{url}/{name}")).json()["digest"],
            expected,
            "{name}"
        );
    }
    assert!(
        import(&format!("{url}/none.zip"))
            .stderr
            .contains("holds no object")
    );
}
