use super::*;
use serde_json::Value;

/// Each file shows a cat, a dog and an object without a name. Returns the ids in the results, and the warnings.
fn results(files: &[&str], images: &[(Value, &str)], class: &str) -> anyhow::Result<(Value, String)> {
    let objects =
        [("cat", 0), ("dog", 1), ("7", 7)].map(|(class, id)| json!({"class": class, "class_id": id}));
    let cells = json!({"objects": objects, "width": 8, "height": 4}).to_string();
    let bench = Bench::new(&files.iter().map(|file| (*file, &*cells)).collect::<Vec<_>>());
    let images: Value = images
        .iter()
        .map(|(id, name)| json!({"id": id, "file_name": name, "width": 4}))
        .collect();
    let categories = [0, 18].map(|id| json!({"id": id, "name": class}));
    let labels = json!({"images": images, "categories": categories, "annotations": [{"category_id": 18}]});
    bench.put("valid/labels.json", labels.to_string().as_bytes());
    let mut table = bench.open_with("t.json", method(detector(), b"model"))?;
    let ids = CocoIds::read(
        &bench.path("source/valid/labels.json"),
        table.images(),
        &detector().classes,
    )?;
    complete(&mut table);
    table.write(Some(&ids), &())?;
    let results: Vec<Value> = serde_json::from_slice(&fs::read(bench.path("t.json"))?)?;
    let ids = results
        .iter()
        .map(|result| json!([result["file_name"], result["image_id"], result["category_id"]]));
    Ok((ids.collect(), table.warnings.join("\n")))
}

#[test]
fn ids_come_from_the_annotations_and_all_that_does_not_fit_is_named() {
    let images = [
        (json!(0), "a.jpg"),
        (json!(1), "other/9.jpg"),
        (json!("2"), "C:\\source\\9.jpg"),
    ];
    let (ids, warnings) = results(&["9.jpg", "train/a.jpg", "valid/a.jpg"], &images, "Dog").unwrap();
    assert_eq!(ids, json!([["9.jpg", "2", 18], ["valid/a.jpg", 0, 18]]));
    for part in [
        "1, such as \"train/a.jpg",
        "4, such as \"cat",
        "annotations: 2",
        "missed: 1",
        "no name, such as 7",
    ] {
        assert!(warnings.contains(part), "{part}: {warnings}");
    }
}

#[test]
fn annotations_of_something_else_and_doubtful_names_are_refused() {
    for (names, class, cause) in [
        (["b.jpg", "c.jpg"], "dog", "none of its 2 images"),
        (["a.jpg", "c.jpg"], "dog", "several files"),
        (["x/a.jpg", "x/a.jpg"], "dog", "different ids"),
        (["x/a.jpg", "y/a.jpg"], "fox", "none of the model's classes"),
    ] {
        let images = [(json!(0), names[0]), (json!(1), names[1])];
        let why = results(&["x/a.jpg", "y/a.jpg"], &images, class)
            .unwrap_err()
            .to_string();
        assert!(why.contains(cause), "{why}");
    }
}
