//! Describes a net to the engine.

use imgcalc_shared::digest::Digest;
use imgcalc_shared::training::Net;
use std::sync::Arc;

/// A net with everything needed to build it: the file's bytes for a script, nothing more for a built-in net.
#[derive(Clone)]
pub struct Definition {
    net: Net,
    script: Option<Arc<[u8]>>,
    pub(super) classes: Vec<String>,
}

impl Definition {
    /// The net in a TorchScript file, named by the digest of its bytes. The bytes are checked only when the net is
    /// built.
    pub fn of_script(bytes: impl Into<Arc<[u8]>>) -> Self {
        let bytes = bytes.into();
        Definition {
            net: Net::Torchscript {
                script: Digest::of(&bytes).to_string(),
            },
            script: Some(bytes),
            classes: Vec::new(),
        }
    }

    /// The same net for classes of these names. A script that names its own keeps only the rows of its head that match them all.
    pub fn for_classes(self, classes: Vec<String>) -> Self {
        Definition { classes, ..self }
    }

    pub fn net(&self) -> &Net {
        &self.net
    }

    /// The bytes of the file; `None` for a built-in net.
    pub fn script(&self) -> Option<&[u8]> {
        self.script.as_deref()
    }
}

impl From<&Net> for Definition {
    /// Only for built-in nets. A script is refused when it is built, because its bytes are missing.
    fn from(net: &Net) -> Self {
        Definition {
            net: net.clone(),
            script: None,
            classes: Vec::new(),
        }
    }
}

impl From<&Definition> for Definition {
    fn from(definition: &Definition) -> Self {
        definition.clone()
    }
}

impl std::fmt::Debug for Definition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.net.fmt(f)
    }
}
