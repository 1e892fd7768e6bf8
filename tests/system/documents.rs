//! Checks the documents: paths, links, commands, examples and the build spec reference.

use imgcalc_planning::spec::Spec;
use imgcalc_tests::sandbox::files;
use imgcalc_tests::{programs, root};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

const LINES_MAX: usize = 400;
const README_LINES_MAX: usize = 130;
const TUTORIAL_WORDS_MAX: usize = 1000;

struct Page {
    path: PathBuf,
    text: String,
}

/// Top-level folders, without build output.
fn folders() -> BTreeSet<String> {
    let entries = std::fs::read_dir(root()).expect("the root can be read").flatten();
    let folders = entries.filter(|entry| entry.path().is_dir());
    let names = folders.map(|entry| entry.file_name().to_string_lossy().into_owned());
    names
        .filter(|name| !name.starts_with('.') && name != "target")
        .collect()
}

fn pages() -> Vec<Page> {
    let top = std::fs::read_dir(root()).expect("the root can be read").flatten();
    let top = top.map(|entry| entry.path()).filter(|path| path.is_file());
    let below = folders()
        .into_iter()
        .flat_map(|folder| files(&root().join(folder)));
    let is_page = |path: &PathBuf| {
        let hidden = path
            .strip_prefix(root())
            .is_ok_and(|path| path.display().to_string().contains("/."));
        !hidden && path.extension().is_some_and(|end| end == "md")
    };
    let paths = top.chain(below).filter(is_page);
    let page = |path: PathBuf| {
        let text = std::fs::read_to_string(&path).expect("a page is text");
        Page { path, text }
    };
    paths.map(page).collect()
}

impl Page {
    fn name(&self) -> String {
        let path = self.path.strip_prefix(root()).unwrap_or(&self.path);
        path.display().to_string()
    }

    fn folder(&self) -> &Path {
        self.path.parent().expect("a page is in a folder")
    }

    /// The prose, and all code: spans in backticks, and fenced or indented lines without their comments.
    /// Blocks marked `text` are drawings and belong to neither.
    fn parts(&self) -> (String, Vec<String>) {
        let (mut prose, mut code) = (String::new(), Vec::new());
        let mut fence = None;
        for line in self.text.lines() {
            if let Some(language) = line.strip_prefix("```") {
                fence = if fence.is_none() { Some(language) } else { None };
            } else if fence == Some("text") {
                continue;
            } else if fence.is_some() || line.starts_with("    ") {
                code.push(line.split(" #").next().unwrap_or_default().trim().to_string());
            } else {
                prose += line;
                prose.push('\n');
            }
        }
        let spans = prose.split('`').skip(1).step_by(2);
        code.extend(spans.map(|span| span.replace('\n', " ")));
        (prose, code)
    }

    /// The fenced blocks in the given language.
    fn blocks(&self, language: &str) -> Vec<&str> {
        let fence = format!("```{language}\n");
        let blocks = self.text.split(&fence).skip(1);
        blocks.filter_map(|rest| rest.split("```").next()).collect()
    }

    /// The anchors of its headings, as they appear in links after `#`.
    fn anchors(&self) -> BTreeSet<String> {
        let headings = self.text.lines().filter(|line| line.starts_with('#'));
        let anchor = |line: &str| {
            let title = line.trim_start_matches('#').trim().to_lowercase();
            let kept = title
                .chars()
                .filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
            kept.map(|c| if c == ' ' { '-' } else { c }).collect()
        };
        headings.map(anchor).collect()
    }
}

#[test]
fn every_page_is_short_enough_to_be_read() {
    for page in pages() {
        let words = page.text.split_whitespace().count();
        assert!(
            words <= TUTORIAL_WORDS_MAX || !page.name().starts_with("docs/tutorials"),
            "{} has {words} words",
            page.name()
        );
        let lines = page.text.lines().count();
        let allowed = match page.name().as_str() {
            "README.md" => README_LINES_MAX,
            // It is generated, and only for look-up.
            "docs/reference/commands.md" => continue,
            _ => LINES_MAX,
        };
        assert!(
            lines <= allowed,
            "{} has {lines} lines; at most {allowed}",
            page.name()
        );
    }
}

