use super::*;

#[test]
fn every_step_can_be_repeated_by_a_new_worker_even_after_the_run() {
    for storage in ["jpeg-75", FORMAT] {
        let bench = Bench::new(storage, "stretch", &["a/0.png", "a/1.png", "b/2.png"]);
        bench.put("b/bad.png", "no image");
        let alone = Base::open(bench.path("alone").to_str().unwrap()).unwrap();
        let expected = run(&alone, &bench.request).unwrap();
        let client = Run::for_workers(bench.out.clone(), bench.request.clone(), "build").unwrap();
        let on_new_worker = |step: &ConversionStep| Run::open(client.job())?.prepare(step, &())?.execute(&());
        let mut history = Vec::new();
        let summary = all_steps(
            &["0/2000", "1/2000"].map(|portion| portion.parse().unwrap()),
            |step| {
                on_new_worker(&step)?;
                let outcome = on_new_worker(&step)?;
                history.push((step, outcome.clone()));
                Ok(outcome)
            },
        );
        assert_eq!(history[1].1, ConversionOutcome::Read { images: 4, errors: 1 });
        let files = bench.out.list("").unwrap();
        for (step, _) in &history {
            on_new_worker(step).unwrap();
        }
        assert_eq!(bench.out.list("").unwrap(), files);
        let summary = client.summary(&summary.unwrap()).unwrap();
        assert_eq!(serde_json::json!(summary), serde_json::json!(expected));
        assert_eq!(counts(&bench.verify()), [3, 0, 0, 0, 1]);
    }
}

#[test]
fn a_request_for_the_wrong_source_does_not_claim_the_result() {
    let bench = Bench::new("jpeg-75", "stretch", &["a/0.png"]);
    let mut wrong = bench.request.clone();
    wrong.source.push_str("-misspelt");
    Run::for_workers(bench.out.clone(), wrong.clone(), "build").unwrap();
    assert_eq!(bench.convert().converted, 1);
    assert!(Run::for_workers(bench.out.clone(), wrong, "build").is_err());
}

#[test]
fn a_source_without_images_is_bad_input_but_a_missing_one_may_be_on_other_machines() {
    let bench = Bench::new("jpeg-75", "stretch", &[]);
    let step = ConversionStep::Plan { turn: 0 };
    let mut run = Run::for_workers(bench.out.clone(), bench.request.clone(), "build").unwrap();
    assert!(!Run::is_bad_input(&step, &run.prepare(&step, &()).err().unwrap()));
    bench.put("notes.md", "text");
    assert!(Run::is_bad_input(&step, &run.prepare(&step, &()).err().unwrap()));
}
