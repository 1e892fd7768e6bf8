//! What the answers of a package depend on. Like a model's identity, this digest is stored and must not change.

use imgcalc_data::Base;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::model::graph_digest;
use imgcalc_shared::package::Package;

/// Stands for the nets in the files of [`Nets::Package`](super::Nets::Package), and for how they are run.
pub fn identity_of_package(base: &Base, files: &[ObjectRef]) -> anyhow::Result<Digest> {
    let mut steps = Vec::new();
    for file in files {
        let bytes = base.get_verified(file)?;
        steps.push(of_step(&Package::open(&bytes)?, graph_digest(&bytes)));
    }
    Ok(Digest::of_value(&("package", steps)))
}

fn of_step(package: &Package, graph: Digest) -> Digest {
    let Package {
        format,
        size,
        fit,
        channels,
        first,
        codebook,
        variant,
        model,
        students,
        // Names, and how the package was made.
        name: _,
        classes: _,
        accuracy: _,
        images: _,
        dataset: _,
        task: _,
    } = package;
    let input = (
        (!package.reads_pixels()).then_some(format),
        size,
        fit,
        channels,
        codebook,
        variant,
    );
    let first = first.as_ref().map(|first| (first.keep, first.threshold));
    let model = model.as_ref().map(|model| {
        let students = students
            .as_ref()
            .map(|students| (students, model.decision_digest()));
        (
            model.identity(graph),
            model.whole,
            model.via_input,
            model.whole_files,
            students,
        )
    });
    Digest::of_value(&(graph, input, first, model))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn a_package_keeps_its_identity_under_other_names() {
        let with = |field: &str, value: Value| {
            let digest = Digest::of(b"");
            let mut package = json!({
                "name": "", "format": "1x1-b8-k2-q20", "size": {"height": 8, "width": 8}, "channels": 1, "classes": [],
                "accuracy": 0, "images": 0, "dataset": digest, "task": digest,
            });
            package[field] = value;
            of_step(&serde_json::from_value(package).unwrap(), digest).short()
        };
        let identity = "93b8b3b7bcdd";
        assert_eq!(with("name", json!("renamed")), identity);
        assert_eq!(with("classes", json!(["cat"])), identity);
        assert_ne!(with("format", json!("1x1-b8-k2-q21")), identity);
        assert_ne!(with("fit", json!("crop")), identity);
    }
}
