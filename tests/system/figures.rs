//! Ties the figures in the documents to the data in docs/benchmarks.

use imgcalc_bench::Results;
use imgcalc_tests::root;
use imgcalc_tests::sandbox::files;
use std::fs::read_to_string;

#[test]
fn the_tables_of_benchmarks_are_those_of_their_results() {
    let folder = root().join("docs/benchmarks");
    for file in files(&folder.join("results")) {
        let path = folder.join(file.file_name().unwrap()).with_extension("md");
        let expected = Results::read(&file)
            .unwrap()
            .on_page(read_to_string(&path).unwrap());
        if std::env::var_os("IMGCALC_WRITE_DOCS").is_some() {
            std::fs::write(&path, &expected).unwrap();
        }
        assert_eq!(read_to_string(&path).unwrap(), expected, "run `make docs`");
    }
}

/// A figure is a link such as `[17.9](docs/benchmarks/faster.md#blood-cells)`. This file has the section, row and column of each.
const FIGURES: &str = "docs/benchmarks/readme-figures.txt";

#[test]
fn the_readme_has_the_figures_of_the_results() {
    let readme = read_to_string(root().join("README.md")).unwrap();
    let figures = read_to_string(root().join(FIGURES)).unwrap();
    let links = readme
        .split('[')
        .filter_map(|rest| rest.split_once("](docs/benchmarks/"));
    let shown: Vec<_> = links
        .filter(|(text, _)| text.starts_with(|first: char| first.is_ascii_digit()))
        .collect();
    assert_eq!(shown.len(), figures.lines().count(), "{shown:?}");
    for ((text, link), line) in shown.into_iter().zip(figures.lines()) {
        let [section, row, column] = line.split(" | ").collect::<Vec<_>>().try_into().unwrap();
        let (page, _) = link.split_once(".md").unwrap();
        let results = Results::read(&root().join(format!("docs/benchmarks/results/{page}.json"))).unwrap();
        let mut tables = results.0[section].tables.iter();
        let cell = tables.find_map(|table| table.cell(row, column)).expect(line);
        assert_eq!(text.split([' ', '×']).next(), cell.split(' ').next(), "{line}");
    }
}
