//! Runs the programs on the stand-in for a GPU, from `tests/gpu`, and reads what it has counted.

use imgcalc_tests::programs::{self, ProgramOutput};
use imgcalc_tests::root;
use imgcalc_tests::sandbox::{Sandbox, files};
use imgcalc_tests::spec::Spec;
use std::collections::BTreeMap;
use std::process::Command;

/// The counts between two steps of the optimiser.
pub type Step = BTreeMap<String, u64>;

/// A machine with GPUs. Its name is also that of its data directory.
pub struct Machine<'a> {
    sandbox: &'a Sandbox,
    name: &'a str,
    pub env: Vec<(String, String)>,
}

impl<'a> Machine<'a> {
    /// `settings` are environment variables; `tests/gpu/stand_in.cpp` lists those of the stand-in.
    pub fn new(sandbox: &'a Sandbox, name: &'a str, settings: &[(&str, &str)]) -> Self {
        let libraries = root().join(".deps/gpu-stand-in");
        assert!(
            libraries.join("stamp").is_file(),
            "the stand-in for a GPU is not set up: run `make setup-test-all`"
        );
        let counts = sandbox.path(&format!("{name}.counts"));
        std::fs::create_dir_all(&counts).unwrap();
        let own = [
            ("LD_LIBRARY_PATH", libraries.to_str().unwrap()),
            ("STANDIN_LOG", counts.to_str().unwrap()),
            ("CUDA_VISIBLE_DEVICES", "0,1"),
        ];
        let env = own
            .iter()
            .chain(settings)
            .map(|(name, value)| (name.to_string(), value.to_string()));
        Machine {
            sandbox,
            name,
            env: env.collect(),
        }
    }

    pub fn run(&self, mut command: Command) -> ProgramOutput {
        programs::run(command.envs(self.env.iter().cloned()))
    }

    pub fn imgcalc(&self, arguments: &[&str]) -> ProgramOutput {
        self.run(
            self.sandbox
                .command(&[&["--data-dir", self.name], arguments].concat()),
        )
    }

    pub fn try_build(&self, spec: &Spec) -> ProgramOutput {
        self.imgcalc(&["build", &self.sandbox.spec(&format!("{}.toml", self.name), spec)])
    }

    /// Runs a build. It must succeed without a warning, and without tensors on mixed devices.
    pub fn build(&self, spec: &Spec) -> ProgramOutput {
        let built = self.try_build(spec).ok();
        let logs = self.sandbox.logs(self.name);
        // libtorch's own warnings start with "[W".
        let is_alarm = |line: &&str| {
            [" WARN ", " ERROR ", "[W", "panicked"]
                .iter()
                .any(|word| line.contains(word))
        };
        // A few steps are too few for an embedding, on any device.
        let mut lines = logs
            .lines()
            .filter(|line| !line.contains("the embedding cannot tell images apart"));
        assert_eq!(lines.find(is_alarm), None);
        assert!(self.lines("MIXED").is_empty(), "{:?}", self.lines("MIXED"));
        assert!(!self.lines("init").is_empty(), "no GPU was used");
        built
    }

    /// The stand-in's log of each process.
    pub fn logs(&self) -> Vec<String> {
        let logs = files(&self.sandbox.path(&format!("{}.counts", self.name)));
        Vec::from_iter(logs.iter().map(|file| std::fs::read_to_string(file).unwrap()))
    }

    /// The lines of all processes that start with this word.
    pub fn lines(&self, word: &str) -> Vec<String> {
        let logs = self.logs().concat();
        let lines = logs.lines().filter(|line| line.split(' ').next() == Some(word));
        lines.map(String::from).collect()
    }

    /// The counts on those lines.
    pub fn counts(&self, word: &str) -> Vec<Step> {
        let count = |pair: &str| {
            let (name, number) = pair.split_once('=')?;
            Some((name.to_string(), number.parse().ok()?))
        };
        Vec::from_iter(
            self.lines(word)
                .iter()
                .map(|line| line.split(' ').filter_map(count).collect()),
        )
    }

    /// Checks that a step waits for the GPU only if it starts an epoch or follows a look at the loss. With 128 steps in an
    /// epoch, that is one in 16. A gate waits once more, when it has chosen its channels.
    pub fn assert_plain_steps_do_not_wait(&self) {
        let steps = self.counts("step");
        let waits = |step: &&Step| step["h2d_blocking"] + step["d2h"] + step["item"] > 0;
        let waiting = steps.iter().filter(waits).count();
        assert!(
            steps.len() >= 128 && waiting <= steps.len() / 16 + 1,
            "{waiting} of {} steps wait",
            steps.len()
        );
        assert!(steps.iter().all(|step| step["weight_copies"] == 0));
    }
}

/// A table of a spec.
pub fn table(text: &str) -> toml::Table {
    text.parse().unwrap()
}
