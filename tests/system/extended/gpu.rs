//! The CUDA branches of the real programs, on a stand-in that computes on the CPU. Its times mean nothing.

mod graphs;

use super::gpu_support::{Machine, table};
use image::ImageFormat;
use imgcalc_tests::answers::attempts;
use imgcalc_tests::group::Group;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;
use imgcalc_tests::{images, root, scenes, trainings};
use std::collections::BTreeSet;

const NO_KERNELS: &str = "1:CUDA error: no kernel image is available for execution on the device";
const TWO_GPUS: (&str, &str) = ("STANDIN_GPUS", "2");

/// One format, and a training on it and on pixels.
fn one_format() -> Spec {
    Spec::smallest().keeping(&[2])
}

fn import(sandbox: &Sandbox, name: &str, side: &str) {
    let base = sandbox.url("base");
    sandbox
        .imgcalc(&[
            "data", "import", name, "--base", &base, "--name", name, "--size", side,
        ])
        .ok();
}

/// Checks that tasks whose descriptions contain these words are done.
fn assert_done(sandbox: &Sandbox, data_dir: &str, kinds: &[&str]) {
    let tasks = attempts(sandbox, data_dir);
    for kind in kinds {
        assert!(
            tasks
                .values()
                .any(|task| task.what.contains(kind) && task.status == "done"),
            "{kind}: {tasks:?}"
        );
    }
}

#[test]
fn a_worker_that_cannot_use_its_gpu_refuses_to_start_and_says_why() {
    let sandbox = Sandbox::new();
    let broken = |library: &str| {
        std::fs::create_dir(sandbox.path(library)).unwrap();
        std::fs::write(sandbox.path(library).join(library), "").unwrap();
        format!(
            "{}:{}",
            sandbox.path(library).display(),
            root().join(".deps/gpu-stand-in").display()
        )
    };
    let (no_driver, no_libraries) = (broken("libcuda.so.1"), broken("libtorch_cuda.so"));
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let coordinators = format!("--coordinators={}", listener.local_addr().unwrap());
    for (setting, remedy) in [
        (("LD_LIBRARY_PATH", no_driver.as_str()), "/usr/local/nvidia/lib64"),
        (("LD_LIBRARY_PATH", &no_libraries), "make build GPU=1"),
        (
            ("STANDIN_GPUS", "0"),
            "Check `nvidia-smi` and CUDA_VISIBLE_DEVICES",
        ),
        (
            ("STANDIN_DRIVER", "12080"),
            "supports only CUDA 12.8, and libtorch was built for CUDA 13.0",
        ),
        (
            ("STANDIN_FAIL", NO_KERNELS),
            "no kernels for the Stand-in (compute capability 7.0)",
        ),
    ] {
        let machine = Machine::new(&sandbox, "data", &[setting]);
        let refusal = machine.run(sandbox.worker(&[&coordinators])).refused();
        assert!(
            refusal.contains(remedy) && refusal.contains("IMGCALC_DEVICE=cpu"),
            "{refusal}"
        );
    }
    let class = |setting, device| {
        Machine::new(&sandbox, "data", &[setting]).run(sandbox.worker(&["hardware", "--threads=1", device]))
    };
    let hidden = ("CUDA_VISIBLE_DEVICES", "");
    let cpu = class(hidden, "--device=auto").ok().stdout;
    assert!(cpu.starts_with("cpu-"), "{cpu}");
    assert!(
        class(hidden, "--device=cuda")
            .refused()
            .contains("a GPU is required")
    );
    assert_eq!(
        class(("STANDIN_DRIVER", "12080"), "--device=cpu").ok().stdout,
        cpu
    );
    let slice = class(("STANDIN_MODEL", "A100 MIG 1g.5gb"), "--device=cuda")
        .ok()
        .stdout;
    assert_eq!(slice, format!("gpu-a100-mig-1g-5gb-8sm-{cpu}"));
    // Models need neither.
    let no_libtorch = broken("libtorch_cpu.so");
    for setting in [("IMGCALC_TRAINER", "./absent"), ("LD_LIBRARY_PATH", &no_libtorch)] {
        let found = class(setting, "--device=auto").ok().stdout;
        assert_eq!(found, format!("gpu-stand-in-8sm-{cpu}"));
    }
}

