//! Reads YAML, within the parser's own limits on nesting and on what aliases repeat.

use serde::de::DeserializeOwned;
use serde_saphyr::options::DuplicateKeyPolicy;

pub(crate) fn parse<T: DeserializeOwned>(text: &str) -> anyhow::Result<T> {
    // Classes are called `no`, `007` and `null`, and a file of prompts may name one several times.
    let options = serde_saphyr::options! {
        strict_booleans: true,
        leading_zero_numbers_as_strings: true,
        allow_numeric_underscores: false,
        null_as_string: true,
        duplicate_keys: DuplicateKeyPolicy::PassThrough,
        with_snippet: false,
    };
    Ok(serde_saphyr::from_str_with_options(text, options)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, serde::Deserialize)]
    struct Names {
        names: Vec<String>,
    }

    #[test]
    fn nested_and_repeating_text_is_refused() {
        let nested =
            |open: &str, close: &str, depth| format!("x:\n {}a{}", open.repeat(depth), close.repeat(depth));
        let doubling = (1..25).map(|level| format!("a{level}: &a{level} [*a{0}, *a{0}]\n", level - 1));
        for text in [
            nested("[", "]", 300_000),
            nested("{a: ", "}", 20_000),
            nested("[']',", "]", 20_000),
            nested("- ", "", 65),
            nested("? - ", "", 1000),
            "x: &x [*x]".into(),
            format!("x: &x {}\ny: [{}]", "z".repeat(100_000), "*x,".repeat(2000)),
            format!("a0: &a0 z\n{}", String::from_iter(doubling)),
        ] {
            assert!(
                parse::<Names>(&format!("{text}\nnames: [a]")).is_err(),
                "{text:.40}"
            );
        }
    }

    #[test]
    fn brackets_in_text_and_modest_anchors_are_read_and_names_stay_as_written() {
        let brackets = "[{".repeat(200);
        for rest in [
            format!("# {brackets}\nx: '{brackets}'\ny: \"{brackets}\"\nz: it's {brackets}"),
            format!(
                "download: |\n{}",
                "  a = b['c'][f\"{d}\"] * e  # [0, 1)\n".repeat(500)
            ),
            format!("x:\n{}", "- sign [red]\n".repeat(20_000)),
            "x: &x {a: ~, b: true, c: -1, d: .5}\ny: {<<: *x}\nz: !path [!p a, !!python/tuple [1]]".into(),
        ] {
            let read: Names = parse(&format!(
                "all: &all [\n01, 'b]', no, null\n]\nnames: *all\n{rest}"
            ))
            .unwrap();
            assert_eq!(read.names, ["01", "b]", "no", "null"]);
        }
    }
}
