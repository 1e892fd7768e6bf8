//! Training steps as CUDA graphs.

use super::{Machine, import, one_format, table};
use image::ImageFormat;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::{images, trainings};

const AUGMENT: &str = "horizontal_flip = 0.5\nrotation = 0.5\ncrop = 0.75\ntranslation = 0.5\ncutout = 0.5\nbrightness = 0.2\nchroma = 0.2";

#[test]
fn a_graph_gives_the_weights_of_plain_steps_which_replace_one_that_fails_or_errs() {
    // The second net has dropout. The batches of an epoch differ in size.
    for (net, optimizer) in [
        ("name = 'small_resnet'\nwidth = 4\nblocks = [1]", "sgd"),
        ("name = 'mobilenetv3_small_100'", "adamw"),
    ] {
        let run = |graph: &str, reason: &str| {
            let sandbox = Sandbox::new();
            images::class_folders(&sandbox.path("photos"), 60, ImageFormat::Png);
            import(&sandbox, "photos", "16");
            let spec = one_format()
                .with("dataset", "photos")
                .with("net", table(net))
                .with("training.optimizer", optimizer)
                .with("training.learning_rate", 0.001)
                .with("training.train_images", 22)
                .with("training.epochs", 2)
                .with("training.batch_size", 4)
                .with("training.augment", table(AUGMENT));
            let machine = Machine::new(&sandbox, "data", &[("STANDIN_GRAPH", graph)]);
            machine.build(&spec);
            let logs = sandbox.logs("data");
            assert!(logs.contains(reason), "{logs}");
            let mut launches = Vec::from_iter(machine.counts("step").iter().map(|step| step["launches"]));
            launches.sort_unstable();
            (trainings::weights(&sandbox, "base"), launches[launches.len() / 2])
        };
        let (weights, launches) = run("", "each step is one CUDA graph");
        assert!(launches <= 32, "{launches} launches in a step");
        for (graph, reason) in [
            ("refused", "slower: libtorch: CUDA error"),
            ("wrong", "slower: libtorch: the graph's result"),
        ] {
            let (plain, launches) = run(graph, reason);
            assert!(launches > 50, "{launches} launches in a step");
            assert_eq!(plain, weights, "{net}");
        }
    }
}
