//! Checks that the common planning code reaches the search methods only through their interface.

use super::{code, names, shown, sources};
use imgcalc_tests::root;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The common code, in the planner's source. `plan/stage.rs` is its one table of the stages, whose names are released.
const COMMON: [&str; 6] = [
    "plan.rs",
    "plan",
    "findings.rs",
    "budget.rs",
    "placement.rs",
    "placement",
];

fn planner() -> PathBuf {
    root().join("coordinator/planning/src")
}

/// Whether a path within a crate's source is that of tests or of their helpers.
pub fn is_test(path: &Path) -> bool {
    let names = ["tests", "testing", "examples", "simulation"];
    path.with_extension("")
        .iter()
        .any(|part| names.iter().any(|name| part == *name))
}

/// The code of a file without its tests.
fn product_code(file: &Path) -> String {
    if is_test(file.strip_prefix(root()).unwrap()) {
        return String::new();
    }
    code(file)
        .split("#[cfg(test)]\nmod tests {")
        .next()
        .unwrap()
        .into()
}

fn identifier_after<'a>(line: &'a str, keyword: &str) -> Option<&'a str> {
    let rest = line.split_once(keyword)?.1;
    rest.split(|c: char| !c.is_alphanumeric() && c != '_').next()
}

/// The types that are declared after this prefix.
fn declared_types(code: &str, prefix: &str) -> BTreeSet<String> {
    let name = |line| {
        ["struct ", "enum ", "trait "]
            .iter()
            .find_map(|kind| identifier_after(line, &format!("{prefix}{kind}")))
    };
    code.lines().filter_map(name).map(String::from).collect()
}

/// The ways to name a method, as they stand in code without white space. They are read from the methods' own source.
struct MethodNames {
    types: BTreeSet<String>,
    /// Paths, stages, and the functions that methods add to builds, findings and plans.
    phrases: BTreeSet<String>,
}

impl MethodNames {
    fn read() -> MethodNames {
        let folder = planner().join("methods");
        let (own, other): (Vec<_>, Vec<_>) = sources(&planner(), &["rs"])
            .into_iter()
            .partition(|file| file.starts_with(&folder));
        let own_code = String::from_iter(own.iter().map(|file| product_code(file)));
        let other_code = String::from_iter(other.iter().map(|file| product_code(file)));
        // Only public types are exported again by other modules.
        let own_types = declared_types(&own_code, "pub ");
        let types = &own_types - &declared_types(&other_code, "");

        let mut phrases = BTreeSet::from(["methods::".to_string()]);
        let registry = code(&planner().join("registry.rs"));
        let settings = registry
            .split("\nsettings! {")
            .nth(1)
            .unwrap()
            .split("\n}")
            .next()
            .unwrap();
        phrases.extend(
            settings
                .lines()
                .filter_map(|line| Some(format!(".{}()", line.trim().split_once(": ")?.0))),
        );
        for file in own.iter().filter(|file| file.ends_with("mod.rs")) {
            let name = file.parent().unwrap().file_name().unwrap().to_str().unwrap();
            phrases.insert(format!("::{name}::"));
            phrases.insert(format!("Stage::{}{}", name[..1].to_uppercase(), &name[1..]));
        }
        // Iterators and formats have functions with the same names as some of the findings.
        for (header, receiver) in [
            ("\nimpl Build {", ""),
            ("\nimpl Findings {", "findings"),
            ("\nimpl Plan {", ""),
        ] {
            let blocks = own_code
                .split(header)
                .skip(1)
                .filter_map(|rest| rest.split("\n}").next());
            let functions = blocks
                .flat_map(str::lines)
                .filter_map(|line| identifier_after(line, " fn "));
            phrases.extend(functions.map(|name| format!("{receiver}.{name}(")));
        }
        MethodNames { types, phrases }
    }

    fn found_in(&self, code: &str) -> Vec<&String> {
        let dense = String::from_iter(code.split_whitespace());
        let types = self
            .types
            .iter()
            .filter(|name| names(&code.replace(&format!("::{name}"), ""), name));
        let phrases = self.phrases.iter().filter(|phrase| dense.contains(*phrase));
        types.chain(phrases).collect()
    }
}

#[test]
fn the_common_planning_code_names_no_method() {
    let method_names = MethodNames::read();
    let is_common = |file: &PathBuf| COMMON.iter().any(|part| file.starts_with(planner().join(part)));
    let common = Vec::from_iter(sources(&planner(), &["rs"]).into_iter().filter(is_common));
    assert!(common.len() > 30, "{common:?}");
    for file in common.iter().filter(|file| !file.ends_with("plan/stage.rs")) {
        let found = method_names.found_in(&product_code(file));
        assert!(
            found.is_empty(),
            "{} names {found:?}; ask `build.method()` instead",
            shown(file)
        );
    }
}

#[test]
fn every_way_to_name_a_method_is_found() {
    let method_names = MethodNames::read();
    for code in [
        "use crate::methods::joint;",
        "crate::students::search::plan()",
        "if build.joint().is_some() {}",
        "if let Some(search) = self\n    .search_hyper() {}",
        "build.faster()",
        "plan.findings.chain().links",
        "stage == Stage::Trials",
        "fn of(search: JointSearch) {}",
    ] {
        assert!(!method_names.found_in(code).is_empty(), "{code}");
    }
    assert_eq!(method_names.found_in("tasks.iter().chain(others)"), [""; 0]);
}

/// The files of the product that name a module, apart from the module's own.
fn users_of(module: &str, folders: &[&str]) -> BTreeSet<String> {
    let files = folders
        .iter()
        .flat_map(|folder| sources(&root().join(folder), &["rs"]));
    let others = files.filter(|file| file.with_extension("").iter().all(|part| part != module));
    let users = others.filter(|file| product_code(file).contains(&format!("{module}::")));
    users.map(|file| shown(&file)).collect()
}

#[test]
fn only_the_stored_answers_use_the_migration() {
    let users = users_of("migration", &["coordinator"]);
    assert_eq!(Vec::from_iter(users), ["coordinator/src/ledger/state/answers.rs"]);
}

#[test]
fn no_search_uses_a_research_method() {
    let users = users_of("research", &["coordinator/planning/src", "worker/engine/src"]);
    let is_allowed = |file: &&String| {
        ["registry", "spec", "explore"]
            .iter()
            .any(|module| file.starts_with(&format!("coordinator/planning/src/{module}")))
    };
    assert!(
        !users.is_empty() && users.iter().all(|file| is_allowed(&file)),
        "{users:?}"
    );
}
