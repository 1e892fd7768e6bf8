//! Nets that were uploaded as TorchScript files. A file is stored under the digest of its bytes. A name maps
//! to the facts obtained by running the script.
//!
//! ```text
//!     nets/<digest>.pt      the file
//!     nets/names/<name>     the sealed facts, including the digest
//! ```

use super::NetError;
use crate::digest::Digest;
use crate::envelope::{self, BadEnvelope};
pub use crate::space::Sides;
use crate::training::{InputShape, Net, Normalisation};
use serde::{Deserialize, Serialize};

/// Maximum size of a script in bytes. Enough for a net with 250 million parameters.
pub const SCRIPT_BYTES_MAX: u64 = 1 << 30;
/// Largest image side that is tested.
pub const SCRIPT_SIDE_MAX: u16 = 1024;

const WHAT: &str = "imgcalc-script";
const VERSION: u32 = 1;

/// Prefix of the keys that map names to scripts.
pub const SCRIPT_NAMES: &str = "nets/names";

/// Facts about an uploaded script.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScriptFacts {
    /// Digest of the file's bytes.
    pub digest: Digest,
    /// Size of the file in bytes.
    pub bytes: u64,
    /// Number of trainable parameters.
    pub parameters: u64,
    /// Number of input channels.
    pub channels: u16,
    /// Number of outputs.
    pub classes: u16,
    /// Image sides that the net accepts, as tested with square images: ascending ranges that do not overlap.
    pub sides: Vec<Sides>,
    /// The normalisation of the pictures on which its weights were trained; `None` if the weights are random.
    #[serde(default)]
    pub pretrained: Option<Normalisation>,
    /// Whether it also takes grey images, and gets a new head for any other number of classes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub adapts: bool,
    /// The learning rate for fine-tuning, if the usual one is too high for this net.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub learning_rate: Option<f64>,
    /// The classes that its head was trained for, if it names them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub class_names: Vec<String>,
}

impl ScriptFacts {
    /// The value that builds and tasks use to refer to this net.
    pub fn net(&self) -> Net {
        Net::Torchscript {
            script: self.digest.to_string(),
        }
    }

    /// Smallest side that the net accepts.
    pub fn smallest(&self) -> u16 {
        self.sides.first().map_or(1, |run| run.first)
    }

    /// Returns an error if the net does not accept images of this shape.
    pub fn takes(&self, shape: InputShape) -> Result<(), NetError> {
        if shape.channels != self.channels && !self.adapts {
            return Err(NetError(format!(
                "the script takes images with {} channels, but these have {}: export it again with --channels {1}",
                self.channels, shape.channels
            )));
        }
        let taken = |side: u16| Sides::contain(&self.sides, side.into());
        if taken(shape.height) && taken(shape.width) {
            return Ok(());
        }
        Err(NetError(match self.sides.as_slice() {
            [Sides { first, last }] if first == last => format!(
                "the script does not accept images of {shape}: it accepts only one size, {}x{first}x{first}",
                self.channels
            ),
            _ => format!(
                "the script does not accept images of {shape}: the accepted sides are {}",
                self.sides_text()
            ),
        }))
    }

    /// The accepted sides for display, for example `5-8, 12, 16-256`.
    pub fn sides_text(&self) -> String {
        const SHOWN: usize = 8;
        let one = |run: &Sides| match run.first == run.last {
            true => run.first.to_string(),
            false => format!("{}-{}", run.first, run.last),
        };
        let mut text: Vec<String> = self.sides.iter().take(SHOWN).map(one).collect();
        if let [.., last] = self.sides.as_slice()
            && self.sides.len() > SHOWN
        {
            text.extend(["…".to_string(), one(last)]);
        }
        text.join(", ")
    }

