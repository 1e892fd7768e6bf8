//! A host under load: it forms batches, refuses what it cannot handle, and takes new packages without failing a request.

use crate::support::{Host, answer, eventually, file, image, infer, meanwhile, output, package};
#[allow(dead_code, reason = "other tests use the rest")]
use futures::future::join_all;
use imgcalc_proto::inference::grpc_inference_service_client::GrpcInferenceServiceClient;
use imgcalc_proto::inference::infer_parameter::ParameterChoice;
use imgcalc_proto::inference::{InferParameter, InputTensor, ModelInferRequest, TensorContents};
use std::io::{Read, Write};
use tonic::Code;

/// Sends copies of a request over gRPC, all at once, and returns their statuses.
fn call(host: &Host, copies: usize, files: &[&[u8]], timeout_us: Option<i64>) -> Vec<Code> {
    let timeout = timeout_us.map(|us| InferParameter {
        parameter_choice: Some(ParameterChoice::Int64Param(us)),
    });
    let request = ModelInferRequest {
        model_name: "tiny".into(),
        parameters: timeout.into_iter().map(|us| ("timeout".into(), us)).collect(),
        inputs: vec![InputTensor {
            name: "image".into(),
            datatype: "BYTES".into(),
            shape: vec![files.len() as i64],
            contents: Some(TensorContents {
                bytes_contents: files.iter().map(|file| file.to_vec()).collect(),
            }),
            ..InputTensor::default()
        }],
        ..ModelInferRequest::default()
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.unwrap().block_on(async {
        let client = GrpcInferenceServiceClient::connect(format!("http://{}", host.address));
        let client = client.await.unwrap();
        let one = async |_| {
            let answer = client.clone().model_infer(request.clone()).await;
            answer.map_or_else(|status| status.code(), |_| Code::Ok)
        };
        join_all((0..copies).map(one)).await
    })
}

fn metric(host: &Host, name: &str) -> f64 {
    let (mut stream, mut text) = (host.connect(), String::new());
    let request = b"GET /metrics HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
    stream.write_all(request).unwrap();
    stream.read_to_string(&mut text).unwrap();
    let start = format!("imgcalc_host_{name}{{model=\"tiny\"}} ");
    let value = text.lines().find_map(|line| line.strip_prefix(&start));
    value.unwrap_or_else(|| panic!("{text}")).parse().unwrap()
}

#[test]
fn requests_share_batches_and_those_that_would_be_late_are_refused() {
    let tiny = package("tiny", "1x1-b8-k9-q2", None);
    let (_, file) = image(tiny.format, 0);
    for start in [Host::start, Host::start_on_one_core] {
        let host = start(std::slice::from_ref(&tiny), &[]);
        let ask = |parameters| host.ask(&infer("tiny", &[&file], parameters, "")).0;
        assert_eq!(ask(r#""timeout": 0"#), 504);
        assert_eq!(call(&host, 1, &[&file], Some(0)), [Code::DeadlineExceeded]);
        assert_eq!(metric(&host, "images_total"), 0.0);

        assert_eq!(ask(r#""timeout": 60000000"#), 200);
        let mut sent = 1.0;
        eventually("requests share a batch", || {
            assert_eq!(call(&host, 50, &[&file], Some(60_000_000)), [Code::Ok; 50]);
            sent += 50.0;
            assert_eq!(metric(&host, "images_total"), sent);
            metric(&host, "batches_total") < sent
        });
        assert!(metric(&host, "busy_seconds_total") > 0.0);
    }
}

#[test]
fn requests_that_do_not_fit_into_the_queue_are_refused() {
    let tiny = package("tiny", "1x1-b8-k9-q2", None);
    let (_, file) = image(tiny.format, 0);
    let host = Host::start(&[tiny], &[]);
    // The queue holds four of these requests.
    let files = [file.as_slice(); 256];
    let request = infer("tiny", &files, "", "");
    eventually("a request is refused over HTTP", || {
        let (last, rest) = request.split_last().unwrap();
        let mut streams = [(); 12].map(|()| host.connect());
        // The requests become complete at almost the same moment.
        for part in [rest, &[*last]] {
            streams
                .iter_mut()
                .for_each(|stream| stream.write_all(part).unwrap());
        }
        let statuses = streams.map(|mut stream| answer(&mut stream).0);
        assert!(
            statuses.iter().all(|status| [200, 503].contains(status)),
            "{statuses:?}"
        );
        statuses.contains(&200) && statuses.contains(&503)
    });
    eventually("a request is refused over gRPC", || {
        let codes = call(&host, 12, &files, None);
        assert!(
            codes
                .iter()
                .all(|code| [Code::Ok, Code::Unavailable].contains(code)),
            "{codes:?}"
        );
        codes.contains(&Code::Ok) && codes.contains(&Code::Unavailable)
    });
    assert_eq!(metric(&host, "images_waiting"), 0.0);
}

#[test]
fn no_request_fails_while_a_package_is_replaced_by_a_new_or_a_damaged_one() {
    let old = package("tiny", "1x1-b8-k9-q2", None);
    let mut new = old.clone();
    new.classes
        .iter_mut()
        .for_each(|class| class.insert_str(0, "new "));
    let request = infer("tiny", &[&image(old.format, 0).1], "", "");
    let host = Host::start_on_one_core(std::slice::from_ref(&old), &[]);
    let is_new = || {
        let (status, answer) = host.ask(&request);
        assert_eq!(status, 200, "{answer}");
        output(&answer, "class")[0].as_str().unwrap().starts_with("new ")
    };
    assert!(!is_new());
    let replace = || {
        std::fs::write(host.path("tiny.onnx"), file(&new)).unwrap();
        eventually("the new net answers", is_new);

        let mut damaged = file(&old);
        let middle = damaged.len() / 2;
        damaged[middle] ^= 1;
        std::fs::write(host.path("tiny.onnx"), damaged).unwrap();
        eventually("the damage is reported", || {
            host.log().contains("the file is damaged")
        });
        assert!(is_new());
    };
    meanwhile(|| _ = is_new(), replace);
}

#[test]
fn a_timeout_counts_from_the_arrival_at_the_machine_and_every_refusal_is_delivered() {
    let tiny = package("tiny", "1x1-b8-k9-q2", None);
    let (_, file) = image(tiny.format, 0);
    let host = Host::start_on_one_core(&[tiny], &[]);
    let requests = [r#""timeout": 300000"#, r#""timeout": 60000000"#]
        .map(|timeout| infer("tiny", &[&file], timeout, ""));
    let mut streams = [(); 100].map(|()| host.connect());
    assert_eq!(host.ask(&requests[1]).0, 200);
    host.frozen(|| {
        for (stream, request) in streams.iter_mut().zip(requests.iter().cycle()) {
            stream.write_all(request).unwrap();
        }
        std::thread::sleep(std::time::Duration::from_millis(400));
    });
    assert_eq!(
        streams.map(|mut stream| answer(&mut stream).0)[..],
        [504, 200].repeat(50)
    );
    assert_eq!(
        ["images_total", "refused_total"].map(|name| metric(&host, name)),
        [51.0, 50.0]
    );
}
