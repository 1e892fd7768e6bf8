//! Scripts, models and weights that users add to a base, by digest and by name.
//!
//! A file is written before the name that refers to it, so a name never refers to a missing file.

use super::Base;
use super::unreadable::{self, Refusal, check_replaceable};
use bytes::Bytes;
use imgcalc_shared::dataset::{NAME_RULE, ObjectRef, is_name};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::envelope::BadEnvelope;
use imgcalc_shared::model::{MODEL_BYTES_MAX, MODEL_NAMES, ModelFacts, model_key, model_name_key};
use imgcalc_shared::net::{
    SCRIPT_BYTES_MAX, SCRIPT_NAMES, ScriptFacts, WEIGHTS_BYTES_MAX, WEIGHTS_NAMES, WeightsFacts, open_script,
    open_weights, script_key, script_name_key, seal_script, seal_weights, weights_file_key, weights_name_key,
};
use imgcalc_shared::task::Failure;

/// Maximum size of the object stored under a name, in bytes. Real ones are much smaller.
const FACTS_BYTES_MAX: u64 = 8 << 20;

pub fn load_script(base: &Base, digest: &Digest) -> Result<Bytes, Failure> {
    load(base, script_key(digest), digest, SCRIPT_BYTES_MAX, "nets add")
}

pub fn load_weights(base: &Base, digest: &Digest) -> Result<Bytes, Failure> {
    load(
        base,
        weights_file_key(digest),
        digest,
        WEIGHTS_BYTES_MAX,
        "weights add",
    )
}

pub fn script_by_name(base: &Base, name: &str) -> Result<ScriptFacts, Failure> {
    by_name(base, name, &script_name_key(name), "nets add", open_script)
}

pub fn weights_by_name(base: &Base, name: &str) -> Result<WeightsFacts, Failure> {
    let key = weights_name_key(name);
    let facts = by_name(base, name, &key, "weights add", open_weights);
    facts.map_err(|failure| crate::base::earlier::explained(base, &key, failure))
}

pub fn script_names(base: &Base) -> Result<Vec<String>, Failure> {
    base.names(SCRIPT_NAMES)
}

pub fn weights_names(base: &Base) -> Result<Vec<String>, Failure> {
    base.names(WEIGHTS_NAMES)
}

/// Writes a script, then its name. An existing name is replaced, unless a newer release wrote it.
pub fn publish_script(
    base: &Base,
    name: &str,
    facts: &ScriptFacts,
    bytes: impl Into<Bytes>,
) -> Result<(), Failure> {
    check_name(name)?;
    check_replaceable(base, &script_name_key(name), open_script)?;
    base.put(&script_key(&facts.digest), bytes)?;
    base.put(&script_name_key(name), seal_script(facts)).map(|_| ())
}

/// Writes a weights file, then its name. An existing name is replaced, unless a newer release wrote it.
pub fn publish_weights(
    base: &Base,
    name: &str,
    facts: &WeightsFacts,
    bytes: impl Into<Bytes>,
) -> Result<(), Failure> {
    check_name(name)?;
    check_replaceable(base, &weights_name_key(name), open_weights)?;
    base.put(&weights_file_key(&facts.digest), bytes)?;
    base.put(&weights_name_key(name), seal_weights(facts)).map(|_| ())
}

pub fn load_model(base: &Base, digest: &Digest) -> Result<Bytes, Failure> {
    load(
        base,
        model_key(digest),
        digest,
        MODEL_BYTES_MAX,
        "nets add --unchanged",
    )
}

pub fn model_by_name(base: &Base, name: &str) -> Result<ModelFacts, Failure> {
    by_name(
        base,
        name,
        &model_name_key(name),
        "nets add --unchanged",
        ModelFacts::from_bytes,
    )
}

pub fn model_names(base: &Base) -> Result<Vec<String>, Failure> {
    base.names(MODEL_NAMES)
}

/// Like [`publish_script`], for a model. An intact file that this name already refers to is not written again; the name has kept it
/// from being deleted as unused.
pub fn publish_model(base: &Base, name: &str, facts: &ModelFacts, bytes: Bytes) -> Result<(), Failure> {
    check_name(name)?;
    check_replaceable(base, &model_name_key(name), ModelFacts::from_bytes)?;
    let digest = &facts.model.digest;
    let is_named = model_by_name(base, name).is_ok_and(|known| known.model.digest == *digest);
    if !is_named || load_model(base, digest).is_err() {
        base.put(&model_key(digest), bytes)?;
    }
    base.put(&model_name_key(name), facts.to_bytes()).map(drop)
}

pub fn check_name(name: &str) -> Result<(), Failure> {
    match is_name(name) {
        true => Ok(()),
        false => Err(Failure::bad_data(format!("{name:?} is not a name: {NAME_RULE}"))),
    }
}

fn load(base: &Base, key: String, digest: &Digest, bytes_max: u64, verb: &str) -> Result<Bytes, Failure> {
    let bytes = base.head(&key)?.ok_or_else(|| {
        Failure::bad_data(format!(
            "{key} is not in {}: put it there with `imgcalc {verb}`",
            base.url()
        ))
    })?;
    if bytes > bytes_max {
        return Err(Failure::bad_data(format!(
            "{key} in {} has {bytes} bytes, but at most {bytes_max} are allowed",
            base.url()
        )));
    }
    let digest = *digest;
    base.get_shared(&ObjectRef { key, bytes, digest })
}

fn by_name<T>(
    base: &Base,
    name: &str,
    key: &str,
    verb: &str,
    open: impl Fn(&[u8]) -> Result<T, BadEnvelope>,
) -> Result<T, Failure> {
    check_name(name)?;
    let refused =
        |why: &dyn Refusal| unreadable::failure(format!("the name {key} in {}", base.url()), "is", why);
    match base.head(key)? {
        None => {
            let folder = key.strip_suffix(&format!("/{name}")).unwrap_or_default();
            let known = base.names(folder)?;
            let known = match known.is_empty() {
                true => "none".to_string(),
                false => known.join(", "),
            };
            let url = base.url();
            Err(Failure::bad_data(format!(
                "{name:?} has not been added to {url} (added so far: {known}); to add it, run \
                 `imgcalc {verb} FILE --base {url} --name {name}`"
            )))
        }
        Some(bytes) if bytes > FACTS_BYTES_MAX => Err(refused(&format!("it has {bytes} bytes"))),
        Some(_) => open(&base.get(key)?).map_err(|error| refused(&error)),
    }
}
