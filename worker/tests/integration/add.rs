//! Adds nets and weights to a base, as `imgcalc nets add` and `imgcalc weights add` do, and trains them.

use crate::agent_support::{World, program};
use crate::stage_support::{Stopper, context};
use imgcalc_data::Base;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::net::{ScriptFacts, Sides, WeightsFacts, open_script, open_weights};
use imgcalc_shared::net::{script_key, script_name_key, weights_file_key, weights_name_key};
use imgcalc_shared::task::{
    ExecuteTask, Failure, FailureClass, Input, Outcome, Start, Task, TrainTask, Trained,
};
use imgcalc_shared::training::{InputShape, Net, Normalisation, Representation};
use imgcalc_trainer::stages::{self, Attempt, Context};
use serde_json::Value;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Output;

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../engine/tests/golden/scripts/{name}.pt"))
}

fn tool(words: &[&str]) -> Output {
    program()
        .env("OMP_NUM_THREADS", "1")
        .args(words)
        .output()
        .unwrap()
}

fn json(words: &[&str]) -> Value {
    let output = tool(words);
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{words:?}: {log}");
    serde_json::from_slice(&output.stdout).unwrap()
}

fn refused(words: &[&str]) -> String {
    let output = tool(words);
    assert_eq!(output.status.code(), Some(1), "{words:?}");
    assert!(output.stdout.is_empty(), "{words:?}");
    String::from_utf8(output.stderr).unwrap()
}

/// The arguments that `imgcalc nets add` passes to the program.
fn add_net<'w>(file: &'w str, url: &'w str, name: &'w str, side_max: &'w str) -> Vec<&'w str> {
    let options = [
        "--base",
        url,
        "--name",
        name,
        "--side-max",
        side_max,
        "--seconds-max",
        "300",
    ];
    [&["add-net", file], &options[..]].concat()
}

fn add_script(url: &str, name: &str) -> Value {
    json(&add_net(fixture(name).to_str().unwrap(), url, name, "20"))
}

fn script(base: &Base, name: &str) -> ScriptFacts {
    open_script(&base.get(&script_name_key(name)).unwrap()).unwrap()
}

fn run(context: &mut Context, task: &Task, weights: Option<&ObjectRef>) -> Result<Outcome, Failure> {
    let attempt = Attempt { token: 1, weights };
    stages::run(task, attempt, context, &mut Stopper::never())
}

fn trained(context: &mut Context, task: &Task, weights: Option<&ObjectRef>) -> Trained {
    match run(context, task, weights) {
        Ok(Outcome::Train(trained)) => trained,
        other => panic!("{other:?}"),
    }
}

/// The training of `world`, but with this net, format and start.
fn training(world: &World, new_net: &Net, format: &str, from: Start) -> Task {
    let mut task = world.training(2);
    if let Task::Train(TrainTask {
        net, input, start, ..
    }) = &mut task
    {
        *net = new_net.clone();
        *input = Input::Format(format.parse().unwrap());
        *start = from;
    }
    task
}

#[test]
fn a_script_is_tried_and_stored() {
    let folder = tempfile::tempdir().unwrap();
    let url = format!("file://{}", folder.path().display());
    let base = Base::open(&url).unwrap();
    let swin = add_script(&url, "swin");
    assert_eq!((&swin["channels"], &swin["classes"]), (&1.into(), &3.into()));
    let facts = script(&base, "swin");
    assert_eq!(facts.sides, [Sides { first: 2, last: 20 }]);
    let bytes = base.get(&script_key(&facts.digest)).unwrap();
    assert_eq!(bytes, std::fs::read(fixture("swin")).unwrap());
    assert_eq!(
        (facts.digest, facts.bytes),
        (Digest::of(&bytes), bytes.len() as u64)
    );

    add_script(&url, "flat");
    let flat = script(&base, "flat");
    assert_eq!(flat.sides, [Sides { first: 8, last: 8 }]);
    assert_eq!((flat.parameters, flat.pretrained), (64 * 3 + 3, None));

    add_script(&url, "pretrained");
    let expected = Normalisation {
        mean: [0.5, 0.4, 0.3],
        std: [0.25; 3],
    };
    assert_eq!(script(&base, "pretrained").pretrained, Some(expected));
}

#[test]
fn a_script_that_cannot_be_trained_is_refused_and_leaves_nothing_in_the_base() {
    let folder = tempfile::tempdir().unwrap();
    let url = format!("file://{}", folder.path().display());
    let add = |name: &str, more: &[&str]| {
        let file = fixture(name);
        refused(&[&add_net(file.to_str().unwrap(), &url, "n", "9")[..], more].concat())
    };
    assert!(add("bad_traced", &[]).contains("export_net.py"));
    assert!(add("bad_half", &[]).contains("is Half"));
    assert!(add("replaces", &[]).contains("replaces `mean`"));
    assert!(add("flat", &["--channels", "2"]).contains("channels tried: [2]"));
    assert!(add("no_such_file", &[]).contains("cannot be read"));
    let file = fixture("flat");
    let words = add_net(file.to_str().unwrap(), &url, "../n", "9");
    assert!(refused(&words).contains("is not a name"));
    assert_eq!(Base::open(&url).unwrap().list("nets").unwrap(), []);
}

