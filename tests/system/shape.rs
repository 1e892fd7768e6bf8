//! Checks the structure of the project: which crates may depend on each other, and what each must not use.

mod methods;

use imgcalc_tests::sandbox::files;
use imgcalc_tests::{programs, root};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use toml::Table;

/// Folders, and the crates that each may use, without `imgcalc-`. Nothing may use `tests` or the command line.
const ARROWS: [(&str, &str); 27] = [
    ("shared", ""),
    ("shared/codec", "shared"),
    ("shared/native", "shared codec"),
    ("shared/infer", "shared codec native"),
    ("shared/program", "shared"),
    ("shared/version", ""),
    ("shared/store", "shared codec native program"),
    ("shared/table", "shared codec program store"),
    ("shared/data", "shared codec native program store"),
    ("shared/jobs", "shared codec program store table data"),
    ("shared/bindings/c", "shared codec"),
    ("shared/bindings/python", "shared codec data infer"),
    ("shared/bindings/wasm", "shared codec"),
    ("proto", "shared"),
    ("cluster", "shared program"),
    ("coordinator/planning", "shared"),
    ("coordinator", "shared program data proto cluster planning"),
    (
        "coordinator/client",
        "shared program data proto cluster planning coordinator",
    ),
    (
        "coordinator/web",
        "shared program data jobs proto planning coordinator client",
    ),
    (
        "coordinator/cli",
        "shared codec program data jobs infer proto cluster planning coordinator client web version",
    ),
    ("worker/engine", "shared codec"),
    ("worker", "shared codec program data jobs proto infer"),
    (
        "worker/trainer",
        "shared codec program data engine infer worker-core",
    ),
    (
        "worker/programs",
        "program data engine trainer version worker-core",
    ),
    ("worker/host", "shared codec native infer program proto version"),
    ("tests", "shared codec proto planning cluster"),
    ("tests/bench", ""),
];

/// Additional dependencies that only the tests and benchmarks of a crate may use.
const TEST_ARROWS: [(&str, &str); 13] = [
    ("coordinator", "bench"),
    ("coordinator/client", "bench"),
    ("coordinator/planning", "bench"),
    ("shared/codec", "bench"),
    ("tests", "bench"),
    ("tests", "client"),
    ("tests", "data"),
    ("tests", "infer"),
    ("worker/programs", "bench"),
    ("worker/programs", "codec"),
    ("worker/programs", "proto"),
    ("worker/programs", "shared"),
    ("worker/engine", "planning"),
];

/// Crates with their own workspace, and what each may use.
const APART: [(&str, &str); 3] = [
    ("shared/data/fuzz", "data"),
    ("shared/codec/fuzz", "shared codec"),
    ("worker/host/fuzz", "shared codec"),
];

const FOLDERS: [&str; 7] = [
    "cluster",
    "coordinator",
    "docs",
    "proto",
    "shared",
    "tests",
    "worker",
];

/// Words that must not occur in the code of pure crates.
const IMPURE: [&str; 14] = [
    "async ",
    "await",
    "tokio",
    "std::fs",
    "std::net",
    "std::env",
    "std::process",
    "std::thread",
    "SystemTime",
    "Instant",
    "rand::",
    "println!",
    "static mut",
    "unsafe",
];

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("cannot read {}: {error}", path.display()))
}

fn manifest(folder: &str) -> Table {
    read(&root().join(folder).join("Cargo.toml"))
        .parse()
        .expect("a manifest is TOML")
}

/// Names of all dependencies of a crate, including dev and build dependencies.
fn dependencies(manifest: &Table) -> BTreeSet<String> {
    of_kinds(
        manifest,
        &["dependencies", "dev-dependencies", "build-dependencies"],
    )
}

fn of_kinds(manifest: &Table, kinds: &[&str]) -> BTreeSet<String> {
    let tables = kinds.iter().filter_map(|kind| manifest.get(*kind)?.as_table());
    tables.flat_map(|table| table.keys().cloned()).collect()
}

/// All files under a folder that have one of these extensions.
fn sources(folder: &Path, extensions: &[&str]) -> Vec<PathBuf> {
    let wanted = |file: &PathBuf| {
        file.extension()
            .is_some_and(|end| extensions.iter().any(|known| end == *known))
    };
    files(folder).into_iter().filter(wanted).collect()
}

/// The code of a Rust file without comments, which may mention anything.
fn code(path: &Path) -> String {
    let text = read(path);
    let line = |line: &str| line.split("//").next().unwrap_or_default().to_string();
    text.lines().map(line).collect::<Vec<_>>().join("\n")
}

/// Whether `text` contains `word` as a whole identifier.
fn names(text: &str, word: &str) -> bool {
    let inner = |c: Option<char>| c.is_some_and(|c| c.is_alphanumeric() || c == '_');
    text.match_indices(word).any(|(at, _)| {
        !inner(text[..at].chars().next_back()) && !inner(text[at + word.len()..].chars().next())
    })
}

