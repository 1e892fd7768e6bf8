//! Tests of which objects are needed, and by whom.

use super::*;
use crate::base::attempts;
use crate::{Base, dataset};
use imgcalc_codec::column;
use imgcalc_program::now_ms;
use imgcalc_shared::dataset::{Manifest, ObjectRef, Splits, manifest_key, name_key};
use imgcalc_shared::format::Size;

/// A dataset of one image. Datasets with the same `pixels` share the object that holds them.
fn dataset(base: &Base, name: &str, pixels: u8, class: &str) -> Digest {
    let content = |bytes: Vec<u8>| -> ObjectRef { base.put_content(crate::dataset::CONTENT, bytes).unwrap() };
    let mut manifest = Manifest {
        name: name.into(),
        classes: vec![class.into()],
        size: Size { height: 8, width: 8 },
        splits: Splits {
            train: 1,
            validation: 0,
            test: 0,
        },
        row_group: 1,
        images: vec![content(vec![pixels; 10])],
        labels: content(vec![0, 0]),
        ..imgcalc_shared::made_up::manifest()
    };
    manifest.digest = manifest.computed_digest();
    let before = dataset::name_now(base, name).unwrap();
    dataset::publish(base, &manifest, before.as_ref()).unwrap();
    let stored = "1x1-b8-k2-q50".parse().unwrap();
    base.put(&column::key(&manifest.digest, stored, 0), vec![0; 5])
        .unwrap();
    manifest.digest
}

fn needs(build: &str, uses: &[Digest]) -> Needs {
    let read = |digest: &Digest| (*digest, BTreeSet::from(["1x1-b8-k1-q50".parse().unwrap()]));
    Needs {
        tokens: 100..=110,
        builds: vec![BuildNeeds {
            build: build.into(),
            base: "memory://".into(),
            uses: uses.iter().copied().collect(),
        }],
        trainings: BTreeMap::new(),
        columns: uses.iter().map(read).collect(),
        busy: BTreeSet::new(),
    }
}

/// A case in which everything was written long ago.
fn old(needs: Option<&Needs>) -> Case<'_> {
    Case {
        needs,
        recent_ms: now_ms() + 1_000_000,
        ..Case::default()
    }
}

fn keys(sorted: &Sorted, which: impl Fn(&What) -> bool) -> BTreeSet<String> {
    let chosen = sorted.iter().filter(|(what, _)| which(what));
    chosen
        .flat_map(|(_, objects)| objects.iter().map(|object| object.key.clone()))
        .collect()
}

fn unused(base: &Base, case: &Case) -> BTreeSet<String> {
    keys(&Contents::read(base).unwrap().sort(case), |what| {
        matches!(what, What::Unused { .. })
    })
}

#[test]
fn a_replaced_dataset_is_unused_only_once_it_is_named_and_no_build_uses_it() {
    let base = Base::open("memory://").unwrap();
    let first = dataset(&base, "pets", 1, "a");
    let second = dataset(&base, "pets", 2, "a");
    assert_ne!(first, second);
    let only_first = BTreeSet::from([
        manifest_key(&first),
        format!("{}/{}", crate::dataset::CONTENT, Digest::of(&[1; 10])),
        column::key(&first, "1x1-b8-k2-q50".parse().unwrap(), 0),
    ]);
    assert!(unused(&base, &old(None)).is_empty());
    let old = |needs| Case {
        without: [name_key(&dataset::catalogue::former_name("pets", &first))].into(),
        ..old(needs)
    };
    assert_eq!(unused(&base, &old(None)), only_first, "labels are shared");
    // The caller's ledger uses it.
    let own = needs("own", &[first]);
    assert!(unused(&base, &old(Some(&own))).is_empty());
    // Another ledger uses it, and later ceases to exist.
    let left = Note {
        ledger: 7,
        place: "host:/data".into(),
        needs: needs("other", &[first]).builds.remove(0),
    };
    note(&base, &left).unwrap();
    assert!(unused(&base, &old(None)).is_empty());
    assert_eq!(
        Contents::read(&base).unwrap().users(&first, None),
        ["other of host:/data"]
    );
    base.put("builds/other/7.bak", base.get("builds/other/7").unwrap())
        .unwrap();
    let gone = Case {
        gone: BTreeSet::from(["host:/data".into()]),
        ..old(None)
    };
    assert_eq!(unused(&base, &gone).len(), only_first.len() + 1, "with its note");
    // A damaged name could refer to any dataset.
    base.put(&name_key("other"), b"damaged".to_vec()).unwrap();
    assert!(!unused(&base, &gone).contains(&manifest_key(&first)));
}

