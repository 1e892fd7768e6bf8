//! The one list of all search methods: which of them plans a build, and how their settings are stored and identified.

use crate::build::{Build, Settings};
use crate::detours::PlanStep;
use crate::methods::chain::method::Chain;
use crate::methods::design::{self, Design};
use crate::methods::embedding::{self, EmbeddingSearch};
use crate::methods::joint::{self, settings::JointSearch};
use crate::methods::model::{self, ModelSetup};
use crate::methods::nets::{self, settings::NetSearch};
use crate::methods::students::{self, Faster};
use crate::methods::tournament::{self, settings::Tournament};
use crate::methods::trials::{self, settings::HyperSearch};
use crate::plan::method::Method;
use crate::research::sensitivity::{self, Sensitivity};
use imgcalc_shared::model::Model;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Stores each type of settings as a field of the build, and gives the build a function of the same name.
macro_rules! settings {
    ($($(#[$attribute:meta])* $name:ident: $settings:ty,)*) => {
        #[derive(Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Fields {
            $($(#[$attribute])* $name: Option<$settings>,)*
        }

        impl Serialize for Settings {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                Fields { $($name: self.get().cloned(),)* }.serialize(serializer)
            }
        }

        impl<'de> Deserialize<'de> for Settings {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Settings, D::Error> {
                // As a map, it takes all fields that the build does not know, and so can refuse those of a newer release.
                let rest = serde_json::Map::deserialize(deserializer)?;
                let fields = Fields::deserialize(rest).map_err(D::Error::custom)?;
                let mut settings = Settings::default();
                $(settings.put(fields.$name);)*
                Ok(settings)
            }
        }

        impl Build {
            $(pub fn $name(&self) -> Option<&$settings> {
                self.settings.get()
            })*
        }
    };
}

// The order of the fields, and which of them are left out, decide the ids of stored builds.
settings! {
    #[serde(skip_serializing_if = "Option::is_none")]
    design: Design,
    #[serde(skip_serializing_if = "Option::is_none")]
    model: ModelSetup,
    embedding: EmbeddingSearch,
    sensitivity: Sensitivity,
    search_nets: NetSearch,
    search_hyper: HyperSearch,
    #[serde(skip_serializing_if = "Option::is_none")]
    joint: JointSearch,
    #[serde(skip_serializing_if = "Option::is_none")]
    tournament: Tournament,
}

impl Build {
    /// The method that plans it: the first of these whose settings it has.
    pub(crate) fn method(&self) -> &dyn Method {
        let leading = [
            students::method::of,
            model::method::of,
            tournament::method::of,
            joint::method::of,
            design::method::of,
            sensitivity::method::of,
            embedding::method::of,
        ];
        leading.iter().find_map(|of| of(self)).unwrap_or(&Chain)
    }

    /// The searches that go on from the format that its method finds, in their order.
    pub(crate) fn followers(&self) -> impl Iterator<Item = &dyn Method> {
        [nets::method::of(self), trials::method::of(self)]
            .into_iter()
            .flatten()
    }

    /// Whether its confirmations and final trainings wait for a [recipe](crate::confirm::recipe).
    pub fn compares_recipes(&self) -> bool {
        self.detours.keeps(PlanStep::Recipes)
            && (self.search_nets().is_some() || self.search_hyper().is_some())
    }

    /// Whether programs of the previous release cannot read it.
    pub fn is_new(&self) -> bool {
        self.tournament().is_some_and(|own| own.gpu_serving.is_some())
    }

    /// Gives up the settings that those cannot read.
    pub fn suit_previous_release(&mut self) {
        if let Some(tournament) = self.settings.get_mut::<Tournament>() {
            tournament.gpu_serving = None;
        }
    }
}

impl Settings {
    /// The part that counts for a build's id.
    pub(crate) fn identity(&self) -> Settings {
        let mut identity = self.clone();
        identity.put(self.get().cloned().map(|design| Design {
            has_strong_rivals: false,
            has_avif: false,
            ..design
        }));
        identity.put(self.get().cloned().map(|setup: ModelSetup| ModelSetup {
            model: Model {
                via_input: false,
                ..setup.model.like_formats()
            },
            unread: Vec::new(),
            title: None,
            must_answer: false,
            faster: setup.faster.map(|faster| Faster {
                model_seconds: 0.0,
                is_measured: false,
                ..faster
            }),
            ..setup
        }));
        identity.put(self.get().and_then(Tournament::identity));
        identity
    }

    /// These settings for the continuation of a stored build. That keeps its method, and the nets that it began with.
    pub(crate) fn continuing(&self, stored: &Settings) -> Settings {
        let identity = |settings: &Settings| settings.get().and_then(Tournament::identity);
        let mut continued = self.clone();
        if identity(self) == identity(stored) {
            continued.put(stored.get::<Tournament>().cloned());
        }
        continued
    }
}

#[cfg(test)]
mod suite {
    use crate::methods::tests::suite;

    suite!(methods: chain, design, embedding, joint, model, nets, students, tournament, trials);
    suite!(research: sensitivity);
}
