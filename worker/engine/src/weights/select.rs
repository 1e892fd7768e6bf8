//! Picks the arrays of a net from a file as people save it: under any prefix, beside a loss or an averaged copy, without its
//! output layer, or under transformers' names.

use super::file::{Ends, is_whole};
use crate::net::Network;
use crate::{Definition, EngineError, container, device};
use imgcalc_shared::net;
use imgcalc_shared::training::Net;
use safetensors::SafeTensors;
use std::collections::{BTreeMap, BTreeSet};

/// Words in the prefix of a copy that follows the trained net slowly.
const AVERAGED: [&str; 10] = [
    "ema", "avg", "average", "averaged", "swa", "shadow", "teacher", "momentum", "target", "k",
];
/// Prefixes under which training scripts keep the trained net, the most usual first.
const USUAL: [&str; 5] = ["state_dict.", "model_state_dict.", "model.", "module.", "net."];
const NAMES_SHOWN: usize = 5;

/// A safetensors file with the net's own names.
pub struct Selected {
    pub bytes: Vec<u8>,
    /// What was taken and what was left out.
    pub notes: Vec<String>,
}

/// `prefix` chooses among several nets in the file. Arrays that continue the net's own layers are kept, so that the weights of a
/// deeper net are still refused.
pub fn select(
    definition: &Definition,
    bytes: Vec<u8>,
    prefix: Option<&str>,
) -> Result<Selected, EngineError> {
    let net = definition.net();
    let unchanged = |bytes| {
        Ok(Selected {
            bytes,
            notes: Vec::new(),
        })
    };
    // The check that follows says what is wrong with such a file.
    let Some(file) = SafeTensors::deserialize(&bytes)
        .ok()
        .filter(|_| !container::is_sealed(&bytes) && net.detector().is_none())
    else {
        return unchanged(bytes);
    };
    let variables = match net {
        Net::Torchscript { .. } => Network::of_script(definition, None, device::device())?
            .variables()
            .to_vec(),
        _ => net::variables(net, 3, 1)?,
    };
    let (wanted, ends) = (
        BTreeSet::from_iter(variables.iter().map(|variable| &*variable.name)),
        Ends::of(net)?,
    );
    let is_resnet = matches!(net, Net::Resnet18 {} | Net::Resnet50 {});
    let embedder = file
        .names()
        .into_iter()
        .find_map(|name| name.strip_suffix("embedder.embedder.convolution.weight"));
    let embedder = embedder.filter(|_| is_resnet);
    let rename = |name: &str| {
        embedder
            .and_then(|start| from_transformers(name, start))
            .unwrap_or(name.into())
    };
    let arrays = BTreeMap::from_iter(file.iter().map(|(name, view)| (rename(name), view)));
    let mut notes =
        Vec::from_iter(embedder.map(|_| "the arrays have transformers' names, and were renamed".to_string()));
    let prefix = choose(
        &arrays.keys().map(String::as_str).collect(),
        &wanted,
        prefix,
        &mut notes,
    )
    .map_err(EngineError::BadWeights)?;

    let layer = |name: &str| {
        name.split('.')
            .next()
            .unwrap_or_default()
            .trim_end_matches(char::is_numeric)
            .to_string()
    };
    let layers = BTreeSet::from_iter(
        wanted
            .iter()
            .filter(|name| !ends.is_in_top(name))
            .map(|name| layer(name)),
    );
    let has_top = wanted
        .iter()
        .filter(|name| ends.is_in_top(name))
        .all(|name| arrays.contains_key(&format!("{prefix}{name}")));
    let (mut kept, mut left) = (Vec::new(), BTreeMap::<String, usize>::new());
    for (name, view) in &arrays {
        match name.strip_prefix(&prefix) {
            Some(own)
                if wanted.contains(own) && (has_top || !ends.is_in_top(own))
                    || layers.contains(&layer(own)) =>
            {
                kept.push((own, view))
            }
            _ if is_whole(view.dtype()) => {}
            _ => *left.entry(module(name, &prefix)).or_default() += 1,
        }
    }
    if kept.is_empty() || prefix.is_empty() && embedder.is_none() && left.is_empty() && has_top {
        return unchanged(bytes.clone());
    }
    let taken = kept.iter().filter(|(name, _)| wanted.contains(name)).count();
    notes.push(format!(
        "taken: {taken} arrays{}",
        if prefix.is_empty() {
            String::new()
        } else {
            format!(" under `{prefix}`")
        }
    ));
    if !left.is_empty() {
        let modules = left
            .iter()
            .take(NAMES_SHOWN)
            .map(|(module, count)| format!("`{module}` ({count})"));
        let modules = Vec::from_iter(modules.chain((left.len() > NAMES_SHOWN).then(|| "…".into())));
        notes.push(format!(
            "left out, because they are not part of the net: {}",
            modules.join(", ")
        ));
    }
    if !has_top {
        notes.push(
            "the file has no output layer that fits, so each training starts its own with random weights"
                .into(),
        );
    }
    let bytes =
        safetensors::serialize(kept, None).map_err(|error| EngineError::BadWeights(error.to_string()))?;
    Ok(Selected { bytes, notes })
}