#[test]
fn the_doctor_compares_every_gpu_with_the_cpu_and_names_the_broken_one() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 32);
    let printed = Machine::new(&sandbox, "data", &[TWO_GPUS])
        .imgcalc(&["doctor", "--base=base"])
        .ok()
        .stdout;
    let has = |printed: &str, verdict: &str, name: &str| {
        let is_it = |line: &str| {
            line.strip_prefix(verdict)
                .is_some_and(|rest| rest.trim().starts_with(name))
        };
        assert!(printed.lines().any(is_it), "no {verdict} {name} in:\n{printed}");
    };
    for name in [
        "CUDA",
        "training on GPU 0",
        "training on GPU 1",
        "2 GPUs together",
        "base",
        "host on cpu",
        "predict on cpu",
        "cascade on cpu",
        "search on cpu",
        "search on cuda",
    ] {
        has(&printed, "ok", name);
    }
    let settings = [
        TWO_GPUS,
        ("STANDIN_FAIL_GPU", "1"),
        (
            "STANDIN_FAIL",
            "50:CUDA error: uncorrectable ECC error encountered",
        ),
        ("AWS_SECRET_ACCESS_KEY", "never-shown"),
    ];
    let failed = Machine::new(&sandbox, "data", &settings).imgcalc(&["doctor", "--base=never-shown"]);
    assert_eq!(failed.code, Some(1));
    has(&failed.stdout, "ok", "training on GPU 0");
    has(&failed.stdout, "skipped", "search");
    for name in ["training on GPU 1", "2 GPUs together", "base"] {
        has(&failed.stdout, "FAILED", name);
    }
    assert!(
        failed.stdout.contains("ECC error") && !failed.stdout.contains("never-shown"),
        "{failed:?}"
    );
}

#[test]
fn local_workers_have_their_own_gpus_and_never_wait_in_a_plain_step() {
    let sandbox = Sandbox::new();
    images::class_folders(&sandbox.path("photos"), 400, ImageFormat::Jpeg);
    import(&sandbox, "photos", "16");
    let augment = "horizontal_flip = 0.5\nvertical_flip = 0.5\nrotation = 0.5\ncrop = 0.75\ntranslation = 0.5\ncutout = 0.5\n\
                   brightness = 0.2\ncontrast = 0.2\nchroma = 0.2";
    let spec = one_format()
        .with("dataset", "photos")
        .with("net.width", 16)
        .with("training.train_images", 256)
        .with("training.batch_size", 2)
        .with("training.augment", table(augment))
        .with("baselines.files", vec!["jpeg-75", "jpeg-dct-75-top24"])
        .with("baselines.own_training", true)
        .with("workers.count", 2);
    let machine = Machine::new(&sandbox, "data", &[TWO_GPUS]);
    let built = machine.build(&spec).stderr;
    assert!(
        built
            .lines()
            .next()
            .unwrap()
            .contains(", on gpu-stand-in-8sm-cpu-"),
        "{built}"
    );
    machine.assert_plain_steps_do_not_wait();
    let used = BTreeSet::from_iter(
        machine
            .lines("init")
            .into_iter()
            .filter(|line| line.ends_with("of 1 visible")),
    );
    assert_eq!(
        Vec::from_iter(used),
        ["init gpu=0 of 1 visible", "init gpu=1 of 1 visible"]
    );
    assert!(
        !machine.lines("uploads").is_empty(),
        "JPEG's pixels did not travel as bytes"
    );
    let precisions = machine.counts("cudnn");
    let uses = |gradients, tf32| {
        precisions
            .iter()
            .any(|used| (used["gradients"], used["tf32"]) == (gradients, tf32))
    };
    assert!(uses(1, 1) && uses(0, 0) && !uses(0, 1), "{precisions:?}");
}

#[test]
fn a_gpu_without_bfloat16_trains_as_well_in_float16() {
    let sandbox = Sandbox::new();
    images::class_folders(&sandbox.path("photos"), 400, ImageFormat::Png);
    import(&sandbox, "photos", "16");
    let spec = Spec::smallest()
        .keeping(&[8])
        .with("dataset", "photos")
        .with("training.train_images", 256)
        .with("training.batch_size", 2)
        .with("training.precision", "bf16");
    for (name, capability, used, unused) in
        [("old", "7", "Half", "BFloat16"), ("new", "8", "BFloat16", "Half")]
    {
        let machine = Machine::new(&sandbox, name, &[("STANDIN_CAPABILITY", capability)]);
        machine.build(&spec);
        machine.assert_plain_steps_do_not_wait();
        let types = machine.lines("cudnn").concat();
        assert!(types.contains(used) && !types.contains(unused), "{types}");
    }
}

