//! What the pods of a pool look like.

use imgcalc_shared::field::{FieldError, ensure};
use serde::Deserialize;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

const GPU: &str = "nvidia.com/gpu";
/// The user and group of the project's image.
const USER: u32 = 1000;

/// A pool's `kubernetes`. It has one of `image`, `file` and `template`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PodSpec {
    /// A container image with `imgcalc-worker`.
    image: Option<String>,
    /// With `image`, the GPUs of each pod.
    gpus: Option<u16>,
    /// With `image`, a Secret whose keys become environment variables.
    secret: Option<String>,
    /// With `image`, the memory that each pod requests, such as `32Gi`.
    memory: Option<String>,
    /// A file with a `PodTemplate`.
    pub(super) file: Option<PathBuf>,
    /// Name of a `PodTemplate` in the cluster. No built-in role of a namespace may read one.
    pub(super) template: Option<String>,
    /// `None` means `kubectl`'s current namespace.
    pub(super) namespace: Option<String>,
}

impl PodSpec {
    /// The pool's workers use so many `devices` in each pod.
    pub(crate) fn check(&self, devices: u16) -> Result<(), FieldError> {
        let check = |holds, allowed: &str| ensure(holds, "pool.kubernetes", "{ … }", allowed);
        let named = [self.image.is_some(), self.file.is_some(), self.template.is_some()];
        check(
            named.into_iter().filter(|named| *named).count() == 1,
            "needs exactly one of `image`, `file` and `template`",
        )?;
        let Some(image) = &self.image else {
            let has_more = self.gpus.is_some() || self.secret.is_some() || self.memory.is_some();
            return check(
                !has_more,
                "takes `gpus`, `secret` and `memory` only with `image`; set them in the template",
            );
        };
        let is_name = !image.is_empty() && image.chars().all(|c| c.is_ascii_graphic());
        ensure(
            is_name,
            "pool.kubernetes.image",
            format!("{image:?}"),
            "must name an image, without spaces",
        )?;
        // Kubernetes takes "32" for bytes, and "512m" for half a byte.
        let has_unit = |text: &&String| {
            ["M", "Mi", "G", "Gi", "T", "Ti"]
                .contains(&text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.'))
        };
        let memory = self.memory.iter().find(|text| !has_unit(text));
        ensure(
            memory.is_none(),
            "pool.kubernetes.memory",
            format!("{:?}", memory.map_or("", String::as_str)),
            "must end in Mi, Gi or Ti, such as \"32Gi\"",
        )?;
        check(
            self.gpus.is_some(),
            "needs `gpus` with `image`: 1 for a GPU in each pod, or 0",
        )?;
        let gpus = self.gpus.unwrap_or_default();
        let allowed = format!(
            "must be 0 or {devices}, which is pool.devices × pool.workers_per_machine; set one of those to use several GPUs"
        );
        ensure(
            gpus == 0 || gpus == devices,
            "pool.kubernetes.gpus",
            gpus,
            allowed,
        )
    }

    /// Takes a relative `file` as one in this folder.
    pub(crate) fn resolve(&mut self, folder: &Path) {
        self.file = self.file.take().map(|file| folder.join(file));
    }

    /// The template for `image`. It meets the Pod Security Standard "restricted".
    pub(super) fn usual(&self) -> Value {
        let mut container = json!({
            "name": "worker",
            "image": self.image,
            "command": ["imgcalc-worker"],
            "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
            // A container gets 64 MB there, which is too little for NCCL.
            "volumeMounts": [{ "name": "shared-memory", "mountPath": "/dev/shm" }],
        });
        if let Some(secret) = &self.secret {
            container["envFrom"] = json!([{ "secretRef": { "name": secret } }]);
        }
        if let Some(memory) = &self.memory {
            container["resources"]["requests"]["memory"] = json!(memory);
        }
        let mut pod = json!({
            "automountServiceAccountToken": false,
            "securityContext": {
                "runAsNonRoot": true, "runAsUser": USER, "runAsGroup": USER, "fsGroup": USER,
                "seccompProfile": { "type": "RuntimeDefault" },
            },
            "volumes": [{ "name": "shared-memory", "emptyDir": { "medium": "Memory" } }],
        });
        if let Some(gpus) = self.gpus.filter(|gpus| *gpus > 0) {
            container["resources"]["limits"][GPU] = json!(gpus);
            container["env"] = json!([{ "name": "IMGCALC_DEVICE", "value": "cuda" }]);
            // Most clusters keep other pods off their GPU nodes with this taint.
            pod["tolerations"] = json!([{ "key": GPU, "operator": "Exists", "effect": "NoSchedule" }]);
        }
        pod["containers"] = json!([container]);
        json!({ "template": { "spec": pod } })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(fields: &str) -> PodSpec {
        toml::from_str(&fields.replace(", ", "\n")).unwrap()
    }

    #[test]
    fn an_image_gets_its_gpus_and_must_use_them() {
        let container = |fields: &str| pod(fields).usual()["template"]["spec"]["containers"][0].take();
        let with = container("image = 'i', gpus = 2, secret = 's3', memory = '8Gi'");
        assert_eq!(
            with["resources"],
            json!({ "limits": { GPU: 2 }, "requests": { "memory": "8Gi" } })
        );
        assert_eq!(with["env"][0]["value"], "cuda");
        assert_eq!(with["envFrom"][0]["secretRef"]["name"], "s3");
        let without = container("image = 'i', gpus = 0");
        assert!(without["resources"].is_null() && without["env"].is_null());
    }

    #[test]
    fn a_pod_is_described_in_exactly_one_way() {
        for fields in [
            "image = 'i', gpus = 0",
            "image = 'i', gpus = 2, memory = '1.5Gi'",
            "file = 'f'",
            "template = 't', namespace = 'n'",
        ] {
            assert_eq!(pod(fields).check(2), Ok(()), "{fields}");
        }
        for (fields, why) in [
            ("", "exactly one"),
            ("image = 'i', template = 't'", "exactly one"),
            ("image = 'i'", "needs `gpus`"),
            ("image = ' i', gpus = 0", "without spaces"),
            ("image = 'i', gpus = 4", "must be 0 or 2"),
            ("file = 'f', gpus = 2", "only with `image`"),
            ("image = 'i', gpus = 0, memory = '512m'", "must end in"),
        ] {
            let error = pod(fields).check(2).unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
        }
    }
}