    fn check(&self) -> Result<(), String> {
        let apart = self.sides.windows(2).all(|two| two[0].last < two[1].first);
        let runs = self.sides.iter().all(|run| (1..=run.last).contains(&run.first));
        let largest = self.sides.last().map_or(0, |run| run.last);
        if !apart || !runs || !(1..=SCRIPT_SIDE_MAX).contains(&largest) {
            return Err(format!(
                "the sides are not ascending ranges from 1 to {SCRIPT_SIDE_MAX}"
            ));
        }
        if self.channels == 0 || self.classes == 0 || self.parameters == 0 {
            return Err("the number of channels, classes or parameters is 0".into());
        }
        if !(1..=SCRIPT_BYTES_MAX).contains(&self.bytes) {
            return Err(format!(
                "the script size is {} bytes, but must be from 1 to {SCRIPT_BYTES_MAX}",
                self.bytes
            ));
        }
        if let Some(normalisation) = self.pretrained {
            normalisation.check().map_err(|error| error.to_string())?;
        }
        Ok(())
    }
}

/// Key of a script file, relative to the base.
pub fn script_key(digest: &Digest) -> String {
    format!("nets/{digest}.pt")
}

/// Key of the object that maps a name to the facts about a script.
pub fn script_name_key(name: &str) -> String {
    format!("{SCRIPT_NAMES}/{name}")
}

/// Serialises the facts for the object under [`script_name_key`].
pub fn seal_script(facts: &ScriptFacts) -> Vec<u8> {
    envelope::seal(WHAT, VERSION, facts)
}

/// Reads the output of [`seal_script`] and checks the values.
pub fn open_script(bytes: &[u8]) -> Result<ScriptFacts, BadEnvelope> {
    let facts: ScriptFacts = envelope::open(WHAT, VERSION, bytes)?;
    facts.check().map_err(BadEnvelope::Content)?;
    Ok(facts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts(sides: &[(u16, u16)]) -> ScriptFacts {
        ScriptFacts {
            digest: Digest::of(b"script"),
            bytes: 6,
            parameters: 9,
            channels: 3,
            classes: 10,
            sides: sides.iter().map(|&(first, last)| Sides { first, last }).collect(),
            pretrained: None,
            class_names: Vec::new(),
            adapts: false,
            learning_rate: None,
        }
    }

    fn shape(channels: u16, height: u16, width: u16) -> InputShape {
        InputShape {
            channels,
            height,
            width,
        }
    }

    #[test]
    fn both_sides_must_be_accepted_by_the_script() {
        let facts = facts(&[(4, 6), (8, 8)]);
        assert_eq!(facts.smallest(), 4);
        assert_eq!(facts.takes(shape(3, 4, 8)), Ok(()));
        let error = facts.takes(shape(3, 7, 8)).unwrap_err().to_string();
        assert!(error.ends_with("the accepted sides are 4-6, 8"), "{error}");
        assert!(facts.takes(shape(3, 8, 3)).is_err());
        let error = facts.takes(shape(1, 8, 8)).unwrap_err().to_string();
        assert!(error.ends_with("--channels 1"), "{error}");
    }

    #[test]
    fn the_error_names_the_only_accepted_size() {
        let error = facts(&[(8, 8)]).takes(shape(3, 9, 9)).unwrap_err().to_string();
        assert!(error.ends_with("it accepts only one size, 3x8x8"), "{error}");
    }

    #[test]
    fn a_long_list_of_sides_is_abbreviated() {
        let every_fourth: Vec<(u16, u16)> = (1..=64).map(|side| (4 * side, 4 * side)).collect();
        assert_eq!(
            facts(&every_fourth).sides_text(),
            "4, 8, 12, 16, 20, 24, 28, 32, …, 256"
        );
    }

    #[test]
    fn facts_survive_a_round_trip_and_impossible_ones_are_rejected() {
        let good = facts(&[(4, 6), (8, 8)]);
        assert_eq!(open_script(&seal_script(&good)), Ok(good.clone()));
        for sides in [
            &[][..],
            &[(0, 3)],
            &[(5, 4)],
            &[(4, 6), (6, 8)],
            &[(8, 9), (1, 2)],
            &[(1, 1025)],
        ] {
            assert!(open_script(&seal_script(&facts(sides))).is_err(), "{sides:?}");
        }
        let mut none = good.clone();
        none.classes = 0;
        assert!(open_script(&seal_script(&none)).is_err());
        let mut long = good;
        long.bytes = SCRIPT_BYTES_MAX + 1;
        assert!(open_script(&seal_script(&long)).is_err());
    }
}
