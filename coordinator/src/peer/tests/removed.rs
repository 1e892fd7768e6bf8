//! Removing some builds while others remain.

use super::{cancel, complete, leader, lease, progress, register, with_build_and_worker, work};
use crate::peer::log_folder;
use imgcalc_planning::build::Build;
use imgcalc_planning::testing;
use imgcalc_shared::attempt::Verdict;

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_build_takes_only_its_own_results_with_it_and_can_be_built_again() {
    let folder = tempfile::tempdir().unwrap();
    let leader = leader(folder.path()).await;
    register(&leader, "w", "h").await;
    let build = testing::build();
    let wider = Build {
        formats_per_bucket: 4,
        ..build.clone()
    };
    let (id, _) = leader.submit(build, 0).await.unwrap();
    work(&leader, "w", &id).await;
    let (wider_id, _) = leader.submit(wider.clone(), 0).await.unwrap();
    let refusal = leader.remove(vec![wider_id.clone()], false).await.unwrap_err();
    assert!(refusal.to_string().contains("is running"), "{refusal}");
    work(&leader, "w", &wider_id).await;
    let [before, ended] = [&id, &wider_id].map(|id| leader.view(id.clone()));
    let (before, ended) = (before.await.unwrap(), ended.await.unwrap());

    // A third build has just begun.
    let third = Build {
        name: "third".into(),
        formats_per_bucket: 2,
        ..wider.clone()
    };
    let (third_id, _) = leader.submit(third.clone(), 0).await.unwrap();
    let held = lease(&leader, "w").await;

    let planned = leader.remove(vec![wider_id.clone()], true).await.unwrap();
    assert!(
        leader.view(wider_id.clone()).await.is_ok(),
        "a dry run changes nothing"
    );
    let removal = leader.remove(vec![wider_id.clone()], false).await.unwrap();
    assert_eq!(removal, planned);
    assert!(removal.shared >= 34, "{}", removal.shared);
    assert_eq!(removal.tasks.len() + removal.shared, ended.results.len());
    assert!(leader.view(wider_id.clone()).await.is_err());
    assert!(!log_folder(folder.path()).join(format!("{wider_id}.log")).exists());
    assert_eq!(leader.view(id.clone()).await.unwrap(), before);
    assert_eq!(leader.needs().await.unwrap(), removal.after);

    complete(&leader, &held).await;
    work(&leader, "w", &third_id).await;
    let (expected, _) = testing::run(&third, |_| 0, |_| false);
    assert_eq!(
        leader.view(third_id.clone()).await.unwrap().plan().answer(&third),
        expected.answer(&third)
    );

    // Only the removed tasks are redone, and the answer is the same.
    let (again, _) = leader.submit(wider, 0).await.unwrap();
    assert!(work(&leader, "w", &again).await <= removal.tasks.len());
    assert_eq!(leader.view(wider_id.clone()).await.unwrap().plan(), ended.plan());

    // With no builds left, no results remain.
    leader.remove(vec![id, wider_id, third_id], false).await.unwrap();
    assert!(leader.needs().await.unwrap().trainings.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_stops_when_its_build_is_removed_and_its_result_is_refused() {
    let (_folder, leader, build) = with_build_and_worker().await;
    let held = lease(&leader, "w").await;
    cancel(&leader, &build).await.unwrap();
    leader.remove(vec![build], false).await.unwrap();
    assert!(
        leader
            .progress(progress(&held, "w"))
            .await
            .unwrap()
            .stop
            .is_some()
    );
    assert!(matches!(complete(&leader, &held).await, Verdict::Refused(_)));
    leader.submit(testing::build(), 0).await.unwrap();
    let again = lease(&leader, "w").await;
    assert_eq!(again.task, held.task);
    assert!(again.token > held.token);
}
