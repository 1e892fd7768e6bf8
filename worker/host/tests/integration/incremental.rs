//! Images that are sent in two steps get the same answers as images that are sent in one step.

use crate::support::{Host, SIZE, answer, image, infer, output, package};
#[allow(dead_code, reason = "other tests use the rest")]
use imgcalc_codec::{Layout, batch, prepare};
use imgcalc_shared::package::First;
use serde_json::Value;
use std::io::Write;

const KEEP: u16 = 2;

#[test]
fn sending_only_the_missing_components_gives_the_same_answers_as_sending_all() {
    let first = First {
        model: "tiny-first".into(),
        keep: KEEP,
        threshold: 0.8,
    };
    let last = package("tiny", "1x1-b8-k9-q2", Some(first));
    let small = package("tiny-first", "1x1-b8-k2-q2", None);
    let format = last.format;
    let host = Host::start(&[last, small], &[]);
    let ask = |model: &str, files: &[&[u8]], parameters: &str| host.ask(&infer(model, files, parameters, ""));

    let images: Vec<(Vec<i16>, Vec<u8>)> = (0..40).map(|seed| image(format, seed)).collect();
    let values: Vec<&[i16]> = images.iter().map(|(values, _)| values.as_slice()).collect();
    let files: Vec<&[u8]> = images.iter().map(|(_, file)| file.as_slice()).collect();
    let layout = Layout::new(format.family(), SIZE, 1).unwrap();
    let encode = |images: &[&[i16]], from, keep| {
        let format = layout.format(keep, format.quant()).unwrap();
        batch::encode(images, layout, format, from).unwrap()
    };
    let (status, at_once) = ask("tiny", &files, "");
    assert_eq!(status, 200, "{at_once}");
    let of_image = |answer: &Value, at: usize| output(answer, "probabilities")[3 * at..][..3].to_vec();

    let begin = encode(&values, 0, KEEP);
    let (status, begun) = ask("tiny", &[&begin], "");
    assert_eq!(status, 200, "{begun}");
    let (_, alone) = ask("tiny-first", &[&begin], "");
    assert_eq!(output(&begun, "probabilities"), output(&alone, "probabilities"));
    let sure = output(&begun, "sure");
    let unsure: Vec<usize> = (0..images.len()).filter(|&at| sure[at] == false).collect();
    assert!(
        !unsure.is_empty() && unsure.len() < images.len(),
        "{} are unsure",
        unsure.len()
    );
    for (at, confidence) in output(&begun, "confidence").iter().enumerate() {
        assert_eq!(
            sure[at],
            confidence.as_f64() >= Some(f64::from(0.8f32)),
            "image {at}"
        );
    }

    let left: Vec<&[i16]> = unsure.iter().map(|&at| values[at]).collect();
    let rest = encode(&left, KEEP, format.keep());
    let whole = encode(&left, 0, format.keep());
    assert!(rest.len() < whole.len());
    let doubts = format!(r#""doubts": {}"#, begun["parameters"]["doubts"]);
    let (status, ended) = ask("tiny", &[&rest], &doubts);
    assert_eq!(status, 200, "{ended}");
    assert!(ended.get("parameters").is_none(), "{ended}");
    for (position, &at) in unsure.iter().enumerate() {
        assert_eq!(of_image(&ended, position), of_image(&at_once, at), "image {at}");
    }

    // The host has now forgotten the first components, so the client sends everything.
    let (status, answer) = ask("tiny", &[&rest], &doubts);
    assert_eq!(status, 410, "{answer}");
    let (_, again) = ask("tiny", &[&whole], "");
    assert_eq!(output(&again, "probabilities"), output(&ended, "probabilities"));

    // Parts that do not match are refused.
    let (_, begun) = ask("tiny", &[&begin], "");
    let doubts = format!(r#""doubts": {}"#, begun["parameters"]["doubts"]);
    for (file, parameters) in [
        (&encode(&left[1..], KEEP, format.keep()), doubts.as_str()),
        (&rest, ""),
    ] {
        let (status, answer) = ask("tiny", &[file], parameters);
        assert_eq!(status, 400, "{answer}");
    }
    let (status, answer) = ask("tiny", &[&encode(&values, 0, KEEP + 1)], "");
    assert!(
        status == 400 && answer["error"].to_string().contains("1x1-b8-k9-q2"),
        "{answer}"
    );
}

#[test]
fn a_step_that_is_sent_ahead_answers_only_the_images_that_the_step_before_leaves() {
    let first = First {
        model: "tiny-first".into(),
        keep: KEEP,
        threshold: 0.8,
    };
    let last = package("tiny", "1x1-b8-k9-q2", Some(first));
    let host = Host::start(&[last.clone(), package("tiny-first", "1x1-b8-k2-q2", None)], &[]);
    let values: Vec<Vec<i16>> = (0..40).map(|seed| image(last.format, seed).0).collect();
    let values: Vec<&[i16]> = values.iter().map(Vec::as_slice).collect();
    let request = |diagonals, parameters: &str| {
        infer(
            "tiny",
            &[&prepare::batch(&values, &last, diagonals).unwrap()],
            parameters,
            "",
        )
    };
    let [step, after] = ["step", "after"].map(|name| format!(r#""imgcalc_{name}": "{}""#, "7".repeat(32)));

    let mut ahead = host.connect();
    ahead.write_all(&request(KEEP..9, &after)).unwrap();
    let (_, whole) = host.ask(&request(0..9, ""));
    let (_, begun) = host.ask(&request(0..KEEP, &step));
    let unsure = output(&whole, "probabilities")
        .chunks(3)
        .zip(output(&begun, "sure"))
        .filter(|(_, sure)| **sure == false);
    let expected: Vec<Value> = unsure.flat_map(|(own, _)| own.to_vec()).collect();
    assert_eq!(*output(&answer(&mut ahead).1, "probabilities"), expected);

    assert_eq!(
        host.ask(&request(KEEP..9, &format!(r#"{after}, "timeout": 1000"#)))
            .0,
        410
    );
    assert_eq!(host.ask(&request(0..KEEP, r#""imgcalc_step": "7""#)).0, 400);
}
