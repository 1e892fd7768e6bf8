//! Finds out which model has answered the rounds of a released table.
//!
//! Its identities are hashes of whole files, thresholds and names. So the nets behind one are looked up, and then compared by meaning.

use super::ReleasedTable;
use crate::pass;
use crate::predict::history::KEYS;
use crate::predict::known_nets::PACKAGES;
use crate::predict::{Correction, Nets, Request, identity_of_package, stored};
use imgcalc_data::{Base, nets};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::model::{Model, ModelFacts, graph_digest, served_names};
use imgcalc_shared::package::Package;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The key of the [`StoredNets`] from before this release first added any.
const KEPT: &str = "released-nets";

/// What the nets of some rows are to those of a request.
#[derive(Clone)]
pub(super) enum Relation {
    /// The same model and preprocessing. The package has the threshold and the names with which the rows were made.
    Same(Box<Package>),
    /// The same command, which a correction has given another model.
    Corrected(Correction),
    Other,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredNets {
    models: Vec<ModelFacts>,
    packages: Vec<ObjectRef>,
}

pub(super) struct Models<'a> {
    table: &'a ReleasedTable,
    request: &'a Request,
    /// All nets of which a description is left, by their released identities.
    nets: BTreeMap<Digest, Nets>,
    /// The released identity of the table's latest nets.
    owner: Option<Digest>,
    relations: BTreeMap<Digest, Relation>,
}

/// The identity that version 0.4 stored for a model.
pub fn released_identity(facts: &ModelFacts, scaled_jpeg: bool) -> Digest {
    Digest::of_value(&(&facts.model, served_names(&facts.names), scaled_jpeg))
}

/// Records which nets a released table has. This must come before a model is added, which replaces the facts under its name.
pub fn keep_released_facts(base: &Base) -> anyhow::Result<()> {
    if !base.exists(KEYS[0])? && !base.exists(KEPT)? && ReleasedTable::open(base)?.is_some() {
        pass::store(base, KEPT, &StoredNets::read(base)?)?;
    }
    Ok(())
}

fn identity_of_files(files: &[ObjectRef]) -> Digest {
    Digest::of_value(&Vec::from_iter(files.iter().map(|file| file.digest)))
}

/// For nets as a released request has them.
fn identity_in(nets: &Nets) -> Digest {
    match nets {
        Nets::Model(package) => package.dataset,
        Nets::Package(files) => identity_of_files(files),
    }
}

impl StoredNets {
    fn read(base: &Base) -> anyhow::Result<StoredNets> {
        let mut found = StoredNets::default();
        for name in nets::model_names(base)? {
            found.models.extend(stored::unless_damaged(
                nets::model_by_name(base, &name).map_err(Into::into),
            )?);
        }
        for (key, bytes) in base.list(PACKAGES)? {
            if let Ok(digest) = key.trim_start_matches("packages/").parse() {
                found.packages.push(ObjectRef { key, bytes, digest });
            }
        }
        Ok(found)
    }

    /// By their released identities. `present` gives the parts of a package that have no effect on cells.
    fn described(&self, present: &Package, scaled_jpeg: bool) -> BTreeMap<Digest, Nets> {
        let models = self.models.iter().map(|facts| {
            let mut model = facts.model.clone();
            model.rules.scaled_jpeg = scaled_jpeg;
            let classes = facts.classes();
            let package = Package {
                model: Some(model),
                classes,
                ..present.clone()
            };
            (released_identity(facts, scaled_jpeg), Nets::Model(package.into()))
        });
        let packages = self
            .packages
            .chunks(1)
            .map(|files| (identity_of_files(files), Nets::Package(files.into())));
        models.chain(packages).collect()
    }
}