#[test]
fn large_images_stay_on_a_gpu_that_has_room_and_a_small_gpu_gives_the_same_weights() {
    let sandbox = Sandbox::new();
    // The pixels take 6 MiB, in windows of one row group.
    let spec = one_format()
        .with("net.width", 4)
        .with("training.train_images", 2560)
        .with("training.validation_images", 512)
        .with("training.batch_size", 20)
        .with("training.window_mib", 1);
    let run = |name: &'static str, mib| {
        sandbox.import_fashion(&format!("{name}-base"), 3200);
        let machine = Machine::new(&sandbox, name, &[("STANDIN_MIB", mib)]);
        machine.build(&spec.clone().with("base", format!("{name}-base")));
        let steps = machine.counts("step");
        let uploaded: u64 = steps.iter().map(|step| step["h2d_bytes"]).sum();
        (
            machine,
            uploaded >> 20,
            trainings::weights(&sandbox, &format!("{name}-base")),
        )
    };
    let (large, once, expected) = run("large", "1000");
    large.assert_plain_steps_do_not_wait();
    assert!(large.lines("oom").is_empty() && once < 8, "{once} MiB");

    // This has room for the images, but then not for the training. Nor can it evaluate 512 images at once.
    let (small, often, weights) = run("small", "14");
    assert!(sandbox.logs("small").contains("one window of images at a time"));
    small.assert_plain_steps_do_not_wait();
    assert!(small.lines("oom").len() >= 3 && often >= 10, "{often} MiB");
    assert!(small.counts("step").iter().all(|step| step["pinned_mib"] <= 16));
    assert_eq!(weights, expected);
}

#[test]
fn the_batch_is_halved_if_only_the_second_gpu_runs_out_of_memory() {
    let sandbox = Sandbox::new().with_recorded_times(&[]);
    sandbox.import_fashion("base", 64);
    let machine = Machine::new(
        &sandbox,
        "data",
        &[TWO_GPUS, ("STANDIN_MIB", "1000,2"), ("NCCL_DEBUG", "INFO")],
    );
    let mut group = Group::new(&sandbox, 1, &[]);
    group.set_env(machine.env.clone());
    group.start();
    group.start_worker("w", &["--devices=2"]);
    group.wait_for_worker("w");
    let spec = one_format()
        .with("net.width", 16)
        // Each GPU needs 16 images.
        .with("training.train_images", 32)
        .with("training.batch_size", "auto");
    group
        .ask(&["submit", &sandbox.spec("spec.toml", &spec), "--wait"])
        .ok();
    let tasks = imgcalc_tests::answers::attempts_in(&group.status());
    assert!(tasks.values().all(|task| task.attempts.len() == 1), "{tasks:?}");
    let log = group.worker("w").stderr();
    assert!(
        log.contains("halving the batch size: out of memory: on another device"),
        "{log}"
    );
    assert!(
        log.contains("NCCL version") && !log.contains("unknown event"),
        "{log}"
    );
    assert!(machine.lines("MIXED").is_empty() && machine.lines("MISMATCH").is_empty());
    group.end();
}

#[test]
fn a_fault_of_the_gpu_does_not_count_and_a_build_of_the_earlier_class_continues() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 64);
    let fault = (
        "STANDIN_FAIL_SYNC",
        "3:CUDA error: uncorrectable ECC error encountered",
    );
    let earlier = one_format().with("profile.hardware", "gpu-stand-in-t1");
    let stopped = Machine::new(&sandbox, "data", &[fault])
        .try_build(&earlier)
        .refused();
    assert!(
        stopped.contains("ECC error") && stopped.contains("nothing was lost"),
        "{stopped}"
    );
    let tried = attempts(&sandbox, "data")
        .into_values()
        .flat_map(|task| task.attempts);
    let classes = BTreeSet::from_iter(
        tried.filter_map(|attempt| Some(attempt["failure"]["class"].as_str()?.to_string())),
    );
    assert_eq!(Vec::from_iter(classes), ["machine"]);

    let continued = Machine::new(&sandbox, "data", &[])
        .try_build(&one_format())
        .ok()
        .stderr;
    assert!(continued.starts_with("continuing build"), "{continued}");
}

#[test]
fn the_searches_run_on_a_gpu() {
    let sandbox = Sandbox::new();
    images::class_folders(&sandbox.path("photos"), 200, ImageFormat::Png);
    import(&sandbox, "photos", "16");
    let search = |algorithm: &str| {
        let nets = format!(
            "format = '1x1-b8-k8-q50'\nbudget = {{ trainings = 1 }}\ncandidates = 2\nalgorithm = {{ {algorithm} }}\n\
             [space]\nnames = ['mobile_like']\nstages = [1]\nwidths = [16, 24]\ndepths = [1]\nkernels = [3, 5]\nexpansions = [2]"
        );
        // A search fails unless a net is better than guessing.
        Spec::smallest()
            .keeping(&[8])
            .with("dataset", "photos")
            .with("training.train_images", 128)
            .without("training.validation_images")
            .with("training.epochs", 4)
            .with("search.nets", table(&nets))
    };
    let embedding = Spec::smallest()
        .with("dataset", "photos")
        .with("method", "embedding")
        .with("embedding", table("steps = 4\nbatch_size = 8\nprobes = 8"));
    for (name, spec, task) in [
        ("proxies", search("name = 'proxies', by = 'ranks'"), "proxies"),
        ("supernet", search("name = 'supernet'"), "supernet of"),
        ("embedding", embedding, "embed"),
    ] {
        Machine::new(&sandbox, name, &[]).build(&spec);
        assert_done(&sandbox, name, &[task]);
    }
}

