//! Checks that `crds/` matches the types. `make generate` rewrites it.

use expect_test::expect_file;
use millrace_operator::api::crds;
use serde_json::Value;

/// `kubectl apply` stores a JSON copy in an annotation, which Kubernetes limits to 256 KiB.
const MAX_CRD_BYTES: usize = 240_000;

/// Checks both copies: one for `kubectl apply -f crds`, and one in the chart, because Helm warns
/// about symbolic links.
#[test]
fn generated_crds_are_up_to_date() {
    // Read at run time, because a cached build may have been compiled in another directory.
    let here = std::env::var("CARGO_MANIFEST_DIR").expect("cargo runs this");
    for definition in crds::all() {
        let text = definition.text().expect("a definition is YAML");
        let bytes = definition.definition.to_string().len();
        assert!(bytes < MAX_CRD_BYTES, "{}: {bytes} bytes", definition.file);
        for directory in ["crds", "charts/millrace/files/crds"] {
            expect_file![format!("{here}/../{directory}/{}", definition.file)].assert_eq(&text);
        }
    }
}

/// The API server fails a read of `/scale` if the object lacks the field.
#[test]
fn every_scaled_field_has_a_default() {
    for definition in crds::all() {
        let scale = &definition.definition["spec"]["versions"][0]["subresources"]["scale"];
        if let Some(path) = scale["specReplicasPath"].as_str() {
            let pointer = format!("{}/default", path.replace('.', "/properties/"));
            let default = definition.schema().pointer(&pointer);
            assert!(default.is_some(), "{}: {path}", definition.file);
        }
    }
}

#[test]
fn every_integer_is_bounded_by_its_rust_type() {
    fn check(schema: &Value) {
        if schema["type"] == "integer" && schema["format"] != "int64" {
            assert_eq!(schema["format"], "int32", "use i32 or i64: {schema}");
            let range = f64::from(i32::MIN)..=f64::from(i32::MAX);
            for name in ["minimum", "maximum"] {
                let bound = schema[name].as_f64();
                assert!(
                    bound.is_some_and(|bound| range.contains(&bound)),
                    "{schema}"
                );
            }
        }
        if let Some(fields) = schema.as_object() {
            fields.values().for_each(check);
        }
    }
    for definition in crds::all() {
        check(definition.schema());
    }
}
