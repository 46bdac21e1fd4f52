//! Placeholders in the settings file.

use super::try_load;

const PROVIDERS: &str = "node.id=1
config.providers=env,file,dir
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
";

#[test]
fn placeholders_of_defined_providers_are_resolved() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    std::fs::write(directory.path().join("f"), "k=b").expect("write the file");
    let path = directory.path().display();
    let file = format!(
        "{PROVIDERS}broker.rack=${{env:A}} ${{file:{path}/f:k}} ${{dir:{path}:f}} ${{x:y}}"
    );
    let config = try_load(&file, &[("A", "a")], &[])
        .expect("valid settings")
        .config;
    assert_eq!(config.broker_rack.as_deref(), Some("a b k=b ${x:y}"));
}

#[test]
fn missing_value_and_foreign_provider_are_errors() {
    let file =
        format!("{PROVIDERS}broker.rack=${{env:A}}\nconfig.providers.v.class=com.example.Vault");
    let errors = try_load(&file, &[], &[]).expect_err("invalid settings");
    let settings: Vec<&str> = errors.iter().map(|problem| &*problem.setting).collect();
    assert_eq!(settings, ["broker.rack", "config.providers.v.class"]);
}