#[test]
fn every_path_that_a_page_names_exists() {
    let folders = folders();
    let is_path = |word: &&str| {
        let plain = word
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._-/".contains(c));
        let top = word.split('/').next().unwrap_or_default();
        plain && word.contains('/') && folders.contains(top)
    };
    let mut found = 0;
    for page in pages() {
        let (_, code) = page.parts();
        for path in code
            .iter()
            .flat_map(|code| code.split_whitespace())
            .filter(is_path)
        {
            let exists = root().join(path).exists() || page.folder().join(path).exists();
            assert!(exists, "{} mentions {path}, which does not exist", page.name());
            found += 1;
        }
    }
    assert!(found > 30, "only {found} paths; the code map alone has more");
}

#[test]
fn every_link_leads_somewhere() {
    let pages = pages();
    for page in &pages {
        let (prose, _) = page.parts();
        let links = prose
            .split("](")
            .skip(1)
            .filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = match file {
                "" => page.path.clone(),
                file => page.folder().join(file),
            };
            assert!(
                target.exists(),
                "{} links to {link}, which does not exist",
                page.name()
            );
            let target = target.canonicalize().expect("it exists");
            let known = pages
                .iter()
                .any(|other| other.path == target && other.anchors().contains(anchor));
            assert!(
                anchor.is_empty() || known,
                "{} links to {link}, which has no such heading",
                page.name()
            );
        }
    }
}

/// The arguments of every invocation of a program, up to the end of the shell command.
fn calls<'a>(code: &'a str, program: &str) -> Vec<Vec<&'a str>> {
    let words: Vec<&str> = code.split_whitespace().collect();
    let is_program = |word: &str| word.strip_prefix("target/release/").unwrap_or(word) == program;
    // `helm install` takes a name, not a program.
    let is_name = |at: usize| at > 0 && words[at - 1] == "install";
    let starts = (0..words.len()).filter(|at| is_program(words[*at]) && !is_name(*at));
    let ends = |word: &&&str| !["|", "&", "&&", ";", ">", "<"].contains(*word);
    starts
        .map(|at| words[at + 1..].iter().take_while(ends).copied().collect())
        .collect()
}

#[test]
fn every_make_target_that_a_page_names_exists() {
    let makefile = std::fs::read_to_string(root().join("Makefile")).expect("there is a Makefile");
    for page in pages() {
        let (_, code) = page.parts();
        for call in code.iter().flat_map(|code| calls(code, "make")) {
            for target in call.into_iter().take_while(|word| !word.contains('=')) {
                // Benchmarks and set-up steps are listed without their prefix.
                let lists = makefile
                    .lines()
                    .filter(|line| line.starts_with("BENCHES") || line.starts_with("$(addprefix"));
                let mut listed = lists.flat_map(|line| line.split([' ', ',', ')']));
                let short = target.strip_prefix("bench-").or(target.strip_prefix("set-up-"));
                assert!(
                    makefile.contains(&format!("\n{target}:")) || listed.any(|name| Some(name) == short),
                    "{} mentions `make {target}`, which the Makefile does not have",
                    page.name()
                );
            }
        }
    }
}

/// The help texts of a program, by subcommand.
struct Help {
    program: &'static str,
    texts: BTreeMap<Vec<String>, String>,
}

impl Help {
    fn of(&mut self, verbs: &[&str]) -> &str {
        let program = self.program;
        let key = verbs.iter().map(|verb| (*verb).to_string()).collect();
        self.texts.entry(key).or_insert_with(|| {
            let mut command = match program {
                "imgcalc" => programs::imgcalc(),
                other => Command::new(programs::program(other)),
            };
            programs::run(command.args(verbs).arg("--help")).ok().stdout
        })
    }