#[test]
fn a_design_and_its_confirmation_run_on_a_gpu() {
    let sandbox = Sandbox::new();
    images::class_folders(&sandbox.path("photos"), 100, ImageFormat::Png);
    import(&sandbox, "photos", "16");
    let spec = Spec::smallest()
        .without("space")
        .without("buckets")
        .with("dataset", "photos")
        .with("method", "design")
        .with(
            "design",
            table("sizes = [75]\nfactors = [40]\nsteps = 2\ncalibration = 8"),
        )
        .with("training.train_images", 48)
        .with("training.epochs", 4)
        .without("training.test_images")
        .with("confirm", table("trainings = 1\nlose = '50%'\navif = false"));
    Machine::new(&sandbox, "data", &[]).build(&spec);
    assert_done(
        &sandbox,
        "data",
        &[
            "columns",
            "profile access",
            "profile execute",
            "profile jpeg",
            "train the shared net",
            "learn a table",
            "score",
            "count the bytes",
            "evaluate",
            "time the finalists",
        ],
    );
}

#[test]
fn a_detector_and_a_script_run_on_a_gpu() {
    let sandbox = Sandbox::new();
    scenes::write(&sandbox.path("scenes"), 48, [16, 8]).unwrap();
    import(&sandbox, "scenes", "32");
    let net = table("name = 'mask_rcnn'\nbackbone = { name = 'small_resnet', width = 4, blocks = [1] }");
    let spec = Spec::smallest()
        .keeping(&[6])
        .with("dataset", "scenes")
        .with("net", net);
    Machine::new(&sandbox, "detector", &[]).build(&spec.with("training.learning_rate", 0.01));

    let script = root().join("worker/engine/tests/golden/scripts/normed.pt");
    let add = [
        "nets",
        "add",
        script.to_str().unwrap(),
        "--base=base",
        "--name=normed",
        "--side-max=32",
    ];
    let machine = Machine::new(&sandbox, "script", &[]);
    machine.imgcalc(&add).ok();
    assert!(!machine.lines("cudnn").is_empty() && machine.lines("MIXED").is_empty());
    // The fault appears within the script, which is not to blame.
    let fault = (
        "STANDIN_FAIL",
        "40:CUDA error: uncorrectable ECC error encountered",
    );
    let refusal = Machine::new(&sandbox, "script", &[fault]).imgcalc(&add).refused();
    assert!(
        refusal.contains("GPU cannot be used") && !refusal.contains("rejects"),
        "{refusal}"
    );
}

/// The stand-in is only for libtorch, so ONNX Runtime finds no GPU.
#[test]
fn a_model_on_the_cpu_is_a_warning_and_an_error_if_a_gpu_is_required() {
    let sandbox = Sandbox::new();
    images::class_folders(&sandbox.path("photos"), 60, ImageFormat::Png);
    std::fs::write(sandbox.path("m.onnx"), imgcalc_shared::package::one_convolution()).unwrap();
    let find =
        "find photos --model=m.onnx --kind=numbers --tolerance=1 --lose=50% --mean=0 --std=1 --spec-only";
    let machine = Machine::new(&sandbox, "data", &[]);
    let printed = machine.imgcalc(&find.split(' ').collect::<Vec<_>>()).ok().stdout;
    let spec = sandbox.path(printed.trim());
    let short = "[confirm]\ntrainings = 0\nformats = ['1x1-b16-square-k16-q40-z20']";
    let text = std::fs::read_to_string(&spec).unwrap();
    std::fs::write(&spec, text.replace("[confirm]", short)).unwrap();
    let build = ["build", printed.trim()];
    let strict = Machine::new(&sandbox, "data", &[("IMGCALC_DEVICE", "cuda")]);
    let refusal = strict.imgcalc(&build).refused();
    assert!(refusal.contains("--device cuda requires a GPU"), "{refusal}");
    let said = machine.imgcalc(&build).ok().stderr;
    assert!(said.contains("warning: the model fell back to the CPU"), "{said}");
}