fn shown(path: &Path) -> String {
    path.strip_prefix(root()).unwrap_or(path).display().to_string()
}

#[test]
fn crates_use_only_what_the_design_allows() {
    let members = manifest("")["workspace"]["members"]
        .as_array()
        .expect("members")
        .clone();
    let members: BTreeSet<&str> = members.iter().filter_map(|member| member.as_str()).collect();
    assert_eq!(
        members,
        ARROWS.iter().map(|(folder, _)| *folder).collect(),
        "ARROWS must list every crate"
    );
    for (folder, allowed) in ARROWS.into_iter().chain(APART) {
        let used = dependencies(&manifest(folder));
        let linked = of_kinds(&manifest(folder), &["dependencies", "build-dependencies"]);
        for name in used.iter().filter(|name| name.starts_with("imgcalc")) {
            let short = name.trim_start_matches("imgcalc-");
            let for_tests = !linked.contains(name) && TEST_ARROWS.contains(&(folder, short));
            assert!(
                for_tests || allowed.split(' ').any(|one| one == short),
                "{folder} must not use {name}; it may use {allowed:?}"
            );
        }
    }
}

/// Each package that cargo compiles for a selection, as its name, version and features.
fn compiled(selection: &str) -> BTreeSet<String> {
    let mut tree = Command::new("cargo");
    tree.args(["tree", "--locked", "--prefix=none", "--format={p} with {f}"]);
    let listed = programs::run(tree.args(selection.split(' ')).current_dir(root())).ok();
    let lines = listed.stdout.lines();
    lines.map(|line| line.trim_end_matches(" (*)").into()).collect()
}

#[test]
fn the_programs_are_compiled_with_the_same_features_as_their_tests() {
    let tested = compiled("--workspace");
    let shipped = compiled("--edges=no-dev -p imgcalc -p imgcalc-worker -p imgcalc-host");
    let other: Vec<&String> = shipped.difference(&tested).collect();
    assert!(shipped.len() > 100 && other.is_empty(), "{other:#?}");
}

#[test]
fn the_host_and_the_coordinator_link_nothing_of_the_others() {
    for (package, names) in [
        ("imgcalc-host", &["object_store", "tch"][..]),
        ("imgcalc-infer", &["object_store", "tch", "tokio"]),
        ("imgcalc-coordinator", &["comfy-table", "imgcalc-jobs", "tch"]),
    ] {
        for line in compiled(&format!("--edges=normal -p {package}")) {
            let name = line.split(' ').next().unwrap_or_default();
            assert!(!names.contains(&name), "{package} links {name}");
        }
    }
}

#[test]
fn each_crate_has_at_most_one_integration_test_program() {
    for (folder, _) in ARROWS {
        let entries = std::fs::read_dir(root().join(folder).join("tests"));
        let paths = entries.into_iter().flatten().flatten().map(|entry| entry.path());
        let is_program =
            |path: &PathBuf| path.extension() == Some("rs".as_ref()) || path.join("main.rs").exists();
        let programs: Vec<PathBuf> = paths.filter(is_program).collect();
        let named = manifest(folder)
            .get("test")
            .and_then(|all| Some(all.as_array()?.len()));
        assert!(programs.len() + named.unwrap_or(0) <= 1, "{folder}: {programs:?}");
    }
}

#[test]
fn only_the_engine_names_the_tensor_library() {
    for (folder, _) in ARROWS {
        let has = dependencies(&manifest(folder)).contains("tch");
        assert_eq!(has, folder == "worker/engine", "{folder}/Cargo.toml");
    }
    for folder in FOLDERS {
        for file in sources(&root().join(folder), &["rs"]) {
            // This file mentions the library only to forbid it.
            let exempt =
                file.starts_with(root().join("worker/engine")) || file.ends_with("tests/system/shape.rs");
            let uses = names(&code(&file), "tch");
            assert!(exempt || !uses, "{} uses tch", shown(&file));
        }
    }
}

#[test]
fn only_the_trainer_links_libtorch() {
    for name in ["imgcalc", "imgcalc-host", "imgcalc-trainer", "imgcalc-worker"] {
        let needed = programs::run(Command::new("ldd").arg(programs::program(name)))
            .ok()
            .stdout;
        for library in ["libtorch_cpu.so", "libc10.so"] {
            assert_eq!(
                needed.contains(library),
                name == "imgcalc-trainer",
                "{name}: {needed}"
            );
        }
    }
}

#[test]
fn modules_of_pure_crates_use_only_modules_above_them() {
    for folder in ["shared/src", "coordinator/planning/src"] {
        check_order_of_modules(&root().join(folder));
    }
}

/// The top-level module of a path such as `plan::work`.
fn layer_of(path: &str) -> &str {
    let mut names = path.split(|c: char| !c.is_alphanumeric() && c != '_');
    names.next().unwrap_or_default()
}

