//! What a smaller picture, incremental inference and int8 each save, as `imgcalc deploy` measures it.

use crate::Shared;
use anyhow::Context;
use imgcalc_bench::{Bench, Table, root, setting, short};
use imgcalc_tests::answers::list;
use imgcalc_tests::builds::Builds;
use serde_json::Value;

/// Whether a row loses at most the one point that the spec allows; `None` if it was not compared.
fn holds(row: &Value) -> Option<bool> {
    Some(row["difference_low"].as_f64()? > -0.01)
}

pub fn levers(bench: &Bench, _: &mut Shared) -> anyhow::Result<Vec<Table>> {
    let photos = setting("PHOTOS")
        .context("the section `levers` needs a dataset with thousands of test images: PHOTOS=folder")?;
    // The folder is kept, so a second run trains nothing.
    let folder = bench.folder.join("levers");
    let builds = Builds::prepare(&folder, &root().join(photos).canonicalize()?, 224)?;
    let [base, out] = [("base", "base"), ("out", "net.onnx")]
        .map(|(flag, name)| format!("--{flag}={}", folder.join(name).display()));
    if !folder.join("base/nets/names/mobile").exists() {
        builds.json::<Value>(&[
            "nets",
            "add",
            "timm/mobilenetv4_conv_small.e2400_r224_in1k",
            &base,
            "--name=mobile",
            "--json",
        ])?;
    }
    let build = builds.run("levers", include_str!("levers.toml"))?;
    let deploy =
        |levers: &[&str]| builds.json::<Value>(&[&["deploy", &build, &out, "--json"], levers].concat());
    let rows_of = |deployed: &Value| list(&deployed["levers"]);
    // With so loose a limit, int8 is measured even if it loses too much. It is then left out of the deployment.
    let mut rows = rows_of(&deploy(&["--precision=int8", "--lose=50%"])?);
    let precision = if rows.last().and_then(holds) == Some(true) {
        "int8"
    } else {
        "float32"
    };
    let deployed = deploy(&["--incremental", "--precision", precision])?;
    rows.extend(
        rows_of(&deployed)
            .into_iter()
            .filter(|row| row["incremental"] == true),
    );

    let first = &deployed["incremental"];
    let title = format!(
        "MobileNetV4 on one thread, tested on {} images. The first net reads `{}` and answers {:.0} % of them",
        deployed["package"]["images"],
        first["first"]["package"]["format"]
            .as_str()
            .context("no first net holds")?,
        100.0 * first["sure"].as_f64().unwrap_or(0.0)
    );
    let head = [
        "bytes sent",
        "µs",
        "× faster",
        "at equal precision",
        "accuracy, %",
        "difference, points",
        "at worst",
        "holds",
    ];
    let mut table = Table::new(title, head);
    for row in &rows {
        let [input, precision] = ["input", "precision"].map(|field| row[field].as_str().unwrap_or_default());
        let incremental = if row["incremental"] == true {
            ", incremental"
        } else {
            ""
        };
        let costs = ["bytes", "time_us", "speedup", "speedup_same_precision"]
            .map(|field| row[field].as_f64().map(short));
        let shares = ["accuracy", "difference", "difference_low"]
            .map(|field| Some(format!("{:.2}", 100.0 * row[field].as_f64()?)));
        table.row(
            format!("`{input}`{incremental}, {precision}"),
            costs
                .into_iter()
                .chain(shares)
                .chain([holds(row).map(|holds| if holds { "yes" } else { "no" }.into())])
                .map(|cell| cell.unwrap_or("–".into())),
        );
    }
    Ok(vec![table])
}
