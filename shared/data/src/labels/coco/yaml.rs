//! Reads YAML within limits. The parser applies its own only after it has scanned the whole text, and they do not bound the bytes
//! that aliases repeat.

use anyhow::ensure;
use serde::de::{self, DeserializeOwned, DeserializeSeed, VariantAccess};
use std::cell::Cell;

/// Maximum number of lists and maps around a value.
const DEPTH_MAX: usize = 32;
/// Maximum size with all aliases written out, in bytes.
const EXPANDED_BYTES_MAX: usize = 16 << 20;
/// What each value adds to that size, besides its text.
const VALUE_BYTES: usize = 16;
/// Maximum sum, over all bytes, of the brackets that may be open there. The parser visits each open bracket for each token.
const SCAN_STEPS_MAX: usize = 1 << 27;
/// Maximum length of a `- - -` at the start of a line. It exceeds [`DEPTH_MAX`], because the line may be part of a text.
const INDICATORS_MAX: usize = 256;

pub(crate) fn parse<T: DeserializeOwned>(text: &str) -> anyhow::Result<T> {
    check_brackets(text)?;
    text.split(['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}', '\u{feff}'])
        .try_for_each(check_line)?;
    let digits = text.split(|character: char| !character.is_ascii_hexdigit());
    let meter = Meter {
        depth: 0,
        bytes: &Cell::new(0),
        number_bytes: digits.map(str::len).max().unwrap_or(0),
    };
    meter.deserialize(serde_yaml_ng::Deserializer::from_str(text))?;
    Ok(serde_yaml_ng::from_str(text)?)
}

fn check_line(line: &str) -> anyhow::Result<()> {
    // The parser copies the prefix of such a directive into every tag that uses it.
    ensure!(!line.starts_with("%TAG"), "%TAG directives are not supported");
    let words = line.split_ascii_whitespace();
    let levels = words.take_while(|word| ["-", "?", ":"].contains(word)).count();
    ensure!(
        levels <= INDICATORS_MAX,
        "a line opens {levels} lists or maps, but at most {DEPTH_MAX} levels are allowed"
    );
    Ok(())
}

/// Only the parser knows which brackets are mere text. So one stays open here if a quote, a comment or a tag may hide its end.
fn check_brackets(text: &str) -> anyhow::Result<()> {
    let mut open = 0;
    let mut closable = 0;
    let mut steps = 0;
    for byte in text.bytes() {
        match byte {
            b'[' | b'{' => {
                open += 1;
                closable += 1;
            }
            b']' | b'}' if closable > 0 => {
                open -= 1;
                closable -= 1;
            }
            b'"' | b'\'' | b'#' | b'!' => closable = 0,
            _ => {}
        }
        steps += open;
        ensure!(
            steps <= SCAN_STEPS_MAX,
            "it has {open} or more brackets that may be nested, but at most {DEPTH_MAX} levels are allowed; use fewer brackets"
        );
    }
    Ok(())
}

/// Visits every value, also through aliases, and keeps none.
#[derive(Clone, Copy)]
struct Meter<'a> {
    depth: usize,
    bytes: &'a Cell<usize>,
    /// The longest run of digits. It stands for the text of each number, which a visitor does not see.
    number_bytes: usize,
}

impl Meter<'_> {
    fn count<E: de::Error>(self, bytes: usize) -> Result<(), E> {
        self.bytes.set(self.bytes.get() + VALUE_BYTES + bytes);
        if self.bytes.get() > EXPANDED_BYTES_MAX {
            let most = EXPANDED_BYTES_MAX >> 20;
            return Err(E::custom(format!(
                "with all aliases written out, its values exceed the limit of {most} MiB"
            )));
        }
        Ok(())
    }

    fn enter<E: de::Error>(mut self) -> Result<Self, E> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(E::custom(format!(
                "it is nested beyond the limit of {DEPTH_MAX} levels"
            )));
        }
        self.count(0).map(|()| self)
    }
}

