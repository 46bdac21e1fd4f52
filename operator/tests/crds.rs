//! Checks that `crds/` matches the types. Regenerate it with `UPDATE_EXPECT=1 cargo test -p
//! millrace-operator --test crds`.

use expect_test::{ExpectFile, expect_file};
use millrace_operator::api::crds::{self, Definition};

/// `kubectl apply` stores a JSON copy in an annotation, which Kubernetes limits to 256 KiB.
const MAX_CRD_BYTES: usize = 240_000;

/// Checks both copies: one for `kubectl apply -f crds`, and one in the chart, because Helm warns
/// about symbolic links.
fn check(definition: &Definition, committed: [ExpectFile; 2]) {
    let text = definition.text().expect("a definition is YAML");
    let bytes = definition.definition.to_string().len();
    assert!(bytes < MAX_CRD_BYTES, "{}: {bytes} bytes", definition.file);
    for file in committed {
        file.assert_eq(&text);
    }
}

#[test]
fn committed_crds_match_the_types() {
    let clusters = [
        expect_file!["../../crds/kafkaclusters.yaml"],
        expect_file!["../../charts/millrace/files/crds/kafkaclusters.yaml"],
    ];
    check(&crds::clusters(), clusters);
    let topics = [
        expect_file!["../../crds/kafkatopics.yaml"],
        expect_file!["../../charts/millrace/files/crds/kafkatopics.yaml"],
    ];
    check(&crds::topics(), topics);
    let users = [
        expect_file!["../../crds/kafkausers.yaml"],
        expect_file!["../../charts/millrace/files/crds/kafkausers.yaml"],
    ];
    check(&crds::users(), users);
}