#[test]
fn removing_a_name_frees_what_only_its_dataset_uses() {
    let base = Base::open("memory://").unwrap();
    let (pets, more) = (dataset(&base, "pets", 1, "a"), dataset(&base, "more", 1, "b"));
    let contents = Contents::read(&base).unwrap();
    let before = old(None);
    let mut after = before.clone();
    after.without.insert(name_key("pets"));
    let freed = keys(&contents.freed(&before, &after), |_| true);
    let stored = "1x1-b8-k2-q50".parse().unwrap();
    assert_eq!(
        freed,
        BTreeSet::from([manifest_key(&pets), column::key(&pets, stored, 0)])
    );
    assert_eq!(contents.unnamed(&after.without), BTreeSet::from([pets]));

    // A dataset that has a second name is kept.
    assert_eq!(dataset(&base, "again", 1, "a"), pets);
    let contents = Contents::read(&base).unwrap();
    assert!(contents.freed(&before, &after).is_empty() && contents.unnamed(&after.without).is_empty());
    after.without.extend([name_key("again"), name_key("more")]);
    let freed = keys(&contents.freed(&before, &after), |_| true);
    assert!(
        freed.contains(&manifest_key(&more)) && freed.len() == 6,
        "{freed:?}"
    );
}

#[test]
fn only_own_attempts_without_a_use_are_unused() {
    let base = Base::open("memory://").unwrap();
    let task = |name: &[u8]| TaskId(Digest::of(name));
    let digest = Digest::of(b"x");
    let weights = format!("weights-{digest}.safetensors");
    let key = |name: &[u8], token, object| attempts::key(task(name), token, object);
    let [done, open, removed] = [b"done", b"open", b"gone"].map(|name| name.as_slice());
    let kept = [
        key(done, 101, weights.as_str()),
        key(open, 102, "checkpoint-1.safetensors"),
        key(open, 103, weights.as_str()),
        // These belong to other ledgers.
        key(done, 99, weights.as_str()),
        key(removed, 111, weights.as_str()),
        "notes of a person.txt".into(),
        key(removed, 105, "weights-best.safetensors"),
    ];
    let freed = [
        key(done, 101, "checkpoint-9.safetensors"),
        key(done, 100, weights.as_str()),
        key(removed, 105, weights.as_str()),
        format!("{SCRATCH}/18f5a3c29d4e7b10-2f-0-1"),
        format!("datasets/imports/{digest}/rg-00000"),
        format!("{}/{digest}", crate::dataset::CONTENT),
        format!("nets/{}.pt", Digest::of(b"")),
    ];
    for key in kept.iter().chain(&freed) {
        base.put(key, vec![1]).unwrap();
    }
    let mut needs = needs("own", &[]);
    let training = |keys: Option<&String>| Training {
        build: "own".into(),
        keys: keys.map(|key| BTreeSet::from([key.clone()])),
    };
    needs.trainings = BTreeMap::from([
        (task(done), training(Some(&kept[0]))),
        (task(open), training(None)),
    ]);
    assert_eq!(unused(&base, &old(Some(&needs))), freed.into());
    // As long as an import may be resumed, its pixels are kept.
    let recent = unused(
        &base,
        &Case {
            recent_ms: 0,
            ..old(Some(&needs))
        },
    );
    assert!(
        !recent.iter().any(|key| key.starts_with("datasets/")),
        "{recent:?}"
    );
}

#[test]
fn columns_are_idle_unless_a_build_or_another_ledger_may_read_them() {
    let base = Base::open("memory://").unwrap();
    let pets = dataset(&base, "pets", 1, "a");
    let idle = |needs: &Needs| {
        let contents = Contents::read(&base).unwrap();
        let sorted = contents.sort(&old(Some(needs)));
        !keys(&sorted, |what| matches!(what, What::IdleColumns { .. })).is_empty()
    };
    let mut needs = needs("own", &[pets]);
    assert!(!idle(&needs), "stored with a larger keep than the build reads");
    needs.columns = BTreeMap::from([(pets, BTreeSet::from(["1x1-b8-k1-q20".parse().unwrap()]))]);
    assert!(idle(&needs));
    needs.busy.insert(pets);
    assert!(!idle(&needs));
    needs.busy.clear();
    let left = Note {
        ledger: 7,
        place: "elsewhere".into(),
        needs: needs.builds[0].clone(),
    };
    note(&base, &left).unwrap();
    assert!(!idle(&needs));
}
