//! Compares what the page says about formats with the command line and the codec.

use super::keyboard::TYPED;
use anyhow::{Context, ensure};
use imgcalc_codec::{Picture, encoded, image_file, psnr};
use imgcalc_tests::browser::Browser;
use imgcalc_tests::group::Group;
use serde::Deserialize;
use serde_json::{Value, json};

/// True if the table of formats shows all formats with the sparsest sampling, and no others.
pub const SPARSEST: &str = "(all => all.length === 8 && all.every(one => one.textContent.startsWith('4x4')))([...document.querySelectorAll('tbody button')])";

/// The budgets as the page offers them for the command line, and the facts in its sentence.
const SHOWN: &str = r"const sentence = document.querySelector('.answer').innerText;
const [, format, accuracy, basis, low, high] = sentence.match(/(\S+) has an estimated accuracy of (\S+) % \((\w+),(?: \w+ guessing,)? (\S+)–(\S+) %\)/) ?? [];
const ratio = (less, more) => (([, times, word] = []) => word === less ? +times : -times)(sentence.match(`([\\d.]+)× (${less}|${more})`) ?? []);
return {
  flags: [...document.querySelectorAll('code span')].flatMap(flag => flag.textContent.split(' ')),
  sentence, format, basis, accuracy: +accuracy, low: +low, high: +high,
  faster: ratio('faster', 'slower'), smaller: ratio('smaller', 'larger'),
}";

/// The command line's view of a build that has ended.
pub struct Oracle<'a> {
    pub id: &'a str,
    group: &'a Group<'a>,
    jpeg: Value,
}

impl<'a> Oracle<'a> {
    pub fn new(group: &'a Group<'a>, id: &'a str) -> Oracle<'a> {
        // The build is known, so this only prints its answer. It then fails if the tiny net has learned nothing.
        let printed = group.ask(&["submit", TYPED, "--wait", "--json"]);
        let answer: Value = serde_json::from_str(&printed.stdout).expect(&printed.stderr);
        assert_eq!(answer["build"], id);
        let jpeg = answer["baselines"][0].clone();
        Oracle { id, group, jpeg }
    }

    /// The table and the sentence say the same as `imgcalc explore --json` does for the page's budgets.
    pub async fn agrees(&self, browser: &Browser) -> anyhow::Result<()> {
        browser.settled().await?;
        let shown = browser.run(SHOWN).await?;
        let flags = shown["flags"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str);
        let question: Vec<&str> = ["explore", self.id, "--json"].into_iter().chain(flags).collect();
        let printed = self.group.ask(&question);
        let expected = match printed.stderr.contains("no format meets these budgets") {
            true => json!([]),
            false => printed.json(),
        };
        let names = expected.as_array().into_iter().flatten();
        let names: Value = names.map(|found| found["format"].clone()).collect();
        let names = format!(
            "JSON.stringify([...document.querySelectorAll('tbody button')].map(one => one.textContent)) === '{names}'"
        );
        browser
            .until(&names)
            .await
            .with_context(|| format!("{question:?}"))?;
        let marks = "document.querySelectorAll('.plot .drawing circle:has(title):not(.outside)')";
        let admitted = expected.as_array().map_or(0, Vec::len);
        browser.until(&format!("{marks}.length === {admitted}")).await?;
        let headline = &self.group.ask(&["status", self.id, "--json"]).json()["lead"]["headline"];
        browser
            .until(&format!(
                "document.querySelector('.lead .headline').textContent === {headline}"
            ))
            .await?;
        let best = &expected[0];
        if best.is_null() {
            return browser.shows("No format meets these budgets").await;
        }
        let basis = if best["measured"] == true {
            "measured"
        } else {
            "predicted"
        };
        ensure!(
            shown["format"] == best["format"] && shown["basis"] == basis,
            "{shown}, not {best}"
        );
        let number = |value: &Value| value.as_f64().unwrap_or(f64::NAN);
        // Negative if the format is worse than JPEG.
        let ratio = |field: &str| match number(&self.jpeg[field]) / number(&best[field]) {
            ratio @ 1.0.. => ratio,
            ratio => -1.0 / ratio,
        };
        for (fact, exact) in [
            ("accuracy", 100.0 * number(&best["accuracy"])),
            ("low", 100.0 * number(&best["accuracy_low"])),
            ("high", 100.0 * number(&best["accuracy_high"])),
            ("faster", ratio("time_us")),
            ("smaller", ratio("bytes")),
        ] {
            // The page has six digits, and shows one decimal.
            let is_rounded = (number(&shown[fact]) - exact).abs() <= 0.05 + 2e-5 * exact.abs();
            ensure!(is_rounded, "{fact} is {exact}, but the page has {shown}");
        }
        Ok(())
    }
}

/// Checks that the page shows an image, what the codec makes of it in the chosen format, and a lossy copy as JPEG.
/// Returns the image.
pub async fn images(browser: &Browser) -> anyhow::Result<Picture> {
    #[derive(Deserialize)]
    struct Figure {
        caption: String,
        png: Vec<u8>,
    }
    let chosen = browser.run("return document.querySelector('.answer .format').textContent");
    let chosen = chosen.await?;
    let chosen = chosen.as_str().context("a format")?;
    browser
        .until(&format!(
            "document.querySelectorAll('figcaption')[1]?.innerText.startsWith('{chosen}')"
        ))
        .await?;
    browser.settled().await?;
    let figures = browser.run(
        "return [...document.querySelectorAll('figure:has(img)')].filter(one => one.firstChild.naturalWidth === 32).map(one => ({
           caption: one.innerText, png: [...atob(one.firstChild.src.split(',')[1])].map(byte => byte.charCodeAt()) }))",
    );
    let figures: [Figure; 3] = serde_json::from_value(figures.await?)?;
    let picture = |at: usize| {
        let decoded = image_file::decode(&figures[at].png, None, None).map_err(anyhow::Error::msg);
        decoded.map(|decoded| decoded.picture)
    };
    let original = picture(0)?;
    let file = encoded::encode(&original, chosen.parse()?)?;
    ensure!(
        picture(1)? == encoded::decode_picture(&file)?,
        "the image is not in {chosen}"
    );
    let caption = &figures[1].caption;
    ensure!(
        caption.ends_with(&format!("\n{} B", file.len())),
        "{caption}, not {} B",
        file.len()
    );
    let quality = psnr(&original, &picture(2)?)?;
    ensure!((25.0..50.0).contains(&quality), "the JPEG image has {quality} dB");
    Ok(original)
}