impl<'a> Models<'a> {
    pub(super) fn new(table: &'a ReleasedTable, request: &'a Request) -> anyhow::Result<Models<'a>> {
        let kept = stored::load(&table.base, KEPT)?.map_or_else(|| StoredNets::read(&table.base), Ok)?;
        let scaled_jpeg = request
            .package
            .model
            .as_ref()
            .is_some_and(|model| model.rules.scaled_jpeg);
        let mut nets = kept.described(&request.package, scaled_jpeg);
        let owner = [
            table.settings.replacement.map(|replacement| replacement.identity),
            table.claim.as_ref().map(|(_, identity)| *identity),
            table
                .requests()
                .next_back()
                .map(|request| identity_in(&request.nets)),
            // Nothing else can have answered.
            nets.keys().next().copied().filter(|_| nets.len() == 1),
        ];
        nets.extend(
            table
                .requests()
                .map(|request| (identity_in(&request.nets), request.nets.clone())),
        );
        let present = match &request.nets {
            Nets::Model(_) => request.earlier.identity,
            Nets::Package(files) => Some(identity_of_files(files)),
        };
        Ok(Models {
            table,
            request,
            nets,
            owner: owner.into_iter().flatten().next(),
            relations: BTreeMap::from_iter(
                present.map(|identity| (identity, Relation::Same(request.package.clone().into()))),
            ),
        })
    }

    /// `None` if no record names the table's nets.
    pub(super) fn of_table(&mut self) -> anyhow::Result<Option<Relation>> {
        self.owner.map(|identity| self.relation(identity)).transpose()
    }

    /// A round's own requests count before the claim, because version 0.4 let another model go on once the claim was lost.
    pub(super) fn of_round(&mut self, number: u32) -> anyhow::Result<Relation> {
        if let Some(replacement) = self.table.settings.replacement
            && number < replacement.first_round
        {
            return Ok(Relation::Corrected(replacement.correction));
        }
        let requests = self.table.rounds[&number].requests.iter();
        let named = BTreeSet::from_iter(requests.map(|request| identity_in(&request.nets)));
        match named.first().copied().or(self.owner) {
            Some(identity) if named.len() <= 1 => self.relation(identity),
            _ => Ok(Relation::Other),
        }
    }

    fn relation(&mut self, identity: Digest) -> anyhow::Result<Relation> {
        if let Some(relation) = self.relations.get(&identity) {
            return Ok(relation.clone());
        }
        let compared = match (self.nets.get(&identity), &self.request.nets) {
            (Some(Nets::Model(package)), Nets::Model(_)) => self.compare_model(package),
            (Some(Nets::Package(files)), Nets::Package(_)) => self.compare_package(files),
            _ => Ok(Relation::Other),
        };
        let relation = stored::unless_damaged(compared)?.unwrap_or(Relation::Other);
        self.relations.insert(identity, relation.clone());
        Ok(relation)
    }

    fn compare_package(&self, files: &[ObjectRef]) -> anyhow::Result<Relation> {
        let base = &self.table.base;
        if identity_of_package(base, files)? != self.request.identity {
            return Ok(Relation::Other);
        }
        Ok(Relation::Same(
            Package::open(&base.get_verified(&files[0])?)?.into(),
        ))
    }

    fn compare_model(&self, package: &Package) -> anyhow::Result<Relation> {
        let request = self.request;
        let (Some(earlier), Some(present)) = (&package.model, &request.package.model) else {
            return Ok(Relation::Other);
        };
        let with_present_kind = Model {
            kind: present.kind,
            ..earlier.clone()
        };
        let settings = &self.table.settings;
        let may_be_corrected =
            request.earlier.is_corrected && settings.first_version == 0 && settings.replacement.is_none();
        // Only the settings are compared here, so any digest stands in for the graph.
        if with_present_kind.identity(present.digest) != present.identity(present.digest) {
            let lacked_settings = may_be_corrected && request.earlier.bare_file == Some(earlier.digest);
            return Ok(if lacked_settings {
                Relation::Corrected(Correction::Settings)
            } else {
                Relation::Other
            });
        }
        let has_same_graph = earlier.digest == present.digest
            || present.identity(graph_digest(&nets::load_model(
                &self.table.base,
                &earlier.digest,
            )?)) == request.identity;
        let has_same_kind = earlier.kind == present.kind;
        let has_same_names = package.classes == request.package.classes;
        Ok(if has_same_graph && has_same_kind {
            Relation::Same(package.clone().into())
        } else if may_be_corrected && present.kind.detects() && has_same_graph && !has_same_names {
            // The number of names decides between the two kinds of DETR.
            Relation::Corrected(Correction::ClassIds)
        } else if may_be_corrected && !present.kind.detects() && has_same_kind && has_same_names {
            // The graph holds the prompts.
            Relation::Corrected(Correction::Prompts)
        } else {
            Relation::Other
        })
    }
}
