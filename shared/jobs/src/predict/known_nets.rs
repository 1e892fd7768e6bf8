//! The copies of models and packages in a table's base. Nothing collects garbage there, so none is written twice, and a command
//! that is refused takes its own away again.

use bytes::Bytes;
use imgcalc_data::Base;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::model::{MODEL_NAMES, ModelFacts, model_key};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const PACKAGES: &str = "packages";
const MODELS: &str = "models";

/// What a base had before a command added its nets.
pub struct KnownNets {
    keys: BTreeSet<String>,
    /// The facts under each name, by their keys. Another model of the same name replaces them.
    facts: BTreeMap<String, Bytes>,
}

/// Stores one file of a package, unless an intact copy is there.
pub fn store_package(base: &Base, file: impl Into<Bytes>) -> anyhow::Result<ObjectRef> {
    let file: Bytes = file.into();
    let digest = Digest::of(&file);
    let object = ObjectRef {
        key: format!("{PACKAGES}/{digest}"),
        bytes: file.len() as u64,
        digest,
    };
    if base.get_verified(&object).is_err() {
        base.put(&object.key, file)?;
    }
    Ok(object)
}

impl KnownNets {
    pub fn of(base: &Base) -> anyhow::Result<KnownNets> {
        let objects = base.list(MODELS)?.into_iter().chain(base.list(PACKAGES)?);
        let keys = BTreeSet::from_iter(objects.map(|(key, _)| key));
        let mut facts = BTreeMap::new();
        for key in keys.iter().filter(|key| key.starts_with(MODEL_NAMES)) {
            facts.insert(key.clone(), base.get(key)?);
        }
        Ok(KnownNets { keys, facts })
    }

    /// Takes away what has been added since. A model without a name stays, because a group's worker may just have made it.
    pub fn restore(&self, base: &Base) -> anyhow::Result<()> {
        let present = KnownNets::of(base)?;
        let mut added = Vec::from_iter(present.keys.into_iter().filter(|key| key.starts_with(PACKAGES)));
        for (key, facts) in &present.facts {
            match self.facts.get(key) {
                Some(known) if known == facts => continue,
                Some(known) => drop(base.put(key, known.clone())?),
                None => base.delete(key)?,
            }
            added.push(model_key(&ModelFacts::from_bytes(facts)?.model.digest));
        }
        for key in added.iter().filter(|key| !self.keys.contains(*key)) {
            base.delete(key)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_data::nets;
    use serde_json::json;
    use std::time::SystemTime;

    const MODEL_BYTES: usize = 10_000;

    /// Returns the key of its file.
    fn add_model(base: &Base, name: &str, byte: u8) -> String {
        let file = vec![byte; MODEL_BYTES];
        let digest = Digest::of(&file);
        let model = json!({
            "digest": digest, "kind": "classifier", "outputs": [], "size": {"height": 8, "width": 8}, "channels": 3,
            "resize": "letterbox:opencv", "bgr": false, "mean": [0, 0, 0], "std": [1, 1, 1], "threshold": 0.5,
        });
        let facts =
            json!({"model": model, "names": [], "width": 2, "assumed": [], "origin": digest, "seconds": 1});
        nets::publish_model(base, name, &serde_json::from_value(facts).unwrap(), file.into()).unwrap();
        model_key(&digest)
    }

    fn contents(base: &Base) -> Vec<(Bytes, String)> {
        let objects = base.objects().unwrap().into_iter();
        Vec::from_iter(objects.map(|object| (base.get(&object.key).unwrap(), object.key)))
    }

    #[test]
    fn a_net_is_written_again_only_if_it_is_damaged() {
        let folder = tempfile::tempdir().unwrap();
        let base = Base::open(folder.path().to_str().unwrap()).unwrap();
        let add = || {
            let package = store_package(&base, vec![2; MODEL_BYTES]).unwrap();
            [add_model(&base, "model", 1), package.key]
        };
        let keys = add();
        let intact = contents(&base);
        for key in &keys {
            let file = std::fs::File::open(folder.path().join(key)).unwrap();
            file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        }
        let written = base.bytes_written();
        add();
        assert!(base.bytes_written() - written < MODEL_BYTES as u64);
        for key in &keys {
            base.put(key, vec![0; MODEL_BYTES]).unwrap();
        }
        add();
        assert_eq!(contents(&base), intact);
    }

    #[test]
    fn refused_nets_leave_the_base_as_it_was() {
        let base = Base::open("memory://").unwrap();
        add_model(&base, "model", 1);
        store_package(&base, "known").unwrap();
        let before = contents(&base);
        let known = KnownNets::of(&base).unwrap();
        for (name, byte) in [("model", 2), ("other", 3), ("copy", 1), ("model", 1)] {
            add_model(&base, name, byte);
            store_package(&base, "known").unwrap();
            store_package(&base, "refused").unwrap();
            known.restore(&base).unwrap();
            assert_eq!(contents(&base), before, "{name} {byte}");
        }
    }
}