    /// Returns what is wrong with a call, if anything: a subcommand or an option that the program does not
    /// have.
    fn wrong(&mut self, call: &[&str]) -> Option<String> {
        let mut verbs: Vec<&str> = Vec::new();
        let mut words = call.iter();
        let mut options = BTreeSet::new();
        while let Some(&word) = words.next() {
            let help = self.of(&verbs);
            if let Some(option) = word.split('=').next().filter(|word| word.starts_with("--")) {
                options.insert(option);
                if !word.contains('=') && help.contains(&format!("{option} <")) {
                    words.next();
                }
                continue;
            }
            let listed = help.lines().skip_while(|line| *line != "Commands:").skip(1);
            let mut listed = listed.take_while(|line| !line.is_empty());
            let placeholder = word.chars().all(|c| c.is_ascii_uppercase());
            if listed.any(|line| line.split_whitespace().next() == Some(word)) {
                verbs.push(word);
            } else if help.contains("<COMMAND>") && !placeholder {
                return Some(format!("there is no subcommand {word}"));
            }
        }
        let help = self.of(&verbs);
        let known: BTreeSet<&str> = help
            .split(|c: char| !c.is_ascii_alphanumeric() && c != '-')
            .collect();
        let unknown = options.into_iter().find(|option| !known.contains(option));
        unknown.map(|option| format!("there is no option {option}"))
    }
}

#[test]
fn every_command_that_a_page_names_exists() {
    for program in ["imgcalc", "imgcalc-worker"] {
        let mut help = Help {
            program,
            texts: BTreeMap::new(),
        };
        for page in pages() {
            let (_, code) = page.parts();
            for call in code.iter().flat_map(|code| calls(code, program)) {
                let wrong = help.wrong(&call);
                let shown = call.join(" ");
                assert!(
                    wrong.is_none(),
                    "{} mentions `{program} {shown}`: {wrong:?}",
                    page.name()
                );
            }
        }
        assert!(help.texts.len() > 1, "no page mentions a subcommand of {program}");
        assert!(help.wrong(&["--nonsense", "x"]).is_some());
    }
}

#[test]
fn the_parser_accepts_every_command_line_of_the_guides() {
    let program = programs::program("imgcalc");
    let mut refusals = Vec::new();
    let mut count = 0;
    for page in pages().iter().filter(|page| {
        ["docs/guide", "docs/tutorials", "README"]
            .iter()
            .any(|start| page.name().starts_with(start))
    }) {
        for line in page
            .text
            .replace("\\\n", " ")
            .lines()
            .filter_map(|line| line.trim().strip_prefix("imgcalc "))
        {
            let line = [" #", " |", " >", " 2>", " <", " &"]
                .iter()
                .fold(line, |line, end| line.split(end).next().unwrap_or(line));
            if !line.contains(['$', '…', '`', '▶']) {
                // The words before `--help` are parsed, and nothing is done.
                let parsed = programs::run(
                    Command::new("sh")
                        .args(["-fc", &format!("\"$0\" {line} --help")])
                        .arg(&program),
                );
                refusals.extend(
                    (parsed.code != Some(0)).then(|| format!("{}: {line}: {}", page.name(), parsed.stderr)),
                );
                count += 1;
            }
        }
    }
    assert!(
        count > 100 && refusals.is_empty(),
        "of {count}:\n{}",
        refusals.concat()
    );
}

#[test]
fn every_example_of_a_spec_is_valid() {
    let mut found = 0;
    for page in pages() {
        let is_spec = |block: &&str| !block.starts_with("[[pool]]");
        for block in page.blocks("toml").into_iter().filter(is_spec) {
            let head = match block.starts_with("name") {
                true => "",
                false => "name = \"n\"\nbase = \"b\"\ndataset = \"d\"\n",
            };
            if let Err(error) = Spec::parse(&format!("{head}{block}")) {
                panic!("{}: {error}\n{block}", page.name());
            }
            found += 1;
        }
    }
    assert!(found > 5, "{found} examples");
    for file in files(&root().join("docs/examples")) {
        let text = std::fs::read_to_string(&file).expect("an example is text");
        if let Err(error) = Spec::parse(&text) {
            panic!("{}: {error}", file.display());
        }
    }
}

/// A spec field, as the program sees it.
#[derive(Debug, Default)]
struct Field {
    /// Whether it consists of other fields.
    is_table: bool,
    /// Its possible values, if they are a fixed set of words.
    words: BTreeSet<String>,
}