/// The prefix under which the file has most of the wanted names.
fn choose(
    names: &BTreeSet<&str>,
    wanted: &BTreeSet<&str>,
    given: Option<&str>,
    notes: &mut Vec<String>,
) -> Result<String, String> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for name in names {
        let starts = name.match_indices('.').map(|(dot, _)| dot + 1).chain([0]);
        for start in starts.filter(|&start| wanted.contains(&name[start..])) {
            *counts.entry(&name[..start]).or_default() += 1;
        }
    }
    let most = counts.values().copied().max().unwrap_or(0);
    // One copy may lack the output layer.
    let mut nets = Vec::from_iter(
        counts
            .iter()
            .filter(|(_, count)| 4 * **count > 3 * most)
            .map(|(prefix, _)| *prefix),
    );
    let listed = |nets: &[&str]| {
        Vec::from_iter(nets.iter().take(NAMES_SHOWN).map(|prefix| format!("`{prefix}`"))).join(", ")
    };
    let all = nets.clone();
    if let Some(given) = given {
        let start = if given.is_empty() {
            String::new()
        } else {
            format!("{}.", given.trim_end_matches('.'))
        };
        let is_exact = nets.contains(&&*start);
        nets.retain(|prefix| {
            if is_exact {
                *prefix == start
            } else {
                format!(".{prefix}").contains(&format!(".{start}"))
            }
        });
        if nets.is_empty() {
            return Err(format!(
                "there is no such net under `{start}`; the file has one under {}",
                listed(&all)
            ));
        }
    }
    let is_averaged = |prefix: &str| {
        prefix
            .split(['.', '_'])
            .any(|word| AVERAGED.contains(&&*word.to_lowercase()))
    };
    if nets.iter().any(|prefix| !is_averaged(prefix)) {
        nets.retain(|prefix| !is_averaged(prefix));
    }
    let under = |usual: &&str| {
        Some(Vec::from_iter(
            nets.iter().copied().filter(|prefix| prefix.starts_with(usual)),
        ))
        .filter(|found| !found.is_empty())
    };
    let nets = if nets.contains(&"") {
        vec![""]
    } else {
        USUAL.iter().find_map(under).unwrap_or(nets.clone())
    };
    match nets[..] {
        [] => Ok(String::new()),
        [only] => {
            let others = Vec::from_iter(all.into_iter().filter(|other| *other != only));
            if !others.is_empty() && given.is_none() {
                notes.push(format!(
                    "the file holds the net again under {}; to take that, use --prefix",
                    listed(&others)
                ));
            }
            Ok(only.into())
        }
        _ => Err(format!(
            "the file holds several such nets, under {}; choose one with --prefix",
            listed(&nets)
        )),
    }
}

/// A name up to the first component in which it leaves the prefix.
fn module(name: &str, prefix: &str) -> String {
    let shared = name
        .split('.')
        .zip(prefix.split('.'))
        .take_while(|(one, other)| one == other)
        .count();
    Vec::from_iter(name.split('.').take(shared + 1)).join(".")
}

/// torchvision's name for an array of transformers' ResNet, whose own names begin with `start`.
fn from_transformers(name: &str, start: &str) -> Option<String> {
    let outer = start.strip_suffix("resnet.").unwrap_or(start);
    if let Some(end) = name
        .strip_prefix(outer)
        .and_then(|name| name.strip_prefix("classifier.1."))
    {
        return Some(format!("{outer}fc.{end}"));
    }
    let next = |number: &str| number.parse::<u16>().ok().map(|number| u32::from(number) + 1);
    let kind = |module: &str| {
        if module == "convolution" {
            ("conv", 0)
        } else {
            ("bn", 1)
        }
    };
    let own = match Vec::from_iter(name.strip_prefix(start)?.split('.'))[..] {
        ["embedder", "embedder", module, end] => format!("{}1.{end}", kind(module).0),
        [
            "encoder",
            "stages",
            stage,
            "layers",
            block,
            "layer",
            layer,
            module,
            end,
        ] => {
            format!(
                "layer{}.{block}.{}{}.{end}",
                next(stage)?,
                kind(module).0,
                next(layer)?
            )
        }
        [
            "encoder",
            "stages",
            stage,
            "layers",
            block,
            "shortcut",
            module,
            end,
        ] => {
            format!(
                "layer{}.{block}.downsample.{}.{end}",
                next(stage)?,
                kind(module).1
            )
        }
        _ => return None,
    };
    Some(format!("{outer}{own}"))
}

#[cfg(test)]
mod tests;
