//! Brings credentials to a pod, in a Secret that has the name of its Job and is deleted with it.

use super::{Kubernetes, MANAGED_BY, extend, read};
use crate::command::run;
use crate::{ClusterError, Provider};
use serde_json::{Value, json};
use std::path::Path;

/// Where the pod finds them.
pub(super) const FOLDER: &str = "/var/run/imgcalc";
const VOLUME: &str = "imgcalc-credentials";
const FILES: [&str; 4] = ["ca.pem", "cert.pem", "key.pem", "token"];

impl Kubernetes {
    pub(super) fn create_with_secret(
        &mut self,
        job: &str,
        name: &str,
        folder: &Path,
    ) -> Result<(), ClusterError> {
        let mut secret = empty(name);
        for file in FILES {
            let path = folder.join(file);
            let text = std::fs::read_to_string(&path)
                .map_err(|error| refusal(&format!("{}: {error}", path.display())))?;
            secret["stringData"][file] = text.into();
        }
        // The Secret comes first: if this process were killed in between, a pod would wait for it forever.
        run(
            &mut self.kubectl(&["create", "--filename=-"]),
            &secret.to_string(),
        )?;
        let created = self.create_owner(job, name);
        if created.is_err() && self.stop(name).is_ok() {
            let _ = run(&mut self.kubectl(&["delete", "secret", name]), "");
        }
        created
    }

    fn create_owner(&self, job: &str, name: &str) -> Result<(), ClusterError> {
        let job = read(&run(
            &mut self.kubectl(&["create", "--output=json", "--filename=-"]),
            job,
        )?)?;
        let owner =
            json!({ "apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": job["metadata"]["uid"] });
        let patch = json!({ "metadata": { "ownerReferences": [owner] } }).to_string();
        run(
            &mut self.kubectl(&["patch", "secret", name, "--type=merge", "--patch", &patch]),
            "",
        )
        .map(drop)
    }
}

pub(super) fn empty(name: &str) -> Value {
    json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name, "labels": { MANAGED_BY: "imgcalc" } } })
}

/// `container` is as the template has it.
pub(super) fn mount(container: &mut Value) -> Result<(), ClusterError> {
    let lists = [&container["command"], &container["args"]];
    let words = lists.iter().filter_map(|list| list.as_array()).flatten();
    let mut options = words.filter_map(|word| word.as_str()?.split('=').next());
    if options.any(|option| ["--credentials", "--base"].contains(&option)) {
        return Err(refusal(
            "--pools sets --credentials and --base, so remove them from the template",
        ));
    }
    let mount = json!({ "name": VOLUME, "mountPath": FOLDER, "readOnly": true });
    extend(&mut container["volumeMounts"], [mount]);
    Ok(())
}

/// `pod` is the spec of a pod with at least one container.
pub(super) fn add_volume(pod: &mut Value, name: &str) -> Result<(), ClusterError> {
    let user = |holder: &Value| holder["securityContext"]["runAsUser"].as_u64();
    let is_root = user(&pod["containers"][0]).or(user(pod)) == Some(0);
    // The files belong to root, and a worker refuses a key of its own that a group can read. Setting the group here would
    // also change the files of the pod's other volumes.
    if is_root != pod["securityContext"]["fsGroup"].is_null() {
        return Err(refusal(
            "the template's securityContext needs either an fsGroup, such as 1000, or runAsUser: 0, but not both",
        ));
    }
    let secret = json!({ "secretName": name, "defaultMode": if is_root { 0o400 } else { 0o440 } });
    extend(&mut pod["volumes"], [json!({ "name": VOLUME, "secret": secret })]);
    Ok(())
}

fn refusal(reason: &str) -> ClusterError {
    ClusterError::Credentials {
        reason: reason.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Worker;
    use crate::provider::tests::worker;

    #[test]
    fn a_pod_gets_credentials_only_if_its_worker_could_use_them() {
        let worker = Worker {
            credentials: Some("/home/me".into()),
            ..worker(1)
        };
        let job = |context: Value, argument: &str| {
            let pod = json!({ "securityContext": context, "containers": [{ "args": [argument] }] });
            crate::kubernetes::job(&worker, json!({ "template": { "spec": pod } }))
        };
        let made = job(json!({ "fsGroup": 5 }), "--share-gpus").unwrap();
        let pod = &made["spec"]["template"]["spec"];
        assert_eq!(
            pod["volumes"][0]["secret"]["secretName"],
            made["metadata"]["name"]
        );
        assert_eq!(pod["containers"][0]["volumeMounts"][0]["mountPath"], FOLDER);
        assert!(pod.to_string().contains(&format!("--credentials={FOLDER}")));
        assert!(job(json!({ "runAsUser": 0 }), "").is_ok());
        for (context, argument) in [
            (json!(null), ""),
            (json!({ "runAsUser": 0, "fsGroup": 5 }), ""),
            (json!({ "fsGroup": 5 }), "--credentials=/etc"),
        ] {
            assert!(matches!(
                job(context, argument),
                Err(ClusterError::Credentials { .. })
            ));
        }
    }
}