/// The valid names that the error message lists if a spec has an unknown field or variant `zzz`. `kind` is
/// `field` or `variant`.
fn known(kind: &str, spec: &str) -> Vec<String> {
    let error = toml::from_str::<Spec>(spec).map_or_else(|error| error.to_string(), |_| String::new());
    let printed = error.split_once(&format!("unknown {kind} `zzz`"));
    if let Some((_, listed)) = printed {
        let listed = listed.split('`').skip(1).step_by(2);
        return listed.map(str::to_string).collect();
    }
    // The message for an unknown field in a variant's table.
    let printed = error.split_once("unexpected keys in table: zzz, available keys: ");
    let listed = printed
        .filter(|_| kind == "field")
        .and_then(|(_, listed)| listed.lines().next());
    listed.map_or(Vec::new(), |listed| {
        listed.split(", ").map(str::to_string).collect()
    })
}

/// Finds the fields at and below a path. `spec` turns a value for this path into a spec.
fn explore(path: &str, spec: &dyn Fn(&str) -> String, found: &mut BTreeMap<String, Field>) {
    found.entry(path.into()).or_default();
    let mut below = |path: &str, [open, close]: [&str; 2]| {
        let fields = known("field", &spec(&format!("{open}zzz = 0{close}")));
        for field in &fields {
            let value = |value: &str| spec(&format!("{open}{field} = {value}{close}"));
            explore(&format!("{path}.{field}"), &value, found);
        }
        if !fields.is_empty() {
            found.entry(path.into()).or_default().is_table = true;
        }
        !fields.is_empty()
    };
    // Tables first, because a table also accepts a list of its fields' values, in order.
    let _ = below(path, ["{ ", " }"]) || below(path, ["[{ ", " }]"]);
    // A table whose `name` decides which other fields it has. If any other key accepts the same
    // values, this is a map instead.
    let mut names = known("variant", &spec("{ name = \"zzz\" }"));
    if !known("variant", &spec("{ any = \"zzz\" }")).is_empty() {
        names.clear();
    }
    for name in &names {
        below(path, [&format!("{{ name = \"{name}\", "), " }"]);
    }
    let mut words = Vec::new();
    for value in ["\"zzz\"", "[\"zzz\"]", "{ zzz = 0 }", "{ any = { zzz = 0 } }"] {
        words.extend(known("variant", &spec(value)));
    }
    for word in &words {
        below(&format!("{path}.{word}"), [&format!("{{ {word} = {{ "), " } }"]);
    }
    found.entry(path.into()).or_default().words.extend(words);
    if !names.is_empty() {
        found.entry(path.into()).or_default().is_table = true;
        let name = found.entry(format!("{path}.name")).or_default();
        name.words.extend(names);
    }
}

#[test]
fn the_reference_lists_exactly_the_fields_of_a_spec() {
    let mut fields = BTreeMap::new();
    for field in known("field", "zzz = 0") {
        explore(&field, &|value| format!("{field} = {value}"), &mut fields);
    }
    assert!(fields.contains_key("search.hyper.algorithm.eta"), "{fields:?}");

    let page = |name| {
        std::fs::read_to_string(root().join("docs/reference").join(name)).expect("there is a reference")
    };
    let text = ["spec.md", "spec-searches.md"].map(page).concat();
    let (mut table, mut in_fields) = (String::new(), false);
    let mut rows: BTreeMap<String, &str> = BTreeMap::new();
    for line in text.lines() {
        if line.starts_with('#') {
            let name = line.split_once("`[").and_then(|(_, rest)| rest.split_once("]`"));
            table = name.map_or(String::new(), |(name, _)| format!("{name}."));
        }
        in_fields = line.starts_with("| field ") || (in_fields && line.starts_with('|'));
        let cell = line.split('|').nth(1).unwrap_or_default().trim();
        if let Some(field) = cell.strip_prefix('`').filter(|_| in_fields) {
            let path = format!("{table}{}", field.trim_end_matches('`'));
            let twice = rows.insert(path.clone(), line).is_some();
            assert!(!twice, "spec.md lists {path} twice");
        }
    }
    for path in rows.keys() {
        assert!(
            fields.contains_key(path),
            "spec.md lists {path}, which is not a spec field"
        );
    }
    for (path, field) in fields.iter().filter(|(_, field)| !field.is_table) {
        let row = rows
            .get(path)
            .unwrap_or_else(|| panic!("spec.md does not list {path}"));
        for word in &field.words {
            assert!(
                row.contains(word),
                "spec.md does not say that {path} may be {word}"
            );
        }
    }
}