#[test]
fn a_script_is_measured_and_trained_through_formats_of_two_sizes() {
    let world = World::new();
    add_script(&world.url(), "swin");
    let net = script(&world.base, "swin").net();
    let mut context = context(&world.base);
    // Images of 16 × 16 and of 8 × 8 values.
    let dense = training(&world, &net, "1x1-b8-k4-q20", Start::Scratch);
    let first = trained(&mut context, &dense, None);
    let sparse = training(&world, &net, "1x1-b8-k2-q20", Start::Weights(dense.id()));
    let second = trained(&mut context, &sparse, Some(&first.weights));
    assert_eq!((first.curve.len(), second.curve.len()), (2, 2));
    assert_ne!(first.weights.digest, second.weights.digest);
    // The second training did start from the weights of the first.
    let scratch = training(&world, &net, "1x1-b8-k2-q20", Start::Scratch);
    assert_ne!(
        trained(&mut context, &scratch, None).weights.digest,
        second.weights.digest
    );

    let measure = |side| {
        Task::ProfileExecute(ExecuteTask {
            net: net.clone(),
            shape: InputShape {
                channels: 1,
                height: side,
                width: side,
            },
            classes: 3,
            batch: 2,
            hardware: "test".into(),
            cpu_time: false,
        })
    };
    let Ok(Outcome::ProfileExecute(profile)) = run(&mut context, &measure(8), None) else {
        panic!("no profile");
    };
    assert_eq!(profile.parameters, script(&world.base, "swin").parameters);
    assert_eq!(
        run(&mut context, &measure(1), None).unwrap_err().class,
        FailureClass::BadData
    );

    let key = script_key(&script(&world.base, "swin").digest);
    world.base.put(&key, "other bytes").unwrap();
    let failure = run(&mut context, &measure(8), None).unwrap_err();
    assert!(
        failure.class == FailureClass::BadData && failure.message.contains("damaged"),
        "{failure}"
    );
    world.base.delete(&key).unwrap();
    let failure = run(&mut context, &measure(8), None).unwrap_err();
    assert!(failure.message.contains("nets add"), "{failure}");
}

/// Serves these files in this folder, once each.
fn mirror(folder: &'static str, files: Vec<(&'static str, Vec<u8>)>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for (name, bytes) in files {
            let (mut stream, _) = listener.accept().unwrap();
            let mut request = String::new();
            let mut lines = BufReader::new(stream.try_clone().unwrap());
            while lines.read_line(&mut request).unwrap() > 2 {}
            let expected = format!("GET /{folder}/{name} ");
            assert!(request.starts_with(&expected), "{request}");
            assert_eq!(
                request.contains("Bearer stored-token"),
                folder.contains("resolve")
            );
            let head = format!(
                "HTTP/1.1 200 OK\r\nx-repo-commit: c0ffee\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
                bytes.len()
            );
            stream.write_all(&[head.as_bytes(), &bytes].concat()).unwrap();
        }
    });
    address
}

#[test]
fn weights_from_the_hub_come_with_their_normalisation() {
    let world = World::new();
    let trained = trained(&mut context(&world.base), &world.training(1), None);
    let Task::Train(TrainTask { net, .. }) = world.training(1) else {
        panic!("no training");
    };
    // Without our metadata and `input.` arrays, like weights written by other programs.
    let ours = world.base.get(&trained.weights.key).unwrap();
    let file = safetensors::SafeTensors::deserialize(&ours).unwrap();
    let arrays = file.tensors().into_iter();
    let arrays = arrays.filter(|(name, _)| !name.starts_with("input."));
    let weights = safetensors::serialize(arrays, None).unwrap();
    let config = br#"{"pretrained_cfg": {"mean": [0.5, 0.5, 0.4], "std": [0.25, 0.25, 0.5]}}"#;
    let cache = tempfile::tempdir().unwrap();
    for (name, bytes) in [
        ("refs/main", &b"abc"[..]),
        ("snapshots/abc/model.safetensors", &weights),
    ] {
        let path = cache.path().join("models--test--tiny").join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, bytes).unwrap();
    }
    let hub = mirror(
        "test/tiny/resolve/v2",
        vec![("config.json", config.into()), ("model.safetensors", weights)],
    );
    let (net, url) = (serde_json::to_string(&net).unwrap(), world.url());
    let offline = program()
        .env("HF_HUB_CACHE", cache.path())
        .envs([("HF_HUB_OFFLINE", "1"), ("HF_ENDPOINT", "http://127.0.0.1:1")])
        .args([
            "add-weights",
            "test/tiny",
            "--base",
            &url,
            "--name",
            "cached",
            "--net",
            &net,
        ])
        .output()
        .unwrap();
    assert!(offline.status.success(), "{offline:?}");
    let home = tempfile::tempdir().unwrap();
    std::fs::write(home.path().join("token"), "stored-token\n").unwrap();
    let output = program()
        .env("HF_HOME", home.path())
        .env_remove("HF_TOKEN")
        .env_remove("HF_TOKEN_PATH")
        .env_remove("HF_HUB_DISABLE_IMPLICIT_TOKEN")
        .env("HF_ENDPOINT", hub)
        .args([
            "add-weights",
            "test/tiny@v2",
            "--base",
            &url,
            "--name",
            "w",
            "--net",
            &net,
        ])
        .args(["--std", "0.2"])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let facts: WeightsFacts = open_weights(&world.base.get(&weights_name_key("w")).unwrap()).unwrap();
    let expected = Normalisation {
        mean: [0.5, 0.5, 0.4],
        std: [0.2; 3],
    };
    assert_eq!(facts.representation, Representation::Picture(expected));
}