fn check_order_of_modules(source: &Path) {
    let text = code(&source.join("lib.rs"));
    let declared = text.lines().filter_map(|line| {
        line.trim_start_matches("pub ")
            .strip_prefix("mod ")?
            .strip_suffix(';')
    });
    let order: BTreeMap<&str, usize> = declared.enumerate().map(|(place, name)| (name, place)).collect();
    assert!(order.len() > 5, "{order:?}");
    for file in sources(source, &["rs"]) {
        let relative = file
            .strip_prefix(source)
            .expect("the file is under this folder")
            .with_extension("");
        let path = relative.to_string_lossy().replace('/', "::");
        let module = layer_of(&path);
        if module == "lib" || methods::is_test(&relative) {
            continue;
        }
        let place = *order
            .get(module)
            .unwrap_or_else(|| panic!("lib.rs does not declare {module}"));
        // Unit tests may also use modules that are declared later.
        let text = code(&file);
        let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        for (at, _) in text.match_indices("crate::") {
            let rest = &text[at + "crate::".len()..];
            assert!(
                !rest.starts_with('{'),
                "{}: write one `use` for each module of the crate",
                shown(&file)
            );
            let used = layer_of(rest);
            let above = order
                .get(used)
                .unwrap_or_else(|| panic!("{}: lib.rs does not declare {used}", shown(&file)));
            assert!(
                *above <= place,
                "{} uses {used}, which is below {module} in lib.rs",
                shown(&file)
            );
        }
    }
}

#[test]
fn the_parts_of_the_store_data_and_jobs_crates_use_only_those_below_them() {
    let parts = [
        "base", "files", "dataset", "loader", "sources", "labels", "import", "upkeep", "pass", "convert",
        "predict",
    ];
    for (place, part) in parts.iter().enumerate() {
        let source = match place {
            0..4 => "shared/store/src",
            4..8 => "shared/data/src",
            _ => "shared/jobs/src",
        };
        let folder = root().join(source).join(part);
        let files = sources(&folder, &["rs"])
            .into_iter()
            .chain([folder.with_extension("rs")]);
        for file in files.filter(|file| !file.ends_with("tests.rs")) {
            for path in code(&file).split("crate::").skip(1) {
                let used = path.split([':', ';']).next().unwrap_or_default();
                // The first two are one layer.
                let above = parts[place.max(1) + 1..].iter().find(|other| names(used, other));
                assert_eq!(above, None, "{}", shown(&file));
            }
        }
    }
}

#[test]
fn the_domain_is_pure() {
    let folders = ["shared/src", "shared/codec/src", "coordinator/planning/src"];
    let pure = folders
        .iter()
        .flat_map(|folder| sources(&root().join(folder), &["rs"]));
    // These tests take their settings from the environment, and print or store their results.
    let simulations = [
        "tests/recall_simulation.rs",
        "predict/tests.rs",
        "tests/recorded.rs",
    ];
    for file in pure.filter(|file| !simulations.iter().any(|own| file.ends_with(own))) {
        let text = code(&file);
        for word in IMPURE {
            let last = word.trim_end();
            let found = if last.ends_with(|c: char| c.is_alphanumeric()) {
                names(&text, last)
            } else {
                text.contains(last)
            };
            assert!(!found, "{} uses {last}", shown(&file));
        }
    }
    for folder in ["shared", "shared/codec", "coordinator/planning"] {
        let used = dependencies(&manifest(folder));
        for name in ["rand", "tokio", "object_store", "tracing", "anyhow", "futures"] {
            assert!(!used.contains(name), "{folder}/Cargo.toml lists {name}");
        }
    }
}

#[test]
fn the_top_level_contains_only_the_known_folders() {
    let entries = std::fs::read_dir(root())
        .expect("the root can be read")
        .filter_map(Result::ok);
    let folders = entries.filter(|entry| entry.path().is_dir());
    let names: BTreeSet<String> = folders
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .collect();
    let names: Vec<&String> = names
        .iter()
        .filter(|name| !name.starts_with('.') && *name != "target")
        .collect();
    assert_eq!(names, FOLDERS);
}

#[test]
fn no_command_is_imported_by_another_or_by_what_they_share() {
    for room in ["commands", "run", "show"] {
        let folder = root().join("coordinator/cli/src").join(room);
        let files = sources(&folder, &["rs"]);
        assert!(files.len() > 5, "{room} has moved");
        for file in files {
            let text = code(&file);
            let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            // From GROUP/COMMAND.rs, one `super` leads to the group.
            let depth = file.iter().count() - folder.iter().count();
            let leaves = room == "commands" && text.contains(&"super::".repeat(depth - 1));
            assert!(!leaves && !text.contains("commands::"), "{}", shown(&file));
        }
    }
}
