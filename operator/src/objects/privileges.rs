//! Finds host access and privileges in a pod template.
//!
//! The operator creates pods with its own permissions, so a KafkaCluster must not obtain through it
//! what its author could not. The rules are those of the `baseline` Pod Security Standard,
//! tightened for volumes, capabilities, SELinux and the service account.

use serde_json::Value;

/// The volume types of the `restricted` Pod Security Standard.
const ALLOWED_VOLUME_TYPES: [&str; 9] = [
    "configMap",
    "csi",
    "downwardAPI",
    "emptyDir",
    "ephemeral",
    "image",
    "persistentVolumeClaim",
    "projected",
    "secret",
];
/// Namespaced kernel parameters that cannot affect other pods.
const SAFE_SYSCTLS: [&str; 12] = [
    "kernel.shm_rmid_forced",
    "net.ipv4.ip_local_port_range",
    "net.ipv4.ip_local_reserved_ports",
    "net.ipv4.ip_unprivileged_port_start",
    "net.ipv4.ping_group_range",
    "net.ipv4.tcp_fin_timeout",
    "net.ipv4.tcp_keepalive_intvl",
    "net.ipv4.tcp_keepalive_probes",
    "net.ipv4.tcp_keepalive_time",
    "net.ipv4.tcp_rmem",
    "net.ipv4.tcp_syncookies",
    "net.ipv4.tcp_wmem",
];
const APPARMOR_ANNOTATION_PREFIX: &str = "container.apparmor.security.beta.kubernetes.io/";
/// The places in a container whose handler the kubelet runs from the node's network.
const HANDLERS: [&str; 5] = [
    "livenessProbe",
    "readinessProbe",
    "startupProbe",
    "lifecycle.postStart",
    "lifecycle.preStop",
];

/// Returns the paths of the offending fields. `service_account` is the cluster's own account.
pub fn find(template: &Value, service_account: &str) -> Vec<String> {
    let root = Field {
        path: String::new(),
        value: template,
    };
    let spec = root.get("spec");
    let mut found = Vec::new();
    for name in ["hostNetwork", "hostPID", "hostIPC"] {
        found.extend(spec.get(name).if_set());
    }
    // Without a name, the pod would run as the namespace's default account.
    let account = spec.get("serviceAccountName");
    found.extend((*account.value != service_account).then_some(account.path));
    found.extend(spec.get("serviceAccount").unless_in(&[service_account]));
    for volume in spec.get("volumes").items() {
        let types = volume.keys().filter(|key| *key != "name");
        let forbidden = types.filter(|key| !ALLOWED_VOLUME_TYPES.contains(key));
        found.extend(forbidden.map(|key| format!("{}.{key}", volume.path)));
    }
    check_security_context(&spec.get("securityContext"), &mut found);
    for list in ["initContainers", "containers", "ephemeralContainers"] {
        for container in spec.get(list).items() {
            check_container(&container, &mut found);
        }
    }
    let annotations = root.get("metadata.annotations");
    for key in annotations.keys() {
        let profile = annotations.value[key].as_str().unwrap_or_default();
        if key.starts_with(APPARMOR_ANNOTATION_PREFIX)
            && profile != "runtime/default"
            && !profile.starts_with("localhost/")
        {
            found.push(format!("{}[{key}]", annotations.path));
        }
    }
    found
}

fn check_container(container: &Field<'_>, found: &mut Vec<String>) {
    check_security_context(&container.get("securityContext"), found);
    for port in container.get("ports").items() {
        found.extend(port.get("hostPort").if_set());
    }
    for handler in HANDLERS {
        for host in ["httpGet.host", "tcpSocket.host"] {
            found.extend(container.get(handler).get(host).if_set());
        }
    }
}

/// Checks the security context of a pod or of a container.
fn check_security_context(context: &Field<'_>, found: &mut Vec<String>) {
    for name in [
        "privileged",
        "seLinuxOptions.user",
        "seLinuxOptions.role",
        "windowsOptions.hostProcess",
    ] {
        found.extend(context.get(name).if_set());
    }
    found.extend(context.get("procMount").unless_in(&["Default"]));
    found.extend(
        context
            .get("seLinuxOptions.type")
            .unless_in(&["container_t"]),
    );
    for name in ["seccompProfile.type", "appArmorProfile.type"] {
        found.extend(
            context
                .get(name)
                .unless_in(&["RuntimeDefault", "Localhost"]),
        );
    }
    for capability in context.get("capabilities.add").items() {
        found.extend(capability.unless_in(&["CHOWN", "FOWNER", "NET_BIND_SERVICE"]));
    }
    for sysctl in context.get("sysctls").items() {
        found.extend(sysctl.get("name").unless_in(&SAFE_SYSCTLS));
    }
}

/// A value in the template, with its path. A missing value is `null`.
struct Field<'a> {
    path: String,
    value: &'a Value,
}

impl<'a> Field<'a> {
    /// Returns the field at a dot-separated path below this one.
    fn get(&self, path: &str) -> Field<'a> {
        Field {
            path: match self.path.as_str() {
                "" => path.to_owned(),
                parent => format!("{parent}.{path}"),
            },
            value: path.split('.').fold(self.value, |value, key| &value[key]),
        }
    }

    /// Returns the items of a list. Paths use an item's name if it has one, because merging with
    /// the generated template changes the positions.
    fn items(&self) -> impl Iterator<Item = Field<'a>> {
        let items = self.value.as_array().into_iter().flatten().enumerate();
        items.map(|(index, value)| {
            let name = value["name"].as_str().or(value.as_str());
            let label = name.map_or_else(|| index.to_string(), str::to_owned);
            let path = format!("{}[{label}]", self.path);
            Field { path, value }
        })
    }

    fn keys(&self) -> impl Iterator<Item = &'a str> {
        let fields = self.value.as_object().into_iter().flatten();
        fields.map(|(key, _)| key.as_str())
    }

    /// Returns the path unless the value is missing or its type's zero value.
    fn if_set(self) -> Option<String> {
        let value = self.value;
        let is_unset = value.is_null() || *value == false || *value == 0 || *value == "";
        (!is_unset).then_some(self.path)
    }

    /// Returns the path if the value is set and is not one of `allowed`.
    fn unless_in(self, allowed: &[&str]) -> Option<String> {
        let is_allowed = allowed.iter().any(|allowed| self.value == allowed);
        self.if_set().filter(|_| !is_allowed)
    }
}