#[test]
fn pytorch_checkpoints_are_read_from_a_file_or_from_torchvision_by_name() {
    let world = World::new();
    let url = world.url();
    let file = fixture("flat").with_file_name("../pytorch/parallel.pth");
    let add = |file, net| ["add-weights", file, "--base", &url, "--name", "w", "--net", net];
    let net = r#"{"name": "small_resnet", "width": 4, "blocks": [1, 1]}"#;
    let facts: WeightsFacts = serde_json::from_value(json(&add(file.to_str().unwrap(), net))).unwrap();
    assert_eq!((facts.channels, facts.classes), (1, 3));
    assert_eq!(
        facts.representation,
        Representation::Picture(Normalisation::default())
    );
    let mut context = context(&world.base);
    let [from_file, from_scratch] = [Start::File(facts.digest), Start::Scratch].map(|start| {
        let task = training(&world, &facts.net, "1x1-b8-k2-q20", start);
        trained(&mut context, &task, None).weights.digest
    });
    assert_ne!(from_file, from_scratch);

    // The server has the weights of another net, which shows that they are downloaded and converted.
    let served = vec![("resnet50-11ad3fa6.pth", std::fs::read(&file).unwrap())];
    let output = program()
        .env("IMGCALC_PYTORCH_ENDPOINT", mirror("models", served))
        .args(add("torchvision:DEFAULT", "resnet50"))
        .output()
        .unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains("missing variables"), "{error}");
    assert!(refused(&add("torchvision:V9", "resnet18")).contains("use DEFAULT or IMAGENET1K_V1"));
    assert!(refused(&add("torchvision:DEFAULT", net)).contains("export_net.py --torchvision"));
}

#[test]
fn weights_are_added_to_a_base_and_a_training_starts_from_them() {
    let world = World::new();
    let mut context = context(&world.base);
    let Task::Train(TrainTask { net, .. }) = world.training(2) else {
        panic!("no training");
    };
    let first = trained(&mut context, &world.training(2), None);
    let file = world.folder.path().join("first.safetensors");
    std::fs::write(&file, world.base.get(&first.weights.key).unwrap()).unwrap();
    let (file, url) = (file.to_str().unwrap(), world.url());
    let text = serde_json::to_string(&net).unwrap();
    let add = |net| ["add-weights", file, "--base", &url, "--name", "w", "--net", net];
    let added = json(&add(&text));
    assert_eq!(added["digest"], first.weights.digest.to_string());
    let facts: WeightsFacts = open_weights(&world.base.get(&weights_name_key("w")).unwrap()).unwrap();
    assert_eq!((&facts.net, facts.channels, facts.classes), (&net, 1, 3));

    let start = Start::File(facts.digest);
    let task = training(&world, &net, "1x1-b8-k4-q20", start);
    let second = trained(&mut context, &task, None);
    assert_ne!(second.weights.digest, first.weights.digest);

    for (net, reason) in [
        ("resnet18", "they belong to SmallResnet"),
        ("small_resnet", "give --net"),
        ("vgg", "\"vgg\" has not been added"),
        ("{\"name\": \"vgg\"}", "is not a net"),
    ] {
        let error = refused(&add(net));
        assert!(error.contains(reason), "{net}: {error}");
    }
    world.base.delete(&weights_file_key(&facts.digest)).unwrap();
    let wider = training(&world, &net, "1x1-b8-k3-q20", start);
    let failure = run(&mut context, &wider, None).unwrap_err();
    assert!(failure.message.contains("weights add"), "{failure}");
}
