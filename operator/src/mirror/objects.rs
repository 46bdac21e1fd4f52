//! Builds the objects of a KafkaMirror: a Deployment for each copier, and the Job of a promotion.

use crate::api::mirror::{KafkaMirrorSpec, Promotion};
use crate::objects::{Kind, Manifest, merge_json};
use crate::secrets::short_hash;
use crate::workload::{
    CLIENT_DIRECTORY, CLIENT_FILE, KafkaAccess, Workload, WorkloadPod, native_resources,
};
use serde_json::{Value, json};

/// In the order of creation.
pub const KINDS: [Kind; 5] = [
    Kind::ServiceAccount,
    Kind::ConfigMap,
    Kind::NetworkPolicy,
    Kind::Deployment,
    Kind::Job,
];

/// The component label of a promotion's pod.
pub const PROMOTE: &str = "promote";
const SOURCE_DIRECTORY: &str = "/etc/millrace/source";
const METRICS_PORT: u16 = 9404;

/// The inputs that all objects of a mirror share.
pub struct MirrorObjects<'a> {
    pub workload: &'a Workload,
    pub spec: &'a KafkaMirrorSpec,
    pub access: &'a KafkaAccess,
    pub default_image: &'a str,
}

pub fn promotion_revision(promotion: &Promotion) -> String {
    short_hash(&json!(promotion).to_string())
}

impl MirrorObjects<'_> {
    /// Returns the manifests and the pods' revision, which also changes with `other_inputs`.
    pub fn copiers(&self, operator_namespace: &str, other_inputs: &str) -> (Vec<Manifest>, String) {
        let workload = self.workload;
        let mut manifests = vec![
            workload.service_account(),
            workload.network_policy(operator_namespace, None, METRICS_PORT, METRICS_PORT),
        ];
        if matches!(self.access, KafkaAccess::Anonymous(_)) {
            let config = json!({ "data": self.access.config_entries() });
            manifests.push(workload.manifest(Kind::ConfigMap, workload.name(), config));
        }

        // An old and a new copier of one shard may overlap, so a rolling update is safe.
        let template = workload.pod_template("", self.copier_pod(0));
        let revision = short_hash(&format!("{template} {other_inputs}"));
        for shard in 0..self.spec.replicas {
            let mut pod = self.copier_pod(shard);
            pod["metadata"] = WorkloadPod::revision_metadata(&revision);
            let name = format!("{}-{shard}", workload.name());
            let component = format!("copier-{shard}");
            manifests.push(workload.deployment(name, &component, json!({ "replicas": 1 }), pod));
        }
        (manifests, revision)
    }

    /// The Job is not retried. A later attempt could succeed during a pause of the producers, when
    /// the administrator no longer expects it.
    pub fn promotion_job(&self, promotion: &Promotion) -> Manifest {
        let topics = match &promotion.topics {
            Some(names) => Vec::from_iter(names.iter().map(|name| regex::escape(name))).join("|"),
            None => self.spec.topics.clone(),
        };

        // A forced promotion must also start if the source's Secret is gone.
        let mut arguments = vec!["--yes".to_owned()];
        for name in promotion.accept.iter().flatten() {
            arguments.push(format!("--accept={name}"));
        }
        let mut source_secret = self.spec.source.secret_name.as_deref();
        if promotion.force {
            arguments.push("--force".to_owned());
            source_secret = None;
        }

        let mut pod = self.pod("promote", &topics, source_secret, arguments);
        pod["metadata"] = WorkloadPod::revision_metadata(&promotion_revision(promotion));
        pod["spec"]["restartPolicy"] = json!("Never");
        let template = self.workload.pod_template(PROMOTE, pod);

        // A Job's template is immutable, so each template needs its own name.
        let hash = short_hash(&template.to_string());
        let name = format!("{}-{PROMOTE}-{}", self.workload.key.name, &hash[..8]);
        let fields = json!({ "spec": { "backoffLimit": 0, "template": template } });
        self.workload.manifest(Kind::Job, name, fields)
    }

    fn copier_pod(&self, shard: i32) -> Value {
        let spec = self.spec;
        let mut arguments = vec![
            format!("--shard={shard}/{}", spec.replicas),
            format!("--metrics-address=[::]:{METRICS_PORT}"),
        ];
        if let Some(rate) = spec.max_bytes_per_second {
            arguments.push(format!("--max-bytes-per-second={rate}"));
        }
        for (name, value) in &spec.topic_config {
            arguments.push(format!("--topic-config={name}={value}"));
        }

        let probe = |path: &str| json!({ "path": path, "port": METRICS_PORT });
        let fields = json!({ "spec": { "containers": [{
            "name": "main",
            "ports": [{ "name": "metrics", "containerPort": METRICS_PORT }],
            "readinessProbe": { "httpGet": probe("/readyz"), "periodSeconds": 2 },
            "livenessProbe": { "httpGet": probe("/livez"), "timeoutSeconds": 5 },
        }]}});
        let source_secret = spec.source.secret_name.as_deref();
        merge_json(
            self.pod("run", &spec.topics, source_secret, arguments),
            fields,
        )
    }

    /// Returns a pod that runs a subcommand of `millracectl mirror`.
    fn pod(
        &self,
        subcommand: &str,
        topics: &str,
        source_secret: Option<&str>,
        mut arguments: Vec<String>,
    ) -> Value {
        let spec = self.spec;
        arguments.extend([
            format!("--command-config={CLIENT_DIRECTORY}/{CLIENT_FILE}"),
            format!(
                "--source-bootstrap-server={}",
                spec.source.bootstrap_servers
            ),
            format!("--topics={topics}"),
        ]);
        for (option, pattern) in [
            ("exclude-topics", &spec.exclude_topics),
            ("groups", &spec.groups),
            ("exclude-groups", &spec.exclude_groups),
        ] {
            if let Some(pattern) = pattern {
                arguments.push(format!("--{option}={pattern}"));
            }
        }

        let mount =
            |name: &str, path: &str| json!({ "name": name, "mountPath": path, "readOnly": true });
        let mut mounts = vec![mount("client", CLIENT_DIRECTORY)];
        let mut volumes = vec![self.access.volume(&self.workload.name())];
        if let Some(name) = source_secret {
            arguments.push(format!(
                "--source-command-config={SOURCE_DIRECTORY}/{CLIENT_FILE}"
            ));
            mounts.push(mount("source", SOURCE_DIRECTORY));
            let secret = json!({ "secretName": name, "defaultMode": 0o440 });
            volumes.push(json!({ "name": "source", "secret": secret }));
        }

        let resources = spec.resources.as_ref().map(|resources| json!(resources));
        json!({ "spec": {
            "containers": [{
                "name": "main",
                "image": spec.image.as_deref().unwrap_or(self.default_image),
                "command": ["/opt/millrace/bin/millracectl", "mirror", subcommand],
                "args": arguments,
                "resources": resources.unwrap_or_else(native_resources),
                "volumeMounts": mounts,
            }],
            "volumes": volumes,
        }})
    }
}