impl<'de> DeserializeSeed<'de> for Meter<'_> {
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

macro_rules! visit_numbers {
    ($($method:ident: $number:ty),*) => {$(
        fn $method<E: de::Error>(self, _: $number) -> Result<(), E> {
            self.count(self.number_bytes)
        }
    )*};
}

impl<'de> de::Visitor<'de> for Meter<'_> {
    type Value = ();

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a value")
    }

    visit_numbers!(visit_i64: i64, visit_u64: u64, visit_i128: i128, visit_u128: u128, visit_f64: f64);

    fn visit_bool<E: de::Error>(self, _: bool) -> Result<(), E> {
        self.count(0)
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        self.count(0)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<(), E> {
        self.count(text.len())
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let inner = self.enter()?;
        while items.next_element_seed(inner)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: de::MapAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let inner = self.enter()?;
        while items.next_entry_seed(inner, inner)?.is_some() {}
        Ok(())
    }

    /// A value with a tag, such as `!path images`.
    fn visit_enum<A: de::EnumAccess<'de>>(self, tagged: A) -> Result<(), A::Error> {
        tagged.variant_seed(self)?.1.newtype_variant_seed(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, serde::Deserialize)]
    struct Names {
        names: Vec<String>,
    }

    fn nested(open: &str, close: &str, depth: usize) -> String {
        format!("x:\n {}a{}", open.repeat(depth), close.repeat(depth))
    }

    #[test]
    fn nested_and_repeating_text_is_refused() {
        let repeated = |value: String| format!("x: &x {value}\ny: [{}]", "*x,".repeat(2000));
        let doubling = (1..25).map(|level| format!("a{level}: &a{level} [*a{0}, *a{0}]\n", level - 1));
        for (text, why) in [
            (nested("[", "]", 300_000), "brackets"),
            (nested("{a: ", "}", 20_000), "brackets"),
            (nested("[']',", "]", 20_000), "brackets"),
            (nested("[\"]\",", "]", 20_000), "brackets"),
            (nested("[ #]\n", "]", 20_000), "brackets"),
            (nested("[!<]> ", "]", 20_000), "brackets"),
            (nested("[", "]", DEPTH_MAX), "limit of 32 levels"),
            (nested("- ", "", DEPTH_MAX), "limit of 32 levels"),
            (nested("? - ", "", 1000), "opens 2000"),
            ("x: &x [*x]".into(), "limit of 32 levels"),
            (repeated("z".repeat(10_000)), "16 MiB"),
            (repeated(format!("0.{}", "1".repeat(10_000))), "16 MiB"),
            (repeated(format!("[{}]", "[],".repeat(1000))), "16 MiB"),
            (
                format!("a0: &a0 z\n{}", String::from_iter(doubling)),
                "repetition limit",
            ),
            ("%TAG ! long\n---".into(), "%TAG"),
        ] {
            let error = parse::<Names>(&format!("{text}\nnames: [a]")).unwrap_err();
            assert!(error.to_string().contains(why), "{text:.40}: {error}");
        }
    }

    #[test]
    fn brackets_in_text_and_modest_anchors_are_read() {
        let brackets = "[{".repeat(200);
        for rest in [
            format!("# {brackets}\nx: '{brackets}'\ny: \"{brackets}\"\nz: it's {brackets}"),
            format!(
                "download: |\n{}",
                "  a = b['c'][f\"{d}\"] * e  # [0, 1)\n".repeat(500)
            ),
            format!("x:\n{}", "- sign [red]\n".repeat(20_000)),
            "x: &x {a: ~, b: true, c: -1, d: .5}\ny: {<<: *x}\nz: !path [!p a, !!python/tuple [1]]".into(),
            nested("[", "]", DEPTH_MAX - 1),
        ] {
            let read: Names = parse(&format!("all: &all [\n01, 'b]'\n]\nnames: *all\n{rest}")).unwrap();
            assert_eq!(read.names, ["01", "b]"]);
        }
    }
}
