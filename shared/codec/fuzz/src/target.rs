//! What all fuzz targets have in common, including those in other crates: they are run by libFuzzer and replayed by tests.

use std::panic::catch_unwind;
use std::path::{Path, PathBuf};

/// Number of mutations per target in every test run. Each one depends only on its index and on the inputs.
const MUTATIONS: u64 = 1000;
/// Values at which errors are likely.
const EDGES: [u8; 8] = [0, 1, 15, 16, 127, 128, 254, 255];

/// A fuzz target for one kind of object.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// Also the name of its program and of its folder in `corpus`.
    pub name: &'static str,
    /// Panics if the input reveals a bug.
    pub check: fn(&[u8]),
    /// Valid inputs, as a starting point for mutations.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// The target with this name, which must exist.
pub fn named(targets: &[Target], name: &str) -> Target {
    let target = targets.iter().find(|target| target.name == name);
    *target.expect("every program has the name of its target")
}

impl Target {
    /// Writes the seeds to the folder named by `IMGCALC_FUZZ_SEEDS`, if that variable is set. A search starts from them.
    pub fn write_seeds(&self) {
        let Some(folder) = std::env::var_os("IMGCALC_FUZZ_SEEDS") else {
            return;
        };
        for (number, seed) in (self.seeds)().iter().enumerate() {
            let path = Path::new(&folder).join(format!("seed-{number}"));
            std::fs::write(&path, seed).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        }
    }

    /// The committed inputs under this folder.
    pub fn corpus(&self, corpus: &Path) -> Vec<Vec<u8>> {
        let folder = corpus.join(self.name);
        let entries = std::fs::read_dir(&folder);
        let entries = entries.unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
        let mut paths: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
        paths.sort();
        paths.iter().map(|path| std::fs::read(path).unwrap()).collect()
    }

    /// Checks all seeds, the committed inputs and a fixed number of mutations of them. If an input reveals a bug, it is
    /// written to the `findings` folder.
    pub fn replay(&self, corpus: &Path, findings: &Path) {
        let mut inputs = (self.seeds)();
        inputs.extend(self.corpus(corpus));
        let mutations = (0..MUTATIONS).map(|number| mutation(&inputs, number));
        for input in inputs.iter().cloned().chain(mutations) {
            if catch_unwind(|| (self.check)(&input)).is_err() {
                let path = findings.join(format!("finding-{}", self.name));
                std::fs::write(&path, &input).unwrap();
                panic!(
                    "{} reveals a bug (see above); once it is fixed, add the file to the corpus for target {}",
                    path.display(),
                    self.name
                );
            }
        }
    }
}

/// One input with a few bytes changed, removed or copied from another input.
fn mutation(inputs: &[Vec<u8>], number: u64) -> Vec<u8> {
    let mut state = number;
    // SplitMix64.
    let mut below = |bound: usize| {
        state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = state;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) as usize % bound.max(1)
    };
    let mut input = inputs[below(inputs.len())].clone();
    for _ in 0..1 + below(4) {
        let at = below(input.len() + 1);
        let end = (at + 1 + below(8)).min(input.len());
        match below(6) {
            0 if at < end => input[at] ^= 1 << below(8),
            1 if at < end => input[at] = EDGES[below(EDGES.len())],
            2 => input[at..end]
                .iter_mut()
                .for_each(|byte| *byte = below(256) as u8),
            3 => drop(input.drain(at..end)),
            4 => {
                let other = &inputs[below(inputs.len())];
                let from = below(other.len());
                let to = (from + 1 + below(40)).min(other.len());
                input.splice(at..end, other[from..to].iter().copied());
            }
            _ => input.splice(at..at, (0..1 + below(4)).map(|_| 0)).for_each(drop),
        }
    }
    input
}
